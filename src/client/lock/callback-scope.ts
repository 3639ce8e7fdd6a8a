/**
 * Tells a request for a lock which locks' callbacks it was made from, directly or through timers and promises.
 *
 * Before Node 24, an enabled `AsyncLocalStorage` slows every promise of the process, so it is enabled only while a
 * callback runs (docs/develop/locks.md#waits-that-cannot-end).
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Core } from '../core.ts';

/** The callback of one acquired lock. */
export interface CallbackScope {
  readonly core: Core;
  /** The lock's key, including the client's namespace. */
  readonly key: Uint8Array;
  /** False once the callback has finished, or its lock was released or lost. */
  isHolding(): boolean;
}

const storage = new AsyncLocalStorage<readonly CallbackScope[]>();
let runningCallbacks = 0;

/** Returns the callbacks that led to the current call and still hold their locks, outermost first. */
export function enclosingScopes(): readonly CallbackScope[] {
  return storage.getStore()?.filter((scope) => scope.isHolding()) ?? [];
}

/** Runs `action`, which calls the callback and settles after its locks are released. */
export async function runInScopes<T>(scopes: readonly CallbackScope[], action: () => Promise<T>): Promise<T> {
  runningCallbacks++;
  try {
    return await storage.run([...enclosingScopes(), ...scopes], action);
  } finally {
    if (--runningCallbacks === 0) storage.disable();
  }
}
