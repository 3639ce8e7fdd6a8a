/**
 * A CRC of 32 bits by any polynomial, eight bytes at a time ("slicing by 8"). The tables share one array and the input is read through a
 * DataView: three times as fast as eight arrays and Buffer's readers.
 */

export const tableLength = 256;

/** Table n serves a byte that n more bytes follow. `polynomial` is reversed. */
export function crcTables(polynomial: number): Int32Array {
  const tables = new Int32Array(8 * tableLength);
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
  for (; at < end; at++) crc = (crc >>> 8) ^ (tables[(crc ^ view.getUint8(at)) & 0xff] as number);
  return ~crc >>> 0;
}
