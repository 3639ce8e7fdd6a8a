/**
 * The wait queue of a lock or election, as in etcd's clientv3/concurrency. Among the keys `<name>/<lease>`, the oldest
 * is the owner, and its create revision is the fencing token. Unlike in etcd, other keys under `<name>/` do not count.
 * This file builds the commands that join and leave a queue, and implements waiting. The API and the simulator propose
 * those commands.
 *
 * Keys join only at the end, so a later owner has a greater token. A former owner's write therefore fails, both in a
 * txn that compares its token and at a resource that has seen a greater one. A wait succeeds only if one state has the
 * waiter's key and no older key. Proclaiming and resigning require the token.
 * Invariants: F1 (fencing tokens increase), F2 (a guarded write fails once the lock is lost), F3 (one owner per lock),
 * F4 (stale tokens are rejected), F5 (former election leaders cannot proclaim), F10 (cleanup releases no lock).
 */
import { assert } from '../../../base/assert.ts';
import { emptyBytes, toBytes } from '../../../base/bytes.ts';
import {
  type Compare,
  type DeleteRange,
  type LeaseId,
  type NewLease,
  type Put,
  type Range,
  type Txn,
  type TxnOp,
  withLeases,
} from '../../store/commands/command.ts';
import type { KeyValue, RangeResult, TxnResult } from '../../store/commands/outcome.ts';
import type { Rejection } from '../../store/mvcc/kv-store.ts';
import { defaultRange } from '../../store/mvcc/range.ts';
import type { WatchHub } from '../watch/hub.ts';
import type { Watcher, WatchSpec } from '../watch/watcher.ts';

/**
 * The queue's view of the applied state (`StateMachine`). Pass the member's current instance at every call, as a
 * snapshot replaces it.
 */
export interface QueueState {
  readonly revision: number;
  range(range: Range): RangeResult | Rejection;
}

/** A key in a queue. Its create revision distinguishes it from earlier and later keys of the same name. */
export interface Candidate {
  /** `<name>/` */
  readonly prefix: Uint8Array;
  readonly key: Uint8Array;
  /** The fencing token. */
  readonly createRevision: number;
}

export interface JoinResult {
  readonly candidate: Candidate;
  /** False if the lease already had a key in the queue. */
  readonly created: boolean;
  /** True if the key is the oldest under the prefix, and so the owner. Otherwise a `QueueWaiter` decides. */
  readonly first: boolean;
}

export type QueuePosition =
  | 'first'
  /** An older key exists; the `QueueWaiter` calls `wake` when the position may have changed. */
  | 'waiting'
  /** The key was deleted. A new key with the same name is a different candidate. */
  | 'gone';

/** `<name>/` */
export function queuePrefix(name: Uint8Array): Uint8Array {
  return Buffer.concat([name, toBytes('/')]);
}

/** `<name>/<lease id>`: hexadecimal in lower case, a sign before a negative id, no padding. */
export function candidateKey(prefix: Uint8Array, lease: LeaseId): Uint8Array {
  return Buffer.concat([prefix, toBytes(lease.toString(16))]);
}

/** Builds a txn that creates the lease's key unless it exists, and reads the oldest key. See `parseJoinResult`. */
export function joinCommand(prefix: Uint8Array, lease: LeaseId, value: Uint8Array = emptyBytes): Txn {
  const key = candidateKey(prefix, lease);
  const oldest = oldestUnderPrefix(prefix);
  return {
    type: 'txn',
    compares: [createdAt(key, 0)],
    success: [putCommand(key, value, lease), oldest],
    failure: [defaultRange(key), oldest],
  };
}

/** Like `joinCommand`, but also grants the lease, which ends with the key (L18). It is rejected if the ID is in use. */
export function grantAndJoinCommand(prefix: Uint8Array, lease: NewLease, value: Uint8Array | undefined): Txn {
  // A new lease cannot have a key yet, so there is nothing to compare.
  return withLeases({ ...joinCommand(prefix, lease.id, value), compares: [], failure: [] }, [lease]);
}

/** `revision` is the store revision after the txn. */
export function parseJoinResult(prefix: Uint8Array, lease: LeaseId, result: TxnResult, revision: number): JoinResult {
  const [ownResponse] = result.responses;
  const own = ownResponse?.type === 'range' ? ownResponse.kvs[0] : undefined;
  assert(own !== undefined || result.succeeded, 'F3: the join txn must create the key or find it');
  const createRevision = own?.createRevision ?? revision;
  return {
    candidate: { prefix, key: candidateKey(prefix, lease), createRevision },
    created: own === undefined,
    first: isFirstAfter(result, createRevision),
  };
}

/**
 * Builds a txn that writes the candidate's key again if it still exists, and reads the oldest key. The key keeps its
 * position, and without `value` also its value.
 *
 * A call that finds its lease's key already there uses this to take the key over. An earlier call that has failed may
 * still be about to delete that key with `abandonCommand`, and the new mod revision makes that fail.
 */
export function rewriteCommand(
  { prefix, key, createRevision }: Candidate,
  lease: LeaseId,
  value: Uint8Array | undefined,
): Txn {
  const put: Put = { ...putCommand(key, value ?? emptyBytes, lease), ignoreValue: value === undefined };
  return {
    type: 'txn',
    compares: [createdAt(key, createRevision)],
    success: [put, oldestUnderPrefix(prefix)],
    failure: [],
  };
}

/** Whether the key with this token was the oldest after a `joinCommand`, or a `rewriteCommand` that succeeded. */
export function isFirstAfter({ responses: [, oldest] }: TxnResult, createRevision: number): boolean {
  assert(oldest?.type === 'range', 'F3: the txn must read the oldest key');
  return oldest.kvs[0]?.createRevision === createRevision;
}

/** Deletes the key if it still has this token. */
export function leaveCommand(key: Uint8Array, createRevision: number): Txn {
  return conditionalTxn(createdAt(key, createRevision), deleteCommand(key));
}

/** Deletes the key of a call that failed, unless it was written after `writeRevision`, that call's last write (F10). */
export function abandonCommand(key: Uint8Array, writeRevision: number): Txn {
  const lastModifiedAt = { ...createdAt(key, writeRevision), target: 'mod' } as const;
  return conditionalTxn(lastModifiedAt, deleteCommand(key));
}

/** Changes the key's value if it still has this token. */
export function proclaimCommand(key: Uint8Array, createRevision: number, value: Uint8Array, lease: LeaseId): Txn {
  return conditionalTxn(createdAt(key, createRevision), putCommand(key, value, lease));
}

/** Reads the oldest key of a queue, its owner, as of `revision` (0: now). */
export function oldestKeyRange(prefix: Uint8Array, revision = 0): Range {
  return { ...oldestUnderPrefix(prefix), revision, lockNameLength: prefix.length - 1 };
}

/**
 * The oldest key of any kind under the prefix. A command must use this, because the log cannot store `lockNameLength`.
 */
function oldestUnderPrefix(prefix: Uint8Array): Range {
  return { ...defaultRange(prefix, prefixEnd(prefix)), limit: 1, sortOrder: 'ascend', sortTarget: 'create' };
}

/** The newest key of the queue that is older than the candidate's. */
export function predecessorOf(state: QueueState, { prefix, createRevision }: Candidate): KeyValue | undefined {
  const maxCreateRevision = createRevision - 1;
  return readFirst(state, { ...oldestKeyRange(prefix), keysOnly: true, sortOrder: 'descend', maxCreateRevision });
}

/** The revision of the latest write of the candidate's key; undefined if there is no such key. */
export function modRevisionOf(state: QueueState, { key }: Candidate): number | undefined {
  return readFirst(state, defaultRange(key))?.modRevision;
}

/**
 * Waits for a candidate to become the owner. It watches only its own key and its predecessor, so a release wakes two
 * waiters, the key's own and its successor's, rather than the whole queue.
 */
export class QueueWaiter {
  readonly #hub: WatchHub;
  readonly #candidate: Candidate;
  readonly #wake: () => void;
  #watchers: Watcher[] = [];

  /** `wake` is called while entries are applied, at most once after each `check`, and may only set a flag. */
  constructor(hub: WatchHub, candidate: Candidate, wake: () => void) {
    this.#hub = hub;
    this.#candidate = candidate;
    this.#wake = wake;
  }

  /**
   * Returns the candidate's position. If it becomes 'first' after waiting, the caller must pass a read barrier and
   * check again before responding, because the local state may be stale and the key already deleted (F3).
   */
  check(state: QueueState): QueuePosition {
    this.close();
    const { key, createRevision } = this.#candidate;
    if (readFirst(state, defaultRange(key))?.createRevision !== createRevision) return 'gone';
    const older = predecessorOf(state, this.#candidate);
    if (older === undefined) return 'first';
    this.#watch(key);
    this.#watch(older.key);
    return 'waiting';
  }

  close(): void {
    for (const watcher of this.#watchers) this.#hub.cancel(watcher);
    this.#watchers = [];
  }

  /** Watches from the next revision on. `check` has just examined the current one. */
  #watch(key: Uint8Array): void {
    const watcher = this.#hub.watch(queueWatchSpec(key, emptyBytes, 0, 'deletes'), () => {
      if (this.#watchers.length === 0) return;
      this.close();
      this.#wake();
    });
    assert(!('type' in watcher), 'a single-key watch from the next revision must be valid');
    this.#watchers.push(watcher);
  }
}

/** Builds a watch on one key, or on a whole queue if `rangeEnd` is set. A `startRevision` of 0 means the next one. */
export function queueWatchSpec(
  key: Uint8Array,
  rangeEnd: Uint8Array,
  startRevision: number,
  events: 'puts' | 'deletes' | 'all',
): WatchSpec {
  return { key, rangeEnd, startRevision, noPut: events === 'deletes', noDelete: events === 'puts', prevKv: false };
}

/** The first key after all keys that begin with `<name>/`. It is `<name>0`, because `0` follows `/` in ASCII. */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  return Buffer.concat([prefix.subarray(0, -1), toBytes('0')]);
}

function readFirst(state: QueueState, range: Range): KeyValue | undefined {
  const result = state.range(range);
  assert(result.type === 'range', 'F3: the current revision must be readable');
  return result.kvs[0];
}

function createdAt(key: Uint8Array, revision: number): Compare {
  return { target: 'create', result: 'equal', key, rangeEnd: emptyBytes, operand: revision };
}

function conditionalTxn(compare: Compare, op: TxnOp): Txn {
  return { type: 'txn', compares: [compare], success: [op], failure: [] };
}

function putCommand(key: Uint8Array, value: Uint8Array, lease: LeaseId): Put {
  return { type: 'put', key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
}

export function deleteCommand(key: Uint8Array): DeleteRange {
  return { type: 'deleteRange', key, rangeEnd: emptyBytes, prevKv: false };
}
