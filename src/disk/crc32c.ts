/** CRC-32C (Castagnoli), the checksum in LevelDB's files; Node has only another polynomial. Every start checks the whole image with it. */
import { crcOfView, crcTables } from '../base/crc-tables.ts';

const tables = crcTables(0x82f63b78);

/** CRC-32C of `bytes` from `start` up to `end`, as a uint32, continued from `seed`. */
export function crc32c(bytes: Buffer, start: number, end: number, seed = 0): number {
  return crcOfView(tables, new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength), start, end, seed);
}

/** The same as LevelDB stores it. */
export function maskedCrc32c(bytes: Buffer, start: number, end: number): number {
  const crc = crc32c(bytes, start, end);
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0;
}
