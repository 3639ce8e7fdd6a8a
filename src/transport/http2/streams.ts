/**
 * Manages the streams of a connection: their ids and states (RFC 9113 §5.1, §8.1), and flow control (§5.2).
 *
 * The client opens a stream with HEADERS and a higher id than any before. Each side ends its half with END_STREAM, and
 * the stream is removed when both have, or when either resets it with RST_STREAM.
 *
 * A *window* is the number of DATA bytes that the receiver still allows. Each direction has one per stream and one for
 * the whole connection. This side *refills* its receive windows with WINDOW_UPDATE, and slows a client by not doing so:
 * - The connection's window is refilled as bytes arrive, unless too many are waiting to be processed.
 * - A stream's window is refilled as its handler consumes the bytes. A large request message is an *upload*, and gets
 *   no refill until memory is *reserved* for all of it (docs/internals/uploads.md). While any upload waits for that,
 *   the connection is *throttled*, which makes the windows of its streams smaller:
 *
 *                               starts with   is refilled to
 *       normally                128 KiB       128 KiB
 *       while throttled         1 KiB         16 KiB, the largest message that needs no reservation
 *       a waiting upload                      (no refill)
 *       a reserved upload                     the rest of its message if that is more, up to 1 MiB
 *
 * Frames that cause work but carry no request data are counted as *idle frames*, of which `FloodLimiter` allows few.
 * It also limits *rapid resets*: requests that the client cancels before their response has begun.
 */
import { AscendingMap } from '../../base/collections/ascending-map.ts';
import {
  connectionBacklogBytesMax,
  connectionWindowBytes,
  reservedStreamWindowBytes,
  smallMessageBytesMax,
  streamHeaderBytes,
  streamWindowBytes,
  throttledStreamWindowBytes,
} from '../../base/limits.ts';
import type { Account } from '../../base/shared-limit.ts';
import type { ControlFrames } from './control-frames.ts';
import type { FloodLimiter } from './flood-limiter.ts';
import {
  ConnectionError,
  errorCodes,
  flags,
  int31Max,
  protocolError,
  settingIds,
  windowBytesDefault,
} from './protocol.ts';
import type { RequestHeaders } from './request-headers.ts';
import { SendQueue } from './send-queue.ts';
import { Stream, type StreamOwner } from './stream.ts';

/** Owns the socket and serves the requests. `GrpcConnection` implements it. */
export interface ConnectionHost {
  /** A request has arrived. The host must set the stream's handler or respond. */
  onRequest(stream: Stream, headers: RequestHeaders): void;
  /** There is something to send. */
  requestSend(): void;
  /** A response has ended before its request. The host must call `resetLingering` shortly afterwards. */
  onLingering(): void;
  /** The last stream has ended. */
  onIdle(): void;
}

export class Streams implements StreamOwner {
  readonly #host: ConnectionHost;
  readonly #streamsMax: number;
  /** The client's share of the server-wide stream limit. */
  readonly #account: Account;
  readonly #control: ControlFrames;
  readonly #floodLimiter: FloodLimiter;
  readonly #open = new AscendingMap<Stream>();
  readonly queue = new SendQueue();
  /** The connection has stopped reading. Only its queue of control frames is still sent. */
  ended = false;
  /** Streams whose response has ended while the client is still sending. */
  readonly #lingering: Stream[] = [];
  /** The highest id that the client has used, and the highest that the server has processed. */
  #lastUsedId = 0;
  lastProcessedId = 0;
  /** Highest id reset by the server. Frames on closed streams up to it may be in flight and are discarded (§5.1). */
  #highestResetId = 0;
  /** Streams with higher ids are refused. It is `int31Max` until the final GOAWAY of a shutdown names the last one. */
  acceptedIdMax = int31Max;
  /** The initial send window of a stream, and the send window of the connection. */
  #initialWindowSize = windowBytesDefault;
  sendWindow = windowBytesDefault;
  #receiveWindow = connectionWindowBytes;
  #isThrottled = false;
  /** Received bytes that paused streams have not processed. */
  unconsumedBytes = 0;
  /** Bytes of complete requests that wait in the API's admission queue, because the member is busy. */
  #backlogBytes = 0;
  /** Response bytes not yet written into frames. */
  bufferedBytes = 0;

  constructor(host: ConnectionHost, max: number, account: Account, control: ControlFrames, floodLimiter: FloodLimiter) {
    this.#host = host;
    this.#streamsMax = max;
    this.#account = account;
    this.#control = control;
    this.#floodLimiter = floodLimiter;
  }

  get count(): number {
    return this.#open.size;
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
    this.#receiveWindow -= length;
    if (this.#receiveWindow < 0) throw new ConnectionError(errorCodes.flowControl, 'connection window exceeded');
    this.#refillWindow();
    const endStream = (frameFlags & flags.endStream) !== 0;
    const body = length - padding;
    if (body === 0 && !endStream) this.#floodLimiter.countIdleFrame();
    const stream = this.#open.get(id);
    if (stream === undefined) {
      this.#checkWasOpened(id);
      // DATA on a closed stream is an error, unless the client may have sent it before it saw the server's reset.
      if (id > this.#highestResetId) this.#reject(id, errorCodes.streamClosed);
      else this.#floodLimiter.countIdleFrame();
      return;
    }
    stream.receiveWindow -= length;
    stream.unconsumedBytes += length;
    this.unconsumedBytes += length;
    if (stream.remainingBodyBytes !== undefined) stream.remainingBodyBytes -= body;
    const errorCode = validateData(stream, endStream);
    if (errorCode !== errorCodes.noError) {
      this.#onStreamError(stream, errorCode);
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
    if (increment === 0) this.#onStreamError(stream, errorCodes.protocol);
    else if (stream.sendWindow + increment > int31Max) this.#onStreamError(stream, errorCodes.flowControl);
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

  /**
   * Lowers the initial window of streams while uploads wait, or restores it. Otherwise each new stream could send a
   * full window of a message for which there is no memory. Closing the connection's window instead would also stop the
   * uploads that must finish first, and all other requests.
   *
   * SETTINGS is sent even if nothing changes. A stalled client gets no reservation until it sends something
   * (`UploadAccount.suspend`), and one that is still running shows that by acknowledging this frame.
   */
  setThrottled(isThrottled: boolean): void {
    if (this.ended) return;
    this.#isThrottled = isThrottled;
    const initialBytes = isThrottled ? throttledStreamWindowBytes : streamWindowBytes;
    this.#control.queueSettings([[settingIds.initialWindowSize, initialBytes]]);
    this.#host.requestSend();
    // The change also shrinks the windows of open streams (§6.9.2). Only arriving bytes trigger a refill, so a stream
    // that is left without a window must be refilled now.
    for (const stream of this.#open.values()) if (this.#announcedWindow(stream) <= 0) this.#refillStreamWindow(stream);
  }

  /** Refuses all later streams. The connection ends as soon as none is open. */
  stopAccepting(): void {
    this.acceptedIdMax = this.lastProcessedId;
    if (this.#open.size === 0) this.ended = true;
  }

  resetLingering(): void {
    if (!this.ended) for (const stream of this.#lingering.splice(0)) stream.reset(errorCodes.noError);
  }

  /** Ends the connection and closes at most `countMax` streams. Returns whether any are left. */
  abort(countMax = Number.POSITIVE_INFINITY): boolean {
    this.ended = true;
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
    stream.unconsumedBytes -= bytes;
    this.unconsumedBytes -= bytes;
    this.#refillWindow();
    this.#refillStreamWindow(stream);
  }

  onResponseEnd(stream: Stream): void {
    if (stream.remoteEnded) this.#remove(stream, 'completed');
    else if (this.#lingering.push(stream) === 1) this.#host.onLingering();
  }

  /**
   * A reset that the server initiates. Unlike `#reject`, it is not counted as an idle frame: counting may throw, and
   * only `Connection.read` catches that.
   */
  reset(stream: Stream, code: number): void {
    this.#remove(stream, 'aborted');
    this.#sendReset(stream.id, code);
  }

  #onStreamError(stream: Stream, code: number): void {
    this.#remove(stream, 'aborted');
    this.#reject(stream.id, code);
  }

  #onRequest(headers: RequestHeaders, id: number, endStream: boolean): void {
    this.#lastUsedId = id;
    if (id > this.acceptedIdMax) {
      this.#reject(id, errorCodes.refusedStream);
      return;
    }
    this.lastProcessedId = id;
    // Large headers count as several streams against the server-wide limit.
    const weight = Math.ceil(headers.listBytes / streamHeaderBytes);
    if (headers.tooLarge) {
      this.#reject(id, errorCodes.enhanceYourCalm);
    } else if (!headers.wellFormed || (endStream && (headers.contentLength ?? 0) > 0)) {
      this.#reject(id, errorCodes.protocol);
    } else if (this.#open.size >= this.#streamsMax || !this.#account.acquire(weight)) {
      this.#reject(id, errorCodes.refusedStream);
    } else {
      const stream = new Stream(id, this, weight, this.#initialWindowSize);
      stream.remainingBodyBytes = headers.contentLength;
      this.#open.add(id, stream);
      this.#host.onRequest(stream, headers);
      if (endStream) this.#endRemote(stream);
    }
  }

  /** Responds to a frame of the client with a reset. Throws a `ConnectionError` if the client causes too many. */
  #reject(id: number, code: number): void {
    this.#floodLimiter.countIdleFrame();
    this.#sendReset(id, code);
  }

  #sendReset(id: number, code: number): void {
    this.#highestResetId = Math.max(this.#highestResetId, id);
    this.#control.queueReset(id, code);
    this.#host.requestSend();
  }

  #onTrailers(stream: Stream, headers: RequestHeaders, endStream: boolean): void {
    if (stream.remoteEnded) {
      this.#onStreamError(stream, errorCodes.streamClosed);
    } else if (!areTrailers(headers, endStream) || headers.malformed || (stream.remainingBodyBytes ?? 0) > 0) {
      this.#onStreamError(stream, errorCodes.protocol);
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
    this.unconsumedBytes -= stream.unconsumedBytes;
    this.#refillWindow();
    stream.drop();
    if (outcome === 'aborted' && stream.queued) this.queue.onStreamClosed();
    if (outcome === 'aborted') stream.handler?.onAbort();
    if (this.#open.size === 0) this.#onIdle();
  }

  /** After the final GOAWAY, the connection ends with its last stream, whose response may still be in the writer. */
  #onIdle(): void {
    this.#host.onIdle();
    if (this.ended || this.acceptedIdMax === int31Max) return;
    this.ended = true;
    this.#host.requestSend();
  }

  // Receive windows

  /** Adjusts the number of request bytes that wait for admission. `bytes` may be negative. */
  addBacklog(bytes: number): void {
    if (this.ended) return;
    this.#backlogBytes += bytes;
    this.#refillWindow();
  }

  /**
   * Refills the connection's window when half of it is used. This does not wait for handlers to consume the bytes, or
   * one paused stream would stall all others. It stops only when very many bytes are unprocessed. An incomplete message
   * needs the window to finish, so handlers report its bytes as consumed at once, and they do not count here.
   */
  #refillWindow(): void {
    if (this.#receiveWindow > connectionWindowBytes / 2) return;
    if (this.unconsumedBytes + this.#backlogBytes >= connectionBacklogBytesMax) return;
    this.#control.queueWindowUpdate(0, connectionWindowBytes - this.#receiveWindow);
    this.#host.requestSend();
    this.#receiveWindow = connectionWindowBytes;
  }

  /**
   * The window of a stream once the client has processed all frames queued so far. It may be negative. Throttling does
   * not lower `receiveWindow`, the limit that is enforced, because the client may send before it sees the SETTINGS.
   * For a new stream of a throttled connection, for example, 1 KiB is announced and 128 KiB are enforced.
   */
  #announcedWindow(stream: Stream): number {
    return stream.receiveWindow - (this.#isThrottled ? streamWindowBytes - throttledStreamWindowBytes : 0);
  }

  /** Refills the window when half of it has been consumed, unless the stream's upload has to wait. */
  #refillStreamWindow(stream: Stream): void {
    const { upload } = stream;
    if (this.ended || stream.remoteEnded || stream.localEnded || upload?.isWaiting === true) return;
    const ordinaryBytes = this.#isThrottled ? smallMessageBytesMax : streamWindowBytes;
    // An upload with a reservation gets a larger window, to need fewer round trips.
    const reservedBytes = Math.min(upload?.expectedBytes ?? 0, reservedStreamWindowBytes);
    const fullBytes = Math.max(ordinaryBytes, reservedBytes);
    // What the client may still send, plus what the handler has yet to consume, must not exceed `fullBytes`.
    const increment = fullBytes - this.#announcedWindow(stream) - stream.unconsumedBytes;
    if (increment < fullBytes / 2) return;
    this.#control.queueWindowUpdate(stream.id, increment);
    this.#host.requestSend();
    stream.receiveWindow += increment;
  }
}

/** Trailers end the stream, and lack the pseudo-header fields, such as `:path`, that a `wellFormed` request has. */
function areTrailers(headers: RequestHeaders, endStream: boolean): boolean {
  return endStream && !headers.hasPseudoFields;
}

/** Checks an open stream after a DATA frame has been charged to it. Returns an error code, or `noError`. */
function validateData({ remoteEnded, receiveWindow, remainingBodyBytes = 0 }: Stream, endStream: boolean): number {
  if (remoteEnded) return errorCodes.streamClosed;
  if (receiveWindow < 0) return errorCodes.flowControl;
  return remainingBodyBytes < 0 || (endStream && remainingBodyBytes > 0) ? errorCodes.protocol : errorCodes.noError;
}
