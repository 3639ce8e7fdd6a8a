/**
 * A fast path for measuring and encoding the most common key versions: a key of up to 511 bytes, a value below 64 KiB, and revisions and
 * version from 1 to 2^31 - 1. It directly reads the 32-bit words of the `Block`, the buffer into which the store packs versions
 * (store/mvcc/memory/block.ts), and calls only functions that V8 inlines.
 *
 * Word 1 of a version is its mod revision, word 2 has its flags, and word 3 the lengths of its key and value. After the header come the
 * lease and the counters (create revision and version), each only if its flag is set. These two flags equal their fields' sizes in words.
 */
import { copyWords, wordCopyBytesMax } from '../../../base/binary/buffer-view.ts';
import {
  type Block,
  FLAG,
  HEADER_WORDS,
  narrowKeyLength,
  narrowValueLength,
} from '../../../store/mvcc/memory/block.ts';
import { bytesType, int64Size, putInt64, varintType } from './fields.ts';

/** The bits of word 2 that rule out the fast path: the flags of uncommon layouts, and the high part of the revision. */
const SLOW_PATH_MASK = ((FLAG.wide | FLAG.largeValue | FLAG.deletion) << 24) | 0xff_ffff;
const TAG = {
  key: (1 << 3) | bytesType,
  createRevision: (2 << 3) | varintType,
  modRevision: (3 << 3) | varintType,
  version: (4 << 3) | varintType,
  value: (5 << 3) | bytesType,
  lease: (6 << 3) | varintType,
} as const;
/** Bounds on the size of a KeyValue without its key and value. */
const overheadBytesMin = 8;
const overheadBytesMax = 35;
/** Maximum size of the tag and length before a KeyValue. */
const prefixBytesMax = 3;

/** Returns the KeyValue size of the version at word `at`, or 0 if the fast path does not apply. */
export function fastVersionSize({ words }: Block, at: number, withValue: boolean): number {
  if (!isFastPath(words, at)) return 0;
  const flags = (words[at + 2] as number) >>> 24;
  const keyLength = narrowKeyLength(words[at + 3] as number);
  const valueLength = withValue ? narrowValueLength(words[at + 3] as number) : 0;
  const modSize = smallFieldSize(words[at + 1] as number);
  const leaseAt = at + HEADER_WORDS;
  const countersAt = leaseAt + (flags & FLAG.lease);
  let size = smallFieldSize(keyLength) + keyLength + modSize;
  if ((flags & FLAG.counters) === 0) size += modSize + 2;
  else size += smallFieldSize(words[countersAt] as number) + smallFieldSize(words[countersAt + 2] as number);
  if (valueLength > 0) size += smallFieldSize(valueLength) + valueLength;
  if (countersAt === leaseAt) return size;
  return size + 1 + int64Size((words[leaseAt + 1] as number) | 0, words[leaseAt] as number);
}

/** An output position. `view` covers the same memory as `buffer`. */
export interface OutputBuffer {
  readonly buffer: Buffer;
  readonly view: DataView;
  readonly offset: number;
}

/**
 * Writes the version at word `at` as a field and returns the end offset. Returns 0 if the fast path does not apply, or the version is long
 * or may not fit.
 */
export function putVersionFast(to: OutputBuffer, field: number, block: Block, at: number, withValue: boolean): number {
  const { words, view: from } = block;
  const { buffer: bytes, view, offset: start } = to;
  const keyLength = narrowKeyLength(words[at + 3] as number);
  const valueLength = withValue ? narrowValueLength(words[at + 3] as number) : 0;
  const length = keyLength + valueLength;
  const fits = start + prefixBytesMax + overheadBytesMax + length <= bytes.length;
  if (!fits || length > wordCopyBytesMax || !isFastPath(words, at)) return 0;
  const flags = (words[at + 2] as number) >>> 24;
  const modRevision = (words[at + 1] as number) | 0;
  const leaseAt = at + HEADER_WORDS;
  const countersAt = leaseAt + (flags & FLAG.lease);
  const hasCounters = (flags & FLAG.counters) !== 0;
  const keyStart = 4 * (countersAt + (flags & FLAG.counters));
  // The size is written last. It takes one byte or two.
  const isShort =
    length + overheadBytesMin < 0x80 &&
    (length + overheadBytesMax < 0x80 || fastVersionSize(block, at, withValue) < 0x80);
  const first = start + (isShort ? 2 : 3);
  let end = putSmallField(bytes, first, TAG.key, keyLength);
  // This may copy up to three extra bytes, which is safe: blocks hold whole words, and the next fields overwrite them.
  for (let i = 0; i < keyLength; i += 4) view.setInt32(end + i, from.getInt32(keyStart + i, true), true);
  const createRevision = hasCounters ? (words[countersAt] as number) | 0 : modRevision;
  end = putSmallField(bytes, end + keyLength, TAG.createRevision, createRevision);
  end = putSmallField(bytes, end, TAG.modRevision, modRevision);
  end = putSmallField(bytes, end, TAG.version, hasCounters ? (words[countersAt + 2] as number) | 0 : 1);
  if (valueLength > 0)
    end = copyWords(from, keyStart + keyLength, valueLength, view, putSmallField(bytes, end, TAG.value, valueLength));
  if (countersAt > leaseAt) {
    bytes[end] = TAG.lease;
    end = putInt64(bytes, end + 1, (words[leaseAt + 1] as number) | 0, (words[leaseAt] as number) | 0);
  }
  putSmallField(bytes, start, (field << 3) | bytesType, end - first);
  return end;
}

function isFastPath(words: Uint32Array, at: number): boolean {
  const flagsWord = words[at + 2] as number;
  if ((flagsWord & SLOW_PATH_MASK) !== 0 || ((words[at + 1] as number) | 0) <= 0) return false;
  const flags = flagsWord >>> 24;
  if (narrowKeyLength(words[at + 3] as number) === 0) return false;
  return (flags & FLAG.counters) === 0 || areSmall(words, at + HEADER_WORDS + (flags & FLAG.lease));
}

/** Whether both 64-bit numbers starting at word `at` are between 1 and 2^31 - 1. */
function areSmall(words: Uint32Array, at: number): boolean {
  const highs = (words[at + 1] as number) | (words[at + 3] as number);
  return highs === 0 && ((words[at] as number) | 0) > 0 && ((words[at + 2] as number) | 0) > 0;
}

/** Returns the size of a tag and a varint from 1 to 2^31 - 1. Multiplying by 37 / 256 divides the bit count by 7. */
export function smallFieldSize(value: number): number {
  return 2 + (((31 - Math.clz32(value)) * 37) >>> 8);
}

/** Writes a tag and a varint from 1 to 2^31 - 1, and returns the end offset. */
function putSmallField(bytes: Uint8Array, start: number, tag: number, value: number): number {
  let offset = start + 1;
  let rest = value;
  bytes[start] = tag;
  for (; rest > 0x7f; rest >>= 7) bytes[offset++] = rest | 0x80;
  bytes[offset] = rest;
  return offset + 1;
}
