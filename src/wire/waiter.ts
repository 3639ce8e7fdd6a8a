/**
 * Callbacks in place of promises, for the busiest calls: a short call would make four, which is a good part of its time. All others use
 * promises, and this file converts between the two.
 */

/** Hears once how something has ended. Neither method may throw: others wait behind it. `Before` catches. */
export interface Waiter<T> {
  done(value: T): void;
  failed(error: unknown): void;
}

/** A value that is there, or will be. */
export type Soon<T> = T | Promise<T>;

export function settle<T>(waiter: Waiter<T>, value: Soon<T>): void {
  if (value instanceof Promise)
    value.then(
      (made) => waiter.done(made),
      (error: unknown) => waiter.failed(error),
    );
  else waiter.done(value);
}

/** The promise of what `begin` tells its waiter, or throws. */
export function promised<T>(begin: (waiter: Waiter<T>) => void): Promise<T> {
  return new Promise((done, failed) => begin({ done, failed }));
}

/** A step before a waiter, who gets what `next` returns or throws, and any failure before it. */
export class Before<From, To> implements Waiter<From> {
  readonly #waiter: Waiter<To>;
  readonly #next: (value: From) => Soon<To>;

  constructor(waiter: Waiter<To>, next: (value: From) => Soon<To>) {
    this.#waiter = waiter;
    this.#next = next;
  }

  done(value: From): void {
    let made: Soon<To>;
    try {
      made = this.#next(value);
    } catch (error) {
      this.#waiter.failed(error);
      return;
    }
    settle(this.#waiter, made);
  }

  failed(error: unknown): void {
    this.#waiter.failed(error);
  }
}
