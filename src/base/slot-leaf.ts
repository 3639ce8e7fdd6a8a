/** A leaf of `sorted-slots.ts`: some slots in the byte order of their keys, and the search among them. */
import type { ByteString } from './bytes.ts';
import type { IntPieces } from './int-pieces.ts';

/** Most slots of a leaf. */
export const LEAF_MAX = 256;
/** Beyond this distance a plain search reads fewer keys. */
const nearMax = 16;

/** The keys of slots. */
export interface KeysOfSlots {
  /**
   * 0 if the slot's key is `key`. Else n, or -n if the slot's key is the smaller one, where the first n - 1 bytes are the same. `same`: so
   * many are known to be.
   */
  compare(slot: number, key: ByteString, same: number): number;
  keyOf(slot: number): ByteString;
}

export class Leaf {
  size = 0;
  readonly #pieces: IntPieces;
  /** Undefined while nobody has asked for them, and they follow each other from `#first` on, as a load gives them. */
  #slots: Int32Array | undefined = undefined;
  #first = 0;
  /** The last key came behind all others. */
  #ascends = false;
  /** Where the last key came, and whether that was near the one before it. */
  #last = 0;
  #isNear = false;

  /** `pieces`: of the length `LEAF_MAX`. */
  constructor(pieces: IntPieces) {
    this.#pieces = pieces;
  }

  get slots(): Int32Array {
    return this.#slots ?? this.#writeOut();
  }

  #writeOut(): Int32Array {
    const slots = this.#pieces.take();
    for (let i = 0; i < this.size; i++) slots[i] = this.#first + i;
    this.#slots = slots;
    return slots;
  }

  get width(): number {
    return this.size;
  }

  /**
   * As `placeOf`, for a new key. Keys often come nearly in order, and each key that a search reads is a miss of the processor's cache: then
   * it begins at the last one, in steps that double.
   */
  placeFor(keys: KeysOfSlots, key: ByteString): number {
    const { slots, size } = this;
    if (!this.#isNear || this.#last >= size) return placeOf(keys, this, key);
    let low = 0;
    let high = size;
    for (let at = this.#last, step = 1; at >= low && at < high; step *= 2) {
      const order = keys.compare(slots[at] as number, key, 0);
      if (order === 0) return at;
      if (order < 0) low = at + 1;
      else high = at;
      at += order < 0 ? step : -step;
    }
    return placeOf(keys, this, key, low, high);
  }

  insert(at: number, slot: number): void {
    const { slots, size } = this;
    // In shared memory `copyWithin` is slow.
    for (let i = size; i > at; i--) slots[i] = slots[i - 1] as number;
    slots[at] = slot;
    this.#ascends = at === size;
    this.#isNear = Math.abs(at - this.#last) <= nearMax;
    this.#last = at;
    this.size++;
  }

  /** Adds the slots in [from, to) behind all others. */
  append(from: number, to: number): void {
    const { size } = this;
    if (size === 0) this.#first = from;
    if (this.#slots !== undefined || from !== this.#first + size)
      for (let i = 0; i < to - from; i++) this.slots[size + i] = from + i;
    this.#ascends = true;
    this.size += to - from;
  }

  /**
   * Adds a slot to a full leaf, and moves some to the empty one on its right. While keys come in order that is only the new one, so that
   * they fill their leaves; otherwise half of them.
   */
  split(right: Leaf, at: number, slot: number): void {
    const cut = at === LEAF_MAX && this.#ascends ? LEAF_MAX : LEAF_MAX >>> 1;
    right.slots.set(this.slots.subarray(cut));
    right.size = LEAF_MAX - cut;
    this.size = cut;
    this.#ascends = false;
    if (at > cut || cut === LEAF_MAX) right.insert(at - cut, slot);
    else this.insert(at, slot);
  }

  /** Moves slots from or to the leaf on its right, until it has `size`. */
  share(right: Leaf, size: number): void {
    const both = new Int32Array(this.size + right.size);
    both.set(this.slots.subarray(0, this.size));
    both.set(right.slots.subarray(0, right.size), this.size);
    this.slots.set(both.subarray(0, size));
    right.slots.set(both.subarray(size));
    this.size = size;
    right.size = both.length - size;
  }

  /** Returns whether it was there. Reads no key. */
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

/** Index of a key; if it is missing, `~` the index of the first greater one. That is known to be from `from` up to `to`. */
export function placeOf(keys: KeysOfSlots, { slots, size }: Leaf, key: ByteString, from = 0, to = size): number {
  let low = from;
  let high = to;
  // What the keys left and right of the rest share with this one, all between them do.
  let sameLow = 0;
  let sameHigh = 0;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const order = keys.compare(slots[middle] as number, key, Math.min(sameLow, sameHigh));
    if (order === 0) return middle;
    if (order < 0) {
      low = middle + 1;
      sameLow = -order - 1;
    } else {
      high = middle;
      sameHigh = order - 1;
    }
  }
  return ~low;
}

/** Index of the first key >= `key`. */
export function lowerBound(keys: KeysOfSlots, leaf: Leaf, key: ByteString): number {
  // Most scans begin or end at the edge of a leaf.
  if (key === '') return 0;
  const at = placeOf(keys, leaf, key);
  return at < 0 ? ~at : at;
}
