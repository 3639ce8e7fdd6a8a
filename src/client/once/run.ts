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
import { decodeJobRecord, type JobRecord, type JobRun, jobLockName } from '../listing/jobs.ts';
import { describeForStorage } from '../listing/stored-error.ts';
import { enclosingScopes, runInScopes } from '../lock/callback-scope.ts';
import { type Held, lostDuringCallbackError } from '../lock/held.ts';
import { isDirectlyUnder, queueRange } from '../lock/queue-txns.ts';
import { lostError } from '../lock/wait.ts';
import { retryOutages } from '../retry-outages.ts';
import { warn } from '../warnings.ts';
import { runsOf, withNamed } from './history.ts';
import { type Change, combine } from './job-keys.ts';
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

export class StartedRun {
  readonly #context: ClientContext;
  readonly #request: JobRequest;
  readonly #store: RecordStore;
  readonly #started: Started;
  /** How often a write of the result was sent. */
  #writeAttempts = 0;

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

    const { end, write } = await this.#finish({ outcome, loss: knownLoss, stopReason, duration });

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
   * Records the result and releases the lock, in one write if the lock is still held. This process knows whether the
   * lock's lease has outlasted the job, but not whether someone has removed the lock's key. So that write requires that
   * the key exists. Returns `end`, with the loss if it finds such a removal.
   */
  async #finish(end: JobEnd): Promise<{ readonly end: JobEnd; readonly write: WriteResult }> {
    const { held } = this.#started;
    if (end.loss !== undefined) {
      const write = await this.#writeWithoutLock(end);
      await held[Symbol.asyncDispose]();
      return { end, write };
    }
    let write = 'refused' as WriteResult;
    const deleteKey = async (): Promise<boolean> => {
      write = await this.#writeAndRelease(end);
      return write === 'written';
    };
    // If the write is refused, either the record has changed or the key is gone, and the ordinary release tells which.
    // A key that is gone although its lease lasts was removed by someone, perhaps during the job. If the lease has
    // ended, it did so after the job, which is no loss.
    const loss = await held.releaseBy(deleteKey).then(
      () => undefined,
      (error) => (hasCode(error, 'not_held') ? error : undefined),
    );
    if (write !== 'refused') return { end, write };
    return { end: { ...end, loss }, write: await this.#writeWithoutLock({ ...end, loss }) };
  }

  /** Never rejects. It retries for one TTL at most, because the job can run nowhere until the lock is released. */
  #writeAndRelease(end: JobEnd): Promise<WriteResult> {
    const { held } = this.#started;
    const { key, handle } = held.acquired;
    const release = { compare: held.uncheckedGuard.compare, success: [{ requestDeleteRange: { key } }] };
    const change = combine(this.#resultChange(end), release);
    const { clock } = this.#context;
    const endMs = clock.monotonicMs() + handle.session.ttl;
    const shouldRetry = (error: unknown): error is LeaseError =>
      error instanceof LeaseError && error.retryable && clock.monotonicMs() < endMs;
    const options = { subject: this.#request.subject, signal: handle.session.signal, shouldRetry };
    return retryOutages(this.#context, options, () => this.#write(change)).catch((error: Error) => error);
  }

  /** Never rejects, and makes a single attempt. */
  #writeWithoutLock(end: JobEnd): Promise<WriteResult> {
    return this.#write(this.#resultChange(end)).catch((error: Error) => error);
  }

  /** Requires the record to be unchanged since the start, so even without the lock it replaces no later run. */
  #resultChange(end: JobEnd): Change {
    return this.#store.keys.recordChange(finishedRecord(this.#started, end), this.#started.modRevision);
  }

  async #write(change: Change): Promise<WriteResult> {
    const result = await this.#store.write(change, 'record', {}, { onAttempt: () => this.#writeAttempts++ });
    if ('revision' in result) return 'written';
    if (this.#writeAttempts === 1) return 'refused';
    // An earlier attempt may have been applied. That has released the lock, so further runs may have followed.
    const { token } = this.#started.held;
    const run = runsOf(result.found && decodeJobRecord(result.found.value)).find((each) => each.token === token);
    if (run === undefined) return new Error('the response was lost, and its record has changed');
    return run.duration === undefined ? 'refused' : 'written';
  }
}

/** Whether the caller is part of a run of this job. */
export function isInOwnRun(context: ClientContext, name: string): boolean {
  const queue = queueRange(jobLockName(name), context.namespace);
  return enclosingScopes().some((scope) => scope.context === context && isDirectlyUnder(queue, scope.key));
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
  const error = result === 'succeeded' ? undefined : describeForStorage(loss ?? stopReason ?? thrown);
  return { ...started, result, error, duration };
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
