/**
 * Reconstructs the holders of a key or lock from its event history. A lock is a queue of keys `NAME/…`. The oldest keys hold it, as many as
 * their mode allows, and the others wait.
 */

type DeletionCause = 'deleted' | 'expired' | 'revoked';

type KeyVersion = { readonly key: Uint8Array } & Readonly<Record<'lease' | 'createRevision' | 'modRevision', bigint>>;

export interface KeyEvent {
  /** 0 for a put, 1 for a deletion. */
  readonly type: number;
  readonly kv?: KeyVersion | null | undefined;
  readonly cause?: DeletionCause | undefined;
}

const utf8 = new TextDecoder();

export interface Holder {
  readonly key: string;
  /** 0 if the key has no lease. */
  readonly lease: bigint;
  /** The revisions of acquisition and release. `from` is 0 if it precedes the last compaction. */
  readonly from: bigint;
  readonly to: bigint | undefined;
  /** Why the key was released, if known. */
  readonly cause?: DeletionCause | 'replaced' | undefined;
}

export interface HolderHistory {
  /** The most recent former holders, oldest first. */
  readonly past: readonly Holder[];
  /** The total number of former holders in the available history. */
  readonly pastCount: number;
  readonly present: readonly Holder[];
  /** The keys of the waiters, in queue order. */
  readonly waiting: readonly string[];
}

interface QueueEntry {
  readonly lease: bigint;
  readonly createRevision: bigint;
  /** The revision at which the key acquired the lock; undefined while it waits. */
  from: bigint | undefined;
}

export class HolderTracker {
  readonly #name: string;
  readonly #pastMax: number;
  readonly #past: Holder[] = [];
  #pastCount = 0;
  /** Existing keys, in order of creation. */
  readonly #live = new Map<string, QueueEntry>();
  /** Every existing key under `NAME/` is in either `#holders` or `#waiters`. */
  readonly #holders = new Set<string>();
  readonly #waiters = new Map<string, QueueEntry>();

  constructor(name: string, pastMax: number) {
    this.#name = name;
    this.#pastMax = pastMax;
  }

  /** Adds a key that existed at the last compaction, so that its revision of acquisition is unknown. */
  addExisting(kv: KeyEvent['kv']): void {
    this.apply({ type: 0, kv }, 0n);
  }

  apply({ type, kv, cause }: KeyEvent, revision = kv?.modRevision ?? 0n): void {
    if (!kv) return;
    const key = utf8.decode(kv.key);
    if (key !== this.#name && !key.startsWith(`${this.#name}/`)) return;
    const { createRevision, lease } = kv;
    const previous = this.#live.get(key);
    const isPut = type === 0;
    if (isPut && previous?.lease === lease && previous.createRevision === createRevision) return;
    if (previous?.from !== undefined)
      this.#recordRelease({
        key,
        lease: previous.lease,
        from: previous.from,
        to: revision,
        cause: isPut ? 'replaced' : cause,
      });
    // Changing a key's lease does not change its position in the queue.
    if (isPut) {
      const entry = { lease, createRevision, from: previous?.from === undefined ? undefined : revision };
      this.#live.set(key, entry);
      if (key !== this.#name && entry.from === undefined) this.#waiters.set(key, entry);
    } else for (const keys of [this.#live, this.#holders, this.#waiters]) keys.delete(key);
    this.#updateHolders(revision);
  }

  get history(): HolderHistory {
    const present = [...this.#live].flatMap(([key, { lease, from }]) =>
      from === undefined ? [] : [{ key, lease, from, to: undefined }],
    );
    const waiting = [...this.#waiters.keys()];
    return { past: [...this.#past], pastCount: this.#pastCount, present, waiting };
  }

  #recordRelease(holder: Holder): void {
    this.#pastCount++;
    this.#past.push(holder);
    if (this.#past.length > this.#pastMax) this.#past.shift();
  }

  /** The key `name` itself has no queue and always counts as held. Waiters become holders in order, as far as the lock mode allows. */
  #updateHolders(revision: bigint): void {
    const own = this.#live.get(this.#name);
    if (own !== undefined) own.from ??= revision;
    for (const [key, waiter] of this.#waiters) {
      const [holder = key] = this.#holders;
      const { capacity } = parseLockMode(this.#name, key);
      if (this.#holders.size >= capacity || parseLockMode(this.#name, holder).capacity !== capacity) return;
      waiter.from = revision;
      this.#waiters.delete(key);
      this.#holders.add(key);
    }
  }
}

export interface LockMode {
  readonly kind: 'exclusive' | 'shared' | 'semaphore';
  /** Maximum number of concurrent holders. */
  readonly capacity: number;
}

/** Reads the mode of a lock from a key in its queue. `src/client/lock` writes these keys. */
export function parseLockMode(name: string, key: string): LockMode {
  const suffix = key.slice(name.length + 1);
  if (suffix.startsWith('shared:')) return { kind: 'shared', capacity: Number.POSITIVE_INFINITY };
  const limit = /^limit:([1-9]\d*):/.exec(suffix)?.[1];
  return limit === undefined ? { kind: 'exclusive', capacity: 1 } : { kind: 'semaphore', capacity: Number(limit) };
}
