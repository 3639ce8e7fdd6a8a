/**
 * The client's keep-alive stream, on which `Renewer` sends its renewals in batches. It uses leasehold's batch protocol
 * (many IDs per message) if the member supports it, or else etcd's. A response names only its lease, and the new TTL
 * counts from when its request was sent. So each ID has at most one renewal in flight on a stream.
 *
 * `#run` opens one gRPC stream after another. Each ends for one of these reasons (`StreamEnd`):
 *
 * | Reason        | Cause                                       | Unanswered renewals     | The next stream opens |
 * |---------------|---------------------------------------------|-------------------------|-----------------------|
 * | `failed`      | It breaks, or its responses are overdue     | Go back to the listener | After a backoff       |
 * | `unsupported` | The member lacks the batch protocol         | Go back to the listener | At once               |
 * | `moved`       | A preferred member, or new credentials      | None: it waits for them | At once               |
 *
 * A stream whose responses are overdue is *abandoned*: it is replaced but not closed, and late responses still count.
 */

import { onAbort } from '../abort.ts';
import { inBackground } from '../background.ts';
import { readClocks, sleep } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { type CallFailure, LeaseError, toLeaseError } from '../errors.ts';
import type { StreamSink } from '../transport/channel.ts';
import type { Features } from '../transport/features.ts';
import type { OpenStream } from '../transport/streams.ts';
import { type CallName, calls } from '../wire/calls.ts';
import { batchProtocol, etcdProtocol, type RenewalProtocol } from '../wire/keep-alive.ts';
import { reconnectBackoffMs, responseTimeoutMs } from './timing.ts';
import type { RenewalBatch } from './tracked-lease.ts';

/** Receives the stream's events. Its methods must not throw. */
export interface RenewalStreamListener {
  /** A new stream is open, with no renewals in flight. */
  onOpen(): void;
  /** The stream can take renewals again. */
  onWritable(): void;
  onResponse(id: bigint, ttlMs: number, batch: RenewalBatch): void;
  /** The stream broke, and these renewals may get no response. A new stream is opened next. */
  onBroken(unanswered: Iterable<bigint>, error: LeaseError): void;
  shortestTtlMs(): number;
  /** The least time that a lease with a due renewal has left; infinity if there is none. */
  leastRemainingMs(): number;
}

/** What is known of one gRPC stream. It exists before the stream is open, because the stream can end before that. */
class StreamState {
  /** Its unanswered renewals. If it is abandoned, its late responses are matched with these, not with newer ones. */
  readonly inFlight: Map<bigint, RenewalBatch>;
  protocol: RenewalProtocol = etcdProtocol;
  /** A new stream would have newer credentials. */
  isOutdated = false;
  hasMoved = false;
  /** Set by the first call of `#end`, which also resolves `ended` with it. */
  endError: LeaseError | undefined;
  readonly ended = Promise.withResolvers<LeaseError>();

  constructor(inFlight: Map<bigint, RenewalBatch>) {
    this.inFlight = inFlight;
  }
}

interface Stream extends OpenStream {
  readonly state: StreamState;
}

interface StreamEnd {
  readonly error: LeaseError;
  readonly reason: 'failed' | 'unsupported' | 'moved';
}

/** The timeout of each attempt to reach a member. */
const openTimeoutMs = 3_000;

export class RenewalStream {
  readonly #context: ClientContext;
  readonly #listener: RenewalStreamListener;
  /** The unanswered renewals of the current stream, by lease ID. Replaced, not cleared, when that stream fails. */
  #inFlight = new Map<bigint, RenewalBatch>();
  #batchCount = 0;
  #stop: AbortController | undefined;
  /** The current stream, while it is open and has not ended. */
  #active: Stream | undefined;
  /**
   * The last abandoned stream, which stays open until a newer one responds. Its member may only be waiting for an
   * election, and would then respond before another member can be reached.
   */
  #abandoned: Stream | undefined;
  #failures = 0;
  /** The stream's write buffer is full. */
  #full = false;
  /** When the current wait for a response began, in monotonic ms. */
  #waitingSinceMs = 0;

  constructor(context: ClientContext, listener: RenewalStreamListener) {
    this.#context = context;
    this.#listener = listener;
  }

  get batchCount(): number {
    return this.#batchCount;
  }

  get started(): boolean {
    return this.#stop !== undefined;
  }

  /** Moves the stream to the preferred member (`prefer: 'leader'`) or new credentials, if no renewal is in flight. */
  moveIfIdle(): void {
    const active = this.#active;
    if (active === undefined || this.#full || this.#inFlight.size > 0) return;
    if (!this.#shouldMove(active)) return;
    active.state.hasMoved = true;
    this.#end(active.state, streamEndedError());
  }

  /** How many renewals can be sent now: 0 if the stream is not open, is full or waits to move to another member. */
  capacity(): number {
    const active = this.#active;
    if (active === undefined || this.#full || this.#shouldMove(active)) return 0;
    const { batchSizeMax, inFlightMax } = active.state.protocol;
    return Math.max(0, Math.min(batchSizeMax, inFlightMax - this.#inFlight.size));
  }

  inFlightBatch(id: bigint): RenewalBatch | undefined {
    return this.#inFlight.get(id);
  }

  start(): void {
    if (this.#stop !== undefined) return;
    this.#stop = new AbortController();
    const { signal } = this.#stop;
    void inBackground(() => this.#run(signal));
  }

  /** Closes the stream without notifying the listener. `start` opens a new one. */
  stop(): void {
    this.#stop?.abort();
    this.#stop = undefined;
    this.#inFlight = new Map();
    this.#active = undefined;
    this.#replaceAbandoned(undefined);
  }

  /** Sends one batch of at most `capacity()` ids, none of which may be in flight. */
  send(ids: readonly bigint[]): void {
    const active = this.#active;
    if (active === undefined) return;
    const sent = readClocks(this.#context.clock);
    const batch: RenewalBatch = { number: ++this.#batchCount, sent };
    if (this.#inFlight.size === 0) this.#waitingSinceMs = sent.monotonicMs;
    for (const id of ids) this.#inFlight.set(id, batch);
    // The result of the last write tells whether the buffer is full now.
    let full = false;
    for (const message of active.state.protocol.encode(ids)) full = !active.call.write(message);
    if (!full) return;
    this.#full = true;
    void active.call.whenWritable().then(() => {
      if (this.#active !== active) return;
      this.#full = false;
      this.#listener.onWritable();
    });
  }

  /** Returns when the stream is considered dead unless a response arrives; undefined if no renewal is in flight. */
  responseDeadlineMs(): number | undefined {
    if (this.#active === undefined || this.#inFlight.size === 0) return undefined;
    return this.#waitingSinceMs + responseTimeoutMs(this.#listener.shortestTtlMs());
  }

  /** Extends the response deadline by a pause of this process, which is not the member's fault. */
  extendDeadline(pausedMs: number): void {
    this.#waitingSinceMs += pausedMs;
  }

  /** Abandons the stream and opens another. */
  fail(text: string): void {
    const active = this.#active;
    if (active === undefined) return;
    this.#replaceAbandoned(active);
    this.#end(active.state, new LeaseError('unavailable', text, { retryable: true }));
  }

  #shouldMove({ state, channel }: Stream): boolean {
    return state.isOutdated || this.#context.streams.shouldMove(channel);
  }

  /** Lets `#runStream` return. Only the first call for a stream has an effect. */
  #end(state: StreamState, error: LeaseError): void {
    state.endError ??= error;
    if (this.#active?.state === state) this.#active = undefined;
    state.ended.resolve(state.endError);
  }

  async #run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const { error, reason } = await this.#runStream(signal);
      if (signal.aborted) return;
      if (reason === 'moved') continue;
      const unanswered = this.#inFlight.keys();
      this.#inFlight = new Map();
      this.#listener.onBroken(unanswered, error);
      // `streams` has recorded that the member lacks the method, so its next stream uses etcd's protocol.
      if (reason === 'unsupported') continue;
      const { clock } = this.#context;
      const [ttlMs, remainingMs] = [this.#listener.shortestTtlMs(), this.#listener.leastRemainingMs()];
      await sleep(clock, reconnectBackoffMs(this.#failures++, ttlMs, clock.random(), remainingMs), signal);
    }
  }

  /** Opens a stream, and resolves with the reason when it ends. */
  async #runStream(signal: AbortSignal): Promise<StreamEnd> {
    const { streams } = this.#context;
    const state = new StreamState(this.#inFlight);
    // `streams.open` chooses the member, and then calls `select` with what is known about that member.
    const select = (features: Features): CallName => {
      state.protocol = features.has(calls[batchProtocol.name]) === false ? etcdProtocol : batchProtocol;
      return state.protocol.name;
    };
    let opened: OpenStream;
    try {
      opened = await streams.open(select, this.#createSink(state, signal), { timeoutMs: openTimeoutMs, signal });
    } catch (error) {
      return { error: error as LeaseError, reason: 'failed' };
    }
    const unsubscribe = onAbort(signal, () => this.#end(state, streamEndedError()));
    // The stream may have ended while it was being opened.
    if (state.endError === undefined) {
      this.#active = { ...opened, state };
      this.#full = false;
      this.#listener.onOpen();
    }
    const error = await state.ended.promise;
    unsubscribe();
    if (this.#abandoned?.state !== state) opened.call.cancel();
    if (state.hasMoved) return { error, reason: 'moved' };
    if (signal.aborted) return { error, reason: 'failed' };
    if (error.code === 'unimplemented' && state.protocol === batchProtocol) return { error, reason: 'unsupported' };
    streams.reportFailure(opened.channel, error);
    return { error, reason: 'failed' };
  }

  #createSink(state: StreamState, signal: AbortSignal): StreamSink {
    return {
      message: (bytes: Uint8Array): void => {
        if (signal.aborted) return;
        if (state.endError === undefined) this.#onMessage(bytes, state);
        else if (this.#abandoned?.state === state) this.#onLateMessage(bytes, state);
      },
      end: (failure) => this.#end(state, failure === undefined ? streamEndedError() : toLeaseError(failure, 'write')),
      outdated: (): void => {
        state.isOutdated = true;
        this.moveIfIdle();
      },
    };
  }

  #onMessage(bytes: Uint8Array, state: StreamState): void {
    try {
      this.#replaceAbandoned(undefined);
      this.#deliver(bytes, state.protocol, this.#inFlight);
      if (this.#active !== undefined) this.#context.streams.reportSuccess(this.#active.channel);
      this.#failures = 0;
      this.#waitingSinceMs = this.#context.clock.monotonicMs();
      const isHalfEmpty = this.#inFlight.size <= state.protocol.inFlightMax / 2;
      if (isHalfEmpty) this.#listener.onWritable();
    } catch (error) {
      this.#end(state, toLeaseError(error as CallFailure, 'write'));
    }
  }

  #onLateMessage(bytes: Uint8Array, { protocol, inFlight }: StreamState): void {
    try {
      this.#deliver(bytes, protocol, inFlight);
    } catch {
      // A message that cannot be decoded closes the abandoned stream.
      this.#replaceAbandoned(undefined);
    }
  }

  #deliver(bytes: Uint8Array, protocol: RenewalProtocol, inFlight: Map<bigint, RenewalBatch>): void {
    protocol.decode(bytes, (id, ttlMs) => {
      const batch = inFlight.get(id);
      if (batch === undefined) return;
      inFlight.delete(id);
      this.#listener.onResponse(id, ttlMs, batch);
    });
  }

  #replaceAbandoned(stream: Stream | undefined): void {
    const previous = this.#abandoned;
    this.#abandoned = stream;
    previous?.call.cancel();
  }
}

function streamEndedError(): LeaseError {
  return new LeaseError('unavailable', 'the member closed the keep-alive stream', { retryable: true });
}
