/**
 * Encodes tuples (msgpack arrays) with msgpackr, and normalizes values so that `TupleReader` accepts them. The bytes
 * are stored and hashed, so the library's version is pinned and the tests contain golden copies.
 */
import { Packr } from 'msgpackr/pack';

export type Tuple = readonly (number | bigint | string | Uint8Array | Tuple)[];

const packr = new Packr({ useRecords: false, useToJSON: false });
const initialBufferBytes = 8 * 1024;
const largeBytes = 128 * 1024;

/** The result may be a view of a larger buffer. It is never overwritten. */
export function pack(tuple: Tuple): Uint8Array {
  const bytes = packr.pack(tuple);
  if (bytes.length < largeBytes) return bytes;
  // msgpackr allocates four times the size of a large value, and would keep that size for all later buffers.
  packr.useBuffer(Buffer.allocUnsafeSlow(initialBufferBytes));
  return Buffer.from(bytes);
}

/** The beginning of a tuple: its header and its first values. The caller appends `remaining` encoded values. */
export function packPrefix(first: Tuple, remaining: number): Uint8Array {
  // A zero takes one byte.
  const bytes = pack(first.concat(Array<number>(remaining).fill(0)));
  return bytes.subarray(0, bytes.length - remaining);
}

/** Clamps to a safe integer. No revision, count or duration is larger, so the meaning stays the same. */
export function int(value: number): number {
  if (Number.isSafeInteger(value)) return value;
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, Math.trunc(value) || 0));
}

export function int64(value: bigint): bigint {
  return BigInt.asIntN(64, value);
}

export function uint64(value: bigint): bigint {
  return BigInt.asUintN(64, value);
}

/** Replaces lone surrogates, so that the value equals its decoded form. */
export function text(value: string): string {
  return value.toWellFormed();
}
