/**
 * Removable listeners for shared promises. A promise retains every `then` callback until it settles, which leaks memory
 * in a long outage.
 */

interface Listener<T> {
  onFulfilled(value: T): void;
  onRejected(error: unknown): void;
}

const listenersByPromise = new WeakMap<Promise<unknown>, Set<Listener<unknown>>>();

/** Notifies the listener when the promise settles. Returns an unsubscribe function. The listener must not throw. */
export function onSettled<T>(promise: Promise<T>, listener: Listener<T>): () => void {
  const listeners = listenersByPromise.get(promise) ?? listen(promise);
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

function listen(promise: Promise<unknown>): Set<Listener<unknown>> {
  const listeners = new Set<Listener<unknown>>();
  const notify = (callback: (listener: Listener<unknown>) => void): void => {
    listenersByPromise.delete(promise);
    for (const listener of listeners) callback(listener);
  };
  listenersByPromise.set(promise, listeners);
  promise.then(
    (value) => notify((listener) => listener.onFulfilled(value)),
    (error: unknown) => notify((listener) => listener.onRejected(error)),
  );
  return listeners;
}
