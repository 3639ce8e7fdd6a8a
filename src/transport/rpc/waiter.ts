/** Converts between promises and the callbacks through which a result passes the interceptors. */

/** Receives the result of an operation, once. Neither method may throw. */
export interface Waiter<T> {
  done(value: T): void;
  failed(error: unknown): void;
}

export type MaybePromise<T> = T | Promise<T>;

export function settle<T>(waiter: Waiter<T>, promise: Promise<T>): void {
  promise.then(
    (result) => waiter.done(result),
    (error: unknown) => waiter.failed(error),
  );
}

/** Returns a promise for the result that `start` passes to its waiter. It also rejects if `start` throws. */
export function toPromise<T>(start: (waiter: Waiter<T>) => void): Promise<T> {
  return new Promise((done, failed) => start({ done, failed }));
}
