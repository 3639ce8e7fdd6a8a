/**
 * Splits the bytes of a connection into frames (RFC 9113 §3.4, §4.1), parsing only the frame headers. Complete frames
 * are passed on without a copy, and an incomplete one is buffered.
 */
import {
  ConnectionError,
  errorCodes,
  frameHeaderBytes,
  framePayloadBytesMax,
  frameTypes,
  preface,
  protocolError,
} from './protocol.ts';

export interface FrameSink {
  /** One whole frame; its payload is `bytes` from `from` up to `to`. The sink may keep the bytes. */
  onFrame(type: number, flags: number, stream: number, bytes: Uint8Array, from: number, to: number): void;
  /** No more frames are wanted, not even from the current chunk. */
  readonly ended: boolean;
}

/** Relative cost of the frames that open and cancel a stream. Other frames cost 1. */
const headersWork = 10;
const resetWork = 16;
/** Initial size of the buffer for an incomplete frame. */
const partialBytesInitial = 256;

export class FrameReader {
  readonly #sink: FrameSink;
  /** Bytes of the preface received so far. */
  #prefaceOffset = 0;
  /** Incomplete frame. Its buffer doubles as bytes arrive, so an announced length alone reserves nothing. */
  #partial: Buffer | undefined;
  #partialBytes = 0;

  constructor(sink: FrameSink) {
    this.#sink = sink;
  }

  /**
   * Returns the number of bytes consumed: all, unless their frames cost more than `workMax`. Throws a
   * `ConnectionError`. Errors of the sink propagate.
   */
  push(chunk: Uint8Array, workMax = Number.POSITIVE_INFINITY): number {
    let workLeft = workMax;
    let offset = this.#prefaceOffset < preface.length ? this.#readPreface(chunk) : 0;
    if (this.#partial !== undefined) offset = this.#continuePartial(chunk, offset);
    while (chunk.length - offset >= frameHeaderBytes && !this.#sink.ended) {
      const end = offset + frameHeaderBytes + readPayloadLength(chunk, offset);
      if (end > chunk.length) break;
      workLeft -= frameWork(chunk[offset + 3] as number);
      this.#emit(chunk, offset, end);
      offset = end;
      if (workLeft <= 0) return offset;
    }
    if (offset < chunk.length && this.#partial === undefined && !this.#sink.ended) {
      this.#appendPartial(chunk, offset, chunk.length);
    }
    return chunk.length;
  }

  #readPreface(chunk: Uint8Array): number {
    let offset = 0;
    for (; offset < chunk.length && this.#prefaceOffset < preface.length; offset++, this.#prefaceOffset++) {
      if (chunk[offset] !== preface.charCodeAt(this.#prefaceOffset)) throw protocolError('invalid connection preface');
    }
    return offset;
  }

  /** Adds the missing bytes to the partial frame, and emits it when complete. Returns where the chunk continues. */
  #continuePartial(chunk: Uint8Array, from: number): number {
    let offset = from;
    if (this.#partialBytes < frameHeaderBytes) {
      offset = Math.min(chunk.length, from + frameHeaderBytes - this.#partialBytes);
      this.#appendPartial(chunk, from, offset);
      if (this.#partialBytes < frameHeaderBytes) return offset;
    }
    const needed = frameHeaderBytes + readPayloadLength(this.#partial as Buffer, 0);
    const end = Math.min(chunk.length, offset + needed - this.#partialBytes);
    this.#appendPartial(chunk, offset, end);
    if (this.#partialBytes < needed) return end;
    const frame = this.#partial as Buffer;
    this.#partial = undefined;
    this.#partialBytes = 0;
    this.#emit(frame, 0, needed);
    return end;
  }

  #appendPartial(chunk: Uint8Array, from: number, to: number): void {
    const length = this.#partialBytes + to - from;
    if (this.#partial === undefined || length > this.#partial.length) {
      const larger = Buffer.allocUnsafe(Math.max(length, 2 * this.#partialBytes, partialBytesInitial));
      this.#partial?.copy(larger, 0, 0, this.#partialBytes);
      this.#partial = larger;
    }
    this.#partial.set(chunk.subarray(from, to), this.#partialBytes);
    this.#partialBytes = length;
  }

  #emit(bytes: Uint8Array, offset: number, end: number): void {
    const type = bytes[offset + 3] as number;
    const flags = bytes[offset + 4] as number;
    this.#sink.onFrame(type, flags, readUint31(bytes, offset + 5), bytes, offset + frameHeaderBytes, end);
  }
}

function frameWork(type: number): number {
  if (type === frameTypes.headers) return headersWork;
  return type === frameTypes.resetStream ? resetWork : 1;
}

/** Reads a frame's payload length. Throws if it exceeds our limit. */
function readPayloadLength(bytes: Uint8Array, offset: number): number {
  const length =
    ((bytes[offset] as number) << 16) | ((bytes[offset + 1] as number) << 8) | (bytes[offset + 2] as number);
  if (length > framePayloadBytesMax) throw new ConnectionError(errorCodes.frameSize, 'a frame is too long');
  return length;
}

/** Whether the payload of a PING, which starts at `from`, equals `expected`. */
export function hasPayload(bytes: Uint8Array, from: number, expected: Uint8Array): boolean {
  return expected.every((byte, index) => byte === bytes[from + index]);
}

/** Reads four bytes and ignores the highest bit, which is reserved. */
export function readUint31(bytes: Uint8Array, offset: number): number {
  const high = ((bytes[offset] as number) & 0x7f) << 24;
  return (
    high | ((bytes[offset + 1] as number) << 16) | ((bytes[offset + 2] as number) << 8) | (bytes[offset + 3] as number)
  );
}

export function readUint32(bytes: Uint8Array, offset: number): number {
  return ((bytes[offset] as number) >>> 7) * 2 ** 31 + readUint31(bytes, offset);
}
