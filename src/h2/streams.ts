/**
 * The open streams of a connection: their start, input and end (RFC 9113 §5.1, §8.1), and the two windows that they share (§5.2). Owns
 * them, and the record of used ids.
 */
import { AscendingMap } from '../base/ascending-map.ts';
import {
  connectionBacklogBytesMax,
  connectionWindowBytes,
  streamHeaderBytes,
  streamWindowBytes,
} from '../base/limits.ts';
import type { Account } from '../base/shared-limit.ts';
import type { ControlFrames } from './control-frames.ts';
import type { Floods } from './floods.ts';
import type { RequestHead } from './request-head.ts';
import { SendQueue } from './send-queue.ts';
import { Stream, type StreamHome } from './stream.ts';
import { ConnectionFault, errorCodes, flags, int31Max, windowBytesDefault } from './words.ts';

/** Serves the calls of a connection. */
export interface StreamsHost {
  /** A call has arrived. The host sets the stream's user, or answers. */
  called(stream: Stream, head: RequestHead): void;
  /** There is something to send. */
  sendable(): void;
  /** A stream is answered, but its client has not finished sending. Call `letGo` a moment later. */
  lingering(): void;
  /** The last stream has ended. */
  idle(): void;
}

export class Streams implements StreamHome {
  readonly #host: StreamsHost;
  readonly #max: number;
  readonly #account: Account;
  readonly #control: ControlFrames;
  readonly #floods: Floods;
  readonly #open = new AscendingMap<Stream>();
  readonly queue = new SendQueue();
  #lingering: Stream[] = [];
  /** Highest id used, and highest id served. */
  #usedMax = 0;
  lastServed = 0;
  /** Highest id that the server has reset. Up to it, frames on closed streams may have been in flight and are discarded (§5.1). */
  #resetMax = 0;
  /** Streams with higher ids are refused. The client knows. */
  servedMax = int31Max;
  /** Initial send window of a stream, and the shared one. */
  #firstWindow = windowBytesDefault;
  sendWindow = windowBytesDefault;
  #receiveWindow = connectionWindowBytes;
  /** Received bytes that paused streams have not processed. */
  untakenBytes = 0;
  /** Bytes of complete requests that wait for admission. */
  #backlogBytes = 0;
  /** Bytes of answers not yet written into frames. */
  keptBytes = 0;

  constructor(host: StreamsHost, max: number, account: Account, control: ControlFrames, floods: Floods) {
    this.#host = host;
    this.#max = max;
    this.#account = account;
    this.#control = control;
    this.#floods = floods;
  }

  get count(): number {
    return this.#open.size;
  }

  // ── what the client sends ────────────────────────────────────────────────────────────────────────────────────────────────

  onHead(head: RequestHead, id: number, ends: boolean): void {
    const stream = this.#open.get(id);
    if (stream !== undefined) this.#onTrailers(stream, head, ends);
    else if (id > this.#usedMax) this.#onRequest(head, id, ends);
    else if (!ends || head.pseudo) throw new ConnectionFault(errorCodes.protocol, 'a stream id is used again');
    else if (id > this.#resetMax) throw new ConnectionFault(errorCodes.streamClosed, 'HEADERS on a closed stream');
    // Otherwise the trailers of a stream that we have reset.
    else this.#floods.idle();
  }

  onData(frameFlags: number, id: number, bytes: Uint8Array, from: number, to: number): void {
    const length = to - from;
    const padded = (frameFlags & flags.padded) !== 0;
    const padding = padded ? 1 + (from < to ? (bytes[from] as number) : length) : 0;
    if (padding > length) throw new ConnectionFault(errorCodes.protocol, 'padding is longer than its frame');
    this.#receiveWindow -= length;
    if (this.#receiveWindow < 0) throw new ConnectionFault(errorCodes.flowControl, 'more than the window');
    this.#refillWindow();
    const ends = (frameFlags & flags.endStream) !== 0;
    const body = length - padding;
    if (body === 0 && !ends) this.#floods.idle();
    const stream = this.#open.get(id);
    if (stream === undefined) {
      this.#insistUsed(id);
      if (id > this.#resetMax) this.#refuse(id, errorCodes.streamClosed);
      else this.#floods.idle();
      return;
    }
    stream.receiveWindow -= length;
    stream.untakenBytes += length;
    this.untakenBytes += length;
    const wrong = errorOfData(stream, body, ends);
    if (wrong !== errorCodes.noError) {
      this.reset(stream, wrong);
      return;
    }
    if (padding > 0) stream.took(padding);
    if (body > 0) {
      this.#floods.used();
      const start = padded ? from + 1 : from;
      if (stream.user === undefined || stream.localEnded) stream.took(body);
      else stream.user.body(bytes, start, start + body);
    }
    if (ends) this.#remoteEnds(stream);
  }

  onReset(id: number): void {
    this.#insistUsed(id);
    const stream = this.#open.get(id);
    if (stream === undefined) {
      this.#floods.idle();
      return;
    }
    if (!stream.headSent) this.#floods.givenUp();
    this.#forget(stream, true);
  }

  onWindowUpdate(id: number, more: number): void {
    this.#insistUsed(id);
    const stream = this.#open.get(id);
    if (stream === undefined) return;
    if (more === 0) this.reset(stream, errorCodes.protocol);
    else if (stream.sendWindow + more > int31Max) this.reset(stream, errorCodes.flowControl);
    else {
      stream.sendWindow += more;
      this.ready(stream);
    }
  }

  /** Widens the send window that all streams share. */
  widen(more: number): void {
    if (this.sendWindow + more > int31Max) throw new ConnectionFault(errorCodes.flowControl, 'a window too large');
    this.sendWindow += more;
    if (this.queue.unblock()) this.#host.sendable();
  }

  /** Applies INITIAL_WINDOW_SIZE. Open streams' windows change by the difference. */
  firstWindow(bytes: number): void {
    const more = bytes - this.#firstWindow;
    if (more === 0) return;
    this.#firstWindow = bytes;
    for (const stream of this.#open.values()) {
      if (stream.sendWindow + more > int31Max) throw new ConnectionFault(errorCodes.flowControl, 'a window too large');
      stream.sendWindow += more;
      this.ready(stream);
    }
  }

  /** Refuses all later calls. */
  closeDoor(): void {
    this.servedMax = this.lastServed;
  }

  /** Resets answered streams whose clients have not finished sending. */
  letGo(): void {
    const streams = this.#lingering;
    this.#lingering = [];
    for (const stream of streams) if (!stream.closed) this.reset(stream, errorCodes.noError);
  }

  /** Closes streams at the end of the connection, at most so many. Returns whether some are left. */
  end(streamsMax: number): boolean {
    let left = streamsMax;
    for (const stream of this.#open.values()) {
      if (--left < 0) return true;
      this.#forget(stream, true);
    }
    return false;
  }

  // ── what streams say of themselves ───────────────────────────────────────────────────────────────────────────────────────

  ready(stream: Stream): void {
    if (stream.queued || !stream.sendable) return;
    this.queue.add(stream);
    this.#host.sendable();
  }

  trySend(stream: Stream, view: DataView, bytes: number): boolean {
    // Queued messages go first: this stream's to keep their order, and others as they may wait for the window.
    if (this.keptBytes > 0 || bytes > this.sendWindow || !this.#control.tryData(stream.id, view, bytes)) return false;
    this.sendWindow -= bytes;
    this.#host.sendable();
    return true;
  }

  kept(bytes: number): void {
    this.keptBytes += bytes;
  }

  took(stream: Stream, bytes: number): void {
    stream.untakenBytes -= bytes;
    this.#release(bytes);
    stream.untoldBytes += bytes;
    if (stream.remoteEnded || stream.localEnded || stream.untoldBytes < streamWindowBytes / 2) return;
    this.#control.windowUpdate(stream.id, stream.untoldBytes);
    this.#host.sendable();
    stream.receiveWindow += stream.untoldBytes;
    stream.untoldBytes = 0;
  }

  answered(stream: Stream): void {
    if (stream.remoteEnded) this.#forget(stream, false);
    else if (this.#lingering.push(stream) === 1) this.#host.lingering();
  }

  /** Resets an open stream. */
  reset(stream: Stream, code: number): void {
    this.#forget(stream, true);
    this.#refuse(stream.id, code);
  }

  #onRequest(head: RequestHead, id: number, ends: boolean): void {
    this.#usedMax = id;
    if (id > this.servedMax) {
      this.#refuse(id, errorCodes.refusedStream);
      return;
    }
    this.lastServed = id;
    const weight = Math.ceil(head.bytes / streamHeaderBytes);
    if (head.tooLarge) this.#refuse(id, errorCodes.enhanceYourCalm);
    else if (!head.wellFormed || (ends && (head.contentLength ?? 0) > 0)) this.#refuse(id, errorCodes.protocol);
    else if (this.#open.size >= this.#max || !this.#account.acquire(weight)) this.#refuse(id, errorCodes.refusedStream);
    else {
      const stream = new Stream(id, this, weight, streamWindowBytes, this.#firstWindow);
      stream.bodyLeft = head.contentLength;
      this.#open.add(id, stream);
      this.#host.called(stream, head);
      if (ends) this.#remoteEnds(stream);
    }
  }

  /** Sends a reset for a stream that is refused or closed. */
  #refuse(id: number, code: number): void {
    if (code !== errorCodes.noError) this.#floods.idle();
    this.#resetMax = Math.max(this.#resetMax, id);
    this.#control.resetStream(id, code);
    this.#host.sendable();
  }

  #onTrailers(stream: Stream, head: RequestHead, ends: boolean): void {
    if (stream.remoteEnded) this.reset(stream, errorCodes.streamClosed);
    else if (!ends || head.pseudo || head.malformed || (stream.bodyLeft ?? 0) > 0)
      this.reset(stream, errorCodes.protocol);
    else this.#remoteEnds(stream);
  }

  #remoteEnds(stream: Stream): void {
    stream.remoteEnded = true;
    if (stream.localEnded) this.#forget(stream, false);
    else stream.user?.halfClosed();
  }

  #release(bytes: number): void {
    this.untakenBytes -= bytes;
    this.#refillWindow();
  }

  addBacklog(bytes: number): void {
    this.#backlogBytes += bytes;
    this.#refillWindow();
  }

  /** Bytes are credited on arrival, so that paused streams do not stall others, unless too many of them wait on this connection. */
  #refillWindow(): void {
    if (this.#receiveWindow > connectionWindowBytes / 2) return;
    if (this.untakenBytes + this.#backlogBytes >= connectionBacklogBytesMax) return;
    this.#control.windowUpdate(0, connectionWindowBytes - this.#receiveWindow);
    this.#host.sendable();
    this.#receiveWindow = connectionWindowBytes;
  }

  /** Throws if the stream is idle: only HEADERS may start one. */
  #insistUsed(id: number): void {
    if (id > this.#usedMax || id % 2 === 0) throw new ConnectionFault(errorCodes.protocol, 'a stream that is idle');
  }

  #forget(stream: Stream, gone: boolean): void {
    if (!this.#open.delete(stream.id)) return;
    this.#account.release(stream.weight);
    this.#release(stream.untakenBytes);
    stream.drop();
    if (gone && stream.queued) this.queue.gone();
    if (gone) stream.user?.gone();
    if (this.#open.size === 0) this.#host.idle();
  }
}

/** Checks a data frame of an open stream. Returns an error code, or `noError`. */
function errorOfData(stream: Stream, body: number, ends: boolean): number {
  if (stream.remoteEnded) return errorCodes.streamClosed;
  if (stream.receiveWindow < 0) return errorCodes.flowControl;
  if (stream.bodyLeft === undefined) return errorCodes.noError;
  stream.bodyLeft -= body;
  return stream.bodyLeft < 0 || (ends && stream.bodyLeft > 0) ? errorCodes.protocol : errorCodes.noError;
}
