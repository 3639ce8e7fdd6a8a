/**
 * Converts between 64-bit bigints and their int32 halves. Larger values are truncated to 64 bits. It uses typed arrays
 * because V8 inlines their accesses; a `DataView` is two to five times slower for bigints.
 */

const signed = new BigInt64Array(1);
const unsigned = new BigUint64Array(signed.buffer);
const halves = new Int32Array(signed.buffer);
const isLittleEndian = new Uint8Array(Uint16Array.of(1).buffer)[0] === 1;
const LOW = isLittleEndian ? 0 : 1;
const HIGH = 1 - LOW;

export function high32(value: bigint): number {
  signed[0] = value;
  return halves[HIGH] as number;
}

export function low32(value: bigint): number {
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
