/**
 * Server side of an HTTP/2 connection (RFC 9113), without its socket: bytes in, calls out; messages in, bytes out. Owns the order of
 * frames, settings, pings and shutdown. Protocol errors end a stream or the connection, as the RFC says; floods end the connection
 * (floods.ts). Knows no gRPC beyond the shape of an answer.
 */

import type { Account } from '../base/shared-limit.ts';
import { ControlFrames } from './control-frames.ts';
import { Floods } from './floods.ts';
import { FrameReader, type FrameSink, readUint31, readUint32 } from './frame-reader.ts';
import type { FrameWriter } from './frame-writer.ts';
import { checkDependency, HeaderBlocks } from './header-blocks.ts';
import type { RequestHead } from './request-head.ts';
import type { Stream } from './stream.ts';
import { Streams, type StreamsHost } from './streams.ts';
import {
  ConnectionFault,
  errorCodes,
  flags,
  framePayloadBytesMax,
  frameTypes,
  int31Max,
  settingIds,
  windowBytesDefault,
} from './words.ts';

/** Owner of the socket, which also serves the calls. */
export type ConnectionHost = StreamsHost;

/** Size of the writer that `write` needs. */
export const writerBytes = 128 * 1024;

export class Connection implements FrameSink, StreamsHost {
  readonly #host: ConnectionHost;
  readonly #reader = new FrameReader(this);
  readonly #blocks = new HeaderBlocks();
  readonly #control = new ControlFrames();
  readonly #floods = new Floods();
  readonly #streams: Streams;
  /** The client's first SETTINGS have arrived. */
  #settled = false;
  /** Latest INITIAL_WINDOW_SIZE. One frame may set it thousands of times; streams see only the last value. */
  #firstWindow = windowBytesDefault;
  #leaving = false;
  /** Reading has stopped. Only the queue of control frames is still sent. */
  ended = false;
  /** The client has answered our last ping. */
  alive = true;

  /** `streamsMax` limits this connection, and `account` is its part of the limit on all streams. */
  constructor(host: ConnectionHost, streamsMax: number, account: Account) {
    this.#host = host;
    this.#streams = new Streams(this, streamsMax, account, this.#control, this.#floods);
    this.#control.open(streamsMax);
    host.sendable();
  }

  /** Open streams. */
  get streamCount(): number {
    return this.#streams.count;
  }

  /** Received bytes that paused streams have not processed. */
  get untakenBytes(): number {
    return this.#streams.untakenBytes;
  }

  /** Adds to the request bytes that wait for admission, or subtracts. */
  addBacklog(bytes: number): void {
    if (!this.ended) this.#streams.addBacklog(bytes);
  }

  /** Bytes of answers not yet written into frames. */
  get keptBytes(): number {
    return this.#streams.keptBytes;
  }

  /**
   * Reads received bytes, and returns how many: all, unless their frames are more work than `workMax`. `nowMs` comes from any clock that
   * does not go back.
   */
  read(chunk: Uint8Array, nowMs: number, workMax?: number): number {
    if (this.ended) return chunk.length;
    this.#floods.pass(nowMs);
    let read = chunk.length;
    try {
      read = this.#reader.push(chunk, workMax);
    } catch (error) {
      if (!(error instanceof ConnectionFault)) throw error;
      this.end(error.code);
    }
    if (this.#control.full) this.end(errorCodes.enhanceYourCalm);
    return read;
  }

  /** Writes pending frames into an empty writer, as far as they fit. Returns whether more are left. */
  write(out: FrameWriter): boolean {
    this.#control.moveTo(out);
    if (this.ended) return false;
    const before = out.length;
    const more = this.#streams.queue.write(out);
    if (out.length > before) this.#floods.used();
    return more;
  }

  /** Sends a ping; `alive` is false until its answer comes. */
  ping(): void {
    this.alive = false;
    this.#control.ping(false);
    this.#host.sendable();
  }

  /** Shuts down in two steps, so that calls in progress and calls on their way still complete. */
  goodbye(): void {
    if (this.ended || this.#leaving) return;
    this.#leaving = true;
    this.#control.goAway(int31Max, errorCodes.noError);
    this.#control.ping(true);
    this.#host.sendable();
  }

  /** Ends the connection at once with a GOAWAY. */
  end(code: number): void {
    if (this.ended) return;
    this.lost();
    this.#control.clear();
    this.#control.goAway(this.#streams.lastServed, code);
    this.#host.sendable();
  }

  /** Stops reading and closes streams, at most so many. Returns whether some are left. */
  lost(streamsMax = Number.POSITIVE_INFINITY): boolean {
    this.ended = true;
    return this.#streams.end(streamsMax);
  }

  letGo(): void {
    if (!this.ended) this.#streams.letGo();
  }

  // ── StreamsHost ──────────────────────────────────────────────────────────────────────────────────────────────────────────

  called(stream: Stream, head: RequestHead): void {
    this.#host.called(stream, head);
  }

  sendable(): void {
    this.#host.sendable();
  }

  lingering(): void {
    this.#host.lingering();
  }

  idle(): void {
    this.#host.idle();
    if (this.#streams.servedMax < int31Max) this.#endWhenSent();
  }

  // ── FrameSink ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  frame(type: number, frameFlags: number, id: number, bytes: Uint8Array, from: number, to: number): void {
    if (!this.#settled) {
      if (type !== frameTypes.settings || (frameFlags & flags.ack) !== 0) throw protocol('settings come first');
      this.#settled = true;
    }
    const { stream: blockStream } = this.#blocks;
    if (blockStream !== 0 && (type !== frameTypes.continuation || id !== blockStream))
      throw protocol('a header block is broken off');
    switch (type) {
      case frameTypes.data:
        this.#streams.onData(frameFlags, id, bytes, from, to);
        break;
      case frameTypes.headers:
        if (id % 2 === 0) throw protocol('HEADERS on a stream that no client opens');
        if (this.#blocks.begin(frameFlags, id, bytes, from, to)) this.#onHead(id);
        break;
      case frameTypes.continuation:
        if (this.#blocks.go(frameFlags, bytes, from, to)) this.#onHead(id);
        break;
      case frameTypes.resetStream:
        if (to - from !== 4) throw frameSize();
        this.#streams.onReset(id);
        break;
      case frameTypes.windowUpdate:
        if (to - from !== 4) throw frameSize();
        this.#onWindowUpdate(id, readUint31(bytes, from));
        break;
      case frameTypes.settings:
        this.#onSettings(frameFlags, id, bytes, from, to);
        break;
      case frameTypes.ping:
        this.#onPing(frameFlags, id, bytes, from, to);
        break;
      case frameTypes.pushPromise:
        throw protocol('a client does not push');
      default:
        this.#onOther(type, id, bytes, from, to - from);
    }
  }

  #onHead(id: number): void {
    const { head, ends } = this.#blocks;
    if (head !== undefined) this.#streams.onHead(head, id, ends);
  }

  #onWindowUpdate(id: number, more: number): void {
    this.#floods.idle();
    if (id !== 0) this.#streams.onWindowUpdate(id, more);
    else if (more === 0) throw protocol('WINDOW_UPDATE of nothing');
    else this.#streams.widen(more);
  }

  #onSettings(frameFlags: number, id: number, bytes: Uint8Array, from: number, to: number): void {
    if (id !== 0) throw protocol('SETTINGS on a stream');
    const ack = (frameFlags & flags.ack) !== 0;
    if ((to - from) % 6 !== 0 || (ack && to > from)) throw frameSize();
    if (ack) {
      this.#floods.idle();
      return;
    }
    this.#floods.settings();
    for (let at = from; at < to; at += 6)
      this.#set(((bytes[at] as number) << 8) | (bytes[at + 1] as number), readUint32(bytes, at + 2));
    this.#streams.firstWindow(this.#firstWindow);
    this.#control.settingsAck();
    this.#host.sendable();
  }

  #set(id: number, value: number): void {
    switch (id) {
      case settingIds.headerTableSize:
        this.#streams.queue.heads.tableSize(value);
        break;
      case settingIds.enablePush:
        if (value > 1) throw protocol('ENABLE_PUSH is no or yes');
        break;
      case settingIds.initialWindowSize:
        if (value > int31Max) throw new ConnectionFault(errorCodes.flowControl, 'a window too large');
        this.#firstWindow = value;
        break;
      case settingIds.maxFrameSize:
        if (value < framePayloadBytesMax || value >= 2 ** 24) throw protocol('a frame size that is none');
    }
  }

  #onPing(frameFlags: number, id: number, bytes: Uint8Array, from: number, to: number): void {
    if (id !== 0) throw protocol('PING on a stream');
    if (to - from !== 8) throw frameSize();
    this.#floods.idle();
    if ((frameFlags & flags.ack) === 0) {
      this.#control.pong(bytes, from);
      this.#host.sendable();
    } else if (!this.#control.isGoodbye(bytes, from)) this.alive = true;
    else if (this.#leaving && this.#streams.servedMax === int31Max) this.#lastGoodbye();
  }

  /** The client has seen the first GOAWAY, and all its earlier calls have arrived. */
  #lastGoodbye(): void {
    this.#streams.closeDoor();
    if (this.#streams.count === 0) this.end(errorCodes.noError);
    else {
      this.#control.goAway(this.#streams.lastServed, errorCodes.noError);
      this.#host.sendable();
    }
  }

  /** Ends the connection after its last answer, which may still be in the writer. */
  #endWhenSent(): void {
    if (this.ended) return;
    this.ended = true;
    this.#host.sendable();
  }

  /** PRIORITY, GOAWAY and unknown frames are checked and ignored. */
  #onOther(type: number, id: number, bytes: Uint8Array, from: number, length: number): void {
    this.#floods.idle();
    if (type === frameTypes.priority) {
      if (id === 0) throw protocol('PRIORITY of nothing');
      // Only a stream error by the RFC, but an idle or closed stream cannot be reset.
      if (length !== 5) throw frameSize();
      checkDependency(id, bytes, from);
    } else if (type === frameTypes.goAway) {
      if (id !== 0) throw protocol('GOAWAY on a stream');
      if (length < 8) throw frameSize();
    }
  }
}

function protocol(text: string): ConnectionFault {
  return new ConnectionFault(errorCodes.protocol, text);
}

function frameSize(): ConnectionFault {
  return new ConnectionFault(errorCodes.frameSize, 'a frame of the wrong size');
}
