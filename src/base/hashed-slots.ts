/**
 * Finds the slot of a key at once, whatever their number: open addressing over typed arrays, four bytes a cell. `sorted-slots.ts` has their
 * order. A cell holds a slot and four bits of its key's hash, so a look-up usually compares one key. The cells are cut into parts that grow
 * and split one by one (extendible hashing), as growing them all would take long.
 */
import { assert } from './assert.ts';
import { stateMemory } from './bytes.ts';
import { Int32Column } from './columns.ts';
import { IntPieces } from './int-pieces.ts';
import { hashKey } from './key-hash.ts';

/** The upper half of a hash chooses the part, its lowest bits the cell. */
const PART_SHIFT = 16;
const partsMax = 2 ** (32 - PART_SHIFT);
const cellsMin = 8;
/** A part of so many splits instead of growing. */
const cellsMax = 2_048;
const cellsPerPage = 1_024;
/** The bits of a cell that hold the slot, counted from 1; the others are of the hash. 0 is an empty cell. */
const SLOT_MASK = 0x0fff_ffff;
/** Slots of a part when their number is known ahead: few parts then get so many more that they split. */
const reservedSlots = 1_440;
const partsPerStep = 16;
/** Slots are below this. */
export const slotsMax = SLOT_MASK;

interface Part {
  readonly cells: Int32Array;
  size: number;
  /** It stands at every so many places of the directory. */
  stride: number;
}

export interface ComparedKeys {
  hasKey(slot: number, key: Uint8Array): boolean;
}

export class HashedSlots {
  readonly #keys: ComparedKeys;
  #directory = [newPart(cellsMin, 1)];
  /** By slot, so that moving a cell reads no key. */
  readonly #hashes = new Int32Column();
  /** For parts of the full size. None is given back, so all are cleared. */
  readonly #pieces = new IntPieces(cellsMax);
  /** Takes cells that are only read to have them in the processor's cache. */
  readonly #ahead = new Int32Array(1);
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
  add(slot: number, hash: number): void {
    assert(slot < slotsMax, 'S5: a member holds fewer than 2^28 keys');
    this.#hashes.set(slot, hash);
    const part = this.#partOf(hash);
    put(part, hash, slot);
    if (part.size * 4 > part.cells.length * 3) this.#replace(part, (hash >>> PART_SHIFT) % part.stride);
  }

  /** The same for the first `count` of these. */
  addAll(slots: Int32Array, hashes: Int32Array, count: number): void {
    for (let i = 0; i < count; i++) this.#fetch(hashes[i] as number);
    for (let i = 0; i < count; i++) this.add(slots[i] as number, hashes[i] as number);
  }

  /** Gives an empty table the parts for so many slots, in steps. It stays empty until the last one. */
  *reserving(count: number): Generator<void, void> {
    let stride = 1;
    while (stride * reservedSlots < count && stride < partsMax) stride *= 2;
    if (stride === 1) return;
    const directory: Part[] = [];
    while (directory.length < stride) {
      const cells = this.#pieces.take();
      // The system gives a page at its first use: here, and not for hundreds of them in one `addAll`.
      for (let at = 0; at < cellsMax; at += cellsPerPage) cells[at] = 0;
      if (directory.push({ cells, size: 0, stride }) % partsPerStep === 0) yield;
    }
    this.#directory = directory;
  }

  /** Nothing depends on this read, so the processor waits for those of many hashes at once. */
  #fetch(hash: number): void {
    const { cells } = this.#partOf(hash);
    this.#ahead[0] = cells[hash & (cells.length - 1)] as number;
  }

  /** Removes a slot that is there. Moves later cells back instead of leaving a mark, so that churn never slows a search down. */
  delete(slot: number): void {
    const hash = this.#hashes.get(slot);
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
    return hashKey(key, 0, key.length, this.#seed);
  }

  /** The same for a key among other bytes, with a view of them. */
  hashIn(bytes: Uint8Array, start: number, length: number, view: DataView): number {
    return hashKey(bytes, start, length, this.#seed, view);
  }
}

function newPart(cellCount: number, stride: number): Part {
  return { cells: new Int32Array(stateMemory(4 * cellCount)), size: 0, stride };
}

function tagOf(hash: number): number {
  return (hash << 16) & ~SLOT_MASK;
}

function put(part: Part, hash: number, slot: number): void {
  const { cells } = part;
  part.size += 1;
  const mask = cells.length - 1;
  let at = hash & mask;
  while (cells[at] !== 0) at = (at + 1) & mask;
  cells[at] = tagOf(hash) | (slot + 1);
}
