/** A leaf of `SlotTree`. It holds slots in key order. */
import type { ByteString } from '../bytes.ts';
import type { Int32ArrayPool } from './int32-array-pool.ts';

export const LEAF_MAX = 256;
/** Beyond this distance from the last insertion, binary search reads fewer keys than exponential search. */
const nearMax = 16;

/** Gives the tree access to the key of each slot. `KeyTable` implements it. */
export interface SlotKeys {
  /**
   * Returns 0 if the slot's key equals `key`. Otherwise returns the common prefix length plus 1, negated if the slot's
   * key is smaller. The first `knownPrefix` bytes are assumed to be equal.
   */
  compare(slot: number, key: ByteString, knownPrefix: number): number;
  keyAt(slot: number): ByteString;
}

export class Leaf {
  size = 0;
  readonly slots: Int32Array;
  /** Whether the last insertion was at the end. */
  #isAscending = false;
  /** Index of the last insertion, and whether it was near the previous one. */
  #lastInsertAt = 0;
  #isNear = false;

  /** `pool` must provide arrays of length `LEAF_MAX`. */
  constructor(pool: Int32ArrayPool) {
    this.slots = pool.acquire();
  }

  /** Lets the tree treat leaves like branches, whose width is their number of children. */
  get width(): number {
    return this.size;
  }

  /**
   * Like `searchLeaf`, for an insertion. Each key read is a cache miss, so while keys arrive nearly in order, this
   * searches exponentially from the last insertion.
   */
  searchForInsert(keys: SlotKeys, key: ByteString): number {
    const { slots, size } = this;
    if (!this.#isNear || this.#lastInsertAt >= size) return searchLeaf(keys, this, key);
    let low = 0;
    let high = size;
    for (let at = this.#lastInsertAt, step = 1; at >= low && at < high; step *= 2) {
      const order = keys.compare(slots[at] as number, key, 0);
      if (order === 0) return at;
      if (order < 0) low = at + 1;
      else high = at;
      at += order < 0 ? step : -step;
    }
    return searchLeaf(keys, this, key, low, high);
  }

  insert(at: number, slot: number): void {
    const { slots, size } = this;
    // In shared memory `copyWithin` is slow.
    for (let i = size; i > at; i--) slots[i] = slots[i - 1] as number;
    slots[at] = slot;
    this.#isAscending = at === size;
    this.#isNear = Math.abs(at - this.#lastInsertAt) <= nearMax;
    this.#lastInsertAt = at;
    this.size++;
  }

  append(from: number, to: number): void {
    const { size } = this;
    for (let i = 0; i < to - from; i++) this.slots[size + i] = from + i;
    this.#isAscending = true;
    this.size += to - from;
  }

  /**
   * Inserts a slot into a full leaf, moving half of the slots to the empty leaf `right`. During sequential insertion
   * only the new slot moves, so leaves stay full.
   */
  split(right: Leaf, at: number, slot: number): void {
    const cut = at === LEAF_MAX && this.#isAscending ? LEAF_MAX : LEAF_MAX >>> 1;
    right.slots.set(this.slots.subarray(cut));
    right.size = LEAF_MAX - cut;
    this.size = cut;
    this.#isAscending = false;
    if (at > cut || cut === LEAF_MAX) right.insert(at - cut, slot);
    else this.insert(at, slot);
  }

  /** Moves slots to or from the right sibling until this leaf has `size` slots. */
  rebalance(right: Leaf, size: number): void {
    const both = new Int32Array(this.size + right.size);
    both.set(this.slots.subarray(0, this.size));
    both.set(right.slots.subarray(0, right.size), this.size);
    this.slots.set(both.subarray(0, size));
    right.slots.set(both.subarray(size));
    this.size = size;
    right.size = both.length - size;
  }

  /** Returns whether the slot was found. Does not read keys. */
  remove(slot: number): boolean {
    const { slots, size } = this;
    let at = 0;
    while (at < size && slots[at] !== slot) at++;
    if (at === size) return false;
    for (at++; at < size; at++) slots[at - 1] = slots[at] as number;
    this.size--;
    return true;
  }
}

/** Returns the index of `key`, or `~` of its insertion index if not found. That index must be in [from, to]. */
function searchLeaf(keys: SlotKeys, { slots, size }: Leaf, key: ByteString, from = 0, to = size): number {
  let low = from;
  let high = to;
  // All keys between the bounds share the prefix that both bounds share with `key`.
  let lowPrefix = 0;
  let highPrefix = 0;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const order = keys.compare(slots[middle] as number, key, Math.min(lowPrefix, highPrefix));
    if (order === 0) return middle;
    if (order < 0) {
      low = middle + 1;
      lowPrefix = -order - 1;
    } else {
      high = middle;
      highPrefix = order - 1;
    }
  }
  return ~low;
}

/** Index of the first key >= `key`. */
export function lowerBound(keys: SlotKeys, leaf: Leaf, key: ByteString): number {
  // Most scans begin or end at the edge of a leaf.
  if (key === '') return 0;
  const at = searchLeaf(keys, leaf, key);
  return at < 0 ? ~at : at;
}
