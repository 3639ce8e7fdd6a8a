/** Memory for bytes that are done with before the next ones are made. V8 marks its whole heap after each 64 MiB of new buffers. */

export class ReusedRoom {
  readonly #bytesMax: number;
  #room = Buffer.alloc(0);
  /** What was handed out last: the next one mostly has the same size, and a view costs as much as filling a small one. */
  #last = this.#room;

  /** More than `bytesMax` is not kept. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Uncleared bytes, valid until the next call. */
  take(count: number): Buffer {
    if (count > this.#bytesMax) return Buffer.allocUnsafeSlow(count);
    if (count === this.#last.length) return this.#last;
    if (count > this.#room.length) this.#room = Buffer.allocUnsafeSlow(Math.min(2 * count, this.#bytesMax));
    this.#last = this.#room.subarray(0, count);
    return this.#last;
  }
}
