/**
 * Tells waiters after the node's turn what it has answered within it, in order: they read the state and queue input, and a turn is no place
 * for either. One microtask serves all of a turn.
 */
import type { Waiter } from '../wire/waiter.ts';

const now = Promise.resolve();

export class AfterTurn {
  #waiters: Waiter<unknown>[] = [];
  #values: unknown[] = [];

  tell<T>(waiter: Waiter<T>, value: T): void {
    this.#values.push(value);
    if (this.#waiters.push(waiter) === 1) void now.then(this.#tellAll);
  }

  fail(waiter: Waiter<never>, error: unknown): void {
    this.tell({ done: () => waiter.failed(error), failed: () => undefined }, undefined);
  }

  readonly #tellAll = (): void => {
    const waiters = this.#waiters;
    const values = this.#values;
    this.#waiters = [];
    this.#values = [];
    for (let at = 0; at < waiters.length; at++) waiters[at]?.done(values[at]);
  };
}
