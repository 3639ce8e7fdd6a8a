/**
 * Maps int64 ids, such as those of leases, to *slots*: small numbers with which the caller indexes its own arrays. It
 * keeps the slots dense by reusing those of removed ids. Ids are passed as bigints or as two int32 halves, never as
 * doubles.
 *
 * The table uses open addressing with linear probing over typed arrays, so an id costs about 17 bytes and no garbage
 * collection work. A cell holds a slot and four bits of the id's hash, so a lookup usually reads one cell and one id.
 *
 * Rehashing a million ids at once would stall the member. So when half of the cells are occupied, the table allocates
 * an array of twice the size, and each later insertion does a little of the work:
 *
 * 1. `#touchPage` writes to one memory page of the new array, until all have been written.
 * 2. `#rehashStep` copies the ids of the next few slots. Suppose that it has reached slot 800. If slot 5 is then freed
 *    or reused, that changes both arrays. For slot 900 it changes only the old one, and a later step copies the result.
 * 3. After the last slot, the new array replaces the old one. Until then, lookups use the old one, which is complete.
 */

import { assert } from '../assert.ts';
import { high32, int64From, low32 } from '../binary/int64.ts';
import { Int32Column } from './columns.ts';

/** The slot returned for a missing id. */
export const NO_SLOT = -1;

/** Safe only for ids that clients cannot choose. */
const DEFAULT_SEED = 0x297a2d39;

/** These bits of a cell hold the slot plus 1. The other bits are the highest bits of the hash. */
const SLOT_MASK = 0x0fff_ffff;

/** A table with at most this many cells is rehashed in one step. */
const cellsAtOnceMax = 4_096;
/** Ids rehashed per insertion while the table grows. */
const rehashesPerAdd = 8;
const cellsPerPage = 1_024;

export class IdTable {
  /** See `SLOT_MASK`. An empty cell is 0. */
  #cells = new Int32Array(16);
  /** During growth, the array that will replace `#cells`. At other times it is `#cells` itself. */
  #nextCells = this.#cells;
  /** During growth, `#nextCells` has the ids of the slots below this one. It is 0 at other times. */
  #rehashedSlots = 0;
  /** Number of cells of `#nextCells` whose memory pages have been written once (see `#touchPage`). */
  #touchedCells = 0;
  /** The high and low half of each slot's id. In a free slot, the low half links to the next free slot. */
  readonly #idHalves = new Int32Column();
  #slotCount = 0;
  #freeHead = NO_SLOT;
  #size = 0;
  readonly #seed: number;

  /** `seed` is a uint32 that must be secret from clients, which could otherwise choose colliding ids. */
  constructor(seed = DEFAULT_SEED) {
    this.#seed = seed;
  }

  get size(): number {
    return this.#size;
  }

  /** Exclusive upper bound of all slots allocated so far. */
  get slotCount(): number {
    return this.#slotCount;
  }

  /** The slot of `id`, an int64, or `NO_SLOT`. */
  find(id: bigint): number {
    return this.findHalves(high32(id), low32(id));
  }

  findHalves(hi: number, lo: number): number {
    const found = this.#cells[this.#findCell(hi, lo, hashId(hi, lo, this.#seed))] as number;
    return (found & SLOT_MASK) - 1;
  }

  /** Adds an id that is not in the table, and returns its slot. */
  add(id: bigint): number {
    return this.addHalves(high32(id), low32(id));
  }

  addHalves(hi: number, lo: number): number {
    this.#growIfNeeded();
    const hash = hashId(hi, lo, this.#seed);
    const cell = this.#findCell(hi, lo, hash);
    assert(this.#cells[cell] === 0, 'id-table: an id must be added only once');
    const slot = this.#allocateSlot();
    this.#put(cell, hash, slot, hi, lo);
    return slot;
  }

  /**
   * Adds an id in a given slot, at or above `slotCount`, to copy another table. Skipped slots are free. Returns false
   * and changes nothing if the id exists.
   */
  restoreHalves(slot: number, hi: number, lo: number): boolean {
    assert(slot >= this.#slotCount, 'id-table: slots must be restored in ascending order');
    this.#growIfNeeded();
    const hash = hashId(hi, lo, this.#seed);
    const cell = this.#findCell(hi, lo, hash);
    if (this.#cells[cell] !== 0) return false;
    for (; this.#slotCount < slot; this.#slotCount++) this.#freeSlot(this.#slotCount);
    this.#slotCount++;
    this.#put(cell, hash, slot, hi, lo);
    return true;
  }

  /** Removes the id in an occupied slot and frees the slot. */
  remove(slot: number): void {
    this.#removeFrom(this.#cells, slot);
    if (slot < this.#rehashedSlots) this.#removeFrom(this.#nextCells, slot);
    this.#freeSlot(slot);
    this.#size--;
  }

  #removeFrom(cells: Int32Array, slot: number): void {
    const mask = cells.length - 1;
    const hash = this.#hashAt(slot);
    const target = encodeCell(hash, slot);
    let hole = hash & mask;
    while (cells[hole] !== target) {
      assert(cells[hole] !== 0, 'id-table: a removed slot must be occupied');
      hole = (hole + 1) & mask;
    }
    // Shift later cells back. A cell may fill the hole unless its probe sequence starts after the hole.
    for (let cell = (hole + 1) & mask; cells[cell] !== 0; cell = (cell + 1) & mask) {
      const home = this.#hashAt(((cells[cell] as number) & SLOT_MASK) - 1) & mask;
      if (((cell - home) & mask) < ((cell - hole) & mask)) continue;
      cells[hole] = cells[cell] as number;
      hole = cell;
    }
    cells[hole] = 0;
  }

  /** Returns the id in an occupied slot. */
  idAt(slot: number): bigint {
    return int64From(this.hiAt(slot), this.loAt(slot));
  }

  hiAt(slot: number): number {
    return this.#idHalves.get(2 * slot);
  }

  loAt(slot: number): number {
    return this.#idHalves.get(2 * slot + 1);
  }

  #freeSlot(slot: number): void {
    this.#idHalves.set(2 * slot + 1, this.#freeHead);
    this.#freeHead = slot;
  }

  #allocateSlot(): number {
    if (this.#freeHead !== NO_SLOT) {
      const slot = this.#freeHead;
      this.#freeHead = this.#idHalves.get(2 * slot + 1);
      return slot;
    }
    return this.#slotCount++;
  }

  /** Returns the index of the id's cell, or of the empty cell where it would be inserted. */
  #findCell(hi: number, lo: number, hash: number): number {
    const mask = this.#cells.length - 1;
    for (let at = hash & mask; ; at = (at + 1) & mask) {
      const cell = this.#cells[at] as number;
      if (cell === 0) return at;
      const hasOtherHash = ((cell ^ hash) & ~SLOT_MASK) !== 0;
      if (hasOtherHash) continue;
      const slot = (cell & SLOT_MASK) - 1;
      if (this.#idHalves.get(2 * slot + 1) === lo && this.#idHalves.get(2 * slot) === hi) return at;
    }
  }

  #put(cell: number, hash: number, slot: number, hi: number, lo: number): void {
    this.#cells[cell] = encodeCell(hash, slot);
    this.#idHalves.set(2 * slot, hi);
    this.#idHalves.set(2 * slot + 1, lo);
    if (slot < this.#rehashedSlots) insertCell(this.#nextCells, hash, slot);
    this.#size++;
  }

  #growIfNeeded(): void {
    const isGrowing = this.#nextCells !== this.#cells;
    if (isGrowing) {
      if (this.#touchedCells < this.#nextCells.length) this.#touchPage();
      else this.#rehashStep();
    } else if ((this.#size + 1) * 2 > this.#cells.length) {
      this.#nextCells = new Int32Array(this.#cells.length * 2);
      this.#touchedCells = 0;
      if (this.#cells.length <= cellsAtOnceMax) this.#rehashAll();
    }
  }

  /**
   * The first write to each page of a new array causes a page fault. Rehashing writes to random cells and would take
   * them all in a burst, so each insertion touches one page before rehashing starts.
   */
  #touchPage(): void {
    this.#nextCells[this.#touchedCells] = 0;
    this.#touchedCells += cellsPerPage;
  }

  #rehashAll(): void {
    for (const cell of this.#cells) {
      const slot = (cell & SLOT_MASK) - 1;
      if (slot !== NO_SLOT) insertCell(this.#nextCells, this.#hashAt(slot), slot);
    }
    this.#cells = this.#nextCells;
  }

  /** Copies the ids of the next few slots to the new array. It goes in the order of slots, for locality. */
  #rehashStep(): void {
    const end = Math.min(this.#slotCount, this.#rehashedSlots + this.#slotsPerStep());
    for (let slot = this.#rehashedSlots; slot < end; slot++) {
      if (this.#isOccupied(slot)) insertCell(this.#nextCells, this.#hashAt(slot), slot);
    }
    if (end < this.#slotCount) this.#rehashedSlots = end;
    else {
      this.#cells = this.#nextCells;
      this.#rehashedSlots = 0;
    }
  }

  /** How many slots a step must cover to find about `rehashesPerAdd` ids. */
  #slotsPerStep(): number {
    // Growth normally ends with less than 60 % of the old cells occupied. Lookups need empty cells, so as a safeguard,
    // one step does all the rest at 75 %.
    if (this.#size * 4 >= this.#cells.length * 3) return this.#slotCount;
    // There is usually one slot per id. After `restoreHalves` most slots may be free, and there may be hundreds.
    const idsAtStart = this.#cells.length / 2;
    // This rounds to the nearest integer, and 1.5 down to 1.
    const slotsPerId = Math.ceil(this.#slotCount / idsAtStart - 0.5);
    return rehashesPerAdd * slotsPerId;
  }

  /**
   * A free slot has no mark. Its stale high half and its link look like an id, but no cell refers to the slot. So a
   * lookup of that id finds nothing, or another slot.
   */
  #isOccupied(slot: number): boolean {
    return this.#freeHead === NO_SLOT || this.findHalves(this.hiAt(slot), this.loAt(slot)) === slot;
  }

  #hashAt(slot: number): number {
    return hashId(this.#idHalves.get(2 * slot), this.#idHalves.get(2 * slot + 1), this.#seed);
  }
}

function insertCell(cells: Int32Array, hash: number, slot: number): void {
  const mask = cells.length - 1;
  let at = hash & mask;
  while (cells[at] !== 0) at = (at + 1) & mask;
  cells[at] = encodeCell(hash, slot);
}

/** The assertion can fail only with 2^28 ids, which would not fit in memory. */
function encodeCell(hash: number, slot: number): number {
  assert(slot < SLOT_MASK, 'id-table: a slot must fit in a cell');
  return (hash & ~SLOT_MASK) | (slot + 1);
}

/** Both halves affect every low bit, so consecutive ids and ids differing only in the high half spread equally well. */
export function hashId(hi: number, lo: number, seed: number): number {
  let hash = Math.imul(lo ^ seed, 0x2c1b3c6d);
  hash = Math.imul(hash ^ (hash >>> 16) ^ hi, seed | 1);
  hash = Math.imul(hash ^ (hash >>> 15), 0x9e3779b1);
  return hash ^ (hash >>> 16);
}
