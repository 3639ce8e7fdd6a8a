/**
 * Writes frames into one reused buffer, so that all output of an event loop iteration is sent in one write. Callers
 * check `freeBytes` or call `reserve` first.
 */
import { copyWords, toDataView } from '../../base/binary/buffer-view.ts';
import { allocLongLived } from '../../base/bytes.ts';
import { frameHeaderBytes } from './protocol.ts';

/** Up to this size, a loop copies a whole array faster than `set` does. */
const loopBytesMax = 12;
/** The same for part of an array. It is higher because `set` would need a subarray. */
const loopRangeBytesMax = 40;

export class FrameWriter {
  #buffer: Buffer;
  #view: DataView;
  length = 0;

  constructor(capacity: number) {
    this.#buffer = Buffer.allocUnsafe(capacity);
    this.#view = toDataView(this.#buffer);
  }

  get freeBytes(): number {
    return this.#buffer.length - this.length;
  }

  /** Grows the buffer, if needed, to fit `count` more bytes. */
  reserve(count: number): void {
    if (count <= this.freeBytes) return;
    const larger = Buffer.allocUnsafe(2 * (this.length + count));
    this.#buffer.copy(larger, 0, 0, this.length);
    this.#buffer = larger;
    this.#view = toDataView(larger);
  }

  /** The whole buffer, which begins with the written bytes. */
  get buffer(): Buffer {
    return this.#buffer;
  }

  /** A view of the written bytes. It is overwritten by later frames unless `detach` is called. */
  get written(): Buffer {
    return this.#buffer.subarray(0, this.length);
  }

  clear(): void {
    this.length = 0;
  }

  /** Continues in a new buffer of the same size, so that a view obtained from `written` is never overwritten. */
  detach(): void {
    this.#buffer = allocLongLived(this.#buffer.length);
    this.#view = toDataView(this.#buffer);
    this.length = 0;
  }

  /** Returns the written bytes as a copy, and starts again in the same buffer. */
  take(): Buffer {
    const copy = Buffer.allocUnsafe(this.length);
    this.#buffer.copy(copy, 0, 0, this.length);
    this.length = 0;
    return copy;
  }

  writeFrameHeader(payloadBytes: number, type: number, flags: number, stream: number): void {
    const view = this.#view;
    const offset = this.length;
    view.setInt32(offset, (payloadBytes << 8) | type);
    view.setUint8(offset + 4, flags);
    view.setInt32(offset + 5, stream);
    this.length = offset + frameHeaderBytes;
  }

  writeByte(value: number): void {
    this.#buffer[this.length++] = value;
  }

  writeUint32(value: number): void {
    this.#view.setInt32(this.length, value);
    this.length += 4;
  }

  writeBytes(source: Uint8Array, from: number, to: number): void {
    const count = to - from;
    if (count <= (count === source.length ? loopBytesMax : loopRangeBytesMax)) {
      const buffer = this.#buffer;
      let offset = this.length;
      for (let next = from; next < to; next++) buffer[offset++] = source[next] as number;
    } else this.#buffer.set(count === source.length ? source : source.subarray(from, to), this.length);
    this.length += count;
  }

  writeView(source: DataView, count: number): void {
    this.length = copyWords(source, 0, count, this.#view, this.length);
  }

  /** Fills in the length of the frame at `headerOffset`, once its payload is written. */
  finishFrame(headerOffset: number): void {
    const payloadBytes = this.length - headerOffset - frameHeaderBytes;
    this.#buffer[headerOffset] = payloadBytes >>> 16;
    this.#buffer[headerOffset + 1] = payloadBytes >>> 8;
    this.#buffer[headerOffset + 2] = payloadBytes;
  }
}
