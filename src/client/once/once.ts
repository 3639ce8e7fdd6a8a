/**
 * Implements `client.once`. A call reads the job's record, and skips if its occurrence has been started. Otherwise it
 * takes the job's lock, records the start on condition that the record is unchanged, and runs the job. While the lock
 * is held by another run, it reads again at intervals. ../listing/jobs.ts describes the keys and their terms.
 *
 * The type of the request's `schedule` says how the call finds its occurrence:
 *
 * - A number is the period of `every`. The occurrence is the period in which the call was made (job-time.ts).
 * - A `Cron` is an expression. The occurrence is its time for this call (`timeOfCall`). The call also advances the
 *   job's stored schedule, by which the cluster judges whether the job is overdue.
 * - A string is the name of the occurrence, and may be a time. If the job also runs by `cron` or `every`, a call that
 *   names a time is a *backfill*: an extra call for that time (docs/decisions/0075).
 *
 * Invariants: F11 (an occurrence runs once), V16 (no period is skipped), F12 (runs do not overlap).
 */

import { withAnySignal } from '../abort.ts';
import { pollDelayMs } from '../backoff.ts';
import { elapsedMs, type Instant, readClocks, sleep } from '../clock.ts';
import { channels } from '../diagnostics.ts';
import { invalidArgument, LeaseError, withFlags } from '../errors.ts';
import { escapeControls } from '../listing/escape.ts';
import { formatIdentity } from '../listing/identity.ts';
import { activePause } from '../listing/job-status.ts';
import { clusterTimeMs, parseTimeMs, type ScheduleValue } from '../listing/jobs.ts';
import { callbackGraceMs } from '../lock/own-lock-waits.ts';
import { recordRetry } from '../refusals.ts';
import type { CallSettings } from '../transport/calls.ts';
import { warn } from '../warnings.ts';
import { readWithTime } from './cluster-time.ts';
import { Cron } from './cron.ts';
import {
  agreementMsOf,
  asStoredMs,
  firstUnmissedMs,
  hasExpression,
  missedBetween,
  timeOfCall,
  withPosition,
} from './due.ts';
import { isRunOf, occurrenceNamed, stateOf, storedCron } from './history.ts';
import { JobTime } from './job-time.ts';
import { type Occurrence, occurrenceAt, periodOf, toleranceMs } from './occurrences.ts';
import type { Job, OnceRequest } from './options.ts';
import { isInPause, skipPauses } from './pauses.ts';
import { type JobState, RecordStore } from './record.ts';
import type { OnceResult, Skipped } from './result.ts';
import { isInOwnRun, type Started, StartedRun } from './run.ts';
import { type OnceParts, Starter } from './start.ts';

/** What one read has shown. */
interface Observation extends JobState {
  readonly occurrence: Occurrence;
  /**
   * This call recorded the last start, but did not run the job, for example because it lost the lock. The occurrence
   * then still counts as new for this call.
   */
  readonly isOwnStart: boolean;
}

/** The default timeout of a call that names its occurrence, and so has no period to wait for. */
const namedTimeoutMs = 3_600_000;
/** The longest default wait of a client that has never reached the cluster, and whose endpoints may be wrong. */
const unreachedMsMax = 60_000;
/** The longest that a call takes to record its start, on a healthy cluster. */
const startMsMax = 2_000;
/** A job that has started no period for this long no longer runs by `every`. */
const periodAgeMsMax = 86_400_000;

/** One call of `client.once`. */
export class OnceCall {
  readonly #parts: OnceParts;
  readonly #request: OnceRequest;
  readonly #store: RecordStore;
  readonly #called: Instant;
  readonly #starter: Starter;
  /** Set for a job with `every`. */
  readonly #time: JobTime | undefined;
  /** With a cron expression, how far the cluster's time is ahead of a caller's clock that is clearly wrong. */
  #offsetMs = 0;
  readonly #defaultTimeoutMs: number;
  #observation: Observation | undefined;
  /** The default timeout counts from here: the call, or the last time that its occurrence was seen running. */
  #waitStart: Instant;

  constructor(parts: OnceParts, request: OnceRequest) {
    const { name, schedule, subject } = request;
    this.#parts = parts;
    this.#request = request;
    this.#store = new RecordStore(parts.context, name);
    this.#starter = new Starter(parts, request, this.#store);
    this.#called = readClocks(parts.context.clock);
    this.#waitStart = this.#called;
    const job = { subject, keyText: this.#store.keyText };
    this.#time = typeof schedule === 'number' ? new JobTime(parts, job, schedule, this.#called) : undefined;
    this.#defaultTimeoutMs = defaultTimeoutMs(schedule, this.#called.wallMs);
  }

  async run<T>(job: Job<T>): Promise<OnceResult<T>> {
    const outcome = await this.#startOrSkip();
    if (!('held' in outcome)) {
      if (channels.jobSkip.hasSubscribers) channels.jobSkip.publish({ name: this.#request.name, ...outcome });
      return outcome;
    }
    const { period, lastRun } = outcome.record;
    const revoked = this.#time?.revokeLeases((lease) => lease !== period?.lease);
    const run = new StartedRun(this.#parts.context, this.#request, this.#store, outcome);
    this.#parts.load.count++;
    try {
      return { ran: true, occurrence: lastRun.occurrence, value: await run.run(job) };
    } finally {
      this.#parts.load.count--;
      await revoked;
    }
  }

  /** Repeats `#attempt` until it has a final result or the timeout has passed. */
  async #startOrSkip(): Promise<Started | Skipped> {
    const { context } = this.#parts;
    const { options, subject, timeoutMs } = this.#request;
    let pending: Skipped | undefined;
    for (let polls = 0; ; polls++) {
      try {
        const outcome = await this.#attempt();
        if ('held' in outcome) return outcome;
        const mayChange = outcome.reason === 'busy' || (outcome.reason === 'running' && options.retry === true);
        if (outcome.reason === 'running') this.#waitStart = readClocks(context.clock);
        if (!mayChange || (this.#remainingMs() <= 0 && !this.#mayBeStarting(outcome))) return outcome;
        this.#rejectOwnWait();
        pending = outcome;
      } catch (error) {
        if (!(error instanceof LeaseError)) throw error;
        const isOver = this.#remainingMs() <= 0;
        // The timeout has cut short the last of several reads.
        if (isOver && error.retryable && pending !== undefined) return pending;
        if (isOver || !error.retryable) throw this.#store.explain(subject, withFlags(error, { mayHaveApplied: false }));
        pending = undefined;
        recordRetry(context, subject, error);
        if (polls === 0 && timeoutMs === undefined && !context.calls.hasReachedCluster) {
          warn(`${subject} has not reached the cluster, and keeps trying for up to a minute: ${error.message}`);
        }
      }
      const pollMs = pollDelayMs(context.clock, polls);
      const sleepMs = timeoutMs === 0 ? pollMs : Math.min(pollMs, this.#remainingMs());
      await withAnySignal([options.signal, context.closed], (either) => sleep(context.clock, sleepMs, either));
    }
  }

  /**
   * Whether another call may have just taken the lock, and not yet recorded its start. `busy` would then hide that the
   * occurrence is about to run. So even a call with a timeout of 0 reads again, for up to `startMsMax`.
   */
  #mayBeStarting({ reason, lastRun }: Skipped): boolean {
    const isRecent = elapsedMs(this.#parts.context.clock, this.#called) < startMsMax;
    return this.#request.timeoutMs === 0 && reason === 'busy' && lastRun?.result !== 'running' && isRecent;
  }

  /**
   * A call from within the job's own run waits for the end of that run, which never comes if the run awaits the call.
   * So it is rejected if the run is still going after `callbackGraceMs`.
   */
  #rejectOwnWait(): void {
    const { context } = this.#parts;
    const { name, subject } = this.#request;
    if (elapsedMs(context.clock, this.#called) < callbackGraceMs) return;
    if (isInOwnRun(context, name)) {
      throw invalidArgument(`${subject} was called by its own run, for whose end it would wait; call it after the run`);
    }
  }

  #remainingMs(): number {
    const { clock, calls } = this.#parts.context;
    const { timeoutMs } = this.#request;
    if (timeoutMs !== undefined) return timeoutMs - elapsedMs(clock, this.#called);
    const fullMs = this.#defaultTimeoutMs;
    return (calls.hasReachedCluster ? fullMs : Math.min(fullMs, unreachedMsMax)) - elapsedMs(clock, this.#waitStart);
  }

  /**
   * Returns the settings for one request. The caller's timeout also bounds each request. The default timeout does not,
   * because it is one period, which may be too short for a request.
   */
  #settings(): CallSettings {
    const { options, timeoutMs = 0 } = this.#request;
    const remainingMs = Math.max(1, this.#remainingMs());
    const isBound = timeoutMs > 0 && remainingMs < this.#parts.context.timeoutMs;
    return { signal: options.signal, timeout: isBound ? remainingMs : undefined };
  }

  async #attempt(): Promise<Started | Skipped> {
    const { options, schedule } = this.#request;
    const observation = await this.#observe();
    const { occurrence, isLocked, isOwnStart } = observation;
    const state = isOwnStart ? 'new' : stateOf(occurrence, observation);
    const repeats = options.retry === true && (state === 'failed' || state === 'unknown');
    if (state !== 'new' && !repeats) {
      if (state !== 'superseded') await this.#passTime(observation, state === 'unknown');
      return this.#skip(state, observation);
    }
    this.#rejectFutureTime(observation);
    if (this.#isPaused(observation)) return this.#skip('paused', observation);
    if (isLocked) return this.#skip('busy', observation);
    const [time, cron] = [this.#time, schedule instanceof Cron ? schedule : undefined];
    const offsetMs = time?.clusterOffsetMs ?? this.#offsetMs;
    const value = cron && this.#scheduleAfter(cron, observation);
    const request = { state: observation, occurrence, offsetMs, time, cron, value };
    const started = await this.#starter.start(request, () => this.#settings());
    return started ?? this.#skip('busy', observation);
  }

  /**
   * Whether the call names a time, and the job runs by `cron` or `every` at `atMs`. The regular calls of such a job
   * name no occurrence, so this one is a backfill. For any other job, a call that names a time may be its regular call.
   */
  #isBackfill({ scheduled, record }: Observation, atMs: number): boolean {
    const { schedule } = this.#request;
    if (typeof schedule !== 'string' || parseTimeMs(schedule) === undefined) return false;
    return scheduled !== undefined || (record?.period?.startMs ?? 0) > atMs - periodAgeMsMax;
  }

  /**
   * A backfill with a mistyped date could record a future time as run, and the job would skip that time when it comes.
   * So a backfill must name a past time, within the tolerance for clocks.
   */
  #rejectFutureTime(observation: Observation): void {
    const { clocksMs, scheduled, occurrence } = observation;
    const nowMs = Math.floor(clusterTimeMs(clocksMs, this.#parts.context.clock.wallMs()));
    if (!this.#isBackfill(observation, nowMs)) return;
    const earlyMs = scheduled ? agreementMsOf(storedCron(scheduled), nowMs) : toleranceMs(Number.POSITIVE_INFINITY);
    if ((parseTimeMs(occurrence.name) as number) <= nowMs + earlyMs) return;
    const remedy = `it is now ${occurrenceAt(nowMs).name}; give a past time, or a name that is no time`;
    throw invalidArgument(`${occurrence.name} lies in the future of ${this.#request.subject}: ${remedy}`);
  }

  /**
   * Whether a pause prevents this run. While the job is paused, only a backfill runs. After the pause, a late call with
   * `cron` still does not run a time that lay within it.
   */
  #isPaused(observation: Observation): boolean {
    const { pauses, clocksMs, occurrence } = observation;
    const pause = activePause(pauses, clusterTimeMs(clocksMs, this.#parts.context.clock.wallMs()));
    if (pause !== undefined) return !this.#isBackfill(observation, pause.fromMs);
    return this.#request.schedule instanceof Cron && isInPause(occurrence.startMs as number, pauses);
  }

  /**
   * A call with `cron` skips its time if a backfill has started it, or if it may have run (`isUnknown`). The stored
   * schedule may still expect that time, and the job would become overdue. So this advances the schedule past it.
   */
  async #passTime(observation: Observation, isUnknown: boolean): Promise<void> {
    const { schedule } = this.#request;
    const { scheduled, occurrence } = observation;
    if (!(schedule instanceof Cron) || scheduled === undefined || !hasExpression(scheduled, schedule)) return;
    if (scheduled.nextMs > (occurrence.startMs as number)) return;
    const value = this.#scheduleAfter(schedule, observation, isUnknown);
    await this.#store.writeSchedule(value, observation, this.#settings());
  }

  async #observe(): Promise<Observation> {
    const { schedule } = this.#request;
    if (schedule instanceof Cron) return await this.#observeScheduled(schedule);
    const name = typeof schedule === 'string' ? schedule : undefined;
    const read = (): Promise<JobState> => this.#store.read(this.#settings(), name);
    const last = this.#observation;
    let state = await read();
    if (last === undefined && this.#time?.isImprecise(state)) state = await read();
    const isOwnStart = this.#starter.isOwnStart(state);
    if (typeof schedule === 'string') return { ...state, occurrence: occurrenceNamed(schedule, state), isOwnStart };
    // A call that reads again keeps the period that it found first. The exception is etcd, which reports no clocks.
    // There the job's time derives from the record, so it is measured again if another call has changed the record.
    const keepsPeriod =
      last !== undefined && (isOwnStart || last.clocksMs.length > 0 || last.modRevision === state.modRevision);
    if (keepsPeriod) return { ...state, occurrence: last.occurrence, isOwnStart };
    const time = this.#time as JobTime;
    await time.measure(state, this.#settings());
    this.#observation = { ...state, occurrence: periodOf(time.calledMs, schedule, state.record?.period), isOwnStart };
    return this.#observation;
  }

  async #observeScheduled(cron: Cron): Promise<Observation> {
    const { context } = this.#parts;
    const agreementMs = agreementMsOf(cron, this.#called.wallMs);
    const read = {
      context,
      store: this.#store,
      subject: this.#request.subject,
      lastOffsetMs: this.#offsetMs,
      agreementMs,
    };
    const { state, offsetMs } = await readWithTime(read, this.#settings());
    this.#offsetMs = offsetMs;
    // Measured back from now, because the caller's clock may have been corrected since the call.
    const calledMs = context.clock.wallMs() + offsetMs - (context.clock.monotonicMs() - this.#called.monotonicMs);
    // An instance with other time zone data may have run this local time at another instant, which is then used.
    const timeMs = asStoredMs(cron, state.scheduled, timeOfCall(cron, Math.floor(calledMs)));
    const occurrence = this.#observation?.occurrence ?? occurrenceAt(timeMs);
    this.#observation = { ...state, occurrence, isOwnStart: this.#starter.isOwnStart(state) };
    return this.#observation;
  }

  /**
   * Returns the schedule's value once this call's time is done. It tells operators when the job is due next, and which
   * times have passed without a run. With `givesUpOwn`, this call's time is one of those.
   */
  #scheduleAfter(cron: Cron, observation: Observation, givesUpOwn = false): ScheduleValue {
    const { occurrence, scheduled, pauses } = observation;
    const timeMs = occurrence.startMs as number;
    if (scheduled === undefined || !hasExpression(scheduled, cron)) return withPosition(observation, cron, timeMs, {});
    if (timeMs <= scheduled.afterMs) return observation;
    const { catchUpMs } = scheduled;
    const afterMs = skipPauses(cron, scheduled.afterMs + cron.lagMs(scheduled), pauses, timeMs);
    // A `client.schedule` with `catchUp` may still have earlier times to run. Advancing the schedule past them would
    // lose them, so the call is rejected.
    const owedMs = firstUnmissedMs(cron, afterMs, timeMs, catchUpMs);
    if (owedMs < timeMs) {
      const remedy = 'start an instance with the schedule first, or give up its times with "leasectl unschedule"';
      throw invalidArgument(`${this.#request.subject} is still to make up ${occurrenceAt(owedMs).name}; ${remedy}`);
    }
    const missed = missedBetween(cron, afterMs, givesUpOwn ? timeMs + 1 : timeMs, observation);
    return withPosition(observation, cron, timeMs, { catchUpMs, missed });
  }

  #skip(reason: Skipped['reason'], { occurrence, record, scheduled }: Observation): Skipped {
    const by = scheduled === undefined ? '' : ` by ${JSON.stringify(scheduled.cron)} in ${scheduled.timeZone}`;
    const lastRun = record?.lastRun;
    const where = lastRun === undefined ? '' : ` on ${formatIdentity(lastRun)}`;
    const whereIfSame = lastRun !== undefined && isRunOf(lastRun, occurrence) ? where : '';
    const text = {
      succeeded: `it has already succeeded${whereIfSame}`,
      failed: `it has already failed or crashed${whereIfSame}, and retry is not set`,
      running: `it is running${where}`,
      superseded: `a later period, ${new Date(record?.period?.startMs ?? 0).toISOString()}, has been started${by}`,
      busy: lastRun?.result === 'running' ? `${lastRun.occurrence} is still running${where}` : 'its lock is held',
      paused: 'it is paused, or was at that time',
      unknown: 'it may have run, but a recovery or its age has removed that from the record, and retry is not set',
    }[reason];
    const message = escapeControls(`${this.#request.subject} did not run for ${occurrence.name}: ${text}`);
    return { ran: false, occurrence: occurrence.name, reason, message, lastRun };
  }
}

/** One period, which for a cron expression is the interval after the call's time. */
function defaultTimeoutMs(schedule: OnceRequest['schedule'], calledMs: number): number {
  if (!(schedule instanceof Cron)) return typeof schedule === 'string' ? namedTimeoutMs : schedule;
  const timeMs = timeOfCall(schedule, calledMs);
  return schedule.next(timeMs) - timeMs;
}
