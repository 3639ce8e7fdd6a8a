/**
 * Writes fields of proto3's wire format by hand: sizes, and bytes put into a buffer that is large enough. A 64-bit integer is a safe whole
 * number, or two int32 halves for an id. Field numbers are below 16, so a tag is one byte. Zero is not written.
 */
import { highOf, lowOf } from '../base/halves.ts';

export const varintType = 0;
export const bytesType = 2;
/** Most bytes of a 64-bit varint. */
export const varintSizeMax = 10;

/** Both halves of an int64 or uint64. */
export interface Halves {
  /** Both are int32. */
  readonly hi: number;
  readonly lo: number;
}

/** Takes the low 64 bits, signed or unsigned. */
export function halvesOf(value: bigint): Halves {
  return { hi: highOf(value), lo: lowOf(value) };
}

/** Takes a safe integer that is not negative. */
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
  let at = start;
  let rest = value;
  for (; rest >= 0x8000_0000; rest = Math.floor(rest / 0x80)) bytes[at++] = (rest % 0x80) | 0x80;
  for (; rest >= 0x80; rest >>>= 7) bytes[at++] = (rest & 0x7f) | 0x80;
  bytes[at++] = rest;
  return at;
}

export function halvesSize(hi: number, lo: number): number {
  return hi === 0 ? varintSize(lo >>> 0) : Math.ceil((64 - Math.clz32(hi)) / 7);
}

/** Writes an int64 or uint64. A negative int64 takes ten bytes. */
export function putHalves(bytes: Uint8Array, start: number, high: number, low: number): number {
  let at = start;
  let hi = high;
  let lo = low;
  while (hi !== 0 || lo >>> 0 >= 0x80) {
    bytes[at++] = (lo & 0x7f) | 0x80;
    lo = (lo >>> 7) | (hi << 25);
    hi >>>= 7;
  }
  bytes[at++] = lo;
  return at;
}

export function putTag(bytes: Uint8Array, at: number, field: number, wireType: number): number {
  bytes[at] = (field << 3) | wireType;
  return at + 1;
}

/** Size of a field with a number that is not negative. */
export function numberFieldSize(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value);
}

export function putNumberField(bytes: Uint8Array, at: number, field: number, value: number): number {
  return value === 0 ? at : putVarint(bytes, putTag(bytes, at, field, varintType), value);
}

/** Size of an int64 or uint64 field. */
export function halvesFieldSize(hi: number, lo: number): number {
  return hi === 0 && lo === 0 ? 0 : 1 + halvesSize(hi, lo);
}

export function putHalvesField(bytes: Uint8Array, at: number, field: number, hi: number, lo: number): number {
  return hi === 0 && lo === 0 ? at : putHalves(bytes, putTag(bytes, at, field, varintType), hi, lo);
}

/** Size of a field with `size` bytes of content. */
export function lengthFieldSize(size: number): number {
  return 1 + varintSize(size) + size;
}

/** Writes tag and length; the caller adds the content. */
export function putLength(bytes: Uint8Array, at: number, field: number, size: number): number {
  return putVarint(bytes, putTag(bytes, at, field, bytesType), size);
}

/** Below this a loop is faster than a call into native code. */
const copyBytesMin = 12;

export function putCopy(bytes: Uint8Array, at: number, part: Uint8Array): number {
  const { length } = part;
  if (length < copyBytesMin) for (let index = 0; index < length; index++) bytes[at + index] = part[index] as number;
  else bytes.set(part, at);
  return at + length;
}

export function bytesFieldSize({ length }: Uint8Array): number {
  return length === 0 ? 0 : lengthFieldSize(length);
}

export function putBytesField(bytes: Uint8Array, at: number, field: number, value: Uint8Array): number {
  return value.length === 0 ? at : putCopy(bytes, putLength(bytes, at, field, value.length), value);
}
