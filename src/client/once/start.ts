/**
 * Starts a run for `client.once` or `client.schedule`. The caller has read the job's keys (../listing/jobs.ts), and
 * decided to run an occurrence. This takes the job's lock, and records the start on condition that the keys are still
 * as they were read. So of several callers that have decided alike, only one runs the job.
 *
 * An *occurrence* is what the job runs once for. It is either a name that the caller gives, or a *period*, which has a
 * `startMs`: an interval of the option `every`, or a time of a cron expression. A start changes the job's *record*,
 * here that of an hourly job which starts 11:00:
 *
 *     field     contains                 before           after
 *     lastRun   the latest run           10:00            11:00, running
 *     earlier   a few runs before it     09:00, 08:00     10:00, 09:00, 08:00
 *     period    the latest period        10:00            11:00, attempt 1
 *     past      the periods before it    08:00 to 09:00   08:00 to 10:00
 *     named     the recent names         unchanged; the start of a name changes this instead of `period` and `past`
 *
 * When `named` is full, its oldest name moves to a key of its own, in the job's *archive*.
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
  /** Set for a job with `every`: the *job's time*, which is the caller's clock with a correction (job-time.ts). */
  readonly time?: JobTime | undefined;
  /** Set for a job with a cron expression. */
  readonly cron?: Cron | undefined;
  /** The number of the attempt; by default one more than the last. */
  readonly attempt?: number | undefined;
  /** A new value for the schedule's key, which is stored together with the start. */
  readonly value?: ScheduleValue | undefined;
}

/** Starts runs. Each call of `once`, and each schedule, has its own. */
export class Starter {
  readonly #parts: OnceParts;
  readonly #job: JobRequest;
  readonly #store: RecordStore;
  /** The fencing tokens with which this caller may have recorded a start, although it has not run the job. */
  readonly #tokens = new Set<bigint>();

  constructor(parts: OnceParts, job: JobRequest, store: RecordStore) {
    this.#parts = parts;
    this.#job = job;
    this.#store = store;
  }

  /** Whether this caller has recorded the job's last start, and then could not run the job. */
  isOwnStart({ record }: JobState): boolean {
    return record !== undefined && this.#tokens.has(record.lastRun.token);
  }

  /**
   * Resolves to undefined if the lock is not free or was lost, or if the job's keys have changed. `settings` is called
   * before each request, so that it gives the timeout that is left.
   */
  async start(request: StartRequest, settings: () => CallSettings): Promise<Started | undefined> {
    const { name, options } = this.#job;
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
    const { state, occurrence, time: jobTime, value } = request;
    const { record, evicted } = await this.#nextRecord(held.token, request, settings);
    const archiveOps = evicted === undefined ? [] : await this.#store.archiveOps(evicted, settings());
    // The write below compares the record itself. This requires that the schedule's key is unchanged too.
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
        // `beginPeriod` may have granted a lease for this record, which nobody will now read.
        await jobTime?.revokeLeases?.((lease) => lease === record.period?.lease);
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
    const { state, occurrence, time: jobTime, cron } = request;
    const isOwnStart =
      state.record !== undefined && this.isOwnStart(state) && isRunOf(state.record.lastRun, occurrence);
    // An operator can force another run of an occurrence that has succeeded. That success must stay in the record.
    const { attempt = 0, succeeded = false } = findStarted(occurrence, state) ?? {};
    const { host = '', pid = 0, label } = this.#parts.locks.identify(this.#job.options);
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
    } else if (occurrence.startMs !== period?.startMs) {
      // A new period, so the latest one moves to `past`.
      const timetable = jobTime?.everyMs ?? (cron as Cron);
      past = withLatestPeriod(state.record, timetable);
      period = await beginPeriod(request, lastRun, settings());
    } else if (jobTime === undefined) {
      // A further attempt at the latest time of a cron expression. It keeps `succeeded`, for an operator's run.
      period = { ...period, attempt: lastRun.attempt };
    } else {
      // A further attempt with `every`, which records the job's time as each start does. Only `once` makes one, and
      // never after a success, so there is no `succeeded` to keep.
      period = await beginPeriod(request, lastRun, settings());
    }
    return { record: { lastRun, earlier: earlier.slice(0, earlierRunsMax), period, past, named }, evicted };
  }
}

/**
 * Returns the record's `period` for a run. With `every`, later calls must find the job's time even if their clock is
 * wrong. leasehold's members report their clocks, but the client also works with etcd, which does not. There, `stamp`
 * grants a lease whose remaining TTL later shows how much time has passed (etcd-time.ts). The lease '0' is none.
 */
async function beginPeriod(request: StartRequest, run: JobRun, settings: CallSettings): Promise<PeriodRecord> {
  const { time: jobTime, state } = request;
  const [startMs, last] = [request.occurrence.startMs as number, state.record?.period];
  const stamp = await jobTime?.stamp(run.host, settings);
  return {
    startMs,
    attempt: run.attempt,
    succeeded: false,
    ...(stamp ?? { timeMs: run.startedAt, lease: '0', clockHost: run.host }),
    // When this period was first called for, and which earlier one last succeeded.
    ...periodHistory(startMs, jobTime, last),
  };
}
