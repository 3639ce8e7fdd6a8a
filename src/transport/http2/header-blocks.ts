/**
 * Assembles HEADERS and CONTINUATION frames into header blocks (RFC 9113 §6.2, §6.10) and decodes them. Limits the bytes and frames of a
 * block.
 */
import { continuationsMax, headerBlockBytesMax } from '../../base/limits.ts';
import { readUint31 } from './frame-reader.ts';
import { ConnectionError, errorCodes, flags } from './protocol.ts';
import { type RequestHeaders, RequestHeadersReader } from './request-headers.ts';

const priorityBytes = 5;

/** Priorities are ignored, but a stream must not depend on itself (RFC 7540 §5.3.1). */
export function checkDependency(id: number, bytes: Uint8Array, offset: number): void {
  if (readUint31(bytes, offset) === id) throw new ConnectionError(errorCodes.protocol, 'a stream depends on itself');
}

export class HeaderBlocks {
  readonly #reader = new RequestHeadersReader();
  /** Stream of the incomplete block; 0 if there is none. */
  stream = 0;
  /** The result of the last complete block. */
  headers: RequestHeaders | undefined;
  endStream = false;
  #fragments: Buffer | undefined;
  #bytes = 0;
  #frames = 0;

  /** Returns whether the block is complete. */
  onHeaders(frameFlags: number, id: number, bytes: Uint8Array, start: number, end: number): boolean {
    let from = start;
    let to = end;
    if ((frameFlags & flags.padded) !== 0) {
      if (from < to) to -= bytes[from] as number;
      from++;
    }
    if ((frameFlags & flags.priority) !== 0) from += priorityBytes;
    if (from > to) throw new ConnectionError(errorCodes.protocol, 'HEADERS too short for its flags');
    if ((frameFlags & flags.priority) !== 0) checkDependency(id, bytes, from - priorityBytes);
    this.endStream = (frameFlags & flags.endStream) !== 0;
    if ((frameFlags & flags.endHeaders) !== 0) {
      this.headers = this.#reader.read(bytes, from, to);
      return true;
    }
    this.stream = id;
    this.#bytes = 0;
    this.#frames = 0;
    this.#append(bytes, from, to);
    return false;
  }

  /** Returns whether the block is complete. */
  onContinuation(frameFlags: number, bytes: Uint8Array, from: number, to: number): boolean {
    if (this.stream === 0) throw new ConnectionError(errorCodes.protocol, 'unexpected CONTINUATION');
    if (++this.#frames > continuationsMax || this.#bytes + to - from > headerBlockBytesMax)
      throw new ConnectionError(errorCodes.enhanceYourCalm, 'header block too large');
    this.#append(bytes, from, to);
    if ((frameFlags & flags.endHeaders) === 0) return false;
    this.stream = 0;
    this.headers = this.#reader.read(this.#fragments ?? bytes, 0, this.#bytes);
    this.#fragments = undefined;
    return true;
  }

  #append(bytes: Uint8Array, from: number, to: number): void {
    const length = this.#bytes + to - from;
    if (this.#fragments === undefined || length > this.#fragments.length) {
      const larger = Buffer.allocUnsafe(2 * length);
      this.#fragments?.copy(larger, 0, 0, this.#bytes);
      this.#fragments = larger;
    }
    this.#fragments.set(bytes.subarray(from, to), this.#bytes);
    this.#bytes = length;
  }
}
