/**
 * Implements `client.schedule`. Many instances of a program run the same schedule, and none of them leads. What is
 * still to be done is stored in the job's keys, so that any instance can do it. Each repeats these steps (`#step`):
 *
 * 1. Look at its copy of the keys, which watches keep up to date (mirror.ts).
 * 2. Derive from them what the job needs next: a run, a write of its schedule, or nothing yet (plan.ts).
 * 3. Wait for its turn (turns.ts). If another instance is first, the keys change, which ends the wait.
 * 4. Read the keys, because the copy may be late, and do the work if it is still needed (`#work`).
 *
 * Invariants: F14 (a scheduled time runs once), V18 (no scheduled time is lost unnoticed).
 */
import { onAbort } from '../abort.ts';
import { pollDelayMs } from '../backoff.ts';
import { LeaseError } from '../errors.ts';
import { overdueMs } from '../listing/job-status.ts';
import type { JobRun } from '../listing/jobs.ts';
import { Wait, waitToOpen } from '../lock/wait.ts';
import { isTransient, recordRetry } from '../refusals.ts';
import { type Duration, durationMs } from '../values.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { readWithTime } from './cluster-time.ts';
import type { Cron } from './cron.ts';
import { hasExpression, owingCron, resumeAfterMs, withAttempts, withPosition } from './due.ts';
import { isRunOf, runsOf } from './history.ts';
import { JobMirror, type Observation } from './mirror.ts';
import { occurrenceAt } from './occurrences.ts';
import type { Job, ScheduleRequest } from './options.ts';
import { type Position, planNext, type RunPlan, type StorePlan } from './plan.ts';
import { clockPrecisionMs, RecordStore } from './record.ts';
import { isInOwnRun, StartedRun, stoppedText } from './run.ts';
import { ScheduleReporter } from './schedule-reporter.ts';
import { type OnceParts, Starter } from './start.ts';
import { type Standing, Turn } from './turns.ts';

export interface ScheduleParts extends OnceParts {
  readonly watchPool: WatchStreamPool;
}

/** Options of a schedule's `close`. */
export interface CloseOptions {
  /**
   * How long a run may go on before its `signal` aborts; unlimited by default. The run has then failed, and `close`
   * still waits for the job to return.
   */
  readonly grace?: Duration | undefined;
}

type Work = RunPlan | StorePlan;

/** The pause after an error that only an operator can end. */
const stuckMs = 60_000;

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
  #done: Promise<void> | undefined;
  /** The expression in use: this instance's, or a stored one that still has a time to run (see `#locate`). */
  #cron: Cron;
  /** The cluster's time at the first read. */
  #openedMs: number | undefined;
  /** Whether the schedule's key has held this instance's expression at any time since the instance opened. */
  #wasStored = false;
  /** `Position.afterMs` at the last read. The instance resumes there if the schedule's key is deleted or replaced. */
  #sinceMs: number | undefined;
  /**
   * The latest scheduled time that this instance has seen started. A cluster that was restored from a backup may have
   * forgotten that start, and the time must not run again.
   */
  #startedMs = 0;
  /** The cluster's time minus this machine's. */
  #offsetMs = 0;
  /** The work for which this instance is waiting for its turn. */
  #waiting: { readonly id: string; readonly turn: Turn } | undefined;
  /**
   * This instance's last run. The instance whose run was the job's last, and succeeded, goes first among equally busy
   * ones (`Standing.isIncumbent`). One that writes the schedule in `#register` counts as having made the last run.
   */
  #last: { readonly token: bigint | undefined; readonly succeeded: boolean } | undefined;
  /** The latest occurrence that has failed in this instance. */
  #failed: string | undefined;
  /** The consecutive steps that have failed, or lost a race. */
  #polls = 0;

  private constructor(parts: ScheduleParts, request: ScheduleRequest, job: Job<unknown>) {
    this.#parts = parts;
    this.#request = request;
    this.#job = job;
    this.#cron = request.cron;
    this.#store = new RecordStore(parts.context, request.name);
    this.#starter = new Starter(parts, request, this.#store);
    this.#reporter = new ScheduleReporter(request);
    this.#mirror = new JobMirror(parts.watchPool, request.name, this.#stop.signal);
  }

  /** @internal Resolves once the cluster has the expression. */
  static async open(parts: ScheduleParts, request: ScheduleRequest, job: Job<unknown>): Promise<Schedule> {
    const { context } = parts;
    const schedule = new Schedule(parts, request, job);
    const register = (wait: Wait): Promise<void> => wait.retry(() => schedule.#register(wait.signal));
    await Wait.run(context, waitToOpen(context, request), register).catch((error) => {
      throw schedule.#store.explain(request.subject, error);
    });
    schedule.#done = schedule.#loop();
    return schedule;
  }

  /** The next scheduled time, such as `2027-01-05T01:30:00.000Z`, even if the job is paused. */
  get next(): string {
    return occurrenceAt(this.#cron.next(this.#parts.context.clock.wallMs() + this.#offsetMs)).name;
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
      void this.#done?.then(() => timer.cancel());
    }
    if (!isInOwnRun(context, this.#request.name)) await this.#done;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Stores this instance's expression and `attempts`, unless the cluster has them. The stored expression may still have
   * a time to run, which would be lost if it were replaced now. In that case it stays, and a later step replaces it.
   */
  async #register(signal: AbortSignal): Promise<void> {
    const { catchUpMs, attempts } = this.#request;
    for (;;) {
      const { state, cron, afterMs } = await this.#read(signal);
      const isKnown = hasExpression(state.scheduled, cron);
      if (isKnown && state.scheduled?.attempts === attempts) return;
      const value = withAttempts(isKnown ? state : withPosition(state, cron, afterMs, { catchUpMs }), attempts);
      if (await this.#store.writeSchedule(value, state, { signal })) {
        this.#wasStored ||= !isKnown;
        this.#last = { token: state.record?.lastRun.token, succeeded: true };
        return this.#mirror.invalidate();
      }
    }
  }

  /** Takes steps until the schedule is stopped. A lasting error is reported once, and the step is tried again. */
  async #loop(): Promise<void> {
    const { context } = this.#parts;
    const { signal } = this.#stop;
    const unsubscribes = [context.closed, this.#request.options.signal].map((each) =>
      onAbort(each, () => this.#stop.abort()),
    );
    this.#mirror.follow();
    let isStuck = false;
    while (!signal.aborted) {
      try {
        await this.#step();
        isStuck = false;
      } catch (thrown) {
        if (signal.aborted) break;
        const error = this.#store.explain(this.#request.subject, thrown as Error);
        if (isTransient(error)) recordRetry(context, this.#request.subject, error);
        else if (!isStuck) this.#reporter.report(error, { kind: 'stuck' });
        isStuck ||= !isTransient(error);
        await this.#mirror.untilChange(isTransient(error) ? pollDelayMs(context.clock, this.#polls++) : stuckMs);
        this.#mirror.invalidate();
      }
    }
    for (const unsubscribe of unsubscribes) unsubscribe();
  }

  /** Waits for the next thing that the job needs, or does it. A change of the job's keys ends any wait. */
  async #step(): Promise<void> {
    const position = this.#locateFromCopy() ?? (await this.#read(this.#stop.signal));
    const plan = planNext(position, this.#request);
    if (plan.type === 'locked') return await this.#mirror.untilUnlocked(position);
    if (plan.type === 'idle') {
      [this.#waiting, this.#polls] = [undefined, 0];
      return await this.#mirror.untilChange(plan.untilMs - position.nowMs);
    }
    const turn = this.#turnFor(plan, position);
    const validMs = plan.type === 'run' ? plan.untilMs - position.nowMs : Number.POSITIVE_INFINITY;
    let hasLostRace = false;
    const work = async (): Promise<void> => {
      hasLostRace = !(await this.#work(idOf(plan)));
    };
    await this.#mirror.untilChange(validMs, (signal) => turn.take(signal, work));
    // The winner's write may not have reached the copy yet, and the next step would then try the same work at once.
    if (hasLostRace) await this.#mirror.untilChange(pollDelayMs(this.#parts.context.clock, this.#polls++));
  }

  /** Any change of the keys begins a new step. The wait for the same work then continues, instead of starting again. */
  #turnFor(plan: Work, position: Position): Turn {
    const id = idOf(plan);
    if (this.#waiting?.id !== id) {
      const { context, load } = this.#parts;
      this.#waiting = { id, turn: new Turn(context.clock, load, this.#standing(plan, position)) };
    }
    return this.#waiting.turn;
  }

  /** Does the work if a read confirms it. Resolves to false if another instance was quicker to write. */
  async #work(id: string): Promise<boolean> {
    const { signal } = this.#stop;
    const position = await this.#read(signal);
    const plan = planNext(position, this.#request);
    if (plan.type === 'idle' || plan.type === 'locked' || idOf(plan) !== id) return true;
    this.#reportVanishing(plan, position);
    const isDone =
      plan.type === 'run'
        ? await this.#run(plan, position)
        : await this.#store.writeSchedule(plan.value, position.state, { signal });
    if (isDone) {
      this.#polls = 0;
      this.#mirror.invalidate();
    }
    return isDone;
  }

  /**
   * Returns the position according to the copy of the keys, or undefined if the keys must be read. If the job seems to
   * have run a time that is well in the future, some clock is wrong. Only a read compares the clocks, so the result is
   * then undefined too.
   */
  #locateFromCopy(): Position | undefined {
    const observation = this.#mirror.observe();
    const position = observation && this.#locate(observation);
    return position && position.afterMs <= position.nowMs + overdueMs ? position : undefined;
  }

  /** Reads the keys and the cluster's time. */
  async #read(signal: AbortSignal): Promise<Position> {
    const { context } = this.#parts;
    const { subject } = this.#request;
    const observation = await this.#mirror.refresh(async () => {
      const read = {
        context,
        store: this.#store,
        subject,
        lastOffsetMs: this.#offsetMs,
        agreementMs: clockPrecisionMs,
      };
      const { state, offsetMs } = await readWithTime(read, { signal });
      this.#offsetMs = offsetMs;
      return { state, nowMs: context.clock.wallMs() + offsetMs };
    });
    const position = this.#locate(observation);
    if (position.cron === this.#request.cron) this.#sinceMs = position.afterMs;
    return position;
  }

  /**
   * Works out which expression applies, and after which time it continues. The keys alone may not say, because they can
   * be deleted or restored from a backup. So this also notes what the instance has seen, and continues from there.
   */
  #locate({ state, nowMs }: Observation): Position {
    const own = this.#request.cron;
    this.#openedMs ??= nowMs;
    this.#wasStored ||= hasExpression(state.scheduled, own);
    // A start far in the future came from a wrong clock. Remembered, it would keep the job from running until then.
    const startedMs = state.record?.period?.startMs ?? 0;
    if (startedMs <= nowMs + overdueMs) this.#startedMs = Math.max(this.#startedMs, startedMs);
    // After a deploy that changes the expression, the stored one applies while it has a time to run (see `owingCron`).
    const owing = this.#wasStored ? undefined : owingCron(own, state, Math.min(nowMs, this.#openedMs), nowMs);
    const cron = owing ?? own;
    const sinceMs = Math.min(nowMs, this.#sinceMs ?? this.#openedMs);
    const afterMs = resumeAfterMs(cron, state, { sinceMs, nowMs, seenMs: Math.min(nowMs, this.#startedMs) });
    this.#cron = cron;
    return { state, nowMs, cron, afterMs, wasStored: this.#wasStored, isOwnStart: this.#starter.isOwnStart(state) };
  }

  /** Returns what decides how long this instance lets the others go first. */
  #standing(plan: Work, { state, cron, nowMs, isOwnStart }: Position): Standing {
    const nextMs = cron.next(nowMs);
    const intervalMs = cron.next(nextMs) - nextMs;
    const isIncumbent = this.#last?.succeeded === true && this.#last.token === state.record?.lastRun.token;
    const runs = runsOf(state.record);
    // Failures of the job do not count for a write, or for a start that this instance has recorded but not run yet.
    if (plan.type === 'store' || (isOwnStart && isRunOf(runs[0] as JobRun, plan.occurrence))) {
      return { intervalMs, delayMs: 0, isIncumbent: isIncumbent || isOwnStart, failures: 0, hasFailedJob: false };
    }
    // After a crash, or with a full disk, another process on the same host is likely to fail as well.
    const { host, pid } = this.#parts.locks.identify({});
    const failedHere = (run: JobRun): boolean =>
      run.host === host && run.result !== 'succeeded' && isRunOf(run, plan.occurrence);
    // An instance waits longer for an occurrence that has failed on its host (1), and longest if it failed itself (2).
    const failures = this.#failed === plan.occurrence.name ? 2 : Number(runs.some(failedHere));
    // A process in a crash loop has a new ID each time, so a lost run on this host counts as its own.
    const own = runs.find((run) => run.host === host && (run.pid === pid || run.result === 'lost'));
    const hasFailedJob = own !== undefined && own.result !== 'succeeded';
    return { intervalMs, delayMs: plan.delayMs, isIncumbent, failures, hasFailedJob };
  }

  /** Resolves to whether it has started the run. */
  async #run({ occurrence, attempt, value }: RunPlan, { state, cron }: Position): Promise<boolean> {
    const request = { state, occurrence, attempt, cron, value, offsetMs: this.#offsetMs };
    const started = await this.#starter.start(request, () => ({ signal: this.#stop.signal }));
    if (started === undefined) return false;
    const { context, load } = this.#parts;
    const run = new StartedRun(context, this.#request, this.#store, started);
    const [outcome] = await Promise.allSettled([run.run(this.#job, this.#stopRun.signal)]);
    this.#last = { token: started.held.token, succeeded: outcome.status === 'fulfilled' };
    if (outcome.status === 'fulfilled') load.failed = undefined;
    else {
      load.failed = { count: (load.failed?.count ?? 0) + 1, atMs: context.clock.monotonicMs() };
      this.#failed = occurrence.name;
      this.#reporter.report(outcome.reason, { kind: 'failed', occurrence: occurrence.name, attempt });
    }
    return true;
  }

  /**
   * Reports the missed times, or the lost run, that the plan's write will move past. No instance looks at them after
   * that write, and its response may be lost or the process may crash. So they are reported before it, and two
   * instances that race can both report them.
   */
  #reportVanishing(plan: Work, { state }: Position): void {
    const last = state.record?.lastRun;
    // A run that has recorded a duration has reported its own loss, and so has this instance's last one.
    const isLost = last?.result === 'lost' && last.duration === undefined && last.token !== this.#last?.token;
    if (plan.type === 'store' && plan.missed !== undefined) this.#reporter.reportMissed(plan.missed);
    else if (plan.type === 'run' && isLost && !isRunOf(last, plan.occurrence)) this.#reporter.reportLost(last);
  }
}

/** Identifies a piece of work across reads. */
function idOf(plan: Work): string {
  return plan.type === 'run' ? `${plan.occurrence.name} ${plan.attempt}` : 'store';
}
