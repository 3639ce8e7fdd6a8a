/**
 * Starts a run for `client.once` or `client.schedule`, once start-rule.ts has decided on it. This takes the job's lock,
 * and sends the write that records the start.
 *
 * A start can be recorded although its job never runs: the response may be lost, or the lock just after the write.
 * Others cannot tell that from a crash. The caller can (`isOwnStart`), and starts again without using up an attempt.
 * Invariants: F11 (an occurrence runs once), F12 (runs do not overlap), F14 (a scheduled time runs once).
 */
import { LeaseError } from '../errors.ts';
import { decodeJobRecord, jobLockName } from '../listing/jobs.ts';
import type { Held } from '../lock/held.ts';
import type { Locks } from '../lock/locks.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { TimingParts } from './etcd-time.ts';
import type { Change, JobState } from './job-keys.ts';
import type { JobTime } from './job-time.ts';
import type { JobRequest } from './options.ts';
import type { RecordStore } from './record.ts';
import type { Started } from './run.ts';
import { type Start, startTransaction } from './start-rule.ts';
import type { Turns } from './turns.ts';

export interface OnceParts extends TimingParts {
  readonly locks: Locks;
  readonly turns: Turns;
}

/** What a start needs from its caller. */
export interface StartContext {
  /** How far the cluster's time is ahead of the caller's clock. */
  readonly offsetMs: number;
  /** Only with `every`. */
  readonly jobTime?: JobTime | undefined;
  /** Called before each request, so that it gives the timeout that is left. */
  readonly settings: () => CallSettings;
}

/** Starts runs. Each call of `once`, and each schedule, has its own. */
export class Starter {
  readonly #parts: OnceParts;
  readonly #job: JobRequest;
  readonly #store: RecordStore;
  /** The fencing tokens with which this caller may have recorded a start, although it has not run the job. */
  #unrunStartTokens: readonly bigint[] = [];

  constructor(parts: OnceParts, job: JobRequest, store: RecordStore) {
    this.#parts = parts;
    this.#job = job;
    this.#store = store;
  }

  /** Whether this caller has recorded the job's last start, and then could not run the job. */
  isOwnStart({ record }: JobState): boolean {
    return record !== undefined && this.#unrunStartTokens.includes(record.lastRun.token);
  }

  /** Resolves to undefined if the lock is not free or was lost, or if the job's keys have changed. */
  async start(start: Start, context: StartContext): Promise<Started | undefined> {
    const { name, options } = this.#job;
    const { ttl, session, label } = options;
    const lockOptions = { ttl, session, label, ...context.settings() };
    const held = await this.#parts.locks.acquire(
      { kind: 'lock', isTry: true, options: lockOptions },
      jobLockName(name),
    );
    if (held === undefined) return undefined;
    let started: Started | undefined;
    try {
      started = await this.#record(held, start, context);
    } finally {
      if (started === undefined) await held[Symbol.asyncDispose]();
    }
    return started;
  }

  async #record(held: Held, start: Start, { offsetMs, jobTime, settings }: StartContext): Promise<Started | undefined> {
    const { token } = held;
    const { host = '', pid = 0, label } = this.#parts.locks.identify(this.#job.options);
    const startedAt = this.#parts.context.clock.wallMs() + offsetMs;
    const stamp = jobTime && (await jobTime.stamp(host, settings()));
    const runner = { token, host, pid, label, startedAt, stamp, guard: held.uncheckedGuard };
    const { change, record, archives } = startTransaction(this.#store.keys, start, runner);
    // On etcd, the stamp names a lease, which is of no use if the record is not written.
    const discardStamp = async (): Promise<void> => await jobTime?.revokeLeases?.((lease) => lease === stamp?.lease);
    let modRevision: bigint | undefined;
    try {
      if (archives) await this.#store.pruneArchive(settings());
      if (held.held()) modRevision = await this.#write(change, token);
    } catch (error) {
      const isInDoubt = error instanceof LeaseError && error.mayHaveApplied;
      if (isInDoubt) this.#unrunStartTokens = [...this.#unrunStartTokens, token];
      else await discardStamp();
      throw error;
    }
    if (modRevision === undefined) {
      await discardStamp();
      return undefined;
    }
    if (!held.held()) {
      this.#unrunStartTokens = [...this.#unrunStartTokens, token];
      return undefined;
    }
    this.#unrunStartTokens = [];
    return { held, record, modRevision, isNamed: start.request.occurrence.startMs === undefined };
  }

  /** Resolves to the record's new mod revision, or to undefined if the keys have changed. */
  async #write(change: Change, token: bigint): Promise<bigint | undefined> {
    // Without the caller's timeout and signal: a start whose outcome stays unknown would cost the occurrence its run.
    const result = await this.#store.write(change, 'record', {});
    if ('revision' in result) return result.revision;
    const { found } = result;
    return found !== undefined && decodeJobRecord(found.value)?.lastRun.token === token ? found.modRevision : undefined;
  }
}
