/**
 * The equivalents of etcd's KeepAlive and KeepAliveOnce, which renew a lease by id. A slow consumer receives only the
 * latest response.
 */
import { onAbort } from '../abort.ts';
import type { ClientContext } from '../context.ts';
import { cancelledError, closedError, LeaseError } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import { durationMs, type LeaseIdLike, parseLeaseId } from '../values.ts';
import type { Renewer } from './renewer.ts';
import {
  formatLeaseName,
  type LeaseListener,
  type LeaseLoss,
  leaseLostError,
  type RenewalBatch,
  type Renewed,
  type TrackedLease,
} from './tracked-lease.ts';

/** Minimum time to wait for the first response if the caller sets no timeout. */
const firstResponseTimeoutMsMin = 5_000;

/** Keeps the lease alive from the first `next()` until the loop ends. Each loop gets its own iterator. */
export function keepAlive(
  context: ClientContext,
  renewer: Renewer,
  id: LeaseIdLike,
  { signal, timeout = Math.max(firstResponseTimeoutMsMin, context.timeoutMs) }: CallSettings,
): AsyncIterable<Renewed> {
  const leaseId = parseLeaseId(id);
  const timeoutMs = durationMs(timeout, 'timeout');
  return { [Symbol.asyncIterator]: () => new KeepAliveIterator(context, renewer, leaseId, timeoutMs, signal) };
}

interface PendingNext {
  resolve(result: IteratorResult<Renewed, undefined>): void;
  reject(error: LeaseError): void;
}

const done = { done: true, value: undefined } as const;

class KeepAliveIterator implements AsyncIterableIterator<Renewed, undefined>, LeaseListener {
  readonly #context: ClientContext;
  readonly #renewer: Renewer;
  readonly #id: bigint;
  readonly #timeoutMs: number;
  readonly #signal: AbortSignal | undefined;
  /** Stops listening to the caller's signal. */
  #unsubscribe: () => void = () => undefined;
  #tracked: TrackedLease | undefined;
  #latest: Renewed | undefined;
  #hasResponse = false;
  /** Set when the loop ends. An error is thrown once; undefined means a normal end. */
  #end: { error: LeaseError | undefined } | undefined;
  #pending: PendingNext[] = [];

  constructor(
    context: ClientContext,
    renewer: Renewer,
    id: bigint,
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ) {
    this.#context = context;
    this.#renewer = renewer;
    this.#id = id;
    this.#timeoutMs = timeoutMs;
    this.#signal = signal;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<Renewed, undefined>> {
    this.#start();
    // Reports the loss to `onLost` if the lease's deadline has passed.
    if (this.#tracked !== undefined) this.#renewer.checkHeld(this.#tracked);
    return new Promise((resolve, reject) => {
      this.#pending.push({ resolve, reject });
      this.#settlePending();
    });
  }

  return(): Promise<IteratorResult<Renewed, undefined>> {
    this.#latest = undefined;
    this.#finish(undefined);
    return Promise.resolve(done);
  }

  onRenewed(response: Renewed): void {
    this.#hasResponse = true;
    this.#latest = response;
    this.#settlePending();
  }

  onLost(loss: LeaseLoss): void {
    // An unread response would tell the consumer that the lease is still alive.
    this.#latest = undefined;
    const { reason, cause } = loss;
    const name = formatLeaseName(this.#id);
    if (reason === 'closed') {
      this.#finish(closedError('the client'));
    } else if (reason !== 'unreachable') {
      // The lease is gone. That is the normal end of the loop, unless the lease never existed for this caller.
      this.#finish(this.#hasResponse ? undefined : new LeaseError('lease_not_found', `${name} not found`));
    } else if (cause?.retryable === false) {
      this.#finish(cause);
    } else if (this.#hasResponse) {
      this.#finish(leaseLostError(name, loss));
    } else {
      this.#finish(timeoutError(this.#context, `no member responded within ${this.#timeoutMs} ms for ${name}`, cause));
    }
  }

  #start(): void {
    if (this.#tracked !== undefined || this.#end !== undefined) return;
    // Both `onAbort` and `track` may end the loop before they return.
    this.#unsubscribe = onAbort(this.#signal, () => this.#cancel());
    if (this.#end !== undefined) return;
    const tracked = this.#renewer.track(this.#id, this, { timeoutMs: this.#timeoutMs });
    this.#tracked = tracked;
    if (this.#end !== undefined) return;
    const { response } = tracked;
    if (response !== undefined) this.onRenewed(response);
  }

  #cancel(): void {
    this.#latest = undefined;
    this.#finish(cancelledError(this.#signal as AbortSignal));
  }

  #finish(error: LeaseError | undefined): void {
    if (this.#end !== undefined) return;
    this.#end = { error };
    this.#unsubscribe();
    if (this.#tracked !== undefined) this.#renewer.untrack(this.#tracked, this);
    this.#settlePending();
  }

  #settlePending(): void {
    while (this.#pending.length > 0) {
      if (this.#latest === undefined && this.#end === undefined) return;
      const { resolve, reject } = this.#pending.shift() as PendingNext;
      if (this.#latest !== undefined) {
        resolve({ done: false, value: this.#latest });
        this.#latest = undefined;
      } else if (this.#end?.error !== undefined) {
        reject(this.#end.error);
        this.#end.error = undefined;
      } else resolve(done);
    }
  }
}

/** Renews a lease once, on the stream that all renewals share. Rejects with `lease_not_found` if the lease is gone. */
export async function keepAliveOnce(
  context: ClientContext,
  renewer: Renewer,
  id: LeaseIdLike,
  { signal, timeout = context.timeoutMs }: CallSettings,
): Promise<Renewed> {
  const leaseId = parseLeaseId(id);
  const timeoutMs = durationMs(timeout, 'timeout');
  if (signal?.aborted === true) throw cancelledError(signal);
  if (context.closed.aborted) throw closedError('the client');
  const timeoutText = `${formatLeaseName(leaseId)} was not renewed in ${timeoutMs} ms`;
  return await new Promise((resolve, reject) => {
    // Renewals are sent in numbered batches. One that was sent before this call does not count as its renewal.
    const firstBatch = renewer.batchCount + 1;
    const cleanUp = (): void => {
      timer.cancel();
      unsubscribe();
      renewer.untrack(tracked, listener);
    };
    const fail = (error: LeaseError): void => {
      cleanUp();
      reject(error);
    };
    const listener: LeaseListener = {
      onRenewed(response: Renewed, batch: RenewalBatch): void {
        if (batch.number < firstBatch) return;
        cleanUp();
        resolve(response);
      },
      onLost({ reason, cause }: LeaseLoss): void {
        if (reason === 'closed') fail(closedError('the client'));
        else if (reason === 'unreachable') fail(timeoutError(context, timeoutText, cause));
        else fail(new LeaseError('lease_not_found', `${formatLeaseName(leaseId)} not found`));
      },
    };
    // The client is open and the signal has not aborted, so `cleanUp` cannot run before these three constants are set.
    const tracked = renewer.track(leaseId, listener, { timeoutMs });
    const unsubscribe = onAbort(signal, () => fail(cancelledError(signal as AbortSignal, { mayHaveApplied: true })));
    const timer = context.clock.after(timeoutMs, () => fail(timeoutError(context, timeoutText, renewer.lastError)));
    renewer.renew(tracked);
  });
}

function timeoutError(context: ClientContext, message: string, cause: LeaseError | undefined): LeaseError {
  if (cause?.retryable === false) return cause;
  const text = cause === undefined ? context.explain(message) : `${message}: ${cause.message}`;
  return new LeaseError('timeout', text, { retryable: true, mayHaveApplied: true, cause });
}
