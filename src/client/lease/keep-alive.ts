/**
 * etcd's KeepAlive and KeepAliveOnce: renewing a lease by its id alone, for as long as a caller listens. A slow listener gets the newest
 * answer; older ones are dropped.
 */
import { onAbort } from '../abort.ts';
import type { Timer } from '../clock.ts';
import type { Core } from '../core.ts';
import { cancelledError, closedError, LeaseError } from '../errors.ts';
import type { CallSettings } from '../transport/calls.ts';
import { durationMs, type LeaseIdLike, leaseId } from '../values.ts';
import { type Burst, type Keeper, type Kept, type LeaseEnd, lostError, nameOf, type Renewed } from './kept.ts';
import type { Renewer } from './renewer.ts';

/** Minimum wait for the first answer, if the caller sets no timeout. */
const patienceMsMin = 5_000;

/** Keeps the lease alive from the first `next()` until the loop ends. Each loop is a listener of its own. */
export function keepAlive(
  core: Core,
  renewer: Renewer,
  id: LeaseIdLike,
  { signal, timeout }: CallSettings,
): AsyncIterable<Renewed> {
  const lease = leaseId(id);
  const patienceMs = timeout === undefined ? Math.max(patienceMsMin, core.timeoutMs) : durationMs(timeout, 'timeout');
  return { [Symbol.asyncIterator]: () => new Listener(core, renewer, lease, patienceMs, signal) };
}

interface Waiting {
  resolve(result: IteratorResult<Renewed, undefined>): void;
  reject(error: LeaseError): void;
}

const done = { done: true, value: undefined } as const;

class Listener implements AsyncIterableIterator<Renewed, undefined>, Keeper {
  readonly #core: Core;
  readonly #renewer: Renewer;
  readonly #id: bigint;
  readonly #patienceMs: number;
  readonly #signal: AbortSignal | undefined;
  /** Stops listening to the caller's signal. */
  #deaf: () => void = () => undefined;
  #kept: Kept | undefined;
  #newest: Renewed | undefined;
  #answered = false;
  /** Set when the loop ends. An error is thrown once; undefined means a normal end. */
  #end: { error: LeaseError | undefined } | undefined;
  #waiting: Waiting[] = [];

  constructor(core: Core, renewer: Renewer, id: bigint, patienceMs: number, signal: AbortSignal | undefined) {
    this.#core = core;
    this.#renewer = renewer;
    this.#id = id;
    this.#patienceMs = patienceMs;
    this.#signal = signal;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<Renewed, undefined>> {
    this.#start();
    if (this.#kept !== undefined) this.#renewer.held(this.#kept);
    return new Promise((resolve, reject) => {
      this.#waiting.push({ resolve, reject });
      this.#settle();
    });
  }

  return(): Promise<IteratorResult<Renewed, undefined>> {
    this.#newest = undefined;
    this.#over(undefined);
    return Promise.resolve(done);
  }

  renewed(answer: Renewed): void {
    this.#answered = true;
    this.#newest = answer;
    this.#settle();
  }

  ended({ reason, cause }: LeaseEnd): void {
    const name = nameOf(this.#id);
    if (reason === 'closed') this.#over(closedError('the client'));
    else if (reason !== 'unreachable')
      this.#over(this.#answered ? undefined : new LeaseError('lease_not_found', `there is no ${name}`));
    else if (cause?.retryable === false) this.#over(cause);
    else if (this.#answered) this.#over(lostError(name, { reason, cause }));
    else this.#over(timedOut(this.#core, `no member answered in ${this.#patienceMs} ms for ${name}`, cause));
  }

  #start(): void {
    if (this.#kept !== undefined || this.#end !== undefined) return;
    if (this.#signal?.aborted === true) {
      this.#over(cancelledError(this.#signal));
      return;
    }
    if (this.#signal !== undefined) this.#deaf = onAbort(this.#signal, () => this.#cancelled());
    const kept = this.#renewer.keep(this.#id, this, { patienceMs: this.#patienceMs });
    this.#kept = kept;
    if (this.#end !== undefined) return;
    const { answer } = kept;
    if (answer !== undefined) this.renewed(answer);
  }

  #cancelled(): void {
    this.#newest = undefined;
    this.#over(cancelledError(this.#signal as AbortSignal));
  }

  #over(error: LeaseError | undefined): void {
    if (this.#end !== undefined) return;
    this.#end = { error };
    this.#deaf();
    if (this.#kept !== undefined) this.#renewer.drop(this.#kept, this);
    this.#settle();
  }

  /** Answers pending `next()` calls. */
  #settle(): void {
    while (this.#waiting.length > 0) {
      if (this.#newest === undefined && this.#end === undefined) return;
      const { resolve, reject } = this.#waiting.shift() as Waiting;
      if (this.#newest !== undefined) {
        resolve({ done: false, value: this.#newest });
        this.#newest = undefined;
      } else if (this.#end?.error !== undefined) {
        reject(this.#end.error);
        this.#end.error = undefined;
      } else resolve(done);
    }
  }
}

/** Renews a lease once, on the stream that all renewals share. Rejects with `lease_not_found` if the lease is gone. */
export async function keepAliveOnce(
  core: Core,
  renewer: Renewer,
  id: LeaseIdLike,
  { signal, timeout }: CallSettings,
): Promise<Renewed> {
  const lease = leaseId(id);
  const timeoutMs = timeout === undefined ? core.timeoutMs : durationMs(timeout, 'timeout');
  if (signal?.aborted === true) throw cancelledError(signal);
  const timeoutText = `${nameOf(lease)} was not renewed in ${timeoutMs} ms`;
  return await new Promise((resolve, reject) => {
    const fromBurst = renewer.bursts + 1;
    let timer: Timer | undefined;
    let deaf = (): void => undefined;
    let settled = false;
    const settle = (): boolean => {
      if (settled) return false;
      settled = true;
      timer?.cancel();
      deaf();
      return true;
    };
    const over = (error: LeaseError): void => {
      if (settle()) reject(error);
    };
    const keeper: Keeper = {
      renewed(answer: Renewed, burst: Burst): void {
        if (burst.number < fromBurst || !settle()) return;
        renewer.drop(kept, keeper);
        resolve(answer);
      },
      ended({ reason, cause }: LeaseEnd): void {
        if (reason === 'closed') over(closedError('the client'));
        else if (reason === 'unreachable') over(timedOut(core, timeoutText, cause));
        else over(new LeaseError('lease_not_found', `there is no ${nameOf(lease)}`));
      },
    };
    const cancelled = (): void => {
      over(cancelledError(signal as AbortSignal, true));
      renewer.drop(kept, keeper);
    };
    const kept = renewer.keep(lease, keeper, { patienceMs: timeoutMs });
    if (settled) return;
    if (signal !== undefined) deaf = onAbort(signal, cancelled);
    timer = core.clock.after(timeoutMs, () => {
      over(timedOut(core, timeoutText, renewer.cause));
      renewer.drop(kept, keeper);
    });
    renewer.renew(kept);
  });
}

function timedOut(core: Core, message: string, cause: LeaseError | undefined): LeaseError {
  if (cause?.retryable === false) return cause;
  const text = cause === undefined ? core.explain(message) : `${message}: ${cause.message}`;
  return new LeaseError('timeout', text, { retryable: true, mayHaveApplied: true, cause });
}
