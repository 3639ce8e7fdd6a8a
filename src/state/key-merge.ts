/**
 * Joins lists of versions that are each in the order of their keys; those of one key come in the order of the lists. Gives a stretch of one
 * list at a time: while keys come in order, most are never compared. Otherwise the first keys of the lists are compared by their ranks
 * (`key-rank.ts`), whose pivot follows the merge.
 */
import { compareKeysAt, keyLengthAt } from './block.ts';
import { type Blocks, type Place, wordOf } from './blocks.ts';
import { KeyRanks } from './key-rank.ts';

export interface SortedPlaces {
  readonly sorted: Uint32Array;
  /** Added to each place, as the blocks may have other numbers by now. */
  readonly base: Place;
}

/** Keys that a list reads ahead, so that the processor waits for all of them at once. */
const keysAhead = 32;
/** Beside a longer key versions are taken one by one, as a search would make a long step. */
const searchedKeyBytesMax = 4_096;
/** To rank more lists anew would make a long step. */
const rankedListsMax = 1_024;
/** All are ranked anew after so many ties for each: some keys tie whatever the pivot. */
const tiesPerList = 4;

/** A list, and its first version that is not taken yet. */
class Head implements SortedPlaces {
  readonly list: SortedPlaces;
  readonly sorted: Uint32Array;
  readonly base: Place;
  at = 0;
  /** Of its key. */
  rank = 0;
  readonly #blocks: Blocks;
  readonly #number: number;
  /** Keys up to this index are read ahead. */
  #readTo = 0;

  constructor(blocks: Blocks, list: SortedPlaces, number: number) {
    this.list = list;
    this.sorted = list.sorted;
    this.base = list.base;
    this.#blocks = blocks;
    this.#number = number;
  }

  get keyLength(): number {
    const place = placeIn(this, this.at);
    return keyLengthAt(this.#blocks.blockAt(place).words, wordOf(place));
  }

  rankBy(ranks: KeyRanks): void {
    const place = placeIn(this, this.at);
    this.rank = ranks.of(this.#blocks.blockAt(place), wordOf(place));
  }

  /** Whether the version at an index comes before the first one of another list. */
  isBefore(index: number, other: Head): boolean {
    const blocks = this.#blocks;
    const [place, otherPlace] = [placeIn(this, index), placeIn(other, other.at)];
    const order = compareKeysAt(blocks.blockAt(place), wordOf(place), blocks.blockAt(otherPlace), wordOf(otherPlace));
    return (order || this.#number - other.#number) < 0;
  }

  /** Index of the first version that does not, at most `end`. The one before `at` does. Tries the last one, then steps that double. */
  endBefore(other: Head, end: number): number {
    if (this.isBefore(end - 1, other)) return end;
    let low = this.at;
    let high = low;
    for (let step = 1; high < end && this.isBefore(high, other); step *= 2) {
      low = high + 1;
      high += step;
    }
    for (high = Math.min(high, end); low < high; ) {
      const middle = (low + high) >>> 1;
      if (this.isBefore(middle, other)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Reads the heads of the next versions into `ahead`, and the line of the processor's cache in which a usual key ends. */
  readAhead(ahead: Uint8Array): void {
    if (this.at + 1 < this.#readTo) return;
    this.#readTo = Math.min(this.at + keysAhead, this.sorted.length);
    for (let i = this.at; i < this.#readTo; i++) {
      const place = placeIn(this, i);
      const { bytes } = this.#blocks.blockAt(place);
      const start = 4 * wordOf(place);
      ahead[0] = (bytes[start] as number) + (bytes[Math.min(start + 63, bytes.length - 1)] as number);
    }
  }
}

export class KeyMerge {
  /** What `next` has taken: the versions in [from, to) of this list. */
  list!: SortedPlaces;
  from = 0;
  to = 0;
  readonly #blocks: Blocks;
  /** By their first versions. */
  readonly #heap: Head[] = [];
  #listCount = 0;
  readonly #ahead = new Uint8Array(1);
  readonly #ranks = new KeyRanks();
  /** Comparisons that the ranks have not decided, since their pivot was set. */
  #ties = 0;

  constructor(blocks: Blocks) {
    this.#blocks = blocks;
  }

  /** Adds the next list in the order of history, not empty. All come before the first `next`, as no key may be below the pivot. */
  add(list: SortedPlaces): void {
    const heap = this.#heap;
    const head = new Head(this.#blocks, list, this.#listCount++);
    head.rankBy(this.#ranks);
    let at = heap.length;
    for (; at > 0 && this.#isBefore(head, heap[(at - 1) >>> 1] as Head); at = (at - 1) >>> 1)
      heap[at] = heap[(at - 1) >>> 1] as Head;
    heap[at] = head;
  }

  /** Takes the next versions, at most so many. Returns false behind the last one. */
  next(countMax: number): boolean {
    const heap = this.#heap;
    if (heap.length === 0) return false;
    if (this.#ties > tiesPerList * heap.length && heap.length <= rankedListsMax) this.#rankAll();
    const lowest = heap[0] as Head;
    this.list = lowest.list;
    this.from = lowest.at;
    if (this.#moveTo(lowest, lowest.at + 1)) {
      const second = this.#lowerChild(0);
      if (second >= 0 && !this.#isBefore(lowest, heap[second] as Head)) {
        lowest.readAhead(this.#ahead);
        heap[0] = heap[second] as Head;
        this.#sink(lowest, second);
      } else if (this.#moveTo(lowest, this.#endOfStretch(second, countMax))) this.#sink(lowest, 0);
    }
    this.to = lowest.at;
    return true;
  }

  /** Of the lowest list, which has given its first version. `second`: the index of the next list in the heap, or -1. */
  #endOfStretch(second: number, countMax: number): number {
    const lowest = this.#heap[0] as Head;
    const end = Math.min(lowest.sorted.length, this.from + countMax);
    if (second < 0) return end;
    const other = this.#heap[second] as Head;
    return other.keyLength > searchedKeyBytesMax ? lowest.at : lowest.endBefore(other, end);
  }

  /** Takes the versions of the lowest list up to an index. Returns whether it has more; if not, it leaves the heap. */
  #moveTo(lowest: Head, at: number): boolean {
    lowest.at = at;
    if (at < lowest.sorted.length) lowest.rankBy(this.#ranks);
    else {
      const last = this.#heap.pop() as Head;
      if (last !== lowest) this.#sink(last, 0);
    }
    return at < lowest.sorted.length;
  }

  /** Makes the lowest key the pivot of the ranks. */
  #rankAll(): void {
    const lowest = this.#heap[0] as Head;
    const place = placeIn(lowest, lowest.at);
    this.#ranks.pivotOn(this.#blocks.blockAt(place), wordOf(place));
    for (const head of this.#heap) head.rankBy(this.#ranks);
    this.#ties = 0;
  }

  #isBefore(head: Head, other: Head): boolean {
    if (head.rank !== other.rank) return head.rank < other.rank;
    this.#ties++;
    return head.isBefore(head.at, other);
  }

  /** Puts a list at this index of the heap, or further down. */
  #sink(head: Head, from: number): void {
    const heap = this.#heap;
    let at = from;
    for (let child = this.#lowerChild(at); child >= 0; child = this.#lowerChild(at)) {
      if (this.#isBefore(head, heap[child] as Head)) break;
      heap[at] = heap[child] as Head;
      at = child;
    }
    heap[at] = head;
  }

  /** -1 if there is none. */
  #lowerChild(parent: number): number {
    const heap = this.#heap;
    const left = 2 * parent + 1;
    if (left + 1 >= heap.length) return left < heap.length ? left : -1;
    return this.#isBefore(heap[left + 1] as Head, heap[left] as Head) ? left + 1 : left;
  }
}

export function placeIn({ sorted, base }: SortedPlaces, index: number): Place {
  return ((sorted[index] as Place) + base) >>> 0;
}
