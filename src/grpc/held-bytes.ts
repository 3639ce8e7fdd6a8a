/**
 * Request bytes that cannot be processed yet, as one copy. A client may send single bytes, and a view of each would cost a hundred
 * times as much.
 */

const nothing = Buffer.allocUnsafe(0);

export class HeldBytes {
  #bytes: Buffer = nothing;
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

  /** Passes all bytes to `reader`, which returns where it stopped, and may keep what it has read. Returns whether none are left. */
  read(reader: (bytes: Uint8Array, from: number, to: number) => number): boolean {
    this.#from = reader(this.#bytes, this.#from, this.#to);
    return this.#from === this.#to;
  }
}
