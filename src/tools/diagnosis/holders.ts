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

/** Stands for an unknown revision before the last compaction. It is lower than every real one. */
export const beforeHistory = 0n;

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
  /** When the hold began, which may be `beforeHistory`. */
  readonly fromRevision: bigint;
  /** When the hold ended; undefined for a present holder. */
  readonly toRevision: bigint | undefined;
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
  /** Oldest key first. */
  readonly present: readonly Holder[];
  /** In queue order. */
  readonly waiting: readonly Waiter[];
  /** The other keys under `NAME/`, oldest first. */
  readonly others: readonly string[];
}

export class HolderTracker {
  readonly #name: string;
  readonly #pastMax: number;
  readonly #onlyKey: string | undefined;
  readonly #past: Holder[] = [];
  #pastCount = 0;
  /** The hold of the key `NAME`, while that key exists. */
  #plainHolder: Holder | undefined;
  // Every existing key under `NAME/` is in exactly one of these three. The waiters are in the order of their tokens.
  readonly #holders = new Map<string, { readonly holder: Holder; readonly mode: LockMode }>();
  readonly #waiters = new Map<string, { readonly waiter: Waiter; readonly mode: LockMode }>();
  readonly #others = new Set<string>();

  /** Keeps the latest `pastMax` former holders. With `onlyKey`, it keeps only the holds of that key. */
  constructor(name: string, pastMax: number, onlyKey?: string) {
    this.#onlyKey = onlyKey;
    this.#name = name;
    this.#pastMax = pastMax;
  }

  get history(): HolderHistory {
    const holders = [...this.#holders.values()].map(({ holder }) => holder);
    if (this.#plainHolder !== undefined) holders.push(this.#plainHolder);
    return {
      past: [...this.#past],
      pastCount: this.#pastCount,
      present: holders.sort((a, b) => Number(a.token - b.token)),
      waiting: [...this.#waiters.values()].map(({ waiter }) => waiter),
      others: [...this.#others],
    };
  }

  /** Call it when events have been lost to a compaction, since they may have deleted any key. Former holders stay. */
  forgetKeys(): void {
    this.#plainHolder = undefined;
    for (const keys of [this.#holders, this.#waiters, this.#others]) keys.clear();
  }

  /** Adds a key that existed when the available history begins. Add the oldest first. */
  addExisting(kv: KeyEvent['kv']): void {
    this.apply({ type: EventType.PUT, kv }, beforeHistory);
  }

  apply({ type, kv, cause }: KeyEvent, revision = kv?.modRevision ?? beforeHistory): void {
    if (!kv) return;
    const key = decodeUtf8(kv.key);
    if (key === this.#name) {
      if (type === EventType.PUT) this.#putPlainKey(kv, revision);
      else this.#deletePlainKey(revision, cause);
    } else if (key.startsWith(`${this.#name}/`)) {
      if (type === EventType.PUT) this.#putQueueKey(key, kv, revision);
      else this.#deleteQueueKey(key, revision, cause);
      this.#admitWaiters(revision);
    }
  }

  #putPlainKey({ lease, createRevision: token }: KeyVersion, revision: bigint): void {
    const put = { key: this.#name, lease, token, identity: undefined };
    const previous = this.#plainHolder;
    this.#plainHolder = previous === undefined ? beginHold(put, revision) : this.#overwrite(previous, put, revision);
  }

  #deletePlainKey(revision: bigint, cause: DeletionCause | undefined): void {
    if (this.#plainHolder !== undefined) this.#endHold(this.#plainHolder, revision, cause);
    this.#plainHolder = undefined;
  }

  /**
   * A new key is in the queue if it is named after its lease, as `NAME/694d77aa9e38260f` is. A key that is put again
   * may have another lease, because an election's leader resumes that way (`parseLockKey` has the exact rule). So a
   * second put can move a key into the queue, or out of it.
   */
  #putQueueKey(key: string, { lease, createRevision: token, modRevision, value }: KeyVersion, revision: bigint): void {
    const put = { key, lease, token, identity: decodeIdentity(value) };
    const wasRewritten = modRevision > token;
    const belongsToLongerName = key.lastIndexOf('/') > this.#name.length;
    const mode = belongsToLongerName ? undefined : parseLockKey(key, lease, wasRewritten);
    const previousHold = this.#holders.get(key)?.holder;
    if (mode === undefined) {
      this.#leaveQueue(key, revision, 'replaced');
      this.#others.add(key);
    } else if (previousHold !== undefined) {
      this.#holders.set(key, { holder: this.#overwrite(previousHold, put, revision), mode });
    } else if (this.#others.has(key)) {
      this.#others.delete(key);
      this.#joinLate(put, mode, revision);
    } else {
      // A new key goes to the end of the map, and one that waits already keeps its position.
      this.#waiters.set(key, { waiter: put, mode });
    }
  }

  #deleteQueueKey(key: string, revision: bigint, cause: DeletionCause | undefined): void {
    this.#leaveQueue(key, revision, cause);
    this.#others.delete(key);
  }

  #leaveQueue(key: string, revision: bigint, cause: Holder['cause']): void {
    const holder = this.#holders.get(key)?.holder;
    if (holder !== undefined) this.#endHold(holder, revision, cause);
    for (const keys of [this.#holders, this.#waiters]) keys.delete(key);
  }

  /** The lock's rule: waiters become holders in order, as far as the lock's mode allows. */
  #admitWaiters(revision: bigint): void {
    for (const [key, { waiter, mode }] of this.#waiters) {
      const holdersMode = this.#holders.values().next().value?.mode ?? mode;
      if (!joinsHolders(mode, holdersMode, this.#holders.size)) return;
      // At `beforeHistory` no wait is known, and none is reported.
      const hasWaited = revision > waiter.token;
      this.#waiters.delete(key);
      this.#holders.set(key, { holder: { ...beginHold(waiter, revision), hasWaited }, mode });
    }
  }

  /** Returns the hold after a put of a holder's key. With the same lease it continues; otherwise a new one begins. */
  #overwrite(previous: Holder, put: Waiter, revision: bigint): Holder {
    if (previous.lease === put.lease && previous.token === put.token) return { ...previous, identity: put.identity };
    this.#endHold(previous, revision, 'replaced');
    return beginHold(put, revision);
  }

  /** Adds a key that was created outside the queue, at the position of its token. */
  #joinLate(waiter: Waiter, mode: LockMode, revision: bigint): void {
    if (this.#holders.values().some(({ holder }) => holder.token > waiter.token)) {
      // Younger keys already hold the lock. Their clients do not notice this key, so it becomes a further holder.
      this.#holders.set(waiter.key, { holder: beginHold(waiter, revision), mode });
      return;
    }
    const sorted = [...this.#waiters.values(), { waiter, mode }].sort((a, b) =>
      Number(a.waiter.token - b.waiter.token),
    );
    this.#waiters.clear();
    for (const each of sorted) this.#waiters.set(each.waiter.key, each);
  }

  /** Records a former holder. */
  #endHold(holder: Holder, toRevision: bigint, cause: Holder['cause']): void {
    // A hold that begins and ends at one revision never existed. For example, a revision may delete a holder and then
    // the waiter behind it, which seems to acquire the lock in between.
    if (holder.fromRevision === toRevision) return;
    if (this.#onlyKey !== undefined && holder.key !== this.#onlyKey) return;
    this.#pastCount++;
    this.#past.push({ ...holder, toRevision, cause });
    if (this.#past.length > this.#pastMax) this.#past.shift();
  }
}

function beginHold(waiter: Waiter, fromRevision: bigint): Holder {
  return { ...waiter, fromRevision, toRevision: undefined, hasWaited: false };
}
