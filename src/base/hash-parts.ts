/** The parts of `hashed-slots.ts`: their cells, and how a load fills many parts at once. */
import { stateMemory, statePages } from './bytes.ts';
import type { Pairs } from './pair-sort.ts';

/** The upper half of a hash chooses the part, its lowest bits the cell. */
export const PART_SHIFT = 16;
const CELL_BITS = 11;
/** A part of so many splits instead of growing. */
export const cellsMax = 1 << CELL_BITS;
/** The bits of a cell that hold the slot, counted from 1; the others are of the hash. 0 is an empty cell. */
export const SLOT_MASK = 0x0fff_ffff;
const cellsPerPage = 1_024;
const sizeMax = (cellsMax * 3) / 4;

export interface Part {
  readonly cells: Int32Array;
  size: number;
  /** It stands at every so many places of the directory. */
  stride: number;
}

export function newPart(cellCount: number, stride: number): Part {
  return { cells: new Int32Array(stateMemory(4 * cellCount)), size: 0, stride };
}

export function tagOf(hash: number): number {
  return (hash << 16) & ~SLOT_MASK;
}

export function put(part: Part, hash: number, slot: number): void {
  const { cells } = part;
  part.size += 1;
  const mask = cells.length - 1;
  let at = hash & mask;
  while (cells[at] !== 0) at = (at + 1) & mask;
  cells[at] = tagOf(hash) | (slot + 1);
}

export function isFull({ size, cells }: Part): boolean {
  return size * 4 > cells.length * 3;
}

/** Neighbours in the directory, of the full size, in one piece of memory. It stays in the processor's cache while it is filled. */
export class PartGroup {
  readonly #cells: Int32Array;
  readonly #sizes: Int32Array;

  /** `count`: a power of two. */
  constructor(count: number) {
    this.#cells = new Int32Array(statePages(4 * cellsMax * count), 0, cellsMax * count);
    this.#sizes = new Int32Array(count);
  }

  /** The system gives a page at its first use: here, and not for hundreds of them in one `fill`. */
  touch(part: number): void {
    for (let at = 0; at < cellsMax; at += cellsPerPage) this.#cells[part * cellsMax + at] = 0;
  }

  /** Adds the slots in [from, to), with their hashes. Those whose part is full go to `left`. */
  fill({ keys, values }: Pairs, from: number, to: number, left: number[]): void {
    const cells = this.#cells;
    const sizes = this.#sizes;
    const partMask = sizes.length - 1;
    for (let i = from; i < to; i++) {
      const hash = keys[i] as number;
      const slot = values[i] as number;
      const part = (hash >> PART_SHIFT) & partMask;
      const size = sizes[part] as number;
      if (size === sizeMax) {
        left.push(slot);
        continue;
      }
      sizes[part] = (size + 1) | 0;
      const first = part << CELL_BITS;
      let at = first | (hash & (cellsMax - 1));
      while (cells[at] !== 0) at = first | ((at + 1) & (cellsMax - 1));
      cells[at] = tagOf(hash) | (slot + 1);
    }
  }

  parts(stride: number): Part[] {
    const { buffer } = this.#cells;
    return Array.from(this.#sizes, (size, i) => ({
      cells: new Int32Array(buffer, 4 * cellsMax * i, cellsMax),
      size,
      stride,
    }));
  }
}
