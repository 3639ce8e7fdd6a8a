/**
 * Writes frames into one reused buffer, so that all output of a turn leaves in one write. Owns the buffer until `part` leaves it to a
 * socket that has not taken all of it. Callers check `room` or `reserve` first.
 */
import { copyWords, viewOf } from '../base/viewed.ts';
import { frameHeadBytes, frameTypes } from './words.ts';

/** Up to these sizes a loop copies faster than `set` does all of an array, or a view that is made for it. */
const loopBytesMax = 12;
const loopPartBytesMax = 40;

export class FrameWriter {
  #bytes: Buffer;
  /** Of the same bytes. */
  #view: DataView;
  length = 0;

  constructor(bytes: number) {
    this.#bytes = Buffer.allocUnsafe(bytes);
    this.#view = viewOf(this.#bytes);
  }

  get room(): number {
    return this.#bytes.length - this.length;
  }

  /** Makes room for `bytes` more. */
  reserve(bytes: number): void {
    if (bytes <= this.room) return;
    const larger = Buffer.allocUnsafe(2 * (this.length + bytes));
    this.#bytes.copy(larger, 0, 0, this.length);
    this.#bytes = larger;
    this.#view = viewOf(larger);
  }

  /** Moves all frames to the end of `other`, which must have room. */
  moveTo(other: FrameWriter): void {
    other.raw(this.#bytes, 0, this.length);
    this.length = 0;
  }

  /** The whole buffer, which begins with the written bytes. */
  get bytes(): Buffer {
    return this.#bytes;
  }

  /** View of the written bytes. Use it at once, or keep its memory by calling `part`. */
  get written(): Buffer {
    return this.#bytes.subarray(0, this.length);
  }

  /** Starts again in the same buffer. */
  clear(): void {
    this.length = 0;
  }

  /** Leaves the buffer to the holder of `written` and allocates another. Returns its size in bytes. */
  part(): number {
    const bytes = this.#bytes.length;
    this.#bytes = Buffer.allocUnsafeSlow(bytes);
    this.#view = viewOf(this.#bytes);
    this.length = 0;
    return bytes;
  }

  /** Returns the written bytes from `from` on as a copy, and starts again in the same buffer. */
  take(from = 0): Buffer {
    const piece = Buffer.allocUnsafe(this.length - from);
    this.#bytes.copy(piece, 0, from, this.length);
    this.length = 0;
    return piece;
  }

  head(payloadBytes: number, type: number, flags: number, stream: number): void {
    const view = this.#view;
    const at = this.length;
    view.setInt32(at, (payloadBytes << 8) | type);
    view.setUint8(at + 4, flags);
    view.setInt32(at + 5, stream);
    this.length = at + frameHeadBytes;
  }

  byte(value: number): void {
    this.#bytes[this.length++] = value;
  }

  uint32(value: number): void {
    this.#view.setInt32(this.length, value);
    this.length += 4;
  }

  raw(source: Uint8Array, from: number, to: number): void {
    const count = to - from;
    if (count <= (count === source.length ? loopBytesMax : loopPartBytesMax)) {
      const bytes = this.#bytes;
      let at = this.length;
      for (let next = from; next < to; next++) bytes[at++] = source[next] as number;
    } else this.#bytes.set(count === source.length ? source : source.subarray(from, to), this.length);
    this.length += count;
  }

  /** The same for the first bytes of a view. */
  viewed(source: DataView, count: number): void {
    this.length = copyWords(source, 0, count, this.#view, this.length);
  }

  /** Fills in the length of the frame that starts at `headAt`, once its payload is written. */
  measured(headAt: number): void {
    const payloadBytes = this.length - headAt - frameHeadBytes;
    this.#bytes[headAt] = payloadBytes >>> 16;
    this.#bytes[headAt + 1] = payloadBytes >>> 8;
    this.#bytes[headAt + 2] = payloadBytes;
  }

  resetStream(stream: number, code: number): void {
    this.head(4, frameTypes.resetStream, 0, stream);
    this.uint32(code);
  }

  windowUpdate(stream: number, bytes: number): void {
    this.head(4, frameTypes.windowUpdate, 0, stream);
    this.uint32(bytes);
  }
}
