/**
 * Each process that calls `client.schedule`, an *instance*, keeps a copy of the job's keys (../listing/jobs.ts): the
 * last read, plus the puts that its watches have shown since. With it, the instance sees without a request that another
 * has started a run. The copy can be late, so it only decides how long to wait; every write follows a read.
 *
 * The instance repeats two steps. It gets the state from `observe`, or from `refresh` if the copy is unusable, and then
 * waits with `untilChange`. The first step resets the flag `#change`, any later change sets it, and the wait ends as
 * soon as it is set. So a change between the two steps is not missed. A *change* is a put that a watch shows, or the
 * invalidation of the copy.
 */
import { withAnySignal } from '../abort.ts';
import { elapsedMs, type Instant, readClocks, sleep } from '../clock.ts';
import type { KeyValue } from '../kv/results.ts';
import { decodeJobRecord, decodeScheduleValue, jobLockName, jobRecordKey, jobScheduleKey } from '../listing/jobs.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { Subscription } from '../watch/subscription.ts';
import { Watch } from '../watch/watch.ts';
import type { JobState } from './record.ts';

/** The job's keys, and the cluster's time. */
export interface Observation {
  readonly state: JobState;
  readonly nowMs: number;
}

type Put = Pick<KeyValue, 'bytes' | 'modRevision'>;

/** The copy is read again after this long, to notice deleted keys and corrected clocks. */
const ageMsMax = 3_600_000;
/** Timers stop while a machine is suspended, so a wait compares the clocks this often. */
const sleepMsMax = 60_000;
/** A refused watch is tried again after this long, and a wait for the lock ends. Each time, a read follows. */
const readIntervalMs = 60_000;
/** Most runs end within this time, and their result shows it. Only for a longer one is the lock watched. */
const lockWatchDelayMs = 1_000;
/** If the watch on the lock fails, the keys are read after this long. */
const lockWatchBackoffMs = 1_000;

export class JobMirror {
  readonly #pool: WatchStreamPool;
  readonly #name: string;
  readonly #stop: AbortSignal;
  /** The last read, unless it has been invalidated. */
  #copy: (Observation & { readonly at: Instant }) | undefined;
  #invalidations = 0;
  /** The revision of the last read, after which a new watch starts. */
  #readRevision = 0n;
  /** The latest puts since the last read began. */
  #puts: { record?: Put; schedule?: Put } = {};
  /** A flag that can be awaited. Aborting the controller sets it, and replacing the controller resets it. */
  #change = new AbortController();

  /** `stop` ends the watches and every wait. */
  constructor(pool: WatchStreamPool, name: string, stop: AbortSignal) {
    this.#pool = pool;
    this.#name = name;
    this.#stop = stop;
  }

  /** Replaces the copy by the result of `read`. */
  async refresh(read: () => Promise<Observation>): Promise<Observation> {
    this.#puts = {};
    this.#change = new AbortController();
    this.#copy = undefined;
    const invalidations = this.#invalidations;
    const observation = await read();
    this.#readRevision = observation.state.revision;
    // The cause of an invalidation during the read, such as a missed put, may be newer than the read's result.
    if (this.#invalidations === invalidations) {
      this.#copy = { ...observation, at: readClocks(this.#pool.context.clock) };
    }
    return observation;
  }

  /** Ends any wait, and makes `observe` ask for a read. */
  invalidate(): void {
    this.#copy = undefined;
    this.#invalidations++;
    this.#change.abort(null);
  }

  /** Returns the copy, or undefined if the keys must be read. */
  observe(): Observation | undefined {
    if (this.#change.signal.aborted) this.#change = new AbortController();
    if (this.#copy === undefined) return undefined;
    const ageMs = elapsedMs(this.#pool.context.clock, this.#copy.at);
    const state = ageMs < ageMsMax ? this.#withPuts(this.#copy.state) : undefined;
    return state && { state, nowMs: this.#copy.nowMs + ageMs };
  }

  /** Applies the newer puts to a read. Returns undefined if one is not a job's value; the next read reports that. */
  #withPuts(read: JobState): JobState | undefined {
    const { record: recordKv, schedule: scheduleKv } = this.#puts;
    let state = read;
    if (scheduleKv !== undefined && scheduleKv.modRevision > read.revision) {
      const value = decodeScheduleValue(scheduleKv.bytes);
      if (value === undefined) return undefined;
      state = { ...state, ...value };
    }
    if (recordKv !== undefined && recordKv.modRevision > read.revision) {
      const record = decodeJobRecord(recordKv.bytes);
      if (record === undefined) return undefined;
      // The lock is not watched here, so it counts as held while the record shows a run in progress. `revision`
      // tells as of when that is known, and `untilUnlocked` watches from there. A schedule's put does not advance it.
      state = { ...state, record, revision: recordKv.modRevision, isLocked: record.lastRun.result === 'running' };
    }
    return state;
  }

  /** Starts the watches, after the first read. */
  follow(): void {
    this.#follow('record', jobRecordKey(this.#name));
    this.#follow('schedule', jobScheduleKey(this.#name));
  }

  #follow(which: 'record' | 'schedule', key: string): void {
    const signal = this.#stop;
    if (signal.aborted) return;
    const options = { from: this.#readRevision + 1n, only: 'put', signal } as const;
    new Subscription(this.#pool, key, options, {
      onEvent: (event) => {
        // Any other event is a resync: the history was compacted, so puts may have been missed.
        if (event.type !== 'put') return this.invalidate();
        this.#puts[which] = copyPut(event.kv);
        this.#change.abort(null);
      },
      onEnd: (how) => {
        if (how === 'closed') return;
        // The cause, such as a missing permission, may stop the job too. A read now reports it before the next run.
        this.invalidate();
        void sleep(this.#pool.context.clock, readIntervalMs, signal).then(() => this.#follow(which, key));
      },
    });
  }

  /** Resolves at the next change, after `ms`, or when the copy gets too old. */
  untilChange(ms: number): Promise<void> {
    return withAnySignal([this.#stop, this.#change.signal], (signal) => this.#sleep(ms, signal));
  }

  /** Calls `wait` with a signal that aborts when `untilChange(ms)` would resolve, and returns its result. */
  async whileUnchanged<T>(ms: number, wait: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const timeUp = new AbortController();
    void this.#sleep(ms, timeUp.signal).then(() => timeUp.abort(null));
    try {
      return await withAnySignal([this.#stop, this.#change.signal, timeUp.signal], wait);
    } finally {
      timeUp.abort(null);
    }
  }

  /**
   * Waits until the job's lock may be free. A run normally ends with a put of the record, which is a change. A holder
   * that crashes writes nothing, so this also watches for the deletion of its lock's key.
   */
  async untilUnlocked(observation: Observation): Promise<void> {
    await this.whileUnchanged(readIntervalMs, (signal) => this.#untilLockKeyDeleted(observation, signal));
    // Without a change, the copy still shows the lock as held. Only a read can tell whether it is.
    if (!this.#change.signal.aborted) this.invalidate();
  }

  async #untilLockKeyDeleted({ state, nowMs }: Observation, signal: AbortSignal): Promise<void> {
    const { clock } = this.#pool.context;
    // The copy may show a run that crashed long ago. Delaying the watch would then make this instance miss its turn
    // for the next run (turns.ts), so it is delayed only for a run that has just started.
    const run = state.record?.lastRun;
    const isNewRun = run?.result === 'running' && nowMs < run.startedAt + lockWatchDelayMs;
    if (isNewRun) await sleep(clock, lockWatchDelayMs, signal);
    if (signal.aborted) return;
    const options = { from: state.revision + 1n, only: 'delete', signal } as const;
    await using watch = new Watch(this.#pool, { prefix: `${jobLockName(this.#name)}/` }, options);
    await watch.batch().catch(() => sleep(clock, lockWatchBackoffMs, signal));
  }

  /** Resolves after `ms`, when the copy gets too old, or when the signal aborts. */
  async #sleep(ms: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#pool.context;
    const start = readClocks(clock);
    const ageMs = this.#copy === undefined ? 0 : elapsedMs(clock, this.#copy.at);
    const totalMs = Math.min(ms, ageMsMax - ageMs);
    for (let leftMs = totalMs; leftMs > 0 && !signal.aborted; leftMs = totalMs - elapsedMs(clock, start)) {
      await sleep(clock, Math.min(leftMs, sleepMsMax), signal);
    }
  }
}

/** An event's bytes are part of a buffer of the connection, which they would keep in memory until the next run. */
function copyPut({ bytes, modRevision }: KeyValue): Put {
  return { bytes: new Uint8Array(bytes), modRevision };
}
