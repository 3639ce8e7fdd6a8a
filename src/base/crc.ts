/**
 * CRC-32 (the zlib polynomial). The only file inside the purity line that may import `node:zlib`, as its `crc32` is a pure function.
 * Detects damage (S2); it is no defence against forgery.
 */
import { crc32 as zlibCrc32 } from 'node:zlib';
import type { Viewed } from './viewed.ts';

/** Up to this length the tables are faster: a call into zlib and a view of the bytes cost more than the sum itself. */
const shortBytesMax = 256;
const viewedBytesMax = 384;
const tableLength = 256;
const tables = makeTables();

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

/** The same from 0 for bytes with a view, which reads eight at a time. */
export function crc32Viewed(viewed: Viewed, start: number, end: number): number {
  if (end - start > viewedBytesMax) return zlibCrc32(viewed.part(start, end));
  const { view } = viewed;
  let crc = ~0;
  let at = start;
  for (const whole = end - 8; at <= whole; at += 8) {
    const low = crc ^ view.getInt32(at, true);
    const high = view.getInt32(at + 4, true);
    crc =
      (tables[7 * tableLength + (low & 0xff)] as number) ^
      (tables[6 * tableLength + ((low >>> 8) & 0xff)] as number) ^
      (tables[5 * tableLength + ((low >>> 16) & 0xff)] as number) ^
      (tables[4 * tableLength + (low >>> 24)] as number) ^
      (tables[3 * tableLength + (high & 0xff)] as number) ^
      (tables[2 * tableLength + ((high >>> 8) & 0xff)] as number) ^
      (tables[tableLength + ((high >>> 16) & 0xff)] as number) ^
      (tables[high >>> 24] as number);
  }
  return crc32Between(viewed.bytes, at, end, ~crc);
}

/** Table n serves a byte that n more bytes follow. */
function makeTables(): Int32Array {
  const made = new Int32Array(8 * tableLength);
  for (let byte = 0; byte < tableLength; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
    made[byte] = crc;
  }
  for (let at = tableLength; at < made.length; at++) {
    const before = made[at - tableLength] as number;
    made[at] = (before >>> 8) ^ (made[before & 0xff] as number);
  }
  return made;
}
