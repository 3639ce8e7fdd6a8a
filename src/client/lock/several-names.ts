/**
 * Acquires the locks of several names, one after the other in the order of their bytes. A caller then waits only for
 * holders of greater names than it holds itself, so callers cannot deadlock. That includes nested names, because `a`
 * waits for `a/b`, which is greater.
 * Invariants: V17 (several names do not deadlock).
 */
import { onAbort } from '../abort.ts';
import { usageError } from '../arguments/check.ts';
import { closedError, LeaseError } from '../errors.ts';
import { keyId, toBytes } from '../values.ts';
import type { Held } from './held.ts';
import type { QueueParts } from './queue.ts';
import { lostError } from './wait.ts';

interface Step {
  /** Replaces the caller's. */
  readonly signal: AbortSignal | undefined;
  /** Called if the name cannot be waited for, as on a member that refuses requests. */
  readonly onGiveUp?: () => void;
}

/** Acquires one name; undefined if it is not free. */
type AcquireOne = (name: string, step: Step) => Promise<Held | undefined>;

/** How long a failed call waits for the releases of what it has acquired. They continue in the background. */
const releaseMsMax = 500;

/** Returns the distinct names in the order of acquisition. Throws `invalid_argument`. */
export function sortNames(names: readonly unknown[]): readonly string[] {
  const isName = (name: unknown): name is string => typeof name === 'string' && name !== '' && !/\p{Cs}/u.test(name);
  const given = Array.from(names);
  if (given.length === 0 || !given.every(isName)) {
    const mistake = 'an array of names needs at least one, and each must be text that is not empty';
    throw usageError(mistake, "await client.lock(['account/1', 'account/2'], options?, callback?)");
  }
  const entries = [...new Set(given)].map((name) => ({ name, id: keyId(toBytes(name)) }));
  return entries.sort((a, b) => (a.id < b.id ? -1 : 1)).map(({ name }) => name);
}

/** Resolves to all locks, or to undefined if one is not free. Unless it has all, it releases those that it has. */
export async function acquireInOrder(
  { context, cleanup }: QueueParts,
  names: readonly string[],
  callerSignal: AbortSignal | undefined,
  acquireOne: AcquireOne,
): Promise<ReadonlyMap<string, Held> | undefined> {
  for (;;) {
    const locks = new Map<string, Held>();
    const findLost = (): Held | undefined => [...locks.values()].find((lock) => !lock.held());
    const stop = new AbortController();
    const unsubscribe = onAbort(callerSignal, () => stop.abort(callerSignal?.reason));
    let [isComplete, hasGivenUp] = [false, false];
    const onGiveUp = (): void => {
      hasGivenUp = true;
      stop.abort();
    };
    try {
      for (const name of names) {
        // With a signal, the first request would wait for a cluster that the client has never reached.
        const held = await acquireOne(
          name,
          locks.size === 0 ? { signal: callerSignal } : { signal: stop.signal, onGiveUp },
        );
        if (held === undefined) return undefined;
        locks.set(name, held);
        onAbort(held.signal, () => stop.abort(held.signal.reason));
        // It protects no work yet, so closing the client deletes it.
        cleanup.track(held.acquired.key);
      }
      const lost = findLost();
      if (lost !== undefined) throw lostError(lost.signal);
      for (const { acquired } of locks.values()) cleanup.untrack(acquired.key);
      isComplete = true;
      return locks;
    } catch (error) {
      if (context.closed.aborted) throw closedError('the client');
      // The names that it has must not stay unused for as long as the refusals last (V14).
      if (hasGivenUp && callerSignal?.aborted !== true) continue;
      const lost = findLost();
      const isCausedByLoss =
        error instanceof LeaseError && ['cancelled', 'lease_lost', 'not_held'].includes(error.code);
      if (lost === undefined || !isCausedByLoss || callerSignal?.aborted === true) throw error;
      // Like the wait for one name, this one starts again if an outage has cost it a lease of the client's own.
      const { implicit, session } = lost.acquired.handle;
      if (implicit && (session.lease.lost === 'unreachable' || session.lease.lost === 'expired')) continue;
      const cause = lostError(lost.signal);
      const message = `a lock was lost before the others were acquired: ${cause.message}`;
      throw new LeaseError('lease_lost', message, { retryable: implicit, cause });
    } finally {
      unsubscribe();
      if (!isComplete) {
        await Promise.allSettled([...locks.values()].map((lock) => lock.release({ timeout: releaseMsMax })));
      }
    }
  }
}
