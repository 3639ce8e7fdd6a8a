/**
 * Implements `client.schedule`. Each instance sleeps until its expression's next time, reads the job's keys, and starts
 * what is due as `once` does. The keys alone say what has run, so an instance can do anything that another has left.
 * Invariants: F14 (a scheduled time runs once), V18 (no scheduled time is lost unnoticed).
 */
import { inspect } from 'node:util';
import { onAbort } from '../abort.ts';
import { backoffMs } from '../backoff.ts';
import { elapsedMs, type Instant, readClocks, sleep } from '../clock.ts';
import { LeaseError } from '../errors.ts';
import { formatMissed, overdueMs } from '../listing/job-status.ts';
import type { ScheduleRecord } from '../listing/jobs.ts';
import { isTransient, recordRetry } from '../refusals.ts';
import { retryOutages } from '../retry-outages.ts';
import { warn } from '../warnings.ts';
import { readWithTime } from './cluster-time.ts';
import { firstUnmissedMs, hasExpression, missedBetween, resumeAfterMs, scheduleRecord } from './due.ts';
import { occurrenceAt } from './occurrences.ts';
import type { Job, ScheduleFailure, ScheduleRequest } from './options.ts';
import { clockPrecisionMs, type JobState, RecordStore } from './record.ts';
import { isInOwnRun, StartedRun } from './run.ts';
import { type OnceContext, Starter } from './start.ts';

/** One read of the job's keys. */
interface Observation {
  readonly state: JobState;
  readonly at: Instant;
  /** The cluster's time at `at`. */
  readonly nowMs: number;
  /** The times of the expression after this one are still to run. */
  readonly afterMs: number;
}

/** An idle schedule reads this often, to notice that its key was deleted or the members' clocks were corrected. */
const idleMsMax = 3_600_000;
/** Timers stop while a machine is suspended, so a wait compares the clocks this often. */
const sleepMsMax = 60_000;
/** Bounds of the interval between reads while another instance runs the job, or the cluster does not respond. */
const pollMsMin = 20;
const pollMsMax = 2_000;
/** Bounds of the delay before another attempt. */
const retryMsMin = 1_000;
const retryMsMax = 300_000;
/** The pause after an error that only an operator can end. */
const stuckMs = 60_000;

/** A job that runs at the times of a cron expression, until it is closed. Created by `client.schedule`. */
export class Schedule implements AsyncDisposable {
  readonly #context: OnceContext;
  readonly #request: ScheduleRequest;
  readonly #job: Job<unknown>;
  readonly #store: RecordStore;
  readonly #starter: Starter;
  readonly #stop = new AbortController();
  #done: Promise<void> | undefined;
  /** `afterMs` at the last read. The instance resumes there if the schedule's key is deleted or replaced. */
  #sinceMs: number | undefined;
  #offsetMs = 0;
  /** When this instance first saw that the run with this token had failed. */
  #failure: { readonly token: bigint; readonly seenMs: number } | undefined;
  /** When to see whether the instances with another expression are gone, and have left theirs in the cluster. */
  #replaceAtMs = 0;
  /** The consecutive steps that had to wait for another instance or for the cluster. */
  #polls = 0;

  private constructor(context: OnceContext, request: ScheduleRequest, job: Job<unknown>) {
    this.#context = context;
    this.#request = request;
    this.#job = job;
    this.#store = new RecordStore(context.core, request.name);
    this.#starter = new Starter(context, request, this.#store);
  }

  /** @internal Resolves once the cluster has the expression. */
  static async open(context: OnceContext, request: ScheduleRequest, job: Job<unknown>): Promise<Schedule> {
    const { core } = context;
    const schedule = new Schedule(context, request, job);
    const shouldRetry = (error: unknown): error is LeaseError => isTransient(error) && core.calls.hasReachedCluster;
    await retryOutages(core, { subject: request.subject, signal: core.closed, shouldRetry }, () =>
      schedule.#register(),
    ).catch((error) => Promise.reject(schedule.#store.explain(request.subject, error)));
    schedule.#done = schedule.#loop();
    return schedule;
  }

  /** The next scheduled time, such as `2027-01-05T01:30:00.000Z`. */
  get next(): string {
    return new Date(this.#request.cron.next(this.#context.core.clock.wallMs() + this.#offsetMs)).toISOString();
  }

  /**
   * Stops this instance's schedule, and waits for its run, if any; called from that run, it does not wait. The cluster
   * still expects the job to run. Never rejects.
   */
  async close(): Promise<void> {
    this.#stop.abort();
    if (!isInOwnRun(this.#context.core, this.#request.name)) await this.#done;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #register(): Promise<void> {
    for (let isStored = false; !isStored;) {
      const { state, afterMs } = await this.#observe();
      isStored = hasExpression(state.scheduled, this.#request.cron) || (await this.#advance(state, afterMs));
    }
  }

  async #loop(): Promise<void> {
    const { core } = this.#context;
    const { signal } = this.#stop;
    const unsubscribe = onAbort(core.closed, () => this.#stop.abort());
    let isStuck = false;
    while (!signal.aborted) {
      let waitMs: number;
      try {
        waitMs = await this.#step();
        isStuck = false;
      } catch (thrown) {
        if (signal.aborted) break;
        const error = this.#store.explain(this.#request.subject, thrown as Error);
        if (isTransient(error)) recordRetry(core, this.#request.subject, error);
        else if (!isStuck) this.#report(error, { kind: 'stuck' });
        isStuck ||= !isTransient(error);
        waitMs = isTransient(error) ? this.#pollMs() : stuckMs;
      }
      const start = readClocks(core.clock);
      for (let leftMs = waitMs; leftMs > 0 && !signal.aborted; leftMs = waitMs - elapsedMs(core.clock, start)) {
        await sleep(core.clock, Math.min(leftMs, sleepMsMax), signal);
      }
    }
    unsubscribe();
  }

  /** Does the next thing that the job needs. Resolves to the time until the next step. */
  async #step(): Promise<number> {
    const { cron, catchUpMs, attempts } = this.#request;
    const observation = await this.#observe();
    const { state, nowMs, afterMs } = observation;
    const { period, lastRun } = state.record ?? {};
    const dueMs = firstUnmissedMs(cron, afterMs, nowMs, catchUpMs);
    const isOwnStart = this.#starter.isOwnStart(state);
    const mayRepeat =
      period?.succeeded === false &&
      (period.attempt < attempts || isOwnStart) &&
      nowMs < Math.max(cron.next(period.startMs), period.startMs + (catchUpMs ?? 0));
    if (state.isLocked && (mayRepeat || dueMs <= nowMs)) return this.#pollMs();
    if (mayRepeat) {
      const delayMs = isOwnStart ? 0 : this.#retryDelayMs(lastRun?.token ?? 0n, period.attempt);
      const untilDueMs = dueMs > nowMs ? dueMs - nowMs : delayMs;
      return delayMs > 0 ? Math.min(delayMs, untilDueMs) : await this.#run(state, period.startMs);
    }
    const missed = missedBetween(cron, afterMs, dueMs);
    if (missed !== undefined) return (await this.#advance(state, missed.toMs, missed)) ? 0 : this.#pollMs();
    if (dueMs <= nowMs) return await this.#run(state, dueMs, scheduleRecord(cron, dueMs, state.scheduled?.missed));
    return await this.#idle(observation, dueMs);
  }

  async #observe(): Promise<Observation> {
    const { cron, subject } = this.#request;
    const { core } = this.#context;
    const read = { core, store: this.#store, subject, lastOffsetMs: this.#offsetMs, agreementMs: clockPrecisionMs };
    const { state, offsetMs } = await readWithTime(read, { signal: this.#stop.signal });
    const at = readClocks(core.clock);
    const nowMs = at.wallMs + offsetMs;
    this.#offsetMs = offsetMs;
    const afterMs = resumeAfterMs(cron, state, Math.min(nowMs, this.#sinceMs ?? nowMs));
    this.#sinceMs = afterMs;
    if (state.scheduled !== undefined && !hasExpression(state.scheduled, cron)) {
      this.#replaceAtMs = state.scheduled.nextMs + overdueMs / 2;
    }
    return { state, at, nowMs, afterMs };
  }

  /** Stores the expression if no live instance has stored another. Resolves to the time until the next step. */
  async #idle({ state, at, nowMs, afterMs }: Observation, dueMs: number): Promise<number> {
    const isAbandoned = !hasExpression(state.scheduled, this.#request.cron) && nowMs >= this.#replaceAtMs;
    if (state.scheduled === undefined || isAbandoned) return (await this.#advance(state, afterMs)) ? 0 : this.#pollMs();
    this.#polls = 0;
    const wakeMs = Math.min(dueMs, nowMs + idleMsMax, this.#replaceAtMs > nowMs ? this.#replaceAtMs : dueMs);
    return wakeMs - nowMs - elapsedMs(this.#context.core.clock, at);
  }

  /** Stores that the times up to `afterMs` are not to run, and reports those that were missed. False after a race. */
  async #advance(state: JobState, afterMs: number, missed?: ScheduleRecord['missed']): Promise<boolean> {
    const { cron, subject } = this.#request;
    const next = scheduleRecord(cron, afterMs, missed ?? state.scheduled?.missed);
    const isStored = await this.#store.writeSchedule(next, state, { signal: this.#stop.signal });
    if (isStored && missed !== undefined) {
      const cause = 'no instance or no quorum was up, or an earlier run had not ended';
      const message = `${subject} ${formatMissed(missed)}: ${cause}; to make up such runs, give a longer catchUp`;
      this.#report(new LeaseError('timeout', message), { kind: 'missed', occurrence: occurrenceAt(missed.toMs).name });
    }
    return isStored;
  }

  async #run(state: JobState, timeMs: number, scheduled?: ScheduleRecord): Promise<number> {
    const request = { state, occurrence: occurrenceAt(timeMs), offsetMs: this.#offsetMs, scheduled };
    const started = await this.#starter.start(request, () => ({ signal: this.#stop.signal }));
    if (started === undefined) return this.#pollMs();
    const { occurrence, attempt } = started.record.lastRun;
    const run = new StartedRun(this.#context.core, this.#request, this.#store, started);
    await run.run(this.#job).catch((error) => this.#report(error, { kind: 'failed', occurrence, attempt }));
    this.#polls = 0;
    return 0;
  }

  /** What is left of the delay after a failed attempt. Each instance counts it on its own clock. */
  #retryDelayMs(token: bigint, attempt: number): number {
    const nowMs = this.#context.core.clock.monotonicMs();
    if (this.#failure?.token !== token) this.#failure = { token, seenMs: nowMs };
    this.#polls = 0;
    return this.#failure.seenMs + Math.min(retryMsMax, retryMsMin * 2 ** (attempt - 1)) - nowMs;
  }

  #pollMs(): number {
    return backoffMs(this.#context.core.clock, this.#polls++, pollMsMin, pollMsMax);
  }

  #report(error: unknown, failure: ScheduleFailure): void {
    const { subject, attempts, options } = this.#request;
    const warnOfFailure = (): void => {
      if (failure.kind === 'failed') {
        warn(`${subject} failed for ${failure.occurrence}, attempt ${failure.attempt} of ${attempts}`, inspect(error));
      } else warn((error as Error).message);
    };
    Promise.try(options.onError ?? warnOfFailure, error, failure).catch((thrown) => {
      warnOfFailure();
      warn(`the onError of ${subject} has thrown`, inspect(thrown));
    });
  }
}
