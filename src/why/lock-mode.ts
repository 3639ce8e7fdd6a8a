/** Reads the mode of a lock from a key in its queue. `src/client/lock` writes these keys. */

export interface LockMode {
  readonly kind: 'exclusive' | 'shared' | 'semaphore';
  /** Maximum number of concurrent holders. */
  readonly capacity: number;
}

export function lockModeOf(name: string, key: string): LockMode {
  const suffix = key.slice(name.length + 1);
  if (suffix.startsWith('shared:')) return { kind: 'shared', capacity: Number.POSITIVE_INFINITY };
  const limit = /^limit:([1-9]\d*):/.exec(suffix)?.[1];
  return limit === undefined ? { kind: 'exclusive', capacity: 1 } : { kind: 'semaphore', capacity: Number(limit) };
}
