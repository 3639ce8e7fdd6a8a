/**
 * Sorts versions whose keys mostly ascend, as those of an import do, or keys with a time or a counter: finds the stretches in which they
 * do, and merges those. Gives up early where `key-sort.ts` would be faster. Each step yields its work, counted in small records.
 */
import { itemsPerRecord, itemsPerStep, numbersPerItem } from '../base/passes.ts';
import { compareKeysAt, keyLengthAt } from './block.ts';
import { type Blocks, type Place, wordOf } from './blocks.ts';
import { KeyMerge } from './key-merge.ts';

/** Versions of an average stretch, as found and as merged; and so many stretches may be shorter. */
const stretchMin = 16;
const shortStretchesMax = 16;
/** To find a stretch's place among the others is as much work as so many versions. */
const stretchItems = 32;
/** Comparing longer keys would make a step too long. */
const shortKeyBytesMax = 255;

export class StretchSort {
  readonly #blocks: Blocks;
  readonly #places: Uint32Array;
  readonly #merge: KeyMerge;
  #stretchCount = 0;
  /** Where the stretch begins whose end is not found yet. */
  #start = 0;

  /** `places`: in the order of history, not empty. */
  constructor(blocks: Blocks, places: Uint32Array) {
    this.#blocks = blocks;
    this.#places = places;
    this.#merge = new KeyMerge(blocks);
  }

  /** Returns whether it has filled `sorted`. */
  *sorting(sorted: Uint32Array): Generator<number, boolean> {
    const { length } = sorted;
    for (let at = 0; at < length; ) {
      at = this.#find(at);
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

  /** Finds the stretches that end before one of a step's versions, from index `from` on. Returns where it has stopped; -1 to give up. */
  #find(from: number): number {
    const blocks = this.#blocks;
    let at = from;
    for (let left = itemsPerStep; left > 0 && at < this.#places.length; at++, left--) {
      const place = this.#places[at] as Place;
      const before = this.#places[Math.max(0, at - 1)] as Place;
      const block = blocks.blockAt(place);
      if (keyLengthAt(block.words, wordOf(place)) > shortKeyBytesMax) return -1;
      if (compareKeysAt(block, wordOf(place), blocks.blockAt(before), wordOf(before)) < 0) {
        this.#endStretch(at);
        if (this.#areShort(at)) return -1;
        left -= stretchItems;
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
    for (let left = itemsPerStep; left > 0 && merge.next(left * numbersPerItem); this.#stretchCount++) {
      const count = merge.to - merge.from;
      sorted.set(merge.list.sorted.subarray(merge.from, merge.to), at);
      at += count;
      left -= stretchItems + Math.ceil(count / numbersPerItem);
    }
    return at;
  }

  /** Of the stretches counted among so many versions. */
  #areShort(versionCount: number): boolean {
    return this.#stretchCount > shortStretchesMax + versionCount / stretchMin;
  }
}
