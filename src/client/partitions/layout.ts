/**
 * The keys of a group of partitions (docs/reference/key-layout.md), and the transaction that joins it. All
 * keys contain the count, so one condition keeps an instance out while any instance or lock has another.
 * Invariants: F15 (no partition has two owners).
 */
import { invalidArgument, LeaseError, withdrawnText } from '../errors.ts';
import { keyHas } from '../kv/guard.ts';
import { groupPrefix } from '../listing/partition-keys.ts';
import { decodeUtf8 } from '../listing/text.ts';
import { subtractRange, toRangeOp } from '../lock/queue-txns.ts';
import { wireKey, wireRange } from '../values.ts';
import type { RequestOf, ResponseOf } from '../wire/codec.ts';
import type { PartitionsRequest } from './options.ts';

function countPrefix(request: PartitionsRequest): string {
  return `${groupPrefix(request.name)}${request.count}/`;
}

export function lockName(request: PartitionsRequest, partition: number): string {
  return `${countPrefix(request)}${partition}`;
}

/** The start of each instance's key. Its ID follows. */
export function instancePrefix(request: PartitionsRequest): string {
  return `${countPrefix(request)}instance:`;
}

/** An instance has a new ID with each lease. */
export function instanceId(lease: bigint): string {
  return lease.toString(16);
}

/** Includes the namespace. */
export function instanceKey(request: PartitionsRequest, namespace: Uint8Array, lease: bigint): Uint8Array {
  return wireKey(instancePrefix(request) + instanceId(lease), namespace);
}

/** Puts the instance's key, and deletes the one that it had under its last lease, unless another count is in use. */
export function joinTxn(
  request: PartitionsRequest,
  namespace: Uint8Array,
  lease: bigint,
  lastLease: bigint | undefined,
  value: Uint8Array,
): RequestOf<'txn'> {
  const otherCounts = subtractRange(
    wireRange({ prefix: countPrefix(request) }, namespace),
    wireRange({ prefix: groupPrefix(request.name) }, namespace),
  );
  return {
    compare: otherCounts.map((range) => ({ ...range, ...keyHas(range.key, 'createRevision', 0n) })),
    success: [
      { requestPut: { key: instanceKey(request, namespace, lease), value, lease } },
      ...(lastLease === undefined ? [] : [{ requestDeleteRange: { key: instanceKey(request, namespace, lastLease) } }]),
    ],
    failure: otherCounts.map((range) => toRangeOp({ ...range, limit: 1n, keysOnly: true })),
  };
}

/** The error for a `joinTxn` that has not succeeded. */
export function countConflictError(
  request: PartitionsRequest,
  namespace: Uint8Array,
  { responses }: ResponseOf<'txn'>,
): LeaseError {
  const [found] = responses.flatMap(({ responseRange }) => responseRange?.kvs ?? []);
  const key = decodeUtf8(found?.key.subarray(namespace.length) ?? new Uint8Array());
  const [, count] = /^(\d+)\//.exec(key.slice(groupPrefix(request.name).length)) ?? [];
  if (count === undefined) {
    return invalidArgument(`the key ${JSON.stringify(key)} is in the way of ${request.subject}; delete or rename it`);
  }
  const remedy = `use { count: ${count} }, or first stop all instances and let their ttl pass`;
  return invalidArgument(`${request.subject} are in use with count ${count}, not ${request.count}; ${remedy}`);
}

/** Adds the remedy to a `permission_denied` of `joinTxn`. */
export function deniedError(request: PartitionsRequest, namespace: Uint8Array, cause: LeaseError): LeaseError {
  if (cause.message.includes(withdrawnText)) return cause;
  const prefix = JSON.stringify(decodeUtf8(wireKey(groupPrefix(request.name), namespace)));
  const remedy = `let the user read and write the prefix ${prefix}, or use a namespace that it may write`;
  return new LeaseError(cause.code, `cannot join ${request.subject}: ${cause.message}; ${remedy}`, { cause });
}
