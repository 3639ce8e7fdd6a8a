/** Writes versions at the end of blocks. `block.ts` has the layout. */
import { highOf, lowOf } from '../base/halves.ts';
import { copyWords, type Viewed, wordsBytesMax } from '../base/viewed.ts';
import {
  apartWord,
  Block,
  CAUSE_SHIFT,
  copyBytes,
  FIRST_WORD,
  FLAG,
  HEAD_WORDS,
  isWide,
  loopBytesMax,
  narrowWord,
  roomFor,
} from './block.ts';
import { NO_LEASE } from './command.ts';
import { type KeySlot, KeyVersion, type VersionContent } from './key-version.ts';
import type { VersionRecord } from './version-record.ts';

type Numbers = Pick<VersionContent, 'modRevision' | 'sub' | 'createRevision' | 'version'>;

const HIGH = 2 ** 32;
/** Larger values are kept apart. */
const inlineBytesMax = 128 * 1024;

/** Words that a version takes in its block, an even number. */
export function wordsOf(content: VersionContent): number {
  const { key, value } = content;
  return wordsFor(flagsOf(content, key.length, value.length, content.lease !== NO_LEASE), key.length, value.length);
}

/** The same of a record. */
export function wordsOfRecord(record: VersionRecord): number {
  return wordsFor(flagsOfRecord(record), record.keyLength, record.valueLength);
}

/**
 * Writes a version at the end of a block, which has room for it. Returns its first word. `joined`: `wordsBytesMax` of room for key and
 * value, as two copies through there are faster than one into shared memory.
 */
export function writeVersion(block: Block, slot: KeySlot, content: VersionContent, joined?: Viewed): number {
  const { words, bytes, end: at } = block;
  const { key, value, lease } = content;
  const flags = flagsOf(content, key.length, value.length, lease !== NO_LEASE);
  let next = writeHead(block, flags, content, key.length, value.length);
  words[at] = slot;
  if ((flags & FLAG.lease) !== 0) {
    words[at + HEAD_WORDS] = lowOf(lease);
    words[at + HEAD_WORDS + 1] = highOf(lease);
  }
  if ((flags & FLAG.apart) !== 0) {
    words[next++] = block.apart.length;
    const copy = Buffer.from(roomFor(value.length), 0, value.length);
    copyBytes(value, 0, value.length, copy, 0);
    block.apart.push(copy);
    block.usedBytes += value.length;
  }
  if (joined !== undefined && value.length > loopBytesMax && key.length + value.length <= wordsBytesMax) {
    joined.bytes.set(key);
    joined.bytes.set(value, key.length);
    copyWords(joined.view, 0, key.length + value.length, block.view, next * 4);
    return at;
  }
  const keyEnd = copyBytes(key, 0, key.length, bytes, next * 4);
  if ((flags & FLAG.apart) === 0) copyBytes(value, 0, value.length, bytes, keyEnd);
  return at;
}

/** The same for a record. Key and value move in one piece. */
export function writeRecord(block: Block, slot: KeySlot, record: VersionRecord): number {
  const { words, end: at } = block;
  const { room, keyStart, keyLength, valueLength } = record;
  const flags = flagsOfRecord(record);
  if ((flags & FLAG.apart) !== 0) return writeVersion(block, slot, record);
  words[at] = slot;
  const to = 4 * writeHead(block, flags, record, keyLength, valueLength);
  if ((flags & FLAG.lease) !== 0) {
    words[at + HEAD_WORDS] = record.leaseLow;
    words[at + HEAD_WORDS + 1] = record.leaseHigh;
  }
  const length = keyLength + valueLength;
  if (length <= wordsBytesMax) copyWords(room.view, keyStart, length, block.view, to);
  else copyBytes(room.part(keyStart, keyStart + length), 0, length, block.bytes, to);
  return at;
}

/** A version in memory of its own, outside any store. */
export function loneVersion(content: VersionContent): KeyVersion {
  const block = new Block(roomFor((FIRST_WORD + wordsOf(content)) * 4));
  return new KeyVersion(block, writeVersion(block, 0, content));
}

/** Takes a version's room, and writes its numbers other than slot and lease. Returns the word behind them. */
function writeHead(block: Block, flags: number, numbers: Numbers, keyLength: number, valueLength: number): number {
  const { words, end: at } = block;
  const { modRevision, sub } = numbers;
  words[at + 1] = modRevision;
  words[at + 2] = ((flags << 24) | Math.floor(modRevision / HIGH)) >>> 0;
  words[at + 3] = (flags & FLAG.wide) === 0 ? narrowWord(keyLength, valueLength, sub) : keyLength;
  let next = at + HEAD_WORDS + (flags & FLAG.lease);
  if ((flags & FLAG.counted) !== 0) {
    words[next++] = numbers.createRevision;
    words[next++] = Math.floor(numbers.createRevision / HIGH);
    words[next++] = numbers.version;
    words[next++] = Math.floor(numbers.version / HIGH);
  }
  if ((flags & FLAG.wide) !== 0) {
    words[next++] = valueLength;
    words[next++] = sub;
  }
  const size = wordsFor(flags, keyLength, valueLength);
  block.end = at + size;
  block.usedBytes += size * 4;
  return next;
}

function flagsOf(numbers: Numbers, keyLength: number, valueLength: number, hasLease: boolean): number {
  const { modRevision, sub, createRevision, version } = numbers;
  let flags = isWide(keyLength, valueLength, sub) ? FLAG.wide : 0;
  if (hasLease) flags |= FLAG.lease;
  if (version === 0) flags |= FLAG.deletion | (createRevision << CAUSE_SHIFT);
  else if (version !== 1 || createRevision !== modRevision) flags |= FLAG.counted;
  return valueLength > inlineBytesMax ? flags | FLAG.apart : flags;
}

function flagsOfRecord(record: VersionRecord): number {
  return flagsOf(record, record.keyLength, record.valueLength, (record.leaseHigh | record.leaseLow) !== 0);
}

function wordsFor(flags: number, keyLength: number, valueLength: number): number {
  const bytes = keyLength + ((flags & FLAG.apart) === 0 ? valueLength : 4);
  return (apartWord(flags) + ((bytes + 3) >>> 2) + 1) & ~1;
}
