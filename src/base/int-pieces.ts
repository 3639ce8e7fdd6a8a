/**
 * Arrays of one length, cut from a few large pieces of memory. Ten million keys have 50,000 of them, and V8's full collections
 * visit each that has memory of its own. What is given back is used again, and stays until the owner goes.
 */
import { stateMemory, statePages } from './bytes.ts';

/** Pieces double up to this size, so that a small state stays small. */
const slabBytesMax = 256 * 1024;

export class IntPieces {
  readonly #length: number;
  readonly #unused: Int32Array[] = [];
  #slab = stateMemory(0);
  /** V8 asks native code for the length of memory in pages. */
  #slabBytes = 0;
  #at = 0;

  /** `length`: a power of two. */
  constructor(length: number) {
    this.#length = length;
  }

  /** A new array is cleared; one that was given back is not. */
  take(): Int32Array {
    return this.#unused.pop() ?? this.#cut();
  }

  giveBack(piece: Int32Array): void {
    this.#unused.push(piece);
  }

  #cut(): Int32Array {
    const bytes = 4 * this.#length;
    if (this.#at === this.#slabBytes) {
      const slabBytes = Math.max(bytes, Math.min(2 * this.#at, slabBytesMax));
      this.#slab = slabBytes < slabBytesMax ? stateMemory(slabBytes) : statePages(slabBytes);
      this.#slabBytes = slabBytes;
      this.#at = 0;
    }
    this.#at += bytes;
    return new Int32Array(this.#slab, this.#at - bytes, this.#length);
  }
}
