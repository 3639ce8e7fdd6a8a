/**
 * Batches the small messages of one stream into a single buffer, each with its gRPC prefix (a flag and a length). This
 * saves the transport a call, a view and a copy per message. A message may end with bytes that other streams also send;
 * these are passed as separate pieces instead of being copied.
 */
import type { ChunkedMessage } from './service.ts';
import { grpcPrefixBytes, type Outgoing, type Sink } from './service.ts';

export class FramedMessages {
  readonly bytes: Buffer;
  /** Start of the next message. */
  offset = grpcPrefixBytes;
  /** The number of completed messages. */
  count = 0;
  /** Finished pieces, in order; none unless something is shared. */
  #pieces: Uint8Array[] | undefined;
  /** Start of the next piece in the buffer. */
  #pieceStart = 0;

  /** `size` must cover all messages and their prefixes, excluding shared suffixes. */
  constructor(size: number) {
    this.bytes = Buffer.allocUnsafe(size);
  }

  /** Completes the message from `offset` to `end`. */
  endMessage(end: number): void {
    this.#writePrefix(end - this.offset);
    this.offset = end + grpcPrefixBytes;
  }

  /** Completes the message from `offset` to `end` with the suffix `shared`, which must not be modified afterwards. */
  endMessageWith(end: number, shared: Uint8Array): void {
    this.#writePrefix(end - this.offset + shared.length);
    this.#pieces ??= [];
    this.#pieces.push(this.bytes.subarray(this.#pieceStart, end), shared);
    this.#pieceStart = end;
    this.offset = end + grpcPrefixBytes;
  }

  /** Sends all messages. Returns false if the send buffer is now full. */
  send(outgoing: Outgoing): boolean {
    const end = this.offset - grpcPrefixBytes;
    if (this.#pieces === undefined && end === this.bytes.length) return sendFramed(outgoing, [this.bytes], this.count);
    const pieces = this.#pieces ?? [];
    // The last piece, or the only one if nothing is shared.
    if (end > this.#pieceStart) pieces.push(this.bytes.subarray(this.#pieceStart, end));
    this.#pieceStart = end;
    return sendFramed(outgoing, pieces, this.count);
  }

  #writePrefix(length: number): void {
    const { bytes } = this;
    const start = this.offset - grpcPrefixBytes;
    bytes[start] = 0;
    bytes[start + 1] = length >>> 24;
    bytes[start + 2] = length >>> 16;
    bytes[start + 3] = length >>> 8;
    bytes[start + 4] = length;
    this.count++;
  }
}

/** Sends `count` prefixed messages, one by one if the transport cannot take them together. */
export function sendFramed(outgoing: Outgoing, pieces: readonly Uint8Array[], count: number): boolean {
  if (outgoing.writeFramed !== undefined) return outgoing.writeFramed(pieces, count);
  const frames = Buffer.concat(pieces);
  let isWritable = true;
  for (let offset = 0; offset < frames.length;) {
    const start = offset + grpcPrefixBytes;
    offset = start + frames.readUInt32BE(offset + 1);
    isWritable = outgoing.write(frames.subarray(start, offset)) && isWritable;
  }
  return isWritable;
}

/** Sends a large message in chunks, or in one piece if the transport does not support that. */
export async function sendLarge(outgoing: Outgoing, message: ChunkedMessage): Promise<void> {
  if (outgoing.writeLarge !== undefined) await outgoing.writeLarge(message);
  else if (!outgoing.write(message.toBytes())) await outgoing.whenWritable();
}

/** Delivers the request in `bytes[from, to)` to the sink. */
export function deliver(sink: Sink, bytes: Uint8Array, from: number, to: number): void {
  if (sink.messageIn === undefined) sink.message(bytes.subarray(from, to));
  else sink.messageIn(bytes, from, to);
}

export function totalLength(pieces: readonly Uint8Array[]): number {
  let total = 0;
  for (const { length } of pieces) total += length;
  return total;
}
