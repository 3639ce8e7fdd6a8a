/**
 * One gRPC stream of renewals to one member, from its opening to its end. It uses leasehold's batch protocol (many IDs
 * per message) if the member supports it, or else etcd's. A response names only its lease, and the new TTL counts from
 * when its request was sent. So each ID has at most one renewal in flight on a call.
 */

import { onAbort } from '../abort.ts';
import type { ClientContext } from '../context.ts';
import { type CallFailure, LeaseError, toLeaseError } from '../errors.ts';
import type { StreamSink } from '../transport/channel.ts';
import type { Features } from '../transport/features.ts';
import type { OpenStream } from '../transport/streams.ts';
import { type CallName, calls } from '../wire/calls.ts';
import { batchProtocol, etcdProtocol, type RenewalProtocol } from '../wire/keep-alive.ts';
import type { RenewalBatch } from './tracked-lease.ts';

/** Its methods must not throw. */
export interface RenewalListener {
  /** A new call is open, with no renewals in flight. */
  onOpen(): void;
  /** The call can take renewals again. */
  onWritable(): void;
  onResponse(id: bigint, ttlMs: number, batch: RenewalBatch): void;
}

export type CallEnd =
  /** It could not be opened, broke, or was abandoned. */
  | { readonly reason: 'failed'; readonly error: LeaseError }
  /** The member lacks the batch protocol. */
  | { readonly reason: 'unsupported'; readonly error: LeaseError }
  /** Another member is preferred, or there are new credentials. No renewal was in flight. */
  | { readonly reason: 'moved' }
  | { readonly reason: 'stopped' };

type State =
  | { readonly phase: 'opening' }
  | { readonly phase: 'active'; readonly stream: OpenStream }
  /** It has ended because its responses are overdue, but stays open, and late responses still count. */
  | { readonly phase: 'abandoned'; readonly stream: OpenStream }
  | { readonly phase: 'ended' };

/** The timeout of each attempt to reach a member. */
const openTimeoutMs = 3_000;

export class KeepAliveCall {
  readonly #context: ClientContext;
  readonly #listener: RenewalListener;
  readonly #onHealthy: () => void;
  readonly #inFlight = new Map<bigint, RenewalBatch>();
  readonly #ended = Promise.withResolvers<CallEnd>();
  #state: State = { phase: 'opening' };
  #protocol: RenewalProtocol = etcdProtocol;
  /** A new call would have newer credentials. */
  #isOutdated = false;
  #isWriteBufferFull = false;
  /** When the current wait for a response began, in monotonic ms. */
  #waitingSinceMs = 0;

  /** `onHealthy` is called for each message that arrives while the call is active. */
  constructor(context: ClientContext, listener: RenewalListener, onHealthy: () => void) {
    this.#context = context;
    this.#listener = listener;
    this.#onHealthy = onHealthy;
  }

  /** The unanswered renewals, by lease ID. */
  get inFlight(): ReadonlyMap<bigint, RenewalBatch> {
    return this.#inFlight;
  }

  /** Since when it has waited for a response, in monotonic ms; undefined if it awaits none. */
  get waitingSinceMs(): number | undefined {
    return this.#state.phase === 'active' && this.#inFlight.size > 0 ? this.#waitingSinceMs : undefined;
  }

  /** Opens the call, and resolves when it ends. */
  async run(signal: AbortSignal): Promise<CallEnd> {
    const { streams } = this.#context;
    // `streams.open` chooses the member, and then calls `select` with what is known about that member.
    const select = (features: Features): CallName => {
      this.#protocol = features.has(calls[batchProtocol.name]) === false ? etcdProtocol : batchProtocol;
      return this.#protocol.name;
    };
    let stream: OpenStream;
    try {
      stream = await streams.open(select, this.#createSink(signal), { timeoutMs: openTimeoutMs, signal });
    } catch (error) {
      return signal.aborted ? { reason: 'stopped' } : { reason: 'failed', error: error as LeaseError };
    }
    const unsubscribe = onAbort(signal, () => this.#end({ reason: 'stopped' }));
    // The call may have ended while it was being opened.
    if (this.#state.phase === 'opening') {
      this.#state = { phase: 'active', stream };
      this.#listener.onOpen();
    }
    const end = await this.#ended.promise;
    unsubscribe();
    if (this.#state.phase !== 'abandoned') stream.call.cancel();
    if (end.reason === 'failed' && !signal.aborted) streams.reportFailure(stream.channel, end.error);
    return end;
  }

  /** How many renewals can be sent now: 0 if the call is not active, is full or waits to move. */
  capacity(): number {
    if (this.#state.phase !== 'active' || this.#isWriteBufferFull || this.#shouldMove(this.#state.stream)) return 0;
    const { batchSizeMax, inFlightMax } = this.#protocol;
    return Math.max(0, Math.min(batchSizeMax, inFlightMax - this.#inFlight.size));
  }

  /** Sends at most `capacity()` IDs, none of which may be in flight. */
  send(ids: readonly bigint[], batch: RenewalBatch): void {
    if (this.#state.phase !== 'active') return;
    const { call } = this.#state.stream;
    if (this.#inFlight.size === 0) this.#waitingSinceMs = batch.sent.monotonicMs;
    for (const id of ids) this.#inFlight.set(id, batch);
    for (const message of this.#protocol.encode(ids)) this.#isWriteBufferFull = !call.write(message);
    if (!this.#isWriteBufferFull) return;
    void call.whenWritable().then(() => {
      if (this.#state.phase !== 'active') return;
      this.#isWriteBufferFull = false;
      this.#listener.onWritable();
    });
  }

  /** Does not count a pause of this process as waiting, because it is not the member's fault. */
  excusePause(pausedMs: number): void {
    this.#waitingSinceMs += pausedMs;
  }

  /** Ends the call if it should move, and no renewal is in flight. */
  moveIfIdle(): void {
    if (this.#state.phase !== 'active' || this.#isWriteBufferFull || this.#inFlight.size > 0) return;
    if (this.#shouldMove(this.#state.stream)) this.#end({ reason: 'moved' });
  }

  /** Ends the call, but leaves it open until `closeAbandoned`. Returns false if it is not active. */
  abandon(text: string): boolean {
    if (this.#state.phase !== 'active') return false;
    this.#state = { phase: 'abandoned', stream: this.#state.stream };
    this.#ended.resolve({ reason: 'failed', error: new LeaseError('unavailable', text, { retryable: true }) });
    return true;
  }

  closeAbandoned(): void {
    if (this.#state.phase !== 'abandoned') return;
    const { call } = this.#state.stream;
    this.#state = { phase: 'ended' };
    call.cancel();
  }

  #shouldMove({ channel }: OpenStream): boolean {
    return this.#isOutdated || this.#context.streams.shouldMove(channel);
  }

  /** Lets `run` return. Has no effect on a call that has ended or is abandoned. */
  #end(end: CallEnd): void {
    if (this.#state.phase === 'abandoned' || this.#state.phase === 'ended') return;
    this.#state = { phase: 'ended' };
    this.#ended.resolve(end);
  }

  #fail(error: LeaseError): void {
    const isUnsupported = error.code === 'unimplemented' && this.#protocol === batchProtocol;
    this.#end({ reason: isUnsupported ? 'unsupported' : 'failed', error });
  }

  #createSink(signal: AbortSignal): StreamSink {
    return {
      message: (bytes: Uint8Array): void => {
        if (signal.aborted) return;
        if (this.#state.phase === 'active') this.#onMessage(bytes, this.#state.stream);
        else if (this.#state.phase === 'abandoned') this.#onLateMessage(bytes);
      },
      end: (failure) => this.#fail(failure === undefined ? closedByMemberError() : toLeaseError(failure, 'write')),
      outdated: (): void => {
        this.#isOutdated = true;
        this.moveIfIdle();
      },
    };
  }

  #onMessage(bytes: Uint8Array, { channel }: OpenStream): void {
    try {
      this.#deliver(bytes);
      // A listener may have closed the client.
      if (this.#state.phase === 'active') this.#context.streams.reportSuccess(channel);
      this.#onHealthy();
      this.#waitingSinceMs = this.#context.clock.monotonicMs();
      // If every response were replaced at once, a busy call would send many small batches.
      const isHalfEmpty = this.#inFlight.size <= this.#protocol.inFlightMax / 2;
      if (isHalfEmpty) this.#listener.onWritable();
    } catch (error) {
      this.#fail(toLeaseError(error as CallFailure, 'write'));
    }
  }

  #onLateMessage(bytes: Uint8Array): void {
    try {
      this.#deliver(bytes);
    } catch {
      this.closeAbandoned();
    }
  }

  /** Throws if the message cannot be decoded. */
  #deliver(bytes: Uint8Array): void {
    this.#protocol.decode(bytes, (id, ttlMs) => {
      const batch = this.#inFlight.get(id);
      if (batch === undefined) return;
      this.#inFlight.delete(id);
      this.#listener.onResponse(id, ttlMs, batch);
    });
  }
}

function closedByMemberError(): LeaseError {
  return new LeaseError('unavailable', 'the member closed the keep-alive stream', { retryable: true });
}
