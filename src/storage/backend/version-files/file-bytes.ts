/** Gives `RunReader` access to a version file, either entirely in memory or through a sliding window. */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { BufferView, ensureCapacity } from '../../../base/binary/buffer-view.ts';

/** A file of `length` bytes, of which `buffer` currently holds the range [start, end). */
export interface FileBytes {
  readonly length: number;
  readonly buffer: BufferView;
  readonly start: number;
  readonly end: number;
  /** Loads the bytes [from, to) into `buffer`, which may invalidate earlier views of it. `from` must never decrease. */
  load(from: number, to: number): void;
}

export function wholeFile(bytes: Buffer): FileBytes {
  return { length: bytes.length, buffer: new BufferView(bytes), start: 0, end: bytes.length, load: () => undefined };
}

/** Small enough to stay in the CPU's L2 cache until the bytes have been checksummed and copied. */
const windowBytes = 128 * 1024;

export class ShortFileError extends Error {
  constructor(size: number, expected: number) {
    super(`it has ${size} bytes instead of ${expected}`);
  }
}

/**
 * Reads successive files into the same memory. Reads are synchronous, because a libuv thread would fill the cache of a
 * different core.
 */
export class FileWindow implements FileBytes {
  length = 0;
  buffer: BufferView;
  start = 0;
  end = 0;
  #fd = -1;
  readonly #defaultBuffer: BufferView;
  #largeBuffer: BufferView;

  /** `defaultBuffer` determines the read size, and is used for all ranges that fit in it. */
  constructor(defaultBuffer = new BufferView(Buffer.alloc(windowBytes))) {
    this.#defaultBuffer = defaultBuffer;
    this.#largeBuffer = defaultBuffer;
    this.buffer = defaultBuffer;
  }

  /** Calls `read` while the window is on the first `length` bytes of a file. */
  async withFile<T>(path: string, length: number, read: () => T | Promise<T>): Promise<T> {
    const fd = openSync(path, 'r');
    try {
      const { size } = fstatSync(fd);
      if (size < length) throw new ShortFileError(size, length);
      [this.#fd, this.length, this.start, this.end] = [fd, length, 0, 0];
      return await read();
    } finally {
      closeSync(fd);
    }
  }

  load(from: number, to: number): void {
    if (to <= this.end) return;
    const end = Math.min(this.length, Math.max(to, from + this.#defaultBuffer.bytes.length));
    const before = this.buffer;
    this.#largeBuffer = ensureCapacity(this.#largeBuffer, end - from);
    this.buffer = end - from > this.#defaultBuffer.bytes.length ? this.#largeBuffer : this.#defaultBuffer;
    if (from < this.end) before.bytes.copy(this.buffer.bytes, 0, from - this.start, this.end - this.start);
    this.start = from;
    this.end = Math.max(from, this.end);
    while (this.end < end) {
      const count = readSync(this.#fd, this.buffer.bytes, this.end - from, end - this.end, this.end);
      if (count === 0) throw new ShortFileError(this.end, this.length);
      this.end += count;
    }
  }
}
