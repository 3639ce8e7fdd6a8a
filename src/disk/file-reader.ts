/**
 * Reads many files in order, each while its caller works on the one before. Uses the same few buffers for all: with new memory for each,
 * V8 collects garbage every 64 MB, and the kernel clears every page first.
 */
import { open } from 'node:fs/promises';

/** Files of one kind differ in size by little: with this much to spare, a buffer mostly fits the next one. */
const spareShare = 1 / 4;

function roomWithSpare(size: number): ArrayBufferLike {
  return Buffer.allocUnsafeSlow(size + Math.ceil(size * spareShare)).buffer;
}

export class FileReader {
  readonly #paths: readonly string[];
  readonly #rooms: ArrayBufferLike[] = [];
  readonly #newRoom: typeof roomWithSpare;
  #taken = 0;
  #ahead: Promise<Buffer> | undefined;

  constructor(paths: readonly string[], newRoom = roomWithSpare) {
    this.#newRoom = newRoom;
    this.#paths = paths;
  }

  /** The next file. Call it once for each path, at most. */
  next(): Promise<Buffer> {
    const file = this.#ahead ?? this.#read(this.#paths[this.#taken] as string);
    const following = this.#paths[++this.#taken];
    this.#ahead = following === undefined ? undefined : this.#read(following);
    // The caller hears of a failure when he asks for that file.
    this.#ahead?.catch(() => undefined);
    return file;
  }

  /** Nobody looks at this file any more. */
  giveBack(file: Buffer): void {
    this.#rooms.push(file.buffer);
  }

  async #read(path: string): Promise<Buffer> {
    const file = await open(path, 'r');
    try {
      const { size } = await file.stat();
      const room = this.#rooms.pop();
      const fits = room !== undefined && room.byteLength >= size;
      const bytes = Buffer.from(fits ? room : this.#newRoom(size));
      let length = 0;
      while (length < size) {
        const { bytesRead } = await file.read(bytes, length, size - length, length);
        if (bytesRead === 0) break;
        length += bytesRead;
      }
      return bytes.subarray(0, length);
    } finally {
      await file.close();
    }
  }
}
