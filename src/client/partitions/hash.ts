/** Maps a key to its partition. Applications store the result, so it must never change. */

import { crc32 } from 'node:zlib';
import { checkCall } from '../arguments/check.ts';
import type { KeyLike } from '../values.ts';
import { checkCount } from './options.ts';

/**
 * Returns the partition of a key: the CRC-32 of its UTF-8 bytes, as zlib computes it, modulo `count`. The result is the
 * same in every process and release.
 * @example
 * partitionOf('tenant-42', 64);
 */
export function partitionOf(key: KeyLike, count: number): number {
  checkCall('partitionOf(key, count)', [key, count]);
  checkCount(count, "partitionOf('tenant-42', 64)");
  return crc32(key) % count;
}
