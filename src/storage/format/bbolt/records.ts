/**
 * Encodes and decodes etcd's revision keys and its `mvccpb.KeyValue` and `leasepb.Lease` messages. Decoders return
 * undefined for malformed input, and skip unknown fields.
 */

import { defineLayout } from '../../../base/binary/layout.ts';
import { varintType } from '../../../base/binary/protobuf.ts';
import type { KeyValue } from '../../../core/store/commands/outcome.ts';
import { writeUint64 } from '../../../core/store/records/fields.ts';
import { asBytes, asNumber, decodeFields, encodeMessage } from './messages.ts';

/** The item of the `meta` bucket that tells backups of different histories apart. etcd ignores it. */
export const originItem = 'leaseholdOrigin';
/** An item of the `meta` bucket that etcd ignores: the longest TTL that a lock has had, in milliseconds. */
export const lockTtlItem = 'leaseholdLockTtl';

/** A key of the bucket `key`. */
export interface RevisionKey {
  readonly revision: number;
  readonly sub: number;
  readonly isDeletion: boolean;
}

/** The message in the bucket `lease`, under the id (u64, big-endian). */
export interface StoredLease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  /** The time that the lease had left at its last checkpoint, or 0 if it has none. */
  readonly remainingSeconds: number;
  /** A leasehold extension: the lease is key-bound. etcd ignores and preserves the field. */
  readonly withKeys: boolean;
}

const separator = 0x5f;
const tombstoneMarker = 0x74;
/** Big-endian. In a deletion, `tombstoneMarker` follows. */
const revisionKey = defineLayout({ revision: 8, separator: 1, sub: 8 });
export const revisionKeyBytes = revisionKey.size;

export function encodeRevisionKey({ revision, sub, isDeletion }: RevisionKey): Buffer {
  const key = Buffer.allocUnsafe(isDeletion ? revisionKeyBytes + 1 : revisionKeyBytes);
  writeUint64(key, revision, revisionKey.revision);
  key[revisionKey.separator] = separator;
  writeUint64(key, sub, revisionKey.sub);
  if (isDeletion) key[revisionKeyBytes] = tombstoneMarker;
  return key;
}

export function readRevisionKey(key: Buffer): RevisionKey | undefined {
  const isDeletion = key.length === revisionKeyBytes + 1 && key[revisionKeyBytes] === tombstoneMarker;
  if ((key.length !== revisionKeyBytes && !isDeletion) || key[revisionKey.separator] !== separator) return undefined;
  const revision = Number(key.readBigUInt64BE(revisionKey.revision));
  const sub = Number(key.readBigUInt64BE(revisionKey.sub));
  return Number.isSafeInteger(revision) && sub < 2 ** 32 ? { revision, sub, isDeletion } : undefined;
}

/** Encodes a value of the `key` bucket. A tombstone has only `key` set. */
export function encodeKeyValue(kv: KeyValue): Buffer {
  const { key, createRevision, modRevision, version, value, lease } = kv;
  return encodeMessage([key, createRevision, modRevision, version, value, lease]);
}

export function readKeyValue(bytes: Buffer): KeyValue | undefined {
  const fields = decodeFields(bytes, 6);
  if (fields === undefined) return undefined;
  const [key, createRevision, modRevision, version, value, lease] = fields;
  const kv = {
    key: asBytes(key),
    createRevision: Number(asNumber(createRevision)),
    modRevision: Number(asNumber(modRevision)),
    version: Number(asNumber(version)),
    value: asBytes(value),
    lease: BigInt(asNumber(lease)),
  };
  const numbers = [kv.createRevision, kv.modRevision, kv.version];
  return kv.key.length > 0 && numbers.every((item) => item >= 0 && Number.isSafeInteger(item)) ? kv : undefined;
}

/** Well above the field numbers that etcd is likely to use. */
const withKeysField = 15;

export function encodeLease({ id, ttlSeconds, remainingSeconds, withKeys }: StoredLease): Buffer {
  const message = encodeMessage([id, ttlSeconds, remainingSeconds]);
  return withKeys ? Buffer.concat([message, Buffer.of((withKeysField << 3) | varintType, 1)]) : message;
}

export function readLease(bytes: Buffer): StoredLease | undefined {
  const fields = decodeFields(bytes, withKeysField);
  if (fields === undefined) return undefined;
  const [id, ttl, remaining] = fields;
  const withKeys = asNumber(fields[withKeysField - 1]) === 1;
  const [ttlSeconds, remainingSeconds] = [Number(asNumber(ttl)), Number(asNumber(remaining))];
  return asNumber(id) === 0 ? undefined : { id: BigInt(asNumber(id)), ttlSeconds, remainingSeconds, withKeys };
}
