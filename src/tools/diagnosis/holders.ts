/**
 * Reconstructs the holders of a key or lock from its event history. The cluster records no grants of a lock, only the
 * puts and deletions of keys, so `HolderTracker` replays these and applies the lock's rule after each.
 *
 * - A lock is a queue of keys `NAME/…`. The oldest keys hold it, as many as their mode allows, and the others wait.
 * - Other keys under `NAME/`, such as those of the lock `NAME/1`, neither hold it nor wait for it.
 * - The key `NAME` itself is an ordinary key. Its lease counts as its holder, so a put with another lease ends a hold.
 */

import { decodeIdentity, type Identity } from '../../client/listing/identity.ts';
import { decodeUtf8 } from '../../client/listing/text.ts';
import { EventType } from '../../proto/generated/enums.ts';
import { joinsHolders, type LockMode, parseLockKey } from '../../proto/lock-key.ts';

type DeletionCause = 'deleted' | 'expired' | 'revoked';

type KeyVersion = { readonly key: Uint8Array; readonly value: Uint8Array } & Readonly<
  Record<'lease' | 'createRevision' | 'modRevision', bigint>
>;

export interface KeyEvent {
  /** An `EventType`. */
  readonly type: number;
  readonly kv?: KeyVersion | null | undefined;
  readonly cause?: DeletionCause | undefined;
}

export interface Holder {
  readonly key: string;
  /** 0 if the key has no lease. */
  readonly lease: bigint;
  /** The fencing token, which is the key's create revision. */
  readonly token: bigint;
  /** Undefined for the key `NAME` itself, whose value is arbitrary. */
  readonly identity: Identity | undefined;
  /** The revisions of acquisition and release. `from` is 0 if it precedes the available history. */
  readonly from: bigint;
  readonly to: bigint | undefined;
  /** It acquired the lock at a later revision than that at which it entered the queue. */
  readonly hasWaited: boolean;
  /** Why the key was released, if known. */
  readonly cause?: DeletionCause | 'replaced' | undefined;
}

export type Waiter = Pick<Holder, 'key' | 'lease' | 'token' | 'identity'>;

export interface HolderHistory {
  /** The most recent former holders, oldest first. */
  readonly past: readonly Holder[];
  /** The total number of former holders in the available history. */
  readonly pastCount: number;
  readonly present: readonly Holder[];
  /** In queue order. */
  readonly waiting: readonly Waiter[];
  /** The other keys under `NAME/`, oldest first. */
  readonly others: readonly string[];
}

interface QueueEntry {
  readonly lease: bigint;
  readonly token: bigint;
  identity: Identity | undefined;
  /** The revision at which the key acquired the lock; undefined while it waits. */
  from: bigint | undefined;
  hasWaited: boolean;
}

export class HolderTracker {
  readonly #name: string;
  readonly #pastMax: number;
  readonly #onlyKey: string | undefined;
  readonly #past: Holder[] = [];
  #pastCount = 0;
  /** Existing keys, in order of creation. A key under `NAME/` has a `from` exactly while it is in `#holders`. */
  readonly #live = new Map<string, QueueEntry>();
  /** Every existing key under `NAME/` is in one of these three. */
  readonly #holders = new Map<string, LockMode>();
  readonly #waiters = new Map<string, LockMode>();
  readonly #others = new Set<string>();

  /** Keeps the latest `pastMax` former holders. With `onlyKey`, it keeps only the holds of that key. */
  constructor(name: string, pastMax: number, onlyKey?: string) {
    this.#onlyKey = onlyKey;
    this.#name = name;
    this.#pastMax = pastMax;
  }

  /** Call it when events have been lost to a compaction, since they may have deleted any key. Former holders stay. */
  forgetKeys(): void {
    for (const keys of [this.#live, this.#holders, this.#waiters, this.#others]) keys.clear();
  }

  /** Adds a key that existed when the available history begins, so that its revision of acquisition is unknown. */
  addExisting(kv: KeyEvent['kv']): void {
    this.apply({ type: EventType.PUT, kv }, 0n);
  }

  apply({ type, kv, cause }: KeyEvent, revision = kv?.modRevision ?? 0n): void {
    if (!kv) return;
    const key = decodeUtf8(kv.key);
    if (key !== this.#name && !key.startsWith(`${this.#name}/`)) return;
    if (type === EventType.PUT) this.#put(key, kv, revision);
    else this.#delete(key, revision, cause);
  }

  #put(key: string, { createRevision: token, modRevision, lease, value }: KeyVersion, revision: bigint): void {
    const previous = this.#live.get(key);
    const isUnderName = key !== this.#name;
    const identity = isUnderName ? decodeIdentity(value) : undefined;
    const isOnlyValueChanged = previous?.lease === lease && previous.token === token;
    if (isOnlyValueChanged) {
      previous.identity = identity;
      if (isUnderName) this.#requeue(key, previous, revision);
      return;
    }
    // The key is new, or has another lease. In that case it keeps its position, and if it was a holder, a new hold
    // replaces the old.
    this.#endHold(key, revision, 'replaced');
    const from = previous?.from === undefined ? undefined : revision;
    const entry = { lease, token, identity, from, hasWaited: false };
    this.#live.set(key, entry);
    // A key from `addExisting` is new to the tracker, but may have been put several times.
    if (isUnderName && previous === undefined) this.#enqueue(key, lease, modRevision > token);
    else if (isUnderName) this.#requeue(key, entry, revision);
    this.#updateHolders(revision);
  }

  #delete(key: string, revision: bigint, cause: DeletionCause | undefined): void {
    this.#endHold(key, revision, cause);
    for (const keys of [this.#live, this.#holders, this.#waiters, this.#others]) keys.delete(key);
    this.#updateHolders(revision);
  }

  get history(): HolderHistory {
    const present = [...this.#live].flatMap(([key, { from, ...entry }]) =>
      from === undefined ? [] : [{ key, ...entry, from, to: undefined }],
    );
    const waiting = [...this.#waiters.keys()].map((key) => {
      const { lease, token, identity } = this.#live.get(key) as QueueEntry;
      return { key, lease, token, identity };
    });
    return { past: [...this.#past], pastCount: this.#pastCount, present, waiting, others: [...this.#others] };
  }

  #enqueue(key: string, lease: bigint, isRewritten: boolean): void {
    const mode = this.#modeOf(key, lease, isRewritten);
    if (mode === undefined) this.#others.add(key);
    else this.#waiters.set(key, mode);
  }

  /** Returns undefined unless the key belongs to this lock's queue. `isRewritten`: it was put more than once. */
  #modeOf(key: string, lease: bigint, isRewritten: boolean): LockMode | undefined {
    return key.lastIndexOf('/') === this.#name.length ? parseLockKey(key, lease, isRewritten) : undefined;
  }

  /**
   * Handles a further put of a key, which can change whether it belongs to the queue (`parseLockKey`). A lock's key is
   * named after its lease. But a leader that resumes puts its key again with a new lease, and must keep its place, so
   * after a second put it suffices that the name looks like a lease ID. For `NAME/694d77aa9e38260f`, for example:
   * - If it was created with another lease, a second put adds it to the queue, at the position of its create revision.
   * - If it was created with the lease 694d77aa9e38260f, a put without a lease takes it out.
   */
  #requeue(key: string, entry: QueueEntry, revision: bigint): void {
    const mode = this.#modeOf(key, entry.lease, true);
    const isInQueue = mode !== undefined;
    const wasInQueue = !this.#others.has(key);
    if (isInQueue === wasInQueue) return;
    for (const keys of [this.#holders, this.#waiters, this.#others]) keys.delete(key);
    const isYounger = (other: string): boolean => (this.#live.get(other) as QueueEntry).token > entry.token;
    if (mode === undefined) {
      entry.from = undefined;
      this.#others.add(key);
    } else if (this.#holders.keys().some(isYounger)) {
      // Younger keys already hold the lock. Their clients do not notice this key, so it becomes a further holder.
      entry.from = revision;
      this.#holders.set(key, mode);
    } else {
      // A map keeps the order of insertion, so the younger waiters are inserted again after this one.
      const behind = [...this.#waiters].filter(([other]) => isYounger(other));
      for (const [other] of behind) this.#waiters.delete(other);
      for (const waiter of [[key, mode] as const, ...behind]) this.#waiters.set(...waiter);
    }
    this.#updateHolders(revision);
  }

  /** Records the key as a former holder, if it holds the lock. */
  #endHold(key: string, revision: bigint, cause: Holder['cause']): void {
    const entry = this.#live.get(key);
    if (entry?.from === undefined) return;
    // A hold that begins and ends at one revision never existed. For example, a revision may delete a holder and then
    // the waiter behind it, which seems to acquire the lock in between.
    if (entry.from === revision) return;
    if (this.#onlyKey !== undefined && key !== this.#onlyKey) return;
    this.#pastCount++;
    this.#past.push({ key, ...entry, from: entry.from, to: revision, cause });
    if (this.#past.length > this.#pastMax) this.#past.shift();
  }

  /**
   * The key `name` itself has no queue and always counts as held. Waiters become holders in order, as far as the lock
   * mode allows.
   */
  #updateHolders(revision: bigint): void {
    const own = this.#live.get(this.#name);
    if (own !== undefined) own.from ??= revision;
    for (const [key, mode] of this.#waiters) {
      const waiter = this.#live.get(key) as QueueEntry;
      const holdersMode = this.#holders.values().next().value ?? mode;
      if (!joinsHolders(mode, holdersMode, this.#holders.size)) return;
      waiter.from = revision;
      waiter.hasWaited = revision > waiter.token;
      this.#waiters.delete(key);
      this.#holders.set(key, mode);
    }
  }
}
