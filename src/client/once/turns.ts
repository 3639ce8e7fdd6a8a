/**
 * Chooses the instance for a run. All instances see that a run is due at the same moment. If all tried at once, the
 * quickest would take every job, even one that it has just failed, and the others' requests would be wasted. So each
 * waits for its *turn*, and gives up as soon as its watch shows another's start. No instance needs to know the others.
 *
 * Two things decide when a client's schedule has its turn:
 *
 * - A delay, which grows with the client's *load*: the runs that it is making or starting (`Turn.atMs`).
 * - A limit on the starts that the client has in flight. In a burst, the cluster responds more slowly than any delay
 *   allows for, and all instances would try all jobs before they had seen each other's starts. The limit rises while
 *   the client's starts succeed, and falls when they collide. Each client tries its jobs in an order of its own.
 *
 * Invariants: V21 (a run goes to an instance that can make it).
 */
import type { Clock, Timer } from '../clock.ts';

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

/** The turns for which a client has begun to wait at about the same time. */
interface Burst {
  readonly startMs: number;
  size: number;
}

interface Load {
  count: number;
  /** The runs of the client's schedules that have failed since one succeeded, and the monotonic time of the last. */
  failed?: { readonly count: number; readonly atMs: number } | undefined;
}

/** A wait for a turn, and then the turn itself, which counts as load. Disposing of it ends either. */
export interface Place extends Disposable {
  readonly hasTurn: boolean;
  /** The start is no longer in flight. It has `won` if it was recorded. Only the first call counts. */
  endStart(result: 'won' | 'lost'): void;
}

/** Without failures, every instance's delay ends within one *window* of this length, however busy it is. */
const windowMsMax = 2_000;
const windowsPerInterval = 16;
/** The windows that an instance leaves to the others, by `Standing.failedOn`. */
const windowsSkipped = { neither: 0, host: 1, instance: 2 };
/** An instance with this load has its turn in the middle of a window. */
const middleLoad = 6;
/** In a larger burst, the load is scaled down to this size, or all but the first runs would wait for a whole window. */
const burstSizeMax = 8;
/** An instance that has failed the job counts as this much busier. That puts it at the end of its window. */
const failedJobLoad = 50;
/** An instance's failures count for this many of a job's intervals, so that one which works again gets runs again. */
const failureIntervals = 16;
/** Among equally busy instances, up to about this many, the first is clearly ahead of the second. */
const rivals = 400;
/** Bounds of the limit on starts in flight. */
const startsMin = 4;
const startsMax = 64;
/** A collision lowers the limit by as much as this many successful starts have raised it. */
const startsPerCollision = 4;

/** One instance's delay for one start. */
export class Turn {
  /** A client tries the turns with a lower number first. */
  readonly order: number;
  readonly #burst: Burst;
  readonly #windowMs: number;
  /** When the window begins in which this instance has its turn. */
  readonly #windowStartMs: number;
  /** Orders instances with the same load. From 0 to 1, and rarely small. */
  readonly #fraction: number;
  readonly #addedLoad: number;
  /** Earlier failures of the instance do not count. */
  readonly #failuresFromMs: number;

  constructor(clock: Clock, burst: Burst, { intervalMs, delayMs, isIncumbent, failedOn, hasFailedJob }: Standing) {
    this.#burst = burst;
    this.#windowMs = Math.min(windowMsMax, intervalMs / windowsPerInterval);
    this.#windowStartMs = clock.monotonicMs() + delayMs + windowsSkipped[failedOn] * this.#windowMs;
    const draw = clock.random();
    this.#fraction = isIncumbent ? 0 : Math.log1p(draw * (rivals - 1)) / Math.log(rivals);
    this.#addedLoad = hasFailedJob && failedOn === 'neither' ? failedJobLoad : 0;
    this.#failuresFromMs = clock.monotonicMs() - failureIntervals * intervalMs;
    this.order = this.#fraction + this.#addedLoad;
  }

  /** When the delay ends. An instance that fails at once would always be the least busy, so its failures are load. */
  atMs({ count, failed }: Load): number {
    const failedCount = failed !== undefined && failed.atMs > this.#failuresFromMs ? failed.count : 0;
    const scale = Math.min(1, burstSizeMax / this.#burst.size);
    const rank = Math.max(this.#fraction, (count + this.#fraction + failedCount) * scale) + this.#addedLoad;
    return this.#windowStartMs + (this.#windowMs * rank) / (rank + middleLoad);
  }
}

interface Waiter {
  readonly turn: Turn;
  admit(): void;
}

/** The turns of all schedules of one client. */
export class Turns {
  readonly #clock: Clock;
  readonly #load: Load = { count: 0 };
  #burst: Burst = { startMs: 0, size: 0 };
  #waiters = new Set<Waiter>();
  #areWaitersSorted = true;
  #starts = 0;
  #startsLimit = startsMin;
  #check: { readonly atMs: number; readonly timer: Timer } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Begins the delay. */
  create(standing: Standing): Turn {
    const nowMs = this.#clock.monotonicMs();
    if (this.#waiters.size === 0 && this.#starts === 0) this.#startsLimit = startsMin;
    if (this.#waiters.size === 0 || nowMs > this.#burst.startMs + windowMsMax) {
      this.#burst = { startMs: nowMs, size: 0 };
    }
    this.#burst.size++;
    return new Turn(this.#clock, this.#burst, standing);
  }

  /** Waits for the turn, and then calls `onTurn`. */
  enter(turn: Turn, onTurn: () => void): Place {
    let isStarting = false;
    const admit = (): void => {
      isStarting = place.hasTurn = true;
      onTurn();
    };
    const waiter = { turn, admit };
    const place = {
      hasTurn: false,
      endStart: (result: 'won' | 'lost'): void => {
        if (!isStarting) return;
        isStarting = false;
        this.#starts--;
        this.#changeLimit(result === 'won' ? 1 : -startsPerCollision);
      },
      [Symbol.dispose]: (): void => {
        place.endStart('lost');
        if (place.hasTurn) this.#changeLoad(-1);
        else if (this.#waiters.delete(waiter) && this.#waiters.size === 0) this.#cancelCheck();
      },
    };
    this.#waiters.add(waiter);
    this.#areWaitersSorted = false;
    this.#checkSoon();
    return place;
  }

  /** Counts a run that has had no turn as load, until the result is disposed of. */
  addLoad(): Disposable {
    this.#changeLoad(1);
    return { [Symbol.dispose]: () => this.#changeLoad(-1) };
  }

  onSucceeded(): void {
    this.#load.failed = undefined;
  }

  /** A failure takes back what its start has added to the limit, so a failing instance gets little of a long burst. */
  onFailed(): void {
    this.#load.failed = { count: (this.#load.failed?.count ?? 0) + 1, atMs: this.#clock.monotonicMs() };
    this.#changeLimit(-1);
  }

  #changeLimit(by: number): void {
    this.#startsLimit = Math.max(startsMin, Math.min(startsMax, this.#startsLimit + by));
    this.#checkSoon();
  }

  #changeLoad(by: number): void {
    this.#load.count += by;
    this.#checkSoon();
  }

  /** A check may look at all waiters, so one check serves all that has happened in this turn of the event loop. */
  #checkSoon(): void {
    this.#checkAt(this.#clock.monotonicMs());
  }

  #checkAt(atMs: number): void {
    if (this.#waiters.size === 0 || (this.#check?.atMs ?? Number.POSITIVE_INFINITY) <= atMs) return;
    this.#cancelCheck();
    const timer = this.#clock.after(Math.max(0, Math.ceil(atMs - this.#clock.monotonicMs())), () => this.#admit());
    this.#check = { atMs, timer };
  }

  #cancelCheck(): void {
    this.#check?.timer.cancel();
    this.#check = undefined;
  }

  /** Gives the waiters whose delay has ended their turns, up to the limit. */
  #admit(): void {
    this.#check = undefined;
    if (!this.#areWaitersSorted) {
      this.#waiters = new Set([...this.#waiters].sort((a, b) => a.turn.order - b.turn.order));
      this.#areWaitersSorted = true;
    }
    const nowMs = this.#clock.monotonicMs();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const waiter of this.#waiters) {
      // The end of a start causes the next check.
      if (this.#starts >= this.#startsLimit) return;
      const atMs = waiter.turn.atMs(this.#load);
      if (atMs > nowMs) {
        nextMs = Math.min(nextMs, atMs);
        continue;
      }
      this.#waiters.delete(waiter);
      this.#starts++;
      this.#load.count++;
      waiter.admit();
    }
    this.#checkAt(nextMs);
  }
}
