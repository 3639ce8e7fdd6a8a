/**
 * Implements `client.once`. A call reads the job's record, and skips if its occurrence has been started. Otherwise it
 * takes the job's lock, records the start on condition that the record is unchanged, and runs the job. While the lock
 * is held by another run, it reads again at intervals.
 * Invariants: F11 (an occurrence runs once), V16 (no period is skipped), F12 (runs do not overlap).
 */

import { withAnySignal } from '../abort.ts';
import { elapsedMs, type Instant, readClocks, sleep } from '../clock.ts';
import { channels } from '../diagnostics.ts';
import { LeaseError, withFlags } from '../errors.ts';
import type { LeaseContext } from '../lease/lease.ts';
import { escapeControls } from '../listing/escape.ts';
import { formatIdentity } from '../listing/identity.ts';
import { type JobRun, jobLockName, type PeriodRecord } from '../listing/jobs.ts';
import type { Held } from '../lock/held.ts';
import type { Locks } from '../lock/locks.ts';
import { recordRetry } from '../refusals.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { Corrections } from './corrections.ts';
import type { Job, OnceRequest } from './options.ts';
import { type JobState, RecordStore } from './record.ts';
import type { OnceResult, Skipped } from './result.ts';
import { type Started, StartedRun } from './run.ts';
import { lastAttempt, type Occurrence, periodAt, periodsBehind, stateOf, withNamed } from './schedule.ts';
import { warn } from './warnings.ts';

export interface OnceContext extends LeaseContext {
  readonly locks: Locks;
  readonly corrections: Corrections;
  /**
   * By job, the lease of the last period that this client has started. It revokes no other, because the record's writer
   * could name any lease.
   */
  readonly periodLeases: Map<string, string>;
}

/** What one read has shown. */
interface Observation extends JobState {
  readonly occurrence: Occurrence;
  /** What to add to this host's clock to get the job's time: a whole number of periods. */
  readonly correctionMs: number;
  /** The last start is this call's, which then could not run the job. */
  readonly isOwnStart: boolean;
}

const namedTimeoutMs = 3_600_000;
/** The longest default wait of a client that has never reached the cluster, and whose endpoints may be wrong. */
const unreachedMsMax = 60_000;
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
  /** The leases of periods that this call has granted. Its start makes all but one of them useless. */
  readonly #leases = new Set<string>();
  #observation: Observation | undefined;

  constructor(context: OnceContext, request: OnceRequest) {
    this.#context = context;
    this.#request = request;
    this.#store = new RecordStore(context, request.name);
    this.#called = readClocks(context.core.clock);
  }

  async run<T>(job: Job<T>): Promise<OnceResult<T>> {
    const outcome = await this.#startOrSkip();
    if (!('held' in outcome)) {
      if (channels.jobSkip.hasSubscribers) channels.jobSkip.publish({ name: this.#request.name, ...outcome });
      return outcome;
    }
    const { period, lastRun } = outcome.record;
    const { periodLeases } = this.#context;
    const previous = periodLeases.get(this.#request.name);
    if (previous !== undefined) this.#leases.add(previous);
    if (period !== undefined && this.#leases.has(period.lease)) periodLeases.set(this.#request.name, period.lease);
    const useless = [...this.#leases].filter((lease) => lease !== period?.lease);
    const revoked = Promise.all(useless.map((lease) => this.#store.revokeLease(lease)));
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
        if (!mayChange || this.#remainingMs() <= 0) return outcome;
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
      const sleepMs = Math.min(pollMs, this.#remainingMs());
      await withAnySignal([options.signal, core.closed], (either) => sleep(core.clock, sleepMs, either));
    }
  }

  #remainingMs(): number {
    const { clock, calls } = this.#context.core;
    const { schedule, timeoutMs } = this.#request;
    const fullMs = typeof schedule === 'string' ? namedTimeoutMs : periodAt(this.#called.wallMs, schedule).remainingMs;
    const defaultMs = calls.hasReachedCluster ? fullMs : Math.min(fullMs, unreachedMsMax);
    return (timeoutMs ?? defaultMs) - elapsedMs(clock, this.#called);
  }

  /** The caller's timeout bounds each request. The end of a period does not, because a call may come just before it. */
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
    const { record, occurrence, isLocked, isOwnStart } = observation;
    const state = isOwnStart ? 'new' : stateOf(occurrence, record);
    if (state !== 'new' && !(state === 'failed' && options.retry === true)) return this.#skip(state, observation);
    if (isLocked) return this.#skip('busy', observation);
    const { ttl, session, label } = options;
    const lockOptions = { ttl, session, label, ...this.#settings() };
    const held = (await this.#context.locks.tryAcquire('lock', jobLockName(name), [lockOptions])) as Held | undefined;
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
    const state = await this.#store.read(this.#settings());
    const isOwnStart = state.record !== undefined && this.#tokens.has(state.record.lastRun.token);
    if (typeof schedule === 'string') return { ...state, occurrence: { name: schedule }, correctionMs: 0, isOwnStart };
    // A call that takes up its own start must keep the period of that start.
    const last = this.#observation;
    if (last !== undefined && (isOwnStart || last.modRevision === state.modRevision)) {
      return { ...last, ...state, isOwnStart };
    }
    const correctionMs = (await this.#measurePeriodsBehind(state, schedule)) * schedule;
    const occurrence = periodAt(this.#called.wallMs + correctionMs, schedule);
    this.#observation = { ...state, occurrence, correctionMs, isOwnStart };
    return this.#observation;
  }

  async #measurePeriodsBehind({ record, createRevision, modRevision }: JobState, everyMs: number): Promise<number> {
    if (record?.period === undefined) return 0;
    const { corrections, core } = this.#context;
    const { name } = this.#request;
    const sinceRecordMs = await this.#store.readElapsedMs(record.period, modRevision, this.#settings());
    // An upper bound, so that a step back during the call does not count as being behind.
    const clockMs = this.#called.wallMs + elapsedMs(core.clock, this.#called);
    const periods = periodsBehind(record.period, sinceRecordMs, clockMs, everyMs);
    if (periods > 0 && corrections.markBehind(name)) this.#warnOfClock(periods, record.period);
    // Without its lease, the result is an assumption.
    if (sinceRecordMs === undefined) return periods;
    return corrections.update(name, { periods, everyMs, createRevision, measured: this.#called });
  }

  /** Resolves to undefined if the record has changed, or the lock was lost. */
  async #recordStart(held: Held, observation: Observation): Promise<Started | undefined> {
    const { record: previous, occurrence, isOwnStart } = observation;
    const { schedule, options } = this.#request;
    const { host = '', pid = 0, label } = this.#context.locks.identify(options);
    const lastRun: JobRun = {
      occurrence: occurrence.name,
      attempt: lastAttempt(occurrence, previous) + (isOwnStart ? 0 : 1),
      result: 'running',
      error: undefined,
      token: held.token,
      host,
      pid,
      label,
      startedAt: this.#context.core.clock.wallMs(),
      duration: undefined,
    };
    const { period, named = [] } = previous ?? {};
    const record =
      typeof schedule === 'number'
        ? { lastRun, period: await this.#beginPeriod(observation, schedule, host, lastRun.attempt), named }
        : { lastRun, period, named: withNamed(named, lastRun, false) };
    this.#tokens.add(held.token);
    let [modRevision, mayHaveApplied]: [bigint | undefined, boolean] = [undefined, false];
    try {
      if (held.held()) modRevision = await this.#store.write(record, observation.modRevision, held.guard);
    } catch (error) {
      mayHaveApplied = error instanceof LeaseError && error.mayHaveApplied;
      throw error;
    } finally {
      const isUnused = modRevision === undefined && !mayHaveApplied && record.period !== period;
      if (isUnused && record.period !== undefined) await this.#store.revokeLease(record.period.lease);
    }
    return modRevision !== undefined && held.held() ? { held, record, modRevision } : undefined;
  }

  async #beginPeriod(
    { record, correctionMs }: Observation,
    everyMs: number,
    host: string,
    attempt: number,
  ): Promise<PeriodRecord> {
    const { startMs } = periodAt(this.#called.wallMs + correctionMs, everyMs);
    // A lower bound, so that a step forward during the call is not added to a correction that was measured before it.
    const waitedMs = Math.floor(this.#context.core.clock.monotonicMs() - this.#called.monotonicMs);
    const timeMs = this.#called.wallMs + waitedMs + correctionMs;
    const lease = await this.#store.grantLease(everyMs);
    this.#leases.add(lease);
    const clockHost = correctionMs > 0 ? (record?.period?.clockHost ?? host) : host;
    return { startMs, attempt, succeeded: false, timeMs, lease, clockHost };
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

  #warnOfClock(periods: number, { clockHost }: PeriodRecord): void {
    warn(
      `${this.#request.subject}: this host's clock is ${periods} ${periods === 1 ? 'period' : 'periods'} behind the clock that ` +
        `${clockHost} had when it ran the job. The job still runs once per period, and its occurrences follow the ` +
        `later clock. Correct the wrong clock; if it was ahead, also delete the key ${this.#store.keyText}`,
    );
  }
}
