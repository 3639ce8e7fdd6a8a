/**
 * Keeps work that serves several callers out of the `AsyncLocalStorage` context of the caller that happens to start it.
 * Otherwise it would appear in that caller's trace, and keep its stores in memory.
 */
import { AsyncResource } from 'node:async_hooks';

/** Node cannot create an empty context, so this is the one in which the library was loaded. */
const background = new AsyncResource('leasehold');

/** Runs `work`, and the timers and promises that it creates, in no caller's context. */
export function inBackground<T>(work: () => T): T {
  return background.runInAsyncScope(work);
}
