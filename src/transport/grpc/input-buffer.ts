/**
 * Buffers request bytes that cannot be processed yet. They are copied, because a client may send single bytes, and a
 * view of each would use a hundred times the memory.
 */

const emptyBuffer = Buffer.allocUnsafe(0);

export class InputBuffer {
  #bytes: Buffer = emptyBuffer;
  #from = 0;
  #to = 0;

  /** A view of the unread bytes. */
  get bytes(): Buffer {
    return this.#bytes.subarray(this.#from, this.#to);
  }

  add(bytes: Uint8Array, from: number, to: number): this {
    const end = this.#to + to - from;
    if (end > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(2 * (end - this.#from));
      this.#bytes.copy(larger, 0, this.#from, this.#to);
      this.#bytes = larger;
      this.#to -= this.#from;
      this.#from = 0;
    }
    this.#bytes.set(bytes.subarray(from, to), this.#to);
    this.#to += to - from;
    return this;
  }

  /**
   * Passes the unread bytes to `reader`, which may retain them and returns the offset at which it stopped. Returns
   * whether all were read.
   */
  read(reader: (bytes: Uint8Array, from: number, to: number) => number): boolean {
    this.#from = reader(this.#bytes, this.#from, this.#to);
    return this.#from === this.#to;
  }
}
