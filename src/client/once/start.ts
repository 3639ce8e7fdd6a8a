/**
 * Starts a run for `client.once` or `client.schedule`. The caller has read the job's keys (../listing/jobs.ts), and
 * decided to run an occurrence. This takes the job's lock, and records the start on condition that the keys are still
 * as they were read. So of several callers that have decided alike, only one runs the job.
 *
 * An *occurrence* is what the job runs once for. It is either a name that the caller gives, or it has a `startMs`: a
 * period of the option `every`, or a time of a cron expression. The job's *record* lists recent names in `named`, has
 * the latest period or time in `period`, and summarizes the earlier ones in `past`.
 *
 * A start can be recorded although its job never runs: the response may be lost, or the lock just after the write.
 * Others cannot tell that from a crash. The caller can (`isOwnStart`), and starts again without using up an attempt.
 * Invariants: F11 (an occurrence runs once), F12 (runs do not overlap), F14 (a scheduled time runs once).
 */
import { LeaseError } from '../errors.ts';
import {
  earlierRunsMax,
  type JobRecord,
  type JobRun,
  jobLockName,
  type NamedOccurrence,
  type PeriodRecord,
  type ScheduleValue,
} from '../listing/jobs.ts';
import type { Held } from '../lock/held.ts';
import type { Locks } from '../lock/locks.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { Cron } from './cron.ts';
import type { TimingParts } from './etcd-time.ts';
import { findStarted, isRunOf, withLatestPeriod, withNamed } from './history.ts';
import type { JobTime } from './job-time.ts';
import { type Occurrence, periodHistory } from './occurrences.ts';
import type { JobRequest } from './options.ts';
import type { JobState, RecordStore } from './record.ts';
import type { Started } from './run.ts';
import type { Load } from './turns.ts';

export interface OnceParts extends TimingParts {
  readonly locks: Locks;
  readonly load: Load;
}

/** The run to start. */
export interface StartRequest {
  readonly state: JobState;
  readonly occurrence: Occurrence;
  /** How far the cluster's time is ahead of the caller's clock. */
  readonly offsetMs: number;
  /** Set for a job with `every`: the caller's clock, corrected by the cluster (job-time.ts). */
  readonly time?: JobTime | undefined;
  /** Set for a job with a cron expression. */
  readonly cron?: Cron | undefined;
  /** The number of the attempt; by default one more than the last. */
  readonly attempt?: number | undefined;
  /** A new value for the schedule's key, which is stored together with the start. */
  readonly value?: ScheduleValue | undefined;
}

/** Makes the starts of one call of `once`, or of one schedule. */
export class Starter {
  readonly #parts: OnceParts;
  readonly #request: JobRequest;
  readonly #store: RecordStore;
  /** The fencing tokens with which this caller may have recorded a start, although it has not run the job. */
  readonly #tokens = new Set<bigint>();

  constructor(parts: OnceParts, request: JobRequest, store: RecordStore) {
    this.#parts = parts;
    this.#request = request;
    this.#store = store;
  }

  /** Whether this caller has recorded the job's last start, and then could not run the job. */
  isOwnStart({ record }: JobState): boolean {
    return record !== undefined && this.#tokens.has(record.lastRun.token);
  }

  /** Resolves to undefined if the lock is not free or was lost, or if the job's keys have changed. */
  async start(request: StartRequest, settings: () => CallSettings): Promise<Started | undefined> {
    const { name, options } = this.#request;
    const { ttl, session, label } = options;
    const lockOptions = { ttl, session, label, ...settings() };
    const held = await this.#parts.locks.acquire(
      { kind: 'lock', isTry: true, options: lockOptions },
      jobLockName(name),
    );
    if (held === undefined) return undefined;
    let started: Started | undefined;
    try {
      started = await this.#record(held, request, settings);
    } finally {
      if (started === undefined) await held[Symbol.asyncDispose]();
      else this.#tokens.clear();
    }
    return started;
  }

  async #record(held: Held, request: StartRequest, settings: () => CallSettings): Promise<Started | undefined> {
    const { state, occurrence, time, value } = request;
    const { record, evicted } = await this.#nextRecord(held.token, request, settings);
    const archiveOps = evicted === undefined ? [] : await this.#store.archiveOps(evicted, settings());
    const { compare, success } = this.#store.scheduleChange(value, state);
    const also = { compare, success: [...success, ...archiveOps] };
    this.#tokens.add(held.token);
    let modRevision: bigint | undefined;
    let mayHaveApplied = false;
    try {
      // Without the caller's timeout and signal: a start whose outcome stays unknown would cost the occurrence its run.
      if (held.held()) modRevision = await this.#store.write(record, state.modRevision, held.guard, also);
    } catch (error) {
      mayHaveApplied = error instanceof LeaseError && error.mayHaveApplied;
      throw error;
    } finally {
      const isUnwritten = modRevision === undefined && !mayHaveApplied;
      if (isUnwritten) {
        this.#tokens.delete(held.token);
        // On etcd, `beginPeriod` has granted a lease for this record, which nobody will now read.
        await time?.revokeLeases?.((lease) => lease === record.period?.lease);
      }
    }
    if (modRevision === undefined || !held.held()) return undefined;
    return { held, record, modRevision, isNamed: occurrence.startMs === undefined };
  }

  /** Returns the record with the new run, and any named occurrence that no longer fits and must move to the archive. */
  async #nextRecord(
    token: bigint,
    request: StartRequest,
    settings: () => CallSettings,
  ): Promise<{ readonly record: JobRecord; readonly evicted: NamedOccurrence | undefined }> {
    const { state, occurrence, time, cron } = request;
    const isOwnStart =
      state.record !== undefined && this.isOwnStart(state) && isRunOf(state.record.lastRun, occurrence);
    const { attempt = 0, succeeded = false } = findStarted(occurrence, state) ?? {};
    const { host = '', pid = 0, label } = this.#parts.locks.identify(this.#request.options);
    const lastRun: JobRun = {
      occurrence: occurrence.name,
      attempt: request.attempt ?? attempt + (isOwnStart ? 0 : 1),
      result: 'running',
      error: undefined,
      token,
      host,
      pid,
      label,
      startedAt: this.#parts.context.clock.wallMs() + request.offsetMs,
      duration: undefined,
    };
    let { period, past, named = [], earlier = [] } = state.record ?? {};
    if (state.record !== undefined && !isOwnStart) earlier = [state.record.lastRun, ...earlier];
    let evicted: NamedOccurrence | undefined;
    if (occurrence.startMs === undefined) {
      ({ named, evicted } = withNamed(named, lastRun, succeeded));
    } else if (occurrence.startMs === period?.startMs && time === undefined) {
      // A further attempt at the latest time. With `every`, each attempt instead records the job's time again, below.
      period = { ...period, attempt: lastRun.attempt };
    } else {
      const times = time?.everyMs ?? (cron as Cron);
      if (occurrence.startMs !== period?.startMs) past = withLatestPeriod(state.record, times);
      period = await beginPeriod(request, lastRun, settings());
    }
    return { record: { lastRun, earlier: earlier.slice(0, earlierRunsMax), period, past, named }, evicted };
  }
}

/** With `every` on etcd, `time.stamp` grants a lease whose remaining TTL later shows the record's age. '0' is none. */
async function beginPeriod(request: StartRequest, run: JobRun, settings: CallSettings): Promise<PeriodRecord> {
  const { time, state } = request;
  const [startMs, last] = [request.occurrence.startMs as number, state.record?.period];
  const stamp = await time?.stamp(run.host, settings);
  return {
    startMs,
    attempt: run.attempt,
    succeeded: false,
    ...(stamp ?? { timeMs: run.startedAt, lease: '0', clockHost: run.host }),
    ...periodHistory(startMs, time, last),
  };
}
