/** The locks of several names that one call has acquired. */
import { checkOnRead, onAbort } from '../abort.ts';
import { checkMethods } from '../arguments/check.ts';
import { invalidArgument } from '../errors.ts';
import type { Guard } from '../kv/guard.ts';
import type { CallSettings } from '../transport/calls.ts';
import type { Held } from './held.ts';

/**
 * What `client.lock` holds for these names: `HeldLocks`. It is `Held` for `any`, with which TypeScript compares
 * overloads, so that a class that overrides only the overloads for one name still compiles.
 */
export type HeldFor<Names extends readonly string[]> = 0 extends 1 & Names ? Held : HeldLocks<Names[number]>;

/** Exclusive locks on several names, acquired with `client.lock(['a', 'b'])`. */
export class HeldLocks<Name extends string = string> implements AsyncDisposable {
  /** The fencing token of each name. */
  readonly tokens: Readonly<Record<Name, bigint>>;
  /** @internal */
  readonly locks: readonly Held[];
  readonly #lost = new AbortController();

  /** @internal Use `client.lock`. */
  constructor(locks: ReadonlyMap<Name, Held>) {
    this.locks = [...locks.values()];
    this.tokens = Object.fromEntries([...locks].map(([name, { token }]) => [name, token])) as Record<Name, bigint>;
    for (const { signal } of this.locks) onAbort(signal, () => this.#lost.abort(signal.reason));
  }

  /** @internal JavaScript would otherwise fence with undefined. */
  get token(): undefined {
    throw invalidArgument('a lock on an array of names has a token for each; use held.tokens[name]');
  }

  /** Aborts when the signal of any of the locks does. The others are then still held, until they are released. */
  get signal(): AbortSignal {
    if (!Object.hasOwn(this.#lost.signal, 'aborted')) checkOnRead(this.#lost.signal, () => this.held());
    return this.#lost.signal;
  }

  /** Whether all locks are still held. Sends no request. */
  held(): boolean {
    return this.locks.every((lock) => lock.held());
  }

  /** Like `Held.guard`, for all locks. Each adds two comparisons, of which a transaction may have 128 by default. */
  get guard(): Guard {
    const guards = this.locks.map(({ guard }) => guard);
    return {
      get compare(): Guard['compare'] {
        return guards.flatMap(({ compare }) => compare);
      },
    };
  }

  /** Releases all locks, and then rejects if the `release` of any did. */
  async release(settings?: CallSettings): Promise<void> {
    await settleAll(this.locks.map((lock) => lock.release(settings)));
  }

  /** Like `release`, but never rejects. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.locks.map((lock) => lock[Symbol.asyncDispose]()));
  }

  /** @internal Like `Held.run`. */
  async run<T>(callback: (held: HeldLocks<Name>) => T | Promise<T>): Promise<T> {
    const result = (async (): Promise<T> => await callback(this))();
    await settleAll(this.locks.map((lock) => lock.run(() => result)));
    return await result;
  }
}

checkMethods(HeldLocks.prototype, ['await held.release(settings?)']);

/** Waits for all promises, and then rejects with the first failure among them. */
async function settleAll(promises: readonly Promise<unknown>[]): Promise<void> {
  for (const outcome of await Promise.allSettled(promises)) if (outcome.status === 'rejected') throw outcome.reason;
}
