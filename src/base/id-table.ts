/**
 * Maps each int64 to a slot: a small, dense whole number, reused after the id is removed. Uses open addressing over typed arrays (cells
 * hold slots, a column holds ids by slot), so a million ids cost some 17 bytes each and no work for the garbage collector. A cell also
 * holds four bits of its id's hash, so a look-up usually reads one cell and one id: among a million ids each further memory access costs as
 * much as all the rest. Removal moves later cells back instead of leaving tombstones, so churn never slows it down. It grows beside its
 * work, as to move a million ids at once stops a member for long. An id is a bigint at the API or two int32 halves; never a double.
 */

import { assert } from './assert.ts';
import { Int32Column } from './columns.ts';
import { highOf, int64From, lowOf } from './halves.ts';

/** The slot returned for a missing id. */
export const NO_SLOT = -1;

/** For ids that clients cannot choose. */
const DEFAULT_SEED = 0x297a2d39;

/** The bits of a cell that hold the slot, counted from 1; the others are the highest bits of the hash. */
const SLOT_MASK = 0x0fff_ffff;

/** Up to so many cells the table grows at once. */
const cellsAtOnceMax = 4_096;
/** Ids that enter the larger cells with each new id. */
const copiesPerAdd = 8;
const cellsPerPage = 1_024;

export class IdTable {
  /** By hash: slot and hash, see `SLOT_MASK`; 0 is an empty cell. Little more than half of the cells are taken. */
  #cells = new Int32Array(16);
  /** While it grows: the cells that will replace these. They hold the ids of the slots below `#copied`, which is 0 at other times. */
  #larger = this.#cells;
  #copied = 0;
  /** Cells of them that have got their memory. */
  #touched = 0;
  /** The halves of each slot's id side by side, high before low; in a free slot, the next free one for the low half. */
  readonly #pairs = new Int32Column();
  #slotCount = 0;
  #free = NO_SLOT;
  #size = 0;
  /** Takes cells that are only read to have them in the processor's cache. */
  readonly #ahead = new Int32Array(1);
  readonly #seed: number;

  /** `seed`: a uint32 unknown to clients that choose ids; with it they could put all ids into one run of cells. */
  constructor(seed = DEFAULT_SEED) {
    this.#seed = seed;
  }

  /** Ids in the table. */
  get size(): number {
    return this.#size;
  }

  /** Slots ever given out: every slot is below this. */
  get slotCount(): number {
    return this.#slotCount;
  }

  /** The slot of `id`, an int64, or `NO_SLOT`. */
  find(id: bigint): number {
    return this.findHalves(highOf(id), lowOf(id));
  }

  findHalves(hi: number, lo: number): number {
    const found = this.#cells[this.#cellOf(hi, lo, hashOf(hi, lo, this.#seed))] as number;
    return (found & SLOT_MASK) - 1;
  }

  /** Adds a missing int64. Returns its slot. */
  add(id: bigint): number {
    return this.addHalves(highOf(id), lowOf(id));
  }

  addHalves(hi: number, lo: number): number {
    this.#makeRoom();
    const hash = hashOf(hi, lo, this.#seed);
    const cell = this.#cellOf(hi, lo, hash);
    assert(this.#cells[cell] === 0, 'id-table: an id is added once');
    const slot = this.#takeSlot();
    this.#put(cell, hash, slot, hi, lo);
    return slot;
  }

  /**
   * Adds an id in a given slot, at or above `slotCount`, to copy another table. Skipped slots are free. Returns false and changes nothing
   * if the id exists.
   */
  restoreHalves(slot: number, hi: number, lo: number): boolean {
    assert(slot >= this.#slotCount, 'id-table: slots are restored in ascending order');
    this.#makeRoom();
    const hash = hashOf(hi, lo, this.#seed);
    const cell = this.#cellOf(hi, lo, hash);
    if (this.#cells[cell] !== 0) return false;
    for (; this.#slotCount < slot; this.#slotCount++) {
      this.#pairs.set(2 * this.#slotCount + 1, this.#free);
      this.#free = this.#slotCount;
    }
    this.#slotCount++;
    this.#put(cell, hash, slot, hi, lo);
    return true;
  }

  /** Removes the id in `slot`, which is taken; the slot may be given out again. */
  remove(slot: number): void {
    this.#removeFrom(this.#cells, slot);
    if (slot < this.#copied) this.#removeFrom(this.#larger, slot);
    this.#pairs.set(2 * slot + 1, this.#free);
    this.#free = slot;
    this.#size--;
  }

  #removeFrom(cells: Int32Array, slot: number): void {
    const mask = cells.length - 1;
    const hash = this.#hashAt(slot);
    const taken = cellFor(hash, slot);
    let hole = hash & mask;
    while (cells[hole] !== taken) {
      assert(cells[hole] !== 0, 'id-table: only a taken slot is removed');
      hole = (hole + 1) & mask;
    }
    // Move back every later cell of the run whose home does not lie between the hole and the cell.
    for (let cell = (hole + 1) & mask; cells[cell] !== 0; cell = (cell + 1) & mask) {
      const home = this.#hashAt(((cells[cell] as number) & SLOT_MASK) - 1) & mask;
      if (((cell - home) & mask) < ((cell - hole) & mask)) continue;
      cells[hole] = cells[cell] as number;
      hole = cell;
    }
    cells[hole] = 0;
  }

  /** The id in a taken slot. */
  idAt(slot: number): bigint {
    return int64From(this.hiAt(slot), this.loAt(slot));
  }

  hiAt(slot: number): number {
    return this.#pairs.get(2 * slot);
  }

  loAt(slot: number): number {
    return this.#pairs.get(2 * slot + 1);
  }

  #takeSlot(): number {
    if (this.#free !== NO_SLOT) {
      const slot = this.#free;
      this.#free = this.#pairs.get(2 * slot + 1);
      return slot;
    }
    return this.#slotCount++;
  }

  /** The cell of an id with this hash, or the empty one where it belongs. */
  #cellOf(hi: number, lo: number, hash: number): number {
    const mask = this.#cells.length - 1;
    for (let at = hash & mask; ; at = (at + 1) & mask) {
      const cell = this.#cells[at] as number;
      if (cell === 0) return at;
      if (((cell ^ hash) & ~SLOT_MASK) !== 0) continue;
      const slot = (cell & SLOT_MASK) - 1;
      if (this.#pairs.get(2 * slot + 1) === lo && this.#pairs.get(2 * slot) === hi) return at;
    }
  }

  #put(cell: number, hash: number, slot: number, hi: number, lo: number): void {
    this.#cells[cell] = cellFor(hash, slot);
    this.#pairs.set(2 * slot, hi);
    this.#pairs.set(2 * slot + 1, lo);
    if (slot < this.#copied) enter(this.#larger, hash, slot);
    this.#size++;
  }

  #makeRoom(): void {
    if (this.#larger !== this.#cells) {
      if (this.#touched < this.#larger.length) this.#touchPage();
      else this.#copySome();
    } else if ((this.#size + 1) * 2 > this.#cells.length) {
      this.#larger = new Int32Array(this.#cells.length * 2);
      this.#touched = 0;
      if (this.#cells.length <= cellsAtOnceMax) this.#copyCells();
    }
  }

  /** The system gives a page at its first use. Copied ids would land on all pages within one turn, which would pay for them all. */
  #touchPage(): void {
    this.#larger[this.#touched] = 0;
    this.#touched += cellsPerPage;
  }

  #copyCells(): void {
    for (const cell of this.#cells) {
      const slot = (cell & SLOT_MASK) - 1;
      if (slot !== NO_SLOT) enter(this.#larger, this.#hashAt(slot), slot);
    }
    this.#cells = this.#larger;
  }

  /** Goes by slots, whose ids lie side by side. A restored table may have far more slots than ids; steps are as much longer. */
  #copySome(): void {
    const slotsPerId = Math.ceil((2 * this.#slotCount) / this.#cells.length - 0.5);
    const isFull = this.#size * 4 >= this.#cells.length * 3;
    const end = isFull ? this.#slotCount : Math.min(this.#slotCount, this.#copied + copiesPerAdd * slotsPerId);
    for (let slot = this.#copied; slot < end; slot++) this.#fetch(this.#larger, this.#hashAt(slot));
    for (let slot = this.#copied; slot < end; slot++) {
      const isTaken = this.#free === NO_SLOT || this.findHalves(this.hiAt(slot), this.loAt(slot)) === slot;
      if (isTaken) enter(this.#larger, this.#hashAt(slot), slot);
    }
    this.#copied = end < this.#slotCount ? end : 0;
    if (this.#copied === 0) this.#cells = this.#larger;
  }

  /** Nothing depends on this read, so the processor waits for those of many hashes at once. */
  #fetch(cells: Int32Array, hash: number): void {
    this.#ahead[0] = cells[hash & (cells.length - 1)] as number;
  }

  #hashAt(slot: number): number {
    return hashOf(this.#pairs.get(2 * slot), this.#pairs.get(2 * slot + 1), this.#seed);
  }
}

/** Puts a slot into the first empty cell from its hash on. */
function enter(cells: Int32Array, hash: number, slot: number): void {
  const mask = cells.length - 1;
  let at = hash & mask;
  while (cells[at] !== 0) at = (at + 1) & mask;
  cells[at] = cellFor(hash, slot);
}

/** A cell's value. Slots beyond its range would need 2^28 ids, more than fit in memory. */
function cellFor(hash: number, slot: number): number {
  assert(slot < SLOT_MASK, 'id-table: slots fit in a cell');
  return (hash & ~SLOT_MASK) | (slot + 1);
}

/** Both halves reach every low bit: consecutive ids, and ids that differ only above bit 32, spread equally well. */
export function hashOf(hi: number, lo: number, seed: number): number {
  let hash = Math.imul(lo ^ seed, 0x2c1b3c6d);
  hash = Math.imul(hash ^ (hash >>> 16) ^ hi, seed | 1);
  hash = Math.imul(hash ^ (hash >>> 15), 0x9e3779b1);
  return hash ^ (hash >>> 16);
}
