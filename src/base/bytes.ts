/**
 * Byte strings and memory allocation. The core represents a key as a `ByteString`: a JavaScript string with one byte
 * per code unit (Latin-1). V8 stores it compactly, it works as a `Map` key, and `<` compares two of them in byte order.
 */

/** Convert with `byteString` and `toBytes`. */
export type ByteString = string;

export function byteString(bytes: Uint8Array): ByteString {
  const buffer: Buffer & { latin1Slice?(): string } = asBuffer(bytes);
  // `toString` calls this undocumented method, but takes twice as long because it checks its arguments.
  return buffer.latin1Slice?.() ?? buffer.toString('latin1');
}

export function toBytes(text: ByteString): Uint8Array {
  return Buffer.from(text, 'latin1');
}

export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  return Buffer.compare(a, b);
}

export function compareByteStrings(a: ByteString, b: ByteString): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** Reads a little-endian int32 without a `DataView`. */
export function readInt32LE(bytes: Uint8Array, at: number): number {
  const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
  return low | ((bytes[at + 2] as number) << 16) | ((bytes[at + 3] as number) << 24);
}

/** A `Buffer` over the same memory. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

export const emptyBytes: Uint8Array = new Uint8Array(0);

/**
 * Allocates zeroed memory for the state or a loaded log. It is a `SharedArrayBuffer` because V8 does not count those as
 * external memory. More than 64 MB of external memory triggers repeated garbage collections.
 */
export function allocStateMemory(byteCount: number): SharedArrayBuffer {
  return new SharedArrayBuffer(byteCount);
}

/**
 * Like `allocStateMemory`, for large allocations that are freed again. V8 maps growable buffers directly and returns
 * their pages to the OS, whereas malloc retains freed memory. Give views an explicit length, because length-tracking
 * views are slow.
 */
export function allocStatePages(byteCount: number): SharedArrayBuffer {
  return new SharedArrayBuffer(byteCount, { maxByteLength: byteCount });
}

/**
 * Allocates uninitialized memory outside Node's 8 KiB buffer pool, where one small buffer would keep a whole slab
 * alive.
 */
export function allocLongLived(count: number): Buffer {
  return Buffer.allocUnsafeSlow(count);
}

/** Copies `bytes` into memory outside Node's buffer pool. */
export function longLivedCopy(bytes: Uint8Array): Uint8Array {
  if (bytes.length === 0) return emptyBytes;
  const copy = allocLongLived(bytes.length);
  copy.set(bytes);
  return copy;
}
