/**
 * Queue of a connection's control frames: settings, pings, window updates, resets and GOAWAY. They leave in order, ahead of all answers.
 * A few short messages may join them: among a thousand streams, their way through the send queue costs more than they do.
 */
import { connectionWindowBytes, controlBytesMax, headerListBytesMax, streamWindowBytes } from '../base/limits.ts';
import { FrameWriter } from './frame-writer.ts';
import { writeRoomBytes } from './stream.ts';
import { flags, frameHeadBytes, frameTypes, settingIds, windowBytesDefault } from './words.ts';

/** Payloads that tell the answers to our pings apart. */
const aliveToken = Buffer.from('alive ? ');
const goodbyeToken = Buffer.from('goodbye!');
const settingBytes = 6;
const goAwayBytes = 8;
/** Longer than any frame here but our first SETTINGS. */
const frameBytesMax = 32;
/** No message joins beyond this size of the queue, as `keptBytes` does not count it. */
export const joinedBytesMax = 4_096;

export class ControlFrames {
  readonly #frames = new FrameWriter(2 * frameBytesMax);

  /** The client does not read the frames that it causes. */
  get full(): boolean {
    return this.#frames.length > controlBytesMax;
  }

  /** Moves all frames to `out`, and reserves room for a stream there. There may be as many resets as streams. */
  moveTo(out: FrameWriter): void {
    if (this.#frames.length === 0) return;
    out.reserve(this.#frames.length + writeRoomBytes);
    this.#frames.moveTo(out);
  }

  clear(): void {
    this.#frames.length = 0;
  }

  /** Writes the server's preface. */
  open(streamsMax: number): void {
    const settings: readonly (readonly [number, number])[] = [
      [settingIds.maxConcurrentStreams, streamsMax],
      [settingIds.initialWindowSize, streamWindowBytes],
      [settingIds.maxHeaderListSize, headerListBytesMax],
    ];
    this.#frames.reserve(frameHeadBytes + settings.length * settingBytes);
    this.#frames.head(settings.length * settingBytes, frameTypes.settings, 0, 0);
    for (const [id, value] of settings) {
      this.#frames.byte(id >>> 8);
      this.#frames.byte(id);
      this.#frames.uint32(value);
    }
    this.windowUpdate(0, connectionWindowBytes - windowBytesDefault);
  }

  /** Adds a data frame with the first bytes of a view, unless many frames wait. Returns whether it has. */
  tryData(stream: number, view: DataView, bytes: number): boolean {
    if (this.#frames.length + frameHeadBytes + bytes > joinedBytesMax) return false;
    this.#frames.reserve(frameHeadBytes + bytes);
    this.#frames.head(bytes, frameTypes.data, 0, stream);
    this.#frames.viewed(view, bytes);
    return true;
  }

  settingsAck(): void {
    this.#frames.reserve(frameBytesMax);
    this.#frames.head(0, frameTypes.settings, flags.ack, 0);
  }

  /** Sends a ping: a plain one, or one that asks whether a GOAWAY has arrived. */
  ping(goodbye: boolean): void {
    this.#ping(0, goodbye ? goodbyeToken : aliveToken, 0);
  }

  /** Answers a ping with its own eight bytes. */
  pong(bytes: Uint8Array, from: number): void {
    this.#ping(flags.ack, bytes, from);
  }

  /** Whether a ping's answer belongs to a GOAWAY. */
  isGoodbye(bytes: Uint8Array, from: number): boolean {
    return goodbyeToken.every((byte, at) => byte === bytes[from + at]);
  }

  windowUpdate(stream: number, bytes: number): void {
    this.#frames.reserve(frameBytesMax);
    this.#frames.head(4, frameTypes.windowUpdate, 0, stream);
    this.#frames.uint32(bytes);
  }

  resetStream(stream: number, code: number): void {
    this.#frames.reserve(frameBytesMax);
    this.#frames.head(4, frameTypes.resetStream, 0, stream);
    this.#frames.uint32(code);
  }

  goAway(lastStream: number, code: number): void {
    this.#frames.reserve(frameBytesMax);
    this.#frames.head(goAwayBytes, frameTypes.goAway, 0, 0);
    this.#frames.uint32(lastStream);
    this.#frames.uint32(code);
  }

  #ping(frameFlags: number, bytes: Uint8Array, from: number): void {
    this.#frames.reserve(frameBytesMax);
    this.#frames.head(8, frameTypes.ping, frameFlags, 0);
    this.#frames.raw(bytes, from, from + 8);
  }
}
