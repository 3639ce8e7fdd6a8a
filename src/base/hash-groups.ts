/**
 * Groups slots by eight bits of their hashes, so that `hashed-slots.ts` fills one stretch of its memory after the other. In any other
 * order, the processor looks up a page for each slot.
 */
import { stateMemory, statePages } from './bytes.ts';
import type { Int32Column } from './columns.ts';
import { passing } from './passes.ts';

const GROUP_BITS = 8;
const GROUP_MASK = (1 << GROUP_BITS) - 1;
/** Slots that are grouped at a time, in eight bytes each. */
const slotsAtOnceMax = 2 ** 20;
/** From so many on, their memory goes back to the system. */
const pagedSlotsMin = 2 ** 14;

export class HashGroups {
  /** For one `grouping`. */
  readonly slotsMax: number;
  readonly #hashes: Int32Column;
  readonly #shift: number;
  readonly #pairs: Int32Array;
  /** By group: its size, and then where its next pair goes. */
  readonly #next = new Int32Array(GROUP_MASK + 1);

  /** For the slots below `count`, by the bits below bit `end`. */
  constructor(hashes: Int32Column, count: number, end: number) {
    this.slotsMax = Math.min(count, slotsAtOnceMax);
    this.#hashes = hashes;
    this.#shift = end - GROUP_BITS;
    const memory = count < pagedSlotsMin ? stateMemory : statePages;
    this.#pairs = new Int32Array(memory(8 * this.slotsMax), 0, 2 * this.slotsMax);
  }

  /** Hash and slot of each slot in [from, to), group by group; valid until the next call. Each step yields its work. */
  *grouping(from: number, to: number): Generator<number, Int32Array> {
    const next = this.#next.fill(0);
    yield* passing(from, to, (start, end) => this.#count(start, end));
    for (let group = 0, end = 0; group <= GROUP_MASK; group++) {
      const start = end;
      end += next[group] as number;
      next[group] = start;
    }
    yield* passing(from, to, (start, end) => this.#scatter(start, end));
    return this.#pairs.subarray(0, 2 * (to - from));
  }

  #count(from: number, to: number): void {
    const next = this.#next;
    for (let slot = from; slot < to; slot++) {
      const group = (this.#hashes.get(slot) >>> this.#shift) & GROUP_MASK;
      next[group] = (next[group] as number) + 2;
    }
  }

  #scatter(from: number, to: number): void {
    const next = this.#next;
    const pairs = this.#pairs;
    for (let slot = from; slot < to; slot++) {
      const hash = this.#hashes.get(slot);
      const group = (hash >>> this.#shift) & GROUP_MASK;
      const at = next[group] as number;
      pairs[at] = hash;
      pairs[at + 1] = slot;
      next[group] = at + 2;
    }
  }
}
