/**
 * Recognizes the keys of locks and elections, which contain the ID of their own lease
 * (docs/develop/locks.md#key-layout). This folder also runs in the console, so it uses nothing from Node or from the
 * client.
 */

export interface LockMode {
  readonly kind: 'exclusive' | 'shared' | 'semaphore';
  /** Maximum number of concurrent holders. */
  readonly capacity: number;
}

const suffixPattern = /^(?:(shared):|limit:([1-9]\d*):)?(-?[0-9a-f]{1,19})(?:-[0-9a-f]+)?$/;

/** Parses what follows `NAME/` in a key. Returns undefined if it does not have the form of a lock's key. */
export function parseSuffix(suffix: string): { readonly mode: LockMode; readonly leaseDigits: string } | undefined {
  const [, shared, limit, leaseDigits] = suffixPattern.exec(suffix) ?? [];
  if (leaseDigits === undefined) return undefined;
  if (shared !== undefined) return { mode: { kind: 'shared', capacity: Number.POSITIVE_INFINITY }, leaseDigits };
  return { mode: { kind: limit === undefined ? 'exclusive' : 'semaphore', capacity: Number(limit ?? 1) }, leaseDigits };
}

/** Returns the mode if the key belongs to a lock or an election. The lock's name is the part before the last slash. */
export function parseLockKey(key: string, lease: bigint): LockMode | undefined {
  const slash = key.lastIndexOf('/');
  const suffix = slash < 0 || lease === 0n ? undefined : parseSuffix(key.slice(slash + 1));
  if (suffix === undefined) return undefined;
  // The elections of npm's etcd3 have a decimal ID. So do the instances of go-zero's registry, which are not locks.
  const isDecimal = suffix.leaseDigits === String(lease) && key.includes('election/');
  return isDecimal || suffix.leaseDigits === lease.toString(16) ? suffix.mode : undefined;
}

/**
 * Whether a key with `mode` holds the lock if `count` older keys hold it, with `holders` as their mode, and no other
 * key is older.
 */
export function isAdmitted(mode: LockMode, holders: LockMode, count: number): boolean {
  return count < mode.capacity && mode.capacity === holders.capacity;
}
