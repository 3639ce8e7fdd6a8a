/**
 * A block is an append-only, off-heap buffer of key versions. Once a version is assigned to its key, only its `freed`
 * flag changes. A reader can therefore keep using a version after the store has dropped it, by holding its block.
 * `Blocks` is the allocator, `version-writer.ts` writes versions, and the functions here read them in place.
 *
 * A version consists of native-endian 32-bit words, and `at` is the word offset at which it starts. This layout is
 * never written to disk. To keep the usual version small, most parts are present only if its `FLAG` says so:
 *
 *     part                       words   present
 *     `headerWords`              4       always
 *     `leaseWords`               2       if `lease`; in a tombstone, it is the expired or revoked lease
 *     `counterWords`             4       if `counters`; a key's first put and a tombstone imply their values
 *     `wideWords`                2       if `wide`: the lengths and `sub` do not fit in the header (see `isWide`)
 *     index into `largeValues`   1       if `largeValue`: the value is in a buffer of its own
 *     key, then value                    the value unless `largeValue`; padded to an even number of words
 */

import { compareViews } from '../../../../base/binary/key-order.ts';
import { defineLayout } from '../../../../base/binary/layout.ts';
import { allocStateMemory, allocStatePages, type ByteString, readInt32LE } from '../../../../base/bytes.ts';

/** `lease` and `counters` equal the number of words that they add, and `wide` is 1, so masking gives an offset. */
export const FLAG = { wide: 1, lease: 2, counters: 4, largeValue: 8, deletion: 16, freed: 128 } as const;
/** Bits 5 and 6 of the flags hold a tombstone's `DeleteCause`. */
export const CAUSE_SHIFT = 5;
export const CAUSE_MAX = 3;
/**
 * The third word has the flags in its top byte, and the high bits of the revision below. `lengths` is a `narrowWord`,
 * or only the key length if the version is wide.
 */
export const headerWords = defineLayout({ slot: 1, revisionLow: 1, flagsAndRevisionHigh: 1, lengths: 1 });
export const leaseWords = defineLayout({ low: 1, high: 1 });
export const counterWords = defineLayout({ createLow: 1, createHigh: 1, versionLow: 1, versionHigh: 1 });
export const wideWords = defineLayout({ valueLength: 1, sub: 1 });
export const HEADER_WORDS = headerWords.size;
export const FLAGS_SHIFT = 24;
export const REVISION_HIGH_MASK = 0xff_ffff;
/** Versions start at even word offsets. Offset 0 is reserved to mean "no version". */
export const FIRST_WORD = 2;

export class Block {
  readonly memory: SharedArrayBuffer;
  readonly bytes: Buffer;
  readonly words: Uint32Array;
  readonly view: DataView;
  /** Values stored out of line. Moving a version does not copy them. */
  readonly largeValues: Buffer[] = [];
  /** Words written. */
  end = FIRST_WORD;
  /** Bytes of versions in use, and of freed ones; large values included. */
  usedBytes = 0;
  freedBytes = 0;

  /** `memory` comes from `allocBlockMemory`. */
  constructor(memory: SharedArrayBuffer) {
    const { byteLength } = memory;
    this.memory = memory;
    this.bytes = Buffer.from(memory, 0, byteLength);
    this.words = new Uint32Array(memory, 0, byteLength >>> 2);
    this.view = new DataView(memory, 0, byteLength);
  }
}

/**
 * Allocations of at least this size are mapped separately, so they return to the OS when freed. Smaller ones are not,
 * because a process may have only about 65,000 mappings.
 */
const mappedBytesMin = 128 * 1024;

/** Allocates zeroed memory for a block or a large value. */
export function allocBlockMemory(byteCount: number): SharedArrayBuffer {
  return byteCount < mappedBytesMin ? allocStateMemory(byteCount) : allocStatePages(byteCount);
}

/** Returns the word offset, within a version, of its index into `largeValues`. */
export function largeValueWord(flags: number): number {
  return wideWord(flags) + wideWords.size * (flags & FLAG.wide);
}

/** Returns the word offset of the two extra words of a wide version. */
function wideWord(flags: number): number {
  return HEADER_WORDS + (flags & (FLAG.lease | FLAG.counters));
}

/** A narrow word has, from its lowest bit on, 9 bits of key length, 7 of `sub` and 16 of value length. */
export const KEY_BITS = 9;
export const SUB_BITS = 7;
export const VALUE_SHIFT = KEY_BITS + SUB_BITS;

/** A version is wide if these three fields are too large to share one word, and narrow otherwise. */
export function isWide(keyLength: number, valueLength: number, sub: number): boolean {
  return (keyLength >>> KEY_BITS) + (sub >>> SUB_BITS) + (valueLength >>> (32 - VALUE_SHIFT)) > 0;
}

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
  return (words[at + headerWords.flagsAndRevisionHigh] as number) >>> FLAGS_SHIFT;
}

export function isFreedAt(words: Uint32Array, at: number): boolean {
  return (flagsAt(words, at) & FLAG.freed) !== 0;
}

export function markFreedAt(words: Uint32Array, at: number): void {
  words[at + headerWords.flagsAndRevisionHigh] =
    (words[at + headerWords.flagsAndRevisionHigh] as number) | (FLAG.freed << FLAGS_SHIFT);
}

export function keyLengthAt(words: Uint32Array, at: number): number {
  const word = words[at + headerWords.lengths] as number;
  return (flagsAt(words, at) & FLAG.wide) === 0 ? narrowKeyLength(word) : word;
}

export function valueLengthAt(words: Uint32Array, at: number): number {
  const flags = flagsAt(words, at);
  return (flags & FLAG.wide) === 0
    ? narrowValueLength(words[at + headerWords.lengths] as number)
    : (words[at + wideWord(flags) + wideWords.valueLength] as number);
}

export function subAt(words: Uint32Array, at: number): number {
  const flags = flagsAt(words, at);
  if ((flags & FLAG.wide) !== 0) return words[at + wideWord(flags) + wideWords.sub] as number;
  return ((words[at + headerWords.lengths] as number) >>> KEY_BITS) & ((1 << SUB_BITS) - 1);
}

/** Returns the byte offset of the key of the version at word `at`. */
export function keyStartAt({ words }: Block, at: number): number {
  const flags = flagsAt(words, at);
  return (at + largeValueWord(flags) + ((flags & FLAG.largeValue) === 0 ? 0 : 1)) * 4;
}

/** Returns the size in words of the version at `at`, which is always even. */
export function wordsAt(block: Block, at: number): number {
  const { words } = block;
  const valueLength = (flagsAt(words, at) & FLAG.largeValue) === 0 ? valueLengthAt(words, at) : 0;
  const end = keyStartAt(block, at) + keyLengthAt(words, at) + valueLength;
  // Round the end up to a whole word, and then the size up to an even number.
  return (((end + 3) >>> 2) - at + 1) & ~1;
}

/**
 * Returns 0 if the version's key equals `key`. Otherwise returns the length of their common prefix plus 1, negated if
 * the version's key is smaller. The caller knows that the first `knownPrefix` bytes are equal.
 */
export function compareKeyAt(block: Block, at: number, key: ByteString, knownPrefix: number): number {
  const { bytes } = block;
  const start = keyStartAt(block, at);
  const length = keyLengthAt(block.words, at);
  const shared = Math.min(length, key.length);
  for (let i = knownPrefix; i < shared; i++) {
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
  while (i + 4 <= length && block.view.getInt32(start + i, true) === readInt32LE(key, i)) i += 4;
  while (i < length && block.bytes[start + i] === key[i]) i++;
  return i === length;
}

/** Compares the keys of two versions in byte order. */
export function compareKeysAt(block: Block, at: number, other: Block, otherAt: number): number {
  const length = keyLengthAt(block.words, at);
  const otherLength = keyLengthAt(other.words, otherAt);
  return compareViews(block.view, keyStartAt(block, at), length, other.view, keyStartAt(other, otherAt), otherLength);
}

/** Whether two versions have the same key. Compares backwards, because adjacent keys usually differ near the end. */
export function haveSameKey(block: Block, at: number, other: Block, otherAt: number): boolean {
  let remaining = keyLengthAt(block.words, at);
  if (remaining !== keyLengthAt(other.words, otherAt)) return false;
  const start = keyStartAt(block, at) - 1;
  const otherStart = keyStartAt(other, otherAt) - 1;
  while (remaining > 0 && block.bytes[start + remaining] === other.bytes[otherStart + remaining]) remaining--;
  return remaining === 0;
}

/** Above this length a loop is slower than a call into native code. */
export const loopBytesMax = 64;

/** Copies `from[start, end)` to `to`, and returns the offset after the copy. */
export function copyBytes(from: Uint8Array, start: number, end: number, to: Buffer, at: number): number {
  const length = end - start;
  if (length <= loopBytesMax) for (let i = 0; i < length; i++) to[at + i] = from[start + i] as number;
  // `fill` with a pattern of the same length is a copy. `set` and `copy` take seven times as long on shared memory.
  else to.fill(length === from.length ? from : from.subarray(start, end), at, at + length);
  return at + length;
}

/** Like `copyBytes`, but twice as fast because it avoids the native calls of `subarray`. */
export function copyFromBlock(block: Block, start: number, end: number, to: Buffer, at: number): number {
  const length = end - start;
  if (length <= loopBytesMax) return copyBytes(block.bytes, start, end, to, at);
  to.fill(new Uint8Array(block.memory, start, length), at, at + length);
  return at + length;
}
