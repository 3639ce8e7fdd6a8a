/**
 * Callbacks that replace promises in the busiest RPCs, where four promises per request would be a significant cost. All other RPCs use
 * promises, and this file converts between the two.
 */

/**
 * Receives the result of an operation, once. Neither method may throw, because other waiters are notified after it. Use `ChainedWaiter` for
 * code that can throw.
 */
export interface Waiter<T> {
  done(value: T): void;
  failed(error: unknown): void;
}

export type MaybePromise<T> = T | Promise<T>;

export function settle<T>(waiter: Waiter<T>, value: MaybePromise<T>): void {
  if (value instanceof Promise)
    value.then(
      (result) => waiter.done(result),
      (error: unknown) => waiter.failed(error),
    );
  else waiter.done(value);
}

/** Returns a promise for the result that `start` passes to its waiter. It also rejects if `start` throws. */
export function toPromise<T>(start: (waiter: Waiter<T>) => void): Promise<T> {
  return new Promise((done, failed) => start({ done, failed }));
}

/** The equivalent of `then`: passes a value through `next` to another waiter. Failures, and errors that `next` throws, are forwarded. */
export class ChainedWaiter<From, To> implements Waiter<From> {
  readonly #waiter: Waiter<To>;
  readonly #next: (value: From) => MaybePromise<To>;

  constructor(waiter: Waiter<To>, next: (value: From) => MaybePromise<To>) {
    this.#waiter = waiter;
    this.#next = next;
  }

  done(value: From): void {
    let result: MaybePromise<To>;
    try {
      result = this.#next(value);
    } catch (error) {
      this.#waiter.failed(error);
      return;
    }
    settle(this.#waiter, result);
  }

  failed(error: unknown): void {
    this.#waiter.failed(error);
  }
}
