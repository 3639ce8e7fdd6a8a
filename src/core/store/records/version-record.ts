/** Decodes the backend record of a key version. Views of the key and value are created on demand. */

import type { BufferView } from '../../../base/binary/buffer-view.ts';
import { int64From } from '../../../base/binary/int64.ts';
import { defineLayout } from '../../../base/binary/layout.ts';
import { type LeaseId, NO_LEASE } from '../commands/command.ts';
import type { VersionContent } from '../mvcc/memory/key-version.ts';
import { CRC_BYTES, getUint64 } from './fields.ts';
import type { VerifiedRecord } from './record-checker.ts';

export const VERSION_FAMILY = 2;
/** The backend's key ends at `keyEnd`. The user's key and value follow the header. */
export const versionHeader = defineLayout({
  family: 1,
  modRevision: 8,
  sub: 4,
  keyEnd: 0,
  createRevision: 8,
  version: 8,
  leaseHigh: 4,
  leaseLow: 4,
  keyLength: 4,
});
export const VERSION_KEY_BYTES = versionHeader.keyEnd;

/** `key` and `value` are valid only until the next record is read. */
export class VersionRecord implements VersionContent {
  readonly type = 'version';
  readonly modRevision: number;
  readonly sub: number;
  /** In a tombstone (`version` 0), this holds the cause of the deletion instead (`core/store/mvcc/delete-cause.ts`). */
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
    this.modRevision = getUint64(view, start + versionHeader.modRevision);
    this.sub = view.getUint32(start + versionHeader.sub);
    this.createRevision = getUint64(view, start + versionHeader.createRevision);
    this.version = getUint64(view, start + versionHeader.version);
    this.leaseHigh = view.getInt32(start + versionHeader.leaseHigh);
    this.leaseLow = view.getInt32(start + versionHeader.leaseLow);
    this.buffer = buffer;
    this.keyStart = start + versionHeader.size;
    this.keyLength = view.getUint32(start + versionHeader.keyLength);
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
  const contentBytes = end - start - versionHeader.size;
  return (
    contentBytes >= 0 &&
    view.getUint8(start) === VERSION_FAMILY &&
    view.getUint32(start + versionHeader.keyLength) <= contentBytes
  );
}
