/** Tells a request for a lock which locks' callbacks it was made from, directly or through timers and promises. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { ClientContext } from '../context.ts';

/** The callback of one acquired lock. */
export interface CallbackScope {
  readonly context: ClientContext;
  /** The lock's key, including the client's namespace. */
  readonly key: Uint8Array;
  /** False once the callback has finished, or its lock was released or lost. */
  isHolding(): boolean;
}

const storage = new AsyncLocalStorage<readonly CallbackScope[]>();

/** Returns the callbacks that led to the current call and still hold their locks, outermost first. */
export function enclosingScopes(): readonly CallbackScope[] {
  return storage.getStore()?.filter((scope) => scope.isHolding()) ?? [];
}

/** Runs `action`, which calls the callback and settles after its locks are released. */
export function runInScopes<T>(scopes: readonly CallbackScope[], action: () => Promise<T>): Promise<T> {
  return storage.run([...enclosingScopes(), ...scopes], action);
}
