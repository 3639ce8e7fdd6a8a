/**
 * Finds the slot of a key at once, whatever their number: open addressing over typed arrays, four bytes a cell. `sorted-slots.ts` has their
 * order. A cell holds a slot and four bits of its key's hash, so a look-up usually compares one key. The cells are cut into parts that grow
 * and split one by one (extendible hashing), as growing them all would take long.
 */
import { assert } from './assert.ts';
import { Int32Column } from './columns.ts';
import { HashGroups } from './hash-groups.ts';
import { cellsMax, isFull, newPart, PART_SHIFT, type Part, PartGroup, put, SLOT_MASK, tagOf } from './hash-parts.ts';
import { IntPieces } from './int-pieces.ts';
import { hashKey } from './key-hash.ts';
import type { Pairs } from './pair-sort.ts';

const partsMax = 2 ** (32 - PART_SHIFT);
const cellsMin = 8;
/** Slots of a part when their number is known ahead: few parts then get so many more that they split. */
const reservedSlots = 1_440;
const slotsPerStep = 512;
const slotsPerSearch = 8;
/** So many parts stay in the processor's second cache. A group has more only if there would be too many groups. */
const groupPartsMin = 32;
const groupsMax = 256;
/** To get a part's memory takes as long as so many searches. */
const searchesPerPart = 16;
/** Slots are below this. */
export const slotsMax = SLOT_MASK;

export interface ComparedKeys {
  hasKey(slot: number, key: Uint8Array): boolean;
}

export class HashedSlots {
  readonly #keys: ComparedKeys;
  #directory = [newPart(cellsMin, 1)];
  /** By slot, so that moving a cell reads no key. */
  readonly #hashes = new Int32Column();
  /** For parts that come of a split. None is given back, so all are cleared. */
  readonly #pieces = new IntPieces(cellsMax);
  /** Takes cells that are only read to have them in the processor's cache. */
  readonly #ahead = new Int32Array(1);
  /** The keys of the last `prefetch`, which are mostly sought in their order. */
  #fetched = { keys: [] as readonly Uint8Array[], hashes: [] as number[], next: 0 };
  readonly #seed: number;

  /** `seed`: a uint32 unknown to clients; with it they could choose keys that all begin their search at one cell. */
  constructor(keys: ComparedKeys, seed: number) {
    this.#keys = keys;
    this.#seed = seed;
  }

  /** The slot of a key; -1 if it is missing. */
  find(key: Uint8Array, hash = this.hashOf(key)): number {
    const { cells } = this.#partOf(hash);
    const mask = cells.length - 1;
    const tag = tagOf(hash);
    for (let at = hash & mask; ; at = (at + 1) & mask) {
      const cell = cells[at] as number;
      if (cell === 0) return -1;
      const slot = (cell & SLOT_MASK) - 1;
      if ((cell & ~SLOT_MASK) === tag && this.#hashes.get(slot) === hash && this.#keys.hasKey(slot, key)) return slot;
    }
  }

  /** Adds a slot whose key is missing. */
  add(key: Uint8Array, slot: number, hash = this.hashOf(key)): void {
    this.#hashes.set(slot, hash);
    this.#add(hash, slot);
  }

  /** Brings the cells of these keys into the processor's cache. Their bytes must not change. */
  prefetch(keys: readonly Uint8Array[]): void {
    const hashes: number[] = [];
    for (const key of keys) hashes.push(hashKey(key, 0, key.length, this.#seed));
    for (const hash of hashes) this.#fetch(hash);
    this.#fetched = { keys, hashes, next: 0 };
  }

  /** Nothing depends on this read, so the processor waits for those of many hashes at once. */
  #fetch(hash: number): void {
    const { cells } = this.#partOf(hash);
    this.#ahead[0] = cells[hash & (cells.length - 1)] as number;
  }

  /** Notes the `hashKey`s of the keys of `count` slots from `first` on, for `addingNoted`. */
  note(first: number, hashes: Int32Array, count: number): void {
    this.#hashes.setAll(first, hashes, count);
  }

  /**
   * Adds the slots below `count`, all noted and of different keys, to an empty table. Overwrites `rooms`, which hold at least so many pairs
   * together. Each step yields its work, in searches of a key.
   */
  *addingNoted(count: number, rooms: readonly Pairs[]): Generator<number, void> {
    let partCount = 1;
    while (partCount * reservedSlots < count && partCount < partsMax) partCount *= 2;
    assert(count <= slotsMax, 'S5: a member holds fewer than 2^28 keys');
    const left =
      partCount === 1
        ? Array.from({ length: count }, (_, slot) => slot)
        : yield* this.#filling(count, partCount, rooms);
    for (const [done, slot] of left.entries()) {
      this.#add(this.#hashes.get(slot), slot);
      if (done % slotsPerStep === 0) yield slotsPerStep / slotsPerSearch;
    }
  }

  /** Makes so many parts. Returns the slots that they have no room for. */
  *#filling(count: number, partCount: number, rooms: readonly Pairs[]): Generator<number, number[]> {
    const groupParts = Math.min(partCount, Math.max(groupPartsMin, partCount / groupsMax));
    const groups = new HashGroups(this.#hashes, PART_SHIFT + Math.log2(groupParts), partCount / groupParts);
    yield* groups.grouping(count, rooms);
    const left: number[] = [];
    this.#directory = [];
    for (let number = 0; number < groups.count; number++) {
      const group = new PartGroup(groupParts);
      for (let part = 0; part < groupParts; part++) {
        group.touch(part);
        yield searchesPerPart;
      }
      for (const { pairs, from, to } of groups.portions(number, slotsPerStep)) {
        group.fill(pairs, from, to, left);
        yield (to - from) / slotsPerSearch;
      }
      this.#directory.push(...group.parts(partCount));
    }
    return left;
  }

  #add(hash: number, slot: number): void {
    assert(slot < slotsMax, 'S5: a member holds fewer than 2^28 keys');
    const part = this.#partOf(hash);
    put(part, hash, slot);
    if (isFull(part)) this.#replace(part, (hash >>> PART_SHIFT) % part.stride);
  }

  /** Removes a key that is there. Moves later cells back instead of leaving a mark, so that churn never slows a search down. */
  delete(key: Uint8Array): void {
    const hash = this.hashOf(key);
    const slot = this.find(key, hash);
    const part = this.#partOf(hash);
    const { cells } = part;
    const mask = cells.length - 1;
    let hole = hash & mask;
    while (((cells[hole] as number) & SLOT_MASK) !== slot + 1) hole = (hole + 1) & mask;
    for (let at = (hole + 1) & mask; cells[at] !== 0; at = (at + 1) & mask) {
      const home = this.#hashAt(cells[at] as number) & mask;
      // A cell may move to the hole unless its search begins after it.
      if (((at - home) & mask) < ((at - hole) & mask)) continue;
      cells[hole] = cells[at] as number;
      hole = at;
    }
    cells[hole] = 0;
    part.size -= 1;
  }

  #partOf(hash: number): Part {
    return this.#directory[(hash >>> PART_SHIFT) & (this.#directory.length - 1)] as Part;
  }

  /** Replaces a full part by a larger one, or by two. `first`: its first place in the directory. */
  #replace(part: Part, first: number): void {
    const { stride } = part;
    let { cells } = part;
    if (cells.length < cellsMax || stride === partsMax) this.#enter(newPart(2 * cells.length, stride), first);
    else {
      if (stride === this.#directory.length) this.#directory = this.#directory.concat(this.#directory);
      // The part stays as one of the two: V8 does not count the memory of those given up, and leaves it for long.
      cells = cells.slice();
      part.cells.fill(0);
      part.size = 0;
      part.stride *= 2;
      this.#enter({ cells: this.#pieces.take(), size: 0, stride: part.stride }, first + stride);
    }
    // As in `#fetch`: the hashes lie far apart.
    for (let at = 0; at < cells.length; at++)
      this.#ahead[0] = this.#hashes.get(Math.max(0, ((cells[at] as number) & SLOT_MASK) - 1));
    for (let at = 0; at < cells.length; at++) {
      const cell = cells[at] as number;
      if (cell === 0) continue;
      const hash = this.#hashAt(cell);
      put(this.#partOf(hash), hash, (cell & SLOT_MASK) - 1);
    }
  }

  #enter(part: Part, first: number): void {
    for (let at = first; at < this.#directory.length; at += part.stride) this.#directory[at] = part;
  }

  #hashAt(cell: number): number {
    return this.#hashes.get((cell & SLOT_MASK) - 1);
  }

  hashOf(key: Uint8Array): number {
    const fetched = this.#fetched;
    const isNext = fetched.next < fetched.keys.length && fetched.keys[fetched.next] === key;
    return isNext ? (fetched.hashes[fetched.next++] as number) : hashKey(key, 0, key.length, this.#seed);
  }
}
