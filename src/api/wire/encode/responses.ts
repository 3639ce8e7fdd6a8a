/**
 * Hand-written encoders for small KV and Lease responses, working directly from command results. A property test compares their output with
 * protobufjs. `header` is always a complete encoded field (`ResponseHeaders.field` in api/header.ts). A result may copy its keys and values
 * on every access, so each is read only once.
 */

import {
  type DeleteRangeResult,
  isPlainPut,
  type KeyValue,
  type PutResult,
  type RangeResult,
  type TxnResult,
} from '../../../state/commands/outcome.ts';
import type { KeyVersion } from '../../../state/mvcc/memory/key-version.ts';
import {
  halvesFieldSize,
  lengthFieldSize,
  numberFieldSize,
  putCopy,
  putHalvesField,
  putLength,
  putNumberField,
  splitInt64,
} from './fields.ts';
import { keyValueSize, putKeyValue } from './key-value.ts';

/** A message whose size is known and that can be written into a buffer. */
interface SizedMessage {
  readonly size: number;
  put(bytes: Uint8Array, offset: number): number;
}

export function encodePutResponse(header: Uint8Array, result: PutResult): Uint8Array {
  return isPlainPut(result) ? header : serialize(sizedPut(header, result));
}

export function encodeRangeResponse(header: Uint8Array, result: RangeResult): Uint8Array {
  return serialize(sizedRange(header, result));
}

export function encodeDeleteRangeResponse(header: Uint8Array, result: DeleteRangeResult): Uint8Array {
  return serialize(sizedDeleteRange(header, result));
}

/**
 * The headers of inner responses contain only the revision (see `txnResponse` in api/wire/convert.ts). Returns undefined for nested txns,
 * which are left to protobufjs.
 */
export function encodeTxnResponse(header: Uint8Array, result: TxnResult, revision: number): Uint8Array | undefined {
  if (isPlainPut(result)) return encodeSinglePutTxn(header, result.succeeded, revision);
  const inner: { readonly field: number; readonly message: SizedMessage }[] = [];
  let size = header.length + numberFieldSize(result.succeeded ? 1 : 0);
  const writes = result.responses.some(
    (each) => each.type === 'put' || (each.type === 'deleteRange' && each.deleted > 0),
  );
  let innerHeader: Uint8Array | undefined;
  for (const response of result.responses) {
    let message: SizedMessage;
    if (response.type === 'txn') return undefined;
    if (response.type === 'put' || (response.type === 'deleteRange' && response.deleted > 0))
      innerHeader = encodeRevisionHeader(revision);
    innerHeader ??= encodeRevisionHeader(writes ? revision - 1 : revision);
    if (response.type === 'range') message = sizedRange(innerHeader, response);
    else if (response.type === 'put') message = sizedPut(innerHeader, response);
    else message = sizedDeleteRange(innerHeader, response);
    inner.push({ field: opFields[response.type], message });
    size += lengthFieldSize(lengthFieldSize(message.size));
  }
  const bytes = Buffer.allocUnsafe(size);
  let end = putNumberField(bytes, putCopy(bytes, 0, header), 2, result.succeeded ? 1 : 0);
  for (const { field, message } of inner) {
    end = putLength(bytes, end, 3, lengthFieldSize(message.size));
    end = message.put(bytes, putLength(bytes, end, field, message.size));
  }
  return bytes;
}

/** The fast path for a txn whose only result is a put without a previous value. */
function encodeSinglePutTxn(header: Uint8Array, succeeded: boolean, revision: number): Uint8Array {
  const headerSize = numberFieldSize(revision);
  const putSize = lengthFieldSize(headerSize);
  const opSize = lengthFieldSize(putSize);
  const bytes = Buffer.allocUnsafe(header.length + numberFieldSize(succeeded ? 1 : 0) + lengthFieldSize(opSize));
  let offset = putNumberField(bytes, putCopy(bytes, 0, header), 2, succeeded ? 1 : 0);
  offset = putLength(bytes, putLength(bytes, offset, 3, opSize), opFields.put, putSize);
  putNumberField(bytes, putLength(bytes, offset, 1, headerSize), 3, revision);
  return bytes;
}

/** Field numbers of ResponseOp. */
export const opFields = { range: 1, put: 2, deleteRange: 3, txn: 4 } as const;

export function encodeGrantResponse(header: Uint8Array, id: bigint, ttlSeconds: number): Uint8Array {
  const { hi, lo } = splitInt64(id);
  const bytes = Buffer.allocUnsafe(header.length + halvesFieldSize(hi, lo) + numberFieldSize(ttlSeconds));
  putNumberField(bytes, putHalvesField(bytes, putCopy(bytes, 0, header), 2, hi, lo), 3, ttlSeconds);
  return bytes;
}

/** `ttlSeconds` may be negative. Pass `key` if the lease has exactly one, and use `appendLeaseKeys` for more. */
export function encodeTimeToLiveResponse(
  header: Uint8Array,
  id: bigint,
  ttlSeconds: number,
  grantedSeconds: number,
  key?: KeyVersion,
): Uint8Array {
  const { hi, lo } = splitInt64(id);
  const ttl =
    ttlSeconds >= 0 ? { hi: Math.floor(ttlSeconds / 2 ** 32), lo: ttlSeconds | 0 } : splitInt64(BigInt(ttlSeconds));
  let size = header.length + halvesFieldSize(hi, lo) + halvesFieldSize(ttl.hi, ttl.lo);
  size += numberFieldSize(grantedSeconds) + (key === undefined ? 0 : lengthFieldSize(key.keyLength));
  const bytes = Buffer.allocUnsafe(size);
  let offset = putHalvesField(bytes, putCopy(bytes, 0, header), 2, hi, lo);
  offset = putHalvesField(bytes, offset, 3, ttl.hi, ttl.lo);
  offset = putNumberField(bytes, offset, 4, grantedSeconds);
  key?.copyKey(bytes, putLength(bytes, offset, 5, key.keyLength));
  return bytes;
}

function serialize(message: SizedMessage): Uint8Array {
  const bytes = Buffer.allocUnsafe(message.size);
  message.put(bytes, 0);
  return bytes;
}

/** Encodes a `header` field that contains only the revision. */
export function encodeRevisionHeader(revision: number): Uint8Array {
  const size = numberFieldSize(revision);
  const bytes = new Uint8Array(lengthFieldSize(size));
  putNumberField(bytes, putLength(bytes, 0, 1, size), 3, revision);
  return bytes;
}

function sizedPut(header: Uint8Array, { prevKv }: PutResult): SizedMessage {
  return sizedMessage(header, 2, prevKv === undefined ? [] : [prevKv], noScalars);
}

function sizedRange(header: Uint8Array, result: RangeResult): SizedMessage {
  const { more, count } = result;
  return sizedMessage(header, 2, result.kvs, { kvsFirst: true, more: more ? 1 : 0, count });
}

function sizedDeleteRange(header: Uint8Array, result: DeleteRangeResult): SizedMessage {
  return sizedMessage(header, 3, result.prevKvs, { kvsFirst: false, more: 0, count: result.deleted });
}

/** The scalar fields of a response. A range has `more` and `count` after its keys; a delete has its count before them. */
interface ScalarFields {
  readonly kvsFirst: boolean;
  readonly more: number;
  readonly count: number;
}
const noScalars: ScalarFields = { kvsFirst: true, more: 0, count: 0 };

function sizedMessage(
  header: Uint8Array,
  kvField: number,
  kvs: readonly KeyValue[],
  scalars: ScalarFields,
): SizedMessage {
  const { kvsFirst, more, count } = scalars;
  const sizes = kvs.map(keyValueSize);
  let size = header.length + numberFieldSize(more) + numberFieldSize(count);
  for (const each of sizes) size += lengthFieldSize(each);
  return {
    size,
    put(bytes: Uint8Array, start: number): number {
      let offset = putCopy(bytes, start, header);
      if (!kvsFirst) offset = putNumberField(bytes, offset, 2, count);
      for (const [index, kv] of kvs.entries())
        offset = putKeyValue(bytes, putLength(bytes, offset, kvField, sizes[index] as number), kv);
      if (kvsFirst) offset = putNumberField(bytes, putNumberField(bytes, offset, 3, more), 4, count);
      return offset;
    },
  };
}
