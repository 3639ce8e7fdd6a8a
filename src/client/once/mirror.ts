/**
 * Each process that calls `client.schedule`, an *instance*, keeps a copy of the job's keys (../listing/jobs.ts): the
 * last read, plus the puts that its watches have shown since. With it, the instance sees without a request that another
 * has started a run. The copy can be late, so it only decides how long to wait; every write follows a read.
 *
 * The instance repeats two steps. It gets the state from `observe`, or from `refresh` if the copy is unusable, and then
 * waits with `untilChange`. A *change* is a put that a watch shows, or the invalidation of the copy. One that comes
 * between the two steps ends the wait at once.
 */
import { withAnySignal } from '../abort.ts';
import { ChangeFlag } from '../change-flag.ts';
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

/** One read, and the latest put of each key since that read began. It is unusable until the read has returned. */
interface Copy {
  read?: Observation & { readonly at: Instant };
  recordPut?: Put;
  schedulePut?: Put;
}

/** The copy is read again after this long, to notice deleted keys and corrected clocks. */
const ageMsMax = 3_600_000;
/** Timers stop while a machine is suspended, so a wait compares the clocks this often. */
const sleepMsMax = 60_000;
const refusedWatchRetryMs = 60_000;
/** A wait for the lock ends with a read after this long, in case its watch has missed the release. */
const lockWaitMsMax = 60_000;
/** Most runs end within this time, and their result shows it. Only for a longer one is the lock watched. */
const lockWatchDelayMs = 1_000;
/** If the watch on the lock fails, the keys are read after this long. */
const lockWatchBackoffMs = 1_000;

export class JobMirror {
  readonly #pool: WatchStreamPool;
  readonly #name: string;
  readonly #stop: AbortSignal;
  readonly #changed = new ChangeFlag();
  #copy: Copy = {};
  /** The revision of the last read, after which a new watch starts. */
  #readRevision = 0n;

  /** `stop` ends the watches and every wait. */
  constructor(pool: WatchStreamPool, name: string, stop: AbortSignal) {
    this.#pool = pool;
    this.#name = name;
    this.#stop = stop;
  }

  /** Begins a new copy with `read`. An invalidation during the read discards it, since its cause may be newer. */
  async refresh(read: () => Promise<Observation>): Promise<Observation> {
    const copy: Copy = {};
    this.#copy = copy;
    this.#changed.reset();
    const observation = await read();
    this.#readRevision = observation.state.revision;
    if (this.#copy === copy) copy.read = { ...observation, at: readClocks(this.#pool.context.clock) };
    return observation;
  }

  invalidate(): void {
    this.#copy = {};
    this.#changed.set();
  }

  /** Returns the copy, or undefined if the keys must be read. The next wait ends only at a later change. */
  observe(): Observation | undefined {
    this.#changed.reset();
    const { read } = this.#copy;
    if (read === undefined) return undefined;
    const ageMs = elapsedMs(this.#pool.context.clock, read.at);
    const state = ageMs < ageMsMax ? withPuts(read.state, this.#copy) : undefined;
    return state && { state, nowMs: read.nowMs + ageMs };
  }

  /** Starts the watches, after the first read. */
  follow(): void {
    this.#follow('recordPut', jobRecordKey(this.#name));
    this.#follow('schedulePut', jobScheduleKey(this.#name));
  }

  #follow(which: 'recordPut' | 'schedulePut', key: string): void {
    const signal = this.#stop;
    if (signal.aborted) return;
    const options = { from: this.#readRevision + 1n, only: 'put', signal } as const;
    new Subscription(this.#pool, key, options, {
      onEvent: (event) => {
        // Any other event is a resync: the history was compacted, so puts may have been missed.
        if (event.type !== 'put') return this.invalidate();
        this.#copy[which] = copyPut(event.kv);
        this.#changed.set();
      },
      onEnd: (how) => {
        if (how === 'closed') return;
        // The cause, such as a missing permission, may stop the job too. A read now reports it before the next run.
        this.invalidate();
        void sleep(this.#pool.context.clock, refusedWatchRetryMs, signal).then(() => this.#follow(which, key));
      },
    });
  }

  /** Resolves at the next change, after `ms`, or when the copy gets too old. */
  untilChange(ms: number): Promise<void> {
    return withAnySignal([this.#stop, this.#changed.signal], (signal) => this.#sleepWhileFresh(ms, signal));
  }

  /** Calls `wait` with a signal that aborts when `untilChange(ms)` would resolve, and returns its result. */
  async whileUnchanged<T>(ms: number, wait: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const timeUp = new AbortController();
    void this.#sleepWhileFresh(ms, timeUp.signal).then(() => timeUp.abort(null));
    try {
      return await withAnySignal([this.#stop, this.#changed.signal, timeUp.signal], wait);
    } finally {
      timeUp.abort(null);
    }
  }

  /**
   * Waits until the job's lock may be free. A run normally ends with a put of the record, which is a change, and the
   * copy then shows the lock as free. A holder that crashes writes nothing, so this also watches the lock's keys. The
   * copy does not contain those, so a read must follow every end of the wait other than a change.
   */
  async untilUnlocked(observation: Observation): Promise<void> {
    await this.whileUnchanged(lockWaitMsMax, (signal) => this.#untilLockKeyDeleted(observation, signal));
    if (!this.#changed.signal.aborted) this.invalidate();
  }

  async #untilLockKeyDeleted({ state, nowMs }: Observation, signal: AbortSignal): Promise<void> {
    const { clock } = this.#pool.context;
    // `withPuts` may have taken `isLocked` from a put that is newer than `state.revision`, which is that of the read.
    const putRevision = this.#copy.recordPut?.modRevision ?? 0n;
    const lockedAtRevision = putRevision > state.revision ? putRevision : state.revision;
    // The copy may show a run that crashed long ago. Delaying the watch would then make this instance miss its turn
    // for the next run (turns.ts), so it is delayed only for a run that has just started.
    const run = state.record?.lastRun;
    const isNewRun = run?.result === 'running' && nowMs < run.startedAt + lockWatchDelayMs;
    if (isNewRun) await sleep(clock, lockWatchDelayMs, signal);
    if (signal.aborted) return;
    const options = { from: lockedAtRevision + 1n, only: 'delete', signal } as const;
    await using watch = new Watch(this.#pool, { prefix: `${jobLockName(this.#name)}/` }, options);
    await watch.batch().catch(() => sleep(clock, lockWatchBackoffMs, signal));
  }

  async #sleepWhileFresh(ms: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#pool.context;
    const start = readClocks(clock);
    const ageMs = this.#copy.read === undefined ? 0 : elapsedMs(clock, this.#copy.read.at);
    const totalMs = Math.min(ms, ageMsMax - ageMs);
    for (let leftMs = totalMs; leftMs > 0 && !signal.aborted; leftMs = totalMs - elapsedMs(clock, start)) {
      await sleep(clock, Math.min(leftMs, sleepMsMax), signal);
    }
  }
}

/** Applies the newer puts to a read. Returns undefined if one is not a job's value; the next read reports that. */
function withPuts(read: JobState, { recordPut, schedulePut }: Copy): JobState | undefined {
  let state = read;
  if (schedulePut !== undefined && schedulePut.modRevision > read.revision) {
    const value = decodeScheduleValue(schedulePut.bytes);
    if (value === undefined) return undefined;
    state = { ...state, ...value };
  }
  if (recordPut !== undefined && recordPut.modRevision > read.revision) {
    const record = decodeJobRecord(recordPut.bytes);
    if (record === undefined) return undefined;
    // The lock is not watched here, so it counts as held while the record shows a run in progress.
    state = { ...state, record, isLocked: record.lastRun.result === 'running' };
  }
  return state;
}

/** An event's bytes are part of a buffer of the connection, which they would keep in memory until the next run. */
function copyPut({ bytes, modRevision }: KeyValue): Put {
  return { bytes: new Uint8Array(bytes), modRevision };
}
