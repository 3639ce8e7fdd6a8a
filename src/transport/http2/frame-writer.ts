/**
 * Writes frames into one reused buffer, so that all output of an event loop iteration is sent in one write. Callers check `freeBytes` or
 * call `reserve` first.
 */
import { copyWords, toDataView } from '../../base/binary/buffer-view.ts';
import { allocLongLived } from '../../base/bytes.ts';
import { frameHeaderBytes } from './protocol.ts';

/** Up to these sizes a loop copies faster than `set`: for a whole array, and for a range that would need a subarray. */
const loopBytesMax = 12;
const loopRangeBytesMax = 40;

export class FrameWriter {
  #bytes: Buffer;
  #view: DataView;
  length = 0;

  constructor(bytes: number) {
    this.#bytes = Buffer.allocUnsafe(bytes);
    this.#view = toDataView(this.#bytes);
  }

  get freeBytes(): number {
    return this.#bytes.length - this.length;
  }

  /** Grows the buffer, if needed, to fit `bytes` more. */
  reserve(bytes: number): void {
    if (bytes <= this.freeBytes) return;
    const larger = Buffer.allocUnsafe(2 * (this.length + bytes));
    this.#bytes.copy(larger, 0, 0, this.length);
    this.#bytes = larger;
    this.#view = toDataView(larger);
  }

  /** The whole buffer, which begins with the written bytes. */
  get bytes(): Buffer {
    return this.#bytes;
  }

  /** A view of the written bytes. It is overwritten by later frames unless `detach` is called. */
  get written(): Buffer {
    return this.#bytes.subarray(0, this.length);
  }

  clear(): void {
    this.length = 0;
  }

  /** Continues in a new buffer of the same size, so that a view obtained from `written` is never overwritten. */
  detach(): void {
    this.#bytes = allocLongLived(this.#bytes.length);
    this.#view = toDataView(this.#bytes);
    this.length = 0;
  }

  /** Returns the written bytes from `from` on as a copy, and starts again in the same buffer. */
  take(from = 0): Buffer {
    const copy = Buffer.allocUnsafe(this.length - from);
    this.#bytes.copy(copy, 0, from, this.length);
    this.length = 0;
    return copy;
  }

  header(payloadBytes: number, type: number, flags: number, stream: number): void {
    const view = this.#view;
    const offset = this.length;
    view.setInt32(offset, (payloadBytes << 8) | type);
    view.setUint8(offset + 4, flags);
    view.setInt32(offset + 5, stream);
    this.length = offset + frameHeaderBytes;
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
    if (count <= (count === source.length ? loopBytesMax : loopRangeBytesMax)) {
      const bytes = this.#bytes;
      let offset = this.length;
      for (let next = from; next < to; next++) bytes[offset++] = source[next] as number;
    } else this.#bytes.set(count === source.length ? source : source.subarray(from, to), this.length);
    this.length += count;
  }

  copyView(source: DataView, count: number): void {
    this.length = copyWords(source, 0, count, this.#view, this.length);
  }

  /** Fills in the length of the frame at `headerOffset`, once its payload is written. */
  finishFrame(headerOffset: number): void {
    const payloadBytes = this.length - headerOffset - frameHeaderBytes;
    this.#bytes[headerOffset] = payloadBytes >>> 16;
    this.#bytes[headerOffset + 1] = payloadBytes >>> 8;
    this.#bytes[headerOffset + 2] = payloadBytes;
  }
}
