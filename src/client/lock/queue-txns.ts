/**
 * Locks and elections on the wire, as in etcd's clientv3/concurrency: the keys under `<name>/` form a queue ordered by
 * create revision, which is also a holder's fencing token. Read locks and semaphores add a tag to their keys (see
 * `Mode`). This file builds the transactions that enter, check and leave a queue, and reads their responses.
 */

import type { KeyValue } from '../../proto/generated/messages.ts';
import { invalidArgument, type LeaseError } from '../errors.ts';
import { type Guard, keyHas } from '../kv/guard.ts';
import { sortFields } from '../kv/operations.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { concatBytes, type KeyLike, toBytes, type WireRange, wireRange } from '../values.ts';
import { getHeader, type RequestOf, type ResponseOf } from '../wire/codec.ts';
import { exclusive, lookahead, type Mode, type Predecessors, semaphoreTag } from './mode.ts';

type Range = RequestOf<'range'>;
type Txn = RequestOf<'txn'>;
type TxnResponse = ResponseOf<'txn'>;

/** Operations per batched transaction; the default of `--max-txn-ops` is 128. */
export const txnOpsMax = 64;

const oldestFirst = sortFields({ by: 'createRevision', order: 'ascending' });
const newestFirst = sortFields({ by: 'createRevision', order: 'descending' });

/** A queue's range and the mode and full key of one candidate, which is a holder of the lock or a waiter. */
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

/**
 * Whether a key under `<name>/` belongs to a longer name, such as `<name>/eu`. Candidates wait for it as for any older
 * key, so while it is the oldest, `<name>` has no holder.
 */
export function isNested(key: Uint8Array, prefix: Uint8Array): boolean {
  return key.includes('/'.charCodeAt(0), prefix.length);
}

function tagRange(queue: WireRange, tag: string): WireRange {
  return wireRange({ prefix: tag }, queue.key);
}

/** The parts of `outer` before and after `inner`. */
function subtractRange(inner: WireRange, outer: WireRange): readonly WireRange[] {
  return [
    { key: outer.key, rangeEnd: inner.key },
    { key: inner.rangeEnd, rangeEnd: outer.rangeEnd },
  ];
}

function otherModeRanges({ queue, mode }: QueueKey): readonly WireRange[] {
  return mode === exclusive ? [] : subtractRange(tagRange(queue, mode.tag), queue);
}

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

export type EntryCondition = 'always' | 'behindWaiter' | 'ifFree';

export interface Entry extends Revisions {
  /** True if the response proves that the candidate holds the lock. If false, `positionTxn` decides. */
  readonly admitted: boolean;
}

/**
 * Builds the idempotent transaction that enters the queue. A semaphore does not enter if one with a different limit is
 * queued. With `'ifFree'`, a candidate does not enter if any key excludes it. A full semaphore is still entered,
 * because a transaction cannot compare counts. With `'behindWaiter'`, the candidate expects to wait, so the queue is
 * not read, which would take time in proportion to its length.
 *
 * The responses, by index:
 * - 0: the put of the candidate's key, or a read of that key if a compare failed.
 * - For an exclusive lock, 1: the oldest key in the queue.
 * - For other modes, 1: the number of keys in the queue, and 2: the number of those with this mode.
 * - For a semaphore whose compare failed, the last two: a key with another limit, if there is one.
 */
export function enterTxn(candidate: QueueKey, lease: bigint, value: Uint8Array, when: EntryCondition): Txn {
  const { queue, mode, key } = candidate;
  const excluding = mode === exclusive ? [queue] : otherModeRanges(candidate);
  const absent = [{ key }, ...(when === 'ifFree' ? excluding : otherLimitRanges(candidate))];
  const counts = (): readonly Range[] =>
    [queue, tagRange(queue, mode.tag)].map((range) => ({ ...range, countOnly: true }));
  const state = when === 'behindWaiter' ? [] : mode === exclusive ? [oldestKeyRequest(queue)] : counts();
  const conflicts = otherLimitRanges(candidate).map((range) => ({ ...range, keysOnly: true, limit: 1n }));
  return {
    // A compare on a range holds if it does for every key in it.
    compare: absent.map((range) => ({ ...range, ...keyHas(range.key, 'createRevision', 0n) })),
    success: [{ requestPut: { key, value, lease } }, ...state.map(toRangeOp)],
    failure: [{ key }, ...state, ...conflicts].map(toRangeOp),
  };
}

function toRangeOp(requestRange: Range): { readonly requestRange: Range } {
  return { requestRange };
}

export function oldestKeyRequest(queue: WireRange): Range {
  return { ...queue, limit: 1n, ...oldestFirst };
}

/**
 * Reads the response to `enterTxn`; undefined if the queue was not entered. Throws `invalid_argument` if another limit
 * is in use.
 */
export function parseEntry(candidate: QueueKey, response: TxnResponse): Entry | undefined {
  const { revision } = getHeader(response);
  const own = firstKv(response, 0);
  if (!response.succeeded && own === undefined) {
    const last = response.responses.length - 1;
    const isSemaphore = candidate.mode.tag.startsWith(semaphoreTag);
    const conflict = isSemaphore ? (firstKv(response, last - 1) ?? firstKv(response, last)) : undefined;
    if (conflict !== undefined) throw limitConflictError(candidate, conflict.key);
    return undefined;
  }
  const token = own?.createRevision ?? revision;
  const admitted =
    candidate.mode === exclusive ? firstKv(response, 1)?.createRevision === token : allFit(candidate.mode, response);
  return { token, modRevision: own?.modRevision ?? revision, revision, admitted };
}

/** Whether all keys in the queue have this mode and can hold it together. */
function allFit({ capacity }: Mode, { responses }: TxnResponse): boolean {
  const count = (index: number): number => Number(responses[index]?.responseRange?.count);
  // With `'behindWaiter'`, these responses are missing or are those of the other limits, which have no keys.
  return count(1) > 0 && count(1) === count(2) && count(2) <= capacity;
}

function limitConflictError({ queue, mode }: QueueKey, other: Uint8Array): LeaseError {
  const name = JSON.stringify(decodeUtf8(queue.key.subarray(0, -1)));
  const [limit] = decodeUtf8(other.subarray(queue.key.length + semaphoreTag.length)).split(':');
  const remedy = 'use the same limit, or change it when the semaphore has no holders or waiters';
  return invalidArgument(`semaphore ${name} is in use with limit ${limit}, not ${mode.capacity}; ${remedy}`);
}

/** Reads the candidate's own key and the nearest older ones, at one revision. */
export function positionTxn(candidate: QueueKey, token: bigint): Txn {
  const older = { keysOnly: true, maxCreateRevision: token - 1n, ...newestFirst };
  const limit = BigInt(lookahead(candidate.mode));
  const others = otherModeRanges(candidate).map((range) => ({ ...range, ...older, limit: 1n }));
  const same = limit === 0n ? [] : [{ ...tagRange(candidate.queue, candidate.mode.tag), ...older, limit }];
  return { success: [{ key: candidate.key }, ...others, ...same].map(toRangeOp) };
}

/** Like `positionTxn`, and also lists the oldest keys of the queue. */
export function frontTxn(candidate: QueueKey, token: bigint, length: number): Txn {
  const front = { ...oldestKeyRequest(candidate.queue), keysOnly: true, limit: BigInt(length) };
  return { success: [...(positionTxn(candidate, token).success ?? []), toRangeOp(front)] };
}

export interface Front {
  /** Oldest first. */
  readonly kvs: readonly KeyValue[];
  /** The list has every key that was created up to this revision. */
  readonly completeThrough: bigint;
  readonly revision: bigint;
}

/** Reads the last response to `frontTxn`. */
export function parseFront(response: TxnResponse): Front {
  const { revision } = getHeader(response);
  const { kvs = [], more = false } = response.responses.at(-1)?.responseRange ?? {};
  return { kvs, revision, completeThrough: more ? (kvs.at(-1)?.createRevision ?? 0n) : revision };
}

export interface Position extends Revisions, Predecessors {}

/** Reads the response to `positionTxn` or `frontTxn`; undefined if the candidate's key was deleted. */
export function parsePosition(candidate: QueueKey, response: TxnResponse, token: bigint): Position | undefined {
  const own = firstKv(response, 0);
  if (own?.createRevision !== token) return undefined;
  const ranges = response.responses.slice(1).map(({ responseRange }) => responseRange?.kvs ?? []);
  const others = ranges.splice(0, otherModeRanges(candidate).length).flat();
  return {
    token,
    modRevision: own.modRevision,
    revision: getHeader(response).revision,
    sameMode: lookahead(candidate.mode) === 0 ? [] : (ranges[0] ?? []).map(({ key }) => key),
    otherMode: others.sort((a, b) => Number(b.createRevision - a.createRevision))[0]?.key,
  };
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
