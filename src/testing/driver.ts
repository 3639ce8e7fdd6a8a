/**
 * Advances the virtual time of a test cluster, one step at a time. A step is a callback on the `Timeline`, such as a
 * timer or the delivery of a message. Time passes only while a caller waits for it, with `advance` or `until`.
 *
 * A step may settle promises, whose callbacks must run before time moves on. So the driver yields to the event loop
 * after each step. That is slow, and is skipped after a *quiet* step: one that has declared that it settled none.
 */
import { LeaseError } from '../client/errors.ts';
import { afterRealTime, nextIteration } from './real-timers.ts';
import type { Timeline } from './timeline.ts';

/** A caller that waits for time to pass. */
interface Waiter {
  /** The virtual time at which the caller stops waiting. */
  readonly untilMs: number;
  /** True once the promise passed to `until` has settled. */
  done: boolean;
  /** Called when time reaches `untilMs`. */
  onReached(): void;
  onFailed(error: unknown): void;
}

/** The maximum number of steps at one instant. More indicate an infinite loop. */
const stepsPerInstantMax = 1_000_000;
/** The maximum number of consecutive quiet steps (`Timeline.markQuiet`) before yielding to the event loop. */
const quietStepsMax = 1_000;
/** How long, in real time, a call may be pending without virtual time advancing before a warning is emitted. */
const warnAfterMs = 1_000;

export class Driver {
  readonly #timeline: Timeline;
  readonly #waiters = new Set<Waiter>();
  /** Called after each step, before promises settle. */
  readonly #afterStep: () => void;
  #running = false;
  /** A client has made a request since the last step. */
  #hasNewRequest = false;
  /** A test that awaits a call without advancing time would hang silently, so a real timer warns of that. */
  #cancelWarning: (() => void) | undefined;
  #stepsThisInstant = 0;
  #failure: { readonly error: unknown } | undefined;

  constructor(timeline: Timeline, afterStep: () => void) {
    this.#timeline = timeline;
    this.#afterStep = afterStep;
  }

  /** Resolves after that much virtual time. */
  advance(ms: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#addWaiter({ untilMs: this.#timeline.nowMs + ms, done: false, onReached: resolve, onFailed: reject });
    });
  }

  /**
   * Advances time until the promise settles. After `withinMs` of virtual time, rejects with a `LeaseError` (`timeout`).
   */
  until<T>(promise: Promise<T>, withinMs: number): Promise<T> {
    return new Promise((resolve, reject) => {
      const waiter: Waiter = {
        untilMs: this.#timeline.nowMs + withinMs,
        done: false,
        onReached: () =>
          reject(new LeaseError('timeout', `the promise did not settle within ${withinMs} ms of virtual time`)),
        onFailed: reject,
      };
      const markDone = (): void => {
        waiter.done = true;
      };
      promise.then(markDone, markDone);
      promise.then(resolve, reject);
      this.#addWaiter(waiter);
    });
  }

  /** Reports a failure of the cluster itself, which rejects all current and future waits. */
  fail(error: unknown): void {
    this.#failure ??= { error };
  }

  /** Called when a client makes a request. If virtual time is not advanced soon afterwards, a warning is emitted. */
  onRequest(): void {
    this.#hasNewRequest = true;
    if (!this.#running) this.#scheduleWarning();
  }

  #scheduleWarning(): void {
    const text = 'a call is pending but virtual time is not advancing: use `await cluster.until(call)` or `advance`';
    this.#cancelWarning?.();
    this.#cancelWarning = afterRealTime(warnAfterMs, () => process.emitWarning(text, 'TestCluster'));
  }

  /** Cancels the pending warning. It does not stop a run. */
  stop(): void {
    this.#hasNewRequest = false;
    this.#cancelWarning?.();
  }

  #addWaiter(waiter: Waiter): void {
    this.#cancelWarning?.();
    this.#waiters.add(waiter);
    if (this.#running) return;
    this.#running = true;
    void this.#run();
  }

  async #run(): Promise<void> {
    for (;;) {
      await flushMicrotasks();
      this.#removeFinishedWaiters();
      const waiter = this.#nearestWaiter();
      if (waiter === undefined) break;
      try {
        if (this.#runUntil(waiter.untilMs)) {
          this.#waiters.delete(waiter);
          waiter.onReached();
        }
      } catch (error) {
        this.fail(error);
      }
    }
    this.#running = false;
    if (this.#hasNewRequest) this.#scheduleWarning();
  }

  /** Runs steps up to the next one that may have settled promises. Returns true if none is due by `untilMs`. */
  #runUntil(untilMs: number): boolean {
    const timeline = this.#timeline;
    for (let quietSteps = 0; quietSteps < quietStepsMax; quietSteps++) {
      const { nextMs, nowMs } = timeline;
      if (nextMs === undefined || nextMs > untilMs) {
        timeline.moveTo(untilMs);
        return true;
      }
      this.#stepsThisInstant = nextMs === nowMs ? this.#stepsThisInstant + 1 : 0;
      if (this.#stepsThisInstant > stepsPerInstantMax) {
        throw new Error('virtual time is not advancing: infinite loop detected');
      }
      this.#hasNewRequest = false;
      const quiet = timeline.runNext();
      this.#afterStep();
      if (!quiet) break;
    }
    return false;
  }

  /** Removes the waiters whose promise has settled. After a failure, it also rejects and removes all others. */
  #removeFinishedWaiters(): void {
    for (const waiter of this.#waiters) {
      if (!waiter.done && this.#failure !== undefined) waiter.onFailed(this.#failure.error);
      if (waiter.done || this.#failure !== undefined) this.#waiters.delete(waiter);
    }
  }

  #nearestWaiter(): Waiter | undefined {
    let nearest: Waiter | undefined;
    for (const waiter of this.#waiters) if (nearest === undefined || waiter.untilMs < nearest.untilMs) nearest = waiter;
    return nearest;
  }
}

/**
 * Resolves after all pending microtasks. It always takes exactly one event loop iteration, so work deferred to later
 * iterations interleaves with the steps deterministically.
 */
function flushMicrotasks(): Promise<void> {
  return nextIteration();
}
