/**
 * Hand-written encoders for small KV and Lease responses, working directly from command results. A property test compares their output with
 * protobufjs. `header` is always a complete encoded field (`ResponseHeaders.field` in api/header.ts). A result may copy its keys and values
 * on every access, so each is read only once.
 */

import { isPlainPut, type KeyValue, type TxnOpResult, type TxnResult } from '../../../store/commands/outcome.ts';
import type { KeyVersion } from '../../../store/mvcc/memory/key-version.ts';
import {
  bigIntFieldSize,
  lengthFieldSize,
  numberFieldSize,
  putBigIntField,
  putCopy,
  putLength,
  putNumberField,
} from './fields.ts';
import { keyValueSize, putKeyValue } from './key-value.ts';

/** The result of a single operation. */
export type OpResult = Exclude<TxnOpResult, TxnResult>;

/** A message whose size is known and that can be written into a buffer. */
interface SizedMessage {
  readonly size: number;
  put(bytes: Uint8Array, offset: number): number;
}

/** Encodes the response to a Range, Put, DeleteRange or Txn. */
export function encodeKvResponse(header: Uint8Array, result: TxnOpResult, revision: number): Uint8Array {
  if (result.type !== 'txn') return encodeOpResponse(header, result);
  if (isPlainPut(result)) return encodeSinglePutTxn(header, result.succeeded, revision);
  return serialize(sizedTxn(header, result, new InnerHeaders(result, revision)));
}

export function encodeOpResponse(header: Uint8Array, result: OpResult): Uint8Array {
  return isPlainPut(result) ? header : serialize(sizedOp(header, result));
}

/**
 * Provides the headers of a txn's inner responses. As in etcd, they contain only a revision: the previous one until the txn's first write,
 * and then the txn's own. The header of a nested txn is empty.
 */
export class InnerHeaders {
  readonly #revision: number;
  #isBeforeWrite: boolean;
  #header: Uint8Array | undefined;

  constructor(txn: TxnResult, revision: number) {
    this.#revision = revision;
    this.#isBeforeWrite = hasWrites(txn);
  }

  /** Call it for every inner response, in depth-first order. */
  next(result: TxnOpResult): Uint8Array {
    if (result.type === 'txn') return emptyHeader;
    if (this.#isBeforeWrite && hasWrites(result)) {
      this.#isBeforeWrite = false;
      this.#header = undefined;
    }
    this.#header ??= encodeRevisionHeader(this.#isBeforeWrite ? this.#revision - 1 : this.#revision);
    return this.#header;
  }
}

const emptyHeader = encodeRevisionHeader(0);

function hasWrites(result: TxnOpResult): boolean {
  if (result.type === 'txn') return result.responses.some(hasWrites);
  return result.type === 'put' || (result.type === 'deleteRange' && result.deleted > 0);
}

function sizedTxn(header: Uint8Array, { succeeded, responses }: TxnResult, headers: InnerHeaders): SizedMessage {
  const inner: { readonly field: number; readonly message: SizedMessage }[] = [];
  let size = header.length + numberFieldSize(succeeded ? 1 : 0);
  for (const each of responses) {
    const innerHeader = headers.next(each);
    const message = each.type === 'txn' ? sizedTxn(innerHeader, each, headers) : sizedOp(innerHeader, each);
    inner.push({ field: opFields[each.type], message });
    size += lengthFieldSize(lengthFieldSize(message.size));
  }
  const put = (bytes: Uint8Array, start: number): number => {
    let offset = putNumberField(bytes, putCopy(bytes, start, header), 2, succeeded ? 1 : 0);
    for (const { field, message } of inner) {
      offset = putLength(bytes, offset, 3, lengthFieldSize(message.size));
      offset = message.put(bytes, putLength(bytes, offset, field, message.size));
    }
    return offset;
  };
  return { size, put };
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
  const bytes = Buffer.allocUnsafe(header.length + bigIntFieldSize(id) + numberFieldSize(ttlSeconds));
  putNumberField(bytes, putBigIntField(bytes, putCopy(bytes, 0, header), 2, id), 3, ttlSeconds);
  return bytes;
}

/** `ttlSeconds` is an integer, and may be negative. Pass `key` if the lease has exactly one, and use `appendLeaseKeys` for more. */
export function encodeTimeToLiveResponse(
  header: Uint8Array,
  id: bigint,
  ttlSeconds: number,
  grantedSeconds: number,
  key?: KeyVersion,
): Uint8Array {
  const ttl = BigInt(ttlSeconds);
  let size = header.length + bigIntFieldSize(id) + bigIntFieldSize(ttl);
  size += numberFieldSize(grantedSeconds) + (key === undefined ? 0 : lengthFieldSize(key.keyLength));
  const bytes = Buffer.allocUnsafe(size);
  let offset = putBigIntField(bytes, putCopy(bytes, 0, header), 2, id);
  offset = putBigIntField(bytes, offset, 3, ttl);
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

/**
 * A put's response has only the previous key-value. A delete's has `deleted` before its key-values, and a range's has `more` and `count`
 * after them.
 */
function sizedOp(header: Uint8Array, result: OpResult): SizedMessage {
  const deleted = result.type === 'deleteRange' ? result.deleted : 0;
  const kvField = result.type === 'deleteRange' ? 3 : 2;
  const more = result.type === 'range' && result.more ? 1 : 0;
  const count = result.type === 'range' ? result.count : 0;
  const kvs = getKeyValues(result);
  const sizes = kvs.map(keyValueSize);
  let size = header.length + numberFieldSize(deleted) + numberFieldSize(more) + numberFieldSize(count);
  for (const each of sizes) size += lengthFieldSize(each);
  const put = (bytes: Uint8Array, start: number): number => {
    let offset = putNumberField(bytes, putCopy(bytes, start, header), 2, deleted);
    for (const [index, kv] of kvs.entries())
      offset = putKeyValue(bytes, putLength(bytes, offset, kvField, sizes[index] as number), kv);
    return putNumberField(bytes, putNumberField(bytes, offset, 3, more), 4, count);
  };
  return { size, put };
}

function getKeyValues(result: OpResult): readonly KeyValue[] {
  if (result.type !== 'put') return result.type === 'range' ? result.kvs : result.prevKvs;
  const { prevKv } = result;
  return prevKv === undefined ? [] : [prevKv];
}
