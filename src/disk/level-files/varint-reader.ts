/** Reads the numbers of variable length that all of LevelDB's files are made of. */

/** A block's place in the file, without its trailer. */
export interface Block {
  readonly offset: number;
  readonly size: number;
}

/** Reads LevelDB's variable-length numbers from a range of a file; undefined for an invalid one. */
export class VarintReader {
  readonly #file: Buffer;
  readonly #end: number;
  #at: number;

  constructor(file: Buffer, start: number, end: number) {
    this.#file = file;
    this.#at = start;
    this.#end = end;
  }

  get finished(): boolean {
    return this.#at >= this.#end;
  }

  /** A number below 2^49, more than any file's size, in its shortest form. */
  varint(): number | undefined {
    let value = 0;
    for (let unit = 1; unit < 2 ** 49; unit *= 128) {
      const byte = this.#at < this.#end ? this.#file[this.#at++] : undefined;
      if (byte === undefined) return undefined;
      value += (byte & 0x7f) * unit;
      // A trailing byte of 0 is a longer form of the same number, which LevelDB never writes: a flipped bit.
      if (byte < 128) return byte === 0 && unit > 1 ? undefined : value;
    }
    return undefined;
  }

  /** Whether only padding follows. */
  onlyZerosLeft(): boolean {
    return this.#file.subarray(this.#at, this.#end).every((byte) => byte === 0);
  }

  block(): Block | undefined {
    const offset = this.varint();
    const size = this.varint();
    return offset === undefined || size === undefined ? undefined : { offset, size };
  }

  /** The next `count` bytes. */
  bytes(count: number | undefined): Buffer | undefined {
    if (count === undefined || this.#at + count > this.#end) return undefined;
    this.#at += count;
    return this.#file.subarray(this.#at - count, this.#at);
  }

  skip(count: number): void {
    this.#at += count;
  }

  /** A reader of the next `count` bytes. */
  take(count: number): VarintReader | undefined {
    const start = this.#at;
    this.#at += count;
    return this.#at <= this.#end ? new VarintReader(this.#file, start, this.#at) : undefined;
  }
}
