/**
 * Controls how many DATA bytes a client may send (RFC 9113 §5.2). Each frame is charged to the *window* of its stream
 * and to that of the connection. The server *refills* a window with WINDOW_UPDATE, or slows the client by waiting.
 *
 * A large request message is an *upload*, and needs a reservation of memory (docs/internals/uploads.md). While any
 * upload waits for one, the connection is *throttled*. The window of a stream depends on both:
 *
 *                           starts with   is refilled to
 *     normally              128 KiB       128 KiB
 *     while throttled       1 KiB         16 KiB, the largest message that needs no reservation
 *     a waiting upload                    (no refill)
 *     a reserved upload                   the rest of its message if that is more, up to 1 MiB
 */
import {
  connectionBacklogBytesMax,
  connectionWindowBytes,
  reservedStreamWindowBytes,
  smallMessageBytesMax,
  streamWindowBytes,
  throttledStreamWindowBytes,
} from '../../base/limits.ts';
import type { Http2Control } from '../../base/upload-budget.ts';
import type { ControlFrames } from './control-frames.ts';
import { ConnectionError, errorCodes, settingIds } from './protocol.ts';
import type { Stream } from './stream.ts';

interface OpenStreams {
  /** The connection reads nothing more. */
  readonly ended: boolean;
  values(): Iterable<Stream>;
}

/** The window with which a stream starts, and that to which it is refilled. */
interface WindowSizes {
  readonly initialBytes: number;
  readonly fullBytes: number;
}

const normalSizes: WindowSizes = { initialBytes: streamWindowBytes, fullBytes: streamWindowBytes };
const throttledSizes: WindowSizes = { initialBytes: throttledStreamWindowBytes, fullBytes: smallMessageBytesMax };

export class ReceiveWindows implements Http2Control {
  readonly #streams: OpenStreams;
  readonly #control: ControlFrames;
  readonly #host: { requestSend(): void };
  #connectionWindow = connectionWindowBytes;
  #streamSizes = normalSizes;
  #unconsumedBytes = 0;
  /** Bytes of complete requests that wait in the API's admission queue, because the member is busy. */
  #backlogBytes = 0;

  constructor(streams: OpenStreams, control: ControlFrames, host: { requestSend(): void }) {
    this.#streams = streams;
    this.#control = control;
    this.#host = host;
  }

  /** The sum over all open streams. A handler consumes its bytes at once, unless it is paused. */
  get unconsumedBytes(): number {
    return this.#unconsumedBytes;
  }

  // The connection's window

  /** Call for each DATA frame. Throws if the client has exceeded the window. */
  chargeConnection(bytes: number): void {
    this.#connectionWindow -= bytes;
    if (this.#connectionWindow < 0) throw new ConnectionError(errorCodes.flowControl, 'connection window exceeded');
    this.#refillConnection();
  }

  /** Adjusts the number of request bytes that wait for admission. `bytes` may be negative. */
  addBacklog(bytes: number): void {
    if (this.#streams.ended) return;
    this.#backlogBytes += bytes;
    this.#refillConnection();
  }

  /**
   * Refills the window when half of it is used. This does not wait for handlers to consume the bytes, or one paused
   * stream would stall all others. It stops only when very many bytes are unprocessed. An incomplete message needs the
   * window to finish, so handlers report its bytes as consumed at once, and they do not count here.
   */
  #refillConnection(): void {
    if (this.#connectionWindow > connectionWindowBytes / 2) return;
    if (this.#unconsumedBytes + this.#backlogBytes >= connectionBacklogBytesMax) return;
    this.#control.queueWindowUpdate(0, connectionWindowBytes - this.#connectionWindow);
    this.#host.requestSend();
    this.#connectionWindow = connectionWindowBytes;
  }

  // The streams' windows

  /** Call for each DATA frame of an open stream. If the client has exceeded the window, that becomes negative. */
  chargeStream(stream: Stream, bytes: number): void {
    stream.receiveWindow -= bytes;
    stream.unconsumedBytes += bytes;
    this.#unconsumedBytes += bytes;
  }

  /** The stream's handler has processed `bytes`. */
  consume(stream: Stream, bytes: number): void {
    stream.unconsumedBytes -= bytes;
    this.#unconsumedBytes -= bytes;
    this.#refillConnection();
    this.#refillStream(stream);
  }

  onStreamRemoved(stream: Stream): void {
    this.#unconsumedBytes -= stream.unconsumedBytes;
    this.#refillConnection();
  }

  /** Refills the window when half of it has been consumed, unless the stream's upload has to wait. */
  #refillStream(stream: Stream): void {
    const { upload } = stream;
    if (this.#streams.ended || stream.remoteEnded || stream.localEnded || upload?.isWaiting === true) return;
    // An upload with a reservation gets a larger window, to need fewer round trips.
    const reservedBytes = Math.min(upload?.expectedBytes ?? 0, reservedStreamWindowBytes);
    const fullBytes = Math.max(this.#streamSizes.fullBytes, reservedBytes);
    // What the client may still send, plus what the handler has yet to consume, must not exceed `fullBytes`.
    const increment = fullBytes - this.#announcedWindow(stream) - stream.unconsumedBytes;
    if (increment < fullBytes / 2) return;
    this.#control.queueWindowUpdate(stream.id, increment);
    this.#host.requestSend();
    stream.receiveWindow += increment;
  }

  /**
   * The window as the client computes it: the current initial size, plus all refills, minus all bytes sent (§6.9.2).
   * `stream.receiveWindow`, the limit that is enforced, always starts from the normal size instead, because the client
   * may send before it learns of a smaller one.
   */
  #announcedWindow(stream: Stream): number {
    const refilledMinusSentBytes = stream.receiveWindow - normalSizes.initialBytes;
    return this.#streamSizes.initialBytes + refilledMinusSentBytes;
  }

  // Throttling

  /** Closing the connection's window instead would also stop the uploads that must finish first, and other requests. */
  setThrottled(isThrottled: boolean): void {
    this.#streamSizes = isThrottled ? throttledSizes : normalSizes;
    this.#announceInitialSize();
  }

  /** A client must acknowledge each SETTINGS frame, even one that changes nothing. */
  probe(): void {
    this.#announceInitialSize();
  }

  #announceInitialSize(): void {
    if (this.#streams.ended) return;
    this.#control.queueSettings([[settingIds.initialWindowSize, this.#streamSizes.initialBytes]]);
    this.#host.requestSend();
    // A smaller size also shrinks the windows of open streams. Only arriving bytes trigger a refill, so a stream that
    // is left without a window must be refilled now.
    for (const stream of this.#streams.values()) if (this.#announcedWindow(stream) <= 0) this.#refillStream(stream);
  }
}
