/**
 * Splits 64-bit integers into two int32 halves, and joins them. V8 compiles accesses to typed arrays into the caller; a `DataView` takes
 * two to five times as long for a bigint. Larger values are cut to their low 64 bits.
 */

const signed = new BigInt64Array(1);
const unsigned = new BigUint64Array(signed.buffer);
const halves = new Int32Array(signed.buffer);
const isLittleEndian = new Uint8Array(Uint16Array.of(1).buffer)[0] === 1;
const LOW = isLittleEndian ? 0 : 1;
const HIGH = 1 - LOW;

export function highOf(value: bigint): number {
  signed[0] = value;
  return halves[HIGH] as number;
}

export function lowOf(value: bigint): number {
  signed[0] = value;
  return halves[LOW] as number;
}

export function int64From(hi: number, lo: number): bigint {
  halves[HIGH] = hi;
  halves[LOW] = lo;
  return signed[0] as bigint;
}

export function uint64From(hi: number, lo: number): bigint {
  halves[HIGH] = hi;
  halves[LOW] = lo;
  return unsigned[0] as bigint;
}

/** Writes eight bytes, the lowest first. Returns their end. */
export function write64LE(bytes: Buffer, value: bigint, at: number): number {
  return bytes.writeInt32LE(highOf(value), bytes.writeInt32LE(lowOf(value), at));
}
