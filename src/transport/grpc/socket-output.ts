/**
 * Passes frames from the `FrameWriter` that all connections share to one socket, if possible without a copy, and counts
 * the memory that the socket holds until the kernel has taken them.
 */
import type { Socket } from 'node:net';
import { writerBytes } from '../http2/connection.ts';
import type { FrameWriter } from '../http2/frame-writer.ts';

/** Smaller output is copied to the socket, which would otherwise keep a whole write buffer in memory for it. */
const zeroCopyBytesMin = writerBytes / 4;

export class SocketOutput {
  readonly #socket: Socket;
  /** The unused part of the last write buffer that the socket has kept. An empty socket has let go of it. */
  #pinnedBytes = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  get bufferedBytes(): number {
    const { writableLength } = this.#socket;
    return writableLength === 0 ? 0 : writableLength + this.#pinnedBytes;
  }

  /**
   * Empties the writer. Large output is not copied if the socket is empty, as the kernel then usually takes it at once.
   * If the kernel takes only a part, the socket keeps the writer's buffer, and the writer gets a new one. Returns the
   * bytes that the socket thereby holds in addition to the output.
   */
  write(writer: FrameWriter): number {
    const socket = this.#socket;
    if (socket.writableLength === 0) this.#pinnedBytes = 0;
    if (writer.length < zeroCopyBytesMin || socket.writableLength > 0) {
      socket.write(writer.take());
      return 0;
    }
    socket.write(writer.written);
    if (socket.writableLength === 0) {
      writer.clear();
      return 0;
    }
    this.#pinnedBytes = writer.buffer.length - socket.writableLength;
    writer.detach();
    return this.#pinnedBytes;
  }
}
