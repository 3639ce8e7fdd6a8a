/**
 * CRC-32 with the zlib polynomial. It detects corruption, not forgery. This is the only file of the deterministic core
 * that may import `node:zlib`, whose `crc32` is a pure function. Invariants: S2 (corrupt data is never used).
 */
import { crc32 as zlibCrc32 } from 'node:zlib';
import type { BufferView } from './buffer-view.ts';
import { buildCrcTables, computeCrc, tableLength } from './crc-tables.ts';

/** Up to this length, table lookup is faster than creating a subarray and calling zlib. */
const shortBytesMax = 256;
/** Like `shortBytesMax`, when the input is read through a DataView. */
const viewBytesMax = 384;
const tables = buildCrcTables(0xedb88320);

/** CRC-32 of `bytes` as a uint32, continued from `seed` (an earlier CRC, or any uint32 as a key). */
export function crc32(bytes: Uint8Array, seed = 0): number {
  return zlibCrc32(bytes, seed);
}

/** CRC-32 of `bytes[start, end)`, optimized for the WAL's short headers and records. */
export function crc32Range(bytes: Uint8Array, start: number, end: number, seed: number): number {
  if (end - start > shortBytesMax) return zlibCrc32(bytes.subarray(start, end), seed);
  let crc = ~seed;
  let at = start;
  for (const last = end - 4; at <= last; at += 4) {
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

/** Like `crc32Range` with seed 0, but reads 32 bits at a time. */
export function crc32View(buffer: BufferView, start: number, end: number): number {
  if (end - start > viewBytesMax) return zlibCrc32(buffer.subarray(start, end));
  return computeCrc(tables, buffer.view, start, end, 0);
}
