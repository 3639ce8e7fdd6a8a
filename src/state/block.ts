/**
 * The memory of key versions: large pieces outside V8's heap that versions are written into one after another. Once a key has it, a
 * version's bytes never change, but for one mark, so whoever still reads a version keeps its block, while the store has moved on.
 * `blocks.ts` owns the blocks.
 *
 * A version in words of 32 bits, as this processor stores them; nothing here is ever written to disk:
 *
 *     slot of the key | mod revision, low | flags u8 · mod revision, high u24
 *     value length u16 · sub u7 · key length u9        with the flag `wide`, the key length alone
 *     lease i64                                        with `lease`; else none. Of a deletion: the lease that ended
 *     create revision u64 · version u64                with `counted`; else this is the first version, or a deletion
 *     value length | sub                               with `wide`
 *     number among `apart`                             with `apart`; else the value follows the key
 *     key · value
 */

import { type ByteString, stateMemory, statePages, wordAt } from '../base/bytes.ts';
import { compareViews } from '../base/key-order.ts';

/** Flags of a version. `lease` and `counted` are also the number of words that they add. */
export const FLAG = { wide: 1, lease: 2, counted: 4, apart: 8, deletion: 16, freed: 128 } as const;
/** Two flags in between are the number of a deletion's cause. */
export const CAUSE_SHIFT = 5;
export const CAUSE_MAX = 3;
/** Words of a version before those that its flags add. */
export const HEAD_WORDS = 4;
/** Versions begin at even words, and none at 0, which means that there is none. */
export const FIRST_WORD = 2;

export class Block {
  readonly memory: SharedArrayBuffer;
  readonly bytes: Buffer;
  readonly words: Uint32Array;
  readonly view: DataView;
  /** Large values. Moving a version does not copy them. */
  readonly apart: Buffer[] = [];
  /** Words written. */
  end = FIRST_WORD;
  /** Bytes of versions in use, and of freed ones; large values included. */
  usedBytes = 0;
  freedBytes = 0;

  /** `memory` is of `roomFor`. */
  constructor(memory: SharedArrayBuffer) {
    const { byteLength } = memory;
    this.memory = memory;
    this.bytes = Buffer.from(memory, 0, byteLength);
    this.words = new Uint32Array(memory, 0, byteLength >>> 2);
    this.view = new DataView(memory, 0, byteLength);
  }
}

/** From this size on memory goes back to the system. A process may have some 65,000 such pieces. */
const pagedMin = 128 * 1024;

/** Cleared memory for a block or a large value. */
export function roomFor(byteCount: number): SharedArrayBuffer {
  return byteCount < pagedMin ? stateMemory(byteCount) : statePages(byteCount);
}

/** Which word of a version says where among `apart` its value is. */
export function apartWord(flags: number): number {
  return wideWord(flags) + 2 * (flags & FLAG.wide);
}

/** Where the two words of a wide version stand. */
export function wideWord(flags: number): number {
  return HEAD_WORDS + (flags & (FLAG.lease | FLAG.counted));
}

export const KEY_BITS = 9;
export const SUB_BITS = 7;
export const VALUE_SHIFT = KEY_BITS + SUB_BITS;

/** Whether these three need a word each. */
export function isWide(keyLength: number, valueLength: number, sub: number): boolean {
  return (keyLength >>> KEY_BITS) + (sub >>> SUB_BITS) + (valueLength >>> (32 - VALUE_SHIFT)) > 0;
}

/** The word of all three, if not. */
export function narrowWord(keyLength: number, valueLength: number, sub: number): number {
  return (valueLength << VALUE_SHIFT) | (sub << KEY_BITS) | keyLength;
}

export function narrowKeyLength(word: number): number {
  return word & ((1 << KEY_BITS) - 1);
}

export function narrowValueLength(word: number): number {
  return word >>> VALUE_SHIFT;
}

export function flagsAt(words: Uint32Array, at: number): number {
  return (words[at + 2] as number) >>> 24;
}

export function keyLengthAt(words: Uint32Array, at: number): number {
  const word = words[at + 3] as number;
  return (flagsAt(words, at) & FLAG.wide) === 0 ? narrowKeyLength(word) : word;
}

export function valueLengthAt(words: Uint32Array, at: number): number {
  const flags = flagsAt(words, at);
  return (flags & FLAG.wide) === 0
    ? narrowValueLength(words[at + 3] as number)
    : (words[at + wideWord(flags)] as number);
}

export function subAt(words: Uint32Array, at: number): number {
  const flags = flagsAt(words, at);
  if ((flags & FLAG.wide) !== 0) return words[at + wideWord(flags) + 1] as number;
  return ((words[at + 3] as number) >>> KEY_BITS) & ((1 << SUB_BITS) - 1);
}

/** Where the key of the version at word `at` begins, in bytes. */
export function keyStartAt({ words }: Block, at: number): number {
  const flags = flagsAt(words, at);
  return (at + apartWord(flags) + ((flags & FLAG.apart) === 0 ? 0 : 1)) * 4;
}

/** Words of the version at `at`, an even number. */
export function wordsAt(block: Block, at: number): number {
  const { words } = block;
  const valueLength = (flagsAt(words, at) & FLAG.apart) === 0 ? valueLengthAt(words, at) : 0;
  const end = keyStartAt(block, at) + keyLengthAt(words, at) + valueLength;
  return (((end + 3) >>> 2) - at + 1) & ~1;
}

/**
 * Order of a version's key and another one: 0 if equal; else n, or -n if the version's is smaller, where the first n - 1 bytes are the
 * same. `same`: so many are known to be.
 */
export function compareKeyAt(block: Block, at: number, key: ByteString, same: number): number {
  const { bytes } = block;
  const start = keyStartAt(block, at);
  const length = keyLengthAt(block.words, at);
  const shared = Math.min(length, key.length);
  for (let i = same; i < shared; i++) {
    const difference = (bytes[start + i] as number) - key.charCodeAt(i);
    if (difference !== 0) return difference > 0 ? i + 1 : -i - 1;
  }
  if (length === key.length) return 0;
  return length > shared ? shared + 1 : -shared - 1;
}

export function hasKeyAt(block: Block, at: number, key: Uint8Array): boolean {
  const { length } = key;
  if (length !== keyLengthAt(block.words, at)) return false;
  const start = keyStartAt(block, at);
  let i = 0;
  while (i + 4 <= length && block.view.getInt32(start + i, true) === wordAt(key, i)) i += 4;
  while (i < length && block.bytes[start + i] === key[i]) i++;
  return i === length;
}

/** Byte order of the keys of the versions at two words: negative, zero or positive. */
export function compareKeysAt(block: Block, at: number, other: Block, otherAt: number): number {
  const length = keyLengthAt(block.words, at);
  const otherLength = keyLengthAt(other.words, otherAt);
  return compareViews(block.view, keyStartAt(block, at), length, other.view, keyStartAt(other, otherAt), otherLength);
}

/** Whether the versions at two words have one key. Neighbours in the order of keys differ near their ends. */
export function haveOneKey(block: Block, at: number, other: Block, otherAt: number): boolean {
  let left = keyLengthAt(block.words, at);
  if (left !== keyLengthAt(other.words, otherAt)) return false;
  const start = keyStartAt(block, at) - 1;
  const otherStart = keyStartAt(other, otherAt) - 1;
  while (left > 0 && block.bytes[start + left] === other.bytes[otherStart + left]) left--;
  return left === 0;
}

/** Above this length a loop is slower than a call into native code. */
export const loopBytesMax = 64;

/** Copies `from[start, end)` to `to`. Returns the end of the copy. */
export function copyBytes(from: Uint8Array, start: number, end: number, to: Buffer, at: number): number {
  const length = end - start;
  if (length <= loopBytesMax) for (let i = 0; i < length; i++) to[at + i] = from[start + i] as number;
  // `set` and `copy` move shared memory byte by byte, which takes seven times as long.
  else to.fill(length === from.length ? from : from.subarray(start, end), at, at + length);
  return at + length;
}

/** The same out of a block, in half the time: `subarray` asks native code for the memory and its length. */
export function copyOut(block: Block, start: number, end: number, to: Buffer, at: number): number {
  const length = end - start;
  if (length <= loopBytesMax) return copyBytes(block.bytes, start, end, to, at);
  to.fill(new Uint8Array(block.memory, start, length), at, at + length);
  return at + length;
}
