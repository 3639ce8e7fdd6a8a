/**
 * The outgoing connection to one member, which carries our messages and is renewed whenever it breaks. Owns the queue, reconnects and
 * counters; the peer's own link carries the other direction. Delivers each message at most once, in order within a lane. May lose any, as
 * Raft expects.
 *
 * Without a connection, messages wait for the next attempt (`peerConnectingBytesMax`) and are dropped if it fails: outdated messages only
 * confuse a returning peer.
 */
import { peerConnectingBytesMax, peerQueueBytesMax, peerSocketBytesMax } from '../base/limits.ts';
import type { PeerMessage } from '../node/peer-message.ts';
import { isLongTurn } from '../socket/long-turn.ts';
import type { MemberId } from '../store/entry.ts';
import type { Channel } from './channel.ts';
import { type Dialed, type Dialer, type DialRefused, dial } from './dial.ts';
import type { Hello } from './hello.ts';
import { formatOfMessage } from './message-formats.ts';
import { Outbox } from './outbox.ts';
import type { Place } from './place.ts';
import { readRefusal } from './refusal.ts';

/** Times that a turn of the event loop fills the socket again. */
const drainsPerTurnMax = 2;

/** A microtask costs less than `process.nextTick`. */
const now = Promise.resolve();

/** Totals since the link was created. */
export interface LinkCounters {
  readonly up: boolean;
  readonly sentBytes: number;
  readonly sentMessages: number;
  readonly queuedBytes: number;
  /** Messages never sent: queue full, no connection, or too large for a frame. */
  readonly droppedMessages: number;
  /** Connections after the first. */
  readonly reconnects: number;
  readonly rttMs: number | undefined;
}

export interface LinkEvents {
  /** A handshake was refused, or a refusal ended the connection. */
  onRefused(member: MemberId, refused: DialRefused): void;
  onRoundTrip(member: MemberId, ms: number): void;
}

export class Link {
  readonly place: Place;
  /** What the member's last hello said; true before the first connection. */
  reportsHealth = true;
  readonly #dialer: Dialer;
  readonly #events: LinkEvents;
  readonly #outbox = new Outbox();
  readonly #stop = new AbortController();
  readonly #running: Promise<void>;
  #channel: Channel | undefined;
  #flushing = false;
  /** In this turn of the event loop. */
  #drains = 0;
  #failures = 0;
  #connections = 0;
  #sentBytes = 0;
  #takenMessages = 0;
  #droppedMessages = 0;
  /** Undefined without a connection. */
  #answer: Hello | undefined;
  #sinceMs = 0;
  /** Aborts an attempt that has no connection yet. */
  #unanswered: AbortController | undefined;
  #wakeBackoff: (() => void) | undefined;

  /** Starts to dial at once. */
  constructor(place: Place, dialer: Dialer, events: LinkEvents) {
    this.place = place;
    this.#dialer = dialer;
    this.#events = events;
    this.#running = this.#run();
  }

  get member(): MemberId {
    return this.place.member;
  }

  /** Highest data format that the connected member reads; undefined without a connection. */
  get reads(): number | undefined {
    return this.#answer?.newestFormat;
  }

  /** How long the member has been connected; 0 without a connection. */
  get upMs(): number {
    return this.#channel === undefined ? 0 : performance.now() - this.#sinceMs;
  }

  /** The connected member's hello. */
  get answer(): Hello | undefined {
    return this.#answer;
  }

  get counters(): LinkCounters {
    return {
      up: this.#channel !== undefined,
      sentBytes: this.#sentBytes + (this.#channel?.bytes.sent ?? 0),
      sentMessages: this.#takenMessages - this.#outbox.messages,
      queuedBytes: this.#outbox.bytes,
      droppedMessages: this.#droppedMessages,
      reconnects: Math.max(0, this.#connections - 1),
      rttMs: this.#channel?.rttMs,
    };
  }

  /**
   * Queues a message. It is sent at the end of the current step, with all others of the turn. Messages that the member cannot read are
   * skipped and not counted.
   */
  send(message: PeerMessage): void {
    // All members read data format 1.
    const reads = this.reads ?? 1;
    if (this.#stop.signal.aborted || formatOfMessage(message.type) > reads) return;
    if (message.type === 'health' && !this.reportsHealth) return;
    // The member cannot read our newer data format; the next handshake says so.
    if (this.#channel !== undefined && reads < this.#dialer.checks.dataFormat) {
      return void this.#channel.end('the member no longer reads our data');
    }
    const bytesMax = this.#channel === undefined ? peerConnectingBytesMax : peerQueueBytesMax;
    const queued = this.#outbox.push(message, bytesMax, this.#answer?.joinedBytesMax ?? 0);
    if (queued !== 'queued') {
      this.#droppedMessages++;
      return;
    }
    this.#takenMessages++;
    if (this.#flushing || this.#channel === undefined) return;
    this.#flushing = true;
    void now.then(this.#flushQueued);
  }

  readonly #flushQueued = (): void => {
    this.#flushing = false;
    this.#flush();
  };

  /** Retries at once, as the peer has just connected to us and reported its URL. */
  hurry(): void {
    this.#failures = 0;
    this.#unanswered?.abort();
    this.#wakeBackoff?.();
  }

  /** Sends queued messages if that is quick, then closes for good. */
  async close(): Promise<void> {
    const channel = this.#channel;
    if (channel !== undefined) {
      channel.send(this.#outbox.take(Number.POSITIVE_INFINITY, true));
      channel.finish('stopped', this.#dialer.timings.closeMs);
    }
    this.#stop.abort();
    this.#wakeBackoff?.();
    await this.#running;
  }

  /** A fast line has room again at once, and would take megabytes in one turn. */
  #drained(): void {
    if (this.#outbox.messages === 0) return;
    if (this.#drains++ === 0) {
      setImmediate(() => {
        this.#drains = 0;
        this.#flush();
      });
    }
    if (this.#drains <= drainsPerTurnMax && !isLongTurn()) this.#flush();
  }

  #flush(): void {
    const channel = this.#channel;
    if (channel === undefined) return;
    const room = peerSocketBytesMax - channel.waitingBytes;
    if (room <= 0) return;
    const frames = this.#outbox.take(room, channel.takesParts);
    if (frames.length > 0) channel.send(frames);
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const dialed = await this.#dial(signal);
      if (dialed.type === 'open') await this.#carry(dialed);
      this.#forget();
      if (!signal.aborted) await this.#backoff();
    }
  }

  async #dial(signal: AbortSignal): Promise<Dialed> {
    const attempt = new AbortController();
    const stop = (): void => attempt.abort();
    signal.addEventListener('abort', stop, { once: true });
    this.#unanswered = attempt;
    const answered = (): void => {
      this.#unanswered = undefined;
    };
    const dialed = await dial(this.#dialer, this.place, 'messages', attempt.signal, {
      onConnected: answered,
      onRefused: (refused) => this.#events.onRefused(this.member, refused),
    });
    answered();
    signal.removeEventListener('abort', stop);
    return dialed;
  }

  async #carry({ channel, url, answer }: Extract<Dialed, { type: 'open' }>): Promise<void> {
    if (this.#stop.signal.aborted) return channel.end('stopped');
    this.#connections++;
    this.#channel = channel;
    this.#answer = answer;
    this.reportsHealth = answer.reportsHealth === true;
    this.#sinceMs = performance.now();
    channel.onRoundTrip = (ms) => this.#events.onRoundTrip(this.member, ms);
    channel.onDrain(() => this.#drained());
    // On this connection an acceptor sends only pings, or a final refusal.
    channel.consume((frame) => {
      const told = frame.type === 'refusal' ? readRefusal(frame.body) : undefined;
      if (told !== undefined) this.#events.onRefused(this.member, { url, by: 'peer', isProven: false, refusal: told });
      channel.end(told?.text ?? `unexpected ${frame.type} frame`);
    });
    this.#flush();
    await channel.ended;
    this.#channel = undefined;
    this.#answer = undefined;
    // A short connection does not reset the backoff: a peer that closes each one at once must not be dialed in a tight loop.
    if (performance.now() - this.#sinceMs >= this.#dialer.timings.backoffMsMax) this.#failures = 0;
    this.#sentBytes += channel.bytes.sent;
  }

  #forget(): void {
    const dropped = this.#outbox.clear();
    this.#takenMessages -= dropped;
    this.#droppedMessages += dropped;
  }

  /** 20 ms, 40, … 1 s, each reduced by a random share of up to half, so that members do not dial in step. */
  async #backoff(): Promise<void> {
    const { backoffMsMin, backoffMsMax } = this.#dialer.timings;
    const wholeMs = Math.min(backoffMsMax, backoffMsMin * 2 ** Math.min(this.#failures++, 16));
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, wholeMs * (0.5 + Math.random() / 2));
      this.#wakeBackoff = () => {
        clearTimeout(timer);
        resolve();
      };
    });
    this.#wakeBackoff = undefined;
  }
}
