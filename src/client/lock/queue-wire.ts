/**
 * Locks and elections on the wire, as in etcd's clientv3/concurrency: the keys under `<name>/` form a queue ordered by create revision,
 * which is also a holder's token. This file builds the transactions that enter, check and leave a queue, and reads their responses.
 */
import { LeaseError } from '../errors.ts';
import type { Guard } from '../kv/guard.ts';
import { bytesOf, joined, type KeyLike, textOf, type WireRange, wireRange } from '../values.ts';
import { headerOf, type RequestOf, type ResponseOf } from '../wire/codec.ts';
import type { KeyValue } from '../wire/messages.ts';
import { type Ahead, exclusive, lookahead, type Mode, semaphoreTag } from './mode.ts';

type Range = RequestOf<'range'>;
type Txn = RequestOf<'txn'>;
type TxnResponse = ResponseOf<'txn'>;

/** etcd's numbers for compare targets, compare results and sort orders. */
const target = { create: 1, mod: 2, lease: 4 } as const;
const equal = 0;
const sort = { ascend: 1, descend: 2, byCreate: 2 } as const;

/** A queue's range and the mode and full key of one candidate. */
export interface QueueKey {
  readonly queue: WireRange;
  readonly mode: Mode;
  readonly key: Uint8Array;
}

/** The queue's range. Throws `invalid_argument` for an empty name. */
export function queueRange(name: KeyLike, namespace: Uint8Array): WireRange {
  const bytes = bytesOf(name);
  if (bytes.length === 0) throw new LeaseError('invalid_argument', 'the name of a lock or election must not be empty');
  return wireRange({ prefix: joined(bytes, bytesOf('/')) }, namespace);
}

/**
 * A candidate's key: `<name>/<mode tag><lease in hexadecimal>-<serial>`. Without tag and serial (0 omits it) it is the key of etcd's own
 * clients, which wait for any older key. As no two candidates share a key, entering can be retried, and a leftover key can be deleted
 * without reading it.
 */
export function candidateKey(queue: WireRange, { tag }: Mode, lease: bigint, serial: bigint): Uint8Array {
  return joined(queue.key, bytesOf(`${tag}${lease.toString(16)}${serial === 0n ? '' : `-${serial.toString(16)}`}`));
}

/** The keys of a queue that start with the tag. */
function tagged(queue: WireRange, tag: string): WireRange {
  return wireRange({ prefix: tag }, queue.key);
}

/** The parts of `outer` before and after `inner`. */
function around(inner: WireRange, outer: WireRange): readonly WireRange[] {
  return [
    { key: outer.key, rangeEnd: inner.key },
    { key: inner.rangeEnd, rangeEnd: outer.rangeEnd },
  ];
}

function otherModes({ queue, mode }: QueueKey): readonly WireRange[] {
  return mode === exclusive ? [] : around(tagged(queue, mode.tag), queue);
}

function otherLimits({ queue, mode }: QueueKey): readonly WireRange[] {
  return mode.tag.startsWith(semaphoreTag) ? around(tagged(queue, mode.tag), tagged(queue, semaphoreTag)) : [];
}

/** A candidate's key as of one response. */
export interface Revisions {
  /** Create revision of the key. */
  readonly token: bigint;
  readonly modRevision: bigint;
  /** Revision of the response. */
  readonly revision: bigint;
}

export interface Entry extends Revisions {
  /** If false, only `positionTxn` can tell. */
  readonly admitted: boolean;
}

/**
 * Enters the queue, once even if it is repeated. A semaphore does not enter beside one with another limit. With `onlyIfFree`, a candidate
 * does not enter beside any key that excludes it; a full semaphore is still entered, as a transaction cannot compare counts.
 */
export function enterTxn(at: QueueKey, lease: bigint, value: Uint8Array, onlyIfFree: boolean): Txn {
  const { queue, mode, key } = at;
  const excluding = mode === exclusive ? [queue] : otherModes(at);
  const absent = [{ key }, ...(onlyIfFree ? excluding : otherLimits(at))];
  const counts = (): readonly Range[] =>
    [queue, tagged(queue, mode.tag)].map((range) => ({ ...range, countOnly: true }));
  const state = mode === exclusive ? [oldestRange(queue)] : counts();
  const conflicts = otherLimits(at).map((range) => ({ ...range, keysOnly: true, limit: 1n }));
  return {
    // A compare on a range holds if it does for every key in it.
    compare: absent.map((range) => ({ ...range, target: target.create, result: equal, createRevision: 0n })),
    success: [{ requestPut: { key, value, lease } }, ...state.map(read)],
    failure: [{ key }, ...state, ...conflicts].map(read),
  };
}

function read(requestRange: Range): { readonly requestRange: Range } {
  return { requestRange };
}

/** Reads the oldest key of the queue. */
export function oldestRange(queue: WireRange): Range {
  return { ...queue, limit: 1n, sortOrder: sort.ascend, sortTarget: sort.byCreate };
}

/** Reads the response to `enterTxn`; undefined if the queue was not entered. Throws `invalid_argument` if another limit is in use. */
export function entered(at: QueueKey, response: TxnResponse): Entry | undefined {
  const { revision } = headerOf(response);
  const own = kvOf(response, 0);
  if (!response.succeeded && own === undefined) {
    const conflict = kvOf(response, 3) ?? kvOf(response, 4);
    if (conflict !== undefined) throw limitConflict(at, conflict.key);
    return undefined;
  }
  const token = own?.createRevision ?? revision;
  const admitted = at.mode === exclusive ? kvOf(response, 1)?.createRevision === token : allFit(at.mode, response);
  return { token, modRevision: own?.modRevision ?? revision, revision, admitted };
}

/** Whether all keys in the queue have this mode and can hold it together. */
function allFit({ capacity }: Mode, { responses }: TxnResponse): boolean {
  const count = (index: number): number => Number(responses[index]?.responseRange?.count);
  return count(1) === count(2) && count(2) <= capacity;
}

function limitConflict({ queue, mode }: QueueKey, other: Uint8Array): LeaseError {
  const name = JSON.stringify(textOf(queue.key.subarray(0, -1)));
  const [limit] = textOf(other.subarray(queue.key.length + semaphoreTag.length)).split(':');
  const remedy = 'use the same limit, or change it when the semaphore has no holders or waiters';
  return new LeaseError(
    'invalid_argument',
    `semaphore ${name} is in use with limit ${limit}, not ${mode.capacity}; ${remedy}`,
  );
}

/** Reads the candidate's own key and the nearest older ones, at one revision. */
export function positionTxn(at: QueueKey, token: bigint): Txn {
  const older = { keysOnly: true, maxCreateRevision: token - 1n, sortOrder: sort.descend, sortTarget: sort.byCreate };
  const limit = BigInt(lookahead(at.mode));
  const others = otherModes(at).map((range) => ({ ...range, ...older, limit: 1n }));
  const same = limit === 0n ? [] : [{ ...tagged(at.queue, at.mode.tag), ...older, limit }];
  return { success: [{ key: at.key }, ...others, ...same].map(read) };
}

/** A candidate's position in the queue. */
export interface Position extends Revisions, Ahead {}

/** Reads the response to `positionTxn`; undefined if the candidate's key was deleted. */
export function positionOf(at: QueueKey, response: TxnResponse, token: bigint): Position | undefined {
  const own = kvOf(response, 0);
  if (own?.createRevision !== token) return undefined;
  const ranges = response.responses.slice(1).map(({ responseRange }) => responseRange?.kvs ?? []);
  const others = ranges.splice(0, otherModes(at).length).flat();
  return {
    token,
    modRevision: own.modRevision,
    revision: headerOf(response).revision,
    sameMode: ranges.flat().map(({ key }) => key),
    otherMode: others.sort((a, b) => Number(b.createRevision - a.createRevision))[0]?.key,
  };
}

/** Holds while the key has this token and this lease. */
export function heldCompares(key: Uint8Array, token: bigint, lease: bigint): Guard['compare'] {
  return [
    { target: target.create, result: equal, key, createRevision: token },
    { target: target.lease, result: equal, key, lease },
  ];
}

/** Deletes the key if it has this token; without a token, in any case. */
export function leaveTxn(key: Uint8Array, token: bigint | undefined): Txn {
  const compare = { target: target.create, result: equal, key, createRevision: token };
  return { compare: token === undefined ? [] : [compare], success: [{ requestDeleteRange: { key } }] };
}

/** Changes the value of a held key if it was last written at `modRevision`; else reads the key. */
export function proclaimTxn(
  held: Guard['compare'],
  put: { readonly key: Uint8Array; readonly value: Uint8Array; readonly lease: bigint },
  modRevision: bigint,
): Txn {
  return {
    compare: [...held, { target: target.mod, result: equal, key: put.key, modRevision }],
    success: [{ requestPut: put }],
    failure: [{ requestRange: { key: put.key } }],
  };
}

/** First key in the range response at index `place`. */
export function kvOf({ responses }: TxnResponse, place: number): KeyValue | undefined {
  return responses[place]?.responseRange?.kvs[0];
}
