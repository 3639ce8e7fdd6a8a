/**
 * Columns of numbers by slot, built for a million leases. A column consists of fixed pieces, each allocated at the first write to its
 * range: growth copies nothing, and unwritten ranges take no memory and read as 0. Each kind of number has its own class, although the code
 * is the same: shared code would see all kinds and box doubles.
 */
import { stateMemory } from './bytes.ts';

/** Slots of one piece, a power of two: 64 to 128 KiB each. */
const PIECE_BITS = 14;
const PIECE_SLOTS = 1 << PIECE_BITS;
const PIECE_MASK = PIECE_SLOTS - 1;

/** Doubles: stamps, times. */
export class Float64Column {
  readonly #pieces: (Float64Array | undefined)[] = [];

  get(slot: number): number {
    const piece = this.#pieces[slot >>> PIECE_BITS];
    return piece === undefined ? 0 : (piece[slot & PIECE_MASK] as number);
  }

  set(slot: number, value: number): void {
    let piece = this.#pieces[slot >>> PIECE_BITS];
    if (piece === undefined) {
      piece = new Float64Array(stateMemory(8 * PIECE_SLOTS));
      place(this.#pieces, slot >>> PIECE_BITS, piece);
    }
    piece[slot & PIECE_MASK] = value;
  }
}

/** Whole numbers of 32 bits. */
export class Int32Column {
  readonly #pieces: (Int32Array | undefined)[] = [];

  get(slot: number): number {
    const piece = this.#pieces[slot >>> PIECE_BITS];
    return piece === undefined ? 0 : (piece[slot & PIECE_MASK] as number);
  }

  set(slot: number, value: number): void {
    let piece = this.#pieces[slot >>> PIECE_BITS];
    if (piece === undefined) {
      piece = new Int32Array(stateMemory(4 * PIECE_SLOTS));
      place(this.#pieces, slot >>> PIECE_BITS, piece);
    }
    piece[slot & PIECE_MASK] = value;
  }

  /** Sets `count` numbers, from slot `first` on. */
  setAll(first: number, values: Int32Array, count: number): void {
    const bytes = new Uint8Array(values.buffer, values.byteOffset, 4 * count);
    for (let done = 0; done < count; ) {
      this.set(first + done, 0);
      const piece = this.#pieces[(first + done) >>> PIECE_BITS] as Int32Array;
      const at = (first + done) & PIECE_MASK;
      const end = Math.min(count, done + PIECE_SLOTS - at);
      // `set` moves shared memory byte by byte.
      Buffer.from(piece.buffer, 4 * at, 4 * (end - done)).fill(bytes.subarray(4 * done, 4 * end));
      done = end;
    }
  }
}

/** Whole numbers from 0 to 255. */
export class Uint8Column {
  readonly #pieces: (Uint8Array | undefined)[] = [];

  get(slot: number): number {
    const piece = this.#pieces[slot >>> PIECE_BITS];
    return piece === undefined ? 0 : (piece[slot & PIECE_MASK] as number);
  }

  set(slot: number, value: number): void {
    let piece = this.#pieces[slot >>> PIECE_BITS];
    if (piece === undefined) {
      piece = new Uint8Array(stateMemory(PIECE_SLOTS));
      place(this.#pieces, slot >>> PIECE_BITS, piece);
    }
    piece[slot & PIECE_MASK] = value;
  }
}

/** Stores a piece without leaving holes, which would make V8's array slow. */
function place<T>(pieces: (T | undefined)[], at: number, piece: T): void {
  while (pieces.length <= at) pieces.push(undefined);
  pieces[at] = piece;
}
