/**
 * The bytes of the image: one record for each key version and member, one for each page of leases, one for all alarms, and the meta record
 * with the last log entry reflected. Layouts are frozen (goldens in the tests); integers are big-endian, so that key order is number order.
 * Every value ends in a CRC-32 over key and body. Owns layouts only; `image-verifier.ts` checks a whole image.
 * Invariants: S2, D1, D3.
 *
 *     meta     00                          | see `image-meta.ts`
 *     leases   01 page u32                 | which slots u32 · (id · stamp · granted ms · remaining ms) for each of them, ascending
 *     version  02 revision · sub u32       | create · version · lease · key length u32 · key · value      (version 0: a deletion,
 *                                          |   with its cause in the place of `create`, see `cause.ts`)
 *     member   03 id                       | msgpack of [name, client urls]
 *     alarms   04                          | (member · kind u8) for each that is raised, ascending; kind as etcd's AlarmType
 *     auth     05 …                        | see `auth/codec.ts`
 *     ahead    06                          | key of the first record written ahead, see `ahead-record.ts`
 *     number   07 which u8                 | the number, see `numbers.ts`
 *
 * All numbers without a type are 64-bit integers.
 */

import { crc32Between } from '../base/crc.ts';
import { unknownFormatText } from '../base/data-format.ts';
import { leasesMax } from '../base/limits.ts';
import { copyWords, type Viewed, wordsBytesMax } from '../base/viewed.ts';
import type { MemberId } from '../store/entry.ts';
import type { ImageRecord } from '../store/image.ts';
import { decodeAlarms, encodeAlarms, type RaisedAlarm } from './alarm-record.ts';
import { AUTH_FAMILY, type AuthRecord, decodeAuthRecord } from './auth/codec.ts';
import { keyStartAt } from './block.ts';
import { decodeAttributes, encodeAttributes } from './codec.ts';
import { CRC_BYTES, readUint64, setUint64, type Unsealed, writeUint64, writeWord } from './image-fields.ts';
import { decodeMeta, type MetaRecord, type UnknownRecord } from './image-meta.ts';
import type { KeyVersion } from './key-version.ts';
import type { Opened } from './opener.ts';
import {
  readVersion,
  VERSION_FAMILY,
  VERSION_HEAD_BYTES,
  VERSION_KEY_BYTES,
  type VersionRecord,
} from './version-record.ts';

const FAMILY = { meta: 0, lease: 1, version: VERSION_FAMILY, member: 3, alarms: 4 } as const;
/** Never in an image that was written whole. */
export const AHEAD_FAMILY = 6;
const NUMBER_FAMILY = 7;
/** Size of such a record before its checksum. */
const NUMBER_BYTES = 10;
/**
 * Slots of one lease page. With a record for each lease, reading a million took 8 to 10 CPU seconds at startup, most of it in LevelDB's and
 * our own work per record. A larger page makes a single changed lease more expensive to write.
 */
export const LEASES_PER_PAGE = 32;
/** Size of a page's key, of key and head before its leases, and of one lease. */
export const LEASE_PAGE_KEY_BYTES = 5;
export const LEASE_PAGE_HEAD_BYTES = LEASE_PAGE_KEY_BYTES + 4;
export const LEASE_BYTES = 32;
/** Added to the granted time of a lease that ends with its last key: far above the longest TTL, and exact in a number. */
export const WITH_KEYS = 2 ** 52;

/** The time itself. */
export function grantedMsIn(recorded: number): number {
  return recorded < WITH_KEYS ? recorded : recorded - WITH_KEYS;
}

/**
 * The leases in `LEASES_PER_PAGE` neighbouring slots of the member that wrote the image. Slots are not part of the state: members number
 * them differently, and the digest counts leases, not pages. A view, valid until the next record is opened.
 */
export interface LeasePage {
  readonly type: 'lease';
  readonly firstSlot: number;
  /** Bit i is set if slot `firstSlot + i` holds a lease. Never 0. */
  readonly slots: number;
  /** The leases, `LEASE_BYTES` each, from `LEASE_PAGE_HEAD_BYTES` on. */
  readonly bytes: Buffer;
}

/** A member's published attributes. */
export interface MemberRecord {
  readonly id: MemberId;
  readonly name: string;
  readonly clientUrls: readonly string[];
}

/** The content of a record in a known format. */
export type KnownRecord =
  | MetaRecord
  | LeasePage
  | VersionRecord
  | ({ readonly type: 'member' } & MemberRecord)
  | { readonly type: 'alarms'; readonly raised: readonly RaisedAlarm[] }
  | AuthRecord
  | { readonly type: 'number'; readonly id: number; readonly value: number };

/** Writes the checksum and separates key from value. The record may not change afterwards. */
export function sealed({ bytes, keyLength }: Unsealed): ImageRecord {
  writeChecksum(bytes, 0, bytes.length);
  return { key: bytes.subarray(0, keyLength), value: bytes.subarray(keyLength) };
}

/** Writes the checksum of the record in `bytes[start, end)` into its last bytes. */
export function writeChecksum(bytes: Buffer, start: number, end: number): void {
  const at = end - CRC_BYTES;
  bytes.writeUInt32BE(crc32Between(bytes, start, at, 0), at);
}

/** Number of a record's hashed bytes: all but the checksum. */
export function hashedLength(record: Unsealed): number {
  return record.bytes.length - CRC_BYTES;
}

/** Writes key and head of a lease page at `at`. `slots` as in `LeasePage`. */
export function writeLeasePageHead(bytes: Buffer, at: number, page: number, slots: number): void {
  bytes[at] = FAMILY.lease;
  bytes.writeUInt32BE(page, at + 1);
  bytes.writeUInt32BE(slots >>> 0, at + LEASE_PAGE_KEY_BYTES);
}

/** The key of a lease page, for its deletion. */
export function leasePageKey(page: number): Uint8Array {
  const key = Buffer.allocUnsafe(LEASE_PAGE_KEY_BYTES);
  key[0] = FAMILY.lease;
  key.writeUInt32BE(page, 1);
  return key;
}

/** Writes one lease at `at`; the digest counts the same bytes. The id is given as two int32 halves. */
export function writeLease(
  bytes: Buffer,
  at: number,
  hi: number,
  lo: number,
  stamp: number,
  grantedMs: number,
  remainingMs: number,
): void {
  writeWord(bytes, hi, at);
  writeWord(bytes, lo, at + 4);
  writeUint64(bytes, stamp, at + 8);
  writeUint64(bytes, grantedMs, at + 16);
  writeUint64(bytes, remainingMs, at + 24);
}

/** Number of leases in a page. */
export function leasesIn({ slots }: LeasePage): number {
  let count = 0;
  for (let rest = slots; rest !== 0; rest &= rest - 1) count++;
  return count;
}

/** The key of the first record that a change at `revision` makes. */
export function firstKeyOf(revision: number): Uint8Array {
  const key = Buffer.alloc(VERSION_KEY_BYTES);
  key[0] = FAMILY.version;
  writeUint64(key, revision, 1);
  return key;
}

/** Size of a version's record. */
export function versionRecordBytes({ keyLength, valueLength }: KeyVersion): number {
  return VERSION_HEAD_BYTES + keyLength + valueLength + CRC_BYTES;
}

/** Writes a version's record at `at`. */
export function writeVersionRecord({ bytes, view }: Viewed, at: number, version: KeyVersion): void {
  const { block, keyLength, valueLength } = version;
  view.setUint8(at, FAMILY.version);
  setUint64(view, at + 1, version.modRevision);
  view.setUint32(at + 9, version.sub);
  setUint64(view, at + 13, version.createRevision || version.cause);
  setUint64(view, at + 21, version.version);
  view.setInt32(at + 29, version.leaseHigh);
  view.setInt32(at + 33, version.leaseLow);
  view.setUint32(at + 37, keyLength);
  const to = at + VERSION_HEAD_BYTES;
  // A short value follows its key in the block.
  if (keyLength + valueLength > wordsBytesMax) version.copyValue(bytes, version.copyKey(bytes, to));
  else copyWords(block.view, keyStartAt(block, version.at), keyLength + valueLength, view, to);
}

/** A member's record. */
export function memberRecord(member: MemberRecord): Unsealed {
  const attributes = encodeAttributes(member.name, member.clientUrls);
  const bytes = Buffer.allocUnsafe(9 + attributes.length + CRC_BYTES);
  bytes[0] = FAMILY.member;
  bytes.writeBigUInt64BE(member.id, 1);
  bytes.set(attributes, 9);
  return { bytes, keyLength: 9 };
}

/** The record of all raised alarms, in their order. */
export function alarmsRecord(raised: readonly RaisedAlarm[]): Unsealed {
  const bytes = Buffer.concat([Uint8Array.of(FAMILY.alarms), encodeAlarms(raised), Buffer.alloc(CRC_BYTES)]);
  return { bytes, keyLength: 1 };
}

/** The record of one of the state's single numbers. */
export function numberRecord(id: number, value: number): Unsealed {
  const bytes = Buffer.alloc(NUMBER_BYTES + CRC_BYTES);
  bytes[0] = NUMBER_FAMILY;
  bytes[1] = id;
  writeUint64(bytes, value, 2);
  return { bytes, keyLength: 2 };
}

/** Decodes a record with a good checksum. Returns a text if it is invalid. Versions and lease pages are views of `bytes`. */
export function decodeRecord(opened: Opened): KnownRecord | UnknownRecord | string {
  if (opened.room.bytes[opened.start] === FAMILY.version)
    return readVersion(opened) ?? 'a key record of the wrong size';
  const { bytes, keyLength } = opened;
  const end = bytes.length - CRC_BYTES;
  switch (bytes[0]) {
    case FAMILY.meta:
      return keyLength === 1 ? decodeMeta(bytes, end) : 'a meta record of the wrong size';
    case FAMILY.lease: {
      if (keyLength !== LEASE_PAGE_KEY_BYTES || end <= LEASE_PAGE_HEAD_BYTES) return 'a lease page of the wrong size';
      const firstSlot = bytes.readUInt32BE(1) * LEASES_PER_PAGE;
      const page: LeasePage = { type: 'lease', firstSlot, slots: bytes.readInt32BE(LEASE_PAGE_KEY_BYTES), bytes };
      if (end !== LEASE_PAGE_HEAD_BYTES + leasesIn(page) * LEASE_BYTES) return 'a lease page of the wrong size';
      return firstSlot < leasesMax ? page : 'a lease page beyond all slots';
    }
    case FAMILY.member: {
      const attributes = keyLength === 9 ? decodeAttributes(bytes.subarray(9, end)) : undefined;
      if (attributes === undefined) return 'a member record that cannot be read';
      return { type: 'member', id: bytes.readBigUInt64BE(1), ...attributes };
    }
    case FAMILY.alarms: {
      const raised = keyLength === 1 ? decodeAlarms(bytes.subarray(1, end)) : undefined;
      return raised === undefined ? 'an alarm record that cannot be read' : { type: 'alarms', raised };
    }
    case AUTH_FAMILY:
      return decodeAuthRecord(bytes, keyLength, end) ?? 'a record of users that cannot be read';
    case AHEAD_FAMILY:
      return 'a write that did not end';
    case NUMBER_FAMILY:
      if (keyLength !== 2 || end !== NUMBER_BYTES) return 'a number of the wrong size';
      return { type: 'number', id: bytes[1] as number, value: readUint64(bytes, 2) };
    default:
      return {
        type: 'unknown',
        what: unknownFormatText('records of unknown family', bytes[0] as number, NUMBER_FAMILY),
      };
  }
}
