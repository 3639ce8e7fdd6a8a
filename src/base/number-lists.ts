/**
 * Very many lists of numbers, most of them short, in a few large arrays: a million lists of one number take 8 MB, and no work of the
 * garbage collector. Numbers are whole, from 0 to 2^32 - 1. A list is known by a whole number above 0; 0 is the empty list, which takes
 * no room.
 */
import { assert } from './assert.ts';
import { stateMemory } from './bytes.ts';

/** Lists of size class n have 2^(n + 1) cells: their length, then their numbers. */
const CLASS_BITS = 5;
const CLASS_MASK = 31;
/** Cells of one array; lists of a larger class have an array each. */
const PIECE_BITS = 14;

/** All lists of one size class. */
class SizeClass {
  readonly #cellBits: number;
  /** Of the number of lists in one array. */
  readonly #pieceBits: number;
  readonly #pieces: Uint32Array[] = [];
  /** Lists ever made here. */
  #made = 0;
  /** The last list that was freed, counted from 1; its first number leads to the one before. */
  #free = 0;

  constructor(sizeClass: number) {
    this.#cellBits = sizeClass + 1;
    this.#pieceBits = Math.max(0, PIECE_BITS - this.#cellBits);
  }

  /** Numbers for which a list has room. */
  get room(): number {
    return (1 << this.#cellBits) - 1;
  }

  /** Whether it has so many lists, and none of them is free. */
  isFull(listsMax: number): boolean {
    return this.#free === 0 && this.#made >= listsMax;
  }

  /** Returns an empty list. */
  make(): number {
    const list = this.#free > 0 ? this.#free - 1 : this.#made++;
    if (this.#free > 0) this.#free = this.piece(list)[this.start(list) + 1] as number;
    const at = list >>> this.#pieceBits;
    if (at === this.#pieces.length || this.#pieceBits === 0)
      this.#pieces[at] = new Uint32Array(stateMemory(4 << (this.#pieceBits + this.#cellBits)));
    this.piece(list)[this.start(list)] = 0;
    return list;
  }

  drop(list: number): void {
    // An array of its own is too large to be kept for the next one.
    if (this.#pieceBits === 0) this.#pieces[list] = new Uint32Array(2);
    this.piece(list)[this.start(list) + 1] = this.#free;
    this.#free = list + 1;
  }

  piece(list: number): Uint32Array {
    return this.#pieces[list >>> this.#pieceBits] as Uint32Array;
  }

  /** The list's first cell in its array. */
  start(list: number): number {
    return (list & ((1 << this.#pieceBits) - 1)) << this.#cellBits;
  }
}

export class NumberLists {
  readonly #classes: SizeClass[] = [];
  readonly #listsMax: number;

  /** `listsMax`: of one size class, as a list's number has 31 bits. Tests lower it. */
  constructor(listsMax = 2 ** (31 - CLASS_BITS)) {
    this.#listsMax = listsMax;
  }

  length(list: number): number {
    if (list === 0) return 0;
    const from = this.#classOf(list);
    const at = list >>> CLASS_BITS;
    return from.piece(at)[from.start(at)] as number;
  }

  /** The number at an index below the length. */
  at(list: number, index: number): number {
    const from = this.#classOf(list);
    const at = list >>> CLASS_BITS;
    return from.piece(at)[from.start(at) + 1 + index] as number;
  }

  set(list: number, index: number, number: number): void {
    const from = this.#classOf(list);
    const at = list >>> CLASS_BITS;
    from.piece(at)[from.start(at) + 1 + index] = number;
  }

  /** Adds a number at the end. Returns the list to go on with. */
  push(list: number, number: number): number {
    const length = this.length(list);
    const longer = list === 0 || length === this.#classOf(list).room ? this.#moved(list, 0, length + 1) : list;
    const to = this.#classOf(longer);
    const at = longer >>> CLASS_BITS;
    const piece = to.piece(at);
    const start = to.start(at);
    piece[start] = length + 1;
    piece[start + 1 + length] = number;
    return longer;
  }

  /** Removes the first `count` numbers. Returns the list to go on with. */
  dropFirst(list: number, count: number): number {
    const left = this.length(list) - count;
    assert(left >= 0, 'number-lists: no more goes than there is');
    if (count === 0) return list;
    const from = this.#classOf(list);
    if (left <= from.room >>> 2) return this.#moved(list, count, left);
    const at = list >>> CLASS_BITS;
    const piece = from.piece(at);
    const start = from.start(at);
    piece.copyWithin(start + 1, start + 1 + count, start + 1 + count + left);
    piece[start] = left;
    return list;
  }

  /** Copies the numbers from index `first` on to a list with room for `room`, and frees this one. */
  #moved(list: number, first: number, room: number): number {
    const length = this.length(list) - first;
    const to = room === 0 ? 0 : this.#make(room);
    if (list === 0) return to;
    const from = this.#classOf(list);
    const at = list >>> CLASS_BITS;
    if (to !== 0) {
      const target = this.#classOf(to);
      const targetAt = to >>> CLASS_BITS;
      const piece = target.piece(targetAt);
      const start = target.start(targetAt);
      const source = from.start(at) + 1 + first;
      piece.set(from.piece(at).subarray(source, source + length), start + 1);
      piece[start] = length;
    }
    from.drop(at);
    return to;
  }

  #make(room: number): number {
    let sizeClass = 31 - Math.clz32(room);
    // A deletion of very many keys gives each a list of one, and is never refused.
    while (this.#classes[sizeClass]?.isFull(this.#listsMax) === true) sizeClass += 1;
    while (this.#classes.length <= sizeClass) this.#classes.push(new SizeClass(this.#classes.length));
    const at = (this.#classes[sizeClass] as SizeClass).make();
    assert(at < this.#listsMax, 'number-lists: a list has a number of 31 bits');
    return at * (CLASS_MASK + 1) + sizeClass + 1;
  }

  #classOf(list: number): SizeClass {
    return this.#classes[(list & CLASS_MASK) - 1] as SizeClass;
  }
}
