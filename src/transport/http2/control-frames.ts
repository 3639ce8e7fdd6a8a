/**
 * Queues the control frames of a connection: SETTINGS, PING, WINDOW_UPDATE, RST_STREAM and GOAWAY. They are sent in
 * order, ahead of all responses. A few short DATA frames may be queued here too, because with a thousand streams,
 * scheduling them in `SendQueue` costs more than sending them.
 */
import { connectionWindowBytes, controlBytesMax, headerListBytesMax, streamWindowBytes } from '../../base/limits.ts';
import { FrameWriter } from './frame-writer.ts';
import { flags, frameHeaderBytes, frameTypes, settingIds, windowBytesDefault } from './protocol.ts';
import { writeSpaceBytes } from './stream.ts';

const settingBytes = 6;
const goAwayBytes = 8;
const windowUpdateFrameBytes = frameHeaderBytes + 4;
const initialBytes = 64;
/** DATA frames are accepted only up to this queue size, because the limits on unsent responses do not count it. */
export const inlineDataBytesMax = 4_096;

export class ControlFrames {
  readonly #frames = new FrameWriter(initialBytes);

  /**
   * The queue is over its limit, because the client triggers control frames but does not read them. The server may need
   * to update the windows of all open streams at once, so these frames do not count.
   */
  isFull(streamCount: number): boolean {
    return this.#frames.length > controlBytesMax + streamCount * windowUpdateFrameBytes;
  }

  /** Moves all frames to `out`, and grows it so that a stream can write after them, even if every stream was reset. */
  moveTo(out: FrameWriter): void {
    if (this.#frames.length === 0) return;
    out.reserve(this.#frames.length + writeSpaceBytes);
    out.writeBytes(this.#frames.buffer, 0, this.#frames.length);
    this.clear();
  }

  clear(): void {
    this.#frames.length = 0;
  }

  queuePreface(streamsMax: number): void {
    this.queueSettings([
      [settingIds.maxConcurrentStreams, streamsMax],
      [settingIds.initialWindowSize, streamWindowBytes],
      [settingIds.maxHeaderListSize, headerListBytesMax],
    ]);
    this.queueWindowUpdate(0, connectionWindowBytes - windowBytesDefault);
  }

  queueSettings(settings: readonly (readonly [id: number, value: number])[]): void {
    this.#begin(settings.length * settingBytes, frameTypes.settings, flags.none, 0);
    for (const [id, value] of settings) {
      this.#frames.writeByte(id >>> 8);
      this.#frames.writeByte(id);
      this.#frames.writeUint32(value);
    }
  }

  /** Queues a DATA frame with the first `bytes` of `view`. Returns false if the queue is too long. */
  tryQueueData(stream: number, view: DataView, bytes: number): boolean {
    if (this.#frames.length + frameHeaderBytes + bytes > inlineDataBytesMax) return false;
    this.#begin(bytes, frameTypes.data, flags.none, stream);
    this.#frames.writeView(view, bytes);
    return true;
  }

  queueSettingsAck(): void {
    this.#begin(0, frameTypes.settings, flags.ack, 0);
  }

  /** Queues a PING with the 8 bytes of `payload` that start at `from`. An acknowledgement echoes the PING's payload. */
  queuePing(frameFlags: number, payload: Uint8Array, from = 0): void {
    this.#begin(8, frameTypes.ping, frameFlags, 0);
    this.#frames.writeBytes(payload, from, from + 8);
  }

  queueWindowUpdate(stream: number, increment: number): void {
    this.#begin(4, frameTypes.windowUpdate, flags.none, stream);
    this.#frames.writeUint32(increment);
  }

  queueReset(stream: number, code: number): void {
    this.#begin(4, frameTypes.resetStream, flags.none, stream);
    this.#frames.writeUint32(code);
  }

  queueGoAway(lastStream: number, code: number): void {
    this.#begin(goAwayBytes, frameTypes.goAway, flags.none, 0);
    this.#frames.writeUint32(lastStream);
    this.#frames.writeUint32(code);
  }

  #begin(payloadBytes: number, type: number, frameFlags: number, stream: number): void {
    this.#frames.reserve(frameHeaderBytes + payloadBytes);
    this.#frames.writeFrameHeader(payloadBytes, type, frameFlags, stream);
  }
}
