/** Listening to shared promises. A promise keeps all that `then` was given until it settles, which an outage may put off for long. */

interface Listener<T> {
  done(value: T): void;
  failed(error: unknown): void;
}

const listenersOf = new WeakMap<Promise<unknown>, Set<Listener<unknown>>>();

/** Tells the listener how the promise settles. Returns a function that cancels this. The listener must not throw. */
export function onSettled<T>(promise: Promise<T>, listener: Listener<T>): () => void {
  const listeners = listenersOf.get(promise) ?? listen(promise);
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

function listen(promise: Promise<unknown>): Set<Listener<unknown>> {
  const listeners = new Set<Listener<unknown>>();
  const tell = (step: (listener: Listener<unknown>) => void): void => {
    listenersOf.delete(promise);
    for (const listener of listeners) step(listener);
  };
  listenersOf.set(promise, listeners);
  promise.then(
    (value) => tell((listener) => listener.done(value)),
    (error: unknown) => tell((listener) => listener.failed(error)),
  );
  return listeners;
}
