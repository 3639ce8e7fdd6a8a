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
 *     step                                                 `#channel`  messages
 *     1. The successor is dialed.                          the old     are sent as usual
 *     2. It authenticates, and the old one is emptied.     the old     are held back (`#isHoldingBack`)
 *     3. Its handshake ends, and the peer closes the old.  the new     are sent again
 *
 * If the successor fails, the link returns to step 1. If the old connection closes before step 3, `#channel` is
 * undefined until then.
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
const drainsPerIterationMax = 2;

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
  #channel: Channel | undefined;
  #isFlushPending = false;
  /** Step 2 of a move. The outbox was emptied when it began, so none of the messages in it is partly sent. */
  #isHoldingBack = false;
  /** Drain events in this event loop iteration. */
  #drains = 0;
  #failures = 0;
  #connectionCount = 0;
  /** Bytes sent on connections that have since closed. */
  #earlierBytes = 0;
  #droppedMessages = 0;
  #rejection: string | undefined;
  /** The member's handshake frame, with its release; undefined without a connection. */
  #remoteHello: Hello | undefined;
  #connectedAtMs = 0;
  /** Aborts the backoff, or an attempt to dial that has no connection yet. */
  #retryAbort: AbortController | undefined;

  /** Starts to dial at once. */
  constructor(peer: PeerEndpoints, context: PeerContext, events: LinkEvents) {
    this.peer = peer;
    this.#context = context;
    this.#events = events;
    this.#running = this.#run();
  }

  /** How long the member has been connected; 0 without a connection. */
  get upMs(): number {
    return this.#channel === undefined ? 0 : performance.now() - this.#connectedAtMs;
  }

  get remoteHello(): Hello | undefined {
    return this.#remoteHello;
  }

  get counters(): LinkCounters {
    return {
      up: this.#channel !== undefined,
      sentBytes: this.#earlierBytes + (this.#channel?.sentBytes ?? 0),
      queuedBytes: this.#outbox.bytes,
      droppedMessages: this.#droppedMessages,
      reconnects: Math.max(0, this.#connectionCount - 1),
      rejection: this.#rejection,
    };
  }

  /** Queues a message. A microtask sends it together with the others from the same turn. */
  send(message: PeerMessage): void {
    if (this.#stop.signal.aborted) return;
    if (this.#remoteHello === undefined) {
      // Health reports measure the round-trip time, which one that has waited for the connection would distort.
      if (message.type === 'health') return;
    } else if (this.#remoteHello.newestFormat < this.#context.local.dataFormat) {
      // Our data format has risen beyond what the member's release can read. The next handshake reports that.
      return void this.#channel?.destroy('the member no longer reads our data');
    }
    if (!this.#outbox.push(message, this.#channel === undefined ? peerConnectingBytesMax : peerQueueBytesMax)) {
      this.#droppedMessages++;
      return;
    }
    if (this.#isFlushPending || this.#channel === undefined) return;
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
    this.#retryAbort?.abort();
  }

  /** Flushes queued messages for at most `closeMs`, then closes permanently. */
  async close(): Promise<void> {
    const channel = this.#channel;
    if (channel !== undefined) {
      channel.send(this.#outbox.take(Number.POSITIVE_INFINITY));
      channel.close('stopped', this.#context.timings.closeMs);
    }
    this.#stop.abort();
    this.#retryAbort?.abort();
    await this.#running;
  }

  /** Refills the socket, or leaves that to the next event loop iteration. */
  #onDrain(): void {
    if (this.#outbox.messages === 0) return;
    if (this.#drains++ === 0) {
      setImmediate(() => {
        this.#drains = 0;
        this.#flush();
      });
    }
    if (this.#drains <= drainsPerIterationMax) this.#flush();
  }

  #flush(): void {
    const channel = this.#channel;
    if (channel === undefined || this.#isHoldingBack) return;
    const freeBytes = peerSocketBytesMax - channel.bufferedBytes;
    if (freeBytes <= 0) return;
    const frames = this.#outbox.take(freeBytes, channel.freeWindowBytes);
    if (frames.length > 0) channel.send(frames);
  }

  /** The link's main loop: dial, send until the connection and any successors have ended, wait, and dial again. */
  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const result = await this.#dial(signal);
      this.#rejection = result.type === 'rejected' ? result.rejection.text : undefined;
      let connection = result.type === 'open' ? result : undefined;
      while (connection !== undefined) connection = await this.#runConnection(connection);
      this.#droppedMessages += this.#outbox.clear();
      if (!signal.aborted) await this.#backoff();
    }
  }

  async #dial(signal: AbortSignal, events: Pick<DialEvents, 'onAuthenticated'> = {}): Promise<DialResult> {
    const attempt = new AbortController();
    const removeListener = onAbort(signal, () => attempt.abort());
    this.#retryAbort = attempt;
    const result = await dial(this.#context, this.peer, 'messages', attempt.signal, {
      ...events,
      onConnected: () => {
        this.#retryAbort = undefined;
      },
      onRejected: this.#events.onRejected,
    });
    removeListener();
    return result;
  }

  /** Sends on the connection until it is closed, or returns the one that has replaced it. */
  async #runConnection({ channel, url, remoteHello }: Connection): Promise<Connection | undefined> {
    if (this.#stop.signal.aborted) return void channel.destroy('stopped');
    // In a move, the link stays up. `#onClosed` will ignore the replaced connection, so its bytes are counted here.
    const replaced = this.#channel;
    if (replaced === undefined) this.#connectedAtMs = performance.now();
    else this.#earlierBytes += replaced.sentBytes;
    this.#connectionCount++;
    this.#channel = channel;
    this.#remoteHello = remoteHello;
    this.#isHoldingBack = false;
    this.clockOffsetMs = remoteHello.clockMs === undefined ? 0 : steadyClockMs() - remoteHello.clockMs;
    channel.onRoundTrip = this.#events.onRoundTrip;
    channel.onDrain = () => this.#onDrain();
    const redial = Promise.withResolvers<void>();
    // On this connection the acceptor sends only pings, a request to move, or a final rejection.
    channel.consume((frame) => {
      if (frame.type === 'redial') return redial.resolve();
      const rejection = frame.type === 'refusal' ? readRejection(frame.body) : undefined;
      if (rejection !== undefined) this.#events.onRejected({ url, by: 'peer', isAuthenticated: false, rejection });
      channel.destroy(rejection?.text ?? `unexpected ${frame.type} frame`);
    });
    this.#events.onOpen();
    this.#flush();
    // Wait until the connection closes, or either side stops trusting the other's certificate, which starts a move.
    const closed = channel.closed.then(() => this.#onClosed(channel));
    await Promise.race([closed, channel.distrusted, redial.promise]);
    const successor = await this.#moveUnlessClosed(channel);
    if (successor === undefined) await closed;
    // The acceptor closes the old connection when it takes the new one. If this side closed it earlier, the acceptor
    // would report the link as lost. So this only makes sure that it does not outlast its successor.
    else void successor.channel.closed.then(() => channel.destroy('replaced by a newer connection'));
    return successor;
  }

  /**
   * Dials a successor for as long as `channel` is open, and returns undefined once it is closed. An attempt that is
   * under way then is completed, and may still return a successor.
   */
  async #moveUnlessClosed(channel: Channel): Promise<Connection | undefined> {
    // When the handshake completes, the acceptor discards what it has not read from the old connection. So just before
    // that, send all queued messages there, hold back new ones, and wait until all have been read.
    const onAuthenticated = (): Promise<void> => {
      if (channel.closeReason === undefined) channel.send(this.#outbox.take(Number.POSITIVE_INFINITY));
      this.#isHoldingBack = true;
      return channel.delivered();
    };
    while (channel.closeReason === undefined) {
      const result = await this.#dial(this.#stop.signal, { onAuthenticated });
      if (result.type === 'open') return result;
      this.#isHoldingBack = false;
      this.#flush();
      if (channel.closeReason === undefined) await this.#backoff();
    }
    return undefined;
  }

  #onClosed(channel: Channel): void {
    if (this.#channel !== channel) return;
    this.#channel = undefined;
    this.#remoteHello = undefined;
    // The first queued message may be partly sent, and the next connection could not complete it. Those that a move has
    // held back are whole, and are kept.
    if (!this.#isHoldingBack) this.#droppedMessages += this.#outbox.clear();
    // A short connection does not reset the backoff: a peer that closes each one at once must not be dialed in a tight
    // loop.
    if (performance.now() - this.#connectedAtMs >= this.#context.timings.backoffMsMax) this.#failures = 0;
    this.#earlierBytes += channel.sentBytes;
  }

  /** The delay is reduced by a random share of up to half, so that members do not all dial at the same time. */
  #backoff(): Promise<void> {
    const delayMs = backoffMs(this.#context.timings, this.#failures++) * (0.5 + Math.random() / 2);
    this.#retryAbort = new AbortController();
    return sleep(delayMs, this.#retryAbort.signal);
  }
}
