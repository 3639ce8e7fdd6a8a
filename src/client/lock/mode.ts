/**
 * Lock modes: exclusive, shared and semaphore. Each holder or waiter has a key under `<name>/`, ordered by create
 * revision. A key holds the lock when all older keys have its mode, and there are fewer of them than the mode's
 * capacity. The set of older keys can only shrink, so a key that holds the lock does so until it is deleted.
 * Invariants: F8 (semaphores respect their limit), F9 (lock modes exclude each other).
 */
import { invalidArgument } from '../errors.ts';
import { keyId } from '../values.ts';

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
const tagLengthMax = `${semaphoreTag}${Number.MAX_SAFE_INTEGER}:`.length;

/** The mode of a semaphore. Throws `invalid_argument`. */
export function semaphoreMode(limit: unknown): Mode {
  if (typeof limit === 'number' && Number.isSafeInteger(limit) && limit >= 1) {
    return { tag: `${semaphoreTag}${limit}:`, capacity: limit };
  }
  const given = typeof limit === 'string' ? JSON.stringify(limit) : String(limit);
  throw invalidArgument(`limit is ${given}; a semaphore needs a positive integer, as in { limit: 3 }`);
}

/** Returns the mode of a key, given what follows `<name>/`. */
export function parseMode(suffix: Uint8Array): Mode {
  const [tag, limit] = /^(?:shared|limit:(\d+)):/.exec(keyId(suffix.subarray(0, tagLengthMax))) ?? [];
  if (tag === undefined) return exclusive;
  return limit === undefined ? shared : { tag, capacity: Number(limit) };
}

/**
 * How many of the nearest older keys of its mode a waiter reads, if it is far from the front. With capacity N, it is
 * blocked while any N older keys of its mode remain. It watches the oldest N of those that it has read, so it wakes two
 * hand-offs before its turn. A read lock has unlimited capacity, so it reads no keys of its own mode.
 */
export function lookahead({ capacity }: Mode): number {
  return Number.isFinite(capacity) ? capacity + 2 : 0;
}

/**
 * A waiter is near the front if fewer keys than this wait ahead of it. That holds once a key that it watches is
 * released, because that key was at most `lookahead` places ahead.
 */
export function nearDistance(mode: Mode): number {
  return Math.max(lookahead(mode), lookahead(exclusive));
}

/** The keys ahead of a waiter. */
export interface Predecessors {
  /** The nearest older keys of its mode, newest first. */
  readonly sameMode: readonly Uint8Array[];
  /** The nearest older key of any other mode. */
  readonly otherMode: Uint8Array | undefined;
}

/**
 * Returns keys of which one must be deleted before the waiter holds the lock; undefined if it does. Keys of its own
 * mode are checked first: otherwise all semaphore waiters behind an exclusive holder would watch the holder's key, and
 * wake together.
 */
export function findBlockers(
  { capacity }: Mode,
  { sameMode, otherMode }: Predecessors,
): readonly Uint8Array[] | undefined {
  if (sameMode.length >= capacity) return sameMode.slice(-capacity);
  return otherMode === undefined ? undefined : [otherMode];
}
