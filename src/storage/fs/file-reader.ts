/**
 * Reads a list of files in order, one ahead of the caller. Buffers are reused: with a new one per file, V8 collects
 * garbage every 64 MB and the kernel has to zero every page.
 */
import { open } from 'node:fs/promises';

/** Extra capacity of a new buffer. Files of one kind have similar sizes, so the next file usually fits. */
const headroomRatio = 1 / 4;

function allocateWithHeadroom(size: number): ArrayBufferLike {
  return Buffer.allocUnsafeSlow(size + Math.ceil(size * headroomRatio)).buffer;
}

export class FileReader {
  readonly #paths: readonly string[];
  readonly #freeBuffers: ArrayBufferLike[] = [];
  readonly #allocate: typeof allocateWithHeadroom;
  #nextIndex = 0;
  #prefetch: Promise<Buffer> | undefined;

  constructor(paths: readonly string[], allocate = allocateWithHeadroom) {
    this.#allocate = allocate;
    this.#paths = paths;
  }

  /** Returns the next file. Call it at most once per path. */
  next(): Promise<Buffer> {
    const file = this.#prefetch ?? this.#read(this.#paths[this.#nextIndex] as string);
    const following = this.#paths[++this.#nextIndex];
    this.#prefetch = following === undefined ? undefined : this.#read(following);
    // The caller gets the error when it requests that file.
    this.#prefetch?.catch(() => undefined);
    return file;
  }

  /** Returns a file's buffer for reuse. The caller must not access it afterwards. */
  release(file: Buffer): void {
    this.#freeBuffers.push(file.buffer);
  }

  async #read(path: string): Promise<Buffer> {
    const file = await open(path, 'r');
    try {
      const { size } = await file.stat();
      const buffer = this.#freeBuffers.pop();
      const fits = buffer !== undefined && buffer.byteLength >= size;
      const bytes = Buffer.from(fits ? buffer : this.#allocate(size));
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
