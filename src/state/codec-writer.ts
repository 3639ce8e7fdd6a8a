/**
 * Writes tuples as msgpack, byte for byte like the library that wrote the first logs (a test compares them). Clamps numbers to their
 * ranges, so that everything written can be read. Owns the forms; `codec-fields.ts` reads them.
 */
import { highOf, lowOf } from '../base/halves.ts';
import { viewOf } from '../base/viewed.ts';

const ROOM_BYTES = 4096;
/** The buffer of a single huge command is not kept. */
const KEPT_BYTES_MAX = 64 * ROOM_BYTES;

/** Writes one tuple at a time: `begin`, values, `end`. Reuses its buffer. */
export class TupleWriter {
  #bytes = Buffer.allocUnsafeSlow(ROOM_BYTES);
  #view = viewOf(this.#bytes);
  #at = 0;

  /** `bytes`: about how many will come, if that is known. */
  begin(bytes = 0): this {
    this.#at = 0;
    this.#room(bytes);
    return this;
  }

  /** The bytes, which nobody else has. */
  end(): Uint8Array {
    const bytes = this.#bytes;
    if (bytes.length > KEPT_BYTES_MAX) {
      this.#bytes = Buffer.allocUnsafeSlow(ROOM_BYTES);
      this.#view = viewOf(this.#bytes);
      if (bytes.length - this.#at <= 2 * ROOM_BYTES) return bytes.subarray(0, this.#at);
    }
    const copy = Buffer.allocUnsafe(this.#at);
    copyShort(bytes, copy);
    return copy;
  }

  /** Begins a tuple of `length` values. */
  tuple(length: number): this {
    this.#room(5);
    if (length < 0x10) this.#bytes[this.#at++] = 0x90 | length;
    else if (length < 0x1_0000) this.#uint16(0xdc, length);
    else this.#uint32(0xdd, length);
    return this;
  }

  /** Writes a number as a safe integer. Clamping changes no meaning: no revision, count or time of ours is larger. */
  whole(value: number): this {
    const number = Number.isSafeInteger(value) ? value : safe(value);
    this.#room(9);
    if (number >>> 0 === number) this.#unsigned(number);
    else if (number >> 0 === number) this.#negative(number);
    else {
      this.#bytes[this.#at] = 0xcb;
      this.#view.setFloat64(this.#at + 1, number);
      this.#at += 9;
    }
    return this;
  }

  int64(value: bigint): this {
    this.#room(9);
    this.#bytes[this.#at] = 0xd3;
    // Larger values are truncated like by `BigInt.asIntN`.
    this.#view.setInt32(this.#at + 1, highOf(value));
    this.#view.setInt32(this.#at + 5, lowOf(value));
    this.#at += 9;
    return this;
  }

  uint64(value: bigint): this {
    this.int64(value);
    if (highOf(value) < 0) this.#bytes[this.#at - 9] = 0xcf;
    return this;
  }

  bytes(value: Uint8Array): this {
    const { length } = value;
    this.#room(5 + length);
    if (length < 0x100) {
      this.#bytes[this.#at++] = 0xc4;
      this.#bytes[this.#at++] = length;
    } else if (length < 0x1_0000) this.#uint16(0xc5, length);
    else this.#uint32(0xc6, length);
    if (length > 0) this.#bytes.set(value, this.#at);
    this.#at += length;
    return this;
  }

  /** Adds values that another writer has written. */
  written(values: Uint8Array): this {
    this.#room(values.length);
    this.#bytes.set(values, this.#at);
    this.#at += values.length;
    return this;
  }

  text(value: string): this {
    const encoded = Buffer.from(value, 'utf8');
    const { length } = encoded;
    this.#room(5 + length);
    if (length < 0x20) this.#bytes[this.#at++] = 0xa0 | length;
    else if (length < 0x100) {
      this.#bytes[this.#at++] = 0xd9;
      this.#bytes[this.#at++] = length;
    } else if (length < 0x1_0000) this.#uint16(0xda, length);
    else this.#uint32(0xdb, length);
    this.#bytes.set(encoded, this.#at);
    this.#at += length;
    return this;
  }

  #unsigned(number: number): void {
    if (number < 0x80) this.#bytes[this.#at++] = number;
    else if (number < 0x100) {
      this.#bytes[this.#at++] = 0xcc;
      this.#bytes[this.#at++] = number;
    } else if (number < 0x1_0000) this.#uint16(0xcd, number);
    else this.#uint32(0xce, number);
  }

  #negative(number: number): void {
    if (number >= -0x20) this.#bytes[this.#at++] = 0x100 + number;
    else if (number >= -0x80) {
      this.#bytes[this.#at++] = 0xd0;
      this.#bytes[this.#at++] = 0x100 + number;
    } else if (number >= -0x8000) this.#uint16(0xd1, number & 0xffff);
    else this.#uint32(0xd2, number >>> 0);
  }

  #uint16(form: number, number: number): void {
    this.#bytes[this.#at] = form;
    this.#view.setUint16(this.#at + 1, number);
    this.#at += 3;
  }

  #uint32(form: number, number: number): void {
    this.#bytes[this.#at] = form;
    this.#view.setUint32(this.#at + 1, number);
    this.#at += 5;
  }

  #room(bytes: number): void {
    const needed = this.#at + bytes;
    if (needed <= this.#bytes.length) return;
    // Small fields follow a large value.
    const wider = Buffer.allocUnsafeSlow(Math.max(needed + ROOM_BYTES, this.#bytes.length * 2));
    this.#bytes.copy(wider, 0, 0, this.#at);
    this.#bytes = wider;
    this.#view = viewOf(wider);
  }
}

/** Fills `to` with the first bytes of `from`. Up to 64, a loop is faster than a view and a call into native code. */
function copyShort(from: Buffer, to: Buffer): void {
  if (to.length > 64) from.copy(to);
  else for (let at = 0; at < to.length; at++) to[at] = from[at] as number;
}

function safe(value: number): number {
  if (Number.isNaN(value)) return 0;
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, Math.trunc(value)));
}
