/**
 * One batch: several unary calls that are sent in one message of a `BatchStream` (docs/internals/client.md#batches).
 * Results arrive in any order. Each call has its own timeout and signal, and is settled as its own RPC would have been.
 *
 * A call is *pending* until its result arrives, or until it is *abandoned* because it timed out or was cancelled. If
 * the stream ends while calls are pending, its status says nothing about any one of them, so `end` has rules for them.
 */
import type { AsyncResource } from 'node:async_hooks';
import { onAbort } from '../abort.ts';
import type { Clock, Timer } from '../clock.ts';
import { CallFailure, grpcCodes, toLeaseError } from '../errors.ts';
import { decode, encode } from '../wire/codec.ts';
import type { BatchStream } from './batch-stream.ts';
import type { StreamSink, UnaryOptions } from './channel.ts';

export interface BatchedCall {
  readonly path: string;
  readonly request: Uint8Array;
  readonly options: UnaryOptions;
  /** When its timeouts began, in monotonic ms. */
  readonly startMs: number;
  /** The caller's asynchronous context, in which the call is sent if it gets an RPC of its own. */
  readonly caller?: AsyncResource;
  readonly resolve: (response: Uint8Array) => void;
  readonly reject: (failure: unknown) => void;
}

/** What a batch needs if its server turns out not to serve batches. */
export interface BatchFallback {
  /** Records that the server seems not to serve batches. */
  onUnsupported(): void;
  /** Sends a call that is known not to have run as an RPC of its own. */
  sendAlone(call: BatchedCall): void;
}

/** Calls that have timed out or were cancelled together, and the status with which they fail. */
interface Abandonment {
  readonly calls: readonly BatchedCall[];
  readonly code: number;
  readonly text: string;
}

/** A member never ends a batch with these codes. They come from a server or proxy that has run none of its calls. */
const unsupportedCodes: readonly number[] = [
  grpcCodes.unimplemented,
  grpcCodes.permissionDenied,
  grpcCodes.unauthenticated,
];
/** A call's timeout is a `uint32` on the wire. */
const timeoutMsMax = 2 ** 32 - 1;

export class Batch implements StreamSink {
  readonly #clock: Clock;
  readonly #fallback: BatchFallback;
  /** The calls that still wait for their result, by index. */
  readonly #pending: Map<number, BatchedCall>;
  readonly #unsubscribes: (() => void)[] = [];
  readonly #stream: BatchStream;
  /** The number of results that have not arrived, including those of calls that timed out or were cancelled. */
  #missingCount: number;
  #timer: Timer | undefined;
  /** When results last arrived. */
  #progressMs = Number.NEGATIVE_INFINITY;
  /** The calls whose abandonment cancelled the stream. That leads to `end`, which alone knows if they were sent. */
  #lastAbandoned: Abandonment | undefined;

  /** The calls must have the stream's metadata. */
  constructor(clock: Clock, stream: BatchStream, calls: readonly BatchedCall[], fallback: BatchFallback) {
    this.#clock = clock;
    this.#stream = stream;
    this.#pending = new Map(calls.entries());
    this.#missingCount = calls.length;
    this.#fallback = fallback;
  }

  send(): void {
    const nowMs = this.#clock.monotonicMs();
    const calls = [...this.#pending.values()];
    const request = encode('BatchRequest', {
      calls: calls.map((call) => ({
        method: call.path,
        request: call.request,
        timeoutMs: Math.min(timeoutMsMax, Math.max(1, Math.floor(deadlineMs(call) - nowMs))),
      })),
    });
    this.#stream.send(request, this);
    for (const [index, { options }] of this.#pending) {
      this.#unsubscribes.push(onAbort(options.signal, () => this.#abandon([index], grpcCodes.cancelled, 'cancelled')));
    }
    this.#checkTimeouts();
  }

  message(bytes: Uint8Array): void {
    this.#progressMs = this.#clock.monotonicMs();
    try {
      for (const { index, code, error, response } of decode('BatchResponse', bytes).results) {
        const call = this.#pending.get(index);
        this.#pending.delete(index);
        this.#missingCount--;
        if (code === 0) call?.resolve(response);
        else call?.reject(new CallFailure(code, error, true));
      }
    } catch (failure) {
      this.#stream.cancel();
      this.end(failure as CallFailure);
      return;
    }
    if (this.#pending.size > 0) return;
    // Results of abandoned calls may still arrive, and the next batch would take them for its own. So the stream is
    // reused only if none is missing.
    if (this.#missingCount === 0) this.#stream.finishBatch();
    else this.#stream.cancel();
    this.end(undefined);
  }

  /** Settles the remaining calls. It runs after the last result and when the stream ends, so possibly twice. */
  end(failure: CallFailure | undefined): void {
    this.#timer?.cancel();
    for (const unsubscribe of this.#unsubscribes) unsubscribe();
    const delivery = judgeDelivery(this.#stream, failure);
    if (this.#lastAbandoned !== undefined) rejectAbandoned(this.#lastAbandoned, delivery !== 'unsent');
    const calls = [...this.#pending.values()];
    this.#pending.clear();
    if (delivery === 'unsent') {
      for (const call of calls) call.reject(failure);
    } else if (delivery === 'refused') {
      this.#fallback.onUnsupported();
      for (const call of calls) this.#fallback.sendAlone(call);
    } else if (calls.length > 0) {
      // A proxy that routes by path may have passed the batch to another service. Later calls then avoid batches.
      if (!this.#stream.hasResponded) this.#fallback.onUnsupported();
      for (const call of calls) call.reject(toUnknownOutcome(failure));
    }
  }

  /** A call times out at its deadline, or if its batch is silent, that is without any result, for `timeoutMs`. */
  #checkTimeouts(): void {
    const nowMs = this.#clock.monotonicMs();
    const expired: number[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [index, call] of this.#pending) {
      const silentSinceMs = Math.max(call.startMs, this.#progressMs);
      const dueMs = Math.min(deadlineMs(call), silentSinceMs + call.options.timeoutMs);
      if (dueMs <= nowMs) expired.push(index);
      else nextMs = Math.min(nextMs, dueMs);
    }
    this.#abandon(expired, grpcCodes.deadlineExceeded, 'no response in time');
    if (this.#pending.size > 0) this.#timer = this.#clock.after(nextMs - nowMs, () => this.#checkTimeouts());
  }

  /**
   * Fails calls that timed out or were cancelled. All calls share one RPC, so it is cancelled only when no other call
   * is pending. Until then, the member may still run the abandoned calls, so they count as sent.
   */
  #abandon(indexes: readonly number[], code: number, text: string): void {
    const calls = indexes.flatMap((index) => this.#pending.get(index) ?? []);
    if (calls.length === 0) return;
    for (const index of indexes) this.#pending.delete(index);
    if (this.#pending.size > 0) {
      rejectAbandoned({ calls, code, text }, true);
      return;
    }
    this.#lastAbandoned = { calls, code, text };
    this.#stream.cancel();
  }
}

/** What became of the calls without a result. They may have run only if they are `inDoubt`. */
function judgeDelivery(stream: BatchStream, failure: CallFailure | undefined): 'unsent' | 'refused' | 'inDoubt' {
  // A response, even to an earlier batch, shows that the stream reaches a member that runs batches.
  if (stream.hasResponded || failure === undefined) return 'inDoubt';
  if (unsupportedCodes.includes(failure.grpcCode)) return 'refused';
  return failure.sent ? 'inDoubt' : 'unsent';
}

function rejectAbandoned({ calls, code, text }: Abandonment, isSent: boolean): void {
  for (const call of calls) call.reject(new CallFailure(code, text, isSent));
}

function deadlineMs({ startMs, options }: BatchedCall): number {
  return startMs + (options.wholeMs ?? options.timeoutMs);
}

/**
 * Returns the failure of a call whose batch was sent, but ended without its result. The call may have been applied,
 * even if the batch's status would mean "not applied" for a single RPC. Such a status is therefore replaced.
 */
function toUnknownOutcome(failure: CallFailure | undefined): CallFailure {
  if (failure !== undefined && toLeaseError(failure, 'write').mayHaveApplied) return failure;
  const status = `gRPC status ${failure?.grpcCode ?? 0}`;
  return new CallFailure(grpcCodes.unavailable, `the batch of this call ended without its result (${status})`, true);
}
