/** Compares keys inside larger buffers without subarrays, because loading the backend compares millions of keys. */
import { BufferView, copyWords, ensureCapacity } from './buffer-view.ts';

/** Number of equal bytes at the start of `a[aStart, +length)` and `b[bStart, +length)`. */
export function commonPrefixLength(a: DataView, aStart: number, b: DataView, bStart: number, length: number): number {
  let i = 0;
  while (i + 4 <= length && a.getInt32(aStart + i, true) === b.getInt32(bStart + i, true)) i += 4;
  while (i < length && a.getUint8(aStart + i) === b.getUint8(bStart + i)) i++;
  return i;
}

/** Byte order of `a[aStart, +aLength)` and `b[bStart, +bLength)`: negative, zero or positive. */
export function compareViews(
  a: DataView,
  aStart: number,
  aLength: number,
  b: DataView,
  bStart: number,
  bLength: number,
): number {
  const shortest = Math.min(aLength, bLength);
  let i = 0;
  for (; i + 4 <= shortest; i += 4) {
    const left = a.getUint32(aStart + i);
    const right = b.getUint32(bStart + i);
    if (left !== right) return left < right ? -1 : 1;
  }
  while (i < shortest && a.getUint8(aStart + i) === b.getUint8(bStart + i)) i++;
  return i < shortest ? a.getUint8(aStart + i) - b.getUint8(bStart + i) : aLength - bLength;
}

/** Checks that keys are strictly ascending by keeping a copy of the previous one. */
export class LastKey {
  #copy = new BufferView(Buffer.alloc(64));
  /** -1 before the first key. */
  #length = -1;

  /** Returns whether `key[start, +length)` is greater than the previous key, and remembers it if so. */
  advanceTo(key: DataView, start: number, length: number): boolean {
    if (compareViews(key, start, length, this.#copy.view, 0, this.#length) <= 0) return false;
    this.#copy = ensureCapacity(this.#copy, length);
    this.#length = copyWords(key, start, length, this.#copy.view, 0);
    return true;
  }
}
