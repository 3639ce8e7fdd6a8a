/** Encodes mvccpb.KeyValue and mvccpb.Event by hand, for ranges and watches. */

import {
  bigIntFieldSize,
  bytesFieldSize,
  lengthFieldSize,
  numberFieldSize,
  putBigIntField,
  putBytesField,
  putLength,
  putNumberField,
} from '../../../../base/binary/protobuf.ts';
import type { KeyValue } from '../../../../core/store/commands/outcome.ts';
import type { EventView } from '../../../../core/store/mvcc/events.ts';

export function keyValueSize({ key, createRevision, modRevision, version, value, lease }: KeyValue): number {
  const numbers = numberFieldSize(createRevision) + numberFieldSize(modRevision) + numberFieldSize(version);
  return numbers + bytesFieldSize(key.length) + bytesFieldSize(value.length) + bigIntFieldSize(lease);
}

export function putKeyValue(bytes: Uint8Array, start: number, kv: KeyValue): number {
  let offset = putBytesField(bytes, start, 1, kv.key);
  offset = putNumberField(bytes, offset, 2, kv.createRevision);
  offset = putNumberField(bytes, offset, 3, kv.modRevision);
  offset = putNumberField(bytes, offset, 4, kv.version);
  offset = putBytesField(bytes, offset, 5, kv.value);
  return putBigIntField(bytes, offset, 6, kv.lease);
}

/** Encoded events of at least this size may go to sockets, which can retain them for long. Smaller ones are copied. */
export const sharedBytesMin = 1024;
const slabBytes = 32 * 1024;
let slab = new ArrayBuffer(0);
let slabUsed = 0;

/** Cached events must not pin slabs of Node's buffer pool. Small ones of similar lifetime share a slab. */
function allocateEvent(length: number): Uint8Array {
  if (length >= sharedBytesMin) return Buffer.allocUnsafeSlow(length);
  if (slabUsed + length > slab.byteLength) [slab, slabUsed] = [new ArrayBuffer(slabBytes), 0];
  slabUsed += length;
  return Buffer.from(slab, slabUsed - length, length);
}

/** Encodes an event as the given field. */
export function encodeEventField(field: number, { type, kv, prevKv }: EventView): Uint8Array {
  const kvSize = keyValueSize(kv);
  const prevSize = prevKv === undefined ? 0 : keyValueSize(prevKv);
  const kind = type === 'delete' ? 1 : 0;
  const size = numberFieldSize(kind) + lengthFieldSize(kvSize) + (prevKv === undefined ? 0 : lengthFieldSize(prevSize));
  const bytes = allocateEvent(lengthFieldSize(size));
  let offset = putNumberField(bytes, putLength(bytes, 0, field, size), 1, kind);
  offset = putKeyValue(bytes, putLength(bytes, offset, 2, kvSize), kv);
  if (prevKv !== undefined) putKeyValue(bytes, putLength(bytes, offset, 3, prevSize), prevKv);
  return bytes;
}
