/**
 * Manages the streams of a connection: their ids and states (RFC 9113 §5.1, §8.1), and flow control (§5.2).
 *
 * The client opens a stream with HEADERS and a higher id than any before. Each side ends its half with END_STREAM, and
 * the stream is removed when both have, or when either resets it with RST_STREAM.
 *
 * A *window* is the number of DATA bytes that the receiver still allows. Each direction has one per stream and one for
 * the whole connection. The send windows are kept here, and the others in `ReceiveWindows`.
 *
 * Frames that cause work but carry no request data are counted as *idle frames*, of which `FloodLimiter` allows few.
 * It also limits *rapid resets*: requests that the client cancels before their response has begun.
 */
import { AscendingMap } from '../../base/collections/ascending-map.ts';
import { streamHeaderBytes } from '../../base/limits.ts';
import type { Account } from '../../base/shared-limit.ts';
import type { ControlFrames } from './control-frames.ts';
import type { FloodLimiter } from './flood-limiter.ts';
import { ConnectionError, errorCodes, flags, int31Max, protocolError, windowBytesDefault } from './protocol.ts';
import { ReceiveWindows } from './receive-windows.ts';
import type { RequestHeaders } from './request-headers.ts';
import { SendQueue } from './send-queue.ts';
import { Stream, type StreamOwner } from './stream.ts';

/** Owns the socket and serves the requests. `GrpcConnection` implements it. */
export interface ConnectionHost {
  /** A request has arrived. The host must set the stream's handler or respond. */
  onRequest(stream: Stream, headers: RequestHeaders): void;
  /** There is something to send. */
  requestSend(): void;
  /**
   * The host must call `resetUnfinishedRequests` shortly afterwards, which stops the client from sending (§8.1), unless
   * the request has ended by then.
   */
  onResponseEndedBeforeRequest(): void;
  /** The last stream has ended. */
  onIdle(): void;
}

/**
 * - `open`: new streams are accepted.
 * - `draining`: a final GOAWAY has named the last stream. Open streams continue, and new ones are refused.
 * - `ended`: nothing more is read, and only the queued control frames are still sent.
 */
type State = 'open' | 'draining' | 'ended';

export class Streams implements StreamOwner {
  readonly #host: ConnectionHost;
  readonly #streamsMax: number;
  /** The client's share of the server-wide stream limit. */
  readonly #account: Account;
  readonly #control: ControlFrames;
  readonly #floodLimiter: FloodLimiter;
  readonly #open = new AscendingMap<Stream>();
  readonly queue = new SendQueue();
  readonly receiveWindows: ReceiveWindows;
  #state: State = 'open';
  /** Streams whose response has ended while the client is still sending. */
  readonly #unfinishedRequests: Stream[] = [];
  /** The highest id that the client has used, and the highest that the server has processed. */
  #lastUsedId = 0;
  lastProcessedId = 0;
  /** Highest id reset by the server. Frames on closed streams up to it may be in flight and are discarded (§5.1). */
  #highestResetId = 0;
  /** The initial send window of a stream, and the send window of the connection. */
  #initialWindowSize = windowBytesDefault;
  sendWindow = windowBytesDefault;
  /** Response bytes not yet written into frames. */
  bufferedBytes = 0;

  constructor(host: ConnectionHost, max: number, account: Account, control: ControlFrames, floodLimiter: FloodLimiter) {
    this.#host = host;
    this.#streamsMax = max;
    this.#account = account;
    this.#control = control;
    this.#floodLimiter = floodLimiter;
    this.receiveWindows = new ReceiveWindows(this, control, host);
  }

  get count(): number {
    return this.#open.size;
  }

  get isAccepting(): boolean {
    return this.#state === 'open';
  }

  get ended(): boolean {
    return this.#state === 'ended';
  }

  values(): Iterable<Stream> {
    return this.#open.values();
  }

  // Frames from the client

  onHeaders(headers: RequestHeaders, id: number, endStream: boolean): void {
    const stream = this.#open.get(id);
    if (stream !== undefined) {
      this.#onTrailers(stream, headers, endStream);
    } else if (id > this.#lastUsedId) {
      this.#onRequest(headers, id, endStream);
    } else if (!areTrailers(headers, endStream)) {
      throw protocolError('a stream id is used again');
    } else if (id > this.#highestResetId) {
      throw new ConnectionError(errorCodes.streamClosed, 'HEADERS on a closed stream');
    } else {
      // The client sent these trailers before it saw that the server had reset the stream.
      this.#floodLimiter.countIdleFrame();
    }
  }

  onData(frameFlags: number, id: number, chunk: Uint8Array, from: number, to: number): void {
    const length = to - from;
    // A padded frame begins with a byte that gives the length of the padding at its end. `padding` counts both.
    const padded = (frameFlags & flags.padded) !== 0;
    if (padded && length === 0) throw protocolError('padding is longer than its frame');
    const padding = padded ? 1 + (chunk[from] as number) : 0;
    if (padding > length) throw protocolError('padding is longer than its frame');
    // The connection's window counts the frame even if its stream is closed.
    this.receiveWindows.chargeConnection(length);
    const endStream = (frameFlags & flags.endStream) !== 0;
    const body = length - padding;
    if (body === 0 && !endStream) this.#floodLimiter.countIdleFrame();
    const stream = this.#open.get(id);
    if (stream === undefined) {
      this.#checkWasOpened(id);
      // DATA on a closed stream is an error, unless the client may have sent it before it saw the server's reset.
      if (id > this.#highestResetId) this.#rejectFrame(id, errorCodes.streamClosed);
      else this.#floodLimiter.countIdleFrame();
      return;
    }
    this.receiveWindows.chargeStream(stream, length);
    if (stream.remainingBodyBytes !== undefined) stream.remainingBodyBytes -= body;
    const errorCode = validateData(stream, endStream);
    if (errorCode !== errorCodes.noError) {
      this.#rejectFrame(stream.id, errorCode);
      return;
    }
    if (padding > 0) stream.consume(padding);
    if (body > 0) {
      this.#floodLimiter.recordProgress();
      const start = padded ? from + 1 : from;
      if (stream.handler === undefined || stream.localEnded) stream.consume(body);
      else stream.handler.onData(chunk, start, start + body);
    }
    if (endStream) this.#endRemote(stream);
  }

  onReset(id: number): void {
    this.#checkWasOpened(id);
    const stream = this.#open.get(id);
    if (stream === undefined) {
      this.#floodLimiter.countIdleFrame();
      return;
    }
    if (!stream.headersSent) this.#floodLimiter.countRapidReset();
    this.#remove(stream, 'aborted');
  }

  onWindowUpdate(id: number, increment: number): void {
    this.#checkWasOpened(id);
    const stream = this.#open.get(id);
    if (stream === undefined) return;
    if (increment === 0) this.#rejectFrame(stream.id, errorCodes.protocol);
    else if (stream.sendWindow + increment > int31Max) this.#rejectFrame(stream.id, errorCodes.flowControl);
    else {
      stream.sendWindow += increment;
      this.enqueue(stream);
    }
  }

  /** Applies a connection-level WINDOW_UPDATE. */
  increaseSendWindow(increment: number): void {
    if (this.sendWindow + increment > int31Max) throw new ConnectionError(errorCodes.flowControl, 'window overflow');
    this.sendWindow += increment;
    if (this.queue.unblock()) this.#host.requestSend();
  }

  /** Applies INITIAL_WINDOW_SIZE. Open streams' windows change by the difference. */
  setInitialWindowSize(bytes: number): void {
    const increment = bytes - this.#initialWindowSize;
    if (increment === 0) return;
    this.#initialWindowSize = bytes;
    for (const stream of this.#open.values()) {
      if (stream.sendWindow + increment > int31Max) {
        throw new ConnectionError(errorCodes.flowControl, 'window overflow');
      }
      stream.sendWindow += increment;
      this.enqueue(stream);
    }
  }

  // The end of the connection

  /** Refuses all later streams. The connection ends as soon as none is open. */
  stopAccepting(): void {
    if (this.#state === 'open') this.#state = 'draining';
    this.#endIfDrained();
  }

  /** The last response may still be in the writer, so the host must send once more. */
  #endIfDrained(): void {
    if (this.#state !== 'draining' || this.#open.size > 0) return;
    this.#state = 'ended';
    this.#host.requestSend();
  }

  /** Ends the connection and closes at most `countMax` streams. Returns whether any are left. */
  abort(countMax = Number.POSITIVE_INFINITY): boolean {
    this.#state = 'ended';
    let left = countMax;
    for (const stream of this.#open.values()) {
      if (--left < 0) return true;
      this.#remove(stream, 'aborted');
    }
    return false;
  }

  // StreamOwner

  enqueue(stream: Stream): void {
    if (stream.queued || !stream.sendable) return;
    this.queue.add(stream);
    this.#host.requestSend();
  }

  trySend(stream: Stream, view: DataView, bytes: number): boolean {
    // Queued messages go first. Those of this stream must stay in order, and those of other streams may be waiting for
    // the window.
    if (this.bufferedBytes > 0 || bytes > this.sendWindow || !this.#control.tryQueueData(stream.id, view, bytes)) {
      return false;
    }
    this.sendWindow -= bytes;
    this.#host.requestSend();
    return true;
  }

  addBuffered(bytes: number): void {
    this.bufferedBytes += bytes;
  }

  consume(stream: Stream, bytes: number): void {
    this.receiveWindows.consume(stream, bytes);
  }

  onResponseEnd(stream: Stream): void {
    if (stream.remoteEnded) this.#remove(stream, 'completed');
    else if (this.#unfinishedRequests.push(stream) === 1) this.#host.onResponseEndedBeforeRequest();
  }

  // Resets

  resetUnfinishedRequests(): void {
    if (!this.ended) for (const stream of this.#unfinishedRequests.splice(0)) stream.reset(errorCodes.noError);
  }

  /** Resets a stream for a reason of the server's own. */
  reset(stream: Stream, code: number): void {
    this.#remove(stream, 'aborted');
    this.#sendReset(stream.id, code);
  }

  /**
   * Resets a stream, open or not, because of a frame from the client. Throws a `ConnectionError` if the client causes
   * too many resets, so it may be called only within `Connection.read`, which catches that.
   */
  #rejectFrame(id: number, code: number): void {
    const stream = this.#open.get(id);
    if (stream !== undefined) this.#remove(stream, 'aborted');
    this.#floodLimiter.countIdleFrame();
    this.#sendReset(id, code);
  }

  #sendReset(id: number, code: number): void {
    this.#highestResetId = Math.max(this.#highestResetId, id);
    this.#control.queueReset(id, code);
    this.#host.requestSend();
  }

  // Opening and removing streams

  #onRequest(headers: RequestHeaders, id: number, endStream: boolean): void {
    this.#lastUsedId = id;
    if (!this.isAccepting) {
      this.#rejectFrame(id, errorCodes.refusedStream);
      return;
    }
    this.lastProcessedId = id;
    // Large headers count as several streams against the server-wide limit.
    const weight = Math.ceil(headers.listBytes / streamHeaderBytes);
    if (headers.tooLarge) {
      this.#rejectFrame(id, errorCodes.enhanceYourCalm);
    } else if (!headers.isValidRequest || (endStream && (headers.contentLength ?? 0) > 0)) {
      this.#rejectFrame(id, errorCodes.protocol);
    } else if (this.#open.size >= this.#streamsMax || !this.#account.acquire(weight)) {
      this.#rejectFrame(id, errorCodes.refusedStream);
    } else {
      const stream = new Stream(id, this, weight, this.#initialWindowSize);
      stream.remainingBodyBytes = headers.contentLength;
      this.#open.add(id, stream);
      this.#host.onRequest(stream, headers);
      if (endStream) this.#endRemote(stream);
    }
  }

  #onTrailers(stream: Stream, headers: RequestHeaders, endStream: boolean): void {
    if (stream.remoteEnded) {
      this.#rejectFrame(stream.id, errorCodes.streamClosed);
    } else if (!areTrailers(headers, endStream) || headers.malformed || (stream.remainingBodyBytes ?? 0) > 0) {
      this.#rejectFrame(stream.id, errorCodes.protocol);
    } else {
      this.#endRemote(stream);
    }
  }

  #endRemote(stream: Stream): void {
    stream.remoteEnded = true;
    if (stream.localEnded) this.#remove(stream, 'completed');
    else stream.handler?.onHalfClose();
  }

  /** Throws if the client has never opened this stream, which the RFC calls idle. Even ids belong to the server. */
  #checkWasOpened(id: number): void {
    if (id > this.#lastUsedId || id % 2 === 0) throw protocolError('frame on an idle stream');
  }

  #remove(stream: Stream, outcome: 'completed' | 'aborted'): void {
    if (!this.#open.delete(stream.id)) return;
    this.#account.release(stream.weight);
    this.receiveWindows.onStreamRemoved(stream);
    stream.drop();
    if (outcome === 'aborted' && stream.queued) this.queue.onStreamClosed();
    if (outcome === 'aborted') stream.handler?.onAbort();
    if (this.#open.size === 0) this.#host.onIdle();
    this.#endIfDrained();
  }
}

/** Trailers end the stream, and lack the pseudo-header fields, such as `:path`, that a request has. */
function areTrailers(headers: RequestHeaders, endStream: boolean): boolean {
  return endStream && !headers.hasPseudoFields;
}

/** Checks an open stream after a DATA frame has been charged to it. Returns an error code, or `noError`. */
function validateData({ remoteEnded, receiveWindow, remainingBodyBytes = 0 }: Stream, endStream: boolean): number {
  if (remoteEnded) return errorCodes.streamClosed;
  if (receiveWindow < 0) return errorCodes.flowControl;
  return remainingBodyBytes < 0 || (endStream && remainingBodyBytes > 0) ? errorCodes.protocol : errorCodes.noError;
}
