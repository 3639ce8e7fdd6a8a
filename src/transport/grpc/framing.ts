/**
 * Parses gRPC's length-prefixed messages (gRPC's PROTOCOL-HTTP2.md), usually without a copy. Also parses and encodes
 * the values of gRPC's headers.
 */

import { statusTextBytesMax } from '../../base/limits.ts';
import { readUint32 } from '../http2/frame-reader.ts';
import { RpcError } from '../rpc/status.ts';
import { decompress } from './compression.ts';

const prefixBytes = 5;
/** Values of the compressed flag. */
const [uncompressed, compressed] = [0, 1];

export interface MessageSink {
  /** One whole message in `bytes[from, to)`, which the sink may keep. Returns whether it wants another message. */
  message(bytes: Uint8Array, from: number, to: number): boolean;
}

/** Splits a request body into messages. */
export class MessageReader {
  readonly #bytesMax: number;
  readonly #sink: MessageSink;
  readonly #allowsCompression: boolean;
  /** Buffered part of an incomplete message; a copy, as a client may send single bytes. */
  #partial: Buffer | undefined;
  #partialBytes = 0;
  /** Size of the incomplete message including its prefix, or `prefixBytes` until its length is known. */
  #needed = prefixBytes;

  /** `bytesMax` limits each message, before and after decompression. */
  constructor(bytesMax: number, sink: MessageSink, allowsCompression = false) {
    this.#bytesMax = bytesMax;
    this.#sink = sink;
    this.#allowsCompression = allowsCompression;
  }

  /** Buffered bytes of an incomplete message. */
  get partialBytes(): number {
    return this.#partialBytes;
  }

  /** Size of the incomplete message, as far as it is known. */
  get neededBytes(): number {
    return this.#needed;
  }

  /**
   * Parses `chunk[from, to)` until the sink wants no more, and returns the offset at which it stopped. Throws an
   * `RpcError` that ends the stream.
   */
  push(chunk: Uint8Array, from: number, to: number): number {
    let offset = from;
    let wantsMore = true;
    while (wantsMore && offset < to) {
      if (this.#partialBytes === 0 && to - offset >= prefixBytes) {
        const end = offset + prefixBytes + this.#readLength(chunk, offset);
        if (end <= to) {
          wantsMore = this.#emit(chunk, offset, end);
          offset = end;
          continue;
        }
        this.#needed = end - offset;
      }
      const count = Math.min(this.#needed - this.#partialBytes, to - offset);
      wantsMore = this.#append(chunk, offset, offset + count);
      offset += count;
    }
    return offset;
  }

  /** Adds to the incomplete message, and passes it on when complete. Returns whether more is wanted. */
  #append(chunk: Uint8Array, from: number, to: number): boolean {
    const length = this.#partialBytes + to - from;
    let partial = this.#partial;
    if (partial === undefined || length > partial.length) {
      partial = Buffer.allocUnsafe(Math.max(length, Math.min(this.#needed, 2 * length)));
      this.#partial?.copy(partial, 0, 0, this.#partialBytes);
      this.#partial = partial;
    }
    partial.set(chunk.subarray(from, to), this.#partialBytes);
    this.#partialBytes = length;
    if (length < this.#needed) return true;
    this.#needed = prefixBytes + this.#readLength(partial, 0);
    if (length < this.#needed) return true;
    this.#partial = undefined;
    this.#partialBytes = 0;
    this.#needed = prefixBytes;
    return this.#emit(partial, 0, length);
  }

  /** `from` is the offset of the prefix. */
  #emit(bytes: Uint8Array, from: number, to: number): boolean {
    if (bytes[from] !== compressed) return this.#sink.message(bytes, from + prefixBytes, to);
    const message = decompress(bytes.subarray(from + prefixBytes, to), this.#bytesMax);
    return this.#sink.message(message, 0, message.length);
  }

  #readLength(bytes: Uint8Array, offset: number): number {
    if (bytes[offset] !== uncompressed) this.#checkFlag(bytes[offset] as number);
    const length = readUint32(bytes, offset + 1);
    if (length > this.#bytesMax) {
      throw new RpcError(
        'ResourceExhausted',
        `grpc: received message larger than max (${length} vs. ${this.#bytesMax})`,
      );
    }
    return length;
  }

  /** Rejects an invalid flag with grpc-go's error. */
  #checkFlag(flag: number): void {
    if (flag !== compressed) throw new RpcError('Internal', `grpc: received unexpected payload format ${flag}`);
    if (!this.#allowsCompression) {
      throw new RpcError('Internal', 'grpc: compressed flag set with identity or empty encoding');
    }
  }
}

const unitMs: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };

/** Parses a `grpc-timeout` into whole milliseconds, rounded down; undefined if it is invalid. */
export function parseTimeoutMs(header: string): number | undefined {
  const [, digits = '', unit = ''] = /^(\d{1,8})([HMSmun])$/.exec(header) ?? [];
  return digits === '' ? undefined : Math.floor(Number(digits) * (unitMs[unit] as number));
}

/** Percent-encodes a `grpc-message` unless it is printable ASCII without `%`, and truncates it to `bytesMax`. */
export function encodeStatusMessage(text: string, bytesMax = statusTextBytesMax): string {
  const encoded = /^[ -$&-~]*$/.test(text) ? text : encodeURIComponent(text).replaceAll('%20', ' ');
  if (encoded.length <= bytesMax) return encoded;
  // A slice would keep the whole string in memory until the client has read the response.
  return Buffer.from(encoded.slice(0, bytesMax).replace(/%.?$/, ''), 'latin1').toString('latin1');
}

export function isGrpcContentType(contentType: string | undefined): boolean {
  return contentType === 'application/grpc' || /^application\/grpc[+;]/.test(contentType ?? '');
}
