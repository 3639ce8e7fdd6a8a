/**
 * Runs a job for `client.once` or `client.schedule`, after start.ts has taken the job's lock and recorded the start in
 * the job's record (../listing/jobs.ts). It calls the job, records the result, and releases the lock. The result is
 * `lost` if the lock ended before the job did, because another run may then have overlapped with this one.
 *
 *     the job   the lock   recorded result   the caller gets
 *     returns   is held    succeeded         the job's value
 *     throws    is held    failed            the job's error
 *     returns   was lost   lost              the error of the loss
 *     throws    was lost   lost              the job's error
 */

import { checkOnRead, onAbort } from '../abort.ts';
import { elapsedMs, readClocks } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { channels, type JobRunMessage, type JobTraceMessage, trace, traces } from '../diagnostics.ts';
import { hasCode, LeaseError } from '../errors.ts';
import type { Guard } from '../kv/guard.ts';
import { type JobRecord, type JobRun, jobLockName } from '../listing/jobs.ts';
import { enclosingScopes, runInScopes } from '../lock/callback-scope.ts';
import { type Held, lostDuringCallbackError } from '../lock/held.ts';
import { heldCompares, isDirectlyUnder, queueRange } from '../lock/queue-txns.ts';
import { lostError } from '../lock/wait.ts';
import { retryOutages } from '../retry-outages.ts';
import { warn } from '../warnings.ts';
import { withNamed } from './history.ts';
import type { Job, JobContext, JobRequest } from './options.ts';
import type { RecordStore } from './record.ts';

/** A start that has been recorded. */
export interface Started {
  readonly held: Held;
  readonly record: JobRecord;
  /** Of the record's key. */
  readonly modRevision: bigint;
  /** Whether the occurrence is the last of `record.named`. Otherwise it is `record.period`. */
  readonly isNamed: boolean;
}

type FinishedRun = Omit<JobRunMessage, 'name'>;

interface JobEnd {
  readonly outcome: PromiseSettledResult<unknown>;
  /** The error with which the lock was lost, if it may have ended before the job. */
  readonly loss: LeaseError | undefined;
  /** The reason of `stop`, if it had aborted by then. A later abort is not why the job has failed. */
  readonly stopReason: unknown;
  readonly duration: number;
}

/** `refused` means that the record has changed since the start, or that the write's guard has failed. */
type WriteResult = 'written' | 'refused' | Error;

/** The error of a run that outlasts the `grace` of `Schedule.close`. requested-run.ts finds it in the record. */
export const stoppedText = 'the run was stopped, because its schedule was closed';
const errorLengthMax = 200;
export const stderrLengthMax = 1_000;

export class StartedRun {
  readonly #context: ClientContext;
  readonly #request: JobRequest;
  readonly #store: RecordStore;
  readonly #started: Started;

  constructor(context: ClientContext, request: JobRequest, store: RecordStore, started: Started) {
    this.#context = context;
    this.#request = request;
    this.#store = store;
    this.#started = started;
  }

  /** Rejects with the job's error, or if the lock was lost or `stop` has aborted before the job finished. */
  async run<T>(job: Job<T>, stop?: AbortSignal): Promise<T> {
    const { held, record } = this.#started;
    const { name, maxHoldMs, subject } = this.#request;
    const start = readClocks(this.#context.clock);
    // After `maxHold`, the lock is lost, and this stops waiting for the job, which may go on running.
    if (maxHoldMs !== undefined) held.startMaxHold(maxHoldMs);
    const [outcome] = await Promise.allSettled([held.withinMaxHold(() => this.#call(job, stop))]);
    const knownLoss = held.held() ? undefined : lostError(held.signal);
    const stopReason: unknown = stop?.reason;
    held.stopMaxHold();
    const duration = Math.round(elapsedMs(this.#context.clock, start));

    const { end, write } = await this.#recordResult({ outcome, loss: knownLoss, stopReason, duration });
    await held[Symbol.asyncDispose]();

    if (channels.jobRun.hasSubscribers) channels.jobRun.publish({ name, ...finishedRun(record.lastRun, end) });
    if (outcome.status === 'rejected') throw outcome.reason;
    if (end.loss !== undefined) throw lostDuringCallbackError(end.loss);
    if (write !== 'written') {
      const cause = write === 'refused' ? 'its record has changed' : write.message;
      warn(`${subject} succeeded, but could not record that, so it may be repeated as a failure is: ${cause}`);
    }
    return outcome.value;
  }

  /** Calls the job, with tracing, in a scope by which `isInOwnRun` recognizes the calls that the job makes. */
  async #call<T>(job: Job<T>, stop: AbortSignal | undefined): Promise<T> {
    const { held, record } = this.#started;
    const jobContext = createJobContext(held, record.lastRun, stop);
    const { occurrence, attempt, token } = jobContext;
    const message = (): JobTraceMessage => ({ name: this.#request.name, occurrence, attempt, token });
    const traceJob = async (): Promise<T> => await trace(traces.job, message, () => job(jobContext));
    const scope = { context: this.#context, key: held.acquired.key, isHolding: () => held.held() };
    const value = await runInScopes([scope], traceJob);
    // A job may return early because of its signal, although its work is not done.
    stop?.throwIfAborted();
    return value;
  }

  /**
   * This process knows whether the lock's lease has outlasted the job, but not whether someone has removed the lock's
   * key. So the write requires that the key exists. Returns `end`, with the loss if it finds such a removal.
   */
  async #recordResult(end: JobEnd): Promise<{ readonly end: JobEnd; readonly write: WriteResult }> {
    const { held } = this.#started;
    if (end.loss !== undefined) return { end, write: await this.#write(end) };
    const write = await this.#write(end, guardOf(held));
    if (write !== 'refused') return { end, write };
    // Either the record has changed or the key is gone. Releasing the lock now, instead of in `run`, tells which.
    const checkedEnd = { ...end, loss: await findRemovalByRelease(held) };
    return { end: checkedEnd, write: await this.#write(checkedEnd) };
  }

  /**
   * Writes the result unless the record has changed, so even without a guard it replaces no later run. Never rejects.
   * It retries for one TTL at most, because the job can run nowhere until the lock is released. After a loss or a
   * release, `held.signal` has aborted, and it makes a single attempt.
   */
  async #write(end: JobEnd, guard?: Guard): Promise<WriteResult> {
    const { held, modRevision } = this.#started;
    const finished = finishedRecord(this.#started, end);
    const { clock } = this.#context;
    const endMs = clock.monotonicMs() + held.acquired.handle.session.ttl;
    const shouldRetry = (error: unknown): error is LeaseError =>
      error instanceof LeaseError && error.retryable && clock.monotonicMs() < endMs;
    const write = (): Promise<bigint | undefined> => this.#store.write(finished, modRevision, guard);
    const options = { subject: this.#request.subject, signal: held.signal, shouldRetry };
    return await retryOutages(this.#context, options, write).then(
      (written) => (written === undefined ? 'refused' : 'written'),
      (error: Error) => error,
    );
  }
}

/** Whether the caller is part of a run of this job. */
export function isInOwnRun(context: ClientContext, name: string): boolean {
  const queue = queueRange(jobLockName(name), context.namespace);
  return enclosingScopes().some((scope) => scope.context === context && isDirectlyUnder(queue, scope.key));
}

/**
 * Releases the lock. If its key is gone although its lease lasts, someone has removed it, perhaps during the job, and
 * this returns the error. If the lease has ended, it did so after the job, which is no loss.
 */
function findRemovalByRelease(held: Held): Promise<LeaseError | undefined> {
  return held.release().then(
    () => undefined,
    (error) => (hasCode(error, 'not_held') ? error : undefined),
  );
}

/** Puts the result into the record twice: as `lastRun`, and into the entry of its occurrence. */
function finishedRecord({ record, isNamed }: Started, end: JobEnd): JobRecord {
  const lastRun = finishedRun(record.lastRun, end);
  const { period, named } = record;
  // An operator can force another run of an occurrence that has succeeded. If that fails, the success still counts.
  const succeeded = lastRun.result === 'succeeded' || (isNamed ? named.at(-1) : period)?.succeeded === true;
  return isNamed
    ? { ...record, lastRun, named: withNamed(named, lastRun, succeeded).named }
    : { ...record, lastRun, period: period && { ...period, succeeded } };
}

function finishedRun(started: JobRun, { outcome, loss, stopReason, duration }: JobEnd): FinishedRun {
  const result = loss !== undefined ? 'lost' : outcome.status === 'rejected' ? 'failed' : 'succeeded';
  const thrown: unknown = outcome.status === 'rejected' ? outcome.reason : undefined;
  // A loss or a stop aborts the job's signal, so it says more than the error that the job throws in response.
  const error = result === 'succeeded' ? undefined : describeError(loss ?? stopReason ?? thrown);
  return { ...started, result, error, ...stderrOf(thrown), duration };
}

/** The condition that the lock is held. Unlike `held.guard`, this does not throw once the lock is lost. */
function guardOf({ acquired: { key, token, handle } }: Held): Guard {
  return { compare: heldCompares(key, token, handle.session.id) };
}

function createJobContext(lock: Held, { occurrence, attempt }: JobRun, stop: AbortSignal | undefined): JobContext {
  let signal: AbortSignal | undefined;
  return {
    occurrence,
    attempt,
    token: lock.token,
    get signal(): AbortSignal {
      signal ??= stop === undefined ? lock.signal : withStop(lock, stop);
      return signal;
    },
    get guard(): Guard {
      return lock.guard;
    },
    held: () => lock.held(),
    lock,
  };
}

/** A signal that aborts with the lock's or with `stop`. Like the lock's, it checks the lease when it is read. */
function withStop(lock: Held, stop: AbortSignal): AbortSignal {
  const either = new AbortController();
  const unsubscribe = onAbort(stop, () => either.abort(stop.reason));
  onAbort(lock.signal, () => {
    unsubscribe();
    either.abort(lock.signal.reason);
  });
  checkOnRead(either.signal, () => lock.held());
  return either.signal;
}

/** The end of an error's `stderr`, which the errors of `child_process.execFile` and of `leasectl once` have. */
function stderrOf(error: unknown): Pick<JobRun, 'stderr'> {
  try {
    const { stderr } = Object(error) as { readonly stderr?: unknown };
    return typeof stderr === 'string' && stderr !== '' ? { stderr: stderr.slice(-stderrLengthMax) } : {};
  } catch {
    return {};
  }
}

/** A job may throw anything, even a value that cannot be converted to text. */
function describeError(error: unknown): string {
  try {
    return String((error as { readonly message?: unknown } | null)?.message ?? error).slice(0, errorLengthMax);
  } catch {
    return 'an object was thrown';
  }
}
