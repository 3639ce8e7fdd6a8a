/**
 * Byte strings. Inside the core a key is a `ByteString`: a JavaScript string whose every code unit is one byte
 * (latin-1). V8 stores it at one byte a character, a `Map` finds it in O(1), and `<` on two of them *is* byte order
 * (the UTF-16 trap of ordinary strings cannot arise, as no code unit exceeds 255).
 */

/** One byte per code unit; compare with `<`, look up in a `Map`. Made by `byteString`, undone by `bytesOf`. */
export type ByteString = string;

/** The bytes as a `ByteString`. Copies. */
export function byteString(bytes: Uint8Array): ByteString {
  const buffer: Buffer & { latin1Slice?(): string } = asBuffer(bytes);
  // What `toString` calls, after looking at its arguments for as long again. It has no documentation.
  return buffer.latin1Slice?.() ?? buffer.toString('latin1');
}

/** The bytes of a `ByteString`. Copies. */
export function bytesOf(text: ByteString): Uint8Array {
  return Buffer.from(text, 'latin1');
}

/** Byte order of two arrays: negative, zero or positive. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  return Buffer.compare(a, b);
}

/** Byte order of two byte strings: negative, zero or positive. */
export function compareByteStrings(a: ByteString, b: ByteString): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** A little-endian int32, for bytes that have no `DataView`. */
export function wordAt(bytes: Uint8Array, at: number): number {
  const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
  return low | ((bytes[at + 2] as number) << 16) | ((bytes[at + 3] as number) << 24);
}

/** A `Buffer` over the same memory. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** The empty byte array; shared, as it has nothing to change. */
export const emptyBytes: Uint8Array = new Uint8Array(0);

/**
 * Cleared memory for the state and a loaded log. It is shared, though with nobody: V8 collects garbage again and again while other memory
 * outside its heap exceeds 64 MB.
 */
export function stateMemory(byteCount: number): SharedArrayBuffer {
  return new SharedArrayBuffer(byteCount);
}

/**
 * The same for large pieces that come and go. V8 takes memory that may grow from the system itself, page by page, and gives it back. The
 * other kind comes from C's heap, which keeps what is freed. Name the length of views of it: others follow the memory's, and are slow.
 */
export function statePages(byteCount: number): SharedArrayBuffer {
  return new SharedArrayBuffer(byteCount, { maxByteLength: byteCount });
}

/** Uncleared memory for long-lived data. It lies outside Node's shared slabs of 8 KiB, since one small piece keeps its whole slab alive. */
export function longLivedBytes(count: number): Buffer {
  return Buffer.allocUnsafeSlow(count);
}

/** A copy in such memory. */
export function longLivedCopy(bytes: Uint8Array): Uint8Array {
  if (bytes.length === 0) return emptyBytes;
  const copy = longLivedBytes(bytes.length);
  copy.set(bytes);
  return copy;
}
