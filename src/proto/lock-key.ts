/**
 * Recognizes the keys of locks and elections, which contain the ID of their own lease
 * (docs/reference/key-layout.md). The member, the client and the console must agree on this.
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

/** The lease after which a key is named; undefined if it does not have the form of a lock's key. */
export function leaseOfLockKey(key: string): bigint | undefined {
  const slash = key.lastIndexOf('/');
  const digits = slash < 0 ? undefined : parseSuffix(key.slice(slash + 1))?.leaseDigits;
  if (digits === undefined) return undefined;
  return BigInt.asIntN(64, digits.startsWith('-') ? -BigInt(`0x${digits.slice(1)}`) : BigInt(`0x${digits}`));
}

/** A generated lease ID has 12 to 16 hexadecimal digits, with rare exceptions. A time in milliseconds is not one. */
const generatedIdPattern = /^(?!\d{1,13}$)[0-9a-f]{12,16}$/;

/** Whether a key is named like a lock's whose lease has a generated ID. Its lease may be any. */
export function hasGeneratedLockName(key: string): boolean {
  const slash = key.lastIndexOf('/');
  return slash >= 0 && generatedIdPattern.test(parseSuffix(key.slice(slash + 1))?.leaseDigits ?? '');
}

/**
 * Returns the mode if the key belongs to a lock or an election. The lock's name is the part before the last slash.
 *
 * A key that was put again keeps its place although its lease is another, as long as its name cannot be mistaken for
 * data. That happens if a leader resumes with a new session, or a holder writes to its key without a lease.
 */
export function parseLockKey(key: string, lease: bigint, isRewritten = false): LockMode | undefined {
  const slash = key.lastIndexOf('/');
  const suffix = slash < 0 ? undefined : parseSuffix(key.slice(slash + 1));
  if (suffix === undefined) return undefined;
  const { mode, leaseDigits } = suffix;
  const hasSerial = key.includes('-', slash);
  if (isRewritten && (lease !== 0n || hasSerial) && generatedIdPattern.test(leaseDigits)) return mode;
  // The elections of npm's etcd3 have a decimal ID. So do the instances of go-zero's registry, which are not locks.
  const isDecimal = leaseDigits === String(lease) && key.includes('election/');
  return lease !== 0n && (isDecimal || leaseDigits === lease.toString(16)) ? mode : undefined;
}

/**
 * Whether a key of a queue is there only because it was put again. A resumed election has such a key, but so does data
 * such as `session/9f86d081884c7d65` whose TTL was refreshed.
 */
export function mayBeData(key: string, lease: bigint): boolean {
  return parseLockKey(key, lease) === undefined && !key.includes('-', key.lastIndexOf('/'));
}

/**
 * Whether a key that begins with `NAME/` is in the queue of `NAME`, as opposed to data or the key of a longer name.
 * `key` has a character for each byte.
 */
export function isInQueue(nameLength: number, key: string, lease: bigint, isRewritten: boolean): boolean {
  return key.lastIndexOf('/') === nameLength && parseLockKey(key, lease, isRewritten) !== undefined;
}

/**
 * Whether a key with `mode` holds the lock if `count` older keys hold it, with `holders` as their mode, and no other
 * key is older.
 */
export function joinsHolders(mode: LockMode, holders: LockMode, count: number): boolean {
  return count < mode.capacity && mode.capacity === holders.capacity;
}
