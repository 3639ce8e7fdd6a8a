/**
 * Reads the format of `byte-writer.ts` from untrusted bytes. Checks every read against the end. After the first failure all reads return
 * harmless values, so a decoder can run to its end and check `ok` there (and in every loop). Never throws, and never allocates by a length
 * from the input.
 */

import { uint64From } from '../base/halves.ts';
import { peerListElementsMax } from '../base/limits.ts';

const noBytes = Buffer.alloc(0);

/** A cursor over one frame's payload. Byte arrays it returns are views into it. */
export class ByteReader {
  readonly #bytes: Buffer;
  #at = 0;
  #ok = true;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  /** False once a value was missing or out of range. */
  get ok(): boolean {
    return this.#ok;
  }

  /** Unread bytes. */
  get left(): number {
    return this.#bytes.byteLength - this.#at;
  }

  /** True if all reads succeeded and no bytes are left. */
  get finished(): boolean {
    return this.#ok && this.left === 0;
  }

  /** Marks the bytes as malformed, for a value without meaning. */
  fail(): void {
    this.#ok = false;
    this.#at = this.#bytes.byteLength;
  }

  u8(): number {
    const value = this.#bytes[this.#at];
    if (value === undefined) {
      this.fail();
      return 0;
    }
    this.#at++;
    return value;
  }

  bool(): boolean {
    const value = this.u8();
    if (value > 1) this.fail();
    return value === 1;
  }

  /** A safe integer of 0 or more. */
  varint(): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 8; i++) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (!Number.isSafeInteger(value)) break;
        return value;
      }
      scale *= 0x80;
    }
    this.fail();
    return 0;
  }

  u64(): bigint {
    if (this.left < 8) {
      this.fail();
      return 0n;
    }
    this.#at += 8;
    return uint64From(this.#bytes.readInt32LE(this.#at - 4), this.#bytes.readInt32LE(this.#at - 8));
  }

  i64(): bigint {
    return BigInt.asIntN(64, this.u64());
  }

  /** A finite number. */
  f64(): number {
    if (this.left < 8) {
      this.fail();
      return 0;
    }
    this.#at += 8;
    const value = this.#bytes.readDoubleLE(this.#at - 8);
    if (Number.isFinite(value)) return value;
    this.fail();
    return 0;
  }

  /** A length and its bytes, as a view. */
  bytes(): Buffer {
    return this.raw(this.varint());
  }

  text(): string {
    return this.bytes().toString('utf8');
  }

  /** The next `length` bytes, as a view. */
  raw(length: number): Buffer {
    if (!this.#ok || length > this.left) {
      this.fail();
      return noBytes;
    }
    this.#at += length;
    return this.#bytes.subarray(this.#at - length, this.#at);
  }

  /**
   * A list: its length, then that many results of `read`. Each element takes at least `elementBytesMin` bytes, so an impossible length is
   * refused before the first one is read.
   */
  list<T>(elementBytesMin: number, read: () => T): T[] {
    const length = this.varint();
    const list: T[] = [];
    if (length > peerListElementsMax || length * elementBytesMin > this.left) this.fail();
    for (let i = 0; i < length && this.#ok; i++) list.push(read());
    return list;
  }
}
