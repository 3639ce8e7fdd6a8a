/**
 * The outgoing message connection to one member, which reconnects whenever it breaks. The peer's own link carries the
 * other direction. Messages are delivered at most once, and in order except that urgent ones may overtake (see
 * `Outbox`). Any message may be lost, which Raft tolerates.
 *
 * While disconnected, up to `peerConnectingBytesMax` of messages wait for the next attempt. They are dropped if it
 * fails, because stale messages are of no use to a returning peer.
 *
 * When the cluster's CA is replaced, connections with the old certificates are closed after a few seconds. A lost
 * message would leave a forwarded write without a response, and a broken connection makes a follower suspect its
 * leader. So the link *moves* before that to a new connection, the *successor*:
 *
 * 1. It dials the successor, and keeps sending on the old connection.
 * 2. When the peer has authenticated itself there, it empties the outbox into the old connection, and holds back newer
 *    messages.
 * 3. When the handshake ends, sending resumes on the successor, and the peer closes the old connection.
 *
 * If the successor fails, the link returns to step 1.
 */
import { peerConnectingBytesMax, peerQueueBytesMax, peerSocketBytesMax } from '../../base/limits.ts';
import type { PeerMessage } from '../../core/node/peer-message.ts';
import { onAbort, sleep } from './abort.ts';
import type { Channel } from './channel.ts';
import { type DialEvents, type DialRejection, type DialResult, dial, type PeerContext } from './dial.ts';
import type { PeerEndpoints } from './endpoints.ts';
import type { Hello } from './handshake/hello.ts';
import { readRejection } from './handshake/rejection.ts';
import { Outbox } from './outbox.ts';
import { steadyClockMs } from './steady-clock.ts';
import { backoffMs } from './timings.ts';

/** A fast link would accept megabytes in one event loop iteration, and delay other work. This limits its refills. */
const refillsPerIterationMax = 2;

/** For scheduling a microtask, which costs less than `process.nextTick`. */
const resolved = Promise.resolve();

type Connection = Extract<DialResult, { type: 'open' }>;

/** Totals since the link was created. */
export interface LinkCounters {
  readonly up: boolean;
  readonly sentBytes: number;
  readonly queuedBytes: number;
  /** Messages never sent: queue full, no connection, or too large for a frame. */
  readonly droppedMessages: number;
  /** Connections after the first. */
  readonly reconnects: number;
  /** Why the last handshake was rejected, by either side, if it was. */
  readonly rejection?: string | undefined;
}

export interface LinkEvents {
  /** A connection has opened, and `remoteHello` is set. */
  readonly onOpen: () => void;
  /** A handshake was rejected, or a rejection ended the connection. */
  readonly onRejected: (rejection: DialRejection) => void;
  readonly onRoundTrip: (ms: number) => void;
}

export class Link {
  readonly peer: PeerEndpoints;
  /** Our `steadyClockMs` minus the member's at its last handshake. Auth tokens are dated by that clock. */
  clockOffsetMs = 0;
  readonly #context: PeerContext;
  readonly #events: LinkEvents;
  readonly #outbox = new Outbox();
  readonly #stop = new AbortController();
  readonly #running: Promise<void>;
  /** Undefined while the link is down. Only `#serve` changes it. */
  #connection: Connection | undefined;
  #isFlushPending = false;
  /** Step 2 of a move: from `#finishSending` until the successor has opened or failed. */
  #isHoldingBack = false;
  #refillsInIteration = 0;
  #failures = 0;
  #connectionCount = 0;
  /** Bytes sent on earlier connections. */
  #earlierBytes = 0;
  #droppedMessages = 0;
  #rejection: string | undefined;
  #connectedAtMs = 0;
  /** Aborts an attempt to dial, until its socket has connected. */
  #connectAbort: AbortController | undefined;
  #backoffAbort: AbortController | undefined;

  /** Starts to dial at once. */
  constructor(peer: PeerEndpoints, context: PeerContext, events: LinkEvents) {
    this.peer = peer;
    this.#context = context;
    this.#events = events;
    this.#running = this.#run();
  }

  /** How long the member has been connected; 0 without a connection. */
  get upMs(): number {
    return this.#connection === undefined ? 0 : performance.now() - this.#connectedAtMs;
  }

  get remoteHello(): Hello | undefined {
    return this.#connection?.remoteHello;
  }

  get counters(): LinkCounters {
    return {
      up: this.#connection !== undefined,
      sentBytes: this.#earlierBytes + (this.#connection?.channel.sentBytes ?? 0),
      queuedBytes: this.#outbox.bytes,
      droppedMessages: this.#droppedMessages,
      reconnects: Math.max(0, this.#connectionCount - 1),
      rejection: this.#rejection,
    };
  }

  /** Queues a message. A microtask sends it together with the others from the same turn. */
  send(message: PeerMessage): void {
    if (this.#stop.signal.aborted) return;
    const connection = this.#connection;
    if (connection === undefined) {
      // Health reports measure the round-trip time, which one that has waited for the connection would distort.
      if (message.type === 'health') return;
    } else if (connection.remoteHello.newestFormat < this.#context.local.dataFormat) {
      // Our data format has risen beyond what the member's release can read. The next handshake reports that.
      return void connection.channel.destroy('the member no longer reads our data');
    }
    if (!this.#outbox.push(message, connection === undefined ? peerConnectingBytesMax : peerQueueBytesMax)) {
      this.#droppedMessages++;
      return;
    }
    if (this.#isFlushPending || connection === undefined) return;
    this.#isFlushPending = true;
    void resolved.then(this.#flushQueued);
  }

  readonly #flushQueued = (): void => {
    this.#isFlushPending = false;
    this.#flush();
  };

  /**
   * Ends the backoff, because the peer has just connected to us and advertised its URL. An attempt that is still
   * connecting, perhaps to an outdated address, is aborted, and the next follows after the shortest backoff.
   */
  retryNow(): void {
    this.#failures = 0;
    this.#connectAbort?.abort();
    this.#backoffAbort?.abort();
  }

  /** Flushes queued messages for at most `closeMs`, then closes permanently. */
  async close(): Promise<void> {
    const channel = this.#connection?.channel;
    if (channel !== undefined) {
      channel.send(this.#outbox.take(Number.POSITIVE_INFINITY));
      channel.close('stopped', this.#context.timings.closeMs);
    }
    this.#stop.abort();
    this.#backoffAbort?.abort();
    await this.#running;
  }

  /** Refills the socket, or leaves that to the next event loop iteration. */
  #onDrain(): void {
    if (this.#outbox.messages === 0) return;
    if (this.#refillsInIteration >= refillsPerIterationMax) return;
    if (this.#refillsInIteration === 0) setImmediate(() => this.#onNextIteration());
    this.#refillsInIteration++;
    this.#flush();
  }

  #onNextIteration(): void {
    this.#refillsInIteration = 0;
    this.#flush();
  }

  #flush(): void {
    const channel = this.#connection?.channel;
    if (channel === undefined || this.#isHoldingBack) return;
    const freeBytes = peerSocketBytesMax - channel.bufferedBytes;
    if (freeBytes <= 0) return;
    // The send window limits only bulk messages, so that urgent ones do not wait behind many of them.
    const frames = this.#outbox.take(freeBytes, channel.freeWindowBytes);
    if (frames.length > 0) channel.send(frames);
  }

  /** The link's main loop: dial, send until the connection and any successors have closed, wait, and dial again. */
  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const result = await this.#dial();
      this.#rejection = result.type === 'rejected' ? result.rejection.text : undefined;
      if (result.type === 'open') await this.#serve(result);
      this.#droppedMessages += this.#outbox.clear();
      if (!signal.aborted) await this.#backoff();
    }
  }

  async #dial(events: Pick<DialEvents, 'onAuthenticated'> = {}): Promise<DialResult> {
    const attempt = new AbortController();
    const removeListener = onAbort(this.#stop.signal, () => attempt.abort());
    this.#connectAbort = attempt;
    const result = await dial(this.#context, this.peer, 'messages', attempt.signal, {
      ...events,
      onConnected: () => {
        this.#connectAbort = undefined;
      },
      onRejected: this.#events.onRejected,
    });
    removeListener();
    return result;
  }

  /** Sends on `first` and then on its successors, until one closes without a successor. */
  async #serve(first: Connection): Promise<void> {
    let current: Connection | undefined = first;
    this.#connectedAtMs = performance.now();
    while (current !== undefined && !this.#stop.signal.aborted) {
      const channel: Channel = current.channel;
      const peerRequestsMove = Promise.withResolvers<void>();
      this.#connection = current;
      this.#startSending(current, peerRequestsMove.resolve);
      const move = this.#dialSuccessor(channel, Promise.race([channel.distrusted, peerRequestsMove.promise]));
      let successor = await Promise.race([move, channel.closed.then(() => undefined)]);
      this.#connection = undefined;
      this.#earlierBytes += channel.sentBytes;
      if (successor === undefined) {
        // The connection has closed first, but a move that is under way may still succeed.
        this.#onDown();
        successor = await move;
        this.#connectedAtMs = performance.now();
      }
      current = successor;
    }
    current?.channel.destroy('stopped');
  }

  #startSending({ channel, url, remoteHello }: Connection, onMoveRequested: () => void): void {
    this.#isHoldingBack = false;
    this.#connectionCount++;
    this.clockOffsetMs = remoteHello.clockMs === undefined ? 0 : steadyClockMs() - remoteHello.clockMs;
    channel.onRoundTrip = this.#events.onRoundTrip;
    channel.onDrain = () => this.#onDrain();
    // On this connection the acceptor sends only pings, a request to move, or a final rejection.
    channel.consume((frame) => {
      if (frame.type === 'redial') return onMoveRequested();
      const rejection = frame.type === 'refusal' ? readRejection(frame.body) : undefined;
      if (rejection !== undefined) this.#events.onRejected({ url, rejectedSide: 'us', isTrusted: false, rejection });
      channel.destroy(rejection?.text ?? `unexpected ${frame.type} frame`);
    });
    this.#events.onOpen();
    this.#flush();
  }

  #onDown(): void {
    // The first queued message may be partly sent, and the next connection could not complete it. Those that a move has
    // held back are whole, and are kept for the successor.
    if (!this.#isHoldingBack) this.#droppedMessages += this.#outbox.clear();
    // A short connection does not reset the backoff: a peer that closes each one at once must not be dialed in a tight
    // loop.
    if (performance.now() - this.#connectedAtMs >= this.#context.timings.backoffMsMax) this.#failures = 0;
  }

  /** Dials from `mustMove` on, for as long as `old` is open. Returns undefined if `old` closes without a successor. */
  async #dialSuccessor(old: Channel, mustMove: Promise<void>): Promise<Connection | undefined> {
    await Promise.race([mustMove, old.closed]);
    while (old.closeReason === undefined) {
      const result = await this.#dial({ onAuthenticated: () => this.#finishSending(old) });
      if (result.type === 'open') {
        // The acceptor closes the old connection when it takes the new one. If this side closed it earlier, the
        // acceptor would report the link as lost. So this only makes sure that it does not outlast its successor.
        void result.channel.closed.then(() => old.destroy('replaced by a newer connection'));
        return result;
      }
      this.#isHoldingBack = false;
      this.#flush();
      if (old.closeReason === undefined) await this.#backoff();
    }
    await old.closed;
    return undefined;
  }

  /** The acceptor discards the unread bytes of `old` when the handshake ends, so the handshake awaits the result. */
  #finishSending(old: Channel): Promise<void> {
    if (old.closeReason === undefined) old.send(this.#outbox.take(Number.POSITIVE_INFINITY));
    this.#isHoldingBack = true;
    return old.delivered();
  }

  /** The delay is reduced by a random share of up to half, so that members do not all dial at the same time. */
  #backoff(): Promise<void> {
    const delayMs = backoffMs(this.#context.timings, this.#failures++) * (0.5 + Math.random() / 2);
    this.#backoffAbort = new AbortController();
    return sleep(delayMs, this.#backoffAbort.signal);
  }
}
