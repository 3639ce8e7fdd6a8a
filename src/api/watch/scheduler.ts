/**
 * Limits the work that all watch streams together do per event loop iteration, so that thousands of streams or watchers cannot delay a
 * heartbeat or an apply (W12). `WatchScheduler` lets the streams send events round-robin. `WatchTaskQueue` paces the other work per
 * watcher: creation, cancellation and progress notifications.
 * Invariants (docs/internals/invariants.md): W12 (slow watchers use bounded memory).
 */

import { type Linked, LinkedQueue } from '../../base/collections/linked-queue.ts';
import { watchPullsPerIterationMax } from '../../base/limits.ts';
import type { Incoming } from '../../transport/rpc/service.ts';

/** A stream that may have something to send. */
export interface Sender extends Linked<Sender> {
  /**
   * Sends events using at most `pullsMax` pulls, and returns the number used. A pull reads one watcher's next batch of events from the
   * `WatchHub` (state/watch/hub.ts). The sender reschedules itself if it has more.
   */
  send(pullsMax: number): number;
}

export class WatchScheduler {
  readonly #waiting = new LinkedQueue<Sender>();
  #isScheduled = false;

  /** May be called while the node applies entries, because sending starts asynchronously. */
  add(sender: Sender): void {
    this.#waiting.add(sender);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => this.#run());
  }

  remove(sender: Sender): void {
    this.#waiting.remove(sender);
  }

  #run(): void {
    let pullsLeft = watchPullsPerIterationMax;
    // A sender added again during this loop comes last in it.
    for (let sender = this.#waiting.take(); sender !== undefined; sender = this.#waiting.take()) {
      // Even a sender with nothing to pull costs some time.
      pullsLeft -= Math.max(1, sender.send(pullsLeft));
      if (pullsLeft <= 0) break;
    }
    this.#isScheduled = !this.#waiting.isEmpty;
    if (this.#isScheduled) setImmediate(() => this.#run());
  }
}

export const watchTasksPerIterationMax = 32;

/** A sequence of tasks that yields after each. */
export type WatchTasks = Iterator<void, void>;

export class WatchTaskQueue {
  readonly #waiting = new Set<WatchTasks>();
  /** How many more tasks may run in this event loop iteration. */
  #budget = watchTasksPerIterationMax;

  /** Runs as many tasks now as the budget allows, and the rest round-robin in later iterations. */
  add(tasks: WatchTasks): void {
    this.#waiting.add(tasks);
    this.#run();
  }

  /** Wraps a stream so that each request counts as a task, and reading pauses when the budget is used up. */
  throttle(incoming: Incoming): Incoming {
    let [isPaused, isThrottled] = [false, false];
    const resume = (): void => {
      if (!isPaused && !isThrottled) incoming.resume();
    };
    const unthrottle = (): IteratorResult<void, void> => {
      isThrottled = false;
      resume();
      return { done: true, value: undefined };
    };
    const chargeRequest = (): void => {
      this.#charge();
      if (this.#budget > 0 || isThrottled) return;
      isThrottled = true;
      incoming.pause();
      this.add({ next: unthrottle });
    };
    return {
      listen: (sink) =>
        incoming.listen({
          message: (bytes) => {
            sink.message(bytes);
            chargeRequest();
          },
          end: () => sink.end(),
        }),
      pause: () => {
        isPaused = true;
        incoming.pause();
      },
      resume: () => {
        isPaused = false;
        resume();
      },
    };
  }

  #charge(): void {
    const isFirstInIteration = this.#budget === watchTasksPerIterationMax;
    this.#budget--;
    if (!isFirstInIteration) return;
    setImmediate(() => {
      this.#budget = watchTasksPerIterationMax;
      this.#run();
    });
  }

  #run(): void {
    // A sequence that is added again comes last in this loop.
    for (const tasks of this.#waiting) {
      if (this.#budget <= 0) return;
      this.#waiting.delete(tasks);
      this.#charge();
      if (tasks.next().done !== true) this.#waiting.add(tasks);
    }
  }
}
