/**
 * Groups slots by some bits of their hashes, so that `hashed-slots.ts` fills one stretch of its memory after the other, each while it is
 * in the processor's cache. Takes no memory for that but rooms that it is lent. Each step yields its work.
 */
import { assert } from './assert.ts';
import type { Int32Column } from './columns.ts';
import type { Pairs } from './pair-sort.ts';
import { itemsPerRecord, itemsPerStep } from './passes.ts';

/** Slots that follow each other, as `values`, with their hashes as `keys`. `ends`: by group. */
interface Grouped {
  readonly pairs: Pairs;
  readonly ends: Int32Array;
}

export class HashGroups {
  readonly count: number;
  readonly #hashes: Int32Column;
  readonly #shift: number;
  readonly #grouped: Grouped[] = [];

  /** By the bits from `shift` on. `count`: a power of two. */
  constructor(hashes: Int32Column, shift: number, count: number) {
    this.#hashes = hashes;
    this.#shift = shift;
    this.count = count;
  }

  /** Writes the slots below `count` into the rooms. */
  *grouping(count: number, rooms: readonly Pairs[]): Generator<number, void> {
    for (let from = 0; from < count; ) {
      const pairs = rooms[this.#grouped.length];
      assert(pairs !== undefined, 'hash-groups: the rooms hold all slots');
      const to = Math.min(count, from + pairs.keys.length);
      // By group: its size, and then where its next pair goes.
      const next = new Int32Array(this.count);
      yield* this.#passing(from, to, (hashes) => countGroups(hashes, this.#shift, next));
      for (let group = 0, end = 0; group < this.count; group++) {
        const start = end;
        end += next[group] as number;
        next[group] = start;
      }
      yield* this.#passing(from, to, (hashes, first) => scatter(hashes, first, this.#shift, next, pairs));
      this.#grouped.push({ pairs, ends: next });
      from = to;
    }
  }

  /** The pairs of a group, in portions [from, to) of at most `countMax`. */
  *portions(
    group: number,
    countMax: number,
  ): Generator<{ readonly pairs: Pairs; readonly from: number; readonly to: number }> {
    for (const { pairs, ends } of this.#grouped) {
      const end = ends[group] as number;
      for (let from = group === 0 ? 0 : (ends[group - 1] as number); from < end; from += countMax)
        yield { pairs, from, to: Math.min(end, from + countMax) };
    }
  }

  /** As `passing`, with the hashes of each stretch. */
  *#passing(from: number, to: number, visit: (hashes: Int32Array, first: number) => void): Generator<number, void> {
    for (let first = from; first < to; ) {
      const hashes = this.#hashes.view(first, Math.min(to, first + itemsPerStep));
      visit(hashes, first);
      first += hashes.length;
      yield hashes.length / itemsPerRecord;
    }
  }
}

function countGroups(hashes: Int32Array, shift: number, next: Int32Array): void {
  const mask = next.length - 1;
  for (let at = 0; at < hashes.length; at++) {
    const group = ((hashes[at] as number) >> shift) & mask;
    next[group] = ((next[group] as number) + 1) | 0;
  }
}

/** `first`: the slot of the first hash. */
function scatter(hashes: Int32Array, first: number, shift: number, next: Int32Array, { keys, values }: Pairs): void {
  const mask = next.length - 1;
  for (let at = 0; at < hashes.length; at++) {
    const hash = hashes[at] as number;
    const group = (hash >> shift) & mask;
    const to = next[group] as number;
    keys[to] = hash;
    values[to] = (first + at) | 0;
    next[group] = (to + 1) | 0;
  }
}
