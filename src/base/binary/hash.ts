/**
 * A fast, non-cryptographic hash for the state digest, which members compare to detect corruption. The result is four
 * 32-bit words (lanes). The algorithm must never change: members compare its results and store them on disk. The tests
 * contain golden values.
 * Invariants: D1 (replicas have identical state).
 */
import { readInt32LE } from '../bytes.ts';

/** Minimum input length for which creating a DataView pays off. */
const viewBytesMin = 512;

/** Hashes `bytes[start, end)` and overwrites the four `lanes` with the result. */
export function hashBytes(bytes: Uint8Array, start: number, end: number, lanes: Uint32Array, view?: DataView): void {
  for (let lane = 0; lane < 4; lane++) lanes[lane] = 0;
  addHash(bytes, start, end, lanes, view);
}

/** Adds each word of the hash of `bytes[start, end)` to its lane. `view` must cover the same memory as `bytes`. */
export function addHash(bytes: Uint8Array, start: number, end: number, lanes: Uint32Array, view?: DataView): void {
  const length = end - start;
  let a = 0x2545f491 ^ length;
  let b = 0x9e3779b9 | 0;
  let c = 0x7f4a7c15;
  let d = 0x85157af5 ^ length;
  let at = start | 0;
  if (view !== undefined || length >= viewBytesMin) {
    const words = view ?? new DataView(bytes.buffer, bytes.byteOffset, end);
    // The same rounds as below, with `rotate` inlined by hand because V8's inlining budget runs out. `| 0` avoids
    // overflow checks.
    for (const last = (end - 16) | 0; at <= last; at = (at + 16) | 0) {
      a ^= Math.imul(words.getInt32(at, true), 0x85ebca6b);
      a = Math.imul(((a << 13) | (a >>> 19)) + b, 0x9e3779b1);
      b ^= Math.imul(words.getInt32((at + 4) | 0, true), 0xc2b2ae35);
      b = Math.imul(((b << 15) | (b >>> 17)) + c, 0x85ebca77);
      c ^= Math.imul(words.getInt32((at + 8) | 0, true), 0x27d4eb2f);
      c = Math.imul(((c << 17) | (c >>> 15)) + d, 0xc2b2ae3d);
      d ^= Math.imul(words.getInt32((at + 12) | 0, true), 0x165667b1);
      d = Math.imul(((d << 19) | (d >>> 13)) + a, 0x27d4eb2f);
    }
  }
  for (; at + 16 <= end; at += 16) {
    a = Math.imul(rotate(a ^ Math.imul(readInt32LE(bytes, at), 0x85ebca6b), 13) + b, 0x9e3779b1);
    b = Math.imul(rotate(b ^ Math.imul(readInt32LE(bytes, at + 4), 0xc2b2ae35), 15) + c, 0x85ebca77);
    c = Math.imul(rotate(c ^ Math.imul(readInt32LE(bytes, at + 8), 0x27d4eb2f), 17) + d, 0xc2b2ae3d);
    d = Math.imul(rotate(d ^ Math.imul(readInt32LE(bytes, at + 12), 0x165667b1), 19) + a, 0x27d4eb2f);
  }
  for (; at < end; at++) {
    a ^= bytes[at] as number;
    a = Math.imul(((a << 11) | (a >>> 21)) + d, 0x9e3779b1);
    c = (c + a) | 0;
    c = Math.imul(((c << 7) | (c >>> 25)) ^ b, 0xc2b2ae3d);
    b = (b + c) | 0;
    d = ((d << 5) | (d >>> 27)) ^ a;
  }
  // Mix the lanes so that one flipped bit changes all four.
  a = (a + b + c + d) | 0;
  b = avalanche((b + a) | 0);
  c = avalanche((c + a) | 0);
  d = avalanche((d + a) | 0);
  a = avalanche((a + b + c + d) | 0);
  lanes[0] = (lanes[0] as number) + a;
  lanes[1] = (lanes[1] as number) + b + a;
  lanes[2] = (lanes[2] as number) + c + a;
  lanes[3] = (lanes[3] as number) + d + a;
}

function rotate(x: number, bits: number): number {
  return (x << bits) | (x >>> (32 - bits));
}

/** The finalizer of MurmurHash3, which spreads each bit over the word. */
function avalanche(x: number): number {
  let y = Math.imul(x ^ (x >>> 16), 0x85ebca6b);
  y = Math.imul(y ^ (y >>> 13), 0xc2b2ae35);
  return y ^ (y >>> 16);
}
