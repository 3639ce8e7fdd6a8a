/**
 * The server side of an HTTP/2 stream: its flow-control windows and its buffered response, which is either gRPC
 * messages and a status, or HTTP headers and a body. Received bytes go to a `StreamHandler`, which reports when it has
 * consumed them. A *window* is the number of bytes that the receiver still allows (see `streams.ts`).
 *
 * A response is not sent at once. It waits here, and the stream enters the connection's `SendQueue`, which later calls
 * `write` to turn as much into frames as the windows allow.
 * - gRPC: `sendMessage` or `sendRaw`, then `end`. The frames are HEADERS, DATA, and HEADERS with the status (trailers).
 * - Other requests: `respond`, `sendRaw`, then `endBody`. The frames are HEADERS and DATA.
 */

import { emptyBytes } from '../../base/bytes.ts';
import { streamWindowBytes, waitingMessageBytes } from '../../base/limits.ts';
import type { Upload } from '../../base/upload-budget.ts';
import type { FrameWriter } from './frame-writer.ts';
import type { GrpcStatus, HpackEncoder, ResponseField } from './hpack/encoder.ts';
import { flags, frameHeaderBytes, framePayloadBytesMax, frameTypes } from './protocol.ts';

/** Receives the events of a stream. `Call` implements it for gRPC, and `Http2Exchange` for other requests. */
export interface StreamHandler {
  /** Delivers `chunk[from, to)`, which the handler may retain. It calls `consume` when it has processed these bytes. */
  onData(chunk: Uint8Array, from: number, to: number): void;
  /** The client has sent END_STREAM. */
  onHalfClose(): void;
  /** The stream was reset, or its connection is lost. Nothing more is received or sent. */
  onAbort(): void;
  /** `bufferedBytes` has fallen to the threshold set by `setDrainThreshold`. */
  onDrain(): void;
}

/** The connection-level operations that a stream needs. `Streams` implements them. */
export interface StreamOwner {
  /** Send window that all streams share. */
  sendWindow: number;
  /** Queues the stream if it has something to send. */
  enqueue(stream: Stream): void;
  /**
   * Sends the first `bytes` of `view`, bypassing the send queue. Returns false if messages are queued or the connection
   * window is too small.
   */
  trySend(stream: Stream, view: DataView, bytes: number): boolean;
  /** Adjusts the number of buffered response bytes. `bytes` may be negative. */
  addBuffered(bytes: number): void;
  /** Credits `bytes` of the request body to the flow-control windows. */
  consume(stream: Stream, bytes: number): void;
  /** The last frame of the response was written. */
  onResponseEnd(stream: Stream): void;
  /** Ends the stream at once, even in the middle of a response. */
  reset(stream: Stream, code: number): void;
}

/**
 * Why a stream stopped writing.
 * - `idle`: it has nothing to send, or its own window is exhausted.
 * - `full`: the writer is full.
 * - `connection`: the connection window is exhausted.
 * - `yield`: it has written `framesPerQuantum` frames, and other streams go next.
 */
export type StopReason = 'idle' | 'full' | 'connection' | 'yield';

/** A response that is not gRPC. */
interface HttpOutput {
  /** Unsent header blocks; an interim response may precede the final one. */
  readonly headerBlocks: { readonly status: number; readonly fields: readonly ResponseField[] }[];
  /** The whole body is queued. */
  complete: boolean;
}

/** gRPC's message prefix: a compressed flag and the length. */
const prefixBytes = 5;
/** DATA frames that a stream may write before it yields to the next queued stream. */
const framesPerQuantum = 4;
/** Space for one DATA frame and two HEADERS frames. */
export const writeSpaceBytes = framePayloadBytesMax + 3 * frameHeaderBytes + 6 * 1024;

export class Stream {
  readonly id: number;
  /** How many units of the server-wide stream limit it uses. Large request headers count as several. */
  readonly weight: number;
  readonly #owner: StreamOwner;
  handler: StreamHandler | undefined;
  /** An additional response header. It must be set before anything is sent. */
  extraHeader: ResponseField | undefined;
  /** The bytes that the client may still send. It may have been told less since (`Streams.#announcedWindow`). */
  receiveWindow = streamWindowBytes;
  /** A SETTINGS change can make it negative. */
  sendWindow: number;
  /** Bytes received but not consumed. */
  unconsumedBytes = 0;
  /** Set by the handler for a request that arrives in parts. While that waits for memory, the window stays closed. */
  upload: Upload | undefined;
  /** Body bytes still to come by `content-length`; undefined without one. */
  remainingBodyBytes: number | undefined;
  headersSent = false;
  /** Whether the client (remote) and the server (local) have sent END_STREAM. */
  remoteEnded = false;
  localEnded = false;
  /** Removed from its connection. */
  closed = false;
  /** In the connection's `SendQueue`. */
  queued = false;
  /**
   * `SendQueue` counts how often the connection's window reopens. This is that count when the stream was queued or last
   * sent data, by which it finds the stream that has waited longest.
   */
  waitingSinceOpening = 0;
  /** Bytes of messages, with prefixes, not yet written into frames. */
  unsentBytes = 0;
  /** -1 if no `onDrain` call is requested. */
  #drainThreshold = -1;
  /** Includes a message that is partly written. */
  unsentMessages = 0;
  /** The first unsent message, the length of the prefix to add (0 if it has one), and how much of both is written. */
  #message: Uint8Array = emptyBytes;
  #prefix = 0;
  #messageOffset = 0;
  /** The messages after the first. Most streams have only one, so this is created on demand. */
  #backlog: MessageQueue | undefined;
  /** Set by `end`, for gRPC. Its text counts as buffered until it is written. */
  #status: GrpcStatus | undefined;
  /** Set by `respond`, for other requests. */
  #http: HttpOutput | undefined;

  constructor(id: number, owner: StreamOwner, weight: number, sendWindow: number) {
    this.id = id;
    this.#owner = owner;
    this.weight = weight;
    this.sendWindow = sendWindow;
  }

  /** The response is complete, though it may not have been sent yet. */
  get ending(): boolean {
    return this.#status !== undefined || this.#http?.complete === true;
  }

  /** Queues a message, which is sent as windows allow. */
  sendMessage(message: Uint8Array): void {
    this.#send(message, prefixBytes);
  }

  /** Queues messages that already have their prefixes, or a chunk of an HTTP body. */
  sendRaw(chunk: Uint8Array): void {
    this.#send(chunk, 0);
  }

  /** Like `sendRaw` for the first `bytes` of `view`, but bypasses the queue. Returns false if they must wait. */
  trySend(view: DataView, bytes: number): boolean {
    const isOpen = this.headersSent && !this.closed && !this.ending;
    if (!isOpen || bytes > this.sendWindow || !this.#owner.trySend(this, view, bytes)) return false;
    this.sendWindow -= bytes;
    return true;
  }

  /** The memory charged for unsent messages: their bytes, plus a fixed overhead each. */
  get bufferedBytes(): number {
    return this.unsentBytes + this.unsentMessages * waitingMessageBytes;
  }

  #send(message: Uint8Array, prefix: number): void {
    if (this.closed || this.ending || message.length + prefix === 0) return;
    if (this.unsentMessages++ === 0) {
      this.#message = message;
      this.#prefix = prefix;
    } else {
      this.#backlog ??= new MessageQueue();
      this.#backlog.add(message, prefix);
    }
    const bytes = message.length + prefix;
    this.unsentBytes += bytes;
    this.#owner.addBuffered(bytes + waitingMessageBytes);
    if (!this.queued) this.#owner.enqueue(this);
  }

  /** Ends the response after all queued messages. */
  end(status: GrpcStatus): void {
    if (this.closed || this.ending) return;
    this.#status = status;
    this.#owner.addBuffered(status.text.length);
    if (!this.queued) this.#owner.enqueue(this);
  }

  /** Responds with only an HTTP status. Ignored after a message. */
  reject(httpStatus: number): void {
    if (this.closed || this.ending || this.headersSent || this.unsentBytes > 0) return;
    this.respond(httpStatus);
    this.endBody();
  }

  /** Queues the headers of a response that is not gRPC. Continue with `sendRaw` and `endBody`. */
  respond(status: number, fields: readonly ResponseField[] = []): void {
    if (this.closed || this.ending) return;
    this.#http ??= { headerBlocks: [], complete: false };
    this.#http.headerBlocks.push({ status, fields });
    this.#owner.enqueue(this);
  }

  endBody(): void {
    if (this.closed || this.#http === undefined) return;
    this.#http.complete = true;
    this.#owner.enqueue(this);
  }

  /** Aborts the response with RST_STREAM. */
  reset(code: number): void {
    if (!this.closed) this.#owner.reset(this, code);
  }

  /** Reports that the handler has processed `bytes` of the body. */
  consume(bytes: number): void {
    if (!this.closed) this.#owner.consume(this, bytes);
  }

  /** Lets the client continue after `upload` has stopped waiting. */
  resumeUpload(): void {
    this.consume(0);
  }

  /** Requests one `onDrain` call when `bufferedBytes` is at most `bytes`. */
  setDrainThreshold(bytes: number): void {
    this.#drainThreshold = bytes;
  }

  /** Whether it has output that its own window permits. */
  get sendable(): boolean {
    if (this.#http !== undefined && this.#http.headerBlocks.length > 0) return true;
    return this.unsentBytes > 0 ? this.sendWindow > 0 : this.ending && !this.localEnded;
  }

  /** Writes at most `framesPerQuantum` DATA frames. */
  write(out: FrameWriter, encoder: HpackEncoder): StopReason {
    const reason = this.#http === undefined ? this.#writeGrpc(out, encoder) : this.#writeHttp(out, encoder, this.#http);
    if (this.bufferedBytes <= this.#drainThreshold) {
      this.#drainThreshold = -1;
      this.handler?.onDrain();
    }
    return reason;
  }

  /** Closes the stream and drops unsent messages. */
  drop(): void {
    this.closed = true;
    this.#owner.addBuffered(-this.bufferedBytes);
    if (!this.localEnded) this.#owner.addBuffered(-(this.#status?.text.length ?? 0));
    this.unsentBytes = 0;
    this.unsentMessages = 0;
    this.#message = emptyBytes;
    this.#backlog = undefined;
  }

  #writeGrpc(out: FrameWriter, encoder: HpackEncoder): StopReason {
    for (let frames = 0; ;) {
      if (out.freeBytes < writeSpaceBytes) return 'full';
      if (!this.headersSent && !this.#writeHeaders(out, encoder)) return 'idle';
      if (this.unsentBytes === 0) {
        if (this.#status !== undefined && !this.localEnded) {
          encoder.writeTrailers(out, this.id, this.#status);
          this.#endLocal();
        }
        return 'idle';
      }
      if (this.sendWindow <= 0) return 'idle';
      if (this.#owner.sendWindow <= 0) return 'connection';
      if (frames++ === framesPerQuantum) return 'yield';
      this.#writeData(out, Math.min(this.unsentBytes, framePayloadBytesMax, this.sendWindow, this.#owner.sendWindow));
    }
  }

  /**
   * Each pass writes one header block or, after these, one DATA frame. Two chunks of the body never share a frame,
   * because some clients parse each frame as one JSON value.
   */
  #writeHttp(out: FrameWriter, encoder: HpackEncoder, http: HttpOutput): StopReason {
    for (let frames = 0; this.sendable; frames++) {
      if (out.freeBytes < writeSpaceBytes) return 'full';
      if (frames === framesPerQuantum) return 'yield';
      const block = http.headerBlocks.shift();
      const remaining = block === undefined ? this.#message.length - this.#messageOffset : 0;
      if (remaining > 0 && this.#owner.sendWindow <= 0) return 'connection';
      const bytes = Math.max(0, Math.min(remaining, framePayloadBytesMax, this.sendWindow, this.#owner.sendWindow));
      // The last frame carries END_STREAM. If the body was ended after all of it was sent, that frame is empty.
      const endStream = http.complete && http.headerBlocks.length === 0 && bytes === this.unsentBytes;
      if (block === undefined) this.#writeData(out, bytes, endStream ? flags.endStream : 0);
      else {
        encoder.writeHttpHeaders(out, this.id, block.status, block.fields, endStream);
        // A status of 1xx is an interim response.
        this.headersSent = block.status >= 200;
      }
      if (endStream) this.#endLocal();
    }
    return 'idle';
  }

  /** Writes the response headers, if there is a response yet. Returns whether messages follow. */
  #writeHeaders(out: FrameWriter, encoder: HpackEncoder): boolean {
    if (this.unsentBytes > 0) {
      encoder.writeHeaders(out, this.id, this.extraHeader);
      this.headersSent = true;
      return true;
    }
    if (this.#status !== undefined) {
      // Without messages, the headers and the status share one frame.
      encoder.writeTrailersOnly(out, this.id, this.#status, this.extraHeader);
      this.headersSent = true;
      this.#endLocal();
    }
    return false;
  }

  #endLocal(): void {
    this.localEnded = true;
    this.#owner.addBuffered(-(this.#status?.text.length ?? 0));
    this.#owner.onResponseEnd(this);
  }

  /** Writes one frame with the next `bytes` of unsent messages. It may begin and end anywhere, even within a prefix. */
  #writeData(out: FrameWriter, bytes: number, frameFlags = 0): void {
    out.writeFrameHeader(bytes, frameTypes.data, frameFlags, this.id);
    this.sendWindow -= bytes;
    this.#owner.sendWindow -= bytes;
    this.unsentBytes -= bytes;
    let released = bytes;
    for (let left = bytes; left > 0;) {
      const message = this.#message;
      const prefix = this.#prefix;
      // This frame takes [offset, end) of the prefix and the message together.
      let offset = this.#messageOffset;
      const end = Math.min(offset + left, message.length + prefix);
      left -= end - offset;
      // This is a fast path for the loop below it, which writes any part of the prefix.
      const takesWholePrefix = offset === 0 && prefix > 0 && end >= prefix;
      if (takesWholePrefix) {
        out.writeByte(0);
        out.writeUint32(message.length);
        offset = prefix;
      } else for (; offset < Math.min(end, prefix); offset++) out.writeByte(prefixByte(message, offset));
      // If the frame ends inside the prefix, `offset` equals `end`, and this writes nothing.
      out.writeBytes(message, offset - prefix, end - prefix);
      this.#messageOffset = end;
      if (end < message.length + prefix) break;
      this.#advanceToNextMessage();
      released += waitingMessageBytes;
    }
    this.#owner.addBuffered(-released);
  }

  #advanceToNextMessage(): void {
    this.#messageOffset = 0;
    if (--this.unsentMessages === 0 || this.#backlog === undefined) {
      this.#message = emptyBytes;
      this.#backlog = undefined;
    } else {
      this.#prefix = this.#backlog.prefix;
      this.#message = this.#backlog.take();
    }
  }
}

/** Returns one byte of gRPC's message prefix: the compressed flag (0), then the length. */
function prefixByte(message: Uint8Array, offset: number): number {
  return offset === 0 ? 0 : (message.length >>> (8 * (prefixBytes - 1 - offset))) & 0xff;
}

/** Consumed elements are removed from the arrays in batches of this size. */
const consumedMax = 64;

/** The messages that wait behind the first one of a stream. */
class MessageQueue {
  readonly #messages: Uint8Array[] = [];
  readonly #prefixes: number[] = [];
  #next = 0;

  add(message: Uint8Array, prefix: number): void {
    this.#messages.push(message);
    this.#prefixes.push(prefix);
  }

  /** The prefix length of the message that `take` returns next. */
  get prefix(): number {
    return this.#prefixes[this.#next] as number;
  }

  /** Removes the oldest message. The queue must not be empty. */
  take(): Uint8Array {
    const message = this.#messages[this.#next] as Uint8Array;
    // Lets the message be collected before the arrays are compacted.
    this.#messages[this.#next] = emptyBytes;
    if (++this.#next === consumedMax) {
      this.#messages.splice(0, consumedMax);
      this.#prefixes.splice(0, consumedMax);
      this.#next = 0;
    }
    return message;
  }
}
