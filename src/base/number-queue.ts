/**
 * A long row of whole numbers from 0 to 2^32 - 1 that grows at its end and is dropped from its start. Each keeps its index for ever.
 * Consists of pieces, so growth copies nothing, and a dropped piece is free at once.
 */
import { stateMemory } from './bytes.ts';
import type { List } from './pages.ts';

const PIECE_BITS = 12;
const PIECE_MASK = (1 << PIECE_BITS) - 1;
const PIECE_LENGTH = 1 << PIECE_BITS;

export class NumberQueue {
  #pieces: Uint32Array[] = [];
  /** Pieces that a slice may read: they are copied before a number in them changes. */
  readonly #lent = new WeakSet<Uint32Array>();
  /** The last slice: thousands may ask for the same one. */
  #last: { readonly from: number; readonly slice: Slice } | undefined;
  /** Index of the first number in `#pieces`; a multiple of the length of a piece. */
  #origin = 0;
  #start = 0;
  #end = 0;

  /** Index of the first number that is held, or of the next one. */
  get start(): number {
    return this.#start;
  }

  /** Index of the next number. */
  get end(): number {
    return this.#end;
  }

  push(number: number): void {
    const at = this.#end - this.#origin;
    if (at >>> PIECE_BITS === this.#pieces.length) this.#pieces.push(newPiece());
    (this.#pieces[at >>> PIECE_BITS] as Uint32Array)[at & PIECE_MASK] = number;
    this.#end += 1;
  }

  /** The number at an index from `start` up to, not including, `end`. */
  at(index: number): number {
    const at = index - this.#origin;
    return (this.#pieces[at >>> PIECE_BITS] as Uint32Array)[at & PIECE_MASK] as number;
  }

  set(index: number, number: number): void {
    const at = index - this.#origin;
    let piece = this.#pieces[at >>> PIECE_BITS] as Uint32Array;
    if (this.#lent.has(piece)) {
      this.#last = undefined;
      const lent = piece;
      piece = newPiece();
      piece.set(lent);
      this.#pieces[at >>> PIECE_BITS] = piece;
    }
    piece[at & PIECE_MASK] = number;
  }

  /** The numbers from index `from` up to, not including, `to`, as they are now. Copies none: there may be millions. */
  slice(from: number, to: number): List<number> {
    if (this.#last?.from === from && this.#last.slice.length === to - from) return this.#last.slice;
    const [first, end] = [from - this.#origin, to - this.#origin];
    const pieces = this.#pieces.slice(first >>> PIECE_BITS, (end + PIECE_MASK) >>> PIECE_BITS);
    for (const piece of pieces) this.#lent.add(piece);
    this.#last = { from, slice: new Slice(pieces, first & PIECE_MASK, to - from) };
    return this.#last.slice;
  }

  /** Drops the numbers before `index`. */
  dropBelow(index: number): void {
    this.#start = Math.max(this.#start, Math.min(index, this.#end));
    const unused = Math.floor((this.#start - this.#origin) / PIECE_LENGTH);
    if (unused === 0) return;
    this.#last = undefined;
    this.#pieces = this.#pieces.slice(unused);
    this.#origin += unused * PIECE_LENGTH;
  }
}

class Slice implements List<number> {
  readonly #pieces: readonly Uint32Array[];
  readonly #first: number;
  readonly length: number;

  /** `first`: where it begins in the first piece. */
  constructor(pieces: readonly Uint32Array[], first: number, length: number) {
    this.#pieces = pieces;
    this.#first = first;
    this.length = length;
  }

  at(index: number): number | undefined {
    const at = this.#first + index;
    return index < this.length ? this.#pieces[at >>> PIECE_BITS]?.[at & PIECE_MASK] : undefined;
  }
}

function newPiece(): Uint32Array {
  return new Uint32Array(stateMemory(4 * PIECE_LENGTH));
}
