/**
 * The queue behind a lock or an election (etcd: clientv3/concurrency): of the keys `<name>/<lease>`, the oldest owns it, and its create
 * revision is the fencing token. Owns the commands that enter and leave a queue, and the wait in it; callers propose the commands and
 * answer clients. Both the services and the simulator use it.
 * Keeps F1 (a later owner has a greater token: keys enter only at the end), F3 (a wait ends only for a key that exists and has no older one
 * beside it in the same state), F5 (the token guards value and resignation). With F1, the key as a guard gives F2 and F4.
 */
import { assert } from '../base/assert.ts';
import { bytesOf, emptyBytes } from '../base/bytes.ts';
import type { Compare, LeaseId, Put, Range, Txn, TxnOp } from '../state/command.ts';
import type { Refused } from '../state/kv.ts';
import type { KeyValue, RangeResult, TxnResult } from '../state/outcome.ts';
import { rangeOf } from '../state/range.ts';
import type { Hub } from '../watch/hub.ts';
import type { Watcher, WatchSpec } from '../watch/watcher.ts';

/** The queue's view of the applied state. Pass the current one at every call, as a snapshot replaces it. */
export interface QueueState {
  readonly revision: number;
  range(range: Range): RangeResult | Refused;
}

/** A key in a queue. Its create revision distinguishes it from earlier and later keys of the same name. */
export interface Candidate {
  /** `<name>/` */
  readonly prefix: Uint8Array;
  readonly key: Uint8Array;
  /** The fencing token. */
  readonly createRevision: number;
}

/** The result of entering a queue. */
export interface Joined {
  readonly candidate: Candidate;
  /** False if the lease was in the queue already; this is then its existing key. */
  readonly created: boolean;
  readonly value: Uint8Array;
  /** The key owns the queue at once. */
  readonly first: boolean;
}

/** A candidate's position in the queue. */
export type Place =
  | 'first'
  /** An older key exists; `wake` is called when the position may have changed. */
  | 'waits'
  /** Its key is deleted, for good: a new one of the same name is another candidate. */
  | 'gone';

/** `<name>/` */
export function queuePrefix(name: Uint8Array): Uint8Array {
  return Buffer.concat([name, bytesOf('/')]);
}

/** `<name>/<lease id>`: hexadecimal in lower case, a sign before a negative id, no padding. */
export function candidateKey(prefix: Uint8Array, lease: LeaseId): Uint8Array {
  return Buffer.concat([prefix, bytesOf(lease.toString(16))]);
}

/** Enters at the end, or finds the lease's existing key, and reads the oldest one. `joinedOf` reads the result. */
export function joinCommand(prefix: Uint8Array, lease: LeaseId, value: Uint8Array): Txn {
  const key = candidateKey(prefix, lease);
  const first = oldestIn(prefix);
  return {
    type: 'txn',
    compares: [createdAt(key, 0)],
    success: [putCommand(key, value, lease), first],
    failure: [rangeOf(key), first],
  };
}

/** `revision` is the outcome's. */
export function joinedOf(prefix: Uint8Array, lease: LeaseId, result: TxnResult, revision: number): Joined {
  const [mine, oldest] = result.responses;
  assert(oldest?.type === 'range', 'F3: entering a queue asks who is first');
  const own = mine?.type === 'range' ? mine.kvs[0] : undefined;
  assert(own !== undefined || result.succeeded, 'F3: a key that was not made was there');
  const createRevision = own?.createRevision ?? revision;
  return {
    candidate: { prefix, key: candidateKey(prefix, lease), createRevision },
    created: own === undefined,
    value: own?.value ?? emptyBytes,
    first: oldest.kvs[0]?.createRevision === createRevision,
  };
}

/** Deletes the key if it still has this token. */
export function leaveCommand(key: Uint8Array, createRevision: number): Txn {
  return guarded(createdAt(key, createRevision), deleteCommand(key));
}

/** Deletes the key if it was created after this revision. Use it after a `joinCommand` with an unknown outcome. */
export function leaveUnknownCommand(key: Uint8Array, revision: number): Txn {
  return guarded({ ...createdAt(key, revision), result: 'greater' }, deleteCommand(key));
}

/** Changes the key's value if it still has this token. */
export function proclaimCommand(key: Uint8Array, createRevision: number, value: Uint8Array, lease: LeaseId): Txn {
  return guarded(createdAt(key, createRevision), putCommand(key, value, lease));
}

/** Reads the oldest key of a queue, its owner, as of `revision` (0: now). */
export function oldestIn(prefix: Uint8Array, revision = 0): Range {
  return { ...rangeOf(prefix, prefixEnd(prefix)), revision, limit: 1, sortOrder: 'ascend', sortTarget: 'create' };
}

/**
 * One candidate's wait. It watches only its own key and the next older one, so that a release in a queue of n causes two wakes and not n.
 * Between looks it holds nothing but two cursors.
 */
export class QueueWait {
  readonly #hub: Hub;
  readonly #candidate: Candidate;
  readonly #wake: () => void;
  #watchers: Watcher[] = [];

  /** `wake` is called inside a turn, at most once after each look, and may only set a flag. */
  constructor(hub: Hub, candidate: Candidate, wake: () => void) {
    this.#hub = hub;
    this.#candidate = candidate;
    this.#wake = wake;
  }

  /**
   * The candidate's position in this state. After a wait that ends with 'first', the caller must pass a read barrier and look again before
   * it answers: this member's state may be old, and the key deleted meanwhile (F3).
   */
  look(state: QueueState): Place {
    this.end();
    const { prefix, key, createRevision } = this.#candidate;
    if (onlyOf(state, rangeOf(key))?.createRevision !== createRevision) return 'gone';
    const older = onlyOf(state, {
      ...rangeOf(prefix, prefixEnd(prefix)),
      keysOnly: true,
      limit: 1,
      sortOrder: 'descend',
      sortTarget: 'create',
      maxCreateRevision: createRevision - 1,
    });
    if (older === undefined) return 'first';
    this.#watch(key);
    this.#watch(older.key);
    return 'waits';
  }

  /** Removes its watchers; repeated calls are harmless. */
  end(): void {
    for (const watcher of this.#watchers) this.#hub.cancel(watcher);
    this.#watchers = [];
  }

  /** Watches from the next revision on; this step has examined everything before it. */
  #watch(key: Uint8Array): void {
    const made = this.#hub.watch(watchFor(key, emptyBytes, 0, true), () => {
      if (this.#watchers.length === 0) return;
      this.end();
      this.#wake();
    });
    assert(!('type' in made), 'a watcher of one key from now on is never refused');
    this.#watchers.push(made);
  }
}

/** The spec for a watch of one key, or with `rangeEnd` of a whole queue; `deletes` selects only deletions. */
export function watchFor(key: Uint8Array, rangeEnd: Uint8Array, startRevision: number, deletes: boolean): WatchSpec {
  return { key, rangeEnd, startRevision, noPut: deletes, noDelete: !deletes && rangeEnd.length > 0, prevKv: false };
}

/** The first key after all keys that begin with `<name>/`. */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  return Buffer.concat([prefix.subarray(0, -1), bytesOf('0')]);
}

function onlyOf(state: QueueState, range: Range): KeyValue | undefined {
  const result = state.range(range);
  assert(result.type === 'range', 'F3: the present can be read');
  return result.kvs[0];
}

function createdAt(key: Uint8Array, revision: number): Compare {
  return { target: 'create', result: 'equal', key, rangeEnd: emptyBytes, operand: revision };
}

function guarded(compare: Compare, op: TxnOp): Txn {
  return { type: 'txn', compares: [compare], success: [op], failure: [] };
}

function putCommand(key: Uint8Array, value: Uint8Array, lease: LeaseId): Put {
  return { type: 'put', key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
}

function deleteCommand(key: Uint8Array): TxnOp {
  return { type: 'deleteRange', key, rangeEnd: emptyBytes, prevKv: false };
}
