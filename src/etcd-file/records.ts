/**
 * What etcd stores under which key: revisions and leases, in the protobuf messages `mvccpb.KeyValue` and `leasepb.Lease`. Owns their bytes.
 * The readers return undefined for bytes that etcd cannot have written; they skip fields that later releases may add.
 */
import { emptyBytes } from '../base/bytes.ts';
import { writeUint64 } from '../state/image-fields.ts';

/** A key of the bucket `key`: revision u64 · `_` · sub u64, big-endian, and a `t` if it is a deletion. */
export interface RevisionKey {
  readonly revision: number;
  readonly sub: number;
  readonly isDeletion: boolean;
}

/** The message under it. Of a deletion only the key is set. */
export interface StoredKeyValue {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly value: Uint8Array;
  readonly lease: bigint;
}

/** The message in the bucket `lease`, under the id (u64, big-endian). */
export interface StoredLease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  /** 0: none recorded. */
  readonly remainingSeconds: number;
  /** Ours: it ends with its last key. etcd passes over the field, and keeps it. */
  readonly withKeys: boolean;
}

const separator = 0x5f;
const deletionMark = 0x74;
const revisionBytes = 17;

export function revisionKey({ revision, sub, isDeletion }: RevisionKey): Buffer {
  const key = Buffer.allocUnsafe(isDeletion ? revisionBytes + 1 : revisionBytes);
  writeUint64(key, revision, 0);
  key[8] = separator;
  writeUint64(key, sub, 9);
  if (isDeletion) key[revisionBytes] = deletionMark;
  return key;
}

export function readRevisionKey(key: Buffer): RevisionKey | undefined {
  const isDeletion = key.length === revisionBytes + 1 && key[revisionBytes] === deletionMark;
  if ((key.length !== revisionBytes && !isDeletion) || key[8] !== separator) return undefined;
  const [revision, sub] = [key.readBigUInt64BE(0), key.readBigUInt64BE(9)].map(Number) as [number, number];
  return Number.isSafeInteger(revision) && sub < 2 ** 32 ? { revision, sub, isDeletion } : undefined;
}

export function keyValueBytes(kv: StoredKeyValue): Buffer {
  const { key, createRevision, modRevision, version, value, lease } = kv;
  return message([key, createRevision, modRevision, version, value, lease]);
}

/** Length of `keyValueBytes` for a key and value of these lengths. `numbers`: create and mod revision, and version. */
export function keyValueLength(
  { key, value }: { readonly key: number; readonly value: number },
  numbers: readonly number[],
  lease: bigint,
): number {
  let length = 0;
  for (const bytes of [key, value]) if (bytes > 0) length += 1 + varintBytes(bytes) + bytes;
  for (const number of [...numbers, lease]) if (Number(number) !== 0) length += 1 + varintBytes(number);
  return length;
}

export function readKeyValue(bytes: Buffer): StoredKeyValue | undefined {
  const fields = fieldsOf(bytes, 6);
  if (fields === undefined) return undefined;
  const [key, createRevision, modRevision, version, value, lease] = fields;
  const kv = {
    key: bytesOf(key),
    createRevision: Number(numberOf(createRevision)),
    modRevision: Number(numberOf(modRevision)),
    version: Number(numberOf(version)),
    value: bytesOf(value),
    lease: BigInt(numberOf(lease)),
  };
  const numbers = [kv.createRevision, kv.modRevision, kv.version];
  return kv.key.length > 0 && numbers.every((one) => one >= 0 && Number.isSafeInteger(one)) ? kv : undefined;
}

/** Far from the numbers that etcd may give to fields of its own. */
const withKeysField = 15;

export function leaseBytes({ id, ttlSeconds, remainingSeconds, withKeys }: StoredLease): Buffer {
  const fields = [id, ttlSeconds, remainingSeconds];
  return message(withKeys ? [...fields, ...new Array<number>(withKeysField - 4).fill(0), 1] : fields);
}

export function readLease(bytes: Buffer): StoredLease | undefined {
  const fields = fieldsOf(bytes, withKeysField);
  if (fields === undefined) return undefined;
  const [id, ttl, remaining] = fields;
  const withKeys = numberOf(fields[withKeysField - 1]) === 1;
  const [ttlSeconds, remainingSeconds] = [Number(numberOf(ttl)), Number(numberOf(remaining))];
  return numberOf(id) === 0 ? undefined : { id: BigInt(numberOf(id)), ttlSeconds, remainingSeconds, withKeys };
}

// ── protobuf ───────────────────────────────────────────────────────────────────────────────────────────────────────────

type Field = bigint | number | Uint8Array;

const varintType = 0;
const bytesType = 2;

function message(fields: readonly Field[]): Buffer {
  let length = 0;
  for (const field of fields)
    length += 1 + (field instanceof Uint8Array ? varintBytes(field.length) + field.length : varintBytes(field));
  const bytes = Buffer.allocUnsafe(length);
  let at = 0;
  fields.forEach((field, i) => {
    const isBytes = field instanceof Uint8Array;
    if (isBytes ? field.length === 0 : Number(field) === 0) return;
    bytes[at++] = ((i + 1) << 3) | (isBytes ? bytesType : varintType);
    at = writeVarint(bytes, at, isBytes ? field.length : field);
    if (!isBytes) return;
    bytes.set(field, at);
    at += field.length;
  });
  return bytes.subarray(0, at);
}

function varintBytes(value: number | bigint): number {
  let length = 1;
  if (typeof value === 'bigint') for (let rest = BigInt.asUintN(64, value); rest >= 128n; rest >>= 7n) length++;
  else for (let rest = value; rest >= 128; rest /= 128) length++;
  return length;
}

function writeVarint(bytes: Buffer, start: number, value: number | bigint): number {
  let at = start;
  if (typeof value === 'number') {
    let rest = value;
    for (; rest >= 128; rest = Math.floor(rest / 128)) bytes[at++] = (rest % 128) | 128;
    bytes[at++] = rest;
    return at;
  }
  let rest = BigInt.asUintN(64, value);
  for (; rest >= 128n; rest >>= 7n) bytes[at++] = Number(rest & 127n) | 128;
  bytes[at++] = Number(rest);
  return at;
}

/** The first `count` fields by number, from 1 on; undefined for bytes that are no message. */
function fieldsOf(bytes: Buffer, count: number): (Field | undefined)[] | undefined {
  const fields: (Field | undefined)[] = new Array(count).fill(undefined);
  let at = 0;
  /** A number if it is short, as nearly all are. */
  const varint = (): number | bigint => {
    let low = 0;
    for (let i = 0; i < 4; i++) {
      const byte = bytes[at++] ?? 0;
      low |= (byte & 127) << (7 * i);
      if (byte < 128) return low;
    }
    let all = BigInt(low);
    for (let i = 4; i < 10; i++) {
      const byte = bytes[at++] ?? 0;
      all |= BigInt(byte & 127) << BigInt(7 * i);
      if (byte < 128) return BigInt.asIntN(64, all);
    }
    at = bytes.length + 1;
    return 0;
  };
  while (at < bytes.length) {
    const tag = Number(varint());
    const type = tag & 7;
    const size = type === varintType ? 0 : type === bytesType ? Number(varint()) : type === 1 ? 8 : type === 5 ? 4 : -1;
    if (size < 0) return undefined;
    const field = type === varintType ? varint() : bytes.subarray(at, at + size);
    at += size;
    const number = Math.floor(tag / 8);
    if (number >= 1 && number <= count) fields[number - 1] = field;
  }
  return at === bytes.length ? fields : undefined;
}

function numberOf(field: Field | undefined): number | bigint {
  return field instanceof Uint8Array ? 0 : (field ?? 0);
}

function bytesOf(field: Field | undefined): Uint8Array {
  return field instanceof Uint8Array ? field : emptyBytes;
}
