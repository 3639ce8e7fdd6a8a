/**
 * Reads files for verification: at a limited rate, and from the device instead of the page cache where the platform
 * allows it.
 */
import { open } from 'node:fs/promises';
import { directReadFlag } from '../../platform/files.ts';
import { hasErrorCode } from '../fs/errors.ts';

/** A multiple of every sector size, as direct reads require. */
const chunkBytes = 256 * 1024;

export class ScrubReader {
  /** Waits as long as the rate limit requires for `byteCount` bytes. Rejects to cancel the verification. */
  readonly throttle: (byteCount: number) => Promise<void>;
  /** Direct reads need an aligned buffer, and V8 aligns a resizable `ArrayBuffer` to a page. */
  readonly #aligned = Buffer.from(new ArrayBuffer(chunkBytes, { maxByteLength: chunkBytes }), 0, chunkBytes);
  #flag = directReadFlag;

  constructor(throttle: (byteCount: number) => Promise<void> = () => Promise.resolve()) {
    this.throttle = throttle;
  }

  /** The file, or its first `bytesMax` bytes. One call at a time. */
  readonly read = async (path: string, bytesMax = Number.POSITIVE_INFINITY): Promise<Buffer> => {
    try {
      return await this.#read(path, bytesMax);
    } catch (error) {
      if (this.#flag === 0 || !hasErrorCode(error, 'EINVAL')) throw error;
      // This file system has no direct I/O.
      this.#flag = 0;
      return this.#read(path, bytesMax);
    }
  };

  async #read(path: string, bytesMax: number): Promise<Buffer> {
    const file = await open(path, this.#flag);
    try {
      const bytes = Buffer.allocUnsafeSlow(Math.min((await file.stat()).size, bytesMax));
      let length = 0;
      while (length < bytes.length) {
        const { bytesRead } = await file.read(this.#aligned, 0, chunkBytes, length);
        if (bytesRead === 0) break;
        length += this.#aligned.copy(bytes, length, 0, bytesRead);
        await this.throttle(bytesRead);
      }
      return bytes.subarray(0, length);
    } finally {
      await file.close();
    }
  }
}
