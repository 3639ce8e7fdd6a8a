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

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** `room` if it has so many bytes, else a larger one without its content. */
export function atLeast(room: Viewed, byteCount: number): Viewed {
  return byteCount <= room.bytes.length ? room : new Viewed(Buffer.alloc(2 * byteCount));
}

/** Above this length a loop over words is slower than a call into native code. */
export const wordsBytesMax = 768;

/** Copies eight bytes at a time as doubles, up to the first NaN, whose bits V8 may change. Returns the end of the copy. */
export function copyWords(from: DataView, start: number, length: number, to: DataView, at: number): number {
  let i = 0;
  for (; i + 32 <= length; i += 32) {
    const a = from.getFloat64(start + i, true);
    const b = from.getFloat64(start + i + 8, true);
    const c = from.getFloat64(start + i + 16, true);
    const d = from.getFloat64(start + i + 24, true);
    if (Number.isNaN(a) || Number.isNaN(b) || Number.isNaN(c) || Number.isNaN(d)) break;
    to.setFloat64(at + i, a, true);
    to.setFloat64(at + i + 8, b, true);
    to.setFloat64(at + i + 16, c, true);
    to.setFloat64(at + i + 24, d, true);
  }
  for (; i + 4 <= length; i += 4) to.setInt32(at + i, from.getInt32(start + i, true), true);
  for (; i < length; i++) to.setInt8(at + i, from.getInt8(start + i));
  return at + length;
}
