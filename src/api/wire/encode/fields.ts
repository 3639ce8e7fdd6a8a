/**
 * Primitives for writing the proto3 wire format. The `put` functions write into a buffer that must be large enough, and return the new
 * offset. A 64-bit integer is passed as a safe integer or, for ids, as two int32 halves. Field numbers must be below 16, so that a tag is
 * one byte. Zero values are omitted.
 */
import { high32, low32 } from '../../../base/binary/int64.ts';

export const varintType = 0;
export const bytesType = 2;
export const varintSizeMax = 10;

/** Both halves of an int64 or uint64. */
export interface Halves {
  /** Both are int32. */
  readonly hi: number;
  readonly lo: number;
}

/** Takes the low 64 bits, signed or unsigned. */
export function splitInt64(value: bigint): Halves {
  return { hi: high32(value), lo: low32(value) };
}

/** `value` must be a non-negative safe integer. */
export function varintSize(value: number): number {
  if (value < 0x80) return 1;
  if (value < 0x4000) return 2;
  if (value < 0x20_0000) return 3;
  if (value < 0x1000_0000) return 4;
  let size = 5;
  for (let rest = Math.floor(value / 0x8_0000_0000); rest > 0; rest = Math.floor(rest / 0x80)) size++;
  return size;
}

export function putVarint(bytes: Uint8Array, start: number, value: number): number {
  let offset = start;
  let rest = value;
  for (; rest >= 0x8000_0000; rest = Math.floor(rest / 0x80)) bytes[offset++] = (rest % 0x80) | 0x80;
  for (; rest >= 0x80; rest >>>= 7) bytes[offset++] = (rest & 0x7f) | 0x80;
  bytes[offset++] = rest;
  return offset;
}

export function halvesSize(hi: number, lo: number): number {
  return hi === 0 ? varintSize(lo >>> 0) : Math.ceil((64 - Math.clz32(hi)) / 7);
}

/** Writes an int64 or uint64. A negative int64 takes ten bytes. */
export function putHalves(bytes: Uint8Array, start: number, high: number, low: number): number {
  let offset = start;
  let hi = high;
  let lo = low;
  while (hi !== 0 || lo >>> 0 >= 0x80) {
    bytes[offset++] = (lo & 0x7f) | 0x80;
    lo = (lo >>> 7) | (hi << 25);
    hi >>>= 7;
  }
  bytes[offset++] = lo;
  return offset;
}

function putTag(bytes: Uint8Array, offset: number, field: number, wireType: number): number {
  bytes[offset] = (field << 3) | wireType;
  return offset + 1;
}

/** Size of a field with a number that is not negative. */
export function numberFieldSize(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value);
}

export function putNumberField(bytes: Uint8Array, offset: number, field: number, value: number): number {
  return value === 0 ? offset : putVarint(bytes, putTag(bytes, offset, field, varintType), value);
}

/** Size of an int64 or uint64 field. */
export function halvesFieldSize(hi: number, lo: number): number {
  return hi === 0 && lo === 0 ? 0 : 1 + halvesSize(hi, lo);
}

export function putHalvesField(bytes: Uint8Array, offset: number, field: number, hi: number, lo: number): number {
  return hi === 0 && lo === 0 ? offset : putHalves(bytes, putTag(bytes, offset, field, varintType), hi, lo);
}

/** Size of a field with `size` bytes of content. */
export function lengthFieldSize(size: number): number {
  return 1 + varintSize(size) + size;
}

/** Writes tag and length; the caller adds the content. */
export function putLength(bytes: Uint8Array, offset: number, field: number, size: number): number {
  return putVarint(bytes, putTag(bytes, offset, field, bytesType), size);
}

/** Below this a loop is faster than a call into native code. */
const copyBytesMin = 12;

export function putCopy(bytes: Uint8Array, offset: number, part: Uint8Array): number {
  const { length } = part;
  if (length < copyBytesMin) for (let index = 0; index < length; index++) bytes[offset + index] = part[index] as number;
  else bytes.set(part, offset);
  return offset + length;
}

export function bytesFieldSize(length: number): number {
  return length === 0 ? 0 : lengthFieldSize(length);
}

export function putBytesField(bytes: Uint8Array, offset: number, field: number, value: Uint8Array): number {
  return value.length === 0 ? offset : putCopy(bytes, putLength(bytes, offset, field, value.length), value);
}

/** Encodes a number field into its own array. */
export function numberField(field: number, value: number): Uint8Array {
  const bytes = new Uint8Array(numberFieldSize(value));
  putNumberField(bytes, 0, field, value);
  return bytes;
}
