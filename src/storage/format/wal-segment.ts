/**
 * The format of a WAL segment file: its name, its header and its alignment rules.
 * Invariants: S2 (corrupt data is never used), S6 (wrong data directories are rejected), R13 (no participation after
 * data loss).
 *
 * A segment has a fixed size and is zero-filled at creation, so that normal writes change no file metadata. Sector 0 is
 * the header, which is written before the file is renamed into place and never changes. Groups follow at sector
 * boundaries. The header's CRC is the segment's *key*: it seeds the CRC of every group header in the file, so that data
 * from another segment or log is never mistaken for a group of this one.
 *
 * Drives and page caches write whole 4 KiB pages, and a power failure may damage a whole page. Each write therefore
 * starts at a page boundary and is padded to the next boundary, so that it never shares a page with an earlier write.
 * The exception is a segment's first write, which follows the header. `restoreHeader` can recompute that.
 */

import { assert } from '../../base/assert.ts';
import { toDataView } from '../../base/binary/buffer-view.ts';
import { crc32 } from '../../base/binary/crc.ts';
import { defineLayout } from '../../base/binary/layout.ts';
import { asBuffer } from '../../base/bytes.ts';
import type { MemberId } from '../../core/raft/entry.ts';

/** Groups begin and end on sector boundaries. */
export const SECTOR_BYTES = 512;
/** The unit a power cut may damage: writes begin and end on page boundaries. */
export const PAGE_BYTES = 4096;
/** The format number in every segment header; other numbers are rejected. */
export const WAL_FORMAT = 1;

/** The log's owner, recorded in every segment. */
export interface WalIdentity {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  readonly generation: number;
}

/** The first sector of a segment. */
export interface SegmentHeader extends WalIdentity {
  /** A random uint64 shared by all segments of a log. It distinguishes two logs with the same identity. */
  readonly salt: bigint;
  /** Segments have consecutive numbers from 1. */
  readonly number: number;
  readonly sizeBytes: number;
}

/** The location and description of damage to a log. It is returned, not thrown, so the caller decides how to react. */
export interface WalDamage {
  readonly type: 'damage';
  /** Name of the segment file, without directory. */
  readonly file: string;
  readonly offset: number;
  readonly description: string;
}

export function damageAt(file: string, offset: number, description: string): WalDamage {
  return { type: 'damage', file, offset, description };
}

/** One file operation. Steps run in order, each synced before the next begins. */
export type WalStep = CreateStep | WriteStep;
/** Durably creates a file of `header` (any initial bytes) and zeros up to `sizeBytes`. It replaces an existing file. */
export type CreateStep = Readonly<{ type: 'create'; segment: number; sizeBytes: number; header: Buffer }>;
/** Overwrites bytes within an existing file. */
export type WriteStep = Readonly<{ type: 'write'; segment: number; offset: number; bytes: Buffer }>;

/** Little-endian. Zeros fill the rest of sector 0, and `crc` covers them too. */
const segmentHeader = defineLayout({
  magic: 8,
  crc: 4,
  crcStart: 0,
  format: 4,
  clusterId: 8,
  memberId: 8,
  generation: 8,
  salt: 8,
  number: 8,
  sizeBytes: 8,
});
const HEADER_MAGIC = Buffer.from('leaseWAL', 'latin1');
const SUFFIX = '.wal';
const NAME_DIGITS = 12;

/** `000000000001.wal`: decimal and padded, so that names sort by number. */
export function segmentName(segment: number): string {
  return `${String(segment).padStart(NAME_DIGITS, '0')}${SUFFIX}`;
}

/** The number in a segment's file name; undefined for every other name. */
export function parseSegmentName(name: string): number | undefined {
  if (!/^\d{12}\.wal$/.test(name)) return undefined;
  const segment = Number(name.slice(0, NAME_DIGITS));
  return segment > 0 ? segment : undefined;
}

export function pageStart(offset: number): number {
  return offset - (offset % PAGE_BYTES);
}

export function roundUpToPage(size: number): number {
  return Math.ceil(size / PAGE_BYTES) * PAGE_BYTES;
}

export function roundUpToSector(size: number): number {
  return Math.ceil(size / SECTOR_BYTES) * SECTOR_BYTES;
}

export function encodeSegmentHeader(header: SegmentHeader): Buffer {
  assert(
    header.sizeBytes % SECTOR_BYTES === 0 && header.sizeBytes >= 4 * SECTOR_BYTES,
    'a segment must consist of at least four whole sectors',
  );
  const sector = Buffer.alloc(SECTOR_BYTES);
  const view = toDataView(sector);
  HEADER_MAGIC.copy(sector);
  sector.writeUInt32LE(WAL_FORMAT, segmentHeader.format);
  sector.writeBigUInt64LE(header.clusterId, segmentHeader.clusterId);
  sector.writeBigUInt64LE(header.memberId, segmentHeader.memberId);
  writeUint53(view, header.generation, segmentHeader.generation);
  sector.writeBigUInt64LE(header.salt, segmentHeader.salt);
  writeUint53(view, header.number, segmentHeader.number);
  writeUint53(view, header.sizeBytes, segmentHeader.sizeBytes);
  sector.writeUInt32LE(segmentKey(sector), segmentHeader.crc);
  return sector;
}

/** Returns the format number in sector 0, even an unknown one, or undefined if that sector is damaged. */
export function decodeSegmentFormat(file: Buffer): number | undefined {
  const hasMagic = file.length >= SECTOR_BYTES && file.subarray(0, HEADER_MAGIC.length).equals(HEADER_MAGIC);
  return hasMagic && file.readUInt32LE(segmentHeader.crc) === segmentKey(file)
    ? file.readUInt32LE(segmentHeader.format)
    : undefined;
}

/** The decoded header, or a sentence saying why it is invalid. */
export function decodeSegmentHeader(file: Uint8Array): SegmentHeader | string {
  const bytes = asBuffer(file);
  if (bytes.length < SECTOR_BYTES) return `the file is cut short: ${bytes.length} bytes`;
  const sector = bytes.subarray(0, SECTOR_BYTES);
  if (!sector.subarray(0, HEADER_MAGIC.length).equals(HEADER_MAGIC)) return 'this is not a WAL segment';
  const format = decodeSegmentFormat(sector);
  if (format === undefined) return 'the segment header is damaged';
  if (format !== WAL_FORMAT) return `format ${format} is not known to this version (it knows ${WAL_FORMAT})`;
  return {
    clusterId: sector.readBigUInt64LE(segmentHeader.clusterId),
    memberId: sector.readBigUInt64LE(segmentHeader.memberId),
    generation: readUint53(sector, segmentHeader.generation),
    salt: sector.readBigUInt64LE(segmentHeader.salt),
    number: readUint53(sector, segmentHeader.number),
    sizeBytes: readUint53(sector, segmentHeader.sizeBytes),
  };
}

/**
 * Explains why this is not segment `number` of this member's log, or returns undefined if it is. `salt` is the salt of
 * the log's other segments, if known.
 */
export function findSegmentMismatch(
  header: SegmentHeader,
  identity: WalIdentity,
  number: number,
  fileBytes: number,
  salt: bigint | undefined,
): string | undefined {
  if (header.clusterId !== identity.clusterId) return `the segment belongs to cluster ${header.clusterId.toString(16)}`;
  if (header.memberId !== identity.memberId) return `the segment belongs to member ${header.memberId.toString(16)}`;
  if (header.generation !== identity.generation) return `the segment belongs to generation ${header.generation}`;
  if (salt !== undefined && header.salt !== salt) return 'the segment belongs to another log of this member';
  if (header.number !== number) return `the file holds segment ${header.number}`;
  if (header.sizeBytes !== fileBytes) return `the file has ${fileBytes} bytes instead of ${header.sizeBytes}`;
  return undefined;
}

/** The CRC of a segment's header: the seed of all group header CRCs in the file. */
export function segmentKey(header: Uint8Array): number {
  return crc32(header.subarray(segmentHeader.crcStart, SECTOR_BYTES));
}

/** A safe integer as a little-endian uint64. */
export function writeUint53(view: DataView, value: number, offset: number): void {
  assert(Number.isSafeInteger(value) && value >= 0, 'a stored number must be a non-negative safe integer');
  view.setUint32(offset, value >>> 0, true);
  view.setUint32(offset + 4, Math.floor(value / 0x1_0000_0000), true);
}

/** Undoes `writeUint53`. A number beyond the safe integers loses its lowest bits; callers compare it and reject it. */
export function readUint53(buffer: Buffer, offset: number): number {
  return buffer.readUInt32LE(offset + 4) * 0x1_0000_0000 + buffer.readUInt32LE(offset);
}

const zeros = Buffer.alloc(64 * 1024);

/** Offset after the last non-zero byte of `bytes[from, …)`; `from` if all are zero. */
export function findDataEnd(bytes: Buffer, from: number): number {
  let end = bytes.length;
  // Skip zeros in large steps first, so that few bytes are examined individually.
  for (const step of [zeros.length, SECTOR_BYTES]) {
    while (end - step >= from && bytes.compare(zeros, 0, step, end - step, end) === 0) end -= step;
  }
  while (end > from && bytes[end - 1] === 0) end -= 1;
  return end;
}
