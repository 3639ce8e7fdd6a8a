/**
 * Hand-written protobuf codecs for the most frequent messages, those of keep-alives. With their field numbers, they
 * are:
 *
 * - etcd's, for one lease: the request has `ID` (1), and the response `header` (1), `ID` (2) and `TTL` (3).
 * - leasehold's batches: the same fields, but the ids and the TTLs are packed lists.
 *
 * An id is passed as two int32 halves, which need no allocation. A request that is encoded in any but the usual way
 * falls back to protobufjs. A property test compares the two paths.
 */
import { BufferView } from '../../../base/binary/buffer-view.ts';
import {
  bytesType,
  int64FieldSize,
  int64Size,
  lengthFieldSize,
  numberFieldSize,
  putCopy,
  putInt64,
  putInt64Field,
  putLength,
  putNumberField,
  putVarint,
  varintSize,
  varintSizeMax,
  varintType,
} from '../../../base/binary/protobuf.ts';
import { FramedMessages } from '../../../transport/rpc/framed-messages.ts';
import { grpcPrefixBytes, type Outgoing } from '../../../transport/rpc/service.ts';
import { wire } from './messages.ts';

/** Receives each lease id as its high and low 32 bits, both int32. */
export interface LeaseIdSink {
  onLeaseId(hi: number, lo: number): void;
}

/** Collects the ids of a request in reusable memory. */
export class LeaseIdList implements LeaseIdSink {
  count = 0;
  readonly #halves: Int32Array;

  constructor(idsMax: number) {
    this.#halves = new Int32Array(2 * idsMax);
  }

  onLeaseId(hi: number, lo: number): void {
    this.#halves[2 * this.count] = hi;
    this.#halves[2 * this.count + 1] = lo;
    this.count++;
  }

  hiAt(index: number): number {
    return this.#halves[2 * index] as number;
  }

  loAt(index: number): number {
    return this.#halves[2 * index + 1] as number;
  }

  clear(): void {
    this.count = 0;
  }
}

/** The result for one lease: the high and low 32 bits of its id, the encoded header, and the TTL. */
export interface RenewalResult {
  readonly hi: number;
  readonly lo: number;
  readonly header: { readonly bytes: Uint8Array };
  /** Seconds in etcd's LeaseKeepAliveResponse, milliseconds in leasehold's KeepAliveResponse. */
  readonly wireTtl: number;
}

const idTag = (1 << 3) | varintType;
const idsTag = (1 << 3) | bytesType;

/** Reads the id of the LeaseKeepAliveRequest in `bytes[from, to)`. */
export function readKeepAlive(bytes: Uint8Array, from: number, to: number, sink: LeaseIdSink): void {
  if (bytes[from] === idTag && readVarints(bytes, from + 1, to, 1, sink)) return;
  const id = wire.LeaseKeepAliveRequest.decode(bytes.subarray(from, to)).ID;
  if (typeof id === 'number') sink.onLeaseId(Math.floor(id / 2 ** 32) | 0, id | 0);
  else sink.onLeaseId(id.high | 0, id.low | 0);
}

/** Reads the ids of a leasehold.v1.KeepAliveRequest. False unless they are one packed field of at most `idsMax` ids. */
export function readKeepAliveBatch(bytes: Uint8Array, idsMax: number, sink: LeaseIdSink): boolean {
  if (bytes[0] !== idsTag) return false;
  // Reads the field's length, a varint: seven bits in each byte, lowest first, and the top bit set if more follow.
  let fieldLength = 0;
  let start = 1;
  for (let byte = 0x80; byte >= 0x80; start++) {
    if (start === bytes.length || start > varintSizeMax) return false;
    byte = bytes[start] as number;
    fieldLength += (byte & 0x7f) * 0x80 ** (start - 1);
  }
  // The length must cover the rest of the message, and be in its shortest form.
  if (fieldLength !== bytes.length - start || varintSize(fieldLength) !== start - 1) return false;
  const count = countVarints(bytes, start);
  return count !== undefined && count <= idsMax && readVarints(bytes, start, bytes.length, count, sink);
}

/** Counts the varints from `start` to the end. Returns undefined if one is too long or incomplete. */
function countVarints(bytes: Uint8Array, start: number): number | undefined {
  let count = 0;
  let varintStart = start;
  for (let offset = start; offset < bytes.length; offset++) {
    if ((bytes[offset] as number) >= 0x80) continue;
    if (offset - varintStart >= varintSizeMax) return undefined;
    varintStart = offset + 1;
    count++;
  }
  return varintStart === bytes.length ? count : undefined;
}

/**
 * Reads `count` varints that must fill the range exactly. Otherwise returns false, without passing the last one to the
 * sink.
 */
function readVarints(bytes: Uint8Array, start: number, end: number, count: number, sink: LeaseIdSink): boolean {
  let offset = start;
  for (let read = 1; read <= count; read++) {
    let lo = 0;
    let hi = 0;
    let shift = 0;
    for (;;) {
      if (offset >= end || shift > 63) return false;
      const byte = bytes[offset++] as number;
      const bits = byte & 0x7f;
      // The fifth byte has the last four bits of `lo`, and the first three of `hi`.
      if (shift < 28) lo |= bits << shift;
      else if (shift === 28) {
        lo |= bits << 28;
        hi = bits >>> 4;
      } else hi |= bits << (shift - 32);
      if (byte < 0x80) break;
      shift += 7;
    }
    if (read === count && offset !== end) return false;
    sink.onLeaseId(hi, lo);
  }
  return true;
}

/** Encodes one LeaseKeepAliveResponse per result. */
export function encodeKeepAliveResponses(results: readonly RenewalResult[]): FramedMessages {
  let size = 0;
  for (const { hi, lo, header, wireTtl } of results) {
    size += grpcPrefixBytes + header.bytes.length + int64FieldSize(hi, lo) + numberFieldSize(wireTtl);
  }
  const messages = new FramedMessages(size);
  for (const result of results) {
    const offset = putCopy(messages.bytes, messages.offset, result.header.bytes);
    messages.endMessage(putLease(messages.bytes, offset, result));
  }
  return messages;
}

function putLease(bytes: Uint8Array, offset: number, { hi, lo, wireTtl }: RenewalResult): number {
  return putNumberField(bytes, putInt64Field(bytes, offset, 2, hi, lo), 3, wireTtl);
}

/** A LeaseKeepAliveResponse has its header's tag, length and four integer fields, and the fields `ID` and `TTL`. */
const responseBytesMax = 2 + (4 + 2) * (1 + varintSizeMax);
/** A reusable buffer for one response, and the header that it currently contains. */
const scratch = new BufferView(Buffer.alloc(grpcPrefixBytes + responseBytesMax));
let scratchHeader: Uint8Array | undefined;

/** Tries to send one LeaseKeepAliveResponse through `Outgoing.trySend`, without allocating. Returns true if sent. */
export function trySendKeepAlive(result: RenewalResult, outgoing: Outgoing): boolean {
  const header = result.header.bytes;
  if (header !== scratchHeader) putCopy(scratch.bytes, grpcPrefixBytes, header);
  scratchHeader = header;
  const end = putLease(scratch.bytes, grpcPrefixBytes + header.length, result);
  // gRPC's prefix is a flag byte and the message's length.
  scratch.view.setUint32(1, end - grpcPrefixBytes);
  return outgoing.trySend?.(scratch.view, end) === true;
}

/** Encodes one leasehold.v1.KeepAliveResponse for all results. */
export function encodeKeepAliveBatch(results: readonly RenewalResult[], header: Uint8Array): FramedMessages {
  let idBytes = 0;
  let ttlBytes = 0;
  for (const { hi, lo, wireTtl } of results) {
    idBytes += int64Size(hi, lo);
    ttlBytes += varintSize(wireTtl);
  }
  const messages = new FramedMessages(
    grpcPrefixBytes + header.length + lengthFieldSize(idBytes) + lengthFieldSize(ttlBytes),
  );
  const { bytes } = messages;
  let offset = putLength(bytes, putCopy(bytes, messages.offset, header), 2, idBytes);
  for (const { hi, lo } of results) offset = putInt64(bytes, offset, hi, lo);
  offset = putLength(bytes, offset, 3, ttlBytes);
  for (const { wireTtl } of results) offset = putVarint(bytes, offset, wireTtl);
  messages.endMessage(offset);
  return messages;
}
