/**
 * Has a job run for an operator (control.ts), and waits for the result. The operator stores a *request* for one attempt
 * at one time in the job's schedule key. The *instances*, the processes that have called `client.schedule`, watch that
 * key, and the one that starts the attempt removes the request. The operator then polls the job's record.
 * Invariants: F17 (a requested run has its true result).
 */
import type { Clock } from '../clock.ts';
import { cancelledError, LeaseError } from '../errors.ts';
import { formatIdentity } from '../listing/identity.ts';
import { type JobRun, parseTimeMs } from '../listing/jobs.ts';
import { type ControlledJob, operatorMetadata, type Read } from './controlled-job.ts';
import { findStarted, lastAttempt, runsOf } from './history.ts';
import { stoppedText } from './run.ts';

/** A requested run that has succeeded. Only the first two fields are left once five later runs have started. */
export type RequestedRun = Pick<JobRun, 'occurrence' | 'attempt'> & Partial<JobRun>;

/** The attempt that the operator asks for. */
interface Wanted extends Pick<JobRun, 'occurrence' | 'attempt'> {
  /** An earlier attempt has succeeded, and this one is forced. */
  readonly hadSucceeded: boolean;
}

/** The request in the schedule's key, which has room for one. `expiring` is the operator's own, and due for renewal. */
type StoredRequest = 'none' | 'own' | 'expiring' | 'foreign';

/** A live instance takes a request within this time, unless another run is in the way. */
const takeMsMax = 15_000;
/** A request ends after this time unless it is renewed, so one whose caller has died starts no run much later. */
const requestMs = 60_000;

/**
 * Resolves to the wanted attempt if it succeeds, and otherwise rejects. An attempt that a shutdown has stopped says
 * nothing about the job, so the next is then requested, up to the schedule's `attempts`.
 */
export async function requestRun(
  job: ControlledJob,
  wanted: Wanted,
  signal: AbortSignal | undefined,
): Promise<RequestedRun> {
  const started = await new PendingRequest(job, wanted, signal).untilStarted();
  const state = isRunning(started, wanted) ? await untilEnded(job, wanted, signal) : started;
  const wasStoppedByShutdown = findRun(state, wanted)?.error === stoppedText;
  if (wasStoppedByShutdown && wanted.attempt < (state.scheduled?.attempts ?? 1)) {
    return await requestRun(job, { ...wanted, attempt: wanted.attempt + 1 }, signal);
  }
  return resultOf(job.subject, state, wanted);
}

async function untilEnded(job: ControlledJob, wanted: Wanted, signal: AbortSignal | undefined): Promise<Read> {
  for (let polls = 0; ; polls++) {
    const state = await job.retry(() => job.read({ signal }, wanted.occurrence), signal);
    if (!isRunning(state, wanted)) return state;
    await job.sleepUnlessAborted(polls, signal);
  }
}

/** Returns the attempt, which has ended, if it has succeeded. Otherwise throws. */
function resultOf(subject: string, state: Read, wanted: Wanted): RequestedRun {
  const { occurrence, attempt, hadSucceeded } = wanted;
  const run = findRun(state, wanted);
  if (run?.result === 'succeeded') return run;
  if (run !== undefined) {
    const outcome = run.result === 'lost' ? 'was lost' : 'failed';
    const message = `${subject} ${outcome} for ${occurrence} on ${formatIdentity(run)}: ${run.error ?? 'its process crashed or was cut off'}`;
    throw new LeaseError('job_failed', message, { cause: run, mayHaveApplied: true });
  }
  // The record has only the last five runs, and this is no longer one. It still shows whether any attempt succeeded.
  // If none had before, that tells whether this one has succeeded or failed. Otherwise its result is unknown.
  if (!hadSucceeded && findStarted({ name: occurrence }, state)?.succeeded === true) return { occurrence, attempt };
  const message = `${subject} has run for ${occurrence}, but later runs have replaced its result`;
  throw new LeaseError(hadSucceeded ? 'unknown' : 'job_failed', message, { mayHaveApplied: true });
}

function isRunning(state: Read, wanted: Wanted): boolean {
  return findRun(state, wanted)?.result === 'running';
}

function findRun({ record }: Read, { occurrence, attempt }: Wanted): JobRun | undefined {
  return runsOf(record).find(
    (run) => parseTimeMs(run.occurrence) === parseTimeMs(occurrence) && run.attempt === attempt,
  );
}

/**
 * Keeps one request stored until its attempt starts. When the operator's signal aborts, the request must still be
 * withdrawn. So the signal cancels no call to the cluster. It only cuts the sleeps and retries between polls short.
 */
class PendingRequest {
  readonly #job: ControlledJob;
  readonly #wanted: Wanted;
  readonly #signal: AbortSignal | undefined;
  readonly #limit: TakeLimit;
  #wasStored = false;

  constructor(job: ControlledJob, wanted: Wanted, signal: AbortSignal | undefined) {
    this.#job = job;
    this.#wanted = wanted;
    this.#signal = signal;
    this.#limit = new TakeLimit(job.context.clock);
  }

  /** Resolves to the first read that shows the start. */
  async untilStarted(): Promise<Read> {
    for (let polls = 0; ; polls++) {
      const result = await this.#job.retry(() => this.#poll(), this.#signal);
      if (result !== 'notStarted') return result;
      await this.#job.sleepUnlessAborted(polls, this.#signal);
    }
  }

  async #poll(): Promise<Read | 'notStarted'> {
    const { occurrence, attempt } = this.#wanted;
    const state = await this.#job.read({}, occurrence);
    if (lastAttempt({ name: occurrence }, state) >= attempt) return state;
    const stored = storedRequest(state, this.#wanted);
    this.#limit.observe(state, stored);
    if (this.#signal?.aborted === true || this.#limit.hasPassed()) {
      // If an instance takes the request at this moment, the withdrawal fails, and the next poll shows the run.
      const isGone = stored === 'none' || stored === 'foreign' || (await this.#withdraw(state));
      if (isGone) throw this.#giveUpError();
    } else if (stored === 'none' || stored === 'expiring') {
      await this.#store(state);
    }
    return 'notStarted';
  }

  async #store(state: Read): Promise<void> {
    // The schedule was removed after the operator's call. No instance can take a request until one stores it again.
    if (state.scheduled === undefined) return;
    const { occurrence, attempt } = this.#wanted;
    const request = { occurrence, attempt, untilMs: state.nowMs + requestMs };
    // Only the first write is an operator's action; the others renew it.
    const metadata = this.#wasStored ? undefined : operatorMetadata('job run');
    if (await this.#job.store.writeSchedule({ ...state, request }, state, {}, metadata)) this.#wasStored = true;
  }

  #withdraw(state: Read): Promise<boolean> {
    return this.#job.store.writeSchedule({ ...state, request: undefined }, state, {});
  }

  #giveUpError(): LeaseError {
    if (this.#signal?.aborted === true) return cancelledError(this.#signal);
    const message = `no instance has taken ${this.#job.subject} within ${takeMsMax / 1_000} s; start one with its schedule, or restart one whose run hangs`;
    return new LeaseError('timeout', message);
  }
}

function storedRequest({ request, nowMs }: Read, { occurrence, attempt }: Wanted): StoredRequest {
  if (request === undefined) return 'none';
  const leftMs = request.untilMs - nowMs;
  const isOwn = request.occurrence === occurrence && request.attempt === attempt;
  if (isOwn) return leftMs > requestMs / 2 ? 'own' : 'expiring';
  return leftMs > 0 ? 'foreign' : 'none';
}

/** The time within which an instance must take a request: `takeMsMax` since something was last in its way. */
class TakeLimit {
  readonly #clock: Clock;
  #startMs = 0;
  #lastRecordRevision: bigint | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Starts the time at the first poll, and again during or after another run, and behind another's request. */
  observe({ isLocked, modRevision }: Read, stored: StoredRequest): void {
    const isObstructed = isLocked || modRevision !== this.#lastRecordRevision || stored === 'foreign';
    if (this.#lastRecordRevision === undefined || isObstructed) this.#startMs = this.#clock.monotonicMs();
    this.#lastRecordRevision = modRevision;
  }

  hasPassed(): boolean {
    return this.#clock.monotonicMs() - this.#startMs > takeMsMax;
  }
}
