/**
 * Finds the keys of locks and elections in a range, so that calls on ranges can leave them out (docs/decisions/0074).
 * Keys include the client's namespace.
 * Invariants: F13 (a name means only itself).
 */
import type { KeyValue, RangeRequest, RangeResponse, TxnRequest, TxnResponse } from '../../proto/generated/messages.ts';
import { leaseOfLockKey, parseLockKey } from '../../proto/lock-key.ts';
import { decodeIdentity } from '../listing/identity.ts';
import { concatBytes, type WireRange } from '../values.ts';
import { getHeader, type Sparse } from '../wire/codec.ts';
import { keyHas } from './guard.ts';
import type { RangeOptions } from './operations.ts';

/** Makes the reads of one call, within its timeout. */
export interface Reader {
  range(request: Sparse<RangeRequest>): Promise<RangeResponse>;
  txn(request: Sparse<TxnRequest>): Promise<TxnResponse>;
}

export interface LockKeys {
  /** In byte order. */
  readonly keys: readonly Uint8Array[];
  readonly revision: bigint;
}

/**
 * A service that registers as `NAME/LEASE` with its address looks like a candidate of Go's election. A read must show
 * the service, so it leaves out only `certain` keys. A deletion must not depose a leader, so it spares `possible` ones.
 */
export type Certainty = 'certain' | 'possible';

const pageSize = 1_000n;
const zero = Uint8Array.of(0);

/** The smallest key after `key`. */
export const keyAfter = (key: Uint8Array): Uint8Array => concatBytes(key, zero);

const keyText = (key: Uint8Array): string => Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1');

/** A single key means itself, even if it is a lock's. A request's `withLocks` is not sent. */
export function leavesOutLocks<R extends Sparse<WireRange> & RangeOptions>(request: R): request is R & WireRange {
  return request.withLocks !== true && (request.rangeEnd?.length ?? 0) > 0;
}

/** Data is often named by a random ID and put again. It must stay in ranges, so only the key's own lease counts. */
function isNamedAfterLease({ key, lease }: Pick<KeyValue, 'key' | 'lease'>): boolean {
  return lease !== 0n && parseLockKey(keyText(key), lease) !== undefined;
}

/** Whether the key is just `NAME/LEASE`, without a mode or a serial. Only its value can show that it is a lock's. */
export function needsValue(kv: Pick<KeyValue, 'key' | 'lease'>): boolean {
  return isNamedAfterLease(kv) && /\/-?[0-9a-f]+$/.test(keyText(kv.key));
}

/** Go's mutex and the Lock service write an empty value. HTTP locks and `leasectl lock` write an identity. */
export function isLockKey(kv: Pick<KeyValue, 'key' | 'lease' | 'value'>, certainty: Certainty = 'certain'): boolean {
  if (certainty === 'possible' || !needsValue(kv)) return isNamedAfterLease(kv);
  return kv.value.length === 0 || decodeIdentity(kv.value).host !== undefined;
}

/** etcd leaves the leases out of a response without values. Such a key may be a lock's although it shows no lease. */
function needsLease({ key, lease }: KeyValue): boolean {
  return lease === 0n && leaseOfLockKey(keyText(key)) !== undefined;
}

/** Reads at the request's `revision`, by default the latest. */
export async function findLockKeys(
  reader: Reader,
  request: Sparse<RangeRequest> & WireRange,
  certainty: Certainty = 'certain',
): Promise<LockKeys> {
  const { key, rangeEnd, serializable = false } = request;
  const query = { key, rangeEnd, serializable, revision: request.revision ?? 0n, onlyLockKeys: true, limit: pageSize };
  let page = await reader.range({ ...query, keysOnly: true });
  const revision = query.revision || getHeader(page).revision;
  const toKeys = (kvs: readonly KeyValue[]): Uint8Array[] =>
    kvs.filter((kv) => isLockKey(kv, certainty)).map((kv) => kv.key);
  if (certainty === 'certain' && page.kvs.some(needsValue)) {
    page = await reader.range({ ...query, revision });
  } else if (!page.kvs.every(isNamedAfterLease) && (page.more || page.kvs.some(needsLease))) {
    // etcd ignores `onlyLockKeys`. A comparison saves reading a large range that has no leases.
    const compare = [{ ...keyHas(key, 'lease', 0n), rangeEnd }];
    const hasNoLeases = page.more && (await reader.txn({ compare })).succeeded;
    if (hasNoLeases) return { keys: toKeys(page.kvs), revision };
    page = await reader.range({ ...query, revision });
  }
  const keys = toKeys(page.kvs);
  for (let last = page.kvs.at(-1); page.more && last !== undefined; last = page.kvs.at(-1)) {
    // A member scans the rest of the range for each page of a long list of locks.
    const limit = page.kvs.every(isNamedAfterLease) ? 10n * pageSize : pageSize;
    page = await reader.range({ ...query, key: keyAfter(last.key), revision, limit });
    keys.push(...toKeys(page.kvs));
  }
  return { keys, revision };
}

function withoutKeys(kvs: readonly KeyValue[], keys: readonly Uint8Array[]): readonly KeyValue[] {
  const excluded = new Set(keys.map(keyText));
  return excluded.size === 0 ? kvs : kvs.filter(({ key }) => !excluded.has(keyText(key)));
}

/** Filters the keys that `request`, with its `revision`, has returned. */
export async function dropLockKeys(
  reader: Reader,
  request: Sparse<RangeRequest> & WireRange,
  kvs: readonly KeyValue[],
  certainty: Certainty = 'certain',
): Promise<readonly KeyValue[]> {
  // One lease shows that the server reports them.
  const lacksLeases = request.keysOnly === true && kvs.every(({ lease }) => lease === 0n) && kvs.some(needsLease);
  const lacksValues = request.keysOnly === true && certainty === 'certain' && kvs.some(needsValue);
  const others = kvs.filter((kv) => (lacksValues && needsValue(kv)) || !isLockKey(kv, certainty));
  if (!lacksLeases && !lacksValues) return others;
  return withoutKeys(others, (await findLockKeys(reader, request, certainty)).keys);
}
