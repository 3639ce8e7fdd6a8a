/**
 * A pool of fixed-length arrays carved from large slabs. Ten million keys need 50,000 arrays, and a full garbage
 * collection visits every array that has its own buffer. Released arrays are reused; memory is freed only with the
 * pool.
 */
import { allocStateMemory, allocStatePages } from '../bytes.ts';

/** Slabs double up to this size, so that a small state uses little memory. */
const slabBytesMax = 256 * 1024;

export class Int32ArrayPool {
  readonly #length: number;
  readonly #unused: Int32Array[] = [];
  #slab = allocStateMemory(0);
  /** Cached, because reading the length of a growable buffer is a native call. */
  #slabBytes = 0;
  #offset = 0;

  /** `length` must be a power of two. */
  constructor(length: number) {
    this.#length = length;
  }

  /** A new array is zeroed, but a reused one is not. */
  acquire(): Int32Array {
    return this.#unused.pop() ?? this.#allocate();
  }

  release(array: Int32Array): void {
    this.#unused.push(array);
  }

  #allocate(): Int32Array {
    const bytes = 4 * this.#length;
    if (this.#offset === this.#slabBytes) {
      const slabBytes = Math.max(bytes, Math.min(2 * this.#offset, slabBytesMax));
      this.#slab = slabBytes < slabBytesMax ? allocStateMemory(slabBytes) : allocStatePages(slabBytes);
      this.#slabBytes = slabBytes;
      this.#offset = 0;
    }
    this.#offset += bytes;
    return new Int32Array(this.#slab, this.#offset - bytes, this.#length);
  }
}
