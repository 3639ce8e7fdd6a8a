/**
 * A hash table from keys to *slots*, the row numbers under which `KeyTable` stores the keys (see `KeyMatcher`). It uses
 * open addressing with linear probing over typed arrays. A 4-byte cell holds a slot and four bits of the key's hash,
 * its *tag*, so a lookup usually compares only one key.
 *
 * Rehashing millions of keys at once would stall the member. So the table consists of small *segments*, and a
 * *directory* maps some bits of the hash to a segment (extendible hashing). A segment that fills up doubles its cells,
 * or at `cellsMax` splits in two. For example, the directory [A, B] becomes [A, B, C, B] when A splits into A and C.
 * Invariants: S5 (growth stops before space runs out).
 */

import { assert } from '../assert.ts';
import { allocStateMemory, readInt32LE } from '../bytes.ts';
import { itemsPerStep, itemsPerWorkUnit, visitInSteps } from '../load-steps.ts';
import { Int32Column } from './columns.ts';
import { Int32ArrayPool } from './int32-array-pool.ts';

/** Bits 31 to 16 of a hash select the segment, bits 15 to 12 are the tag, and bits 10 to 0 select the cell. */
const SEGMENT_SHIFT = 16;
const segmentsMax = 2 ** (32 - SEGMENT_SHIFT);
const cellsMin = 8;
/** A segment with this many cells splits instead of growing, as long as the hash has a segment bit left for that. */
const cellsMax = 2_048;
const cellsPerPage = 1_024;
/** These bits of a cell hold the slot plus 1. The other bits come from the hash. An empty cell is 0. */
const SLOT_MASK = 0x0fff_ffff;
/** Planned entries per segment in `reserve`. It is low enough that few segments need to split. */
const reservedSlots = 1_440;
const segmentsPerStep = 16;
const workUnitsPerStep = itemsPerStep / itemsPerWorkUnit;
/** Exclusive upper bound of slot numbers. */
export const slotsMax = SLOT_MASK;

interface Segment {
  readonly cells: Int32Array;
  size: number;
  /** Distance between the directory entries that point to this segment: in [A, B, C, B], 2 for B and 4 for A. */
  stride: number;
}

export interface KeyMatcher {
  hasKey(slot: number, key: Uint8Array): boolean;
}

export class SlotHashTable {
  readonly #keys: KeyMatcher;
  /** Maps the upper bits of a hash to a segment. Several entries may point to the same one. */
  #directory = [newSegment(cellsMin, 1)];
  /** The hash of each slot's key, so that rehashing does not read keys. */
  readonly #hashes = new Int32Column();
  /** Memory for full-size segments. Nothing is released to the pool, so its arrays are always zeroed. */
  readonly #pool = new Int32ArrayPool(cellsMax);
  readonly #seed: number;

  /** `seed` is a uint32 that must be secret from clients, which could otherwise choose colliding keys. */
  constructor(keys: KeyMatcher, seed: number) {
    this.#keys = keys;
    this.#seed = seed;
  }

  /** Returns the key's slot, or -1 if not found. */
  find(key: Uint8Array, hash = this.hash(key)): number {
    const { cells } = this.#segmentFor(hash);
    const mask = cells.length - 1;
    const tag = hashTag(hash);
    for (let at = hash & mask; ; at = (at + 1) & mask) {
      const cell = cells[at] as number;
      if (cell === 0) return -1;
      const slot = (cell & SLOT_MASK) - 1;
      if ((cell & ~SLOT_MASK) === tag && this.#hashes.get(slot) === hash && this.#keys.hasKey(slot, key)) return slot;
    }
  }

  /** Adds a slot. Its key must not be in the table. */
  add(slot: number, hash: number): void {
    assert(slot < slotsMax, 'S5: a member must hold fewer than 2^28 keys');
    this.#hashes.set(slot, hash);
    const segment = this.#segmentFor(hash);
    put(segment, hash, slot);
    const isFull = segment.size * 4 > segment.cells.length * 3;
    if (isFull) this.#grow(segment, hash);
  }

  /**
   * Loading a stored state calls this for each key, and then `finishRestore`. It only notes the hash of the key in
   * `bytes[start, start + length)`. `view` covers the same memory as `bytes`.
   */
  restore(slot: number, bytes: Uint8Array, start: number, length: number, view: DataView): void {
    this.#hashes.set(slot, hashKey(bytes, start, length, this.#seed, view));
  }

  /** Adds the restored slots, which are those below `count`, to an empty table. Yields the cost of each step. */
  *finishRestore(count: number): Generator<number, void> {
    yield* this.reserve(count);
    yield* visitInSteps(0, count, (from, to) => {
      for (let slot = from; slot < to; slot++) this.add(slot, this.#hashes.get(slot));
    });
  }

  /**
   * Preallocates an empty table for `count` slots. Yields the cost of each step. Nothing may be added until it
   * finishes.
   */
  *reserve(count: number): Generator<number, void> {
    let segmentCount = 1;
    while (segmentCount * reservedSlots < count && segmentCount < segmentsMax) segmentCount *= 2;
    if (segmentCount === 1) return;
    const directory: Segment[] = [];
    while (directory.length < segmentCount) {
      const cells = this.#pool.acquire();
      // Touch each page now, so that one step of filling the table does not take hundreds of page faults.
      for (let at = 0; at < cellsMax; at += cellsPerPage) cells[at] = 0;
      directory.push({ cells, size: 0, stride: segmentCount });
      if (directory.length % segmentsPerStep === 0) yield workUnitsPerStep;
    }
    this.#directory = directory;
  }

  /** Removes a used slot. Shifts later cells back instead of leaving a tombstone, so churn does not slow lookups. */
  delete(slot: number): void {
    const hash = this.#hashes.get(slot);
    const segment = this.#segmentFor(hash);
    const { cells } = segment;
    const mask = cells.length - 1;
    let hole = hash & mask;
    while (((cells[hole] as number) & SLOT_MASK) !== slot + 1) hole = (hole + 1) & mask;
    for (let at = (hole + 1) & mask; cells[at] !== 0; at = (at + 1) & mask) {
      const home = this.#hashAt(cells[at] as number) & mask;
      // A cell may fill the hole unless its probe sequence starts after the hole.
      if (((at - home) & mask) < ((at - hole) & mask)) continue;
      cells[hole] = cells[at] as number;
      hole = at;
    }
    cells[hole] = 0;
    segment.size -= 1;
  }

  #segmentFor(hash: number): Segment {
    return this.#directory[(hash >>> SEGMENT_SHIFT) & (this.#directory.length - 1)] as Segment;
  }

  /** Doubles or splits the full segment that `hash` selects. */
  #grow(segment: Segment, hash: number): void {
    const { cells, stride } = segment;
    const firstIndex = (hash >>> SEGMENT_SHIFT) % stride;
    const hasSegmentBitLeft = stride < segmentsMax;
    if (cells.length >= cellsMax && hasSegmentBitLeft) {
      this.#split(segment, firstIndex);
    } else {
      this.#addToDirectory(newSegment(2 * cells.length, stride), firstIndex);
      this.#reinsert(cells);
    }
  }

  /** Gives every second directory entry of the segment to a new one. */
  #split(segment: Segment, firstIndex: number): void {
    const oldStride = segment.stride;
    if (oldStride === this.#directory.length) this.#directory = this.#directory.concat(this.#directory);
    // The segment is reused, because discarded memory from `allocStateMemory` triggers no garbage collection.
    const oldCells = segment.cells.slice();
    segment.cells.fill(0);
    segment.size = 0;
    segment.stride = 2 * oldStride;
    this.#addToDirectory({ cells: this.#pool.acquire(), size: 0, stride: segment.stride }, firstIndex + oldStride);
    this.#reinsert(oldCells);
  }

  #reinsert(cells: Int32Array): void {
    for (let at = 0; at < cells.length; at++) {
      const cell = cells[at] as number;
      if (cell === 0) continue;
      const hash = this.#hashAt(cell);
      put(this.#segmentFor(hash), hash, (cell & SLOT_MASK) - 1);
    }
  }

  #addToDirectory(segment: Segment, first: number): void {
    for (let at = first; at < this.#directory.length; at += segment.stride) this.#directory[at] = segment;
  }

  #hashAt(cell: number): number {
    return this.#hashes.get((cell & SLOT_MASK) - 1);
  }

  hash(key: Uint8Array): number {
    return hashKey(key, 0, key.length, this.#seed);
  }
}

function newSegment(cellCount: number, stride: number): Segment {
  return { cells: new Int32Array(allocStateMemory(4 * cellCount)), size: 0, stride };
}

/** Moves bits 12 to 15 of the hash, which normally select neither the segment nor the cell, to the top of a cell. */
function hashTag(hash: number): number {
  return (hash << 16) & ~SLOT_MASK;
}

function put(segment: Segment, hash: number, slot: number): void {
  const { cells } = segment;
  segment.size += 1;
  const mask = cells.length - 1;
  let at = hash & mask;
  while (cells[at] !== 0) at = (at + 1) & mask;
  cells[at] = hashTag(hash) | (slot + 1);
}

/**
 * HalfSipHash-1-3, which is fast for short keys and resists collision attacks while the seed is secret. Passing a
 * `view` of the same memory makes it faster. The results are never stored, and each member has its own seed.
 */
function hashKey(key: Uint8Array, start: number, length: number, seed: number, view?: DataView): number {
  const words = length >>> 2;
  let a = seed | 0;
  let b = ~seed;
  let c = 0x6c796765 ^ a;
  let d = 0x74656462 ^ b;
  // One round for each whole word, one for the last word, and three to finalize.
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
