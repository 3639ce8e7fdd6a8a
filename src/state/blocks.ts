/**
 * The blocks that hold all versions of the store. A version is known by its place: a uint32 that says which block, and where in it.
 * Versions are freed one by one, and their memory with the whole block: once it is mostly freed, what is left moves to another one.
 * docs/decisions/0036 has the reasons.
 */

import { assert } from '../base/assert.ts';
import { Viewed, wordsBytesMax } from '../base/viewed.ts';
import { apartWord, Block, FIRST_WORD, FLAG, flagsAt, roomFor, valueLengthAt, wordsAt } from './block.ts';
import type { BlocksSnapshot } from './blocks-snapshot.ts';
import { type KeySlot, KeyVersion, UNKNOWN_SLOT, type VersionContent } from './key-version.ts';
import type { VersionRecord } from './version-record.ts';
import { wordsOf, wordsOfRecord, writeRecord, writeVersion } from './version-writer.ts';

/** Where a version stands; 0 means that there is none. */
export type Place = number;

/** Pairs of words in a block, but for one that holds a single version with a huge key. */
const PLACE_BITS = 17;
const PLACE_MASK = (1 << PLACE_BITS) - 1;
const blocksMax = 2 ** (32 - PLACE_BITS);
const blockBytesMax = 8 << PLACE_BITS;
/** A small store gets small blocks. */
const blockBytesMin = 16 * 1024;
/** What a deletion has besides its key: head, lease, two words if it is wide, and padding. */
const deletionHeadBytesMax = 40;

export class Blocks {
  /** Snapshots in use. */
  readonly snapshots = new Set<BlocksSnapshot>();
  /** By number; undefined while a number is unused. */
  readonly #blocks: (Block | undefined)[] = [];
  readonly #unused: number[] = [];
  /** Numbers of blocks that are mostly freed. */
  readonly #sparse = new Set<number>();
  /** The one that is written to. */
  #open = -1;
  #bytes = 0;
  readonly #joined = new Viewed(Buffer.alloc(wordsBytesMax));
  readonly #blockBytesMin: number;
  /** Memory given up so far, blocks and large values. It is free once V8 has collected it, and nobody reads it any more. */
  givenUpBytes = 0;
  /** A block may have so many freed bytes more than used ones. Tests lower it. */
  slackBytes = blockBytesMin / 2;

  /** `isLarge`: the first block already has the full size. */
  constructor(isLarge = false) {
    this.#blockBytesMin = isLarge ? blockBytesMax : blockBytesMin;
  }

  /** Memory of all blocks, without large values. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Memory that places can still name, but for a part that versions on the move and writes under way need. */
  get roomBytes(): number {
    return (blocksMax * 0.875 - this.#blocks.length + this.#unused.length) * blockBytesMax;
  }

  at(place: Place): KeyVersion {
    return new KeyVersion(this.blockAt(place), wordOf(place));
  }

  blockAt(place: Place): Block {
    return this.#blocks[place >>> PLACE_BITS] as Block;
  }

  /** All blocks by number as they are now. */
  all(): readonly (Block | undefined)[] {
    return this.#blocks.slice();
  }

  add(slot: KeySlot, content: VersionContent): Place {
    const number = this.#roomFor(wordsOf(content));
    return placeOf(number, writeVersion(this.#blocks[number] as Block, slot, content, this.#joined));
  }

  /** The same for a record of an image, whose slot is not known yet. */
  addRecord(record: VersionRecord): Place {
    const number = this.#roomFor(wordsOfRecord(record));
    return placeOf(number, writeRecord(this.#blocks[number] as Block, UNKNOWN_SLOT, record));
  }

  /** Takes a block in, written or not. Returns its number. */
  adopt(block: Block): number {
    const number = this.#unused.pop() ?? this.#blocks.length;
    assert(number < blocksMax, 'S5: a member holds at most 32 GiB of keys and small values');
    this.#blocks[number] = block;
    this.#bytes += block.bytes.length;
    return number;
  }

  /** Frees a version, which its readers may still hold. */
  free(place: Place): void {
    const number = place >>> PLACE_BITS;
    const block = this.#blocks[number] as Block;
    const at = wordOf(place);
    const flags = flagsAt(block.words, at);
    const largeBytes = (flags & FLAG.apart) === 0 ? 0 : valueLengthAt(block.words, at);
    const size = wordsAt(block, at) * 4 + largeBytes;
    assert((flags & FLAG.freed) === 0, 'K6: a version is freed once');
    for (const snapshot of this.snapshots) snapshot.freed(block, at);
    block.words[at + 2] = (((flags | FLAG.freed) << 24) | ((block.words[at + 2] as number) & 0xff_ffff)) >>> 0;
    block.usedBytes -= size;
    block.freedBytes += size;
    this.givenUpBytes += largeBytes;
    if (block.usedBytes === 0 || block.freedBytes > block.usedBytes + this.slackBytes) this.#sparse.add(number);
  }

  /** A block that is mostly freed, if there is one. The caller moves its versions and drops it. */
  sparse(): number | undefined {
    const [number] = this.#sparse;
    if (number === this.#open) this.#open = -1;
    return number;
  }

  /** The versions in use of a block, in the order in which they were written. */
  *placesIn(number: number): Generator<Place> {
    const block = this.#blocks[number] as Block;
    for (let at = FIRST_WORD; at < block.end; at += wordsAt(block, at))
      if (flagsAt(block.words, at) < FLAG.freed) yield placeOf(number, at);
  }

  /** Copies a version to the open block, and frees it where it stands. */
  move(place: Place): Place {
    const from = this.blockAt(place);
    const start = wordOf(place);
    const size = wordsAt(from, start);
    const number = this.#roomFor(size);
    const to = this.#blocks[number] as Block;
    const at = to.end;
    to.words.set(from.words.subarray(start, start + size), at);
    to.end += size;
    to.usedBytes += size * 4;
    const flags = flagsAt(from.words, start);
    if ((flags & FLAG.apart) !== 0) {
      const word = apartWord(flags);
      const value = from.apart[from.words[start + word] as number] as Buffer;
      to.words[at + word] = to.apart.length;
      to.apart.push(value);
      to.usedBytes += value.length;
      this.givenUpBytes -= value.length;
    }
    this.free(place);
    return placeOf(number, at);
  }

  /** Gives up a block whose versions are all freed. Readers may keep it. */
  drop(number: number): void {
    const block = this.#blocks[number] as Block;
    assert(block.usedBytes === 0 && number !== this.#open, 'K6: only an empty block goes');
    this.#bytes -= block.bytes.length;
    this.givenUpBytes += block.bytes.length;
    this.#blocks[number] = undefined;
    this.#unused.push(number);
    this.#sparse.delete(number);
  }

  /** Number of a block with room for so many words at its end. */
  #roomFor(words: number): number {
    // An index below 0 would make V8 give up on this access for good.
    const open = this.#open < 0 ? undefined : this.#blocks[this.#open];
    if (open !== undefined && open.end + words <= open.words.length) return this.#open;
    const bytes = Math.min(blockBytesMax, Math.max(this.#blockBytesMin, 2 ** Math.floor(Math.log2(this.#bytes + 1))));
    // A large one gets a block of its own, so that none is left with hardly anything in it.
    const isAlone = words * 4 > bytes / 4;
    const block = new Block(roomFor(isAlone ? (FIRST_WORD + words) * 4 : bytes));
    const number = this.adopt(block);
    if (!isAlone) this.#open = number;
    return number;
  }
}

/** The most of `roomBytes` that the deletion of a key takes. A block is closed when it is three quarters full, at the earliest. */
export function deletionBytes(keyLength: number): number {
  const bytes = deletionHeadBytesMax + keyLength;
  return bytes > blockBytesMax / 4 ? blockBytesMax : bytes + (bytes >>> 1);
}

/** First word of a version in its block. */
export function wordOf(place: Place): number {
  return (place & PLACE_MASK) << 1;
}

export function placeOf(number: number, at: number): Place {
  return ((number << PLACE_BITS) | (at >>> 1)) >>> 0;
}

export function numberOf(place: Place): number {
  return place >>> PLACE_BITS;
}
