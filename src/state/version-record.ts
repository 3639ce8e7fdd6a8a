/** Reads a version's record of the image, and makes no views of its bytes until asked. `image-records.ts` has the layout. */
import { int64From } from '../base/halves.ts';
import type { Viewed } from '../base/viewed.ts';
import { type LeaseId, NO_LEASE } from './command.ts';
import { CRC_BYTES, getUint64 } from './image-fields.ts';
import type { VersionContent } from './key-version.ts';
import type { Opened } from './opener.ts';

export const VERSION_FAMILY = 2;
/** Size of a version's key, and of all before the key that a client gave. */
export const VERSION_KEY_BYTES = 13;
export const VERSION_HEAD_BYTES = VERSION_KEY_BYTES + 28;
/** Where a record's numbers begin. */
export const FIELD = { modRevision: 1, sub: 9, createRevision: 13, version: 21, lease: 29, keyLength: 37 } as const;

/** Key and value are valid until the next record is opened. */
export class VersionRecord implements VersionContent {
  readonly type = 'version';
  readonly modRevision: number;
  readonly sub: number;
  readonly createRevision: number;
  readonly version: number;
  readonly leaseHigh: number;
  readonly leaseLow: number;
  readonly room: Viewed;
  /** In `room`; the value follows the key. */
  readonly keyStart: number;
  readonly keyLength: number;
  readonly valueLength: number;

  /** The record is `room.bytes[start, end)`, without its checksum. */
  constructor(room: Viewed, start: number, end: number) {
    const { view } = room;
    this.modRevision = getUint64(view, start + FIELD.modRevision);
    this.sub = view.getUint32(start + FIELD.sub);
    this.createRevision = getUint64(view, start + FIELD.createRevision);
    this.version = getUint64(view, start + FIELD.version);
    this.leaseHigh = view.getInt32(start + FIELD.lease);
    this.leaseLow = view.getInt32(start + FIELD.lease + 4);
    this.room = room;
    this.keyStart = start + VERSION_HEAD_BYTES;
    this.keyLength = view.getUint32(start + FIELD.keyLength);
    this.valueLength = end - this.keyStart - this.keyLength;
  }

  get lease(): LeaseId {
    return (this.leaseHigh | this.leaseLow) === 0 ? NO_LEASE : int64From(this.leaseHigh, this.leaseLow);
  }

  get key(): Buffer {
    return this.room.part(this.keyStart, this.keyStart + this.keyLength);
  }

  get value(): Buffer {
    const start = this.keyStart + this.keyLength;
    return this.room.part(start, start + this.valueLength);
  }
}

/** Reads a record of a version; undefined for any other record. */
export function readVersion({ room, start, end, keyLength }: Opened): VersionRecord | undefined {
  const isVersion = keyLength === VERSION_KEY_BYTES && isVersionAt(room.view, start, end - CRC_BYTES);
  return isVersion ? new VersionRecord(room, start, end - CRC_BYTES) : undefined;
}

/** Whether the bytes in [start, end) are a version's record without its checksum. */
export function isVersionAt(view: DataView, start: number, end: number): boolean {
  const contentBytes = end - start - VERSION_HEAD_BYTES;
  return (
    contentBytes >= 0 &&
    view.getUint8(start) === VERSION_FAMILY &&
    view.getUint32(start + FIELD.keyLength) <= contentBytes
  );
}
