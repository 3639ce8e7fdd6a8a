/**
 * Defers the results that the node produces during a turn (one iteration of the Raft loop) until the turn ends, and delivers them in order
 * in one microtask. A `Waiter` (the callbacks of a request) may read the state and enqueue input, which is not allowed during a turn.
 */
import type { Waiter } from '../transport/rpc/waiter.ts';

const resolved = Promise.resolve();

export class AfterTurn {
  #waiters: Waiter<unknown>[] = [];
  #values: unknown[] = [];

  resolve<T>(waiter: Waiter<T>, value: T): void {
    this.#values.push(value);
    if (this.#waiters.push(waiter) === 1) void resolved.then(this.#flush);
  }

  reject(waiter: Waiter<never>, error: unknown): void {
    this.resolve({ done: () => waiter.failed(error), failed: () => undefined }, undefined);
  }

  readonly #flush = (): void => {
    const waiters = this.#waiters;
    const values = this.#values;
    this.#waiters = [];
    this.#values = [];
    for (let i = 0; i < waiters.length; i++) waiters[i]?.done(values[i]);
  };
}
