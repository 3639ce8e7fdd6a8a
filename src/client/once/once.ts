/**
 * Implements `client.once`. A call reads the job's record, and skips if its occurrence has been started. Otherwise it
 * takes the job's lock, records the start on condition that the record is unchanged, runs the job, and records the
 * result. While the lock is held by another run, it reads again at intervals.
 * Invariants: F11 (an occurrence runs once), V16 (no period is skipped), F12 (runs do not overlap).
 */
import { escapeControls } from '../../listing/escape.ts';
import { formatIdentity } from '../../listing/identity.ts';
import { type JobRecord, type JobRun, jobLockName, type PeriodRecord } from '../../listing/jobs.ts';
import { withAnySignal } from '../abort.ts';
import { elapsedMs, type Instant, readClocks, sleep } from '../clock.ts';
import { channels, type JobRunMessage } from '../diagnostics.ts';
import { LeaseError, withFlags } from '../errors.ts';
import type { LeaseContext } from '../lease/lease.ts';
import { type Held, lostDuringCallbackError } from '../lock/held.ts';
import type { Locks } from '../lock/locks.ts';
import { lostError } from '../lock/wait.ts';
import { recordRetry } from '../refusals.ts';
import { retry } from '../retry.ts';
import type { Corrections } from './corrections.ts';
import type { Job, JobContext, OnceRequest } from './options.ts';
import { type JobState, RecordStore } from './record.ts';
import type { OnceResult, Skipped } from './result.ts';
import { type Occurrence, periodAt, periodsBehind, stateOf, withNamed } from './schedule.ts';

export interface OnceContext extends LeaseContext {
  readonly locks: Locks;
  readonly corrections: Corrections;
}

/** What one read has shown. */
interface Observation extends JobState {
  readonly occurrence: Occurrence;
  /** What to add to this host's clock to get the job's time: a whole number of periods. */
  readonly correctionMs: number;
}

interface Started {
  readonly held: Held;
  readonly record: JobRecord;
  readonly modRevision: bigint;
  readonly isPeriod: boolean;
}

const namedTimeoutMs = 3_600_000;
const pollMsMin = 20;
const pollMsMax = 2_000;
const errorLengthMax = 200;

/** One call of `client.once`. */
export class OnceCall {
  readonly #context: OnceContext;
  readonly #request: OnceRequest;
  readonly #subject: string;
  readonly #store: RecordStore;
  readonly #called: Instant;
  /** The tokens with which this call may have recorded a start, but did not run the job. */
  readonly #unusedTokens = new Set<bigint>();
  #observation: Observation | undefined;

  constructor(context: OnceContext, request: OnceRequest) {
    this.#context = context;
    this.#request = request;
    this.#subject = `job ${JSON.stringify(request.name)}`;
    this.#store = new RecordStore(context, request.name);
    this.#called = readClocks(context.core.clock);
  }

  async run<T>(job: Job<T>): Promise<OnceResult<T>> {
    const outcome = await this.#startOrSkip();
    if ('held' in outcome) {
      return { ran: true, occurrence: outcome.record.lastRun.occurrence, value: await this.#runJob(outcome, job) };
    }
    if (channels.jobSkip.hasSubscribers) channels.jobSkip.publish({ name: this.#request.name, ...outcome });
    return outcome;
  }

  /** Repeats `#attempt` until it has a final result or the timeout has passed. */
  async #startOrSkip(): Promise<Started | Skipped> {
    const { core } = this.#context;
    const { schedule, options } = this.#request;
    const defaultMs = typeof schedule === 'string' ? namedTimeoutMs : periodAt(this.#clockMs(), schedule).remainingMs;
    const remainingMs = (): number => (this.#request.timeoutMs ?? defaultMs) - elapsedMs(core.clock, this.#called);
    const failsIfUnreached =
      this.#request.timeoutMs === undefined && (options.failsIfUnreached ?? options.signal === undefined);
    for (let round = 0; ; round++) {
      try {
        const outcome = await this.#attempt();
        if ('held' in outcome) return outcome;
        const mayChange = outcome.reason === 'busy' || (outcome.reason === 'running' && options.retry === true);
        if (!mayChange || remainingMs() <= 0) return outcome;
      } catch (error) {
        if (!(error instanceof LeaseError)) throw error;
        const isFinal = !error.retryable || remainingMs() <= 0 || (failsIfUnreached && !core.calls.hasReachedCluster);
        // The job has not run.
        if (isFinal) throw withFlags(error, { mayHaveApplied: false });
        recordRetry(core, this.#subject, error);
      }
      const pollMs = Math.min(pollMsMax, pollMsMin * 2 ** round) * (1 - core.clock.random() / 2);
      await withAnySignal([options.signal, core.closed], (either) =>
        sleep(core.clock, Math.min(pollMs, remainingMs()), either),
      );
    }
  }

  async #attempt(): Promise<Started | Skipped> {
    const { name, options } = this.#request;
    const observation = await this.#observe();
    const { record, occurrence, isLocked } = observation;
    const isOwnStart = record !== undefined && this.#unusedTokens.has(record.lastRun.token);
    const state = isOwnStart ? 'new' : stateOf(occurrence, record);
    if (state !== 'new' && !(state === 'failed' && options.retry === true)) return this.#skip(state, observation);
    if (isLocked) return this.#skip('busy', observation);
    const { ttl, session, signal, label, maxHold } = options;
    const lockOptions = { ttl, session, signal, label, maxHold };
    const held = (await this.#context.locks.tryAcquire('lock', jobLockName(name), [lockOptions])) as Held | undefined;
    if (held === undefined) return this.#skip('busy', observation);
    let started: Started | undefined;
    try {
      started = await this.#recordStart(held, observation, isOwnStart);
    } finally {
      if (started === undefined) await held[Symbol.asyncDispose]();
    }
    return started ?? this.#skip('busy', observation);
  }

  async #observe(): Promise<Observation> {
    const { schedule, options } = this.#request;
    const settings = { signal: options.signal };
    const state = await this.#store.read(settings);
    if (typeof schedule === 'string') return { ...state, occurrence: { name: schedule }, correctionMs: 0 };
    if (this.#observation?.modRevision === state.modRevision) return { ...this.#observation, ...state };
    const correctionMs = (await this.#measurePeriodsBehind(state, schedule)) * schedule;
    this.#observation = { ...state, occurrence: periodAt(this.#called.wallMs + correctionMs, schedule), correctionMs };
    return this.#observation;
  }

  async #measurePeriodsBehind({ record, createRevision, modRevision }: JobState, everyMs: number): Promise<number> {
    if (record?.period === undefined) return 0;
    const { corrections } = this.#context;
    const { name, options } = this.#request;
    const sinceRecordMs = await this.#store.readElapsedMs(record.period, modRevision, { signal: options.signal });
    const periods = periodsBehind(record.period, sinceRecordMs, this.#clockMs(), everyMs);
    if (periods > 0 && !corrections.has(name)) this.#warnOfClock(periods, record.period);
    // Without its lease, the result is an assumption.
    if (sinceRecordMs === undefined) return periods;
    return corrections.update(name, { periods, everyMs, createRevision, measured: this.#called });
  }

  /** This host's wall clock. A step back during the call is ignored, because it would count as being behind. */
  #clockMs(): number {
    return this.#called.wallMs + Math.floor(elapsedMs(this.#context.core.clock, this.#called));
  }

  /** Resolves to undefined if the record has changed, or the lock was lost. */
  async #recordStart(held: Held, observation: Observation, isOwnStart: boolean): Promise<Started | undefined> {
    const { record: previous, occurrence, correctionMs } = observation;
    const { schedule, options } = this.#request;
    const { host = '', pid = 0, label } = this.#context.locks.identify(options);
    const isRepeat = previous?.lastRun.occurrence === occurrence.name;
    const lastRun: JobRun = {
      occurrence: occurrence.name,
      attempt: isRepeat ? previous.lastRun.attempt + (isOwnStart ? 0 : 1) : 1,
      result: 'running',
      error: undefined,
      token: held.token,
      host,
      pid,
      label,
      startedAt: this.#context.core.clock.wallMs(),
      duration: undefined,
    };
    let { period, named = [] } = previous ?? {};
    const [oldLease, isPeriod] = [period?.lease, typeof schedule === 'number'];
    if (typeof schedule === 'number') {
      // A step forward during the call must not be added to a correction that was measured before it.
      const waitedMs = Math.floor(this.#context.core.clock.monotonicMs() - this.#called.monotonicMs);
      const timeMs = this.#called.wallMs + waitedMs + correctionMs;
      const clockHost = correctionMs > 0 && period !== undefined ? period.clockHost : host;
      const lease = await this.#store.grantLease(schedule);
      period = { startMs: occurrence.startMs ?? 0, succeeded: false, timeMs, lease, clockHost };
    } else {
      named = withNamed(named, occurrence.name, false);
    }
    const record = { lastRun, period, named };
    this.#unusedTokens.add(held.token);
    const modRevision = held.held() ? await this.#store.write(record, observation.modRevision, held.guard) : undefined;
    const unusedLease = modRevision === undefined ? period?.lease : oldLease;
    if (isPeriod && unusedLease !== undefined) await this.#store.revokeLease(unusedLease);
    return modRevision !== undefined && held.held() ? { held, record, modRevision, isPeriod } : undefined;
  }

  async #runJob<T>(started: Started, job: Job<T>): Promise<T> {
    const { held } = started;
    const { clock } = this.#context.core;
    const start = readClocks(clock);
    const context = createJobContext(held, started.record.lastRun);
    const [outcome] = await Promise.allSettled([held.withinMaxHold(async () => await job(context))]);
    const loss = held.held() ? undefined : lostError(held.signal);
    const failure = outcome.status === 'rejected' ? outcome.reason : undefined;
    const result = loss !== undefined ? 'lost' : outcome.status === 'rejected' ? 'failed' : 'succeeded';
    const lastRun: Omit<JobRunMessage, 'name'> = {
      ...started.record.lastRun,
      result,
      error: result === 'succeeded' ? undefined : describeError(loss ?? failure),
      duration: Math.round(elapsedMs(clock, start)),
    };
    await this.#recordResult(started, lastRun);
    await held[Symbol.asyncDispose]();
    if (channels.jobRun.hasSubscribers) channels.jobRun.publish({ name: this.#request.name, ...lastRun });
    if (outcome.status === 'rejected') throw outcome.reason;
    if (loss !== undefined) throw lostDuringCallbackError(loss);
    return outcome.value;
  }

  /** Tries for as long as the lock is held, and at least once. Never rejects. */
  async #recordResult({ held, record, modRevision, isPeriod }: Started, lastRun: JobRun): Promise<void> {
    const succeeded = lastRun.result === 'succeeded';
    const { period, named } = record;
    const finished: JobRecord = isPeriod
      ? { lastRun, period: period && { ...period, succeeded }, named }
      : { lastRun, period, named: withNamed(named, lastRun.occurrence, succeeded) };
    const shouldRetry = (error: unknown): error is LeaseError => error instanceof LeaseError && error.retryable;
    const problem = await retry(this.#context.core, { subject: this.#subject, signal: held.signal, shouldRetry }, () =>
      this.#store.write(finished, modRevision),
    ).then((written) => (written === undefined ? 'its record has changed' : undefined), describeError);
    if (!succeeded || problem === undefined) return;
    warn(`${this.#subject} succeeded, but could not record that, so a call with retry may repeat it: ${problem}`);
  }

  #skip(reason: Skipped['reason'], { occurrence, record }: Observation): Skipped {
    const lastRun = record?.lastRun;
    const where = lastRun === undefined ? '' : ` on ${formatIdentity(lastRun)}`;
    const whereIfSame = lastRun?.occurrence === occurrence.name ? where : '';
    const text = {
      succeeded: `it has already succeeded${whereIfSame}`,
      failed: `it has already failed or crashed${whereIfSame}, and retry is not set`,
      running: `it is running${where}`,
      superseded: 'a later period has been started',
      busy: lastRun?.result === 'running' ? `${lastRun.occurrence} is still running${where}` : 'its lock is held',
    }[reason];
    const message = escapeControls(`${this.#subject} did not run for ${occurrence.name}: ${text}`);
    return { ran: false, occurrence: occurrence.name, reason, message, lastRun };
  }

  #warnOfClock(periods: number, { clockHost }: PeriodRecord): void {
    warn(
      `${this.#subject}: this host's clock is ${periods} ${periods === 1 ? 'period' : 'periods'} behind the clock that ` +
        `${clockHost} had when it ran the job. The job still runs once per period, and its occurrences follow the ` +
        `later clock. Correct the wrong clock; if it was ahead, also delete the key ${this.#store.keyText}`,
    );
  }
}

function createJobContext(lock: Held, { occurrence, attempt }: JobRun): JobContext {
  return {
    occurrence,
    attempt,
    token: lock.token,
    get signal(): AbortSignal {
      return lock.signal;
    },
    get guard(): JobContext['guard'] {
      return lock.guard;
    },
    held: () => lock.held(),
    lock,
  };
}

/** A job may throw anything, even an object that cannot be converted to text. */
function describeError(error: unknown): string {
  const message = (error as { readonly message?: unknown } | null | undefined)?.message ?? error;
  return (typeof message === 'object' ? 'an object was thrown' : String(message)).slice(0, errorLengthMax);
}

function warn(message: string): void {
  process.emitWarning(escapeControls(message), 'LeaseholdWarning');
}
