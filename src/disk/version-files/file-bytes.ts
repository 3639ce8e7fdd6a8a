/** The bytes of a file for `RunReader`: all of them, or a window that moves through the file. */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { atLeast, Viewed } from '../../base/viewed.ts';

/** `room` begins with the file's byte `start`, and has those up to `end`. */
export interface FileBytes {
  readonly length: number;
  readonly room: Viewed;
  readonly start: number;
  readonly end: number;
  /** Brings the file's bytes [from, to) into `room`; `from` never goes back. Earlier views of the room may be void then. */
  hold(from: number, to: number): void;
}

export function wholeFile(bytes: Buffer): FileBytes {
  return { length: bytes.length, room: new Viewed(bytes), start: 0, end: bytes.length, hold: () => undefined };
}

/** So many stay in the processor's second cache from their reading until they are summed and copied. */
const windowBytes = 128 * 1024;

/** The file ends before the bytes that are wanted of it. */
export class ShortFile extends Error {
  constructor(size: number, wanted: number) {
    super(`it has ${size} bytes instead of ${wanted}`);
  }
}

/** Reads one file after the other into the same memory. It blocks its thread: libuv's would fill the cache of another core. */
export class FileWindow implements FileBytes {
  length = 0;
  room: Viewed;
  start = 0;
  end = 0;
  #fd = -1;
  readonly #usual: Viewed;
  #large: Viewed;

  /** `usual`: the memory for all but large pieces. So much is read at once. */
  constructor(usual = new Viewed(Buffer.alloc(windowBytes))) {
    this.#usual = usual;
    this.#large = usual;
    this.room = usual;
  }

  /** Calls `read` while the window is on the first `length` bytes of a file. */
  async over<T>(path: string, length: number, read: () => T | Promise<T>): Promise<T> {
    const fd = openSync(path, 'r');
    try {
      const { size } = fstatSync(fd);
      if (size < length) throw new ShortFile(size, length);
      [this.#fd, this.length, this.start, this.end] = [fd, length, 0, 0];
      return await read();
    } finally {
      closeSync(fd);
    }
  }

  hold(from: number, to: number): void {
    if (to <= this.end) return;
    const end = Math.min(this.length, Math.max(to, from + this.#usual.bytes.length));
    const before = this.room;
    this.#large = atLeast(this.#large, end - from);
    this.room = end - from > this.#usual.bytes.length ? this.#large : this.#usual;
    if (from < this.end) before.bytes.copy(this.room.bytes, 0, from - this.start, this.end - this.start);
    this.start = from;
    this.end = Math.max(from, this.end);
    while (this.end < end) {
      const count = readSync(this.#fd, this.room.bytes, this.end - from, end - this.end, this.end);
      if (count === 0) throw new ShortFile(this.end, this.length);
      this.end += count;
    }
  }
}
