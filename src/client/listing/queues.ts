/**
 * Groups keys into the queues of locks. The keys of longer names lie between those of `NAME`, so its holders are known
 * only after the last key under `NAME/`. `a/b` is therefore reported before `a`.
 */

import { joinsHolders, type LockMode, parseLockKey } from '../../proto/lock-key.ts';
import { decodeIdentity } from './identity.ts';
import { decodeUtf8 } from './text.ts';

/** A holder or a waiter. */
export interface LockParticipant {
  /** Its key, without the client's namespace. */
  readonly key: Uint8Array;
  /** Its fencing token. */
  readonly token: bigint;
  readonly lease: bigint;
  /**
   * The host name and process ID. Undefined for elections and for etcd's clients. An HTTP lock has an address and 0.
   */
  readonly host: string | undefined;
  readonly pid: number | undefined;
  /** The lock's `label`, or the start of an election candidate's value. */
  readonly label: string | undefined;
  /** The `slot` of a semaphore's holder that has asked for one. */
  readonly slot?: number | undefined;
}

/** A lock, semaphore or election that is in use. */
export interface LockQueue {
  readonly name: string;
  /**
   * The kind of its oldest request. The cluster does not record which names are elections: they are recognized by their
   * values.
   */
  readonly kind: 'lock' | 'read lock' | 'semaphore' | 'election';
  /** The limit of a semaphore. */
  readonly limit: number | undefined;
  readonly holders: readonly LockParticipant[];
  /** In queue order. */
  readonly waiters: readonly LockParticipant[];
  /**
   * Set if the first holder may use Go's mutex or election, and an older key under `NAME/` is not part of this lock.
   * Those still wait for that key.
   */
  readonly blockedBy: string | undefined;
}

export interface StoredKey {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: bigint;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
}

/** What has been seen so far under one `NAME/`. */
interface OpenName {
  /** The length of `NAME/` in bytes. */
  readonly length: number;
  readonly requests: { readonly mode: LockMode; readonly participant: LockParticipant }[];
  oldest?: StoredKey;
  /** The oldest key that is not among `requests`. */
  oldestOther?: StoredKey;
}

const slash = 0x2f;

export class QueueBuilder {
  readonly #prefixLength: number;
  /** The names that the last key is under, shortest first. */
  readonly #open: OpenName[] = [];
  #lastKey: Uint8Array = new Uint8Array();

  /** All keys share a prefix of this length. A shorter name is left out, because some of its keys may be missing. */
  constructor(prefixLength: number) {
    this.#prefixLength = prefixLength;
  }

  /** Adds the next key in key order, and returns the queues that ended before it. */
  add(stored: StoredKey): readonly LockQueue[] {
    const { key, value, lease, createRevision: token } = stored;
    let shared = 0;
    while (shared < key.length && key[shared] === this.#lastKey[shared]) shared++;
    const ended = this.finish(shared);
    this.#lastKey = key;
    for (let at = Math.max(shared, this.#prefixLength - 1); at < key.length; at++) {
      if (key[at] === slash) this.#open.push({ length: at + 1, requests: [] });
    }
    const name = this.#open.at(-1);
    if (name === undefined) return ended;
    name.oldest = older(name.oldest, stored);
    const mode = parseLockKey(decodeUtf8(key), lease, stored.modRevision > token);
    if (mode === undefined) name.oldestOther = older(name.oldestOther, stored);
    else {
      const { host, pid, label, slot } = decodeIdentity(value);
      name.requests.push({ mode, participant: { key, token, lease, host, pid, label, slot } });
    }
    return ended;
  }

  /** Returns the remaining queues whose `NAME/` is longer than `length`. */
  finish(length = 0): readonly LockQueue[] {
    const queues: LockQueue[] = [];
    while ((this.#open.at(-1)?.length ?? 0) > length) {
      const name = this.#open.pop() as OpenName;
      const parent = this.#open.at(-1);
      if (parent !== undefined && name.oldest !== undefined) {
        parent.oldest = older(parent.oldest, name.oldest);
        parent.oldestOther = older(parent.oldestOther, name.oldest);
      }
      const queue = toQueue(name);
      if (queue !== undefined) queues.push(queue);
    }
    return queues;
  }
}

function older(a: StoredKey | undefined, b: StoredKey): StoredKey {
  return a !== undefined && a.createRevision <= b.createRevision ? a : b;
}

function toQueue({ length, requests, oldestOther }: OpenName): LockQueue | undefined {
  const [first] = requests.sort((a, b) => Number(a.participant.token - b.participant.token));
  if (first === undefined) return undefined;
  const holders: LockParticipant[] = [];
  const waiters: LockParticipant[] = [];
  for (const { mode, participant } of requests) {
    const holds = waiters.length === 0 && joinsHolders(mode, first.mode, holders.length);
    (holds ? holders : waiters).push(participant);
  }
  const { key, host, label, token } = first.participant;
  const mayBeGo = host === undefined && /^-?[0-9a-f]+$/.test(decodeUtf8(key.subarray(length)));
  const isBlocked = mayBeGo && oldestOther !== undefined && oldestOther.createRevision < token;
  const exclusive = host === undefined && label !== undefined ? 'election' : 'lock';
  const kind = ({ exclusive, shared: 'read lock', semaphore: 'semaphore' } as const)[first.mode.kind];
  return {
    name: decodeUtf8(key.subarray(0, length - 1)),
    kind,
    limit: kind === 'semaphore' ? first.mode.capacity : undefined,
    holders,
    waiters,
    blockedBy: isBlocked ? decodeUtf8(oldestOther.key) : undefined,
  };
}
