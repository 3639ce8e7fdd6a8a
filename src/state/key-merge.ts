/**
 * Joins lists of versions that are each in the order of their keys; those of one key come in the order of the lists. Gives a stretch of one
 * list at a time: while keys come in order, most are never compared.
 */
import { compareKeysAt, keyLengthAt } from './block.ts';
import { type Blocks, type Place, wordOf } from './blocks.ts';

export interface SortedPlaces {
  readonly sorted: Uint32Array;
  /** Added to each place, as the blocks may have other numbers by now. */
  readonly base: Place;
}

/** Keys that a list reads ahead, so that the processor waits for all of them at once. */
const keysAhead = 32;
/** Beside a longer key versions are taken one by one, as a search would make a long step. */
const searchedKeyBytesMax = 4_096;

/** A list, and its first version that is not taken yet. */
class Head implements SortedPlaces {
  readonly sorted: Uint32Array;
  readonly base: Place;
  at = 0;
  readonly #blocks: Blocks;
  readonly #number: number;
  /** Keys up to this index are read ahead. */
  #readTo = 0;

  constructor(blocks: Blocks, { sorted, base }: SortedPlaces, number: number) {
    this.sorted = sorted;
    this.base = base;
    this.#blocks = blocks;
    this.#number = number;
  }

  get keyLength(): number {
    const place = placeIn(this, this.at);
    return keyLengthAt(this.#blocks.blockAt(place).words, wordOf(place));
  }

  /** Whether the version at an index comes before the first one of another list. */
  isBefore(index: number, other: Head): boolean {
    const blocks = this.#blocks;
    const [place, otherPlace] = [placeIn(this, index), placeIn(other, other.at)];
    const order = compareKeysAt(blocks.blockAt(place), wordOf(place), blocks.blockAt(otherPlace), wordOf(otherPlace));
    return (order || this.#number - other.#number) < 0;
  }

  /** Index of the first version that does not, at most `end`. The one at `at` does. Searches in steps that double. */
  endBefore(other: Head, end: number): number {
    let low = this.at + 1;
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
  list: SortedPlaces = { sorted: new Uint32Array(0), base: 0 };
  from = 0;
  to = 0;
  readonly #blocks: Blocks;
  /** By their first versions. */
  readonly #heap: Head[] = [];
  #listCount = 0;
  readonly #ahead = new Uint8Array(1);

  constructor(blocks: Blocks) {
    this.#blocks = blocks;
  }

  /** Adds the next list in the order of history, not empty. All come before the first `next`. */
  add(list: SortedPlaces): void {
    const heap = this.#heap;
    const head = new Head(this.#blocks, list, this.#listCount++);
    let at = heap.length;
    for (; at > 0 && head.isBefore(0, heap[(at - 1) >>> 1] as Head); at = (at - 1) >>> 1)
      heap[at] = heap[(at - 1) >>> 1] as Head;
    heap[at] = head;
  }

  /** Takes the next versions, at most so many. Returns false behind the last one. */
  next(countMax: number): boolean {
    const heap = this.#heap;
    if (heap.length === 0) return false;
    const lowest = heap[0] as Head;
    const second = this.#lowerChild(0);
    const isLong = second >= 0 && (heap[second] as Head).keyLength > searchedKeyBytesMax;
    const end = Math.min(lowest.sorted.length, lowest.at + (isLong ? 1 : countMax));
    this.list = lowest;
    this.from = lowest.at;
    this.to = second < 0 ? end : lowest.endBefore(heap[second] as Head, end);
    lowest.at = this.to;
    if (this.to === lowest.sorted.length) {
      const last = heap.pop() as Head;
      if (last !== lowest) this.#sink(last, 0);
    } else if (this.to < end) {
      if (this.to === this.from + 1) lowest.readAhead(this.#ahead);
      heap[0] = heap[second] as Head;
      this.#sink(lowest, second);
    } else this.#sink(lowest, 0);
    return true;
  }

  /** Puts a list at this index of the heap, or further down. */
  #sink(head: Head, from: number): void {
    const heap = this.#heap;
    let at = from;
    for (let child = this.#lowerChild(at); child >= 0; child = this.#lowerChild(at)) {
      if (head.isBefore(head.at, heap[child] as Head)) break;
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
    const right = heap[left + 1] as Head;
    return right.isBefore(right.at, heap[left] as Head) ? left + 1 : left;
  }
}

export function placeIn({ sorted, base }: SortedPlaces, index: number): Place {
  return ((sorted[index] as Place) + base) >>> 0;
}
