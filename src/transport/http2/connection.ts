/**
 * The server side of an HTTP/2 connection (RFC 9113), without I/O: it parses received bytes into requests and
 * serializes responses. It handles frame order, settings, pings and shutdown. A protocol error ends the stream or the
 * connection, as the RFC specifies.
 *
 * A client could keep the server busy with cheap frames that carry no request data, such as PING. These *idle frames*
 * are counted, and too many end the connection (`FloodLimiter`).
 */

import type { Account } from '../../base/shared-limit.ts';
import { ControlFrames } from './control-frames.ts';
import { FloodLimiter } from './flood-limiter.ts';
import { FrameReader, type FrameSink, hasPayload, readUint31, readUint32 } from './frame-reader.ts';
import type { FrameWriter } from './frame-writer.ts';
import { checkDependency, HeaderBlocks } from './header-blocks.ts';
import {
  ConnectionError,
  errorCodes,
  flags,
  framePayloadBytesMax,
  frameTypes,
  int31Max,
  protocolError,
  settingIds,
  windowBytesDefault,
} from './protocol.ts';
import { type ConnectionHost, Streams } from './streams.ts';

/** Size of the writer that `write` needs. */
export const writerBytes = 128 * 1024;
/** The payloads of the server's PINGs, which distinguish their acknowledgements. */
const keepalivePayload = Buffer.from('alive ? ');
const shutdownPayload = Buffer.from('goodbye!');

export class Connection implements FrameSink {
  readonly #host: ConnectionHost;
  readonly #reader = new FrameReader(this);
  readonly #blocks: HeaderBlocks;
  readonly #control = new ControlFrames();
  readonly #floodLimiter = new FloodLimiter();
  readonly streams: Streams;
  #settingsReceived = false;
  /** Latest INITIAL_WINDOW_SIZE. One frame may set it thousands of times; streams see only the last value. */
  #initialWindowSize = windowBytesDefault;
  #shuttingDown = false;
  /** A keepalive PING has been sent and not yet acknowledged. */
  isPingOutstanding = false;

  /** `streamsMax` limits this connection, and `account` is its share of the server-wide stream limit. */
  constructor(host: ConnectionHost, streamsMax: number, account: Account) {
    this.#host = host;
    this.streams = new Streams(host, streamsMax, account, this.#control, this.#floodLimiter);
    this.#blocks = new HeaderBlocks(this.streams);
    this.#control.queuePreface(streamsMax);
    host.requestSend();
  }

  get ended(): boolean {
    return this.streams.ended;
  }

  /**
   * Parses received bytes and returns how many it consumed: all, unless there are more than `workMax` frames, where
   * HEADERS and RST_STREAM count as several. `nowMs` comes from any monotonic clock.
   */
  read(chunk: Uint8Array, nowMs: number, workMax?: number): number {
    if (this.ended) return chunk.length;
    this.#floodLimiter.tick(nowMs);
    let consumed = chunk.length;
    try {
      consumed = this.#reader.push(chunk, workMax);
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      this.end(error.code);
    }
    // A client that triggers control frames, but does not read them, would fill the memory.
    if (this.#control.isFull(this.streams.count)) this.end(errorCodes.enhanceYourCalm);
    return consumed;
  }

  /** Writes pending frames into an empty writer, as far as they fit. Returns whether more are left. */
  write(out: FrameWriter): boolean {
    this.#control.moveTo(out);
    if (this.ended) return false;
    const before = out.length;
    const more = this.streams.queue.write(out);
    if (out.length > before) this.#floodLimiter.recordProgress();
    return more;
  }

  ping(): void {
    this.isPingOutstanding = true;
    this.#control.queuePing(flags.none, keepalivePayload);
    this.#host.requestSend();
  }

  /**
   * Starts a graceful shutdown (§6.8). A GOAWAY names the last stream that is served, but requests may be on their way.
   * So the first GOAWAY allows all streams, and a PING follows it. Its acknowledgement triggers `#sendFinalGoAway`.
   */
  shutdown(): void {
    if (this.ended || this.#shuttingDown) return;
    this.#shuttingDown = true;
    this.#control.queueGoAway(int31Max, errorCodes.noError);
    this.#control.queuePing(flags.none, shutdownPayload);
    this.#host.requestSend();
  }

  /** Ends the connection at once with a GOAWAY, and discards all other pending frames. */
  end(code: number): void {
    if (this.ended) return;
    this.streams.abort();
    this.#control.clear();
    this.#control.queueGoAway(this.streams.lastProcessedId, code);
    this.#host.requestSend();
  }

  // FrameSink

  /** Handles a frame of stream `id`, which is 0 for the connection itself. The payload is `bytes[from, to)`. */
  onFrame(type: number, frameFlags: number, id: number, bytes: Uint8Array, from: number, to: number): void {
    if (!this.#settingsReceived) {
      if (type !== frameTypes.settings || (frameFlags & flags.ack) !== 0) {
        throw protocolError('the first frame must be SETTINGS');
      }
      this.#settingsReceived = true;
    }
    // Large headers span several frames, and no other frame may come between these.
    const blockStreamId = this.#blocks.streamId;
    if (blockStreamId !== 0 && (type !== frameTypes.continuation || id !== blockStreamId)) {
      throw protocolError('expected CONTINUATION');
    }
    switch (type) {
      case frameTypes.data:
        this.streams.onData(frameFlags, id, bytes, from, to);
        break;
      case frameTypes.headers:
        if (id % 2 === 0) throw protocolError('HEADERS on an even stream id');
        this.#blocks.onHeaders(frameFlags, id, bytes, from, to);
        break;
      case frameTypes.continuation:
        this.#blocks.onContinuation(frameFlags, bytes, from, to);
        break;
      case frameTypes.resetStream:
        if (to - from !== 4) throw frameSizeError();
        this.streams.onReset(id);
        break;
      case frameTypes.windowUpdate:
        if (to - from !== 4) throw frameSizeError();
        this.#onWindowUpdate(id, readUint31(bytes, from));
        break;
      case frameTypes.settings:
        this.#onSettings(frameFlags, id, bytes, from, to);
        break;
      case frameTypes.ping:
        this.#onPing(frameFlags, id, bytes, from, to);
        break;
      case frameTypes.pushPromise:
        throw protocolError('PUSH_PROMISE from a client');
      default:
        this.#onOther(type, id, bytes, from, to - from);
    }
  }

  #onWindowUpdate(id: number, increment: number): void {
    this.#floodLimiter.countIdleFrame();
    if (id !== 0) this.streams.onWindowUpdate(id, increment);
    else if (increment === 0) throw protocolError('zero window increment');
    else this.streams.increaseSendWindow(increment);
  }

  #onSettings(frameFlags: number, id: number, bytes: Uint8Array, from: number, to: number): void {
    if (id !== 0) throw protocolError('SETTINGS on a stream');
    const ack = (frameFlags & flags.ack) !== 0;
    if ((to - from) % 6 !== 0 || (ack && to > from)) throw frameSizeError();
    if (ack) {
      this.#floodLimiter.countIdleFrame();
      return;
    }
    this.#floodLimiter.countSettings();
    // Each setting is a 16-bit ID and a 32-bit value.
    for (let offset = from; offset < to; offset += 6) {
      this.#applySetting(
        ((bytes[offset] as number) << 8) | (bytes[offset + 1] as number),
        readUint32(bytes, offset + 2),
      );
    }
    this.streams.setInitialWindowSize(this.#initialWindowSize);
    this.#control.queueSettingsAck();
    this.#host.requestSend();
  }

  #applySetting(id: number, value: number): void {
    switch (id) {
      case settingIds.headerTableSize:
        this.streams.queue.encoder.setTableSize(value);
        break;
      case settingIds.enablePush:
        if (value > 1) throw protocolError('invalid ENABLE_PUSH');
        break;
      case settingIds.initialWindowSize:
        if (value > int31Max) throw new ConnectionError(errorCodes.flowControl, 'invalid INITIAL_WINDOW_SIZE');
        this.#initialWindowSize = value;
        break;
      case settingIds.maxFrameSize:
        if (value < framePayloadBytesMax || value >= 2 ** 24) throw protocolError('invalid MAX_FRAME_SIZE');
    }
  }

  #onPing(frameFlags: number, id: number, bytes: Uint8Array, from: number, to: number): void {
    if (id !== 0) throw protocolError('PING on a stream');
    if (to - from !== 8) throw frameSizeError();
    this.#floodLimiter.countIdleFrame();
    if ((frameFlags & flags.ack) === 0) {
      this.#control.queuePing(flags.ack, bytes, from);
      this.#host.requestSend();
    } else if (hasPayload(bytes, from, shutdownPayload)) {
      const awaitsFinalGoAway = this.#shuttingDown && this.streams.isAccepting;
      if (awaitsFinalGoAway) this.#sendFinalGoAway();
    } else this.isPingOutstanding = false;
  }

  /** Called when the client has seen the first GOAWAY, so all its earlier requests have arrived. */
  #sendFinalGoAway(): void {
    this.streams.stopAccepting();
    this.#control.queueGoAway(this.streams.lastProcessedId, errorCodes.noError);
    this.#host.requestSend();
  }

  /** PRIORITY, GOAWAY and unknown frames are checked and ignored. */
  #onOther(type: number, id: number, bytes: Uint8Array, from: number, length: number): void {
    this.#floodLimiter.countIdleFrame();
    if (type === frameTypes.priority) {
      if (id === 0) throw protocolError('PRIORITY on stream 0');
      // The RFC makes this a stream error, but an idle or closed stream cannot be reset.
      if (length !== 5) throw frameSizeError();
      checkDependency(id, bytes, from);
    } else if (type === frameTypes.goAway) {
      if (id !== 0) throw protocolError('GOAWAY on a stream');
      if (length < 8) throw frameSizeError();
    }
  }
}

function frameSizeError(): ConnectionError {
  return new ConnectionError(errorCodes.frameSize, 'invalid frame length');
}
