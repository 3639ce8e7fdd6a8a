/** A reusable buffer for short-lived data, because V8 marks its whole heap after every 64 MiB of new buffers. */

export class ScratchBuffer {
  readonly #bytesMax: number;
  #buffer = Buffer.alloc(0);
  /**
   * The last view returned. The next request usually has the same size, and creating a view costs as much as filling a
   * small one.
   */
  #last = this.#buffer;

  /** Buffers larger than `bytesMax` are not reused. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Returns uninitialized bytes that are valid until the next call. */
  take(count: number): Buffer {
    if (count > this.#bytesMax) return Buffer.allocUnsafeSlow(count);
    if (count === this.#last.length) return this.#last;
    if (count > this.#buffer.length) this.#buffer = Buffer.allocUnsafeSlow(Math.min(2 * count, this.#bytesMax));
    this.#last = this.#buffer.subarray(0, count);
    return this.#last;
  }
}
