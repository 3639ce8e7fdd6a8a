/**
 * Implements `client.job`, with which an operator sees and controls a job from any process. It runs nothing itself, and
 * acts through the job's schedule key (../listing/jobs.ts describes the keys). Every start of a run requires that key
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
import { invalidArgument, LeaseError } from '../errors.ts';
import { labelLengthMax } from '../listing/identity.ts';
import { activePause } from '../listing/job-status.ts';
import { noSchedule, type Pause, type ScheduleValue } from '../listing/jobs.ts';
import type { TimeOrLength } from '../times.ts';
import type { CallSettings } from '../transport/calls.ts';
import { type Duration, durationMs } from '../values.ts';
import { ControlledJob, exists, iso, operatorMetadata, type Read } from './controlled-job.ts';
import { type JobDetails, summarize } from './details.ts';
import { withPosition } from './due.ts';
import { archivedRepeats, type FailureLimits, listFailures } from './failures.ts';
import { lastAttempt, stateOf, storedCron } from './history.ts';
import { combine } from './job-keys.ts';
import { type RequestedRun, requestRun } from './requested-run.ts';
import { chooseTimeMs, forceAdvice } from './requested-time.ts';
import { decideStart } from './start-rule.ts';

/** Options of a job's `pause`. */
export interface PauseOptions extends CallSettings {
  /** How long the pause lasts; by default until `resume`. Only `Infinity` removes the end of a pause in force. */
  readonly for?: Duration | undefined;
  /** Text that `show` returns. Cut to 200 characters. */
  readonly why?: string | undefined;
}

/** Options of a job's `run`. */
export interface RunOptions {
  /** A past time of the job's expression, with its offset, such as `'2027-01-07 03:30+01'`; by default the latest. */
  readonly at?: string | Date | undefined;
  /** Runs it even if it has succeeded or may have, or is no time of the expression. */
  readonly force?: boolean | undefined;
  /** Ends the wait, and withdraws the request. A run that has started goes on. */
  readonly signal?: AbortSignal | undefined;
}

/** Ended pauses add up while no instance runs that would remove them. Only this many of the latest are kept. */
const pausesMax = 20;
export const shownFailuresMax = 100;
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
    const failures = await this.#listFailures(state, { countMax: shownFailuresMax }, settings);
    const forgottenMs = state.record?.past?.forgottenMs;
    const forgotten = forgottenMs === undefined ? undefined : iso(forgottenMs);
    return { ...summarize(this.#job.infoOf(state), state.nowMs), failures, forgotten };
  }

  /**
   * @internal For `leasectl job run --failed`. Returns all failed times from `since` on, latest first. If the record
   * does not reach back that far, `forgotten` is the last time whose result it lacks.
   */
  async failuresSince(
    since: TimeOrLength,
    settings: CallSettings,
  ): Promise<{ readonly failures: readonly string[]; readonly forgotten: string | undefined }> {
    const state = await this.#job.read(settings);
    const sinceMs = since.kind === 'time' ? since.timeMs : state.nowMs - since.lengthMs;
    if (sinceMs > state.nowMs) {
      throw invalidArgument(`${iso(sinceMs)} lies in the future; it is now ${iso(state.nowMs)}`);
    }
    const forgottenMs = state.record?.past?.forgottenMs;
    const forgotten = forgottenMs !== undefined && forgottenMs >= sinceMs ? iso(forgottenMs) : undefined;
    return { failures: await this.#listFailures(state, { sinceMs }, settings), forgotten };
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
        'the length of a pause must be above 0 and below 300 years; omit it for a pause without an end',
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
    const attempt = this.#chooseAttempt(state, occurrence, force);
    const hadSucceeded = stateOf({ name: occurrence }, state) === 'succeeded';
    return await requestRun(this.#job, { occurrence, attempt, hadSucceeded }, signal);
  }

  /**
   * Removes the job from the list, with its schedule and pause, and resolves to whether it was there. The record of its
   * runs is kept, so that none is repeated if the job returns. First close the schedule on every instance: one that
   * still has it stores it again at once.
   */
  async unschedule(settings: CallSettings = {}): Promise<boolean> {
    const { store } = this.#job;
    for (let polls = 0; ; polls++) {
      const state = await this.#job.read(settings);
      const { record, scheduleRevision, modRevision } = state;
      const isGone = scheduleRevision === 0n && (record === undefined || this.#job.infoOf(state).isRemoved);
      // After the first poll, a write of this call may have been applied although it seemed to fail.
      if (isGone) return polls > 0;
      // A run in progress could not record its result if the record changed.
      const marksRecord = record !== undefined && record.lastRun.result !== 'running';
      const mark = marksRecord ? [store.keys.recordChange({ ...record, isRemoved: true }, modRevision)] : [];
      const change = combine(store.keys.scheduleChange(noSchedule, state), ...mark);
      const result = await store.write(change, 'schedule', settings, { metadata: operatorMetadata('unschedule') });
      if ('revision' in result) return true;
      await this.#job.sleepUnlessAborted(polls, settings.signal);
    }
  }

  /** Asks the start rule whether an instance would make the run. A refusal has the rule's reason as its `cause`. */
  #chooseAttempt(state: Read, name: string, force: boolean): number {
    const [{ subject }, { nowMs }, occurrence] = [this.#job, state, { name }];
    const requester = { type: 'operator', force } as const;
    const request = { subject, requester, occurrence, timing: { type: 'named' }, nowMs, isOwnStart: false } as const;
    const decision = decideStart(state, request);
    if (decision.type === 'start') return decision.attempt;
    const { reason, mayStartLater } = decision;
    // Two operators, or one who repeats the command, wait for the same attempt.
    if (mayStartLater) return lastAttempt(occurrence, state) + (reason === 'running' ? 0 : 1);
    const fact = reason === 'succeeded' ? 'has already succeeded' : 'may have run, but its record no longer tells,';
    const { failed } = summarize(this.#job.infoOf(state), nowMs);
    const other = failed === undefined || failed === name ? '' : ` (the time that has failed is ${failed})`;
    throw new LeaseError('invalid_argument', `${subject} ${fact} for ${name}${other}; ${forceAdvice}`, {
      cause: reason,
    });
  }

  async #listFailures({ record }: Read, limits: FailureLimits, settings: CallSettings): Promise<readonly string[]> {
    if (record === undefined) return [];
    const names = archivedRepeats(record);
    return listFailures(
      record,
      names === undefined ? [] : await this.#job.store.readArchive(...names, settings),
      limits,
    );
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
