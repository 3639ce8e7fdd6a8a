/**
 * Lock modes: exclusive, shared and semaphore. Each holder or waiter has a key under `<name>/`, ordered by create
 * revision. A key is admitted, and so holds the lock, when all older keys have its mode, and there are fewer of them
 * than the mode's capacity. The set of older keys can only shrink, so an admitted key stays admitted.
 * Invariants: F8 (semaphores respect their limit), F9 (lock modes exclude each other).
 */
import { invalidArgument } from '../errors.ts';

export interface Mode {
  /** Follows `<name>/` in the keys of this mode. Empty for exclusive locks, which treat all keys alike. */
  readonly tag: string;
  /** Maximum number of concurrent holders. */
  readonly capacity: number;
}

export const exclusive: Mode = { tag: '', capacity: 1 };
export const shared: Mode = { tag: 'shared:', capacity: Number.POSITIVE_INFINITY };
/** The start of every semaphore's tag. */
export const semaphoreTag = 'limit:';

/** The mode of a semaphore. Throws `invalid_argument`. */
export function semaphoreMode(limit: unknown): Mode {
  if (typeof limit === 'number' && Number.isSafeInteger(limit) && limit >= 1) {
    return { tag: `${semaphoreTag}${limit}:`, capacity: limit };
  }
  const given = typeof limit === 'string' ? JSON.stringify(limit) : String(limit);
  throw invalidArgument(`limit is ${given}; a semaphore needs a positive integer, as in { limit: 3 }`);
}

/**
 * How many of the nearest older keys of its mode a waiter reads and watches. With capacity N, it is admitted when fewer
 * than N older keys remain. It reads 2N - 1 keys, and reads again after N of them are deleted. Keys are admitted in
 * order, so unless those N gave up waiting, the waiter is then near the front, however long the queue was. A read lock
 * has unlimited capacity, so it reads no keys of its own mode.
 */
export function lookahead({ capacity }: Mode): number {
  return Number.isFinite(capacity) ? 2 * capacity - 1 : 0;
}

/** The keys ahead of a waiter. */
export interface Predecessors {
  /** The nearest older keys of its mode, up to `lookahead`. */
  readonly sameMode: readonly Uint8Array[];
  /** The nearest older key of any other mode. */
  readonly otherMode: Uint8Array | undefined;
}

/** A waiter cannot be admitted before `count` of these keys are deleted. */
export interface Blockers {
  readonly keys: readonly Uint8Array[];
  readonly count: number;
}

/**
 * Returns undefined if the waiter is admitted. The waiter watches the returned keys. Keys of its own mode are checked
 * first: otherwise all semaphore waiters behind an exclusive holder would watch the holder's key, and wake together.
 */
export function findBlockers({ capacity }: Mode, { sameMode, otherMode }: Predecessors): Blockers | undefined {
  if (sameMode.length >= capacity) return { keys: sameMode, count: sameMode.length - capacity + 1 };
  if (otherMode !== undefined) return { keys: [otherMode], count: 1 };
  return undefined;
}
