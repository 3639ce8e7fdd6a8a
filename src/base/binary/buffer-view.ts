/**
 * A `Buffer` paired with a `DataView`, for reading many small fields. It caches the backing memory, because most of the
 * cost of `Buffer.subarray` is the native call that fetches it.
 */

type BufferClass = new (memory: ArrayBufferLike, offset: number, length: number) => Buffer;

/** The constructor that `subarray` uses. Node exposes it, but other runtimes may not. */
const FastBuffer = (Buffer as { readonly [Symbol.species]?: unknown })[Symbol.species];
const hasFastBuffer =
  typeof FastBuffer === 'function' && FastBuffer !== Buffer && FastBuffer.prototype === Buffer.prototype;

export class BufferView {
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

  /** Like `Buffer.subarray`, but the caller must check the bounds. */
  subarray(start: number, end: number): Buffer {
    if (!hasFastBuffer) return this.bytes.subarray(start, end);
    return new (FastBuffer as BufferClass)(this.#memory, this.#offset + start, end - start);
  }
}

export function toDataView(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Returns `buffer` if it is large enough, or else a new one. The contents are not copied. */
export function ensureCapacity(buffer: BufferView, byteCount: number): BufferView {
  return byteCount <= buffer.bytes.length ? buffer : new BufferView(Buffer.alloc(2 * byteCount));
}

/** Above this length a loop over words is slower than a call into native code. */
export const wordCopyBytesMax = 768;

/**
 * Copies bytes and returns the target offset after them. It moves eight bytes at a time as doubles until it meets a
 * NaN, whose bits V8 may change. It copies the rest as integers. `| 0` avoids overflow checks.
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
  for (const last = (end - 4) | 0; target <= last; source = (source + 4) | 0, target = (target + 4) | 0) {
    to.setInt32(target, from.getInt32(source, true), true);
  }
  for (; target < end; source++, target++) to.setInt8(target, from.getInt8(source));
  return end;
}
