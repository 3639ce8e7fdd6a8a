/**
 * Assembles HEADERS and CONTINUATION frames into header blocks (RFC 9113 §6.2, §6.10) and passes their decoded fields
 * to `Streams`. Limits the bytes and frames of a block.
 */
import { continuationsMax, headerBlockBytesMax } from '../../base/limits.ts';
import { readUint31 } from './frame-reader.ts';
import { FrameWriter } from './frame-writer.ts';
import { ConnectionError, errorCodes, flags, protocolError } from './protocol.ts';
import { RequestHeadersReader } from './request-headers.ts';
import type { Streams } from './streams.ts';

const priorityBytes = 5;

/** Priorities are ignored, but a stream must not depend on itself (RFC 7540 §5.3.1). */
export function checkDependency(id: number, bytes: Uint8Array, offset: number): void {
  if (readUint31(bytes, offset) === id) throw protocolError('a stream depends on itself');
}

export class HeaderBlocks {
  readonly #streams: Streams;
  readonly #reader = new RequestHeadersReader();
  /** Stream of the incomplete block; 0 if there is none. */
  streamId = 0;
  #endStream = false;
  /** The incomplete block, and the number of its CONTINUATION frames. */
  #partial: FrameWriter | undefined;
  #continuationCount = 0;

  constructor(streams: Streams) {
    this.#streams = streams;
  }

  onHeaders(frameFlags: number, id: number, bytes: Uint8Array, start: number, end: number): void {
    let from = start;
    let to = end;
    if ((frameFlags & flags.padded) !== 0) {
      if (from < to) to -= bytes[from] as number;
      from++;
    }
    if ((frameFlags & flags.priority) !== 0) from += priorityBytes;
    if (from > to) throw protocolError('HEADERS too short for its flags');
    if ((frameFlags & flags.priority) !== 0) checkDependency(id, bytes, from - priorityBytes);
    this.streamId = id;
    this.#endStream = (frameFlags & flags.endStream) !== 0;
    if ((frameFlags & flags.endHeaders) !== 0) this.#complete(bytes, from, to);
    else {
      this.#partial = new FrameWriter(to - from);
      this.#partial.writeBytes(bytes, from, to);
      this.#continuationCount = 0;
    }
  }

  onContinuation(frameFlags: number, bytes: Uint8Array, from: number, to: number): void {
    const partial = this.#partial;
    if (partial === undefined) throw protocolError('unexpected CONTINUATION');
    if (++this.#continuationCount > continuationsMax || partial.length + to - from > headerBlockBytesMax) {
      throw new ConnectionError(errorCodes.enhanceYourCalm, 'header block too large');
    }
    partial.reserve(to - from);
    partial.writeBytes(bytes, from, to);
    if ((frameFlags & flags.endHeaders) !== 0) this.#complete(partial.buffer, 0, partial.length);
  }

  #complete(bytes: Uint8Array, from: number, to: number): void {
    const id = this.streamId;
    this.streamId = 0;
    this.#partial = undefined;
    this.#streams.onHeaders(this.#reader.read(bytes, from, to), id, this.#endStream);
  }
}
