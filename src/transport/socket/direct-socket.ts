/**
 * Reads and writes a socket without Node's streams, which cost up to a tenth of a small RPC's time (docs/decisions/0038). It relies on
 * undocumented Node internals, and falls back to the stream if they are missing or bytes must be buffered.
 */

import { writeSync } from 'node:fs';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { BufferView } from '../../base/binary/buffer-view.ts';

/** libuv's side of a socket. */
interface Handle {
  /** Negative on Windows. */
  readonly fd?: number;
  useUserBuffer?(readBuffer: Uint8Array): void;
}

interface SocketInternals extends Socket {
  /** Null once the socket is destroyed. */
  readonly _handle?: Handle | null;
  [field: symbol]: unknown;
}

/**
 * After an event loop iteration has read this much, connections with large chunks wait for the next iteration. Node would read up to 2 MiB
 * from each connection.
 */
export const readBytesPerIterationMax = 512 * 1024;
/** Smaller chunks never make a connection wait. */
export const largeChunkBytesMin = 16 * 1024;

/** All sockets read into it. Node's own reads have this size too. */
const readBuffer = new BufferView(Buffer.allocUnsafeSlow(64 * 1024));

export class DirectSocket {
  readonly #socket: Socket;
  /** Negative if all writes go through the stream. */
  readonly #fd: number;

  /** `socket` is connected, and is not handed to TLS later. */
  constructor(socket: Socket) {
    this.#socket = socket;
    this.#fd = socket instanceof TLSSocket ? -1 : ((socket as SocketInternals)._handle?.fd ?? -1);
  }

  /**
   * Delivers chunks to `onData` instead of the 'data' listeners while the socket is flowing. The caller must listen for 'data' too, because
   * buffered chunks still arrive there, in order. Each chunk is a copy. Returns false if this Node version lacks the internals.
   */
  readInto(onData: (chunk: Buffer) => void): boolean {
    const socket = this.#socket;
    const internals = socket as SocketInternals;
    // These are the fields behind Node's `onread` option, which is not available for accepted sockets.
    const fields = Object.getOwnPropertySymbols(socket);
    const [bufferField, callbackField] = ['kBuffer', 'kBufferCb'].map((name) =>
      fields.find((each) => each.description === name),
    );
    if (bufferField === undefined || callbackField === undefined || internals._handle?.useUserBuffer === undefined)
      return false;
    internals[bufferField] = readBuffer.bytes;
    internals[callbackField] = (count: number): boolean => {
      const chunk = Buffer.allocUnsafe(count);
      chunk.set(readBuffer.subarray(0, count));
      if (socket.readableFlowing !== true || socket.readableLength > 0) return socket.push(chunk);
      onData(chunk);
      return true;
    };
    internals._handle.useUserBuffer(readBuffer.bytes);
    return true;
  }

  /** True if the stream has nothing buffered and the descriptor still belongs to this socket. */
  get canWrite(): boolean {
    const socket = this.#socket;
    return this.#fd >= 0 && socket.writableLength === 0 && !socket.destroyed && !socket.writableEnded;
  }

  /** Writes as many bytes as the kernel accepts without blocking, and returns the count. The caller writes the rest to the socket. */
  tryWrite(bytes: Uint8Array, length = bytes.length): number {
    if (!this.canWrite) return 0;
    try {
      return writeSync(this.#fd, bytes, 0, length);
    } catch {
      // The send buffer is full or the connection is broken. The stream handles both.
      return 0;
    }
  }
}
