/**
 * Chooses the instance for a run. All instances see that a run is due at the same moment. If all tried at once, the
 * quickest would take every job, even one that it has just failed, and the others' requests would be wasted. So each
 * waits for its turn, and gives up as soon as its watch shows another's start. No instance needs to know the others.
 * Invariants: V21 (a run goes to an instance that can make it).
 */
import { type Clock, sleep } from '../clock.ts';

/** The jobs that a client is running or starting. */
export interface Load {
  count: number;
  /** The runs of its schedules that have failed since one succeeded, and the monotonic time of the last. */
  failed?: { readonly count: number; readonly atMs: number } | undefined;
}

/** What decides an instance's place for one start, besides its load. */
export interface Standing {
  /** The time between two scheduled runs, of which the wait may take only a small part. */
  readonly intervalMs: number;
  /** Every instance waits this long first. */
  readonly delayMs: number;
  /** It made the job's last run, and that succeeded. So an instance that is alone does not wait. */
  readonly isIncumbent: boolean;
  /** Whether this occurrence has already failed in this very instance, or in another process on its host. */
  readonly failedOn: 'instance' | 'host' | 'neither';
  /** Its latest run among the job's last five has failed. */
  readonly hasFailedJob: boolean;
}

/** Without failures, every instance has its turn within one *window* of this length, however busy it is. */
const windowMsMax = 2_000;
const windowsPerInterval = 16;
/** The windows that an instance leaves to the others, by `Standing.failedOn`. */
const windowsSkipped = { neither: 0, host: 1, instance: 2 };
/** An instance with this load has its turn in the middle of a window. */
const middleLoad = 6;
/** An instance that has failed the job counts as this much busier. That puts it at the end of its window. */
const failedJobLoad = 50;
/** An instance's failures count for this many of a job's intervals, so that one which works again gets runs again. */
const failureIntervals = 16;
/** Among equally busy instances, up to about this many, the first is clearly ahead of the second. */
const rivals = 400;
/** A wait that a rising load has extended looks at the load at most this often. */
const recheckMsMin = 50;

/** One instance's wait for one start. */
export class Turn {
  readonly #clock: Clock;
  readonly #load: Load;
  readonly #windowMs: number;
  /** When the window begins in which this instance has its turn. */
  readonly #windowStartMs: number;
  /** Orders instances with the same load. From 0 to 1, and rarely small. */
  readonly #fraction: number;
  readonly #addedLoad: number;
  /** Earlier failures of the instance do not count. */
  readonly #failuresFromMs: number;

  constructor(clock: Clock, load: Load, { intervalMs, delayMs, isIncumbent, failedOn, hasFailedJob }: Standing) {
    this.#clock = clock;
    this.#load = load;
    this.#windowMs = Math.min(windowMsMax, intervalMs / windowsPerInterval);
    this.#windowStartMs = clock.monotonicMs() + delayMs + windowsSkipped[failedOn] * this.#windowMs;
    this.#fraction = isIncumbent ? 0 : Math.log1p(clock.random() * (rivals - 1)) / Math.log(rivals);
    this.#addedLoad = hasFailedJob && failedOn === 'neither' ? failedJobLoad : 0;
    this.#failuresFromMs = clock.monotonicMs() - failureIntervals * intervalMs;
  }

  /**
   * Waits for this instance's turn, which then counts as load until the result is disposed of. Resolves to undefined if
   * `signal` aborts first.
   */
  async take(signal: AbortSignal): Promise<Disposable | undefined> {
    for (let msMin = 0; !signal.aborted && this.#remainingMs() > 0; msMin = recheckMsMin) {
      await sleep(this.#clock, Math.max(msMin, this.#remainingMs()), signal);
    }
    if (signal.aborted) return undefined;
    this.#load.count++;
    return { [Symbol.dispose]: () => void this.#load.count-- };
  }

  /** An instance that fails at once would always be the least busy, so its failed runs still count as load. */
  #remainingMs(): number {
    const { failed } = this.#load;
    const failedCount = failed !== undefined && failed.atMs > this.#failuresFromMs ? failed.count : 0;
    const rank = this.#load.count + this.#fraction + failedCount + this.#addedLoad;
    return this.#windowStartMs + (this.#windowMs * rank) / (rank + middleLoad) - this.#clock.monotonicMs();
  }
}
