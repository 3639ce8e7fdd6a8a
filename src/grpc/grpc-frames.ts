/**
 * gRPC's framing of messages over HTTP/2 (gRPC's PROTOCOL-HTTP2.md): a flag, a length, the message. Also reads and writes the values of its
 * headers. Pure: chunks in, whole messages out, mostly without a copy.
 */
import { statusTextBytesMax } from '../base/limits.ts';
import { RpcError } from '../wire/errors.ts';
import { gunzipped } from './compression.ts';

const headBytes = 5;
/** Flag in front of a message. */
const [plain, compressed] = [0, 1];

export interface MessageSink {
  /** One whole message in `bytes[from, to)`, which the sink may keep. Returns whether it wants the next one. */
  message(bytes: Uint8Array, from: number, to: number): boolean;
}

/** Cuts a stream into messages. Throws errors as the status that ends the stream. */
export class MessageReader {
  readonly #bytesMax: number;
  readonly #sink: MessageSink;
  readonly #packs: boolean;
  /** Buffered part of an incomplete message; a copy, as a client may send single bytes. */
  #part: Buffer | undefined;
  #partBytes = 0;
  /** Size of the incomplete message with its head; `headBytes` until its length is known. */
  #needed = headBytes;

  /** `bytesMax` limits one message, packed or not; `packs` allows packed ones. */
  constructor(bytesMax: number, sink: MessageSink, packs = false) {
    this.#bytesMax = bytesMax;
    this.#sink = sink;
    this.#packs = packs;
  }

  /** Buffered bytes of an incomplete message. */
  get partBytes(): number {
    return this.#partBytes;
  }

  /** A message is incomplete. */
  get torn(): boolean {
    return this.#partBytes > 0;
  }

  /**
   * Reads `chunk` from `from` up to `to`, or until the sink wants no more; returns where it stopped. Throws an `RpcError` when the stream
   * cannot go on.
   */
  push(chunk: Uint8Array, from: number, to: number): number {
    let at = from;
    let wanted = true;
    while (wanted && at < to) {
      if (this.#partBytes === 0 && to - at >= headBytes) {
        const end = at + headBytes + this.#lengthAt(chunk, at);
        if (end <= to) {
          wanted = this.#whole(chunk, at, end);
          at = end;
          continue;
        }
        this.#needed = end - at;
      }
      const taken = Math.min(this.#needed - this.#partBytes, to - at);
      wanted = this.#keep(chunk, at, at + taken);
      at += taken;
    }
    return at;
  }

  /** Adds to the incomplete message, and passes it on when complete. Returns whether more is wanted. */
  #keep(chunk: Uint8Array, from: number, to: number): boolean {
    const bytes = this.#partBytes + to - from;
    let part = this.#part;
    if (part === undefined || bytes > part.length) {
      part = Buffer.allocUnsafe(Math.max(bytes, Math.min(this.#needed, 2 * bytes)));
      this.#part?.copy(part, 0, 0, this.#partBytes);
      this.#part = part;
    }
    part.set(chunk.subarray(from, to), this.#partBytes);
    this.#partBytes = bytes;
    if (bytes < this.#needed) return true;
    this.#needed = headBytes + this.#lengthAt(part, 0);
    if (bytes < this.#needed) return true;
    this.#part = undefined;
    this.#partBytes = 0;
    this.#needed = headBytes;
    return this.#whole(part, 0, bytes);
  }

  /** `from`: where its head begins. */
  #whole(bytes: Uint8Array, from: number, to: number): boolean {
    if (bytes[from] !== compressed) return this.#sink.message(bytes, from + headBytes, to);
    const message = gunzipped(bytes.subarray(from + headBytes, to), this.#bytesMax);
    return this.#sink.message(message, 0, message.length);
  }

  #lengthAt(bytes: Uint8Array, at: number): number {
    if (bytes[at] !== plain) this.#checkFlag(bytes[at] as number);
    const high = bytes[at + 1] as number;
    const low = ((bytes[at + 2] as number) << 16) | ((bytes[at + 3] as number) << 8) | (bytes[at + 4] as number);
    const length = high * 2 ** 24 + low;
    if (length > this.#bytesMax)
      throw new RpcError(
        'ResourceExhausted',
        `grpc: received message larger than max (${length} vs. ${this.#bytesMax})`,
      );
    return length;
  }

  /** Rejects an invalid flag, in grpc-go's words. */
  #checkFlag(flag: number): void {
    if (flag !== compressed) throw new RpcError('Internal', `grpc: received unexpected payload format ${flag}`);
    if (!this.#packs) throw new RpcError('Internal', 'grpc: compressed flag set with identity or empty encoding');
  }
}

const unitMs: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };

/** Parses a `grpc-timeout` into whole milliseconds, rounded down; undefined if it is invalid. */
export function timeoutMs(header: string): number | undefined {
  const [, digits = '', unit = ''] = /^(\d{1,8})([HMSmun])$/.exec(header) ?? [];
  return digits === '' ? undefined : Math.floor(Number(digits) * (unitMs[unit] as number));
}

/** Encodes a `grpc-message`: printable ASCII without `%` stays, anything else is percent-encoded. Cut at `bytesMax`. */
export function statusText(text: string, bytesMax = statusTextBytesMax): string {
  const written = /^[ -$&-~]*$/.test(text) ? text : encodeURIComponent(text).replaceAll('%20', ' ');
  if (written.length <= bytesMax) return written;
  // A slice would keep the whole string in memory until the client has read its answer.
  return Buffer.from(written.slice(0, bytesMax).replace(/%.?$/, ''), 'latin1').toString('latin1');
}

/** Calls with other content types are refused before any message is read. */
export function isGrpc(contentType: string | undefined): boolean {
  return contentType === 'application/grpc' || /^application\/grpc[+;]/.test(contentType ?? '');
}
