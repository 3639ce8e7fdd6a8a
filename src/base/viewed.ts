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

/**
 * Copies eight bytes at a time as doubles, up to the first NaN, whose bits V8 may change. Returns the end of the copy. With `| 0` V8 checks
 * no sum for overflow.
 */
export function copyWords(from: DataView, start: number, length: number, to: DataView, at: number): number {
  const end = (at + length) | 0;
  let source = start | 0;
  let target = at | 0;
  for (const last = (end - 32) | 0; target <= last; source = (source + 32) | 0, target = (target + 32) | 0) {
    const a = from.getFloat64(source, true);
    const b = from.getFloat64((source + 8) | 0, true);
    const c = from.getFloat64((source + 16) | 0, true);
    const d = from.getFloat64((source + 24) | 0, true);
    if (Number.isNaN(a) || Number.isNaN(b) || Number.isNaN(c) || Number.isNaN(d)) break;
    to.setFloat64(target, a, true);
    to.setFloat64((target + 8) | 0, b, true);
    to.setFloat64((target + 16) | 0, c, true);
    to.setFloat64((target + 24) | 0, d, true);
  }
  for (const last = (end - 4) | 0; target <= last; source = (source + 4) | 0, target = (target + 4) | 0)
    to.setInt32(target, from.getInt32(source, true), true);
  for (; target < end; source++, target++) to.setInt8(target, from.getInt8(source));
  return end;
}
