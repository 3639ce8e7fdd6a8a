/**
 * The allocator for key versions, which it appends to off-heap buffers called blocks (see `block.ts`). A version is identified by a uint32
 * address made of a block number and an offset. Versions are freed individually, but memory is reclaimed by block: when most of a block is
 * free, its remaining versions move to another (docs/decisions/0036).
 * Invariants (docs/internals/invariants.md): K6 (exact reads at retained revisions), S5 (growth stops before space runs out).
 */

import { assert } from '../../../base/assert.ts';
import { BufferView, wordCopyBytesMax } from '../../../base/binary/buffer-view.ts';
import type { VersionRecord } from '../../schema/version-record.ts';
import { allocBlockMemory, Block, FIRST_WORD, FLAG, flagsAt, largeValueWord, valueLengthAt, wordsAt } from './block.ts';
import type { BlocksSnapshot } from './blocks-snapshot.ts';
import { type KeySlot, KeyVersion, UNKNOWN_SLOT, type VersionContent } from './key-version.ts';
import { contentWords, recordWords, writeRecord, writeVersion } from './version-writer.ts';

/** 0 means "no version". */
export type VersionAddress = number;

/** An offset counts pairs of words. This limits the size of a block, unless it holds a single version with a huge key. */
const OFFSET_BITS = 17;
const OFFSET_MASK = (1 << OFFSET_BITS) - 1;
const blocksMax = 2 ** (32 - OFFSET_BITS);
const blockBytesMax = 8 << OFFSET_BITS;
/** A small store gets small blocks. */
const blockBytesMin = 16 * 1024;
/** Size of a tombstone without its key: header, lease, two optional words for large field values, and padding. */
const tombstoneHeaderBytesMax = 40;

export class Blocks {
  readonly snapshots = new Set<BlocksSnapshot>();
  /** Indexed by block number. Unused numbers are undefined. */
  readonly #blocks: (Block | undefined)[] = [];
  readonly #freeNumbers: number[] = [];
  /** Numbers of blocks that are mostly freed. */
  readonly #sparse = new Set<number>();
  /** Number of the block being appended to, or -1. */
  #openNumber = -1;
  #bytes = 0;
  readonly #scratch = new BufferView(Buffer.alloc(wordCopyBytesMax));
  readonly #blockBytesMin: number;
  /** Total bytes of blocks and large values released so far. V8 frees them once no reader holds them. */
  releasedBytes = 0;
  /** A block is sparse once its freed bytes exceed its used bytes by more than this. Tests lower it. */
  slackBytes = blockBytesMin / 2;

  /** If `isLarge` is set, even the first block has the maximum size. */
  constructor(isLarge = false) {
    this.#blockBytesMin = isLarge ? blockBytesMax : blockBytesMin;
  }

  /** Memory of all blocks, without large values. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Remaining address space, minus a reserve for defragmentation and in-flight writes. */
  get availableBytes(): number {
    return (blocksMax * 0.875 - this.#blocks.length + this.#freeNumbers.length) * blockBytesMax;
  }

  at(address: VersionAddress): KeyVersion {
    return new KeyVersion(this.blockAt(address), wordOffset(address));
  }

  blockAt(address: VersionAddress): Block {
    return this.#blocks[address >>> OFFSET_BITS] as Block;
  }

  all(): readonly (Block | undefined)[] {
    return this.#blocks.slice();
  }

  add(slot: KeySlot, content: VersionContent): VersionAddress {
    const number = this.#blockWithSpace(contentWords(content));
    return makeAddress(number, writeVersion(this.#blocks[number] as Block, slot, content, this.#scratch));
  }

  /**
   * Adds a version from a backend record. `KeyLoader` (`state/load/key-loader.ts`) later fills in its slot (its key's index in `KeyTable`,
   * `key-table.ts`).
   */
  addRecord(record: VersionRecord): VersionAddress {
    const number = this.#blockWithSpace(recordWords(record));
    return makeAddress(number, writeRecord(this.#blocks[number] as Block, UNKNOWN_SLOT, record));
  }

  /** Registers a block, which may already contain versions, and returns its number. */
  adopt(block: Block): number {
    const number = this.#freeNumbers.pop() ?? this.#blocks.length;
    assert(number < blocksMax, 'S5: a member must hold at most 32 GiB of keys and small values');
    this.#blocks[number] = block;
    this.#bytes += block.bytes.length;
    return number;
  }

  /** Frees a version, which its readers may still hold. */
  free(address: VersionAddress): void {
    const number = address >>> OFFSET_BITS;
    const block = this.#blocks[number] as Block;
    const at = wordOffset(address);
    const flags = flagsAt(block.words, at);
    const largeBytes = (flags & FLAG.largeValue) === 0 ? 0 : valueLengthAt(block.words, at);
    const size = wordsAt(block, at) * 4 + largeBytes;
    assert((flags & FLAG.freed) === 0, 'K6: a version must be freed only once');
    for (const snapshot of this.snapshots) snapshot.onFreed(block, at);
    block.words[at + 2] = (((flags | FLAG.freed) << 24) | ((block.words[at + 2] as number) & 0xff_ffff)) >>> 0;
    block.usedBytes -= size;
    block.freedBytes += size;
    this.releasedBytes += largeBytes;
    if (block.usedBytes === 0 || block.freedBytes > block.usedBytes + this.slackBytes) this.#sparse.add(number);
  }

  /** Returns the number of a mostly free block, if any. The caller must move its versions and drop it. */
  nextSparse(): number | undefined {
    const [number] = this.#sparse;
    if (number === this.#openNumber) this.#openNumber = -1;
    return number;
  }

  /** Yields the addresses of a block's unfreed versions, in write order. */
  *addressesIn(number: number): Generator<VersionAddress> {
    const block = this.#blocks[number] as Block;
    for (let at = FIRST_WORD; at < block.end; at += wordsAt(block, at))
      if (flagsAt(block.words, at) < FLAG.freed) yield makeAddress(number, at);
  }

  /** Copies a version to the open block and frees the original. */
  move(address: VersionAddress): VersionAddress {
    const from = this.blockAt(address);
    const start = wordOffset(address);
    const size = wordsAt(from, start);
    const number = this.#blockWithSpace(size);
    const to = this.#blocks[number] as Block;
    const at = to.end;
    to.words.set(from.words.subarray(start, start + size), at);
    to.end += size;
    to.usedBytes += size * 4;
    const flags = flagsAt(from.words, start);
    if ((flags & FLAG.largeValue) !== 0) {
      const word = largeValueWord(flags);
      const value = from.largeValues[from.words[start + word] as number] as Buffer;
      to.words[at + word] = to.largeValues.length;
      to.largeValues.push(value);
      to.usedBytes += value.length;
      this.releasedBytes -= value.length;
    }
    this.free(address);
    return makeAddress(number, at);
  }

  /** Releases a block whose versions are all freed. Readers may still hold it. */
  drop(number: number): void {
    const block = this.#blocks[number] as Block;
    assert(block.usedBytes === 0 && number !== this.#openNumber, 'K6: a dropped block must be empty and closed');
    this.#bytes -= block.bytes.length;
    this.releasedBytes += block.bytes.length;
    this.#blocks[number] = undefined;
    this.#freeNumbers.push(number);
    this.#sparse.delete(number);
  }

  /** Returns the number of a block with space for `words`, allocating one if needed. */
  #blockWithSpace(words: number): number {
    // A negative index would permanently deoptimize this access.
    const open = this.#openNumber < 0 ? undefined : this.#blocks[this.#openNumber];
    if (open !== undefined && open.end + words <= open.words.length) return this.#openNumber;
    const bytes = Math.min(blockBytesMax, Math.max(this.#blockBytesMin, 2 ** Math.floor(Math.log2(this.#bytes + 1))));
    // A large version gets its own block, so that the open block is not closed while mostly empty.
    const isDedicated = words * 4 > bytes / 4;
    const block = new Block(allocBlockMemory(isDedicated ? (FIRST_WORD + words) * 4 : bytes));
    const number = this.adopt(block);
    if (!isDedicated) this.#openNumber = number;
    return number;
  }
}

/** Returns an upper bound on the address space that a tombstone uses. It allows for blocks being closed when three quarters full. */
export function deletionBytes(keyLength: number): number {
  const bytes = tombstoneHeaderBytesMax + keyLength;
  return bytes > blockBytesMax / 4 ? blockBytesMax : bytes + (bytes >>> 1);
}

/** Returns the word offset of a version in its block. */
export function wordOffset(address: VersionAddress): number {
  return (address & OFFSET_MASK) << 1;
}

export function makeAddress(number: number, at: number): VersionAddress {
  return ((number << OFFSET_BITS) | (at >>> 1)) >>> 0;
}

export function blockNumber(address: VersionAddress): number {
  return address >>> OFFSET_BITS;
}
