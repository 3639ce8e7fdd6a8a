/**
 * Each process that calls `client.schedule`, an *instance*, keeps a copy of the job's keys (../listing/jobs.ts): the
 * last read, plus the values that its watches and its own writes have shown since. With it, the instance sees without
 * a request that another has started a run. The copy can be late, so each write requires the keys to be as in it.
 *
 * The instance repeats two steps. It gets the state from `observe`, or from `refresh` if the copy is unusable, and then
 * waits with `untilChange`. A *change* is a newer value, or the invalidation of the copy. One that comes between the
 * two steps ends the wait at once.
 */
import { onAbort } from '../abort.ts';
import { elapsedMs, type Instant, readClocks, type Timer } from '../clock.ts';
import { decodeJobRecord, decodeScheduleValue, jobLockName } from '../listing/jobs.ts';
import type { WatchStreamPool } from '../watch/stream-pool.ts';
import { Subscription } from '../watch/subscription.ts';
import type { JobState } from './job-keys.ts';
import type { Follower, JobWatches } from './job-watches.ts';
import type { Stored, ValueKey } from './record.ts';

/** The job's keys, and the cluster's time. */
export interface Observation {
  readonly state: JobState;
  readonly nowMs: number;
}

/** It is unusable until its read has returned. */
interface Copy {
  /** `nowMs` was the cluster's time at `at`. */
  read?: { state: JobState; readonly nowMs: number; readonly at: Instant };
  /** The latest values that are not yet part of `state`. */
  readonly pending: { [Key in ValueKey]?: Stored | undefined };
}

/** The copy is read again after this long, to notice corrected clocks and a watch that has silently failed. */
const ageMsMax = 3_600_000;
/** Timers stop while a machine is suspended, so a wait compares the clocks this often. */
const sleepMsMax = 60_000;
/** A wait for the lock ends with a read after this long, in case its watch has missed the release. */
const lockWaitMsMax = 60_000;
/** Most runs end within this time, and their result shows it. Only for a longer one is the lock watched. */
const lockWatchDelayMs = 1_000;
/** If the watch on the lock fails, the keys are read after this long. */
const lockWatchBackoffMs = 1_000;

export class JobMirror implements Follower {
  readRevision = 0n;
  readonly #pool: WatchStreamPool;
  readonly #name: string;
  readonly #stop: AbortSignal;
  #copy: Copy = { pending: {} };
  #hasChanged = false;
  #endWait: (() => void) | undefined;
  /** Undefined once the first read has returned. */
  #startWatches: (() => void) | undefined;

  /** `stop` ends the watches and every wait. */
  constructor(pool: WatchStreamPool, watches: JobWatches, name: string, stop: AbortSignal) {
    this.#pool = pool;
    this.#name = name;
    this.#stop = stop;
    this.#startWatches = watches.follow(name, this, stop);
    onAbort(stop, () => this.wake());
  }

  /** Begins a new copy with `read`. An invalidation during the read discards it, since its cause may be newer. */
  async refresh(read: () => Promise<Observation>): Promise<Observation> {
    const copy: Copy = { pending: {} };
    this.#copy = copy;
    this.#hasChanged = false;
    const observation = await read();
    this.readRevision = observation.state.revision;
    this.#startWatches?.();
    this.#startWatches = undefined;
    if (this.#copy === copy) copy.read = { ...observation, at: readClocks(this.#pool.context.clock) };
    return observation;
  }

  invalidate(): void {
    this.#copy = { pending: {} };
    this.#onChange();
  }

  /** Takes a value from a watch or a write. Both may show the same value, and in either order. */
  onStored(key: ValueKey, { value, modRevision }: Stored): void {
    const { read, pending } = this.#copy;
    const known = key === 'record' ? read?.state.modRevision : read?.state.scheduleRevision;
    if (modRevision <= (pending[key]?.modRevision ?? known ?? 0n)) return;
    pending[key] = { value, modRevision };
    this.#onChange();
  }

  /** Returns the copy, or undefined if the keys must be read. The next wait ends only at a later change. */
  observe(): Observation | undefined {
    this.#hasChanged = false;
    const { read, pending } = this.#copy;
    if (read === undefined) return undefined;
    const ageMs = elapsedMs(this.#pool.context.clock, read.at);
    const state = ageMs < ageMsMax ? withValues(read.state, pending) : undefined;
    if (state === undefined) return undefined;
    // The values are part of a buffer of the connection, which they would keep in memory until the next run.
    pending.record = pending.schedule = undefined;
    read.state = state;
    return { state, nowMs: read.nowMs + ageMs };
  }

  /** Resolves at the next change, at `wake`, after `ms`, or when the copy gets too old. */
  untilChange(ms: number): Promise<void> {
    if (this.#hasChanged || this.#stop.aborted) return Promise.resolve();
    const { clock } = this.#pool.context;
    const start = readClocks(clock);
    const totalMs = Math.min(ms, ageMsMax - elapsedMs(clock, this.#copy.read?.at ?? start));
    return new Promise((resolve) => {
      let timer: Timer | undefined;
      this.#endWait = () => {
        this.#endWait = undefined;
        timer?.cancel();
        resolve();
      };
      const checkTime = (): void => {
        const leftMs = totalMs - elapsedMs(clock, start);
        if (leftMs > 0) timer = clock.after(Math.min(Math.ceil(leftMs), sleepMsMax), checkTime);
        else this.wake();
      };
      checkTime();
    });
  }

  /** Like `untilChange`, for a change that is expected. If none comes, the copy is wrong, and a read must follow. */
  async untilExpectedChange(ms: number): Promise<void> {
    await this.untilChange(ms);
    if (!this.#hasChanged) this.invalidate();
  }

  /** Ends the present wait, if any. */
  wake(): void {
    this.#endWait?.();
  }

  /**
   * Waits until the job's lock may be free. A run normally ends with a put of the record, which is a change, and the
   * copy then shows the lock as free. A holder that crashes writes nothing, so this also watches the lock's keys.
   */
  async untilUnlocked({ state, nowMs }: Observation): Promise<void> {
    // The copy may show a run that crashed long ago. Delaying the watch would then make this instance miss its turn
    // for the next run (turns.ts), so it is delayed only for a run that has just started.
    const run = state.record?.lastRun;
    if (run?.result === 'running' && nowMs < run.startedAt + lockWatchDelayMs) await this.untilChange(lockWatchDelayMs);
    if (this.#hasChanged || this.#stop.aborted) return;
    // `withValues` may have taken `isLocked` from a record that is newer than `state.revision`, which is of the read.
    const from = state.modRevision > state.revision ? state.modRevision + 1n : state.revision + 1n;
    let hasFailed = false;
    const onEnd = (how: 'failed' | 'closed'): void => {
      hasFailed = how === 'failed';
      if (hasFailed) this.wake();
    };
    const locks = { prefix: `${jobLockName(this.#name)}/` };
    const watch = new Subscription(this.#pool, locks, { from, only: 'delete' }, { onEvent: () => this.wake(), onEnd });
    await this.untilChange(lockWaitMsMax);
    watch.close();
    await this.untilExpectedChange(hasFailed ? lockWatchBackoffMs : 0);
  }

  #onChange(): void {
    this.#hasChanged = true;
    this.wake();
  }
}

/** Applies the newer values to a state. Returns undefined if one is not a job's; the next read reports that. */
function withValues(known: JobState, { record: recordPut, schedule }: Copy['pending']): JobState | undefined {
  let state = known;
  if (schedule !== undefined && schedule.modRevision > known.revision) {
    const value = decodeScheduleValue(schedule.value);
    if (value === undefined) return undefined;
    state = { ...state, ...value, scheduleRevision: schedule.modRevision };
  }
  if (recordPut !== undefined && recordPut.modRevision > known.revision) {
    const record = decodeJobRecord(recordPut.value);
    if (record === undefined) return undefined;
    // The lock is not watched here, so it counts as held while the record shows a run in progress.
    state = { ...state, record, modRevision: recordPut.modRevision, isLocked: record.lastRun.result === 'running' };
  }
  return state;
}
