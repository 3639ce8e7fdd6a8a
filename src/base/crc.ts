/**
 * CRC-32 (the zlib polynomial). The only file inside the purity line that may import `node:zlib`, as its `crc32` is a pure function.
 * Detects damage (S2); it is no defence against forgery.
 */
import { crc32 as zlibCrc32 } from 'node:zlib';
import { crcOfView, crcTables, tableLength } from './crc-tables.ts';
import type { Viewed } from './viewed.ts';

/** Up to this length the tables are faster: a call into zlib and a view of the bytes cost more than the sum itself. */
const shortBytesMax = 256;
/** The same where a view reads whole words. */
const viewedBytesMax = 384;
const tables = crcTables(0xedb88320);

/** CRC-32 of `bytes` as a uint32, continued from `seed` (an earlier CRC, or any uint32 as a key). */
export function crc32(bytes: Uint8Array, seed = 0): number {
  return zlibCrc32(bytes, seed);
}

/** CRC-32 of `bytes[start, end)`, fast for the log's many short heads and records. */
export function crc32Between(bytes: Uint8Array, start: number, end: number, seed: number): number {
  if (end - start > shortBytesMax) return zlibCrc32(bytes.subarray(start, end), seed);
  let crc = ~seed;
  let at = start;
  for (const whole = end - 4; at <= whole; at += 4) {
    crc ^=
      (bytes[at] as number) |
      ((bytes[at + 1] as number) << 8) |
      ((bytes[at + 2] as number) << 16) |
      ((bytes[at + 3] as number) << 24);
    crc =
      (tables[3 * tableLength + (crc & 0xff)] as number) ^
      (tables[2 * tableLength + ((crc >>> 8) & 0xff)] as number) ^
      (tables[tableLength + ((crc >>> 16) & 0xff)] as number) ^
      (tables[crc >>> 24] as number);
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ (tables[(crc ^ (bytes[at] as number)) & 0xff] as number);
  return ~crc >>> 0;
}

/** The same from 0 for bytes with a view, which reads whole words. */
export function crc32Viewed(viewed: Viewed, start: number, end: number): number {
  if (end - start > viewedBytesMax) return zlibCrc32(viewed.part(start, end));
  return crcOfView(tables, viewed.view, start, end, 0);
}
