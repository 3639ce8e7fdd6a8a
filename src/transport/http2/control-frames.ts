/**
 * Queues the control frames of a connection: SETTINGS, PING, WINDOW_UPDATE, RST_STREAM and GOAWAY. They are sent in order, ahead of all
 * responses. A few short DATA frames may be queued here too, because with a thousand streams, scheduling them in `SendQueue`
 * (`send-queue.ts`) costs more than sending them.
 */
import { connectionWindowBytes, controlBytesMax, headerListBytesMax, streamWindowBytes } from '../../base/limits.ts';
import { FrameWriter } from './frame-writer.ts';
import { flags, frameHeaderBytes, frameTypes, settingIds, windowBytesDefault } from './protocol.ts';
import { writeSpaceBytes } from './stream.ts';

const settingBytes = 6;
const goAwayBytes = 8;
const initialBytes = 64;
/** DATA frames are accepted only up to this queue size, because the limits on unsent responses do not count this queue. */
export const inlineDataBytesMax = 4_096;

export class ControlFrames {
  readonly #frames = new FrameWriter(initialBytes);

  /** The queue is over its limit, because the client triggers control frames but does not read them. */
  get full(): boolean {
    return this.#frames.length > controlBytesMax;
  }

  /** Moves all frames to `out`, which grows so that a stream can still write after them. There may be a reset for every stream. */
  moveTo(out: FrameWriter): void {
    if (this.#frames.length === 0) return;
    out.reserve(this.#frames.length + writeSpaceBytes);
    out.raw(this.#frames.bytes, 0, this.#frames.length);
    this.clear();
  }

  clear(): void {
    this.#frames.length = 0;
  }

  writePreface(streamsMax: number): void {
    const settings: readonly (readonly [number, number])[] = [
      [settingIds.maxConcurrentStreams, streamsMax],
      [settingIds.initialWindowSize, streamWindowBytes],
      [settingIds.maxHeaderListSize, headerListBytesMax],
    ];
    this.#begin(settings.length * settingBytes, frameTypes.settings, flags.none, 0);
    for (const [id, value] of settings) {
      this.#frames.byte(id >>> 8);
      this.#frames.byte(id);
      this.#frames.uint32(value);
    }
    this.windowUpdate(0, connectionWindowBytes - windowBytesDefault);
  }

  /** Queues a DATA frame with the first `bytes` of `view`. Returns false if the queue is too long. */
  tryData(stream: number, view: DataView, bytes: number): boolean {
    if (this.#frames.length + frameHeaderBytes + bytes > inlineDataBytesMax) return false;
    this.#begin(bytes, frameTypes.data, flags.none, stream);
    this.#frames.copyView(view, bytes);
    return true;
  }

  settingsAck(): void {
    this.#begin(0, frameTypes.settings, flags.ack, 0);
  }

  /** Queues a PING with the 8 bytes of `payload` that start at `from`. An acknowledgement echoes the payload that it acknowledges. */
  ping(frameFlags: number, payload: Uint8Array, from = 0): void {
    this.#begin(8, frameTypes.ping, frameFlags, 0);
    this.#frames.raw(payload, from, from + 8);
  }

  windowUpdate(stream: number, bytes: number): void {
    this.#begin(4, frameTypes.windowUpdate, flags.none, stream);
    this.#frames.uint32(bytes);
  }

  resetStream(stream: number, code: number): void {
    this.#begin(4, frameTypes.resetStream, flags.none, stream);
    this.#frames.uint32(code);
  }

  goAway(lastStream: number, code: number): void {
    this.#begin(goAwayBytes, frameTypes.goAway, flags.none, 0);
    this.#frames.uint32(lastStream);
    this.#frames.uint32(code);
  }

  #begin(payloadBytes: number, type: number, frameFlags: number, stream: number): void {
    this.#frames.reserve(frameHeaderBytes + payloadBytes);
    this.#frames.header(payloadBytes, type, frameFlags, stream);
  }
}
