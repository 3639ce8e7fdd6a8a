/**
 * A buffer that is read in many small parts. `subarray` asks native code for the memory each time, which takes longer than making the view.
 * A `DataView` reads whole words.
 */

type BufferClass = new (memory: ArrayBufferLike, offset: number, length: number) => Buffer;

/** The class whose objects `subarray` returns. Node names it; other runtimes may not. */
const Part = (Buffer as { readonly [Symbol.species]?: unknown })[Symbol.species];
const isNamed = typeof Part === 'function' && Part !== Buffer && Part.prototype === Buffer.prototype;

export class Viewed {
  readonly bytes: Buffer;
  readonly view: DataView;
  readonly #memory: ArrayBufferLike;
  readonly #offset: number;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
    this.#memory = bytes.buffer;
    this.#offset = bytes.byteOffset;
    this.view = new DataView(this.#memory, this.#offset, bytes.length);
  }

  /** As `subarray`, for a range that the caller has checked. */
  part(start: number, end: number): Buffer {
    if (!isNamed) return this.bytes.subarray(start, end);
    return new (Part as BufferClass)(this.#memory, this.#offset + start, end - start);
  }
}
