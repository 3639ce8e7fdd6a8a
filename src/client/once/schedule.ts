/**
 * Implements `client.schedule`. Each instance sleeps until its expression's next time, reads the job's keys, and starts
 * what is due as `once` does. The keys alone say what has run, so an instance can do anything that another has left.
 * Invariants: F14 (a scheduled time runs once), V18 (no scheduled time is lost unnoticed).
 */
import { inspect } from 'node:util';
import { onAbort, withAnySignal } from '../abort.ts';
import { backoffMs } from '../backoff.ts';
import { elapsedMs, type Instant, readClocks, sleep } from '../clock.ts';
import { LeaseError } from '../errors.ts';
import { formatMissed, overdueMs } from '../listing/job-status.ts';
import { decodeScheduleRecord, jobScheduleKey, type ScheduleRecord } from '../listing/jobs.ts';
import { Wait, waitToOpen } from '../lock/wait.ts';
import { isTransient, recordRetry } from '../refusals.ts';
import { warn } from '../warnings.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { Watch } from '../watch/watch.ts';
import { readWithTime } from './cluster-time.ts';
import type { Cron } from './cron.ts';
import { firstUnmissedMs, hasExpression, missedBetween, owingCron, resumeAfterMs, scheduleRecord } from './due.ts';
import { occurrenceAt } from './occurrences.ts';
import type { Job, ScheduleFailure, ScheduleRequest } from './options.ts';
import { clockPrecisionMs, type JobState, RecordStore } from './record.ts';
import { isInOwnRun, StartedRun } from './run.ts';
import { type OnceContext, Starter } from './start.ts';

export interface ScheduleContext extends OnceContext {
  readonly watchPool: WatchStreamPool;
}

/** One read of the job's keys. */
interface Observation {
  readonly state: JobState;
  readonly at: Instant;
  /** The cluster's time at `at`. */
  readonly nowMs: number;
  /** This instance's expression, or first the stored one while that owes a time from before the instance started. */
  readonly cron: Cron;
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
  readonly #context: ScheduleContext;
  readonly #request: ScheduleRequest;
  readonly #job: Job<unknown>;
  readonly #store: RecordStore;
  readonly #starter: Starter;
  readonly #stop = new AbortController();
  /** Ends the current wait between two steps. */
  #wake = new AbortController();
  #done: Promise<void> | undefined;
  /** The cluster's time at the first read. */
  #openedMs: number | undefined;
  /** Whether the cluster has had this instance's expression. */
  #wasStored = false;
  /** `afterMs` at the last read. The instance resumes there if the schedule's key is deleted or replaced. */
  #sinceMs: number | undefined;
  #offsetMs = 0;
  /** When this instance first saw that the run with this token had failed. */
  #failure: { readonly token: bigint; readonly seenMs: number } | undefined;
  /** When to see whether the instances with another expression are gone, and have left theirs in the cluster. */
  #replaceAtMs = 0;
  /** The consecutive steps that had to wait for another instance or for the cluster. */
  #polls = 0;

  private constructor(context: ScheduleContext, request: ScheduleRequest, job: Job<unknown>) {
    this.#context = context;
    this.#request = request;
    this.#job = job;
    this.#store = new RecordStore(context.core, request.name);
    this.#starter = new Starter(context, request, this.#store);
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
    void schedule.#watchExpression();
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

  /** Leaves a stored expression in place until the times that it owes are made up. */
  async #register(signal: AbortSignal): Promise<void> {
    for (let isStored = false; !isStored;) {
      const observation = await this.#observe(signal);
      const { state, cron, afterMs } = observation;
      isStored = hasExpression(state.scheduled, cron) || (await this.#advance(observation, afterMs, { signal }));
    }
  }

  /** Notices another instance's expression, which would make the job overdue if that instance stopped. */
  async #watchExpression(): Promise<void> {
    const { name, cron } = this.#request;
    const options = { only: 'put', signal: this.#stop.signal } as const;
    while (!options.signal.aborted) {
      try {
        for await (const event of new Watch(this.#context.watchPool, jobScheduleKey(name), options)) {
          const isOwn = event.type === 'put' && hasExpression(decodeScheduleRecord(event.kv.bytes), cron);
          if (!isOwn) this.#wake.abort(null);
        }
      } catch {
        // A read reports an error that would stop the job too, long before its next run.
        this.#wake.abort(null);
      }
      await sleep(this.#context.core.clock, stuckMs, options.signal);
    }
  }

  async #loop(): Promise<void> {
    const { core } = this.#context;
    const { signal } = this.#stop;
    const unsubscribes = [core.closed, this.#request.options.signal].map((each) =>
      onAbort(each, () => this.#stop.abort()),
    );
    let isStuck = false;
    while (!signal.aborted) {
      let waitMs: number;
      this.#wake = new AbortController();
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
      await withAnySignal([signal, this.#wake.signal], (either) => this.#sleep(waitMs, either));
    }
    for (const unsubscribe of unsubscribes) unsubscribe();
  }

  async #sleep(ms: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#context.core;
    const start = readClocks(clock);
    for (let leftMs = ms; leftMs > 0 && !signal.aborted; leftMs = ms - elapsedMs(clock, start)) {
      await sleep(clock, Math.min(leftMs, sleepMsMax), signal);
    }
  }

  /** Does the next thing that the job needs. Resolves to the time until the next step. */
  async #step(): Promise<number> {
    const { catchUpMs, attempts } = this.#request;
    const observation = await this.#observe(this.#stop.signal);
    const { state, cron, nowMs, afterMs } = observation;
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
    if (missed !== undefined) return (await this.#advance(observation, missed.toMs, { missed })) ? 0 : this.#pollMs();
    if (dueMs > nowMs) return await this.#idle(observation, dueMs);
    return await this.#run(state, dueMs, scheduleRecord(cron, dueMs, { catchUpMs, missed: state.scheduled?.missed }));
  }

  async #observe(signal: AbortSignal): Promise<Observation> {
    const { cron, subject } = this.#request;
    const { core } = this.#context;
    const read = { core, store: this.#store, subject, lastOffsetMs: this.#offsetMs, agreementMs: clockPrecisionMs };
    const { state, offsetMs } = await readWithTime(read, { signal });
    const at = readClocks(core.clock);
    const nowMs = at.wallMs + offsetMs;
    this.#offsetMs = offsetMs;
    this.#openedMs ??= nowMs;
    const owing = this.#wasStored ? undefined : owingCron(cron, state, Math.min(nowMs, this.#openedMs));
    if (owing !== undefined) return { state, at, nowMs, cron: owing, afterMs: resumeAfterMs(owing, state, nowMs) };
    const afterMs = resumeAfterMs(cron, state, Math.min(nowMs, this.#sinceMs ?? this.#openedMs));
    this.#sinceMs = afterMs;
    if (hasExpression(state.scheduled, cron)) this.#wasStored = true;
    else if (state.scheduled !== undefined && this.#wasStored) {
      this.#replaceAtMs = state.scheduled.nextMs + overdueMs / 2;
    }
    return { state, at, nowMs, cron, afterMs };
  }

  /** Stores the expression if no live instance has stored another. Resolves to the time until the next step. */
  async #idle(observation: Observation, dueMs: number): Promise<number> {
    const { state, at, nowMs, afterMs } = observation;
    const isAbandoned = !hasExpression(state.scheduled, this.#request.cron) && nowMs >= this.#replaceAtMs;
    if (state.scheduled === undefined || isAbandoned) {
      return (await this.#advance(observation, afterMs)) ? 0 : this.#pollMs();
    }
    this.#polls = 0;
    const wakeMs = Math.min(dueMs, nowMs + idleMsMax, this.#replaceAtMs > nowMs ? this.#replaceAtMs : dueMs);
    return wakeMs - nowMs - elapsedMs(this.#context.core.clock, at);
  }

  /** Stores that the times up to `afterMs` are not to run, and reports those that were missed. False after a race. */
  async #advance(
    { state, cron }: Observation,
    afterMs: number,
    { missed, signal = this.#stop.signal }: Pick<ScheduleRecord, 'missed'> & { readonly signal?: AbortSignal } = {},
  ): Promise<boolean> {
    const { catchUpMs, subject } = this.#request;
    const next = scheduleRecord(cron, afterMs, { catchUpMs, missed: missed ?? state.scheduled?.missed });
    const isStored = await this.#store.writeSchedule(next, state, { signal });
    this.#wasStored ||= isStored && cron === this.#request.cron;
    if (isStored && missed !== undefined) {
      const cause = 'no instance was able to use the cluster, or an earlier run had not ended';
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
