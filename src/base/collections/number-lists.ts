/**
 * Stores many mostly short lists of uint32 values in a few large arrays. A million single-element lists use 8 MB and
 * cause no garbage collection work. A list is identified by a positive integer handle. Handle 0 is the empty list.
 *
 * A list occupies 2, 4, 8 or more consecutive cells, the first of which holds its length. Lists of one size form a
 * *size class*, and are packed into arrays called *chunks*. A handle consists of the class and the list's index in it.
 * A list that outgrows its cells, or shrinks to a quarter of them, moves to another class, and so gets a new handle.
 */
import { assert } from '../assert.ts';
import { allocStateMemory } from '../bytes.ts';

/** A handle's low bits hold its size class plus 1. A class n list has 2^(n + 1) cells: its length, then its values. */
const CLASS_BITS = 5;
const CLASS_MASK = 31;
/** A chunk has 2^14 cells. Larger lists get a chunk each. */
const CHUNK_BITS = 14;

/** All lists of one size class. A list is identified by its index in the class, the high bits of its handle. */
class SizeClass {
  readonly #cellBits: number;
  /** Log2 of the number of lists per chunk. If it is 0, each list has a *dedicated* chunk. */
  readonly #chunkBits: number;
  readonly #chunks: Uint32Array[] = [];
  /** Number of lists allocated, including freed ones. */
  #allocated = 0;
  /** Head of the free list, as index plus 1. In a freed list, the cell of the first value links to the next. */
  #freeHead = 0;

  constructor(sizeClass: number) {
    this.#cellBits = sizeClass + 1;
    this.#chunkBits = Math.max(0, CHUNK_BITS - this.#cellBits);
  }

  get capacity(): number {
    return (1 << this.#cellBits) - 1;
  }

  /** Whether `listsMax` lists are allocated and none is free. */
  isFull(listsMax: number): boolean {
    return this.#freeHead === 0 && this.#allocated >= listsMax;
  }

  /** Returns an empty list. */
  allocate(): number {
    const listIndex = this.#freeHead > 0 ? this.#freeHead - 1 : this.#allocated++;
    if (this.#freeHead > 0) this.#freeHead = this.chunk(listIndex)[this.start(listIndex) + 1] as number;
    const chunkIndex = listIndex >>> this.#chunkBits;
    // A dedicated chunk is allocated even for a reused list, because `free` has dropped it.
    if (chunkIndex === this.#chunks.length || this.#chunkBits === 0) {
      this.#chunks[chunkIndex] = new Uint32Array(allocStateMemory(4 << (this.#chunkBits + this.#cellBits)));
    }
    this.chunk(listIndex)[this.start(listIndex)] = 0;
    return listIndex;
  }

  free(listIndex: number): void {
    // A dedicated chunk is too large to keep for reuse. Two cells replace it, to hold the link of the free list.
    if (this.#chunkBits === 0) this.#chunks[listIndex] = new Uint32Array(2);
    this.chunk(listIndex)[this.start(listIndex) + 1] = this.#freeHead;
    this.#freeHead = listIndex + 1;
  }

  chunk(listIndex: number): Uint32Array {
    return this.#chunks[listIndex >>> this.#chunkBits] as Uint32Array;
  }

  /** Returns the list's offset in its chunk. */
  start(listIndex: number): number {
    return (listIndex & ((1 << this.#chunkBits) - 1)) << this.#cellBits;
  }
}

export class NumberLists {
  readonly #classes: SizeClass[] = [];
  readonly #listsMax: number;

  /** `listsMax` limits each size class so that handles fit in 31 bits. Tests lower it. */
  constructor(listsMax = 2 ** (31 - CLASS_BITS)) {
    this.#listsMax = listsMax;
  }

  length(list: number): number {
    if (list === 0) return 0;
    const from = this.#classOf(list);
    const listIndex = list >>> CLASS_BITS;
    return from.chunk(listIndex)[from.start(listIndex)] as number;
  }

  /** `index` must be less than the list's length. */
  at(list: number, index: number): number {
    const from = this.#classOf(list);
    const listIndex = list >>> CLASS_BITS;
    return from.chunk(listIndex)[from.start(listIndex) + 1 + index] as number;
  }

  set(list: number, index: number, value: number): void {
    const from = this.#classOf(list);
    const listIndex = list >>> CLASS_BITS;
    from.chunk(listIndex)[from.start(listIndex) + 1 + index] = value;
  }

  /** Appends a number. Returns the list's handle, which may have changed. */
  push(list: number, value: number): number {
    const length = this.length(list);
    const longer = list === 0 || length === this.#classOf(list).capacity ? this.#reallocate(list, 0, length + 1) : list;
    const to = this.#classOf(longer);
    const listIndex = longer >>> CLASS_BITS;
    const chunk = to.chunk(listIndex);
    const start = to.start(listIndex);
    chunk[start] = length + 1;
    chunk[start + 1 + length] = value;
    return longer;
  }

  /** Removes the first `count` numbers. Returns the list's handle, which may have changed. */
  dropFirst(list: number, count: number): number {
    const remaining = this.length(list) - count;
    assert(remaining >= 0, 'number-lists: count must not exceed the length');
    if (count === 0) return list;
    const from = this.#classOf(list);
    if (remaining <= from.capacity >>> 2) return this.#reallocate(list, count, remaining);
    const listIndex = list >>> CLASS_BITS;
    const chunk = from.chunk(listIndex);
    const start = from.start(listIndex);
    chunk.copyWithin(start + 1, start + 1 + count, start + 1 + count + remaining);
    chunk[start] = remaining;
    return list;
  }

  /** Copies the numbers from index `first` on to a new list of at least `capacity`, and frees the old list. */
  #reallocate(list: number, first: number, capacity: number): number {
    const length = this.length(list) - first;
    const to = capacity === 0 ? 0 : this.#allocate(capacity);
    if (list === 0) return to;
    const from = this.#classOf(list);
    const listIndex = list >>> CLASS_BITS;
    if (to !== 0) {
      const target = this.#classOf(to);
      const targetIndex = to >>> CLASS_BITS;
      const chunk = target.chunk(targetIndex);
      const start = target.start(targetIndex);
      const source = from.start(listIndex) + 1 + first;
      chunk.set(from.chunk(listIndex).subarray(source, source + length), start + 1);
      chunk[start] = length;
    }
    from.free(listIndex);
    return to;
  }

  #allocate(capacity: number): number {
    // The smallest class that holds this many values. Class n holds 2^(n + 1) - 1.
    let sizeClass = 31 - Math.clz32(capacity);
    // Deleting a huge range of keys creates a list of one element for each, which may use up the handles of that class.
    // The deletion must not fail, so a larger class is then used.
    while (this.#classes[sizeClass]?.isFull(this.#listsMax) === true) sizeClass += 1;
    while (this.#classes.length <= sizeClass) this.#classes.push(new SizeClass(this.#classes.length));
    const listIndex = (this.#classes[sizeClass] as SizeClass).allocate();
    assert(listIndex < this.#listsMax, 'number-lists: a handle must fit in 31 bits');
    return listIndex * (CLASS_MASK + 1) + sizeClass + 1;
  }

  #classOf(list: number): SizeClass {
    return this.#classes[(list & CLASS_MASK) - 1] as SizeClass;
  }
}
