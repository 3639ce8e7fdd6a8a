/**
 * Utilities for AbortSignals. The library adds at most one listener to a signal, however many callbacks wait for it,
 * and removes the listener when the last callback unsubscribes. Long-lived signals therefore accumulate no listeners,
 * and Node warns of no leak.
 */
import { onSettled } from './settled.ts';

/** The callbacks registered for one signal, and the listener that runs them. */
interface Subscription {
  readonly callbacks: Set<() => void>;
  readonly run: () => void;
}

const subscriptions = new WeakMap<AbortSignal, Subscription>();

/**
 * Calls `callback` when the signal aborts, or immediately if it already has. Returns a function that unsubscribes.
 * `callback` must not throw. Does nothing without a signal.
 */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal === undefined) return () => {};
  if (signal.aborted) {
    callback();
    return () => {};
  }
  const { callbacks, run } = subscriptions.get(signal) ?? listen(signal);
  // The wrapper allows the same callback to be registered twice.
  const wrapper = (): void => callback();
  callbacks.add(wrapper);
  return () => {
    if (!callbacks.delete(wrapper) || callbacks.size > 0) return;
    subscriptions.delete(signal);
    signal.removeEventListener('abort', run);
  };
}

const checkKey = Symbol('check');

interface CheckedSignal extends AbortSignal {
  /** Undefined while it runs, because it may read the signal. */
  [checkKey]?: (() => unknown) | undefined;
}

/** All signals share these functions. With functions of its own, V8 would give each a dictionary of properties. */
const checkingProperties: PropertyDescriptorMap & ThisType<CheckedSignal> = {
  [checkKey]: { writable: true },
  aborted: {
    get() {
      return readAfterCheck(this, 'aborted');
    },
  },
  reason: {
    get() {
      return readAfterCheck(this, 'reason');
    },
  },
  throwIfAborted: {
    value(): void {
      if (this.aborted) throw this.reason;
    },
  },
};

/**
 * Makes a signal call `check`, which may abort it, before it reports its state. A timer alone would be late after a
 * blocked event loop.
 */
export function checkOnRead(signal: AbortSignal, check: () => unknown): void {
  Object.defineProperties<CheckedSignal>(signal, checkingProperties)[checkKey] = check;
}

function readAfterCheck(signal: CheckedSignal, name: 'aborted' | 'reason'): unknown {
  const check = signal[checkKey];
  if (check !== undefined) {
    signal[checkKey] = undefined;
    check();
    signal[checkKey] = check;
  }
  return Reflect.get(AbortSignal.prototype, name, signal);
}

function listen(signal: AbortSignal): Subscription {
  const callbacks = new Set<() => void>();
  const run = (): void => {
    subscriptions.delete(signal);
    for (const callback of callbacks) callback();
    callbacks.clear();
  };
  const subscription = { callbacks, run };
  subscriptions.set(signal, subscription);
  signal.addEventListener('abort', run, { once: true });
  return subscription;
}

/**
 * Settles as the promise does, or rejects with the signal's reason as soon as it fires. A later rejection of the
 * promise is ignored.
 */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const stopWaiting = onSettled(promise, {
      onFulfilled: (value) => {
        unsubscribe();
        resolve(value);
      },
      onRejected: (error) => {
        unsubscribe();
        reject(error);
      },
    });
    const unsubscribe = onAbort(signal, () => {
      stopWaiting();
      reject(signal.reason);
    });
  });
}

/**
 * Runs `callback` with a signal that aborts when any of `signals` does. Unlike `AbortSignal.any`, it leaves no listener
 * attached.
 */
export async function withAnySignal<T>(
  signals: readonly (AbortSignal | undefined)[],
  callback: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const combined = new AbortController();
  const unsubscribes = signals.map((signal) => onAbort(signal, () => combined.abort(signal?.reason)));
  try {
    return await callback(combined.signal);
  } finally {
    for (const unsubscribe of unsubscribes) unsubscribe();
  }
}

/** Whether the error only says that the signal has aborted, as those of Node's functions and of this library do. */
export function isAbortOf(signal: AbortSignal, error: unknown): boolean {
  if (!signal.aborted) return false;
  const { name, cause } = Object(error) as Partial<Error>;
  return error === signal.reason || cause === signal.reason || name === 'AbortError';
}
