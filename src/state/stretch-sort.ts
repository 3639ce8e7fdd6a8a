/**
 * Sorts versions whose keys mostly ascend, as those of an import do, or keys with a time or a counter: finds the stretches in which they
 * do, and merges those. Gives up early where `key-sort.ts` would be faster. Each step yields its work, counted in small records.
 */
import { itemsPerRecord, itemsPerStep } from '../base/passes.ts';
import { compareKeysAt, keyLengthAt } from './block.ts';
import { type Blocks, type Place, wordOf } from './blocks.ts';
import { KeyMerge } from './key-merge.ts';
import { ASCENDS, shortKeyBytesMax } from './version-marks.ts';

/** Versions of an average stretch, as found and as merged; and so many stretches may be shorter. */
const stretchMin = 16;
const shortStretchesMax = 16;
/** To find a stretch's place among the others is as much work as so many versions. */
const stretchItems = 32;

export class StretchSort {
  readonly #blocks: Blocks;
  readonly #places: Uint32Array;
  readonly #marks: Uint8Array;
  readonly #merge: KeyMerge;
  #stretchCount = 0;
  /** Where the stretch begins whose end is not found yet. */
  #start = 0;

  /** `places`: in the order of history, not empty. `marks`: by the same indexes. */
  constructor(blocks: Blocks, places: Uint32Array, marks: Uint8Array) {
    this.#blocks = blocks;
    this.#places = places;
    this.#marks = marks;
    this.#merge = new KeyMerge(blocks);
  }

  /** Returns whether it has filled `sorted`. */
  *sorting(sorted: Uint32Array): Generator<number, boolean> {
    const { length } = sorted;
    for (let at = 0; at < length; ) {
      const from = at;
      at = this.#find(from, Math.min(length, from + itemsPerStep));
      if (at < 0) return false;
      yield itemsPerStep / itemsPerRecord;
    }
    this.#endStretch(length);
    this.#stretchCount = 0;
    for (let at = 0; at < length; ) {
      at = this.#copy(sorted, at);
      if (this.#areShort(at)) return false;
      yield itemsPerStep / itemsPerRecord;
    }
    return true;
  }

  /** Finds the stretches that end before one of the versions in [from, to). Returns where it has stopped; -1 to give up. */
  #find(from: number, to: number): number {
    const blocks = this.#blocks;
    const marks = this.#marks;
    let at = from;
    for (let end = to; at < end; at++) {
      if (((marks[at] as number) & ASCENDS) !== 0) continue;
      const place = this.#places[at] as Place;
      const before = this.#places[Math.max(0, at - 1)] as Place;
      const block = blocks.blockAt(place);
      if (keyLengthAt(block.words, wordOf(place)) > shortKeyBytesMax) return -1;
      if (compareKeysAt(block, wordOf(place), blocks.blockAt(before), wordOf(before)) < 0) {
        this.#endStretch(at);
        if (this.#areShort(at)) return -1;
        end -= stretchItems;
      }
    }
    return at;
  }

  #endStretch(end: number): void {
    this.#merge.add({ sorted: this.#places.subarray(this.#start, end), base: 0 });
    this.#start = end;
    this.#stretchCount++;
  }

  /** Writes a step's versions from index `from` on. Returns their end. */
  #copy(sorted: Uint32Array, from: number): number {
    const merge = this.#merge;
    let at = from;
    for (let left = itemsPerStep; left > 0 && merge.next(itemsPerStep); this.#stretchCount++) {
      const { list, to } = merge;
      for (let i = merge.from; i < to; i++) sorted[at++] = list.sorted[i] as Place;
      left -= stretchItems + to - merge.from;
    }
    return at;
  }

  /** Of the stretches counted among so many versions. */
  #areShort(versionCount: number): boolean {
    return this.#stretchCount > shortStretchesMax + versionCount / stretchMin;
  }
}
