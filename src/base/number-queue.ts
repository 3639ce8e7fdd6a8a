/**
 * A long row of whole numbers from 0 to 2^32 - 1 that grows at its end and is dropped from its start. Each keeps its index for ever.
 * Consists of pieces, so growth copies nothing, and a dropped piece is free at once. A full piece whose numbers ascend in small steps, as
 * places of versions mostly do, takes about half the memory, unless a slice has seen it before it was full.
 */
import { stateMemory } from './bytes.ts';
import type { List } from './pages.ts';

const PIECE_BITS = 12;
const PIECE_MASK = (1 << PIECE_BITS) - 1;
const PIECE_LENGTH = 1 << PIECE_BITS;
/** Numbers of a narrow piece that share a base. */
const GROUP_BITS = 5;
const GROUP_LENGTH = 1 << GROUP_BITS;

/** A narrow one has each number's distance from the first of its group, and then the two halves of each such base. */
type Piece = Uint32Array | Uint16Array;

export class NumberQueue {
  #pieces: Piece[] = [];
  /** Pieces that a slice may read: they are copied before a number in them changes. */
  readonly #lent = new WeakSet<Piece>();
  /** The last slice: thousands may ask for the same one. */
  #last: { readonly from: number; readonly slice: Slice } | undefined;
  /** Index of the first number in `#pieces`; a multiple of the length of a piece. */
  #origin = 0;
  #start = 0;
  #end = 0;
  /** Memory for a narrow piece that has not come about. */
  #spare: Uint16Array | undefined;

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
    if (at >>> PIECE_BITS === this.#pieces.length) this.#addPiece();
    (this.#pieces[at >>> PIECE_BITS] as Uint32Array)[at & PIECE_MASK] = number;
    this.#end += 1;
  }

  /** Pushes `numbers[from, to)`, each with `more` added. */
  pushAll(numbers: Uint32Array, from: number, to: number, more: number): void {
    for (let next = from; next < to; ) {
      const isFirst = (this.#end & PIECE_MASK) === 0;
      this.push((numbers[next] as number) + more);
      // Whole pieces go before the last one, whose first number then moves on.
      for (; isFirst && next + PIECE_LENGTH < to; next += PIECE_LENGTH) {
        const narrow = this.#narrowed(numbers, next, more);
        if (narrow === undefined) break;
        this.#pieces.splice(-1, 0, narrow);
        this.#end += PIECE_LENGTH;
      }
      const piece = this.#pieces.at(-1) as Uint32Array;
      const start = (this.#end - 1) & PIECE_MASK;
      const end = Math.min(PIECE_LENGTH, start + to - next);
      for (let at = start; at < end; at++) piece[at] = ((numbers[next++] as number) + (more | 0)) | 0;
      this.#end += end - start - 1;
    }
  }

  /** The last piece is never narrow. Its memory serves the next one: V8 does not count it, and would leave it for long. */
  #addPiece(): void {
    const full = this.#pieces.at(-1) as Uint32Array | undefined;
    const narrow = full === undefined || this.#lent.has(full) ? undefined : this.#narrowed(full, 0, 0);
    if (narrow === undefined) this.#pieces.push(newPiece());
    else this.#pieces.splice(-1, 0, narrow);
  }

  /** A narrow piece of the numbers from `from` on, each with `more` added; undefined if they do not fit. */
  #narrowed(numbers: Uint32Array, from: number, more: number): Uint16Array | undefined {
    const piece = this.#spare ?? new Uint16Array(stateMemory(2 * baseOf(PIECE_LENGTH)));
    const fits = fillNarrow(numbers, from, more | 0, piece);
    this.#spare = fits ? undefined : piece;
    return fits ? piece : undefined;
  }

  /** The number at an index from `start` up to, not including, `end`. */
  at(index: number): number {
    const at = index - this.#origin;
    return numberIn(this.#pieces, at);
  }

  set(index: number, number: number): void {
    const at = index - this.#origin;
    let piece = this.#pieces[at >>> PIECE_BITS] as Piece;
    if (piece instanceof Uint16Array || this.#lent.has(piece)) {
      this.#last = undefined;
      piece = newPiece();
      for (let i = 0; i < PIECE_LENGTH; i++) piece[i] = numberIn(this.#pieces, (at & ~PIECE_MASK) + i);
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
  readonly #pieces: readonly Piece[];
  readonly #first: number;
  readonly length: number;

  /** `first`: where it begins in the first piece. */
  constructor(pieces: readonly Piece[], first: number, length: number) {
    this.#pieces = pieces;
    this.#first = first;
    this.length = length;
  }

  at(index: number): number | undefined {
    return index >= 0 && index < this.length ? numberIn(this.#pieces, this.#first + index) : undefined;
  }
}

function newPiece(): Uint32Array {
  return new Uint32Array(stateMemory(4 * PIECE_LENGTH));
}

function numberIn(pieces: readonly Piece[], at: number): number {
  const piece = pieces[at >>> PIECE_BITS] as Piece;
  const i = at & PIECE_MASK;
  if (piece instanceof Uint32Array) return piece[i] as number;
  const base = baseOf(i);
  return (((piece[base] as number) << 16) + (piece[base + 1] as number) + (piece[i] as number)) >>> 0;
}

/** Fills a narrow piece. Returns false if some number is too far from its base, or below it. */
function fillNarrow(numbers: Uint32Array, from: number, more: number, piece: Uint16Array): boolean {
  for (let first = 0; first < PIECE_LENGTH; first += GROUP_LENGTH) {
    const base = (numbers[from + first] as number) | 0;
    let distances = 0;
    for (let i = first; i < first + GROUP_LENGTH; i++) {
      const distance = ((numbers[(from + i) | 0] as number) - base) | 0;
      piece[i] = distance;
      distances |= distance;
    }
    if (distances >>> 16 !== 0) return false;
    piece[baseOf(first)] = (base + more) >>> 16;
    piece[baseOf(first) + 1] = base + more;
  }
  return true;
}

/** Where a narrow piece has the base of its number `i`. */
function baseOf(i: number): number {
  return PIECE_LENGTH + 2 * (i >>> GROUP_BITS);
}
