/**
 * Reads and writes a socket past Node's streams, which cost up to a tenth of a small call's time (docs/decisions/0038).
 * Uses parts of Node that have no documentation. Where one is missing, and whenever bytes have to wait, the stream does the work.
 */

import { writeSync } from 'node:fs';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { Viewed } from '../base/viewed.ts';

/** libuv's side of a socket. */
interface Handle {
  /** Negative on Windows. */
  readonly fd?: number;
  useUserBuffer?(room: Uint8Array): void;
}

interface Insides {
  /** Null once the socket is destroyed. */
  readonly _handle?: Handle | null;
  [field: symbol]: unknown;
}

/** Once a turn has read so much, connections that bring large chunks wait for the next one. Node reads up to 2 MiB of each in a row. */
export const readBytesPerTurnMax = 512 * 1024;
export const largeChunkBytesMin = 16 * 1024;

/** All sockets read into it. Node's own reads have this size too. */
const room = new Viewed(Buffer.allocUnsafeSlow(64 * 1024));

export class DirectSocket {
  readonly #socket: Socket;
  /** Negative if all writes go through the stream. */
  readonly #fd: number;

  /** `socket` is connected, and is not handed to TLS later. */
  constructor(socket: Socket) {
    this.#socket = socket;
    this.#fd = socket instanceof TLSSocket ? -1 : (insidesOf(socket)._handle?.fd ?? -1);
  }

  /**
   * From now on chunks go to `take` while the socket flows, instead of its 'data' listeners. Listen there too: chunks that have waited
   * arrive that way, and the order is kept. A chunk is a copy in Node's pool. Returns false if this Node has no such way.
   */
  readInto(take: (chunk: Buffer) => void): boolean {
    const socket = this.#socket;
    const insides = insidesOf(socket);
    // What Node's option `onread` sets, which accepted sockets lack.
    const fields = Object.getOwnPropertySymbols(socket);
    const [roomField, takeField] = ['kBuffer', 'kBufferCb'].map((name) =>
      fields.find((each) => each.description === name),
    );
    if (roomField === undefined || takeField === undefined || insides._handle?.useUserBuffer === undefined)
      return false;
    insides[roomField] = room.bytes;
    insides[takeField] = (count: number): boolean => {
      const chunk = Buffer.allocUnsafe(count);
      chunk.set(room.part(0, count));
      if (socket.readableFlowing !== true || socket.readableLength > 0) return socket.push(chunk);
      take(chunk);
      return true;
    };
    insides._handle.useUserBuffer(room.bytes);
    return true;
  }

  /** Whether `offer` may take anything: nothing waits in the stream, and the descriptor is still this socket's. */
  get isFree(): boolean {
    const socket = this.#socket;
    return this.#fd >= 0 && socket.writableLength === 0 && !socket.destroyed && !socket.writableEnded;
  }

  /** Gives the kernel as much of `length` bytes as it takes at once, and returns how much that is. Write the rest to the socket. */
  offer(bytes: Uint8Array, length = bytes.length): number {
    if (!this.isFree) return 0;
    try {
      return writeSync(this.#fd, bytes, 0, length);
    } catch {
      // The kernel is full, or the connection broken: the stream finds out which.
      return 0;
    }
  }
}

function insidesOf(socket: Socket): Insides {
  return socket as unknown as Insides;
}
