/**
 * Sorts versions whose keys mostly ascend, as those of an import do, or keys with a time or a counter: finds the stretches in which they
 * do, and merges those. Gives up early where `key-sort.ts` would be faster. Each step yields its work, counted in small records.
 */
import { itemsPerRecord, itemsPerStep, numbersPerItem } from '../base/passes.ts';
import { compareKeysAt, haveOneKey, keyLengthAt } from './block.ts';
import { type Blocks, type Place, wordOf } from './blocks.ts';
import { KeyMerge, type SortedPlaces } from './key-merge.ts';
import { ASCENDS, PLAIN_SHIFT, shortKeyBytesMax } from './version-marks.ts';

/** Versions of an average stretch, as found and as merged; and so many stretches may be shorter. */
const stretchMin = 16;
const shortStretchesMax = 16;
/** To find a stretch's place among the others is as much work as so many versions. */
const stretchItems = 32;

/** `start`: its index among all places. */
type Stretch = SortedPlaces & { readonly start: number };

export class StretchSort {
  readonly #blocks: Blocks;
  readonly #places: Uint32Array;
  readonly #marks: Uint16Array;
  readonly #merge: KeyMerge<Stretch>;
  #stretchCount = 0;
  /** Where the stretch begins whose end is not found yet. */
  #start = 0;

  /** `places`: in the order of history, not empty. `marks`: by the same indexes. */
  constructor(blocks: Blocks, places: Uint32Array, marks: Uint16Array) {
    this.#blocks = blocks;
    this.#places = places;
    this.#marks = marks;
    this.#merge = new KeyMerge(blocks);
  }

  /** Returns whether it has filled `sorted`, and `fresh` as a `VersionRun` has it. If not, both are right as far as it has come. */
  *sorting(sorted: Uint32Array, fresh: Uint8Array): Generator<number, boolean> {
    const { length } = sorted;
    for (let at = 0; at < length; ) {
      at = this.#find(at);
      if (at < 0) return false;
      yield itemsPerStep / itemsPerRecord;
    }
    this.#endStretch(length);
    this.#stretchCount = 0;
    for (let at = 0; at < length; ) {
      at = this.#copy(sorted, fresh, at);
      if (this.#areShort(at)) return false;
      yield itemsPerStep / itemsPerRecord;
    }
    return true;
  }

  /** Finds the stretches that end before one of a step's versions, from index `from` on. Returns where it has stopped; -1 to give up. */
  #find(from: number): number {
    const blocks = this.#blocks;
    const marks = this.#marks;
    let at = from;
    for (let left = itemsPerStep; left > 0 && at < marks.length; ) {
      const start = at;
      at = firstUnmarked(marks, at, Math.min(marks.length, at + left * numbersPerItem));
      left -= Math.ceil((at - start) / numbersPerItem);
      if (at > start) continue;
      const place = this.#places[at] as Place;
      const before = this.#places[Math.max(0, at - 1)] as Place;
      const block = blocks.blockAt(place);
      if (keyLengthAt(block.words, wordOf(place)) > shortKeyBytesMax) return -1;
      if (compareKeysAt(block, wordOf(place), blocks.blockAt(before), wordOf(before)) < 0) {
        this.#endStretch(at);
        if (this.#areShort(at)) return -1;
        left -= stretchItems;
      }
      left -= 1;
      at += 1;
    }
    return at;
  }

  #endStretch(end: number): void {
    this.#merge.add({ sorted: this.#places.subarray(this.#start, end), base: 0, start: this.#start });
    this.#start = end;
    this.#stretchCount++;
  }

  /** Writes a step's versions from index `from` on. Returns their end. */
  #copy(sorted: Uint32Array, fresh: Uint8Array, from: number): number {
    const merge = this.#merge;
    let at = from;
    for (let left = itemsPerStep; left > 0 && merge.next(left * numbersPerItem); this.#stretchCount++) {
      const first = merge.list.start + merge.from;
      const count = merge.to - merge.from;
      copyStretch(this.#places, this.#marks, first, count, sorted, fresh, at);
      // Another version than in history may be before it now.
      const isOfNewKey = at > 0 && !this.#haveOneKey(sorted[at - 1] as Place, sorted[at] as Place);
      fresh[at] = isOfNewKey ? (this.#marks[first] as number) >>> PLAIN_SHIFT : 0;
      at += count;
      left -= stretchItems + Math.ceil(count / numbersPerItem);
    }
    return at;
  }

  #haveOneKey(place: Place, other: Place): boolean {
    return haveOneKey(this.#blocks.blockAt(place), wordOf(place), this.#blocks.blockAt(other), wordOf(other));
  }

  /** Of the stretches counted among so many versions. */
  #areShort(versionCount: number): boolean {
    return this.#stretchCount > shortStretchesMax + versionCount / stretchMin;
  }
}

/** Index of the first version in [from, to) that is not marked as ascending, or `to`. */
function firstUnmarked(marks: Uint16Array, from: number, to: number): number {
  let at = from;
  while (at < to && ((marks[at] as number) & ASCENDS) !== 0) at++;
  return at;
}

function copyStretch(
  places: Uint32Array,
  marks: Uint16Array,
  from: number,
  count: number,
  sorted: Uint32Array,
  fresh: Uint8Array,
  to: number,
): void {
  for (let i = 0; i < count; i++) {
    const mark = marks[from + i] as number;
    sorted[to + i] = places[from + i] as Place;
    fresh[to + i] = (mark & ASCENDS) === 0 ? 0 : mark >>> PLAIN_SHIFT;
  }
}
