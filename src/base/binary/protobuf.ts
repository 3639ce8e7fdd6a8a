/**
 * Primitives for writing the proto3 wire format. The `put` functions write into a buffer that must be large enough, and
 * return the new offset. Field numbers must be below 16, so that a tag is one byte. Fields with a zero value are
 * omitted.
 *
 * A 64-bit integer is passed in one of three forms: a non-negative safe integer (`putNumberField`), a bigint
 * (`putBigIntField`), or its high and low 32 bits as two int32s, `hi` and `lo` (`putInt64Field`), which spares hot
 * paths a bigint.
 */
import { high32, low32 } from './int64.ts';

export const varintType = 0;
export const bytesType = 2;
export const varintSizeMax = 10;

/** The high and low 32 bits of an int64 or uint64, each as an int32. */
export interface SplitInt64 {
  readonly hi: number;
  readonly lo: number;
}

/** Takes the low 64 bits, signed or unsigned. */
export function splitInt64(value: bigint): SplitInt64 {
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

export function int64Size(hi: number, lo: number): number {
  return hi === 0 ? varintSize(lo >>> 0) : Math.ceil((64 - Math.clz32(hi)) / 7);
}

/** Writes an int64 or uint64. A negative int64 takes ten bytes. */
export function putInt64(bytes: Uint8Array, start: number, high: number, low: number): number {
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

export function numberFieldSize(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value);
}

export function putNumberField(bytes: Uint8Array, offset: number, field: number, value: number): number {
  return value === 0 ? offset : putVarint(bytes, putTag(bytes, offset, field, varintType), value);
}

export function int64FieldSize(hi: number, lo: number): number {
  return hi === 0 && lo === 0 ? 0 : 1 + int64Size(hi, lo);
}

export function putInt64Field(bytes: Uint8Array, offset: number, field: number, hi: number, lo: number): number {
  return hi === 0 && lo === 0 ? offset : putInt64(bytes, putTag(bytes, offset, field, varintType), hi, lo);
}

export function bigIntFieldSize(value: bigint): number {
  return value === 0n ? 0 : int64FieldSize(high32(value), low32(value));
}

export function putBigIntField(bytes: Uint8Array, offset: number, field: number, value: bigint): number {
  return value === 0n ? offset : putInt64Field(bytes, offset, field, high32(value), low32(value));
}

/** Size of a field with `size` bytes of content. */
export function lengthFieldSize(size: number): number {
  return 1 + varintSize(size) + size;
}

/** Writes tag and length; the caller adds the content. */
export function putLength(bytes: Uint8Array, offset: number, field: number, size: number): number {
  return putVarint(bytes, putTag(bytes, offset, field, bytesType), size);
}

/** For fewer bytes than this, a loop is faster than a call into native code. */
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
