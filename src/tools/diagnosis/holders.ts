/**
 * Reconstructs the holders of a key or lock from its event history. A lock is a queue of keys `NAME/…`. The oldest keys
 * hold it, as many as their mode allows, and the others wait. Other keys under `NAME/`, such as those of the lock
 * `NAME/1`, neither hold it nor wait for it.
 */

import { decodeIdentity, type Identity } from '../../client/listing/identity.ts';
import { decodeUtf8 } from '../../client/listing/text.ts';
import { EventType } from '../../proto/generated/enums.ts';
import { isAdmitted, type LockMode, parseLockKey } from '../../proto/lock-key.ts';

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
  /** The other keys under `NAME/`, oldest first. */
  readonly others: readonly string[];
}

interface QueueEntry {
  readonly lease: bigint;
  readonly token: bigint;
  identity: Identity | undefined;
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
  /** Every existing key under `NAME/` is in one of these three. */
  readonly #holders = new Map<string, LockMode>();
  readonly #waiters = new Map<string, LockMode>();
  readonly #others = new Set<string>();

  constructor(name: string, pastMax: number) {
    this.#name = name;
    this.#pastMax = pastMax;
  }

  /** Adds a key that existed at the last compaction, so that its revision of acquisition is unknown. */
  addExisting(kv: KeyEvent['kv']): void {
    this.apply({ type: EventType.PUT, kv }, 0n);
  }

  apply({ type, kv, cause }: KeyEvent, revision = kv?.modRevision ?? 0n): void {
    if (!kv) return;
    const key = decodeUtf8(kv.key);
    if (key !== this.#name && !key.startsWith(`${this.#name}/`)) return;
    const { createRevision: token, lease } = kv;
    const previous = this.#live.get(key);
    const isPut = type === EventType.PUT;
    const isInQueue = key !== this.#name;
    const identity = isInQueue ? decodeIdentity(kv.value) : undefined;
    if (isPut && previous?.lease === lease && previous.token === token) {
      previous.identity = identity;
      return;
    }
    if (previous?.from !== undefined) {
      this.#recordRelease({ key, ...previous, from: previous.from, to: revision, cause: isPut ? 'replaced' : cause });
    }
    // Changing a key's lease does not change its position in the queue.
    if (isPut) {
      this.#live.set(key, { lease, token, identity, from: previous?.from === undefined ? undefined : revision });
      if (isInQueue && previous === undefined) this.#enqueue(key, lease, kv.modRevision > token);
    } else for (const keys of [this.#live, this.#holders, this.#waiters, this.#others]) keys.delete(key);
    this.#updateHolders(revision);
  }

  get history(): HolderHistory {
    const present = [...this.#live].flatMap(([key, { from, ...entry }]) =>
      from === undefined ? [] : [{ key, ...entry, from, to: undefined }],
    );
    const waiting = [...this.#waiters.keys()];
    return { past: [...this.#past], pastCount: this.#pastCount, present, waiting, others: [...this.#others] };
  }

  #enqueue(key: string, lease: bigint, isRewritten: boolean): void {
    const mode = key.lastIndexOf('/') === this.#name.length ? parseLockKey(key, lease, isRewritten) : undefined;
    if (mode === undefined) this.#others.add(key);
    else this.#waiters.set(key, mode);
  }

  #recordRelease(holder: Holder): void {
    this.#pastCount++;
    this.#past.push(holder);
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
      const [holdersMode = mode] = this.#holders.values();
      if (!isAdmitted(mode, holdersMode, this.#holders.size)) return;
      waiter.from = revision;
      this.#waiters.delete(key);
      this.#holders.set(key, mode);
    }
  }
}
