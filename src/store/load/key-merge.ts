/**
 * A stable k-way merge of version lists that are sorted by key. It returns a range of one list at a time, so sequential keys are rarely
 * compared. Otherwise the lists' next keys are compared by rank, a number that encodes how a key differs from a recently merged key, the
 * pivot (see `KeyRanks`).
 *
 * A list holds the addresses of versions in `Blocks`, the in-memory version storage. The caller merges in short steps between other work,
 * so no call may take long.
 */

import { commonPrefixLength } from '../../base/binary/key-order.ts';
import { type Block, compareKeysAt, keyLengthAt, keyStartAt } from '../mvcc/memory/block.ts';
import { type Blocks, type VersionAddress, wordOffset } from '../mvcc/memory/blocks.ts';

export interface SortedAddresses {
  readonly sorted: Uint32Array;
  /** Added to each address. A worker thread numbers its blocks from 0, and they get new numbers when the main thread takes them over. */
  readonly base: VersionAddress;
}

/** When comparing against a longer key, versions are taken one at a time, because a search would make the step too long. */
const searchedKeyBytesMax = 4_096;
/** Re-ranking more lists than this would make the step too long. */
const rankedListsMax = 1_024;
/** The lists are re-ranked only after this many ties per list, because some keys tie for every pivot. */
const tiesPerList = 4;

/** The longest prefix considered. Its length and the five following bytes fit in a safe integer. */
export const rankedBytesMax = 1_024;
const NEXT_BYTES = 5;

/**
 * Offset-value coding: maps each key at or above a pivot to a numeric rank. A longer common prefix with the pivot gives a lower rank, and
 * the following bytes break ties. A lower rank implies a lower key. Keys with equal ranks must be compared in full.
 * A key is given as the buffer (`Block`) and word offset of one of its versions.
 */
export class KeyRanks {
  #view: DataView = new DataView(new ArrayBuffer(0));
  #start = 0;
  #length = 0;

  /** Makes this version's key the pivot, which invalidates earlier ranks. The initial pivot is the empty key. */
  setPivot(block: Block, at: number): void {
    this.#view = block.view;
    this.#start = keyStartAt(block, at);
    this.#length = keyLengthAt(block.words, at);
  }

  /** Returns the rank of the key of the version at word `at`. */
  rank(block: Block, at: number): number {
    const start = keyStartAt(block, at);
    const length = keyLengthAt(block.words, at);
    const comparedBytes = Math.min(length, this.#length, rankedBytesMax);
    const shared = commonPrefixLength(block.view, start, this.#view, this.#start, comparedBytes);
    let rank = rankedBytesMax - shared;
    for (let i = shared; i < shared + NEXT_BYTES; i++)
      rank = rank * 256 + (i < length ? (block.bytes[start + i] as number) : 0);
    return rank;
  }
}

class ListCursor implements SortedAddresses {
  readonly list: SortedAddresses;
  readonly sorted: Uint32Array;
  readonly base: VersionAddress;
  at = 0;
  /** The rank of the key at `at`. */
  rank = 0;
  readonly #blocks: Blocks;
  readonly #listIndex: number;

  constructor(blocks: Blocks, list: SortedAddresses, listIndex: number) {
    this.list = list;
    this.sorted = list.sorted;
    this.base = list.base;
    this.#blocks = blocks;
    this.#listIndex = listIndex;
  }

  get keyLength(): number {
    const address = addressAt(this, this.at);
    return keyLengthAt(this.#blocks.blockAt(address).words, wordOffset(address));
  }

  rankBy(ranks: KeyRanks): void {
    const address = addressAt(this, this.at);
    this.rank = ranks.rank(this.#blocks.blockAt(address), wordOffset(address));
  }

  /** Whether the version at `index` sorts before the next version of `other`. */
  isBefore(index: number, other: ListCursor): boolean {
    const blocks = this.#blocks;
    const [address, otherAddress] = [addressAt(this, index), addressAt(other, other.at)];
    const order = compareKeysAt(
      blocks.blockAt(address),
      wordOffset(address),
      blocks.blockAt(otherAddress),
      wordOffset(otherAddress),
    );
    return (order || this.#listIndex - other.#listIndex) < 0;
  }

  /**
   * Returns the first index in [at, end) that does not sort before `other`, or `end`. Tries the last index, then searches exponentially.
   */
  endBefore(other: ListCursor, end: number): number {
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
}

export class KeyMerge {
  /** The result of `next`: the range [from, to) of this list. */
  list!: SortedAddresses;
  from = 0;
  to = 0;
  readonly #blocks: Blocks;
  /** A min-heap ordered by each list's next version. */
  readonly #heap: ListCursor[] = [];
  #listCount = 0;
  readonly #ranks = new KeyRanks();
  /** Comparisons that ranks could not decide since the pivot was last set. */
  #ties = 0;

  constructor(blocks: Blocks) {
    this.#blocks = blocks;
  }

  /**
   * Adds a non-empty list. Lists must be added in revision order, which breaks ties between equal keys. They must be added before the first
   * `next`, because it may advance the pivot, and a key below the pivot cannot be ranked.
   */
  add(list: SortedAddresses): void {
    const heap = this.#heap;
    const cursor = new ListCursor(this.#blocks, list, this.#listCount++);
    cursor.rankBy(this.#ranks);
    let at = heap.length;
    for (; at > 0 && this.#isBefore(cursor, heap[(at - 1) >>> 1] as ListCursor); at = (at - 1) >>> 1)
      heap[at] = heap[(at - 1) >>> 1] as ListCursor;
    heap[at] = cursor;
  }

  /** Selects the next range of at most `countMax` versions. Returns false when all lists are exhausted. */
  next(countMax: number): boolean {
    const heap = this.#heap;
    if (heap.length === 0) return false;
    if (this.#ties > tiesPerList * heap.length && heap.length <= rankedListsMax) this.#rankAll();
    const lowest = heap[0] as ListCursor;
    this.list = lowest.list;
    this.from = lowest.at;
    if (this.#moveTo(lowest, lowest.at + 1)) {
      const second = this.#lowerChild(0);
      if (second >= 0 && !this.#isBefore(lowest, heap[second] as ListCursor)) {
        heap[0] = heap[second] as ListCursor;
        this.#siftDown(lowest, second);
      } else if (this.#moveTo(lowest, this.#rangeEnd(second, countMax))) this.#siftDown(lowest, 0);
    }
    this.to = lowest.at;
    return true;
  }

  /** Returns the end of the range to take from the lowest list. `second` is the heap index of the second lowest, or -1. */
  #rangeEnd(second: number, countMax: number): number {
    const lowest = this.#heap[0] as ListCursor;
    const end = Math.min(lowest.sorted.length, this.from + countMax);
    if (second < 0) return end;
    const other = this.#heap[second] as ListCursor;
    return other.keyLength > searchedKeyBytesMax ? lowest.at : lowest.endBefore(other, end);
  }

  /** Advances the lowest list to `at`. If that exhausts it, removes it from the heap and returns false. */
  #moveTo(lowest: ListCursor, at: number): boolean {
    lowest.at = at;
    if (at < lowest.sorted.length) lowest.rankBy(this.#ranks);
    else {
      const last = this.#heap.pop() as ListCursor;
      if (last !== lowest) this.#siftDown(last, 0);
    }
    return at < lowest.sorted.length;
  }

  /** Makes the lowest key the pivot of the ranks. */
  #rankAll(): void {
    const lowest = this.#heap[0] as ListCursor;
    const address = addressAt(lowest, lowest.at);
    this.#ranks.setPivot(this.#blocks.blockAt(address), wordOffset(address));
    for (const cursor of this.#heap) cursor.rankBy(this.#ranks);
    this.#ties = 0;
  }

  /** Compares by rank. Equal ranks need a full comparison, which is counted in `#ties`. */
  #isBefore(cursor: ListCursor, other: ListCursor): boolean {
    if (cursor.rank !== other.rank) return cursor.rank < other.rank;
    this.#ties++;
    return cursor.isBefore(cursor.at, other);
  }

  #siftDown(cursor: ListCursor, from: number): void {
    const heap = this.#heap;
    let at = from;
    for (let child = this.#lowerChild(at); child >= 0; child = this.#lowerChild(at)) {
      if (this.#isBefore(cursor, heap[child] as ListCursor)) break;
      heap[at] = heap[child] as ListCursor;
      at = child;
    }
    heap[at] = cursor;
  }

  /** Returns the index of the smaller child, or -1 for a leaf. */
  #lowerChild(parent: number): number {
    const heap = this.#heap;
    const left = 2 * parent + 1;
    if (left + 1 >= heap.length) return left < heap.length ? left : -1;
    return this.#isBefore(heap[left + 1] as ListCursor, heap[left] as ListCursor) ? left + 1 : left;
  }
}

export function addressAt({ sorted, base }: SortedAddresses, index: number): VersionAddress {
  return ((sorted[index] as VersionAddress) + base) >>> 0;
}
