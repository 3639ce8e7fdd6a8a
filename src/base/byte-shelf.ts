/**
 * A long row of bytes that grows at its end and is dropped from its start, in memory that is used again. Bytes are copied in and out, so
 * nobody has a view of what is overwritten. Each keeps its position for ever.
 */
import { assert } from './assert.ts';
import { longLivedBytes } from './bytes.ts';

const slabBytes = 64 * 1024;
/** Dropped slabs that are kept. */
const sparesMax = 128;

export class ByteShelf {
  readonly #slabs: Buffer[] = [];
  readonly #spares: Buffer[] = [];
  /** Position of the first slab's first byte. */
  #origin = 0;
  #end = 0;

  /** Returns the position of the copy. */
  add(bytes: Uint8Array): number {
    const start = this.#end;
    for (let done = 0; done < bytes.length; ) {
      const at = this.#end % slabBytes;
      if (at === 0) this.#slabs.push(this.#spares.pop() ?? longLivedBytes(slabBytes));
      const count = Math.min(bytes.length - done, slabBytes - at);
      (this.#slabs.at(-1) as Buffer).set(count === bytes.length ? bytes : bytes.subarray(done, done + count), at);
      done += count;
      this.#end += count;
    }
    return start;
  }

  copyOf(start: number, length: number): Buffer {
    assert(start >= this.#origin && start + length <= this.#end, 'byte-shelf: the bytes are held');
    const copy = longLivedBytes(length);
    for (let done = 0; done < length; ) {
      const at = start + done - this.#origin;
      done += (this.#slabs[Math.floor(at / slabBytes)] as Buffer).copy(copy, done, at % slabBytes);
    }
    return copy;
  }

  /** Gives up the bytes before a position that is not beyond the end. */
  dropBelow(position: number): void {
    const dropped = this.#slabs.splice(0, Math.floor((position - this.#origin) / slabBytes));
    this.#origin += dropped.length * slabBytes;
    this.#spares.push(...dropped.slice(0, sparesMax - this.#spares.length));
  }
}
