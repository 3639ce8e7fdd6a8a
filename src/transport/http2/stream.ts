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

import { streamWindowBytes } from '../../base/limits.ts';
import type { Upload } from '../../base/upload-budget.ts';
import type { FrameWriter } from './frame-writer.ts';
import type { GrpcStatus, HpackEncoder, ResponseField } from './hpack/encoder.ts';
import { flags, frameHeaderBytes, framePayloadBytesMax, frameTypes } from './protocol.ts';
import { grpcPrefixBytes, ResponseBody } from './response-body.ts';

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

/**
 * - `open`: the handler may add to the response.
 * - `complete`: the handler has ended it, and some of it is not written yet.
 * - `written`: its last frame, which has the flag END_STREAM, is written.
 */
type ResponsePhase = 'open' | 'complete' | 'written';

interface HeaderBlock {
  readonly status: number;
  readonly fields: readonly ResponseField[];
}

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
  /** The bytes that the client may still send. `ReceiveWindows` keeps this and `unconsumedBytes`. */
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
  /** The client has sent END_STREAM. */
  remoteEnded = false;
  /** Removed from its connection, which a reset does in any phase. */
  closed = false;
  /** In the connection's `SendQueue`. */
  queued = false;
  /**
   * `SendQueue` counts how often the connection's window reopens. This is that count when the stream was queued or last
   * sent data, by which it finds the stream that has waited longest.
   */
  waitingSinceOpening = 0;
  #phase: ResponsePhase = 'open';
  readonly #body = new ResponseBody();
  /** The status of a gRPC response, from `end` until it is written or dropped. Its text counts as buffered. */
  #status: GrpcStatus | undefined;
  /** The unwritten headers of any other response, of which an interim one may precede the final one. */
  #httpHeaders: HeaderBlock[] | undefined;
  /** -1 if no `onDrain` call is requested. */
  #drainThreshold = -1;

  constructor(id: number, owner: StreamOwner, weight: number, sendWindow: number) {
    this.id = id;
    this.#owner = owner;
    this.weight = weight;
    this.sendWindow = sendWindow;
  }

  /** The response is complete, though it may not have been sent yet. */
  get ending(): boolean {
    return this.#phase !== 'open';
  }

  /** The server has sent END_STREAM. */
  get localEnded(): boolean {
    return this.#phase === 'written';
  }

  get unsentBytes(): number {
    return this.#body.unsentBytes;
  }

  get unsentMessages(): number {
    return this.#body.unsentMessages;
  }

  get bufferedBytes(): number {
    return this.#body.bufferedBytes;
  }

  // Called by the handler

  /** Queues a message, which is sent as windows allow. */
  sendMessage(message: Uint8Array): void {
    this.#send(message, grpcPrefixBytes);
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

  #send(message: Uint8Array, prefixBytes: number): void {
    if (this.closed || this.ending || message.length + prefixBytes === 0) return;
    const before = this.bufferedBytes;
    this.#body.add(message, prefixBytes);
    this.#owner.addBuffered(this.bufferedBytes - before);
    if (!this.queued) this.#owner.enqueue(this);
  }

  /** Ends the response after all queued messages. */
  end(status: GrpcStatus): void {
    if (this.closed || this.ending) return;
    this.#phase = 'complete';
    this.#status = status;
    this.#owner.addBuffered(status.text.length);
    if (!this.queued) this.#owner.enqueue(this);
  }

  /** Responds with only an HTTP status, instead of `respond`. Ignored after a message. */
  reject(httpStatus: number): void {
    if (this.closed || this.ending || this.headersSent || this.unsentBytes > 0) return;
    this.respond(httpStatus);
    this.endBody();
  }

  /** Queues the headers of a response that is not gRPC. Continue with `sendRaw` and `endBody`. */
  respond(status: number, fields: readonly ResponseField[] = []): void {
    if (this.closed || this.ending) return;
    this.#httpHeaders ??= [];
    this.#httpHeaders.push({ status, fields });
    this.#owner.enqueue(this);
  }

  endBody(): void {
    if (this.closed || this.ending || this.#httpHeaders === undefined) return;
    this.#phase = 'complete';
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

  // Called by the connection

  /** Whether it has output that its own window permits. */
  get sendable(): boolean {
    if (this.#httpHeaders !== undefined && this.#httpHeaders.length > 0) return true;
    return this.unsentBytes > 0 ? this.sendWindow > 0 : this.#phase === 'complete';
  }

  /** Writes at most `framesPerQuantum` DATA frames. */
  write(out: FrameWriter, encoder: HpackEncoder): StopReason {
    const blocks = this.#httpHeaders;
    const reason = blocks === undefined ? this.#writeGrpc(out, encoder) : this.#writeHttp(out, encoder, blocks);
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
    this.#body.clear();
    this.#releaseStatus();
  }

  #writeGrpc(out: FrameWriter, encoder: HpackEncoder): StopReason {
    for (let frames = 0; this.unsentBytes > 0; frames++) {
      if (out.freeBytes < writeSpaceBytes) return 'full';
      if (!this.headersSent) encoder.writeHeaders(out, this.id, this.extraHeader);
      this.headersSent = true;
      if (this.sendWindow <= 0) return 'idle';
      if (this.#owner.sendWindow <= 0) return 'connection';
      if (frames === framesPerQuantum) return 'yield';
      this.#writeData(out, this.#fitIntoFrame(this.unsentBytes), flags.none);
    }
    if (out.freeBytes < writeSpaceBytes) return 'full';
    if (this.#status === undefined) return 'idle';
    // Without messages, the headers and the status share one frame.
    if (this.headersSent) encoder.writeTrailers(out, this.id, this.#status);
    else encoder.writeTrailersOnly(out, this.id, this.#status, this.extraHeader);
    this.headersSent = true;
    this.#onLastFrame();
    return 'idle';
  }

  #writeHttp(out: FrameWriter, encoder: HpackEncoder, blocks: HeaderBlock[]): StopReason {
    let frames = 0;
    for (; blocks.length > 0; frames++) {
      if (out.freeBytes < writeSpaceBytes) return 'full';
      const { status, fields } = blocks.shift() as HeaderBlock;
      const isLastFrame = this.#phase === 'complete' && blocks.length === 0 && this.unsentBytes === 0;
      encoder.writeHttpHeaders(out, this.id, status, fields, isLastFrame);
      // A status of 1xx is an interim response.
      this.headersSent = status >= 200;
      if (isLastFrame) this.#onLastFrame();
    }
    // If the body is ended after all of it was written, an empty frame carries END_STREAM. That needs no window.
    for (; this.sendable; frames++) {
      if (out.freeBytes < writeSpaceBytes) return 'full';
      if (frames >= framesPerQuantum) return 'yield';
      if (this.unsentBytes > 0 && this.#owner.sendWindow <= 0) return 'connection';
      // Two chunks of the body never share a frame, because some clients parse each frame as one JSON value.
      const bytes = this.#fitIntoFrame(this.#body.firstMessageBytes);
      const isLastFrame = this.#phase === 'complete' && bytes === this.unsentBytes;
      this.#writeData(out, bytes, isLastFrame ? flags.endStream : flags.none);
      if (isLastFrame) this.#onLastFrame();
    }
    return 'idle';
  }

  /** Returns how many of `bytes` the frame size and both windows allow. */
  #fitIntoFrame(bytes: number): number {
    return Math.max(0, Math.min(bytes, framePayloadBytesMax, this.sendWindow, this.#owner.sendWindow));
  }

  /** Writes one DATA frame with the next `bytes` of the body. */
  #writeData(out: FrameWriter, bytes: number, frameFlags: number): void {
    out.writeFrameHeader(bytes, frameTypes.data, frameFlags, this.id);
    this.sendWindow -= bytes;
    this.#owner.sendWindow -= bytes;
    const before = this.bufferedBytes;
    this.#body.writeTo(out, bytes);
    this.#owner.addBuffered(this.bufferedBytes - before);
  }

  #onLastFrame(): void {
    this.#phase = 'written';
    this.#releaseStatus();
    this.#owner.onResponseEnd(this);
  }

  #releaseStatus(): void {
    if (this.#status === undefined) return;
    this.#owner.addBuffered(-this.#status.text.length);
    this.#status = undefined;
  }
}
