/**
 * Starts a run for `client.once` or `client.schedule`. The caller has read the job's keys (../listing/jobs.ts), and
 * decided to run an occurrence. This takes the job's lock, and records the start on condition that the keys are still
 * as they were read. So of several callers that have decided alike, only one runs the job.
 * next-record.ts shows what a start changes in the record.
 *
 * A start can be recorded although its job never runs: the response may be lost, or the lock just after the write.
 * Others cannot tell that from a crash. The caller can (`isOwnStart`), and starts again without using up an attempt.
 * Invariants: F11 (an occurrence runs once), F12 (runs do not overlap), F14 (a scheduled time runs once).
 */
import { LeaseError } from '../errors.ts';
import { type JobRecord, type JobRun, jobLockName, type ScheduleValue } from '../listing/jobs.ts';
import type { Held } from '../lock/held.ts';
import type { Locks } from '../lock/locks.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { TimingParts } from './etcd-time.ts';
import { isRunOf, lastAttempt } from './history.ts';
import { nextRecord, type Start } from './next-record.ts';
import type { JobRequest } from './options.ts';
import type { JobState, RecordStore } from './record.ts';
import type { Started } from './run.ts';
import type { Load } from './turns.ts';

export interface OnceParts extends TimingParts {
  readonly locks: Locks;
  readonly load: Load;
}

/** The run to start. */
export interface StartRequest extends Pick<Start, 'state' | 'occurrence' | 'timing'> {
  /** How far the cluster's time is ahead of the caller's clock. */
  readonly offsetMs: number;
  /** The number of the attempt; by default one more than the last. */
  readonly attempt?: number | undefined;
  /** A new value for the schedule's key, which is stored together with the start. */
  readonly scheduleValue?: ScheduleValue | undefined;
}

/** Starts runs. Each call of `once`, and each schedule, has its own. */
export class Starter {
  readonly #parts: OnceParts;
  readonly #job: JobRequest;
  readonly #store: RecordStore;
  /** The fencing tokens with which this caller may have recorded a start, although it has not run the job. */
  readonly #unrunStartTokens = new Set<bigint>();

  constructor(parts: OnceParts, job: JobRequest, store: RecordStore) {
    this.#parts = parts;
    this.#job = job;
    this.#store = store;
  }

  /** Whether this caller has recorded the job's last start, and then could not run the job. */
  isOwnStart({ record }: JobState): boolean {
    return record !== undefined && this.#unrunStartTokens.has(record.lastRun.token);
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
    }
    return started;
  }

  async #record(held: Held, request: StartRequest, settings: () => CallSettings): Promise<Started | undefined> {
    const { state, occurrence, scheduleValue } = request;
    const { record, evicted } = await nextRecord(this.#describeStart(held.token, request), settings());
    const archiveOps = evicted === undefined ? [] : await this.#store.archiveOps(evicted, settings());
    // The write below compares the record itself. This requires that the schedule's key is unchanged too.
    const { compare, success } = this.#store.scheduleChange(scheduleValue, state);
    const extraOps = { compare, success: [...success, ...archiveOps] };
    let modRevision: bigint | undefined;
    try {
      // Without the caller's timeout and signal: a start whose outcome stays unknown would cost the occurrence its run.
      if (held.held()) modRevision = await this.#store.write(record, state.modRevision, held.guard, extraOps);
    } catch (error) {
      const isInDoubt = error instanceof LeaseError && error.mayHaveApplied;
      if (isInDoubt) this.#unrunStartTokens.add(held.token);
      else await discard(record, request);
      throw error;
    }
    if (modRevision === undefined) {
      await discard(record, request);
      return undefined;
    }
    if (!held.held()) {
      this.#unrunStartTokens.add(held.token);
      return undefined;
    }
    this.#unrunStartTokens.clear();
    return { held, record, modRevision, isNamed: occurrence.startMs === undefined };
  }

  #describeStart(token: bigint, request: StartRequest): Start {
    const { state, occurrence, timing } = request;
    const repeatsOwnStart =
      state.record !== undefined && this.isOwnStart(state) && isRunOf(state.record.lastRun, occurrence);
    const { host = '', pid = 0, label } = this.#parts.locks.identify(this.#job.options);
    const run: JobRun = {
      occurrence: occurrence.name,
      attempt: request.attempt ?? lastAttempt(occurrence, state) + (repeatsOwnStart ? 0 : 1),
      result: 'running',
      error: undefined,
      token,
      host,
      pid,
      label,
      startedAt: this.#parts.context.clock.wallMs() + request.offsetMs,
      duration: undefined,
    };
    return { state, occurrence, timing, run, replacesLastRun: repeatsOwnStart };
  }
}

/** Revokes the lease that `nextRecord` may have granted for a record that was not written. */
async function discard({ period }: JobRecord, { timing }: StartRequest): Promise<void> {
  if (timing.type === 'every') await timing.jobTime.revokeLeases?.((lease) => lease === period?.lease);
}
