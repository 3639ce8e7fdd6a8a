/**
 * Implements `client.once`. A call reads the job's record, and skips if its occurrence has been started. Otherwise it
 * takes the job's lock, records the start on condition that the record is unchanged, and runs the job. While the lock
 * is held by another run, it reads again at intervals.
 * Invariants: F11 (an occurrence runs once), V16 (no period is skipped), F12 (runs do not overlap).
 */

import { withAnySignal } from '../abort.ts';
import { elapsedMs, type Instant, readClocks, sleep } from '../clock.ts';
import { channels } from '../diagnostics.ts';
import { invalidArgument, LeaseError, withFlags } from '../errors.ts';
import { escapeControls } from '../listing/escape.ts';
import { formatIdentity } from '../listing/identity.ts';
import { type JobRun, jobLockName, type NamedOccurrence, type PeriodRecord } from '../listing/jobs.ts';
import { enclosingScopes } from '../lock/callback-scope.ts';
import type { Held } from '../lock/held.ts';
import type { Locks } from '../lock/locks.ts';
import { callbackGraceMs } from '../lock/own-lock-waits.ts';
import { isDirectlyUnder, queueRange } from '../lock/queue-txns.ts';
import { recordRetry } from '../refusals.ts';
import type { CallSettings } from '../transport/calls.ts';
import { JobTime, type TimingContext } from './job-time.ts';
import type { Job, OnceRequest } from './options.ts';
import { type JobState, RecordStore } from './record.ts';
import type { OnceResult, Skipped } from './result.ts';
import { type Started, StartedRun } from './run.ts';
import { lastAttempt, type Occurrence, periodHistory, periodOf, stateOf, withNamed } from './schedule.ts';
import { warn } from './warnings.ts';

export interface OnceContext extends TimingContext {
  readonly locks: Locks;
}

/** What one read has shown. */
interface Observation extends JobState {
  readonly occurrence: Occurrence;
  /** The last start is this call's, which then could not run the job. */
  readonly isOwnStart: boolean;
}

const namedTimeoutMs = 3_600_000;
/** The longest default wait of a client that has never reached the cluster, and whose endpoints may be wrong. */
const unreachedMsMax = 60_000;
/** The longest that a call takes to record its start, on a healthy cluster. */
const startMsMax = 2_000;
const pollMsMin = 20;
const pollMsMax = 2_000;

/** One call of `client.once`. */
export class OnceCall {
  readonly #context: OnceContext;
  readonly #request: OnceRequest;
  readonly #store: RecordStore;
  readonly #called: Instant;
  /** The tokens with which this call may have recorded a start. */
  readonly #tokens = new Set<bigint>();
  /** Set for a periodic job. */
  readonly #time: JobTime | undefined;
  #observation: Observation | undefined;
  /** The default timeout counts from here: the call, or the last time that its occurrence was seen running. */
  #waitStart: Instant;

  constructor(context: OnceContext, request: OnceRequest) {
    const { name, schedule, subject } = request;
    this.#context = context;
    this.#request = request;
    this.#store = new RecordStore(context.core, name);
    this.#called = readClocks(context.core.clock);
    this.#waitStart = this.#called;
    const job = { subject, keyText: this.#store.keyText };
    this.#time = typeof schedule === 'number' ? new JobTime(context, job, schedule, this.#called) : undefined;
  }

  async run<T>(job: Job<T>): Promise<OnceResult<T>> {
    const outcome = await this.#startOrSkip();
    if (!('held' in outcome)) {
      if (channels.jobSkip.hasSubscribers) channels.jobSkip.publish({ name: this.#request.name, ...outcome });
      return outcome;
    }
    const { period, lastRun } = outcome.record;
    const revoked = this.#time?.revokeLeases((lease) => lease !== period?.lease);
    const run = new StartedRun(this.#context.core, this.#request, this.#store, outcome);
    return { ran: true, occurrence: lastRun.occurrence, value: await run.run(job).finally(() => revoked) };
  }

  /** Repeats `#attempt` until it has a final result or the timeout has passed. */
  async #startOrSkip(): Promise<Started | Skipped> {
    const { core } = this.#context;
    const { options, subject, timeoutMs } = this.#request;
    let pending: Skipped | undefined;
    for (let round = 0; ; round++) {
      try {
        const outcome = await this.#attempt();
        if ('held' in outcome) return outcome;
        const mayChange = outcome.reason === 'busy' || (outcome.reason === 'running' && options.retry === true);
        if (outcome.reason === 'running') this.#waitStart = readClocks(core.clock);
        if (!mayChange || (this.#remainingMs() <= 0 && !this.#mayBeStarting(outcome))) return outcome;
        this.#rejectOwnWait();
        pending = outcome;
      } catch (error) {
        if (!(error instanceof LeaseError)) throw error;
        const isOver = this.#remainingMs() <= 0;
        // The timeout has cut short the last of several reads.
        if (isOver && error.retryable && pending !== undefined) return pending;
        if (isOver || !error.retryable) throw this.#explain(error);
        pending = undefined;
        recordRetry(core, subject, error);
        if (round === 0 && timeoutMs === undefined && !core.calls.hasReachedCluster) {
          warn(`${subject} has not reached the cluster, and keeps trying for up to a minute: ${error.message}`);
        }
      }
      const pollMs = Math.min(pollMsMax, pollMsMin * 2 ** round) * (1 - core.clock.random() / 2);
      const sleepMs = timeoutMs === 0 ? pollMs : Math.min(pollMs, this.#remainingMs());
      await withAnySignal([options.signal, core.closed], (either) => sleep(core.clock, sleepMs, either));
    }
  }

  /** Even a call that does not wait lets another one that has just taken the lock record its start. */
  #mayBeStarting({ reason, lastRun }: Skipped): boolean {
    const isRecent = elapsedMs(this.#context.core.clock, this.#called) < startMsMax;
    return this.#request.timeoutMs === 0 && reason === 'busy' && lastRun?.result !== 'running' && isRecent;
  }

  #rejectOwnWait(): void {
    const { core } = this.#context;
    const { name, subject } = this.#request;
    if (elapsedMs(core.clock, this.#called) < callbackGraceMs) return;
    const queue = queueRange(jobLockName(name), core.namespace);
    if (enclosingScopes().some((scope) => scope.core === core && isDirectlyUnder(queue, scope.key))) {
      throw invalidArgument(`${subject} was called by its own run, for whose end it would wait; call it after the run`);
    }
  }

  #remainingMs(): number {
    const { clock, calls } = this.#context.core;
    const { schedule, timeoutMs } = this.#request;
    if (timeoutMs !== undefined) return timeoutMs - elapsedMs(clock, this.#called);
    const fullMs = typeof schedule === 'string' ? namedTimeoutMs : schedule;
    return (calls.hasReachedCluster ? fullMs : Math.min(fullMs, unreachedMsMax)) - elapsedMs(clock, this.#waitStart);
  }

  /** The caller's timeout bounds each request. The default does not, because a period may be very short. */
  #settings(): CallSettings {
    const { options, timeoutMs = 0 } = this.#request;
    const remainingMs = Math.max(1, this.#remainingMs());
    const isBound = timeoutMs > 0 && remainingMs < this.#context.core.timeoutMs;
    return { signal: options.signal, timeout: isBound ? remainingMs : undefined };
  }

  #explain(error: LeaseError): LeaseError {
    // The job has not run.
    if (error.code !== 'permission_denied') return withFlags(error, { mayHaveApplied: false });
    const remedy = `grant the user access to the prefix ${this.#store.prefixText}, or use a namespace that it may write`;
    return new LeaseError(error.code, `${this.#request.subject}: ${error.message}; ${remedy}`, { cause: error });
  }

  async #attempt(): Promise<Started | Skipped> {
    const { name, options } = this.#request;
    const observation = await this.#observe();
    const { occurrence, isLocked, isOwnStart } = observation;
    const state = isOwnStart ? 'new' : stateOf(occurrence, observation);
    if (state !== 'new' && !(state === 'failed' && options.retry === true)) return this.#skip(state, observation);
    if (isLocked) return this.#skip('busy', observation);
    const { ttl, session, label } = options;
    const lockOptions = { ttl, session, label, ...this.#settings() };
    const held = await this.#context.locks.acquire(
      { kind: 'lock', isTry: true, options: lockOptions },
      jobLockName(name),
    );
    if (held === undefined) return this.#skip('busy', observation);
    let started: Started | undefined;
    try {
      started = await this.#recordStart(held, observation);
    } finally {
      if (started === undefined) await held[Symbol.asyncDispose]();
    }
    return started ?? this.#skip('busy', observation);
  }

  async #observe(): Promise<Observation> {
    const { schedule } = this.#request;
    const read = (): Promise<JobState> =>
      this.#store.read(typeof schedule === 'string' ? schedule : undefined, this.#settings());
    const last = this.#observation;
    let state = await read();
    if (last === undefined && this.#time?.isImprecise(state)) state = await read();
    const isOwnStart = state.record !== undefined && this.#tokens.has(state.record.lastRun.token);
    if (typeof schedule === 'string') return { ...state, occurrence: { name: schedule }, isOwnStart };
    // A call keeps its period, unless it has only a lease for the time, and another call has changed the record.
    const keepsPeriod =
      last !== undefined && (isOwnStart || last.clocksMs.length > 0 || last.modRevision === state.modRevision);
    if (keepsPeriod) return { ...state, occurrence: last.occurrence, isOwnStart };
    const time = this.#time as JobTime;
    await time.measure(state, this.#settings());
    this.#observation = { ...state, occurrence: periodOf(time.calledMs, schedule, state.record?.period), isOwnStart };
    return this.#observation;
  }

  /** Resolves to undefined if the record has changed, or the lock was lost. */
  async #recordStart(held: Held, observation: Observation): Promise<Started | undefined> {
    const { record: previous, occurrence, isOwnStart } = observation;
    const { schedule, options } = this.#request;
    const { host = '', pid = 0, label } = this.#context.locks.identify(options);
    const lastRun: JobRun = {
      occurrence: occurrence.name,
      attempt: lastAttempt(occurrence, observation) + (isOwnStart ? 0 : 1),
      result: 'running',
      error: undefined,
      token: held.token,
      host,
      pid,
      label,
      startedAt: this.#context.core.clock.wallMs() + (this.#time?.clusterOffsetMs ?? 0),
      duration: undefined,
    };
    let { period, named = [] } = previous ?? {};
    let evicted: NamedOccurrence | undefined;
    if (typeof schedule === 'number') period = await this.#beginPeriod(observation, schedule, lastRun);
    else ({ named, evicted } = withNamed(named, lastRun, false));
    const ops = evicted === undefined ? [] : await this.#store.archiveOps(evicted, this.#settings());
    const record = { lastRun, period, named };
    this.#tokens.add(held.token);
    let [modRevision, mayHaveApplied]: [bigint | undefined, boolean] = [undefined, false];
    try {
      // Without the caller's timeout and signal: a start whose outcome stays unknown would cost the occurrence its run.
      if (held.held()) modRevision = await this.#store.write(record, observation.modRevision, held.guard, ops);
    } catch (error) {
      mayHaveApplied = error instanceof LeaseError && error.mayHaveApplied;
      throw error;
    } finally {
      if (modRevision === undefined && !mayHaveApplied) {
        await this.#time?.revokeLeases((each) => each === period?.lease);
      }
    }
    return modRevision !== undefined && held.held() ? { held, record, modRevision } : undefined;
  }

  async #beginPeriod({ record, occurrence }: Observation, everyMs: number, run: JobRun): Promise<PeriodRecord> {
    const time = this.#time as JobTime;
    const startMs = occurrence.startMs as number;
    return {
      startMs,
      attempt: run.attempt,
      succeeded: false,
      ...(await time.stamp(run.host, record?.period, this.#settings())),
      ...periodHistory({ startMs, calledMs: time.calledMs }, everyMs, record?.period),
    };
  }

  #skip(reason: Skipped['reason'], { occurrence, record }: Observation): Skipped {
    const lastRun = record?.lastRun;
    const where = lastRun === undefined ? '' : ` on ${formatIdentity(lastRun)}`;
    const whereIfSame = lastRun?.occurrence === occurrence.name ? where : '';
    const text = {
      succeeded: `it has already succeeded${whereIfSame}`,
      failed: `it has already failed or crashed${whereIfSame}, and retry is not set`,
      running: `it is running${where}`,
      superseded: `a later period, ${new Date(record?.period?.startMs ?? 0).toISOString()}, has been started`,
      busy: lastRun?.result === 'running' ? `${lastRun.occurrence} is still running${where}` : 'its lock is held',
    }[reason];
    const message = escapeControls(`${this.#request.subject} did not run for ${occurrence.name}: ${text}`);
    return { ran: false, occurrence: occurrence.name, reason, message, lastRun };
  }
}
