/**
 * Listening to AbortSignals. The library keeps at most one listener on a signal, however many parts wait for it, and removes it after the
 * last. So long-lived signals collect no listeners, and Node warns of no leak.
 */
import { onSettled } from './settled.ts';

/** The steps that wait for one signal, and the listener that runs them. */
interface Waiting {
  readonly steps: Set<() => void>;
  readonly run: () => void;
}

const waitingFor = new WeakMap<AbortSignal, Waiting>();

/** Calls `step` when the signal fires, or at once if it has. Returns a function that cancels this. `step` must not throw. */
export function onAbort(signal: AbortSignal, step: () => void): () => void {
  if (signal.aborted) {
    step();
    return () => {};
  }
  const { steps, run } = waitingFor.get(signal) ?? listen(signal);
  // A new function each time, so that the same step may be registered twice.
  const own = (): void => step();
  steps.add(own);
  return () => {
    if (!steps.delete(own) || steps.size > 0) return;
    waitingFor.delete(signal);
    signal.removeEventListener('abort', run);
  };
}

function listen(signal: AbortSignal): Waiting {
  const steps = new Set<() => void>();
  const run = (): void => {
    waitingFor.delete(signal);
    for (const step of steps) step();
    steps.clear();
  };
  const waiting = { steps, run };
  waitingFor.set(signal, waiting);
  signal.addEventListener('abort', run, { once: true });
  return waiting;
}

/** Settles as the promise does, or rejects with the signal's reason as soon as it fires. A later rejection of the promise is ignored. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const leave = onSettled(promise, {
      done: (value) => {
        undo();
        resolve(value);
      },
      failed: (error) => {
        undo();
        reject(error);
      },
    });
    const undo = onAbort(signal, () => {
      leave();
      reject(signal.reason);
    });
  });
}

/** Runs `step` with a signal that aborts with the first of `signals`. Unlike `AbortSignal.any`, it leaves nothing attached afterwards. */
export async function withAnySignal<T>(
  signals: readonly (AbortSignal | undefined)[],
  step: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const any = new AbortController();
  const undoes = signals.map((signal) => signal && onAbort(signal, () => any.abort(signal.reason)));
  try {
    return await step(any.signal);
  } finally {
    for (const undo of undoes) undo?.();
  }
}
