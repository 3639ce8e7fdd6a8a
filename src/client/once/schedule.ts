/**
 * Implements `client.schedule`. Each instance follows the job's keys (mirror.ts), and derives from them what is to be
 * done (plan.ts). It waits for its turn (turns.ts), reads the keys, and does it if it is still to be done.
 * Invariants: F14 (a scheduled time runs once), V18 (no scheduled time is lost unnoticed).
 */
import { inspect } from 'node:util';
import { onAbort } from '../abort.ts';
import { pollDelayMs } from '../backoff.ts';
import { LeaseError } from '../errors.ts';
import { formatIdentity } from '../listing/identity.ts';
import { formatMissed, overdueMs } from '../listing/job-status.ts';
import type { JobRun, MissedTimes } from '../listing/jobs.ts';
import { Wait, waitToOpen } from '../lock/wait.ts';
import { isTransient, recordRetry } from '../refusals.ts';
import { type Duration, durationMs } from '../values.ts';
import { warn } from '../warnings.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { readWithTime } from './cluster-time.ts';
import type { Cron } from './cron.ts';
import { hasExpression, owingCron, resumeAfterMs, withAttempts, withPosition } from './due.ts';
import { isRunOf, runsOf } from './history.ts';
import { JobMirror, type Observation } from './mirror.ts';
import { occurrenceAt } from './occurrences.ts';
import type { Job, ScheduleFailure, ScheduleRequest } from './options.ts';
import { type Position, planNext, type RunPlan, type StorePlan } from './plan.ts';
import { clockPrecisionMs, RecordStore } from './record.ts';
import { isInOwnRun, StartedRun, stoppedText } from './run.ts';
import { type OnceContext, Starter } from './start.ts';
import { type Standing, Turn } from './turns.ts';

export interface ScheduleContext extends OnceContext {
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
  readonly #context: ScheduleContext;
  readonly #request: ScheduleRequest;
  readonly #job: Job<unknown>;
  readonly #store: RecordStore;
  readonly #starter: Starter;
  readonly #stop = new AbortController();
  readonly #stopRun = new AbortController();
  readonly #mirror: JobMirror;
  #done: Promise<void> | undefined;
  /** The expression by which it waits now. */
  #cron: Cron;
  /** The cluster's time at the first read. */
  #openedMs: number | undefined;
  /** Whether the cluster has had this instance's expression. */
  #wasStored = false;
  /** `afterMs` at the last read. The instance resumes there if the schedule's key is deleted or replaced. */
  #sinceMs: number | undefined;
  /** The latest time whose start it has seen. A cluster that was restored from a backup may have forgotten that. */
  #startedMs = 0;
  #offsetMs = 0;
  /** The work for which it is waiting. */
  #waiting: { readonly id: string; readonly turn: Turn } | undefined;
  /** Its last run. An instance that has stored the expression first counts as having made the run before that. */
  #last: { readonly token: bigint | undefined; readonly succeeded: boolean } | undefined;
  /** The latest occurrence that has failed here. */
  #failed: string | undefined;
  /** What it has reported last before a write, which it may have to repeat. */
  #reported: string | undefined;
  /** The consecutive steps that have failed, or lost a race. */
  #polls = 0;

  private constructor(context: ScheduleContext, request: ScheduleRequest, job: Job<unknown>) {
    this.#context = context;
    this.#request = request;
    this.#job = job;
    this.#cron = request.cron;
    this.#store = new RecordStore(context.core, request.name);
    this.#starter = new Starter(context, request, this.#store);
    this.#mirror = new JobMirror(context.watchPool, request.name, this.#stop.signal);
  }

  /** @internal Resolves once the cluster has the expression. */
  static async open(context: ScheduleContext, request: ScheduleRequest, job: Job<unknown>): Promise<Schedule> {
    const { core } = context;
    const schedule = new Schedule(context, request, job);
    const register = (wait: Wait): Promise<void> => wait.retry(() => schedule.#register(wait.signal));
    await Wait.run(core, waitToOpen(core, request), register).catch((error) => {
      throw schedule.#store.explain(request.subject, error);
    });
    schedule.#done = schedule.#loop();
    return schedule;
  }

  /** The next scheduled time, such as `2027-01-05T01:30:00.000Z`, even if the job is paused. */
  get next(): string {
    return occurrenceAt(this.#cron.next(this.#context.core.clock.wallMs() + this.#offsetMs)).name;
  }

  /**
   * Stops this instance's schedule, and waits for its run, if any; called from that run, it does not wait. The cluster
   * still expects the job to run. Rejects only if `grace` is not a duration.
   * @example
   * await job.close({ grace: '20s' });
   */
  async close(options?: CloseOptions): Promise<void> {
    const { core } = this.#context;
    const grace = options?.grace ?? Number.POSITIVE_INFINITY;
    const graceMs = grace === Number.POSITIVE_INFINITY ? undefined : durationMs(grace, 'grace');
    this.#stop.abort();
    if (graceMs !== undefined) {
      const reason = new LeaseError('closed', stoppedText);
      const timer = core.clock.after(graceMs, () => this.#stopRun.abort(reason));
      void this.#done?.then(() => timer.cancel());
    }
    if (!isInOwnRun(core, this.#request.name)) await this.#done;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Leaves a stored expression in place until the times that it owes have run. */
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

  async #loop(): Promise<void> {
    const { core } = this.#context;
    const { signal } = this.#stop;
    const unsubscribes = [core.closed, this.#request.options.signal].map((each) =>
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
        if (isTransient(error)) recordRetry(core, this.#request.subject, error);
        else if (!isStuck) this.#report(error, { kind: 'stuck' });
        isStuck ||= !isTransient(error);
        await this.#mirror.untilChange(isTransient(error) ? pollDelayMs(core.clock, this.#polls++) : stuckMs);
        this.#mirror.invalidate();
      }
    }
    for (const unsubscribe of unsubscribes) unsubscribe();
  }

  /** Waits for the next thing that the job needs, or does it. */
  async #step(): Promise<void> {
    const position = this.#observe() ?? (await this.#read(this.#stop.signal));
    const plan = planNext(position, this.#request);
    if (plan.type === 'locked') return await this.#mirror.untilUnlocked(position);
    if (plan.type === 'idle') {
      [this.#waiting, this.#polls] = [undefined, 0];
      return await this.#mirror.untilChange(plan.untilMs - position.nowMs);
    }
    const id = idOf(plan);
    if (this.#waiting?.id !== id) {
      const { core, load } = this.#context;
      this.#waiting = { id, turn: new Turn(core.clock, load, this.#standing(plan, position)) };
    }
    const { turn } = this.#waiting;
    const validMs = plan.type === 'run' ? plan.untilMs - position.nowMs : Number.POSITIVE_INFINITY;
    let hasLost = false;
    await this.#mirror.untilChange(validMs, (signal) =>
      turn.take(signal, async () => {
        hasLost = !(await this.#work(id));
      }),
    );
    if (hasLost) await this.#mirror.untilChange(pollDelayMs(this.#context.core.clock, this.#polls++));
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

  /** Undefined if the keys must be read. A position in the future needs a read, which checks the clocks. */
  #observe(): Position | undefined {
    const observation = this.#mirror.observe();
    const position = observation && this.#locate(observation);
    return position && position.afterMs <= position.nowMs + overdueMs ? position : undefined;
  }

  async #read(signal: AbortSignal): Promise<Position> {
    const { core } = this.#context;
    const { subject } = this.#request;
    const observation = await this.#mirror.refresh(async () => {
      const read = { core, store: this.#store, subject, lastOffsetMs: this.#offsetMs, agreementMs: clockPrecisionMs };
      const { state, offsetMs } = await readWithTime(read, { signal });
      this.#offsetMs = offsetMs;
      return { state, nowMs: core.clock.wallMs() + offsetMs };
    });
    const position = this.#locate(observation);
    if (position.cron === this.#request.cron) this.#sinceMs = position.afterMs;
    return position;
  }

  #locate({ state, nowMs }: Observation): Position {
    const own = this.#request.cron;
    this.#openedMs ??= nowMs;
    this.#wasStored ||= hasExpression(state.scheduled, own);
    const startedMs = state.record?.period?.startMs ?? 0;
    if (startedMs <= nowMs + overdueMs) this.#startedMs = Math.max(this.#startedMs, startedMs);
    const owing = this.#wasStored ? undefined : owingCron(own, state, Math.min(nowMs, this.#openedMs), nowMs);
    const cron = owing ?? own;
    const sinceMs = Math.min(nowMs, this.#sinceMs ?? this.#openedMs);
    const afterMs = resumeAfterMs(cron, state, { sinceMs, nowMs, seenMs: Math.min(nowMs, this.#startedMs) });
    this.#cron = cron;
    return { state, nowMs, cron, afterMs, wasStored: this.#wasStored, isOwnStart: this.#starter.isOwnStart(state) };
  }

  #standing(plan: Work, { state, cron, nowMs, isOwnStart }: Position): Standing {
    const nextMs = cron.next(nowMs);
    const intervalMs = cron.next(nextMs) - nextMs;
    const isIncumbent = this.#last?.succeeded === true && this.#last.token === state.record?.lastRun.token;
    const runs = runsOf(state.record);
    if (plan.type === 'store' || (isOwnStart && isRunOf(runs[0] as JobRun, plan.occurrence))) {
      return { intervalMs, delayMs: 0, isIncumbent: isIncumbent || isOwnStart, failures: 0, hasFailedJob: false };
    }
    // After a crash, or with a full disk, another process on the same host is likely to fail as well.
    const { host, pid } = this.#context.locks.identify({});
    const failedHere = (run: JobRun): boolean =>
      run.host === host && run.result !== 'succeeded' && isRunOf(run, plan.occurrence);
    const failures = this.#failed === plan.occurrence.name ? 2 : Number(runs.some(failedHere));
    const own = runs.find((run) => run.host === host && (run.pid === pid || run.result === 'lost'));
    const hasFailedJob = own !== undefined && own.result !== 'succeeded';
    return { intervalMs, delayMs: plan.delayMs, isIncumbent, failures, hasFailedJob };
  }

  /** Resolves to whether it has started the run. */
  async #run({ occurrence, attempt, value }: RunPlan, { state, cron }: Position): Promise<boolean> {
    const request = { state, occurrence, attempt, cron, value, offsetMs: this.#offsetMs };
    const started = await this.#starter.start(request, () => ({ signal: this.#stop.signal }));
    if (started === undefined) return false;
    const { core, load } = this.#context;
    const run = new StartedRun(core, this.#request, this.#store, started);
    const [outcome] = await Promise.allSettled([run.run(this.#job, this.#stopRun.signal)]);
    this.#last = { token: started.held.token, succeeded: outcome.status === 'fulfilled' };
    if (outcome.status === 'fulfilled') load.failed = undefined;
    else {
      load.failed = { count: (load.failed?.count ?? 0) + 1, atMs: core.clock.monotonicMs() };
      this.#failed = occurrence.name;
      this.#report(outcome.reason, { kind: 'failed', occurrence: occurrence.name, attempt });
    }
    return true;
  }

  /**
   * After this write, no instance will look at the times that it passes. Its response may be lost, or the process may
   * crash, so they are reported before it. A race can therefore report one twice.
   */
  #reportVanishing(plan: Work, { state }: Position): void {
    const last = state.record?.lastRun;
    // A run that has recorded a duration has reported its own loss, and so has this instance's last one.
    const isLost = last?.result === 'lost' && last.duration === undefined && last.token !== this.#last?.token;
    if (plan.type === 'store' && plan.missed !== undefined) this.#reportMissed(plan.missed);
    else if (plan.type === 'run' && isLost && !isRunOf(last, plan.occurrence)) this.#reportLost(last);
  }

  #reportMissed(missed: MissedTimes): void {
    const cause = missed.isUnknown
      ? 'the cluster was recovered from older data; find out, and use "leasectl job run" if need be'
      : 'no instance was able to use the cluster, or an earlier run had not ended; to make up such runs, give a longer catchUp';
    const error = new LeaseError('timeout', `${this.#request.subject} ${formatMissed(missed)}: ${cause}`);
    this.#reportOnce(error, {
      kind: missed.isUnknown ? 'unknown' : 'missed',
      occurrence: occurrenceAt(missed.toMs).name,
    });
  }

  #reportLost(run: JobRun): void {
    const message = `the run on ${formatIdentity(run)} was lost: its process crashed or was cut off, perhaps before the job began`;
    const error = new LeaseError('lease_lost', message, { mayHaveApplied: true });
    this.#reportOnce(error, { kind: 'failed', occurrence: run.occurrence, attempt: run.attempt });
  }

  #reportOnce(error: LeaseError, failure: ScheduleFailure): void {
    const report = JSON.stringify(failure);
    if (report !== this.#reported) this.#report(error, failure);
    this.#reported = report;
  }

  #report(error: unknown, failure: ScheduleFailure): void {
    const { subject, attempts, options } = this.#request;
    const warnOfFailure = (): void => {
      if (failure.kind === 'failed') {
        const attempt = `attempt ${failure.attempt} of ${Math.max(attempts, failure.attempt)}`;
        warn(`${subject} failed for ${failure.occurrence}, ${attempt}`, inspect(error));
      } else warn((error as Error).message);
    };
    Promise.try(options.onError ?? warnOfFailure, error, failure).catch((thrown) => {
      warnOfFailure();
      warn(`the onError of ${subject} has thrown`, inspect(thrown));
    });
  }
}

function idOf(plan: Work): string {
  return plan.type === 'run' ? `${plan.occurrence.name} ${plan.attempt}` : 'store';
}
