/** Writes a large response into fixed-size chunks, whose buffers are pooled. */

import { putCopy, putInt64Field, putLength } from '../../../../base/binary/protobuf.ts';
import { responsePartBytes } from '../../../../base/limits.ts';
import type { KeyVersion } from '../../../../core/store/mvcc/memory/key-version.ts';
import { VersionFields } from '../../../../core/store/mvcc/memory/version-fields.ts';
import { putBytesPrefix, putRevisionFields, putVersion, versionSize } from './version.ts';

/** Limits the pieces per chunk, and so the time to encode it: 30,000 could fit otherwise. */
export const piecesPerChunkMax = 1_024;
const smallMessageBytesMax = 2_048;
/** Maximum size of a KeyValue field without its key and value. */
export const versionOverheadBytesMax = 80;

/** Buffers of chunks that were sent. They are reused because new memory is not in the CPU cache. */
const pool: Buffer[] = [];
const poolSizeMax = 8;
/** The buffer of each chunk in flight. */
const buffers = new WeakMap<Uint8Array, Buffer>();

/** Returns the buffer of a chunk that is no longer read to the pool. Ignores arrays that did not come from the pool. */
export function recycleChunk(chunk: Uint8Array): void {
  const buffer = buffers.get(chunk);
  if (buffers.delete(chunk) && buffer !== undefined && pool.length < poolSizeMax) pool.push(buffer);
}

function acquireBuffer(): Buffer {
  return pool.pop() ?? Buffer.allocUnsafeSlow(responsePartBytes);
}

export class ChunkWriter {
  buffer: Buffer;
  view: DataView;
  offset = 0;
  /** The number of pieces (groups of protobuf fields) in the current chunk. The caller counts them. */
  pieceCount = 0;

  /** Pass `size` to write a response of that size into a single buffer. */
  constructor(size?: number) {
    this.buffer = size === undefined ? acquireBuffer() : Buffer.allocUnsafeSlow(size);
    this.view = new DataView(this.buffer.buffer);
  }

  get freeBytes(): number {
    return this.buffer.length - this.offset;
  }

  /** Whether a message is small and fits into the current chunk, so that it can be written without yielding. */
  fitsInline(size: number): boolean {
    return size <= Math.min(this.freeBytes, smallMessageBytesMax) && this.pieceCount < piecesPerChunkMax;
  }

  /** Returns the current chunk and starts the next. */
  take(): Uint8Array {
    const bytes = this.buffer.subarray(0, this.offset);
    this.offset = 0;
    this.pieceCount = 0;
    // A short chunk is copied, so that it does not retain the whole buffer.
    if (bytes.length < responsePartBytes / 2) return Buffer.from(bytes);
    buffers.set(bytes, this.buffer);
    this.buffer = acquireBuffer();
    this.view = new DataView(this.buffer.buffer);
    return bytes;
  }

  /** Writes encoded fields, and yields each chunk that they fill. */
  writeFields(piece: Uint8Array): Generator<Uint8Array> {
    return this.#writeSplit(piece.length, (from, to) => putCopy(this.buffer, this.offset, piece.subarray(from, to)));
  }

  /** Writes a version if it fits. Returns whether it did. */
  tryWriteVersion(field: number, version: KeyVersion, withValue: boolean): boolean {
    const end = putVersion(this.buffer, this.view, this.offset, field, version, withValue);
    if (end >= 0) this.offset = end;
    return end >= 0;
  }

  /** Writes a version that is larger than a chunk, splitting its key and value. The current chunk must be empty. */
  *writeLargeVersion(field: number, version: KeyVersion, withValue: boolean): Generator<Uint8Array> {
    const fields = new VersionFields().read(version);
    const valueLength = withValue ? fields.valueLength : 0;
    this.offset = putLength(this.buffer, this.offset, field, versionSize(fields, withValue));
    this.offset = putBytesPrefix(this.buffer, this.offset, 1, fields.keyLength);
    yield* this.#writeSplit(fields.keyLength, (from, to) => version.copyKey(this.buffer, this.offset, from, to));
    if (this.freeBytes < versionOverheadBytesMax) yield this.take();
    this.offset = putBytesPrefix(this.buffer, putRevisionFields(this.buffer, this.offset, fields), 5, valueLength);
    yield* this.#writeSplit(valueLength, (from, to) => version.copyValue(this.buffer, this.offset, from, to));
    if (this.freeBytes < versionOverheadBytesMax) yield this.take();
    this.offset = putInt64Field(this.buffer, this.offset, 6, fields.leaseHigh, fields.leaseLow);
  }

  *#writeSplit(length: number, copy: (from: number, to: number) => number): Generator<Uint8Array> {
    for (let from = 0; from < length;) {
      if (this.freeBytes === 0) yield this.take();
      const to = Math.min(length, from + this.freeBytes);
      this.offset = copy(from, to);
      from = to;
    }
  }
}
