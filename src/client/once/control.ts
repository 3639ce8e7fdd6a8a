/**
 * Implements `client.job`, with which an operator sees and controls a job from any process. It runs nothing itself, and
 * only writes to the job's schedule key (../listing/jobs.ts describes the keys). Every start of a run requires that key
 * to be unchanged since it was read, so no run overlooks such a write.
 *
 * - A *pause* is an interval in which no scheduled time runs. It stays in the key after its end, until the schedule has
 *   moved past it, so that its times are not made up.
 * - A *request* asks for one attempt at one time. The *instances*, the processes that have called `client.schedule`,
 *   watch the key, and the one that starts the attempt removes the request.
 *
 * `run` chooses the time (`#chooseTimeMs`), keeps its request stored until the attempt has started (`#request`), and
 * then polls the job's record for the result (`#runAttempt`).
 *
 * Invariants: F17 (a pause holds, and a requested run has its true result).
 */
import { administrativeKey, type JobAct } from '../../proto/administrative.ts';
import { withAnySignal } from '../abort.ts';
import { checkMethods } from '../arguments/check.ts';
import { pollDelayMs } from '../backoff.ts';
import { type Clock, sleep } from '../clock.ts';
import type { ClientContext } from '../context.ts';
import { cancelledError, invalidArgument, LeaseError } from '../errors.ts';
import { formatIdentity, labelLengthMax } from '../listing/identity.ts';
import { activePause, type JobStatus, jobStatus, toJobInfo } from '../listing/job-status.ts';
import {
  clusterTimeMs,
  type JobRun,
  type Pause,
  parseTimeMs,
  type RunRequest,
  type ScheduleValue,
} from '../listing/jobs.ts';
import { retryOutages } from '../retry-outages.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, durationMs } from '../values.ts';
import { withPosition } from './due.ts';
import { findStarted, lastAttempt, runsOf, stateOf, storedCron } from './history.ts';
import { occurrenceAt } from './occurrences.ts';
import { type JobState, RecordStore } from './record.ts';
import { stoppedText } from './run.ts';

/** Options of a job's `pause`. */
export interface PauseOptions extends CallSettings {
  /** How long the pause lasts; by default until `resume`. Only `Infinity` removes the end of a pause in force. */
  readonly for?: Duration | undefined;
  /** Text that `show` returns. Cut to 200 characters. */
  readonly why?: string | undefined;
}

/** Options of a job's `run`. */
export interface RunOptions {
  /** A past time of the job's expression, such as `'2027-01-07T02:30:00Z'`; by default the latest. */
  readonly at?: string | Date | undefined;
  /** Runs it even if it has succeeded or may have, or is no time of the expression. */
  readonly force?: boolean | undefined;
  /** Ends the wait, and withdraws the request. A run that has started goes on. */
  readonly signal?: AbortSignal | undefined;
}

/** The result of a job's `show`. Times are written like `2027-01-05T01:30:00.000Z`. */
export interface JobDetails {
  readonly status: JobStatus;
  /** The occurrence that has failed, if any. It is also set while another status hides `failed`. */
  readonly failed: string | undefined;
  /** The expression and its zone, unless the job has none. */
  readonly cron: string | undefined;
  readonly timeZone: string | undefined;
  /** The time at which the cluster expects a run. Undefined without an expression, or during a pause without an end. */
  readonly next: string | undefined;
  /** Set while the job is paused. `by` is the process that paused it. */
  readonly pause:
    | {
        readonly from: string;
        readonly until: string | undefined;
        readonly by: string;
        readonly why: string | undefined;
      }
    | undefined;
  /** The latest consecutive times that were given up. With `isUnknown`, they may have run before a recovery. */
  readonly missed: { readonly from: string; readonly to: string; readonly isUnknown: boolean } | undefined;
  /** The last five, latest first. */
  readonly runs: readonly JobRun[];
}

/** A requested run that has succeeded. Only the first two fields are left once five later runs have started. */
export type RequestedRun = Pick<JobRun, 'occurrence' | 'attempt'> & Partial<JobRun>;

/** The job's keys, and the cluster's time. */
interface Read extends JobState {
  readonly nowMs: number;
}

/** A live instance takes a request within this time, unless another run is in the way. */
const takeMsMax = 15_000;
/** A request ends after this time unless it is renewed, so one whose caller has died starts no run much later. */
const requestMs = 60_000;
const pollMsMax = 500;
/** What a poll returns while it has no result. */
const pollAgain = undefined;
/** Ended pauses add up while no instance runs that would remove them. Only this many of the latest are kept. */
const pausesMax = 20;
/** About 300 years. */
const pauseMsMax = 1e13;
const beforeAllTimes = 0;

/** Formats a time like `2027-01-05T01:30:00.000Z`, which is also the name of its occurrence. */
const iso = (ms: number): string => occurrenceAt(ms).name;

/** The time within which an instance must take a request: `takeMsMax` since something was last in its way. */
class TakeLimit {
  readonly #clock: Clock;
  #startMs = 0;
  /** The mod revision of the job's record at the last poll. */
  #recordRevision: bigint | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Starts the time at the first poll, and again during or after another run, and behind another's request. */
  observe({ isLocked, modRevision }: JobState, isBehindRequest: boolean): void {
    if (isLocked || modRevision !== this.#recordRevision || isBehindRequest) this.#startMs = this.#clock.monotonicMs();
    this.#recordRevision = modRevision;
  }

  hasPassed(): boolean {
    return this.#clock.monotonicMs() - this.#startMs > takeMsMax;
  }
}

/** A job of `client.schedule` or `client.once`, wherever it runs. Created by `client.job`. */
export class JobControl {
  readonly #context: ClientContext;
  readonly #name: string;
  readonly #subject: string;
  readonly #caller: string;
  readonly #store: RecordStore;

  /** @internal `caller` identifies this process. */
  constructor(context: ClientContext, name: string, caller: string) {
    this.#context = context;
    this.#name = name;
    this.#subject = `job ${JSON.stringify(name)}`;
    this.#caller = caller;
    this.#store = new RecordStore(context, name);
  }

  /** Returns the job's state and last runs, or undefined if the cluster does not know it. */
  async show(settings: CallSettings = {}): Promise<JobDetails | undefined> {
    const state = await this.#read(settings);
    if (!exists(state)) return undefined;
    const { scheduled, nowMs } = state;
    const pause = activePause(state.pauses, nowMs);
    const missed = scheduled?.missed;
    const until = pause?.untilMs === undefined ? undefined : iso(pause.untilMs);
    return {
      ...this.#statusOf(state),
      cron: scheduled?.cron,
      timeZone: scheduled?.timeZone,
      next: scheduled === undefined || (pause !== undefined && until === undefined) ? undefined : iso(scheduled.nextMs),
      pause: pause && { from: iso(pause.fromMs), until, by: pause.by, why: pause.why },
      missed: missed && { from: iso(missed.fromMs), to: iso(missed.toMs), isUnknown: missed.isUnknown === true },
      runs: runsOf(state.record),
    };
  }

  /**
   * Lets no further run start, except by `run`. A run in progress goes on. The times within the pause are not made up.
   * A further call with `for` replaces the end. Rejects with `key_not_found` if the cluster does not know the job.
   */
  async pause(options: PauseOptions = {}): Promise<void> {
    const length = options.for ?? Number.POSITIVE_INFINITY;
    const forMs = length === Number.POSITIVE_INFINITY ? undefined : Math.ceil(durationMs(length, 'for'));
    if (forMs === 0 || (forMs ?? 0) > pauseMsMax) {
      throw invalidArgument(
        "the length of a pause must be a duration such as '2h'; omit it for a pause without an end",
      );
    }
    await this.#changePauses('job pause', options, ({ pauses, nowMs }) => {
      const active = activePause(pauses, nowMs);
      if (options.for === undefined && active?.untilMs !== undefined) {
        const remedy = 'give a new length or, to remove its end, for: Infinity';
        throw invalidArgument(`${this.#subject} is already paused until ${iso(active.untilMs)}; ${remedy}`);
      }
      const untilMs = forMs === undefined ? undefined : nowMs + forMs;
      const why = options.why?.slice(0, labelLengthMax);
      const pause = { fromMs: active?.fromMs ?? nowMs, untilMs, by: this.#caller, why: why ?? active?.why };
      return [...pauses.filter((each) => each !== active), pause];
    });
  }

  /** Ends the pause, and resolves to whether there was one. The job runs again at its next time. */
  async resume(settings: CallSettings = {}): Promise<boolean> {
    return await this.#changePauses('job resume', settings, ({ pauses, nowMs }) => {
      const active = activePause(pauses, nowMs);
      return active && pauses.with(-1, { ...active, untilMs: nowMs, isResumed: true });
    });
  }

  /**
   * Has one instance of the job's schedule make one attempt, after any run in progress, and waits for the result.
   * If the `grace` of a shutdown stops it, another instance repeats it while the time has attempts left.
   * Rejects with `invalid_argument` if the time is refused, with `timeout` if no instance takes it within 15 s, and
   * with `job_failed` if the run fails or is lost; the `cause` is then its `JobRun`.
   */
  async run(options: RunOptions = {}): Promise<RequestedRun> {
    const { signal, force = false } = options;
    const occurrence = iso(this.#chooseTimeMs(await this.#readExisting({ signal }), options));
    const state = await this.#read({ signal }, occurrence);
    const known = stateOf({ name: occurrence }, state);
    if (!force && (known === 'succeeded' || known === 'unknown')) {
      const fact = known === 'succeeded' ? 'has already succeeded' : 'may have run, but its record no longer tells,';
      const { failed = occurrence } = this.#statusOf(state);
      const other = failed === occurrence ? '' : ` (the time that has failed is ${failed})`;
      throw invalidArgument(`${this.#subject} ${fact} for ${occurrence}${other}; ${forceAdvice}`);
    }
    // Two operators, or one who repeats the command, wait for the same attempt.
    const attempt = lastAttempt({ name: occurrence }, state) + (known === 'running' ? 0 : 1);
    return await this.#runAttempt({ occurrence, attempt }, known === 'succeeded', signal);
  }

  /**
   * Removes the job's schedule and pause, so that the cluster no longer expects it, and resolves to whether it had any.
   * Its runs are kept. Close the schedule on every instance: one that still has it stores it again.
   */
  async unschedule(settings: CallSettings = {}): Promise<boolean> {
    return await this.#store.deleteSchedule(settings, declare('unschedule'));
  }

  #statusOf(state: Read): Pick<JobDetails, 'status' | 'failed'> {
    const info = toJobInfo({ namespace: '', name: this.#name }, state.record, state);
    const status = jobStatus(info, state.nowMs);
    return { status, failed: status === 'ok' ? undefined : info.failed };
  }

  async #read(settings: CallSettings, occurrence?: string): Promise<Read> {
    const state = await this.#store.read(settings, occurrence).catch((error) => {
      throw this.#store.explain(this.#subject, error);
    });
    return { ...state, nowMs: Math.floor(clusterTimeMs(state.clocksMs, this.#context.clock.wallMs())) };
  }

  async #readExisting(settings: CallSettings): Promise<Read> {
    const state = await this.#read(settings);
    if (exists(state)) return state;
    throw new LeaseError('key_not_found', `${this.#subject} has neither a schedule nor a run; see "leasectl jobs"`);
  }

  /** Resolves to false if `change` returns undefined. */
  async #changePauses(
    act: JobAct,
    settings: CallSettings,
    change: (state: Read) => readonly Pause[] | undefined,
  ): Promise<boolean> {
    for (let polls = 0; ; polls++) {
      const state = await this.#readExisting(settings);
      const pauses = change(state);
      if (pauses === undefined) return false;
      if (await this.#store.writeSchedule(withPauses(state, pauses), state, settings, declare(act))) return true;
      await this.#sleep(polls, settings.signal);
    }
  }

  /** Returns the time that `run` is to run. Throws `invalid_argument` if no instance could run it, or none should. */
  #chooseTimeMs(state: Read, { at, force }: RunOptions): number {
    const { scheduled, record, nowMs } = state;
    // Only instances of `client.schedule` store `attempts`, and only they take requests.
    if (scheduled?.attempts === undefined) throw invalidArgument(`${this.#subject} ${describeNoInstance(state)}`);
    const cron = storedCron(scheduled);
    // Suppose that the job ran at 03:00, and its expression was then changed to 02:30. A run for today's 02:30 would
    // repeat that work. So times before the change need `force`, and the default is the last time that was started.
    // If no time was ever started, there is nothing to repeat.
    const changedMs = (record?.period ? scheduled.changedMs : undefined) ?? beforeAllTimes;
    if (at === undefined) {
      const latestMs = cron.latest(nowMs);
      return latestMs < changedMs ? (record?.period?.startMs ?? 0) : latestMs;
    }
    const timeMs = typeof at === 'string' ? parseTimeMs(at) : at.getTime();
    if (timeMs === undefined || !(timeMs > 0)) {
      const example = iso(cron.latest(nowMs));
      throw invalidArgument(`${JSON.stringify(String(at))} is not a time with an offset, such as ${example}`);
    }
    if (timeMs > nowMs) {
      throw invalidArgument(`${iso(timeMs)} lies in the future; the latest time is ${iso(cron.latest(nowMs))}`);
    }
    // A time that was started is the job's own under any expression, and `run` checks whether it has succeeded.
    if (force === true || lastAttempt({ name: iso(timeMs) }, state) > 0) return timeMs;
    if (timeMs < changedMs) {
      const fact = `lies before the expression was changed, at ${iso(changedMs)}, and the job may have run at another time`;
      throw invalidArgument(`${iso(timeMs)} ${fact}; ${forceAdvice}`);
    }
    const isScheduledTime = cron.next(timeMs - 1) === timeMs;
    if (isScheduledTime) return timeMs;
    const nearest = `the nearest are ${iso(cron.latest(timeMs))} and ${iso(cron.next(timeMs))}`;
    throw invalidArgument(
      `${iso(timeMs)} is no time of "${cron.expression}" in ${cron.timeZone}; ${nearest}; ${forceAdvice}`,
    );
  }

  /**
   * Keeps the request stored until the attempt has started, and resolves to the read that shows that. Each poll reads
   * the keys, and takes the first of these steps that applies:
   *
   * 1. If the attempt has started, it is done.
   * 2. If `signal` has aborted or the `TakeLimit` has passed, it withdraws the request, and rejects.
   * 3. If the request is not stored or is about to expire, it stores it.
   */
  async #request(wanted: Omit<RunRequest, 'untilMs'>, signal: AbortSignal | undefined): Promise<Read> {
    const { occurrence, attempt } = wanted;
    const limit = new TakeLimit(this.#context.clock);
    // Only the first write is declared as an operator's action; the others renew it.
    let act: ReturnType<typeof declare> | undefined = declare('job run');
    const poll = async (): Promise<Read | undefined> => {
      // These calls get no signal, because the request must still be withdrawn after it has aborted.
      const state = await this.#read({}, occurrence);
      if (lastAttempt({ name: occurrence }, state) >= attempt) return state;
      const isOwn = state.request?.occurrence === occurrence && state.request.attempt === attempt;
      const requestLeftMs = (state.request?.untilMs ?? 0) - state.nowMs;
      const isBehindRequest = !isOwn && requestLeftMs > 0;
      limit.observe(state, isBehindRequest);
      if (signal?.aborted === true || limit.hasPassed()) {
        // If an instance takes the request at this moment, the write fails, and the next poll shows the run.
        const isWithdrawn = !isOwn || (await this.#store.writeSchedule({ ...state, request: undefined }, state, {}));
        if (!isWithdrawn) return pollAgain;
        const message = `no instance has taken ${this.#subject} within ${takeMsMax / 1_000} s; start one with its schedule, or restart one whose run hangs`;
        throw signal?.aborted === true ? cancelledError(signal) : new LeaseError('timeout', message);
      }
      // The key has room for one request, and only while the job has a schedule.
      const hasRoom = state.scheduled !== undefined && !isBehindRequest;
      const isFresh = isOwn && requestLeftMs > requestMs / 2;
      if (hasRoom && !isFresh) {
        const request = { ...wanted, untilMs: state.nowMs + requestMs };
        if (await this.#store.writeSchedule({ ...state, request }, state, {}, act)) act = undefined;
      }
      return pollAgain;
    };
    return await this.#poll(poll, signal);
  }

  /** Requests the attempt, and waits for its result. `hadSucceeded`: an earlier one succeeded, and this is forced. */
  async #runAttempt(
    { occurrence, attempt }: Omit<RunRequest, 'untilMs'>,
    hadSucceeded: boolean,
    signal: AbortSignal | undefined,
  ): Promise<RequestedRun> {
    const started = await this.#request({ occurrence, attempt }, signal);
    const findRun = ({ record }: Read): JobRun | undefined =>
      runsOf(record).find((run) => parseTimeMs(run.occurrence) === parseTimeMs(occurrence) && run.attempt === attempt);
    const poll = async (): Promise<Read | undefined> => {
      const state = await this.#read({ signal }, occurrence);
      return findRun(state)?.result === 'running' ? pollAgain : state;
    };
    const state = findRun(started)?.result === 'running' ? await this.#poll(poll, signal) : started;
    const run = findRun(state);
    if (run?.result === 'succeeded') return run;
    // An instance that was shutting down has stopped the run. The next attempt is requested, if the time has one left.
    if (run?.error === stoppedText && attempt < (state.scheduled?.attempts ?? 1)) {
      return await this.#runAttempt({ occurrence, attempt: attempt + 1 }, hadSucceeded, signal);
    }
    if (run !== undefined) {
      const outcome = run.result === 'lost' ? 'was lost' : 'failed';
      const message = `${this.#subject} ${outcome} for ${occurrence} on ${formatIdentity(run)}: ${run.error ?? 'its process crashed or was cut off'}`;
      throw new LeaseError('job_failed', message, { cause: run, mayHaveApplied: true });
    }
    // The record has only the last five runs, and this is no longer one. It still shows whether any attempt succeeded.
    // If none had before, that tells whether this one has succeeded or failed. Otherwise its result is unknown.
    if (!hadSucceeded && findStarted({ name: occurrence }, state)?.succeeded === true) return { occurrence, attempt };
    const message = `${this.#subject} has run for ${occurrence}, but later runs have replaced its result`;
    throw new LeaseError(hadSucceeded ? 'unknown' : 'job_failed', message, { mayHaveApplied: true });
  }

  /**
   * Repeats `poll`, also through outages, until it has a result. An abort of `signal` only ends the sleeps and the
   * retries. So `poll` is called again after it, and must then reject.
   */
  async #poll(poll: () => Promise<Read | undefined>, signal: AbortSignal | undefined): Promise<Read> {
    const context = this.#context;
    for (let polls = 0; ; polls++) {
      const state = await withAnySignal([signal, context.closed], (either) =>
        retryOutages(context, { subject: this.#subject, signal: either }, poll),
      );
      if (state !== undefined) return state;
      await this.#sleep(polls, signal);
    }
  }

  async #sleep(polls: number, signal: AbortSignal | undefined): Promise<void> {
    const { clock, closed } = this.#context;
    const delayMs = Math.min(pollMsMax, pollDelayMs(clock, polls));
    await withAnySignal([signal, closed], (either) => sleep(clock, delayMs, either));
  }
}

const forceAdvice = 'to run it anyway, use force';

function describeNoInstance({ scheduled, record }: Read): string {
  const onceAdvice = 'run a job of "once" by calling it with the time as its occurrence, and with retry';
  if (scheduled !== undefined) return `has no instance of a schedule that takes requests; ${onceAdvice}`;
  // Only a period of `every` has the time of its call.
  const ranByCron = record?.period !== undefined && record.period.calledMs === undefined;
  return `has no schedule${ranByCron ? ': it was unscheduled; start an instance with its schedule' : `; ${onceAdvice}`}`;
}

function exists({ record, scheduleRevision }: JobState): boolean {
  return record !== undefined || scheduleRevision !== 0n;
}

/** Returns the request metadata by which a member recognizes a write as an operator's action. */
function declare(act: JobAct): Readonly<Record<string, string>> {
  return { [administrativeKey]: act };
}

/**
 * Returns the schedule's value with these pauses, and with `nextMs` computed again. A pause that has ended is kept only
 * if a scheduled time lies in it, which would otherwise be made up.
 */
function withPauses(state: Read, pauses: readonly Pause[]): ScheduleValue {
  const { scheduled, nowMs } = state;
  const isInForce = (pause: Pause): boolean => activePause([pause], nowMs) !== undefined;
  if (scheduled === undefined) return { ...state, pauses: pauses.filter(isInForce) };
  const cron = storedCron(scheduled);
  // `next` returns a time after its argument, so the `- 1` includes `fromMs` itself.
  const coversTime = ({ fromMs, untilMs }: Pause): boolean => cron.next(fromMs - 1) < (untilMs ?? 0);
  const value = { ...state, pauses: pauses.filter((each) => isInForce(each) || coversTime(each)).slice(-pausesMax) };
  // The schedule stays at the same `afterMs`. This call only computes the fields that depend on the pauses.
  return withPosition(value, cron, scheduled.afterMs, scheduled);
}

checkMethods(JobControl.prototype, [
  'await job.show({ timeout, signal }?)',
  'await job.pause({ for, why, timeout, signal }?)',
  'await job.resume({ timeout, signal }?)',
  'await job.run({ at, force, signal }?)',
  'await job.unschedule({ timeout, signal }?)',
]);
