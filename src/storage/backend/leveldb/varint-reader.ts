/** Decodes the varints and block handles in LevelDB's files. */

/** A block's position in the file, excluding its trailer. */
export interface BlockHandle {
  readonly offset: number;
  readonly size: number;
}

/** Reads from a range of a file. Methods return undefined for invalid input. */
export class VarintReader {
  readonly #file: Buffer;
  readonly #end: number;
  #offset: number;

  constructor(file: Buffer, start = 0, end = file.length) {
    this.#file = file;
    this.#offset = start;
    this.#end = end;
  }

  get isAtEnd(): boolean {
    return this.#offset >= this.#end;
  }

  /** Reads a varint, which must be in its shortest form and below 2^49. That exceeds any file's size. */
  varint(): number | undefined {
    let value = 0;
    for (let multiplier = 1; multiplier < 2 ** 49; multiplier *= 128) {
      const byte = this.#offset < this.#end ? this.#file[this.#offset++] : undefined;
      if (byte === undefined) return undefined;
      value += (byte & 0x7f) * multiplier;
      // A trailing zero byte is a non-canonical encoding. LevelDB never writes one, so it indicates corruption.
      if (byte < 128) return byte === 0 && multiplier > 1 ? undefined : value;
    }
    return undefined;
  }

  /** Whether all unread bytes in the range are zero. */
  isRestZero(): boolean {
    return this.#file.subarray(this.#offset, this.#end).every((byte) => byte === 0);
  }

  blockHandle(): BlockHandle | undefined {
    const offset = this.varint();
    const size = this.varint();
    return offset === undefined || size === undefined ? undefined : { offset, size };
  }

  bytes(count: number | undefined): Buffer | undefined {
    if (count === undefined || this.#offset + count > this.#end) return undefined;
    this.#offset += count;
    return this.#file.subarray(this.#offset - count, this.#offset);
  }
}
