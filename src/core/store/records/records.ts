/**
 * The schema of the backend, which is an ordered map from keys to values. The first byte of a key is the record's
 * *family* (type). Integers are big-endian, so that keys sort. The layouts must not change; the tests contain golden
 * copies.
 *
 * A record is built in one buffer, as a `RawRecord`: its key, its body, and room for a CRC-32 of both. `sealRecord`
 * fills that in, and splits the buffer into key and value. `defineLayout` turns the sizes of fields into their offsets,
 * and an empty field `keyEnd` marks where the key ends.
 *
 * The meta, version, alarm, auth and partial-write records are declared in the `*-record.ts` files of this folder.
 * Invariants: S2 (corrupt data is never used), D1 (replicas have identical state), D3 (replay is idempotent).
 */

import { type BufferView, copyWords, wordCopyBytesMax } from '../../../base/binary/buffer-view.ts';
import { crc32Range } from '../../../base/binary/crc.ts';
import { defineLayout } from '../../../base/binary/layout.ts';
import { unknownFormatMessage } from '../../../base/data-format.ts';
import { leasesMax } from '../../../base/limits.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { BackendRecord } from '../backend.ts';
import { decodeAttributes, encodeAttributes } from '../commands/codec.ts';
import { keyStartAt } from '../mvcc/memory/block.ts';
import type { KeyVersion } from '../mvcc/memory/key-version.ts';
import { decodeAlarms, encodeAlarms, type RaisedAlarm } from './alarm-record.ts';
import { AUTH_FAMILY, type AuthRecord, decodeAuthRecord } from './auth-record.ts';
import { CRC_BYTES, type RawRecord, rawRecord, readUint64, setUint64, writeUint64, writeWord } from './fields.ts';
import { decodeMeta, type MetaRecord, type UnknownRecord } from './meta-record.ts';
import type { VerifiedRecord } from './record-checker.ts';
import { readVersion, VERSION_FAMILY, type VersionRecord, versionHeader } from './version-record.ts';

const FAMILY = { meta: 0, lease: 1, version: VERSION_FAMILY, member: 3, alarms: 4, scalar: 7 } as const;
/** Present only while a batch is partly written. */
export const PARTIAL_WRITE_FAMILY = 6;
const scalarLayout = defineLayout({ family: 1, id: 1, keyEnd: 0, value: 8 });
/** The body is a msgpack tuple of the member's name and client URLs. */
const memberKey = defineLayout({ family: 1, id: 8 });
/** The key of the meta record, and that of the alarms, is only the family. */
const FAMILY_BYTES = 1;
/**
 * Leases are stored in pages because, with one record each, loading a million takes 8 to 10 CPU seconds. A larger page
 * would make changing a single lease more expensive.
 */
export const LEASES_PER_PAGE = 32;
/** `slots` is a bitmap of the occupied slots. Their leases follow in slot order, each as in `leaseLayout`. */
export const leasePageHeader = defineLayout({ family: 1, page: 4, keyEnd: 0, slots: 4 });
/** `remainingMs` is the time that the lease had left at its last checkpoint, or 0 without one. */
export const leaseLayout = defineLayout({ idHigh: 4, idLow: 4, stamp: 8, grantedMs: 8, remainingMs: 8 });
/** A flag added to the granted TTL of a key-bound lease. It exceeds every TTL, and the sum is a safe integer. */
export const KEY_BOUND_FLAG = 2 ** 52;

/** Returns the granted TTL without `KEY_BOUND_FLAG`. */
export function decodeGrantedMs(recorded: number): number {
  return recorded < KEY_BOUND_FLAG ? recorded : recorded - KEY_BOUND_FLAG;
}

/**
 * The leases in `LEASES_PER_PAGE` consecutive slots. Slots are local to the member that wrote the page, so the digest
 * covers leases rather than pages. `bytes` is valid only until the next record is read.
 */
export interface LeasePage {
  readonly type: 'lease';
  readonly firstSlot: number;
  /** Bit i is set if slot `firstSlot + i` holds a lease. Never 0. */
  readonly slots: number;
  readonly bytes: Buffer;
}

/** A member's published attributes. */
export interface MemberRecord {
  readonly id: MemberId;
  readonly name: string;
  readonly clientUrls: readonly string[];
}

/** The content of a record in a known format. */
export type DecodedRecord =
  | MetaRecord
  | LeasePage
  | VersionRecord
  | ({ readonly type: 'member' } & MemberRecord)
  | { readonly type: 'alarms'; readonly raised: readonly RaisedAlarm[] }
  | AuthRecord
  /** One of the named integers of the replicated state (../scalars.ts). */
  | { readonly type: 'scalar'; readonly id: number; readonly value: number };

/** Writes the checksum and separates key from value. The record may not change afterwards. */
export function sealRecord({ bytes, keyLength }: RawRecord): BackendRecord {
  writeChecksum(bytes, 0, bytes.length);
  return { key: bytes.subarray(0, keyLength), value: bytes.subarray(keyLength) };
}

/** Writes the checksum of the record in `bytes[start, end)` into its last bytes. */
export function writeChecksum(bytes: Buffer, start: number, end: number): void {
  const at = end - CRC_BYTES;
  bytes.writeUInt32BE(crc32Range(bytes, start, at, 0), at);
}

/** Number of a record's hashed bytes: all but the checksum. */
export function hashedLength(record: RawRecord): number {
  return record.bytes.length - CRC_BYTES;
}

/** Writes the key and slot bitmap of a lease page at `at`. */
export function writeLeasePageHeader(bytes: Buffer, at: number, page: number, slots: number): void {
  bytes[at + leasePageHeader.family] = FAMILY.lease;
  bytes.writeUInt32BE(page, at + leasePageHeader.page);
  bytes.writeUInt32BE(slots >>> 0, at + leasePageHeader.slots);
}

export function leasePageKey(page: number): Uint8Array {
  const key = Buffer.allocUnsafe(leasePageHeader.keyEnd);
  key[leasePageHeader.family] = FAMILY.lease;
  key.writeUInt32BE(page, leasePageHeader.page);
  return key;
}

/** Writes one lease at `at`. The digest hashes the same bytes. `hi` and `lo` are the halves of the id. */
export function writeLease(
  bytes: Buffer,
  at: number,
  hi: number,
  lo: number,
  stamp: number,
  grantedMs: number,
  remainingMs: number,
): void {
  writeWord(bytes, hi, at + leaseLayout.idHigh);
  writeWord(bytes, lo, at + leaseLayout.idLow);
  writeUint64(bytes, stamp, at + leaseLayout.stamp);
  writeUint64(bytes, grantedMs, at + leaseLayout.grantedMs);
  writeUint64(bytes, remainingMs, at + leaseLayout.remainingMs);
}

export function countLeases({ slots }: LeasePage): number {
  let count = 0;
  for (let rest = slots; rest !== 0; rest &= rest - 1) count++;
  return count;
}

export function versionRecordBytes({ keyLength, valueLength }: KeyVersion): number {
  return versionHeader.size + keyLength + valueLength + CRC_BYTES;
}

export function writeVersionRecord({ bytes, view }: BufferView, at: number, version: KeyVersion): void {
  const { block, keyLength, valueLength } = version;
  view.setUint8(at + versionHeader.family, FAMILY.version);
  setUint64(view, at + versionHeader.modRevision, version.modRevision);
  view.setUint32(at + versionHeader.sub, version.sub);
  // A tombstone has no create revision, and stores the cause of the deletion in its place.
  setUint64(view, at + versionHeader.createRevision, version.createRevision || version.cause);
  setUint64(view, at + versionHeader.version, version.version);
  view.setInt32(at + versionHeader.leaseHigh, version.leaseHigh);
  view.setInt32(at + versionHeader.leaseLow, version.leaseLow);
  view.setUint32(at + versionHeader.keyLength, keyLength);
  const to = at + versionHeader.size;
  // A short value directly follows its key in the block, so one copy moves both.
  if (keyLength + valueLength > wordCopyBytesMax) version.copyValue(bytes, version.copyKey(bytes, to));
  else copyWords(block.view, keyStartAt(block, version.at), keyLength + valueLength, view, to);
}

export function memberRecord(member: MemberRecord): RawRecord {
  const key = Buffer.alloc(memberKey.size);
  key[memberKey.family] = FAMILY.member;
  key.writeBigUInt64BE(member.id, memberKey.id);
  return rawRecord(key, encodeAttributes(member.name, member.clientUrls));
}

export function alarmsRecord(raised: readonly RaisedAlarm[]): RawRecord {
  return rawRecord(Uint8Array.of(FAMILY.alarms), encodeAlarms(raised));
}

export function scalarRecord(id: number, value: number): RawRecord {
  const bytes = Buffer.alloc(scalarLayout.size + CRC_BYTES);
  bytes[scalarLayout.family] = FAMILY.scalar;
  bytes[scalarLayout.id] = id;
  writeUint64(bytes, value, scalarLayout.value);
  return { bytes, keyLength: scalarLayout.keyEnd };
}

/**
 * Decodes a record. Returns an error message if it is invalid, and an `UnknownRecord` if it needs a newer release.
 * Versions and lease pages refer to the input's memory.
 */
export function decodeRecord(record: VerifiedRecord): DecodedRecord | UnknownRecord | string {
  if (record.buffer.bytes[record.start] === FAMILY.version) {
    return readVersion(record) ?? 'a key record of the wrong size';
  }
  const { bytes, keyLength } = record;
  const end = bytes.length - CRC_BYTES;
  switch (bytes[0]) {
    case FAMILY.meta:
      return keyLength === FAMILY_BYTES ? decodeMeta(bytes, end) : 'a meta record of the wrong size';
    case FAMILY.lease: {
      if (keyLength !== leasePageHeader.keyEnd || end <= leasePageHeader.size) return 'a lease page of the wrong size';
      const firstSlot = bytes.readUInt32BE(leasePageHeader.page) * LEASES_PER_PAGE;
      const page: LeasePage = { type: 'lease', firstSlot, slots: bytes.readInt32BE(leasePageHeader.slots), bytes };
      if (end !== leasePageHeader.size + countLeases(page) * leaseLayout.size) return 'a lease page of the wrong size';
      return firstSlot < leasesMax ? page : 'a lease page beyond all slots';
    }
    case FAMILY.member: {
      const attributes =
        keyLength === memberKey.size ? decodeAttributes(bytes.subarray(memberKey.size, end)) : undefined;
      if (attributes === undefined) return 'a member record that cannot be read';
      return { type: 'member', id: bytes.readBigUInt64BE(memberKey.id), ...attributes };
    }
    case FAMILY.alarms: {
      const raised = keyLength === FAMILY_BYTES ? decodeAlarms(bytes.subarray(FAMILY_BYTES, end)) : undefined;
      return raised === undefined ? 'an alarm record that cannot be read' : { type: 'alarms', raised };
    }
    case AUTH_FAMILY:
      return decodeAuthRecord(bytes, keyLength, end) ?? 'a record of users that cannot be read';
    case PARTIAL_WRITE_FAMILY:
      return 'a write that did not end';
    case FAMILY.scalar:
      if (keyLength !== scalarLayout.keyEnd || end !== scalarLayout.size) return 'a number of the wrong size';
      return { type: 'scalar', id: bytes[scalarLayout.id] as number, value: readUint64(bytes, scalarLayout.value) };
    default:
      return {
        type: 'unknown',
        message: unknownFormatMessage('records of unknown family', bytes[0] as number, FAMILY.scalar),
      };
  }
}
