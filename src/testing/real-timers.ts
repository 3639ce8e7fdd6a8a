/**
 * The scheduling functions of the test cluster, which keep working under a test runner's fake timers. The library's
 * build substitutes the last three for the global ones throughout the test cluster, including the server's code.
 *
 * Jest replaces the globals of a test's own context, and Vitest the global timers and those of `node:timers`. Either
 * may do so before this module loads. Neither replaces `scheduler`, or by default the main context's microtasks.
 */
import { scheduler } from 'node:timers/promises';
import { runInThisContext } from 'node:vm';

const mainContext = runInThisContext('globalThis') as typeof globalThis;

/** Resolves in the next iteration of the event loop. */
export function nextIteration(): Promise<void> {
  return scheduler.yield();
}

/** Calls `callback` after real time, without keeping the process running. Returns a function that cancels it. */
export function afterRealTime(delayMs: number, callback: () => void): () => void {
  const controller = new AbortController();
  const options = { signal: controller.signal, ref: false };
  scheduler.wait(delayMs, options).then(callback, () => {});
  return () => controller.abort();
}

export const nextTick = mainContext.process.nextTick;

/** @public */
export const queueMicrotask = mainContext.queueMicrotask;

/** @public */
export function setImmediate(callback: () => void): void {
  void nextIteration().then(callback);
}

/** @public */
export { nextTick as 'process.nextTick' };
