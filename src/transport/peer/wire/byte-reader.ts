/**
 * Reads the output of `ByteWriter` from untrusted bytes, with bounds checks. After the first failure every read returns
 * a zero value, so a decoder needs to check `ok` only at its end and in loops. It never throws, and never allocates
 * based on a length in the input.
 */

import { uint64From } from '../../../base/binary/int64.ts';
import { readInt32LE } from '../../../base/bytes.ts';
import { peerListElementsMax } from '../../../base/limits.ts';

const noBytes = Buffer.alloc(0);

/** A cursor over one frame's payload. Byte arrays it returns are views into it. */
export class ByteReader {
  readonly #bytes: Buffer;
  #offset = 0;
  #ok = true;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  /** False once a value was missing or out of range. */
  get ok(): boolean {
    return this.#ok;
  }

  get remaining(): number {
    return this.#bytes.byteLength - this.#offset;
  }

  /** True if all reads succeeded and no bytes are left. */
  get finished(): boolean {
    return this.#ok && this.remaining === 0;
  }

  /** Marks the input as malformed. */
  fail(): void {
    this.#ok = false;
    this.#offset = this.#bytes.byteLength;
  }

  u8(): number {
    const value = this.#bytes[this.#offset];
    if (value === undefined) {
      this.fail();
      return 0;
    }
    this.#offset++;
    return value;
  }

  bool(): boolean {
    const value = this.u8();
    if (value > 1) this.fail();
    return value === 1;
  }

  /**
   * One of `values`, encoded as its index in one byte. An invalid index marks the input as malformed and yields the
   * first value.
   */
  oneOf<T>(values: readonly T[]): T {
    const value = values[this.u8()];
    if (value === undefined) this.fail();
    return value ?? (values[0] as T);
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
    if (this.remaining < 8) {
      this.fail();
      return 0n;
    }
    this.#offset += 8;
    return uint64From(readInt32LE(this.#bytes, this.#offset - 4), readInt32LE(this.#bytes, this.#offset - 8));
  }

  i64(): bigint {
    return BigInt.asIntN(64, this.u64());
  }

  /** A finite number. */
  f64(): number {
    if (this.remaining < 8) {
      this.fail();
      return 0;
    }
    this.#offset += 8;
    const value = this.#bytes.readDoubleLE(this.#offset - 8);
    if (Number.isFinite(value)) return value;
    this.fail();
    return 0;
  }

  /** A length and its bytes, as a view. */
  bytes(): Buffer {
    return this.raw(this.varint());
  }

  text(bytesMax = Number.POSITIVE_INFINITY): string {
    const bytes = this.bytes();
    if (bytes.byteLength > bytesMax) this.fail();
    return bytes.toString('utf8');
  }

  /** The next `length` bytes, as a view. */
  raw(length: number): Buffer {
    if (!this.#ok || length > this.remaining) {
      this.fail();
      return noBytes;
    }
    this.#offset += length;
    return this.#bytes.subarray(this.#offset - length, this.#offset);
  }

  /**
   * Reads a length and then that many elements. Each takes at least `elementBytesMin` bytes, so an impossible length is
   * rejected up front.
   */
  list<T>(elementBytesMin: number, read: (reader: ByteReader) => T): T[] {
    const length = this.varint();
    const list: T[] = [];
    if (length > peerListElementsMax || length * elementBytesMin > this.remaining) this.fail();
    for (let i = 0; i < length && this.#ok; i++) list.push(read(this));
    return list;
  }
}
