/**
 * Collects small messages of one stream in one buffer, with gRPC's heads (PROTOCOL-HTTP2.md: a flag, a length, the message). This saves the
 * transport a call, a view and a copy for each. A message may end in bytes that other streams send too; these are not copied, but sent as
 * pieces of their own.
 */
import type { LongAnswer } from './long-answer.ts';
import { grpcHeadBytes, type Outgoing, type Sink } from './transport.ts';

export class FramedMessages {
  readonly bytes: Buffer;
  /** Start of the next message. */
  at = grpcHeadBytes;
  /** Complete messages. */
  count = 0;
  /** Finished pieces, in order; none unless something is shared. */
  #pieces: Uint8Array[] | undefined;
  /** Start of the next piece in the buffer. */
  #from = 0;

  /** `bytes` must fit all messages and their heads, but not shared ends. */
  constructor(bytes: number) {
    this.bytes = Buffer.allocUnsafe(bytes);
  }

  /** Completes the message from `at` to `end`. */
  close(end: number): void {
    this.#head(end - this.at);
    this.at = end + grpcHeadBytes;
  }

  /** Completes the message from `at` to `end` with `shared`, which must not change any more. */
  closeWith(end: number, shared: Uint8Array): void {
    this.#head(end - this.at + shared.length);
    this.#pieces ??= [];
    this.#pieces.push(this.bytes.subarray(this.#from, end), shared);
    this.#from = end;
    this.at = end + grpcHeadBytes;
  }

  /** Sends all messages. Returns false as `Outgoing.write` does. */
  send(outgoing: Outgoing): boolean {
    const end = this.at - grpcHeadBytes;
    if (this.#pieces === undefined && end === this.bytes.length) return sendFramed(outgoing, [this.bytes], this.count);
    const pieces = this.#pieces ?? [];
    // The last piece, or the only one if nothing is shared.
    if (end > this.#from) pieces.push(this.bytes.subarray(this.#from, end));
    this.#from = end;
    return sendFramed(outgoing, pieces, this.count);
  }

  #head(length: number): void {
    const { bytes } = this;
    const head = this.at - grpcHeadBytes;
    bytes[head] = 0;
    bytes[head + 1] = length >>> 24;
    bytes[head + 2] = length >>> 16;
    bytes[head + 3] = length >>> 8;
    bytes[head + 4] = length;
    this.count++;
  }
}

/** Sends `count` messages with their heads, one by one if the transport cannot take them together. */
export function sendFramed(outgoing: Outgoing, pieces: readonly Uint8Array[], count: number): boolean {
  if (outgoing.writeFramed !== undefined) return outgoing.writeFramed(pieces, count);
  const frames = Buffer.concat(pieces);
  let more = true;
  for (let at = 0; at < frames.length; ) {
    const start = at + grpcHeadBytes;
    at = start + frames.readUInt32BE(at + 1);
    more = outgoing.write(frames.subarray(start, at)) && more;
  }
  return more;
}

/** Sends a long message in parts, or whole if the transport cannot. */
export async function sendLong(outgoing: Outgoing, message: LongAnswer): Promise<void> {
  if (outgoing.writeSlowly !== undefined) await outgoing.writeSlowly(message);
  else if (!outgoing.write(message.whole())) await outgoing.whenWritable();
}

/** Passes on the request in `bytes[from, to)`. */
export function deliver(sink: Sink, bytes: Uint8Array, from: number, to: number): void {
  if (sink.messageIn === undefined) sink.message(bytes.subarray(from, to));
  else sink.messageIn(bytes, from, to);
}

export function lengthOf(pieces: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const { length } of pieces) bytes += length;
  return bytes;
}
