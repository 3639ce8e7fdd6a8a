/**
 * Queues the control frames of a connection: SETTINGS, PING, WINDOW_UPDATE, RST_STREAM and GOAWAY. They are sent in order, ahead of all
 * responses. A few short DATA frames may be queued here too, because with a thousand streams, scheduling them in `SendQueue`
 * (`send-queue.ts`) costs more than sending them.
 */
import { connectionWindowBytes, controlBytesMax, headerListBytesMax, streamWindowBytes } from '../../base/limits.ts';
import { FrameWriter } from './frame-writer.ts';
import { flags, frameHeaderBytes, frameTypes, settingIds, windowBytesDefault } from './protocol.ts';
import { writeSpaceBytes } from './stream.ts';

/** PING payloads, which distinguish the acknowledgements. */
const keepalivePayload = Buffer.from('alive ? ');
const shutdownPayload = Buffer.from('goodbye!');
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
    this.#begin(settings.length * settingBytes, frameTypes.settings, 0, 0);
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
    this.#begin(bytes, frameTypes.data, 0, stream);
    this.#frames.copyView(view, bytes);
    return true;
  }

  settingsAck(): void {
    this.#begin(0, frameTypes.settings, flags.ack, 0);
  }

  /** Queues a keepalive PING, or one that confirms the arrival of a GOAWAY. */
  ping(forShutdown: boolean): void {
    this.#ping(0, forShutdown ? shutdownPayload : keepalivePayload, 0);
  }

  /** Acknowledges a PING by echoing its payload. */
  pingAck(bytes: Uint8Array, from: number): void {
    this.#ping(flags.ack, bytes, from);
  }

  /** Whether this acknowledges the PING that followed a GOAWAY. */
  isShutdownAck(bytes: Uint8Array, from: number): boolean {
    return shutdownPayload.every((byte, index) => byte === bytes[from + index]);
  }

  windowUpdate(stream: number, bytes: number): void {
    this.#begin(4, frameTypes.windowUpdate, 0, stream);
    this.#frames.uint32(bytes);
  }

  resetStream(stream: number, code: number): void {
    this.#begin(4, frameTypes.resetStream, 0, stream);
    this.#frames.uint32(code);
  }

  goAway(lastStream: number, code: number): void {
    this.#begin(goAwayBytes, frameTypes.goAway, 0, 0);
    this.#frames.uint32(lastStream);
    this.#frames.uint32(code);
  }

  #ping(frameFlags: number, bytes: Uint8Array, from: number): void {
    this.#begin(8, frameTypes.ping, frameFlags, 0);
    this.#frames.raw(bytes, from, from + 8);
  }

  #begin(payloadBytes: number, type: number, frameFlags: number, stream: number): void {
    this.#frames.reserve(frameHeaderBytes + payloadBytes);
    this.#frames.header(payloadBytes, type, frameFlags, stream);
  }
}
