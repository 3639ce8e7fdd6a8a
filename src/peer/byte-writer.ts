/**
 * Builds byte sequences for the peer wire from slabs: copies small values into the slab and passes large byte arrays on by reference. Owns
 * the number layouts (little endian, LEB128 varints). Knows no messages. `byte-reader.ts` reads them.
 */

import { assert } from '../base/assert.ts';
import { write64LE } from '../base/halves.ts';

/** Larger byte arrays are cheaper to reference than to copy. */
const referenceBytesMin = 8 * 1024;
/** Minimum room at the start of a sequence, so that small messages stay in one piece. */
const headroomBytes = 512;

/** Writes one sequence after another: `begin()`, values, `end()`. */
export class ByteWriter {
  readonly #slabBytes: number;
  /** Slabs are cut, never reused: a socket may hold a piece for any time. */
  #slab: Buffer;
  /** Start and current end of the piece being written. */
  #start = 0;
  #at = 0;
  /** Completed pieces of the current sequence. */
  #pieces: Buffer[] = [];

  constructor(slabBytes = 64 * 1024) {
    this.#slabBytes = slabBytes;
    this.#slab = Buffer.allocUnsafeSlow(slabBytes);
  }

  begin(): void {
    this.#pieces = [];
    this.#start = this.#at;
    this.#room(headroomBytes);
  }

  /** Ends the sequence and returns its pieces in order. Never empty if anything was written. */
  end(): Buffer[] {
    this.#cut();
    return this.#pieces;
  }

  /** Leaves `bytes` free at the front of a new sequence; the caller fills them in the first piece. */
  reserve(bytes: number): void {
    this.#room(bytes);
    this.#at += bytes;
  }

  u8(value: number): void {
    this.#room(1);
    this.#slab[this.#at++] = value;
  }

  bool(value: boolean): void {
    this.u8(value ? 1 : 0);
  }

  /** A safe integer of 0 or more: 1 byte below 128, 8 at most. */
  varint(value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, 'peer wire: varint is a safe integer >= 0');
    this.#room(8);
    const slab = this.#slab;
    let rest = value;
    while (rest >= 0x80) {
      slab[this.#at++] = (rest % 0x80) | 0x80;
      rest = Math.floor(rest / 0x80);
    }
    slab[this.#at++] = rest;
  }

  u32(value: number): void {
    this.#room(4);
    this.#at = this.#slab.writeUInt32LE(value, this.#at);
  }

  /** A member id, or any uint64. */
  u64(value: bigint): void {
    this.#room(8);
    this.#at = write64LE(this.#slab, value, this.#at);
  }

  /** A lease id, or any int64. */
  i64(value: bigint): void {
    this.u64(value);
  }

  /** A number that may be negative or a fraction. */
  f64(value: number): void {
    this.#room(8);
    this.#at = this.#slab.writeDoubleLE(value, this.#at);
  }

  /** A length and its bytes. Keeps a large array by reference: it must not change afterwards. */
  bytes(value: Uint8Array): void {
    this.varint(value.byteLength);
    this.raw(value);
  }

  /** A short text, as UTF-8. */
  text(value: string): void {
    this.bytes(Buffer.from(value, 'utf8'));
  }

  /** Bytes without a length. Keeps a large array by reference: it must not change afterwards. */
  raw(value: Uint8Array): void {
    if (value.byteLength >= referenceBytesMin) {
      this.#cut();
      this.#pieces.push(Buffer.from(value.buffer, value.byteOffset, value.byteLength));
      return;
    }
    this.#room(value.byteLength);
    this.#slab.set(value, this.#at);
    this.#at += value.byteLength;
  }

  #cut(): void {
    if (this.#at > this.#start) this.#pieces.push(this.#slab.subarray(this.#start, this.#at));
    this.#start = this.#at;
  }

  #room(bytes: number): void {
    if (this.#slab.byteLength - this.#at >= bytes) return;
    this.#cut();
    this.#slab = Buffer.allocUnsafeSlow(Math.max(this.#slabBytes, bytes));
    this.#start = 0;
    this.#at = 0;
  }
}
