/** Writes the load generator's HTTP/2 frames (RFC 9113) into one buffer, which `flush` sends. */
import type { Socket } from 'node:net';
import { DirectSocket } from '../../../src/transport/socket/direct-socket.ts';

export const frameHeaderBytes = 9;
/** Default maximum size of a frame. */
export const frameBytesMax = 16_384;
/** Initial window of grpc-go's and leasehold's servers. */
export const initialWindow = 65_535;
export const type = {
  data: 0,
  headers: 1,
  reset: 3,
  settings: 4,
  ping: 6,
  goaway: 7,
  windowUpdate: 8,
  continuation: 9,
};
export const flag = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 32 };
export const setting = { headerTableSize: 1, initialWindowSize: 4 };

const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'latin1');

/** Up to this size a loop copies faster than a call into native code. */
const loopBytesMax = 24;

export class FrameWriter {
  readonly #socket: Socket;
  /** Once the socket is connected. */
  #direct: DirectSocket | undefined;
  #out = Buffer.allocUnsafeSlow(2 ** 12);
  #used = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
    socket.once('connect', () => {
      this.#direct = new DirectSocket(socket);
    });
  }

  /** The client's first frames. `streamWindow` and `connectionWindow` are the receive windows. */
  writePreface(streamWindow: number, connectionWindow: number): void {
    this.#put(preface);
    const settings = Buffer.alloc(12);
    settings.writeUInt16BE(2, 0);
    settings.writeUInt16BE(setting.initialWindowSize, 6);
    settings.writeUInt32BE(streamWindow, 8);
    this.frame(type.settings, 0, 0, settings);
    this.windowUpdate(0, connectionWindow - initialWindow);
  }

  frame(frameType: number, flags: number, id: number, payload: Buffer): void {
    this.#writeHeader(payload.length, frameType, flags, id);
    this.#put(payload);
  }

  windowUpdate(id: number, bytes: number): void {
    this.#writeHeader(4, type.windowUpdate, 0, id);
    this.#used = this.#reserve(4).writeUInt32BE(bytes, this.#used);
  }

  flush(): void {
    if (this.#used === 0) return;
    const sent = this.#direct?.tryWrite(this.#out, this.#used) ?? 0;
    if (sent < this.#used) this.#write(this.#out.subarray(sent, this.#used));
    this.#used = 0;
  }

  #write(written: Buffer): void {
    const socket = this.#socket;
    // TLS retains every write until the next event loop iteration, and a copy costs less than a new buffer each time.
    const isCopied = 'encrypted' in socket;
    socket.write(isCopied ? Buffer.from(written) : written);
    // If the socket still holds the buffer, writing continues in a new one.
    if (!isCopied && socket.writableLength > 0) this.#out = Buffer.allocUnsafeSlow(this.#out.length);
  }

  #writeHeader(length: number, frameType: number, flags: number, id: number): void {
    const out = this.#reserve(frameHeaderBytes);
    const offset = this.#used;
    out[offset] = length >> 16;
    out[offset + 1] = length >> 8;
    out[offset + 2] = length;
    out[offset + 3] = frameType;
    out[offset + 4] = flags;
    out[offset + 5] = id >>> 24;
    out[offset + 6] = id >> 16;
    out[offset + 7] = id >> 8;
    out[offset + 8] = id;
    this.#used += frameHeaderBytes;
  }

  #put(bytes: Buffer): void {
    const { length } = bytes;
    const out = this.#reserve(length);
    const offset = this.#used;
    if (length > loopBytesMax) out.set(bytes, offset);
    else for (let i = 0; i < length; i++) out[offset + i] = bytes[i] as number;
    this.#used = offset + length;
  }

  #reserve(bytes: number): Buffer {
    if (this.#used + bytes > this.#out.length) {
      const larger = Buffer.allocUnsafeSlow(2 * this.#out.length + bytes);
      this.#out.copy(larger, 0, 0, this.#used);
      this.#out = larger;
    }
    return this.#out;
  }
}
