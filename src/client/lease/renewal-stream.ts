/**
 * The client's keep-alive stream, on which `Renewer` sends its renewals in batches. It uses leasehold's batch protocol
 * (many IDs per message) if the member supports it, or else etcd's. A response names only its lease, and the new TTL
 * counts from when its request was sent. So each ID has at most one renewal in flight on a stream.
 *
 * `#run` opens one gRPC stream after another. Each ends in one of these ways:
 *
 * - It breaks, or the member lacks the batch protocol. Its unanswered renewals go back to the listener.
 * - It is *abandoned*, because responses are overdue. The same happens, but late responses on it still count.
 * - It *moves*: it is closed while nothing is in flight, to use a preferred member or new credentials.
 */

import { onAbort } from '../abort.ts';
import { inBackground } from '../background.ts';
import { readClocks, sleep } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { type CallFailure, LeaseError, toLeaseError } from '../errors.ts';
import type { StreamCall, StreamSink } from '../transport/channel.ts';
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

interface ActiveStream extends OpenStream {
  readonly protocol: RenewalProtocol;
  /** Ends the stream. Only the first call has an effect. */
  readonly end: (error: LeaseError) => void;
  /** Whether it should be replaced by one on a preferred member, or with new credentials. */
  readonly shouldMove: () => boolean;
  /** Ends the stream without counting a failure, so that its replacement opens at once. */
  readonly move: () => void;
  /** Like `end`, but its pending responses are still accepted. */
  readonly abandon: (error: LeaseError) => void;
}

interface StreamEnd {
  readonly error: LeaseError;
  /**
   * `moved`: it was closed, with no renewals in flight, to use a preferred member. `unsupported`: the member lacks the
   * batch protocol.
   */
  readonly reason: 'failed' | 'moved' | 'unsupported';
}

export class RenewalStream {
  readonly #context: ClientContext;
  readonly #listener: RenewalStreamListener;
  /** The unanswered renewals of the current stream, by lease ID. Replaced, not cleared, when that stream fails. */
  #inFlight = new Map<bigint, RenewalBatch>();
  #batchCount = 0;
  #stop: AbortController | undefined;
  #active: ActiveStream | undefined;
  /**
   * The last abandoned stream, which stays open until a newer one responds. Its member may only be waiting for an
   * election, and would then respond before another member can be reached.
   */
  #abandoned: StreamCall | undefined;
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
    if (active.shouldMove()) active.move();
  }

  /** How many renewals can be sent now: 0 if the stream is not open, is full or waits to move to another member. */
  capacity(): number {
    const active = this.#active;
    if (active === undefined || this.#full || active.shouldMove()) return 0;
    const { batchSizeMax, inFlightMax } = active.protocol;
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
    let full = false;
    for (const message of active.protocol.encode(ids)) full = !active.call.write(message);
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
    this.#active?.abandon(new LeaseError('unavailable', text, { retryable: true }));
  }

  async #run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const { error, reason } = await this.#runStream(signal);
      if (signal.aborted) return;
      if (reason === 'moved') continue;
      const unanswered = this.#inFlight.keys();
      this.#inFlight = new Map();
      this.#listener.onBroken(unanswered, error);
      if (reason === 'unsupported') continue;
      const { clock } = this.#context;
      const [ttlMs, remainingMs] = [this.#listener.shortestTtlMs(), this.#listener.leastRemainingMs()];
      await sleep(clock, reconnectBackoffMs(this.#failures++, ttlMs, clock.random(), remainingMs), signal);
    }
  }

  /** Opens a stream, and resolves with the reason when it ends. */
  async #runStream(signal: AbortSignal): Promise<StreamEnd> {
    // If this stream is abandoned, its late responses are matched with this map, and not with the next stream's.
    const inFlight = this.#inFlight;
    let moved = false;
    let isOutdated = false;
    let endError: LeaseError | undefined;
    const { promise: ended, resolve } = Promise.withResolvers<LeaseError>();
    const end = (error: LeaseError): void => {
      endError ??= error;
      if (this.#active?.end === end) this.#active = undefined;
      resolve(endError);
    };
    // `streams.open` chooses the member, and then calls `select` with what is known about that member.
    let protocol: RenewalProtocol = etcdProtocol;
    const select = (features: Features): CallName => {
      protocol = features.has(calls[batchProtocol.name]) === false ? etcdProtocol : batchProtocol;
      return protocol.name;
    };
    const sink: StreamSink = {
      message: (bytes: Uint8Array): void => {
        if (signal.aborted) return;
        if (endError === undefined) this.#onMessage(bytes, protocol, end);
        else if (this.#abandoned === stream.call) this.#onLateMessage(bytes, protocol, inFlight);
      },
      end: (failure) => end(failure === undefined ? streamEndedError() : toLeaseError(failure, 'write')),
      outdated: (): void => {
        isOutdated = true;
        this.moveIfIdle();
      },
    };
    let stream: OpenStream;
    try {
      stream = await this.#context.streams.open(select, sink, { timeoutMs: openTimeoutMs, signal });
    } catch (error) {
      return { error: error as LeaseError, reason: 'failed' };
    }
    const unsubscribe = onAbort(signal, () => end(streamEndedError()));
    // The stream may have ended while it was being opened.
    if (endError === undefined) {
      const move = (): void => {
        moved = true;
        end(streamEndedError());
      };
      const abandon = (error: LeaseError): void => {
        this.#replaceAbandoned(stream.call);
        end(error);
      };
      const shouldMove = (): boolean => isOutdated || this.#context.streams.shouldMove(stream.channel);
      this.#active = { ...stream, protocol, end, shouldMove, move, abandon };
      this.#full = false;
      this.#listener.onOpen();
    }
    const error = await ended;
    unsubscribe();
    if (this.#abandoned !== stream.call) stream.call.cancel();
    if (moved) return { error, reason: 'moved' };
    if (signal.aborted) return { error, reason: 'failed' };
    if (error.code === 'unimplemented' && protocol === batchProtocol) return { error, reason: 'unsupported' };
    this.#context.streams.reportFailure(stream.channel, error);
    return { error, reason: 'failed' };
  }

  #onMessage(bytes: Uint8Array, protocol: RenewalProtocol, end: (error: LeaseError) => void): void {
    try {
      this.#replaceAbandoned(undefined);
      this.#deliver(bytes, protocol, this.#inFlight);
      if (this.#active !== undefined) this.#context.streams.reportSuccess(this.#active.channel);
      this.#failures = 0;
      this.#waitingSinceMs = this.#context.clock.monotonicMs();
      if (this.#inFlight.size <= protocol.inFlightMax / 2) this.#listener.onWritable();
    } catch (error) {
      end(toLeaseError(error as CallFailure, 'write'));
    }
  }

  #onLateMessage(bytes: Uint8Array, protocol: RenewalProtocol, inFlight: Map<bigint, RenewalBatch>): void {
    try {
      this.#deliver(bytes, protocol, inFlight);
    } catch {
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

  #replaceAbandoned(call: StreamCall | undefined): void {
    const previous = this.#abandoned;
    this.#abandoned = call;
    previous?.cancel();
  }
}

/** The timeout of each attempt to reach a member. */
const openTimeoutMs = 3_000;

function streamEndedError(): LeaseError {
  return new LeaseError('unavailable', 'the member closed the keep-alive stream', { retryable: true });
}
