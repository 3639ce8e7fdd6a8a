/**
 * The hash function of `SlotHashTable` (`base/collections/slot-hash-table.ts`). Its results are never stored, and each member has its own
 * seed.
 */
import { readInt32LE } from '../bytes.ts';

/**
 * HalfSipHash-1-3, which is fast for short keys and resists collision attacks while the seed is secret. Passing a `view` of the same memory
 * makes it faster.
 */
export function hashKey(key: Uint8Array, start: number, length: number, seed: number, view?: DataView): number {
  const words = length >>> 2;
  let a = seed | 0;
  let b = ~seed;
  let c = 0x6c796765 ^ a;
  let d = 0x74656462 ^ b;
  for (let n = 0; n <= words + 3; n++) {
    let word = 0;
    if (n < words) word = view === undefined ? readInt32LE(key, start + n * 4) : view.getInt32(start + n * 4, true);
    else if (n === words) word = lastWord(key, start + n * 4, length);
    else if (n === words + 1) c ^= 0xff;
    d ^= word;
    a = (a + b) | 0;
    b = ((b << 5) | (b >>> 27)) ^ a;
    a = (a << 16) | (a >>> 16);
    c = (c + d) | 0;
    d = ((d << 8) | (d >>> 24)) ^ c;
    a = (a + d) | 0;
    d = ((d << 7) | (d >>> 25)) ^ a;
    c = (c + b) | 0;
    b = ((b << 13) | (b >>> 19)) ^ c;
    c = (c << 16) | (c >>> 16);
    a ^= word;
  }
  return b ^ d;
}

/** Builds the final word from the key's trailing bytes and its length. */
function lastWord(key: Uint8Array, at: number, length: number): number {
  let word = length << 24;
  for (let i = 0; i < (length & 3); i++) word |= (key[at + i] as number) << (i * 8);
  return word;
}
