/**
 * Implements `client.schedule`, which runs a job at the times of a cron expression. Many *instances* of a program run
 * the same schedule, and none of them leads. What is still to be done is stored in the job's keys (../listing/jobs.ts),
 * so that any instance can do it. Each repeats these steps (`#step`):
 *
 * 1. Look at its copy of the keys, which watches keep up to date (mirror.ts), and derive its `Position` (position.ts).
 *    That has the keys (`state`), the cluster's time (`nowMs`), the expression that applies (`cron`), and the time
 *    after which the job continues (`afterMs`).
 * 2. Make a *plan* of what the job needs next (plan.ts). For an hourly job that has run 10:00:
 *
 *        idle     It is 10:30, so there is nothing to do until 11:00.
 *        run      It is 11:00, so that time is to run.
 *        store    It is 13:10, so the schedule's key must first record that 11:00 and 12:00 were missed.
 *        locked   There is *work*, that is, a run or a store, but a run still holds the job's lock.
 *
 * 3. Wait for its *turn* at the work, a short delay that is longer for a busy or failing instance (turns.ts). If
 *    another instance is first, the keys change, which ends the wait.
 * 4. Check the cluster's time, and do the work if it is still needed (`#work`).
 *
 * A run thus takes four calls: the read for step 4, the lock, the start, and the result with the release. The runs of a
 * burst share that read.
 *
 * Invariants: F14 (a scheduled time runs once), V18 (no scheduled time is lost unnoticed).
 */
import { onAbort } from '../abort.ts';
import { pollDelayMs } from '../backoff.ts';
import { LeaseError } from '../errors.ts';
import { overdueMs } from '../listing/job-status.ts';
import { Wait, waitToOpen } from '../lock/wait.ts';
import { isTransient, recordRetry } from '../refusals.ts';
import { type Duration, durationMs } from '../values.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { type RecentTime, readWithTime } from './cluster-time.ts';
import { isRunOf } from './history.ts';
import type { JobWatches } from './job-watches.ts';
import { JobMirror } from './mirror.ts';
import { occurrenceAt } from './occurrences.ts';
import type { Job, ScheduleRequest } from './options.ts';
import { idOf, planNext, planRegistration, type RunPlan, type Work } from './plan.ts';
import { type Position, PositionTracker } from './position.ts';
import { clockPrecisionMs, RecordStore } from './record.ts';
import { isInOwnRun, StartedRun, stoppedText } from './run.ts';
import { ScheduleReporter } from './schedule-reporter.ts';
import { type OnceParts, Starter } from './start.ts';
import { TurnTaker } from './turn-taker.ts';
import type { Place } from './turns.ts';

export interface ScheduleParts extends OnceParts {
  readonly watchPool: WatchStreamPool;
  readonly watches: JobWatches;
  readonly recentTime: RecentTime;
}

/** Options of a schedule's `close`. */
export interface CloseOptions {
  /**
   * How long a run may go on before its `signal` aborts; unlimited by default. The run has then failed, and `close`
   * still waits for the job to return.
   */
  readonly grace?: Duration | undefined;
}

/** The delay before the next step after an error that only an operator can remedy, such as a missing permission. */
const stuckMs = 60_000;
/** The winner of a race for the lock normally records its start within this time. */
const raceMs = 500;

/** `outdated`: the plan has ceased to hold before the work began. `lostRace`: another instance was quicker to write. */
type WorkResult = 'done' | 'outdated' | 'lostRace';

/** A job that runs at the times of a cron expression, until it is closed. Created by `client.schedule`. */
export class Schedule implements AsyncDisposable {
  readonly #parts: ScheduleParts;
  readonly #request: ScheduleRequest;
  readonly #job: Job<unknown>;
  readonly #store: RecordStore;
  readonly #starter: Starter;
  readonly #reporter: ScheduleReporter;
  /** Ends the schedule, but not a run in progress, which `#stopRun` does. */
  readonly #stop = new AbortController();
  readonly #stopRun = new AbortController();
  readonly #mirror: JobMirror;
  readonly #positions: PositionTracker;
  readonly #turns: TurnTaker;
  #loopEnded: Promise<void> | undefined;
  /** The cluster's time minus this machine's. */
  #offsetMs = 0;
  #lastOwnRunToken: bigint | undefined;
  /** The consecutive steps that have failed, or lost a race. */
  #setbacks = 0;

  private constructor(parts: ScheduleParts, request: ScheduleRequest, job: Job<unknown>) {
    this.#parts = parts;
    this.#request = request;
    this.#job = job;
    this.#store = new RecordStore(parts.context, request.name, (key, stored) => this.#mirror.onStored(key, stored));
    this.#starter = new Starter(parts, request, this.#store);
    this.#positions = new PositionTracker(request.cron, this.#starter);
    this.#turns = new TurnTaker(parts);
    this.#reporter = new ScheduleReporter(request);
    this.#mirror = new JobMirror(parts.watchPool, parts.watches, request.name, this.#stop.signal);
  }

  /** @internal Resolves once the cluster has the expression. */
  static async open(parts: ScheduleParts, request: ScheduleRequest, job: Job<unknown>): Promise<Schedule> {
    const { context } = parts;
    const schedule = new Schedule(parts, request, job);
    const register = (wait: Wait): Promise<void> => wait.retry(() => schedule.#register(wait.signal));
    await Wait.run(context, waitToOpen(context, request), register).catch((error) => {
      schedule.#stop.abort();
      throw schedule.#store.explain(request.subject, error);
    });
    schedule.#loopEnded = schedule.#loop();
    return schedule;
  }

  /** The next scheduled time, such as `2027-01-05T01:30:00.000Z`, even if the job is paused. */
  get next(): string {
    return occurrenceAt(this.#positions.cron.next(this.#parts.context.clock.wallMs() + this.#offsetMs)).name;
  }

  /**
   * Stops this instance's schedule, and waits for its run, if any; called from that run, it does not wait. The cluster
   * still expects the job to run. Rejects only if `grace` is not a duration.
   * @example
   * await job.close({ grace: '20s' });
   */
  async close(options?: CloseOptions): Promise<void> {
    const { context } = this.#parts;
    const grace = options?.grace ?? Number.POSITIVE_INFINITY;
    const graceMs = grace === Number.POSITIVE_INFINITY ? undefined : durationMs(grace, 'grace');
    this.#stop.abort();
    if (graceMs !== undefined) {
      const reason = new LeaseError('closed', stoppedText);
      const timer = context.clock.after(graceMs, () => this.#stopRun.abort(reason));
      void this.#loopEnded?.then(() => timer.cancel());
    }
    if (!isInOwnRun(context, this.#request.name)) await this.#loopEnded;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Makes sure that the cluster has the schedule. It tries again if another instance was quicker to write. */
  async #register(signal: AbortSignal): Promise<void> {
    // This may follow a write that has failed, and may have been applied.
    this.#mirror.invalidate();
    for (;;) {
      const position = this.#positionFromCopy() ?? (await this.#read(signal));
      const value = planRegistration(position, this.#request);
      if (value === undefined) return;
      if (await this.#store.writeSchedule(value, position.state, { signal })) {
        this.#positions.onStored(value);
        this.#turns.onRegistered(position.state.record);
        return;
      }
      // The response has brought the other instance's value, unless the key was deleted.
      await this.#mirror.untilExpectedChange(0);
    }
  }

  /** Takes steps until the schedule is stopped. A lasting error is reported once, and the step is tried again. */
  async #loop(): Promise<void> {
    const { context } = this.#parts;
    const { signal } = this.#stop;
    const unsubscribes = [context.closed, this.#request.options.signal].map((each) =>
      onAbort(each, () => this.#stop.abort()),
    );
    let isStuck = false;
    while (!signal.aborted) {
      try {
        await this.#step();
        isStuck = false;
      } catch (thrown) {
        if (signal.aborted) break;
        const error = this.#store.explain(this.#request.subject, thrown as Error);
        if (isTransient(error)) {
          recordRetry(context, this.#request.subject, error);
          await this.#mirror.untilChange(pollDelayMs(context.clock, this.#setbacks++));
        } else {
          if (!isStuck) this.#reporter.report(error, { kind: 'stuck' });
          isStuck = true;
          await this.#mirror.untilChange(stuckMs);
        }
        // A write that has failed may have been applied.
        this.#mirror.invalidate();
      }
    }
    for (const unsubscribe of unsubscribes) unsubscribe();
  }

  /** Waits for the next thing that the job needs, or does it. A change of the job's keys ends any wait. */
  async #step(): Promise<void> {
    const position = this.#positionFromCopy() ?? (await this.#read(this.#stop.signal));
    const plan = planNext(position, this.#request);
    if (plan.type === 'locked' || plan.type === 'idle') this.#turns.forgetTurn();
    if (plan.type === 'locked') return await this.#mirror.untilUnlocked(position);
    if (plan.type === 'idle') {
      this.#setbacks = 0;
      return await this.#mirror.untilChange(plan.untilMs - position.nowMs);
    }
    const result = await this.#workInTurn(plan, position);
    if (result === 'done') this.#setbacks = 0;
    // The winner's write may not have reached the copy yet, and the next step would then try the same work at once.
    if (result === 'lostRace') {
      await this.#mirror.untilExpectedChange(pollDelayMs(this.#parts.context.clock, this.#setbacks++, raceMs));
    }
  }

  /** Waits for this instance's turn and does the work, unless the keys change or the plan expires first. */
  async #workInTurn(plan: Work, position: Position): Promise<WorkResult> {
    // Until it is disposed, the turn counts toward the client's load, which delays the turns of its other schedules.
    using place = this.#turns.enter(plan, position, () => this.#mirror.wake());
    await this.#mirror.untilChange(plan.type === 'run' ? plan.untilMs - position.nowMs : Number.POSITIVE_INFINITY);
    return place.hasTurn ? await this.#work(plan, place) : 'outdated';
  }

  /** Does the work if the job still needs it by the cluster's present time. */
  async #work(intended: Work, place: Place): Promise<WorkResult> {
    const position = await this.#confirmPosition(intended);
    const plan = planNext(position, this.#request);
    if (plan.type === 'idle' || plan.type === 'locked' || idOf(plan) !== idOf(intended)) return 'outdated';
    this.#reportLosses(plan, position);
    // `close` waits for a store. If it were cancelled, it could be applied after an `unschedule` that follows `close`.
    const isDone =
      plan.type === 'run'
        ? await this.#run(plan, place)
        : await this.#store.writeSchedule(plan.value, position.state, {});
    if (isDone) place.endStart('won');
    return isDone ? 'done' : 'lostRace';
  }

  /**
   * The start of a scheduled time needs no read if another has just confirmed the copy's time. Other work does: a late
   * copy would report times as missed that have run, and only a read has the archive's entry for a named occurrence.
   */
  async #confirmPosition(work: Work): Promise<Position> {
    const { signal } = this.#stop;
    if (work.type === 'store') return await this.#read(signal);
    if (work.occurrence.startMs === undefined) return await this.#read(signal, work.occurrence.name);
    const position = this.#positionFromCopy();
    return position !== undefined && this.#parts.recentTime.confirms(position) ? position : await this.#read(signal);
  }

  /** Returns undefined if the keys must be read. */
  #positionFromCopy(): Position | undefined {
    const observation = this.#mirror.observe();
    const position = observation && this.#positions.advance(observation, 'copy');
    // If the job seems to have run a time well in the future, some clock is wrong, and only a read compares the clocks.
    const seemsToHaveRunInFuture = position !== undefined && position.afterMs > position.nowMs + overdueMs;
    return seemsToHaveRunInFuture ? undefined : position;
  }

  async #read(signal: AbortSignal, occurrence?: string): Promise<Position> {
    const { context, recentTime } = this.#parts;
    const { subject } = this.#request;
    const read = { context, store: this.#store, subject, lastOffsetMs: this.#offsetMs, agreementMs: clockPrecisionMs };
    const observation = await this.#mirror.refresh(async () => {
      const { state, offsetMs } = await readWithTime(read, { signal }, occurrence);
      this.#offsetMs = offsetMs;
      return { state, nowMs: context.clock.wallMs() + offsetMs };
    });
    recentTime.record(observation);
    return this.#positions.advance(observation, 'read');
  }

  /** Resolves to false if the job could not start. */
  async #run({ occurrence, start }: RunPlan, place: Place): Promise<boolean> {
    const settings = { signal: this.#stop.signal };
    const offsetMs = Math.round(start.request.nowMs - this.#parts.context.clock.wallMs());
    const started = await this.#starter.start(start, { offsetMs, settings: () => settings });
    if (started === undefined) return false;
    place.endStart('won');
    this.#lastOwnRunToken = started.held.token;
    const run = new StartedRun(this.#parts.context, this.#request, this.#store, started);
    try {
      await run.run(this.#job, this.#stopRun.signal);
      this.#turns.onSucceeded(started.held.token);
    } catch (error) {
      this.#turns.onFailed(occurrence);
      this.#reporter.report(error, { kind: 'failed', occurrence: occurrence.name, attempt: start.attempt });
    }
    return true;
  }

  /**
   * Reports missed times that the plan gives up, or a crashed run that it replaces by a later one. Once the plan is
   * written, no instance looks at them again. If this process then crashed or lost the response, nobody would report
   * them. So they are reported before the write, although two instances that race may then both report them.
   */
  #reportLosses(plan: Work, { state }: Position): void {
    if (plan.type === 'store' && plan.missed !== undefined) this.#reporter.reportMissed(plan.missed);
    const last = state.record?.lastRun;
    if (plan.type !== 'run' || last === undefined) return;
    // A process that has lost its lock but is alive reports that itself, and records the run's duration if it can.
    // So only a lost run without a duration counts as a crash.
    const hasCrashed = last.result === 'lost' && last.duration === undefined;
    const isOwnRun = last.token === this.#lastOwnRunToken;
    const isRetried = isRunOf(last, plan.occurrence);
    if (hasCrashed && !isOwnRun && !isRetried) this.#reporter.reportLost(last);
  }
}
