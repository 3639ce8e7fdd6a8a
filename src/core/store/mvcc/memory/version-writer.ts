/** Appends key versions to blocks. See `block.ts` for the layout. */

import { type BufferView, copyWords, wordCopyBytesMax } from '../../../../base/binary/buffer-view.ts';
import { high32, low32 } from '../../../../base/binary/int64.ts';
import { NO_LEASE } from '../../commands/command.ts';
import type { VersionRecord } from '../../records/version-record.ts';
import {
  allocBlockMemory,
  Block,
  CAUSE_SHIFT,
  copyBytes,
  counterWords,
  FIRST_WORD,
  FLAG,
  FLAGS_SHIFT,
  HEADER_WORDS,
  headerWords,
  isWide,
  largeValueWord,
  leaseWords,
  loopBytesMax,
  narrowWord,
  wideWords,
} from './block.ts';
import { type KeySlot, KeyVersion, type VersionContent } from './key-version.ts';

type HeaderFields = Pick<VersionContent, 'modRevision' | 'sub' | 'createRevision' | 'version'>;

const TWO_POW_32 = 2 ** 32;
/** Larger values are stored out of line. */
const inlineBytesMax = 128 * 1024;

/** Returns the number of words that a version occupies in a block, which is always even. */
export function contentWords(content: VersionContent): number {
  const { key, value } = content;
  const flags = computeFlags(content, key.length, value.length, content.lease !== NO_LEASE);
  return sizeInWords(flags, key.length, value.length);
}

export function recordWords(record: VersionRecord): number {
  return sizeInWords(recordFlags(record), record.keyLength, record.valueLength);
}

/**
 * Appends a version to a block that has space for it, and returns its word offset. `scratch` must have
 * `wordCopyBytesMax` bytes. Copying a short key and value through it is faster than copying them directly into shared
 * memory.
 */
export function writeVersion(block: Block, slot: KeySlot, content: VersionContent, scratch?: BufferView): number {
  const { words, bytes, end: at } = block;
  const { key, value, lease } = content;
  const flags = computeFlags(content, key.length, value.length, lease !== NO_LEASE);
  let next = writeHeader(block, flags, content, key.length, value.length);
  words[at + headerWords.slot] = slot;
  if ((flags & FLAG.lease) !== 0) {
    words[at + HEADER_WORDS + leaseWords.low] = low32(lease);
    words[at + HEADER_WORDS + leaseWords.high] = high32(lease);
  }
  if ((flags & FLAG.largeValue) !== 0) {
    words[next++] = block.largeValues.length;
    const copy = Buffer.from(allocBlockMemory(value.length), 0, value.length);
    copyBytes(value, 0, value.length, copy, 0);
    block.largeValues.push(copy);
    block.usedBytes += value.length;
  }
  if (scratch !== undefined && value.length > loopBytesMax && key.length + value.length <= wordCopyBytesMax) {
    scratch.bytes.set(key);
    scratch.bytes.set(value, key.length);
    copyWords(scratch.view, 0, key.length + value.length, block.view, next * 4);
    return at;
  }
  const keyEnd = copyBytes(key, 0, key.length, bytes, next * 4);
  if ((flags & FLAG.largeValue) === 0) copyBytes(value, 0, value.length, bytes, keyEnd);
  return at;
}

/** Like `writeVersion` for a backend record, whose key and value are contiguous. */
export function writeRecord(block: Block, slot: KeySlot, record: VersionRecord): number {
  const { words, end: at } = block;
  const { buffer, keyStart, keyLength, valueLength } = record;
  const flags = recordFlags(record);
  if ((flags & FLAG.largeValue) !== 0) return writeVersion(block, slot, record);
  words[at + headerWords.slot] = slot;
  const to = 4 * writeHeader(block, flags, record, keyLength, valueLength);
  if ((flags & FLAG.lease) !== 0) {
    words[at + HEADER_WORDS + leaseWords.low] = record.leaseLow;
    words[at + HEADER_WORDS + leaseWords.high] = record.leaseHigh;
  }
  const length = keyLength + valueLength;
  if (length <= wordCopyBytesMax) copyWords(buffer.view, keyStart, length, block.view, to);
  else copyBytes(buffer.subarray(keyStart, keyStart + length), 0, length, block.bytes, to);
  return at;
}

/** Creates a version in its own block, outside any store. */
export function createDetachedVersion(content: VersionContent): KeyVersion {
  const block = new Block(allocBlockMemory((FIRST_WORD + contentWords(content)) * 4));
  return new KeyVersion(block, writeVersion(block, 0, content));
}

/** Allocates a version and writes its header, except the slot and lease. Returns the word offset after the header. */
function writeHeader(
  block: Block,
  flags: number,
  fields: HeaderFields,
  keyLength: number,
  valueLength: number,
): number {
  const { words, end: at } = block;
  const { modRevision, sub } = fields;
  words[at + headerWords.revisionLow] = modRevision;
  words[at + headerWords.flagsAndRevisionHigh] = ((flags << FLAGS_SHIFT) | Math.floor(modRevision / TWO_POW_32)) >>> 0;
  words[at + headerWords.lengths] = (flags & FLAG.wide) === 0 ? narrowWord(keyLength, valueLength, sub) : keyLength;
  let next = at + HEADER_WORDS + (flags & FLAG.lease);
  if ((flags & FLAG.counters) !== 0) {
    words[next + counterWords.createLow] = fields.createRevision;
    words[next + counterWords.createHigh] = Math.floor(fields.createRevision / TWO_POW_32);
    words[next + counterWords.versionLow] = fields.version;
    words[next + counterWords.versionHigh] = Math.floor(fields.version / TWO_POW_32);
    next += counterWords.size;
  }
  if ((flags & FLAG.wide) !== 0) {
    words[next + wideWords.valueLength] = valueLength;
    words[next + wideWords.sub] = sub;
    next += wideWords.size;
  }
  const size = sizeInWords(flags, keyLength, valueLength);
  block.end = at + size;
  block.usedBytes += size * 4;
  return next;
}

function computeFlags(fields: HeaderFields, keyLength: number, valueLength: number, hasLease: boolean): number {
  const { modRevision, sub, createRevision, version } = fields;
  let flags = isWide(keyLength, valueLength, sub) ? FLAG.wide : 0;
  if (hasLease) flags |= FLAG.lease;
  if (version === 0) flags |= FLAG.deletion | (createRevision << CAUSE_SHIFT);
  else if (version !== 1 || createRevision !== modRevision) flags |= FLAG.counters;
  return valueLength > inlineBytesMax ? flags | FLAG.largeValue : flags;
}

function recordFlags(record: VersionRecord): number {
  return computeFlags(record, record.keyLength, record.valueLength, (record.leaseHigh | record.leaseLow) !== 0);
}

function sizeInWords(flags: number, keyLength: number, valueLength: number): number {
  const contentBytes = keyLength + ((flags & FLAG.largeValue) === 0 ? valueLength : 4);
  return (largeValueWord(flags) + ((contentBytes + 3) >>> 2) + 1) & ~1;
}
