/**
 * The allocator for key versions, which it appends to blocks. A version is identified by a uint32 address made of a
 * block number and an offset. Versions are freed individually, but memory is reclaimed by block: when most of a block
 * is free, its remaining versions move to another (docs/internals/node.md#keys-in-memory).
 * Invariants: K6 (exact reads at retained revisions), S5 (growth stops before space runs out).
 */

import { assert } from '../../../../base/assert.ts';
import { BufferView, wordCopyBytesMax } from '../../../../base/binary/buffer-view.ts';
import type { VersionRecord } from '../../records/version-record.ts';
import {
  allocBlockMemory,
  Block,
  FIRST_WORD,
  FLAG,
  flagsAt,
  isFreedAt,
  largeValueWord,
  markFreedAt,
  valueLengthAt,
  wordsAt,
} from './block.ts';
import { BlocksSnapshot } from './blocks-snapshot.ts';
import { type KeySlot, KeyVersion, UNKNOWN_SLOT, type VersionContent } from './key-version.ts';
import { contentWords, recordWords, writeRecord, writeVersion } from './version-writer.ts';

/** 0 means "no version". */
export type VersionAddress = number;

/**
 * An address holds its offset in units of 8 bytes. This limits a block to 1 MiB, unless it holds a single version with
 * a huge key.
 */
const OFFSET_BITS = 17;
const OFFSET_MASK = (1 << OFFSET_BITS) - 1;
const blocksMax = 2 ** (32 - OFFSET_BITS);
/** An eighth of the blocks is reserved for defragmentation and in-flight writes. */
const usableBlocksMax = blocksMax - blocksMax / 8;
export const blockBytesMax = 8 << OFFSET_BITS;
/** A small store gets small blocks. */
const blockBytesMin = 16 * 1024;
/** Size of a tombstone without its key: header, lease, two optional words for large field values, and padding. */
const tombstoneHeaderBytesMax = 40;

export class Blocks {
  /** The open snapshots, which must be told of each freed version. */
  readonly #snapshots = new Set<BlocksSnapshot>();
  /** Indexed by block number. Unused numbers are undefined. */
  readonly #blocks: (Block | undefined)[] = [];
  readonly #freeNumbers: number[] = [];
  /** Numbers of blocks that are mostly freed. */
  readonly #sparse = new Set<number>();
  /** Number of the block being appended to, or -1. */
  #openNumber = -1;
  #allocatedBytes = 0;
  readonly #scratch = new BufferView(Buffer.alloc(wordCopyBytesMax));
  /** Total bytes of blocks and large values released so far. V8 frees them once no reader holds them. */
  releasedBytes = 0;
  /** A block is sparse once its freed bytes exceed its used bytes by more than this. Tests lower it. */
  slackBytes = blockBytesMin / 2;

  /** Memory of all blocks, without large values. */
  get allocatedBytes(): number {
    return this.#allocatedBytes;
  }

  /** Remaining address space, without the reserved blocks. */
  get availableBytes(): number {
    return (usableBlocksMax - this.#blocks.length + this.#freeNumbers.length) * blockBytesMax;
  }

  at(address: VersionAddress): KeyVersion {
    return new KeyVersion(this.blockAt(address), wordOffset(address));
  }

  blockAt(address: VersionAddress): Block {
    return this.#blocks[blockNumberOf(address)] as Block;
  }

  all(): readonly (Block | undefined)[] {
    return this.#blocks.slice();
  }

  /** Returns a view of the current versions. The caller must pass it to `closeSnapshot`. */
  openSnapshot(): BlocksSnapshot {
    const snapshot = new BlocksSnapshot(this.#blocks);
    this.#snapshots.add(snapshot);
    return snapshot;
  }

  closeSnapshot(snapshot: BlocksSnapshot): void {
    this.#snapshots.delete(snapshot);
  }

  add(slot: KeySlot, content: VersionContent): VersionAddress {
    const blockNumber = this.#ensureSpace(contentWords(content));
    return makeAddress(blockNumber, writeVersion(this.#blocks[blockNumber] as Block, slot, content, this.#scratch));
  }

  /** Adds a version from a backend record. `KeyLoader` later fills in its slot. */
  addRecord(record: VersionRecord): VersionAddress {
    const blockNumber = this.#ensureSpace(recordWords(record));
    return makeAddress(blockNumber, writeRecord(this.#blocks[blockNumber] as Block, UNKNOWN_SLOT, record));
  }

  /** Returns the block's number. */
  #register(block: Block): number {
    const blockNumber = this.#freeNumbers.pop() ?? this.#blocks.length;
    assert(blockNumber < blocksMax, 'S5: a member must hold at most 32 GiB of keys and small values');
    this.#blocks[blockNumber] = block;
    this.#allocatedBytes += block.bytes.length;
    return blockNumber;
  }

  /** Frees a version, which its readers may still hold. */
  free(address: VersionAddress): void {
    const block = this.blockAt(address);
    const offset = wordOffset(address);
    const largeBytes = (flagsAt(block.words, offset) & FLAG.largeValue) === 0 ? 0 : valueLengthAt(block.words, offset);
    const size = wordsAt(block, offset) * 4 + largeBytes;
    assert(!isFreedAt(block.words, offset), 'K6: a version must be freed only once');
    for (const snapshot of this.#snapshots) snapshot.onFreed(block, offset);
    markFreedAt(block.words, offset);
    block.usedBytes -= size;
    block.freedBytes += size;
    this.releasedBytes += largeBytes;
    if (block.usedBytes === 0 || block.freedBytes > block.usedBytes + this.slackBytes) {
      this.#sparse.add(blockNumberOf(address));
    }
  }

  /**
   * Closes a mostly free block to new versions, and returns its number, if there is one. The caller must move its
   * versions and drop it.
   */
  closeNextSparse(): number | undefined {
    const [blockNumber] = this.#sparse;
    if (blockNumber === this.#openNumber) this.#openNumber = -1;
    return blockNumber;
  }

  /** Yields the addresses of a block's unfreed versions, in write order. */
  *addressesIn(blockNumber: number): Generator<VersionAddress> {
    const block = this.#blocks[blockNumber] as Block;
    for (let offset = FIRST_WORD; offset < block.end; offset += wordsAt(block, offset)) {
      if (!isFreedAt(block.words, offset)) yield makeAddress(blockNumber, offset);
    }
  }

  /** Copies a version to the open block and frees the original. */
  move(address: VersionAddress): VersionAddress {
    const from = this.blockAt(address);
    const fromOffset = wordOffset(address);
    const size = wordsAt(from, fromOffset);
    const blockNumber = this.#ensureSpace(size);
    const to = this.#blocks[blockNumber] as Block;
    const offset = to.end;
    to.words.set(from.words.subarray(fromOffset, fromOffset + size), offset);
    to.end += size;
    to.usedBytes += size * 4;
    const flags = flagsAt(from.words, fromOffset);
    if ((flags & FLAG.largeValue) !== 0) {
      const word = largeValueWord(flags);
      const value = from.largeValues[from.words[fromOffset + word] as number] as Buffer;
      to.words[offset + word] = to.largeValues.length;
      to.largeValues.push(value);
      to.usedBytes += value.length;
      // `free` counts the value as released, but it has only moved.
      this.releasedBytes -= value.length;
    }
    this.free(address);
    return makeAddress(blockNumber, offset);
  }

  /** Releases a block whose versions are all freed. Readers may still hold it. */
  drop(blockNumber: number): void {
    const block = this.#blocks[blockNumber] as Block;
    assert(block.usedBytes === 0 && blockNumber !== this.#openNumber, 'K6: a dropped block must be empty and closed');
    this.#allocatedBytes -= block.bytes.length;
    this.releasedBytes += block.bytes.length;
    this.#blocks[blockNumber] = undefined;
    this.#freeNumbers.push(blockNumber);
    this.#sparse.delete(blockNumber);
  }

  /** Returns the number of a block with space for `words`, allocating one if needed. */
  #ensureSpace(words: number): number {
    // A negative index would permanently deoptimize this access.
    const open = this.#openNumber < 0 ? undefined : this.#blocks[this.#openNumber];
    if (open !== undefined && open.end + words <= open.words.length) return this.#openNumber;
    // Up to the maximum, a new block is about as large as all others together, so a small store stays small.
    const powerOfTwo = 2 ** Math.floor(Math.log2(this.#allocatedBytes + 1));
    const blockBytes = Math.min(blockBytesMax, Math.max(blockBytesMin, powerOfTwo));
    // A large version gets its own block, so that the open block is not closed while mostly empty.
    const isDedicated = words * 4 > blockBytes / 4;
    const block = new Block(allocBlockMemory(isDedicated ? (FIRST_WORD + words) * 4 : blockBytes));
    const blockNumber = this.#register(block);
    if (!isDedicated) this.#openNumber = blockNumber;
    return blockNumber;
  }
}

/**
 * An upper bound on the address space that a key's tombstone uses. A block may be closed when only three quarters full,
 * which wastes up to a third of the size, and half is added. A very large tombstone takes all addresses of a block.
 */
export function deletionBytes(keyLength: number): number {
  const bytes = tombstoneHeaderBytesMax + keyLength;
  return bytes > blockBytesMax / 4 ? blockBytesMax : bytes + (bytes >>> 1);
}

/** Returns the word offset of a version in its block. */
export function wordOffset(address: VersionAddress): number {
  return (address & OFFSET_MASK) << 1;
}

/** `offset` is in words, like all offsets outside an address. */
export function makeAddress(blockNumber: number, offset: number): VersionAddress {
  return ((blockNumber << OFFSET_BITS) | (offset >>> 1)) >>> 0;
}

export function blockNumberOf(address: VersionAddress): number {
  return address >>> OFFSET_BITS;
}
