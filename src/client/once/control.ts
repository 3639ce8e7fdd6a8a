/**
 * Implements `client.job`, with which an operator sees and controls a job from any process. It runs nothing itself, and
 * only writes to the job's schedule key (../listing/jobs.ts describes the keys). Every start of a run requires that key
 * to be unchanged since it was read, so no run overlooks such a write.
 *
 * A *pause* is an interval in which no scheduled time runs. It stays in the key after its end, until the schedule has
 * moved past it, so that its times are not made up. `run` chooses a time (requested-time.ts), and asks the processes
 * that have the schedule to run it (requested-run.ts).
 *
 * Invariants: F17 (a pause holds, and a requested run has its true result).
 */
import type { JobAct } from '../../proto/administrative.ts';
import { checkMethods } from '../arguments/check.ts';
import type { ClientContext } from '../context.ts';
import { invalidArgument } from '../errors.ts';
import { labelLengthMax } from '../listing/identity.ts';
import { activePause, type JobStatus } from '../listing/job-status.ts';
import type { JobRun, Pause, ScheduleValue } from '../listing/jobs.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, durationMs } from '../values.ts';
import { ControlledJob, exists, iso, operatorMetadata, type Read } from './controlled-job.ts';
import { withPosition } from './due.ts';
import { lastAttempt, runsOf, stateOf, storedCron } from './history.ts';
import { type RequestedRun, requestRun } from './requested-run.ts';
import { chooseTimeMs, forceAdvice } from './requested-time.ts';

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

/** Ended pauses add up while no instance runs that would remove them. Only this many of the latest are kept. */
const pausesMax = 20;
/** About 300 years. */
const pauseMsMax = 1e13;

/** A job of `client.schedule` or `client.once`, wherever it runs. Created by `client.job`. */
export class JobControl {
  readonly #job: ControlledJob;
  readonly #caller: string;

  /** @internal `caller` identifies this process. */
  constructor(context: ClientContext, name: string, caller: string) {
    this.#job = new ControlledJob(context, name);
    this.#caller = caller;
  }

  /** Returns the job's state and last runs, or undefined if the cluster does not know it. */
  async show(settings: CallSettings = {}): Promise<JobDetails | undefined> {
    const state = await this.#job.read(settings);
    if (!exists(state)) return undefined;
    const { scheduled, nowMs } = state;
    const pause = activePause(state.pauses, nowMs);
    const missed = scheduled?.missed;
    const until = pause?.untilMs === undefined ? undefined : iso(pause.untilMs);
    return {
      ...this.#job.statusOf(state),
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
        throw invalidArgument(`${this.#job.subject} is already paused until ${iso(active.untilMs)}; ${remedy}`);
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
      return active && pauses.map((each) => (each === active ? { ...active, untilMs: nowMs, isResumed: true } : each));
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
    const existing = await this.#job.readExisting({ signal });
    const occurrence = iso(chooseTimeMs(this.#job.subject, existing, options));
    // The result of an old time may be in the job's archive, which only a read for that occurrence includes.
    const state = await this.#job.read({ signal }, occurrence);
    const outcome = stateOf({ name: occurrence }, state);
    if (!force && (outcome === 'succeeded' || outcome === 'unknown')) {
      const fact = outcome === 'succeeded' ? 'has already succeeded' : 'may have run, but its record no longer tells,';
      const { failed } = this.#job.statusOf(state);
      const other = failed === undefined || failed === occurrence ? '' : ` (the time that has failed is ${failed})`;
      throw invalidArgument(`${this.#job.subject} ${fact} for ${occurrence}${other}; ${forceAdvice}`);
    }
    // Two operators, or one who repeats the command, wait for the same attempt.
    const attempt = lastAttempt({ name: occurrence }, state) + (outcome === 'running' ? 0 : 1);
    return await requestRun(this.#job, { occurrence, attempt, hadSucceeded: outcome === 'succeeded' }, signal);
  }

  /**
   * Removes the job's schedule and pause, so that the cluster no longer expects it, and resolves to whether it had any.
   * Its runs are kept. Close the schedule on every instance: one that still has it stores it again.
   */
  async unschedule(settings: CallSettings = {}): Promise<boolean> {
    return await this.#job.store.deleteSchedule(settings, operatorMetadata('unschedule'));
  }

  /** Resolves to false if `change` returns undefined. */
  async #changePauses(
    act: JobAct,
    settings: CallSettings,
    change: (state: Read) => readonly Pause[] | undefined,
  ): Promise<boolean> {
    for (let polls = 0; ; polls++) {
      const state = await this.#job.readExisting(settings);
      const pauses = change(state);
      if (pauses === undefined) return false;
      const value = withPauses(state, pauses);
      if (await this.#job.store.writeSchedule(value, state, settings, operatorMetadata(act))) return true;
      await this.#job.sleepUnlessAborted(polls, settings.signal);
    }
  }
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
  const coversTime = ({ fromMs, untilMs }: Pause): boolean => untilMs !== undefined && cron.next(fromMs - 1) < untilMs;
  const value = { ...state, pauses: pauses.filter((each) => isInForce(each) || coversTime(each)).slice(-pausesMax) };
  // Given the schedule's own `afterMs` and settings, this only computes the fields that depend on the pauses.
  return withPosition(value, cron, scheduled.afterMs, scheduled);
}

checkMethods(JobControl.prototype, [
  'await job.show({ timeout, signal }?)',
  'await job.pause({ for, why, timeout, signal }?)',
  'await job.resume({ timeout, signal }?)',
  'await job.run({ at, force, signal }?)',
  'await job.unschedule({ timeout, signal }?)',
]);
