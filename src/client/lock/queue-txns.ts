/**
 * Locks and elections on the wire, as in etcd's clientv3/concurrency: the keys `<name>/<lease>` form a queue ordered by
 * create revision, which is also a holder's fencing token. This file builds the transactions that enter and leave a
 * queue, and reads their responses.
 *
 * A *candidate* is a holder or a waiter. Read locks and semaphores put the *tag* of their mode (mode.ts) before the
 * lease, so the keys of one mode form a range. The range of the queue `jobs` can have these keys:
 *
 *     jobs/7f3a-1           a candidate for the exclusive lock, with the lease 7f3a
 *     jobs/limit:3:7f3a-2   a candidate for a semaphore with the limit 3
 *     jobs/shared:7f3a-3    a candidate for a read lock
 *     jobs/nightly/7f3a-4   no candidate: it belongs to the lock `jobs/nightly`
 *     jobs/total            no candidate: it is an application's *data*
 *
 * A transaction's compares and counts cannot tell the last two from candidates. If such a key is in the way, the caller
 * (queue.ts) has to read the queue, or enter it without a condition.
 */

import type { KeyValue } from '../../proto/generated/messages.ts';
import { isInQueue } from '../../proto/lock-key.ts';
import { invalidArgument, type LeaseError } from '../errors.ts';
import { type Guard, keyHas } from '../kv/guard.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { concatBytes, hasPrefix, type KeyLike, keyId, toBytes, type WireRange, wireRange } from '../values.ts';
import { getHeader, type RequestOf, type ResponseOf } from '../wire/codec.ts';
import { exclusive, type Mode, parseMode, semaphoreTag } from './mode.ts';

type Range = RequestOf<'range'>;
type Txn = RequestOf<'txn'>;
type TxnResponse = ResponseOf<'txn'>;

/** Operations per batched transaction; the default of `--max-txn-ops` is 128. */
export const txnOpsMax = 64;

/** A queue's range, and the mode and full key of one candidate. */
export interface QueueKey {
  readonly queue: WireRange;
  readonly mode: Mode;
  readonly key: Uint8Array;
}

/** The queue's range. Throws `invalid_argument` for an empty name. */
export function queueRange(name: KeyLike, namespace: Uint8Array): WireRange {
  const bytes = toBytes(name);
  if (bytes.length === 0) throw invalidArgument('the name of a lock or election must not be empty');
  return wireRange({ prefix: concatBytes(bytes, toBytes('/')) }, namespace);
}

/**
 * A candidate's key: `<name>/<mode tag><lease in hexadecimal>-<serial>`. Without tag and serial (0 omits it) it is the
 * key of etcd's own clients, which wait for any older key. As no two candidates share a key, entering can be retried,
 * and a leftover key can be deleted without reading it.
 */
export function candidateKey(queue: WireRange, { tag }: Mode, lease: bigint, serial: bigint): Uint8Array {
  const suffix = serial === 0n ? '' : `-${serial.toString(16)}`;
  return concatBytes(queue.key, toBytes(`${tag}${lease.toString(16)}${suffix}`));
}

/** Whether a key begins with `<name>/`, and has no further slash. */
export function isDirectlyUnder(queue: WireRange, key: Uint8Array): boolean {
  return hasPrefix(key, queue.key) && !key.includes('/'.charCodeAt(0), queue.key.length);
}

/**
 * Whether a key in the queue's range is a candidate's: it lies directly under the name, and is named after its lease.
 * A key that was put again may instead be named after any generated lease ID (see `parseLockKey`), because an
 * election's leader can resume with a new session.
 */
export function isCandidate(queue: WireRange, { key, lease, version }: KeyValue): boolean {
  const nameLength = queue.key.length - 1;
  const isRewritten = version > 1n;
  return isInQueue(nameLength, keyId(key), lease, isRewritten);
}

export function tagRange(queue: WireRange, tag: string): WireRange {
  return wireRange({ prefix: tag }, queue.key);
}

/** The parts of `outer` before and after `inner`. */
export function subtractRange(inner: WireRange, outer: WireRange): readonly WireRange[] {
  return [
    { key: outer.key, rangeEnd: inner.key },
    { key: inner.rangeEnd, rangeEnd: outer.rangeEnd },
  ];
}

/** The ranges of the keys with another mode. An exclusive lock has none, because it treats all keys alike. */
export function otherModeRanges({ queue, mode }: QueueKey): readonly WireRange[] {
  return mode === exclusive ? [] : subtractRange(tagRange(queue, mode.tag), queue);
}

/** For a semaphore, the ranges of the semaphores with the same name and another limit. */
function otherLimitRanges({ queue, mode }: QueueKey): readonly WireRange[] {
  return mode.tag.startsWith(semaphoreTag)
    ? subtractRange(tagRange(queue, mode.tag), tagRange(queue, semaphoreTag))
    : [];
}

/** The revisions of a candidate's key, as of one response. */
export interface Revisions {
  /** Create revision of the key. */
  readonly token: bigint;
  readonly modRevision: bigint;
  /** Revision of the response. */
  readonly revision: bigint;
}

/**
 * When `enterTxn` writes the candidate's key. No condition is needed for safety, because the order of the keys decides
 * who holds the lock, and different limits exclude each other like different modes (mode.ts).
 *
 * - `ifFree`, for a try. An exclusive lock needs an empty queue, and the other modes a queue with only their own mode.
 *   A transaction cannot compare counts, so this enters even a full semaphore.
 * - `ifSameLimit`, for a request that waits. A semaphore needs a queue without other limits. Other modes always enter.
 * - `always`, after the result `blockedByForeignKey`.
 */
export type EntryCondition = 'ifFree' | 'ifSameLimit' | 'always';

export interface EntryPlan {
  readonly when: EntryCondition;
  /** Whether it counts the queue's keys. That costs the member time, but can prove that the lock is held at once. */
  readonly shouldCountKeys: boolean;
}

/** The candidate's key exists. */
export interface Entered extends Revisions {
  /** `holding` if the response proves that it holds the lock. If it is `written`, only a read of the queue tells. */
  readonly type: 'holding' | 'written';
}

/** The result of `enterTxn`. */
export type Entry =
  | Entered
  /** No key was written, because another candidate is in the way. */
  | { readonly type: 'taken' }
  /** No key was written. The first key of each range in the way is *foreign*: no candidate. A later one may be one. */
  | { readonly type: 'blockedByForeignKey' };

/**
 * Builds the idempotent transaction that enters the queue. Its responses are:
 *
 * - On success: the put, and then any counts.
 * - On failure: the candidate's own key, and then the first key of each range that may be in the way.
 */
export function enterTxn(candidate: QueueKey, lease: bigint, value: Uint8Array, plan: EntryPlan): Txn {
  const { key } = candidate;
  const { mustBeEmpty, readOnFailure } = conditionRanges(candidate, plan.when);
  const counted = plan.shouldCountKeys ? countedRanges(candidate) : [];
  return {
    // A compare on a range must hold for every key in it, so a create revision of 0 means that the range is empty.
    compare: [{ key }, ...mustBeEmpty].map((range) => ({ ...range, ...keyHas(range.key, 'createRevision', 0n) })),
    success: [
      { requestPut: { key, value, lease } },
      ...counted.map((range) => toRangeOp({ ...range, countOnly: true })),
    ],
    failure: [{ key }, ...readOnFailure.map(firstKeyOf)].map(toRangeOp),
  };
}

function firstKeyOf(range: WireRange): Range {
  return { ...range, limit: 1n };
}

interface ConditionRanges {
  readonly mustBeEmpty: readonly WireRange[];
  readonly readOnFailure: readonly WireRange[];
}

function conditionRanges(candidate: QueueKey, when: EntryCondition): ConditionRanges {
  switch (when) {
    case 'ifFree': {
      const mustBeEmpty = candidate.mode === exclusive ? [candidate.queue] : otherModeRanges(candidate);
      // Only the first key of a range is read. Another limit is an error that must be seen, so it gets its own ranges.
      return { mustBeEmpty, readOnFailure: [...otherLimitRanges(candidate), ...mustBeEmpty] };
    }
    case 'ifSameLimit': {
      const otherLimits = otherLimitRanges(candidate);
      return { mustBeEmpty: otherLimits, readOnFailure: otherLimits };
    }
    case 'always':
      return { mustBeEmpty: [], readOnFailure: [] };
  }
}

/** The whole queue, and then the keys with the candidate's mode. For an exclusive lock, these are the same. */
function countedRanges({ queue, mode }: QueueKey): readonly WireRange[] {
  return mode === exclusive ? [queue] : [queue, tagRange(queue, mode.tag)];
}

export function toRangeOp(requestRange: Range): { readonly requestRange: Range } {
  return { requestRange };
}

/** Reads the response to `enterTxn`. Throws `invalid_argument` if another limit is in use. */
export function parseEntry(candidate: QueueKey, response: TxnResponse): Entry {
  const { revision } = getHeader(response);
  if (response.succeeded) {
    const type = allFit(candidate.mode, response) ? 'holding' : 'written';
    return { type, token: revision, modRevision: revision, revision };
  }
  // If the candidate's own key exists, an earlier attempt has written it, and its response was lost.
  const own = firstKv(response, 0);
  if (own !== undefined) return { type: 'written', token: own.createRevision, modRevision: own.modRevision, revision };
  const found = response.responses.flatMap(({ responseRange }) => responseRange?.kvs ?? []);
  const others = found.filter((kv) => isCandidate(candidate.queue, kv));
  const conflict = others.find(({ key }) => hasOtherLimit(candidate, key));
  if (conflict !== undefined) throw limitConflictError(candidate, conflict.key);
  return { type: others.length > 0 ? 'taken' : 'blockedByForeignKey' };
}

/** Whether the counts of `enterTxn` show that all keys under the name have this mode, and can hold it together. */
function allFit(mode: Mode, { responses: [_put, all, withTag] }: TxnResponse): boolean {
  if (all === undefined) return false;
  const { capacity } = mode;
  const total = Number(all.responseRange?.count);
  const count = mode === exclusive ? total : Number(withTag?.responseRange?.count);
  return count === total && count <= capacity;
}

/** Whether the candidate and the other key belong to semaphores with different limits. */
function hasOtherLimit({ queue, mode }: QueueKey, other: Uint8Array): boolean {
  const otherTag = parseMode(other.subarray(queue.key.length)).tag;
  return mode.tag.startsWith(semaphoreTag) && otherTag.startsWith(semaphoreTag) && otherTag !== mode.tag;
}

function limitConflictError({ queue, mode }: QueueKey, other: Uint8Array): LeaseError {
  const name = JSON.stringify(decodeUtf8(queue.key.subarray(0, -1)));
  const [limit] = decodeUtf8(other.subarray(queue.key.length + semaphoreTag.length)).split(':');
  const remedy = 'use the same limit, or change it when the semaphore has no holders or waiters';
  return invalidArgument(`semaphore ${name} is in use with limit ${limit}, not ${mode.capacity}; ${remedy}`);
}

/** Returns compares that succeed while the key has this token and this lease. */
export function heldCompares(key: Uint8Array, token: bigint, lease: bigint): Guard['compare'] {
  return [keyHas(key, 'createRevision', token), keyHas(key, 'lease', lease)];
}

/** Changes the key's value if it has this token. */
export function rewriteTxn(key: Uint8Array, token: bigint, value: Uint8Array): Txn {
  return {
    compare: [keyHas(key, 'createRevision', token)],
    success: [{ requestPut: { key, value, ignoreLease: true } }],
  };
}

/** Deletes the key if it has this token, or unconditionally if no token is given. */
export function leaveTxn(key: Uint8Array, token: bigint | undefined): Txn {
  const compare = token === undefined ? [] : [keyHas(key, 'createRevision', token)];
  return { compare, success: [{ requestDeleteRange: { key } }] };
}

export function firstKv({ responses }: TxnResponse, index: number): KeyValue | undefined {
  return responses[index]?.responseRange?.kvs[0];
}
