/** Limits the bytes of watchers with long keys, as a member holds each in several copies. Others are limited by their number. Keeps V6. */
import type { WatchSpec } from './watcher.ts';

/** Of a key and the end of its range together. */
export const longKeyBytesMin = 1024;
export const longKeysBytesMax = 256 * 1024 * 1024;

export class LongKeys {
  #bytes = 0;

  /** Returns whether there is room. */
  take(spec: WatchSpec): boolean {
    const bytes = this.#bytes + countedBytes(spec);
    if (bytes <= longKeysBytesMax) this.#bytes = bytes;
    return bytes <= longKeysBytesMax;
  }

  giveBack(spec: WatchSpec): void {
    this.#bytes -= countedBytes(spec);
  }
}

function countedBytes({ key, rangeEnd }: WatchSpec): number {
  const bytes = key.length + rangeEnd.length;
  return bytes < longKeyBytesMin ? 0 : bytes;
}
