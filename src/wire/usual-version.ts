/**
 * Measures and encodes the usual version of a list, faster than `version-encode.ts`: a value below 64 KiB under a key of up to 511 bytes,
 * with numbers from 1 to 2^31 - 1. Reads the words of its block (`state/block.ts`) itself, and calls only what V8 inlines.
 */
import { copyWords, wordsBytesMax } from '../base/viewed.ts';
import { type Block, FLAG, HEAD_WORDS, narrowKeyLength, narrowValueLength } from '../state/block.ts';
import { bytesType, halvesSize, putHalves, varintType } from './proto-fields.ts';

/** In a version's third word: flags of other kinds, and the high part of the revision. */
const UNUSUAL = ((FLAG.wide | FLAG.apart | FLAG.deletion) << 24) | 0xff_ffff;
const TAG = {
  key: (1 << 3) | bytesType,
  createRevision: (2 << 3) | varintType,
  modRevision: (3 << 3) | varintType,
  version: (4 << 3) | varintType,
  value: (5 << 3) | bytesType,
  lease: (6 << 3) | varintType,
} as const;
/** Least and most bytes of a KeyValue besides key and value. */
const restBytesMin = 8;
const restBytesMax = 35;
/** Of tag and length before it. */
const headBytesMax = 3;

/** Size of the KeyValue of the version at word `at`; 0 if that is no usual one. */
export function usualSize({ words }: Block, at: number, withValue: boolean): number {
  if (!isUsual(words, at)) return 0;
  const flags = (words[at + 2] as number) >>> 24;
  const keyLength = narrowKeyLength(words[at + 3] as number);
  const valueLength = withValue ? narrowValueLength(words[at + 3] as number) : 0;
  const modSize = smallSize(words[at + 1] as number);
  const leaseAt = at + HEAD_WORDS;
  const countsAt = leaseAt + (flags & FLAG.lease);
  let size = smallSize(keyLength) + keyLength + modSize;
  if ((flags & FLAG.counted) === 0) size += modSize + 2;
  else size += smallSize(words[countsAt] as number) + smallSize(words[countsAt + 2] as number);
  if (valueLength > 0) size += smallSize(valueLength) + valueLength;
  if (countsAt === leaseAt) return size;
  return size + 1 + halvesSize((words[leaseAt + 1] as number) | 0, words[leaseAt] as number);
}

/** Where versions are written. `view` is of `buffer`. */
export interface Room {
  readonly buffer: Buffer;
  readonly view: DataView;
  readonly at: number;
}

/** Writes the version at word `at` as a field, and returns its end; 0 if it is no usual one, is long, or may not fit. */
export function putUsual(to: Room, field: number, block: Block, at: number, withValue: boolean): number {
  const { words, view: from } = block;
  const { buffer: bytes, view, at: start } = to;
  const keyLength = narrowKeyLength(words[at + 3] as number);
  const valueLength = withValue ? narrowValueLength(words[at + 3] as number) : 0;
  const length = keyLength + valueLength;
  const fits = start + headBytesMax + restBytesMax + length <= bytes.length;
  if (!fits || length > wordsBytesMax || !isUsual(words, at)) return 0;
  const flags = (words[at + 2] as number) >>> 24;
  const modRevision = (words[at + 1] as number) | 0;
  const leaseAt = at + HEAD_WORDS;
  const countsAt = leaseAt + (flags & FLAG.lease);
  const isCounted = (flags & FLAG.counted) !== 0;
  const keyStart = 4 * (countsAt + (flags & FLAG.counted));
  // The size is written last. It takes one byte or two.
  const isShort =
    length + restBytesMin < 0x80 && (length + restBytesMax < 0x80 || usualSize(block, at, withValue) < 0x80);
  const first = start + (isShort ? 2 : 3);
  let end = putSmall(bytes, first, TAG.key, keyLength);
  // Up to three bytes too many: blocks hold whole words, and the next fields overwrite them.
  for (let i = 0; i < keyLength; i += 4) view.setInt32(end + i, from.getInt32(keyStart + i, true), true);
  end = putSmall(bytes, end + keyLength, TAG.createRevision, isCounted ? (words[countsAt] as number) | 0 : modRevision);
  end = putSmall(bytes, end, TAG.modRevision, modRevision);
  end = putSmall(bytes, end, TAG.version, isCounted ? (words[countsAt + 2] as number) | 0 : 1);
  if (valueLength > 0)
    end = copyWords(from, keyStart + keyLength, valueLength, view, putSmall(bytes, end, TAG.value, valueLength));
  if (countsAt > leaseAt) {
    bytes[end] = TAG.lease;
    end = putHalves(bytes, end + 1, (words[leaseAt + 1] as number) | 0, (words[leaseAt] as number) | 0);
  }
  putSmall(bytes, start, (field << 3) | bytesType, end - first);
  return end;
}

function isUsual(words: Uint32Array, at: number): boolean {
  const third = words[at + 2] as number;
  if ((third & UNUSUAL) !== 0 || ((words[at + 1] as number) | 0) <= 0) return false;
  const flags = third >>> 24;
  if (narrowKeyLength(words[at + 3] as number) === 0) return false;
  return (flags & FLAG.counted) === 0 || areSmall(words, at + HEAD_WORDS + (flags & FLAG.lease));
}

/** Whether the two numbers of 64 bits from word `at` on lie in that range. */
function areSmall(words: Uint32Array, at: number): boolean {
  const highs = (words[at + 1] as number) | (words[at + 3] as number);
  return highs === 0 && ((words[at] as number) | 0) > 0 && ((words[at + 2] as number) | 0) > 0;
}

/** Size of a tag and a number from 1 to 2^31 - 1. 37 / 256 is a seventh, for so few bits. */
export function smallSize(value: number): number {
  return 2 + (((31 - Math.clz32(value)) * 37) >>> 8);
}

/** Writes both, and returns their end. */
function putSmall(bytes: Uint8Array, start: number, tag: number, value: number): number {
  let at = start + 1;
  let rest = value;
  bytes[start] = tag;
  for (; rest > 0x7f; rest >>= 7) bytes[at++] = rest | 0x80;
  bytes[at] = rest;
  return at + 1;
}
