/** Field encodings shared by all backend records. A record is a key, a body and a checksum. Integers are big-endian. */

/** Size of the checksum at the end of every record. */
export const CRC_BYTES = 4;

/** A record whose checksum is not yet written. `bytes` holds the key, the body and space for the checksum. */
export interface RawRecord {
  readonly bytes: Buffer;
  readonly keyLength: number;
}

export function rawRecord(key: Uint8Array, body: Uint8Array): RawRecord {
  return { bytes: Buffer.concat([key, body, Buffer.alloc(CRC_BYTES)]), keyLength: key.length };
}

/** Writes a signed or unsigned 32-bit integer. Several times faster than `Buffer`'s methods, which check arguments. */
export function writeWord(bytes: Buffer, value: number, at: number): void {
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}

/** Writes a non-negative safe integer as 64 bits. */
export function writeUint64(bytes: Buffer, value: number, at: number): void {
  writeWord(bytes, Math.floor(value / 0x1_0000_0000), at);
  writeWord(bytes, value >>> 0, at + 4);
}

export function setUint64(view: DataView, at: number, value: number): void {
  view.setUint32(at, value < 0x1_0000_0000 ? 0 : Math.floor(value / 0x1_0000_0000));
  view.setUint32(at + 4, value);
}

export function readUint64(bytes: Buffer, at: number): number {
  const high = readWord(bytes, at);
  return high === 0 ? readWord(bytes, at + 4) : high * 0x1_0000_0000 + readWord(bytes, at + 4);
}

export function getUint64(view: DataView, at: number): number {
  const high = view.getUint32(at);
  return high === 0 ? view.getUint32(at + 4) : high * 0x1_0000_0000 + view.getUint32(at + 4);
}

/** Reads a uint32. The caller must check the bounds. */
export function readWord(bytes: Buffer, at: number): number {
  const high = ((bytes[at] as number) << 24) | ((bytes[at + 1] as number) << 16);
  return (high | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number)) >>> 0;
}
