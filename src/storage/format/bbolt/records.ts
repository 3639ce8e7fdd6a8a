/**
 * Encodes and decodes etcd's revision keys and its `mvccpb.KeyValue` and `leasepb.Lease` messages. Decoders return
 * undefined for malformed input, and skip unknown fields.
 */

import { defineLayout } from '../../../base/binary/layout.ts';
import {
  bigIntFieldSize,
  bytesFieldSize,
  bytesType,
  lengthFieldSize,
  numberFieldSize,
  putBigIntField,
  putBytesField,
  putLength,
  putNumberField,
  varintType,
} from '../../../base/binary/protobuf.ts';
import { emptyBytes } from '../../../base/bytes.ts';
import type { KeyValue } from '../../../core/store/commands/outcome.ts';
import { writeUint64 } from '../../../core/store/records/fields.ts';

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

/** The encoded length of a message, from the lengths of its byte fields and the values of its integer fields. */
export function messageLength(byteLengths: readonly number[], integers: readonly (number | bigint)[]): number {
  let length = 0;
  for (const size of byteLengths) length += bytesFieldSize(size);
  for (const number of integers) length += fieldSize(number);
  return length;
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

// Minimal protobuf support.

type Field = bigint | number | Uint8Array;

/** The sizes of the other wire types, which have a fixed width. */
const fixedBytesByType: Partial<Record<number, number>> = { 1: 8, 5: 4 };

/** Numbers the fields from 1, and omits those that are zero or empty. */
export function encodeMessage(fields: readonly Field[]): Buffer {
  const bytes = Buffer.allocUnsafe(fields.reduce((size: number, field) => size + fieldSize(field), 0));
  let offset = 0;
  fields.forEach((field, i) => {
    if (typeof field === 'number') offset = putNumberField(bytes, offset, i + 1, field);
    else if (typeof field === 'bigint') offset = putBigIntField(bytes, offset, i + 1, field);
    else offset = putBytesField(bytes, offset, i + 1, field);
  });
  return bytes;
}

function fieldSize(field: Field): number {
  if (typeof field === 'number') return numberFieldSize(field);
  return typeof field === 'bigint' ? bigIntFieldSize(field) : bytesFieldSize(field.length);
}

/** Encodes one length-delimited field, even if it is empty. `number` must be below 16. */
export function encodeField(number: number, value: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(lengthFieldSize(value.length));
  bytes.set(value, putLength(bytes, 0, number, value.length));
  return bytes;
}

/** Decodes the fields numbered 1 to `count`. Returns undefined if the message is malformed. */
export function decodeFields(bytes: Buffer, count: number): (Field | undefined)[] | undefined {
  const fields: (Field | undefined)[] = new Array(count).fill(undefined);
  let offset = 0;
  /** Returns a number for values of up to four bytes, and otherwise a bigint. */
  const varint = (): number | bigint => {
    let low = 0;
    for (let i = 0; i < 4; i++) {
      const byte = bytes[offset++] ?? 0;
      low |= (byte & 127) << (7 * i);
      if (byte < 128) return low;
    }
    let all = BigInt(low);
    for (let i = 4; i < 10; i++) {
      const byte = bytes[offset++] ?? 0;
      all |= BigInt(byte & 127) << BigInt(7 * i);
      if (byte < 128) return BigInt.asIntN(64, all);
    }
    // The varint is too long. An offset beyond the end marks the message as malformed.
    offset = bytes.length + 1;
    return 0;
  };
  while (offset < bytes.length) {
    const tag = Number(varint());
    const type = tag & 7;
    const size = type === varintType ? 0 : type === bytesType ? Number(varint()) : fixedBytesByType[type];
    if (size === undefined || size < 0) return undefined;
    const field = type === varintType ? varint() : bytes.subarray(offset, offset + size);
    offset += size;
    const number = Math.floor(tag / 8);
    if (number >= 1 && number <= count) fields[number - 1] = field;
  }
  return offset === bytes.length ? fields : undefined;
}

export function asNumber(field: Field | undefined): number | bigint {
  return field instanceof Uint8Array ? 0 : (field ?? 0);
}

export function asBytes(field: Field | undefined): Uint8Array {
  return field instanceof Uint8Array ? field : emptyBytes;
}
