/**
 * A CRC of 32 bits by any polynomial, 16 bytes at a time ("slicing by 16"). The tables share one array and the input is read through a
 * DataView, which is faster than an array for each and Buffer's readers.
 */

export const tableLength = 256;

/** Table n serves a byte that n more bytes follow. `polynomial` is reversed. */
export function crcTables(polynomial: number): Int32Array {
  const tables = new Int32Array(16 * tableLength);
  for (let byte = 0; byte < tableLength; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? polynomial : 0);
    tables[byte] = crc;
  }
  for (let at = tableLength; at < tables.length; at++) {
    const before = tables[at - tableLength] as number;
    tables[at] = (before >>> 8) ^ (tables[before & 0xff] as number);
  }
  return tables;
}

/** The CRC of `view[start, end)` as a uint32, continued from `seed`. */
export function crcOfView(tables: Int32Array, view: DataView, start: number, end: number, seed: number): number {
  let crc = ~seed;
  let at = start;
  for (const whole = end - 16; at <= whole; at += 16) {
    // Only the last part waits for the sum so far.
    crc =
      ofWord(tables, view.getInt32(at + 12, true), 0) ^
      ofWord(tables, view.getInt32(at + 8, true), 4) ^
      ofWord(tables, view.getInt32(at + 4, true), 8) ^
      ofWord(tables, view.getInt32(at, true) ^ crc, 12);
  }
  for (const whole = end - 4; at <= whole; at += 4) crc = ofWord(tables, view.getInt32(at, true) ^ crc, 0);
  for (; at < end; at++) crc = (crc >>> 8) ^ (tables[(crc ^ view.getUint8(at)) & 0xff] as number);
  return ~crc >>> 0;
}

/** What four bytes add to a sum, if so many more follow. */
function ofWord(tables: Int32Array, word: number, following: number): number {
  const first = following * tableLength;
  return (
    (tables[first + 3 * tableLength + (word & 0xff)] as number) ^
    (tables[first + 2 * tableLength + ((word >>> 8) & 0xff)] as number) ^
    (tables[first + tableLength + ((word >>> 16) & 0xff)] as number) ^
    (tables[first + (word >>> 24)] as number)
  );
}
