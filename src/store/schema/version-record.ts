/** Decodes the backend record of a key version. Views of the key and value are created on demand. See `records.ts` for the layout. */

import type { BufferView } from '../../base/binary/buffer-view.ts';
import { int64From } from '../../base/binary/int64.ts';
import { type LeaseId, NO_LEASE } from '../commands/command.ts';
import type { VersionContent } from '../mvcc/memory/key-version.ts';
import { CRC_BYTES, getUint64 } from './fields.ts';
import type { VerifiedRecord } from './record-checker.ts';

export const VERSION_FAMILY = 2;
/** The size of the backend key, and of everything that precedes the user key. */
export const VERSION_KEY_BYTES = 13;
export const VERSION_HEADER_BYTES = VERSION_KEY_BYTES + 28;
/** Byte offsets of the fields. */
export const FIELD = { modRevision: 1, sub: 9, createRevision: 13, version: 21, lease: 29, keyLength: 37 } as const;

/** `key` and `value` are valid only until the next record is read. */
export class VersionRecord implements VersionContent {
  readonly type = 'version';
  readonly modRevision: number;
  readonly sub: number;
  /** In a tombstone (`version` 0), this holds the cause of the deletion instead (`store/mvcc/delete-cause.ts`). */
  readonly createRevision: number;
  readonly version: number;
  readonly leaseHigh: number;
  readonly leaseLow: number;
  readonly buffer: BufferView;
  /** Offset in `buffer`. The value follows the key. */
  readonly keyStart: number;
  readonly keyLength: number;
  readonly valueLength: number;

  /** The record is `buffer.bytes[start, end)`, without its checksum. */
  constructor(buffer: BufferView, start: number, end: number) {
    const { view } = buffer;
    this.modRevision = getUint64(view, start + FIELD.modRevision);
    this.sub = view.getUint32(start + FIELD.sub);
    this.createRevision = getUint64(view, start + FIELD.createRevision);
    this.version = getUint64(view, start + FIELD.version);
    this.leaseHigh = view.getInt32(start + FIELD.lease);
    this.leaseLow = view.getInt32(start + FIELD.lease + 4);
    this.buffer = buffer;
    this.keyStart = start + VERSION_HEADER_BYTES;
    this.keyLength = view.getUint32(start + FIELD.keyLength);
    this.valueLength = end - this.keyStart - this.keyLength;
  }

  get lease(): LeaseId {
    return (this.leaseHigh | this.leaseLow) === 0 ? NO_LEASE : int64From(this.leaseHigh, this.leaseLow);
  }

  get key(): Buffer {
    return this.buffer.subarray(this.keyStart, this.keyStart + this.keyLength);
  }

  get value(): Buffer {
    const start = this.keyStart + this.keyLength;
    return this.buffer.subarray(start, start + this.valueLength);
  }
}

/** Returns undefined if the record is not a valid version. */
export function readVersion({ buffer, start, end, keyLength }: VerifiedRecord): VersionRecord | undefined {
  const isVersion = keyLength === VERSION_KEY_BYTES && isVersionAt(buffer.view, start, end - CRC_BYTES);
  return isVersion ? new VersionRecord(buffer, start, end - CRC_BYTES) : undefined;
}

/** Whether the bytes in [start, end) are a version's record without its checksum. */
export function isVersionAt(view: DataView, start: number, end: number): boolean {
  const contentBytes = end - start - VERSION_HEADER_BYTES;
  return (
    contentBytes >= 0 &&
    view.getUint8(start) === VERSION_FAMILY &&
    view.getUint32(start + FIELD.keyLength) <= contentBytes
  );
}
