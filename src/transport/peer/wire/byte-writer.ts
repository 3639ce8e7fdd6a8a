/**
 * Encodes the primitive values of the peer protocol: little-endian numbers, LEB128 varints and byte strings. Small
 * values are copied into a slab (a buffer shared by consecutive messages), and large byte arrays are passed on by
 * reference. A message is therefore a list of buffers, its pieces.
 */

import { assert } from '../../../base/assert.ts';
import { toDataView } from '../../../base/binary/buffer-view.ts';
import { high32, low32 } from '../../../base/binary/int64.ts';

/** Larger byte arrays are cheaper to reference than to copy. */
const referenceBytesMin = 8 * 1024;
/** Minimum free space at the start of a message, so that small messages stay in one piece. */
const headroomBytes = 512;

/** Writes one message after another: `begin()`, its values, `end()`. */
export class ByteWriter {
  readonly #slabBytes: number;
  /** Slabs are never reused, because a socket may reference a piece indefinitely. */
  #slab: Buffer;
  #view: DataView;
  /** Start and current end of the piece being written. */
  #start = 0;
  #offset = 0;
  /** Completed pieces of the current message. */
  #pieces: Buffer[] = [];

  constructor(slabBytes = 64 * 1024) {
    this.#slabBytes = slabBytes;
    this.#slab = Buffer.allocUnsafeSlow(slabBytes);
    this.#view = toDataView(this.#slab);
  }

  /** Starts a message, leaving `headerBytes` free at the front of its first piece for the caller to fill. */
  begin(headerBytes = 0): void {
    this.#pieces = [];
    this.#start = this.#offset;
    this.#ensureCapacity(Math.max(headerBytes, headroomBytes));
    this.#offset += headerBytes;
  }

  /** Ends the message and returns its pieces in order. Never empty if anything was written. */
  end(): Buffer[] {
    this.#finishPiece();
    return this.#pieces;
  }

  u8(value: number): void {
    this.#ensureCapacity(1);
    this.#slab[this.#offset++] = value;
  }

  bool(value: boolean): void {
    this.u8(value ? 1 : 0);
  }

  /** A safe integer of 0 or more: 1 byte below 128, 8 at most. */
  varint(value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, 'peer wire: a varint must be a safe integer >= 0');
    this.#ensureCapacity(8);
    const slab = this.#slab;
    let rest = value;
    while (rest >= 0x80) {
      slab[this.#offset++] = (rest % 0x80) | 0x80;
      rest = Math.floor(rest / 0x80);
    }
    slab[this.#offset++] = rest;
  }

  u32(value: number): void {
    this.#ensureCapacity(4);
    this.#offset = this.#slab.writeUInt32LE(value, this.#offset);
  }

  /** A member id, or any uint64. */
  u64(value: bigint): void {
    this.#ensureCapacity(8);
    this.#view.setInt32(this.#offset, low32(value), true);
    this.#view.setInt32(this.#offset + 4, high32(value), true);
    this.#offset += 8;
  }

  /** A lease id, or any int64. */
  i64(value: bigint): void {
    this.u64(value);
  }

  /** A number that may be negative or a fraction. */
  f64(value: number): void {
    this.#ensureCapacity(8);
    this.#offset = this.#slab.writeDoubleLE(value, this.#offset);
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
      this.#finishPiece();
      this.#pieces.push(Buffer.from(value.buffer, value.byteOffset, value.byteLength));
      return;
    }
    this.#ensureCapacity(value.byteLength);
    this.#slab.set(value, this.#offset);
    this.#offset += value.byteLength;
  }

  #finishPiece(): void {
    if (this.#offset > this.#start) this.#pieces.push(this.#slab.subarray(this.#start, this.#offset));
    this.#start = this.#offset;
  }

  #ensureCapacity(count: number): void {
    if (this.#slab.byteLength - this.#offset >= count) return;
    this.#finishPiece();
    this.#slab = Buffer.allocUnsafeSlow(Math.max(this.#slabBytes, count));
    this.#view = toDataView(this.#slab);
    this.#start = 0;
    this.#offset = 0;
  }
}
