/** CRC-32C (Castagnoli), the checksum of LevelDB's files. Node's own `crc32` uses a different polynomial. */
import { toDataView } from '../../../base/binary/buffer-view.ts';
import { buildCrcTables, computeCrc } from '../../../base/binary/crc-tables.ts';

const tables = buildCrcTables(0x82f63b78);

/** CRC-32C of `bytes` from `start` up to `end`, as a uint32, continued from `seed`. */
export function crc32c(bytes: Buffer, start: number, end: number, seed = 0): number {
  return computeCrc(tables, toDataView(bytes), start, end, seed);
}

/** Returns the CRC in the masked form that LevelDB stores. */
export function maskedCrc32c(bytes: Buffer, start: number, end: number): number {
  const crc = crc32c(bytes, start, end);
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0;
}
