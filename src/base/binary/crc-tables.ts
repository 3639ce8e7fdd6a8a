/**
 * Computes a 32-bit CRC for any polynomial, 16 bytes at a time ("slicing-by-16"). For speed, all tables share one array
 * and the input is read through a DataView.
 */

export const tableLength = 256;

/** Table n is for a byte that is followed by n more bytes. `polynomial` is in reversed form. */
export function buildCrcTables(polynomial: number): Int32Array {
  const tables = new Int32Array(16 * tableLength);
  for (let byte = 0; byte < tableLength; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? polynomial : 0);
    tables[byte] = crc;
  }
  for (let at = tableLength; at < tables.length; at++) {
    const previous = tables[at - tableLength] as number;
    tables[at] = (previous >>> 8) ^ (tables[previous & 0xff] as number);
  }
  return tables;
}

/** The CRC of `view[start, end)` as a uint32, continued from `seed`. */
export function computeCrc(tables: Int32Array, view: DataView, start: number, end: number, seed: number): number {
  let crc = ~seed;
  let at = start;
  for (const last = end - 16; at <= last; at += 16) {
    // Only the last term depends on the previous iteration.
    crc =
      lookUpWord(tables, view.getInt32(at + 12, true), 0) ^
      lookUpWord(tables, view.getInt32(at + 8, true), 4) ^
      lookUpWord(tables, view.getInt32(at + 4, true), 8) ^
      lookUpWord(tables, view.getInt32(at, true) ^ crc, 12);
  }
  for (const last = end - 4; at <= last; at += 4) crc = lookUpWord(tables, view.getInt32(at, true) ^ crc, 0);
  for (; at < end; at++) crc = (crc >>> 8) ^ (tables[(crc ^ view.getUint8(at)) & 0xff] as number);
  return ~crc >>> 0;
}

/** Returns the contribution to the CRC of a word that is followed by `following` bytes. */
function lookUpWord(tables: Int32Array, word: number, following: number): number {
  const first = following * tableLength;
  return (
    (tables[first + 3 * tableLength + (word & 0xff)] as number) ^
    (tables[first + 2 * tableLength + ((word >>> 8) & 0xff)] as number) ^
    (tables[first + tableLength + ((word >>> 16) & 0xff)] as number) ^
    (tables[first + (word >>> 24)] as number)
  );
}
