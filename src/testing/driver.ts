/**
 * Advances virtual time, one step at a time. After each step, all promises that can settle do so before the next. Time passes only while a
 * caller waits for it.
 */
import { LeaseError } from '../client/errors.ts';
import type { Timeline } from './timeline.ts';

/** A caller that waits for time to pass. */
interface Goal {
  /** Latest time for this goal. */
  readonly untilMs: number;
  /** True if its promise settled earlier. */
  done: boolean;
  /** Called when time reaches `untilMs`. */
  reached(): void;
  failed(error: unknown): void;
}

/** Maximum number of steps at one moment; more of them mean an endless loop. */
const stepsAtOnceMax = 1_000_000;
/** Maximum number of quiet steps in a row before promises get a turn anyway. */
const quietStepsMax = 1_000;
/** In real time. */
const warnAfterMs = 1_000;

export class Driver {
  readonly #timeline: Timeline;
  readonly #goals = new Set<Goal>();
  /** Called after each step, before promises settle. */
  readonly #look: () => void;
  #running = false;
  /** A call was made since the last step. */
  #asked = false;
  #warning: NodeJS.Timeout | undefined;
  #stepsAtOnce = 0;
  #failure: { readonly error: unknown } | undefined;

  constructor(timeline: Timeline, look: () => void) {
    this.#timeline = timeline;
    this.#look = look;
  }

  /** Resolves after that much virtual time. */
  advance(ms: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#want({ untilMs: this.#timeline.nowMs + ms, done: false, reached: resolve, failed: reject });
    });
  }

  /** Advances time until the promise settles. After `withinMs` of virtual time, rejects with a `LeaseError` (`timeout`). */
  until<T>(promise: Promise<T>, withinMs: number): Promise<T> {
    return new Promise((resolve, reject) => {
      const goal: Goal = {
        untilMs: this.#timeline.nowMs + withinMs,
        done: false,
        reached: () => reject(new LeaseError('timeout', `nothing came of it in ${withinMs} ms of virtual time`)),
        failed: reject,
      };
      const over = (): void => {
        goal.done = true;
      };
      promise.then(over, over);
      promise.then(resolve, reject);
      this.#want(goal);
    });
  }

  /** The cluster itself failed: rejects all present and future waits. */
  fail(error: unknown): void {
    this.#failure ??= { error };
  }

  /** A client makes a call. If time then stands still for long, a warning says that the test must advance it. */
  asked(): void {
    this.#asked = true;
    if (!this.#running) this.#watch();
  }

  #watch(): void {
    const text = 'a call waits and time stands still: let it pass with `await cluster.until(call)`, or `advance`';
    clearTimeout(this.#warning);
    this.#warning = setTimeout(() => process.emitWarning(text, 'TestCluster'), warnAfterMs).unref();
  }

  stop(): void {
    this.#asked = false;
    clearTimeout(this.#warning);
  }

  #want(goal: Goal): void {
    clearTimeout(this.#warning);
    this.#goals.add(goal);
    if (this.#running) return;
    this.#running = true;
    void this.#run();
  }

  async #run(): Promise<void> {
    for (;;) {
      await settled();
      const goal = this.#nearest();
      if (goal === undefined) break;
      try {
        if (this.#reaches(goal.untilMs)) {
          this.#goals.delete(goal);
          goal.reached();
        }
      } catch (error) {
        this.fail(error);
      }
    }
    this.#running = false;
    if (this.#asked) this.#watch();
  }

  /** Runs steps up to the next one that may have settled promises. Returns true if there is none up to `untilMs`. */
  #reaches(untilMs: number): boolean {
    const timeline = this.#timeline;
    for (let quietSteps = 0; quietSteps < quietStepsMax; quietSteps++) {
      const { nextMs, nowMs } = timeline;
      if (nextMs === undefined || nextMs > untilMs) {
        timeline.moveTo(untilMs);
        return true;
      }
      this.#stepsAtOnce = nextMs === nowMs ? this.#stepsAtOnce + 1 : 0;
      if (this.#stepsAtOnce > stepsAtOnceMax) throw new Error('virtual time stands still: something goes in a circle');
      this.#asked = false;
      const quiet = timeline.runNext();
      this.#look();
      if (!quiet) break;
    }
    return false;
  }

  /** The unfinished goal with the earliest end. */
  #nearest(): Goal | undefined {
    let nearest: Goal | undefined;
    for (const goal of this.#goals) {
      if (goal.done) this.#goals.delete(goal);
      else if (this.#failure !== undefined) {
        this.#goals.delete(goal);
        goal.failed(this.#failure.error);
      } else if (nearest === undefined || goal.untilMs < nearest.untilMs) nearest = goal;
    }
    return nearest;
  }
}

/**
 * Resolves when all promises that can settle have done so: Node runs microtasks to the end before an immediate. Always exactly one turn of
 * the event loop, so that work left to later turns always meets the same step.
 */
function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
