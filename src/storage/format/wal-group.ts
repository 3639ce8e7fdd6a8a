/**
 * The format of a WAL write group, the data of one synced write: a header, entry records, and a second copy of a
 * changed vote.
 * Invariants: R6 (term and vote are one record, stored twice), S2 (corrupt data is never used).
 *
 * One write to a segment file (`wal-segment.ts`) has one such group. A power failure can destroy a whole 4 KiB page, so
 * the write is padded to the end of its page, which no later write then shares. Each part begins at a 512-byte sector.
 * With 700 bytes of header and records, and a changed vote, the page looks like this:
 *
 *     sector   0        1        2           3      4     5      6     7
 *              header, records | vote copy | filler     | filler     | filler
 *
 * - The header has the log's last entry before the group and the hard state after it, so any group can start a segment.
 *   That entry is the group's *base*, because it becomes the log's base if the log is trimmed to begin here.
 * - Each record is one log entry.
 * - CRCs form a *chain* through the whole log: each is seeded with the previous one, and the header holds the chain's
 *   value before and after the group. A group is thus valid only directly after the group that it was written after.
 * - The *vote copy* repeats the term and vote if they changed, so that they survive damage to the rest of the group.
 * - *Fillers* are the padding. They have the format of a group without records, and each notes where its write begins.
 *   After an invalid group, a filler thus shows whether it belongs to the same write, which a crash has torn, or to a
 *   later write, which proves damage.
 */

import { assert } from '../../base/assert.ts';
import { toDataView } from '../../base/binary/buffer-view.ts';
import { crc32Range } from '../../base/binary/crc.ts';
import { defineLayout } from '../../base/binary/layout.ts';
import type { ScratchBuffer } from '../../base/binary/scratch-buffer.ts';
import { asBuffer } from '../../base/bytes.ts';
import type { Entry, HardState, LogBase, MemberId, Term } from '../../core/raft/entry.ts';
import { readUint53, roundUpToPage, roundUpToSector, SECTOR_BYTES, writeUint53 } from './wal-segment.ts';

/** As stored, these spell "Grup" and "Vote". */
const GROUP_MAGIC = 0x70_75_72_47;
const VOTE_MAGIC = 0x65_74_6f_56;

/**
 * Widths in bytes, little-endian; a width of 0 only names an offset. `GroupFields` explains the fields. `crc` covers
 * the rest of the header, so that it can be verified on its own, even after an invalid group. The chain covers
 * [`crcStart`, `chainEnd`) and the records, and ties them to the previous group.
 */
const groupHeader = defineLayout({
  magic: 4,
  crc: 4,
  crcStart: 0,
  recordBytes: 4,
  flags: 4,
  number: 8,
  segment: 4,
  firstSegment: 4,
  entryCount: 4,
  chainBefore: 4,
  term: 8,
  vote: 8,
  commit: 8,
  baseIndex: 8,
  baseTerm: 8,
  chainEnd: 0,
  chainAfter: 4,
  offset: 4,
});
/** The entry's payload follows, and `crc` covers it too. */
const recordHeader = defineLayout({ crc: 4, crcStart: 0, payloadBytes: 4, index: 8, term: 8, kind: 4 });
const voteRecord = defineLayout({
  magic: 4,
  crc: 4,
  crcStart: 0,
  number: 8,
  chainBefore: 4,
  padding: 4,
  term: 8,
  vote: 8,
  reserved: 8,
});

const FLAG_SEAL = 1;
/** The group has one more sector after its records. It holds the vote copy, except in a filler, where it is empty. */
const FLAG_EXTRA_SECTOR = 2;
const FLAG_FILLED = 4;
/** The bits above the flags hold a filler's distance in sectors from the start of its write, and otherwise 0. */
const FILLER_DISTANCE_SHIFT = 8;
/** A filler takes the extra sector if it fits, which halves the number of headers and CRCs in the padding. */
const FILLER_BYTES_MAX = 2 * SECTOR_BYTES;
/** A record stores its entry's kind as the position in this list, from 1. Only append to it. */
const ENTRY_KINDS = ['empty', 'commands', 'configuration'] as const;

/** The fields of a group's header, apart from sizes and checksums. */
export interface GroupFields {
  /** The segment's `segmentKey`, which is not stored but seeds the header's CRC. */
  readonly key: number;
  readonly segment: number;
  /** The offset in the segment. It detects misdirected writes. */
  readonly offset: number;
  /** The oldest segment needed when the group was written: if one from there on is missing, the log is damaged. */
  readonly firstSegment: number;
  /** Groups have consecutive numbers across all segments. */
  readonly number: number;
  /** The running CRC at the end of the previous group. It seeds the CRCs of this group's records. */
  readonly chainBefore: number;
  /** The log's last entry before this group. */
  readonly base: LogBase;
  /** In force once this group is on disk; `commit` is at most the log's last index after it. */
  readonly hardState: HardState;
  /** The segment ends here: the next segment exists and continues the log. */
  readonly seal: boolean;
  /** Term or vote changed: write them a second time. In a decoded filler, it only means `FLAG_EXTRA_SECTOR`. */
  readonly voteCopy: boolean;
  /** Fillers follow, up to the end of the page. */
  readonly filled: boolean;
}

/** A group header as found on disk. */
export interface GroupHeader extends GroupFields {
  /** Start of the write that contains the group: before the group itself if that is a filler. */
  readonly writeOffset: number;
  /** The running CRC after this group's last record, and so the next group's `chainBefore`. */
  readonly chainAfter: number;
  readonly entryCount: number;
  readonly recordBytes: number;
  /** The whole group in full sectors, the vote copy included. */
  readonly sizeBytes: number;
}

/** `number` and `chainBefore` repeat the fields of the group that this copy belongs to. */
export interface VoteCopy {
  readonly number: number;
  readonly chainBefore: number;
  readonly term: Term;
  readonly vote: MemberId;
}

/** Bytes that a group of these entries takes in a segment. */
export function groupSizeBytes(entries: readonly Entry[], voteCopy: boolean): number {
  let size = groupHeader.size;
  for (const entry of entries) size += recordHeader.size + entry.payload.length;
  return roundUpToSector(size) + (voteCopy ? SECTOR_BYTES : 0);
}

/** Bytes of one write, and the values that the next group continues from. */
export interface EncodedWrite {
  readonly bytes: Buffer;
  readonly chainAfter: number;
  /** The group's own number plus one, plus one for each filler. */
  readonly nextNumber: number;
}

/** Encodes a group, zero-padded to whole sectors. With `fields.filled`, fillers follow up to the end of the page. */
export function encodeGroup(fields: GroupFields, entries: readonly Entry[], buffer?: ScratchBuffer): EncodedWrite {
  const sizeBytes = groupSizeBytes(entries, fields.voteCopy);
  assert(sizeBytes < 0x1_0000_0000, 'a group must be below 4 GiB');
  const writeBytes = fields.filled ? roundUpToPage(fields.offset + sizeBytes) - fields.offset : sizeBytes;
  const bytes = buffer?.take(writeBytes) ?? Buffer.allocUnsafe(writeBytes);
  const view = toDataView(bytes);
  encodeHeader(view, 0, fields);
  view.setUint32(groupHeader.entryCount, entries.length, true);

  let end = groupHeader.size;
  for (const entry of entries) {
    view.setUint32(end + recordHeader.payloadBytes, entry.payload.length, true);
    writeUint53(view, entry.index, end + recordHeader.index);
    writeUint53(view, entry.term, end + recordHeader.term);
    view.setUint32(end + recordHeader.kind, ENTRY_KINDS.indexOf(entry.kind) + 1, true);
    bytes.set(entry.payload, end + recordHeader.size);
    end += recordHeader.size + entry.payload.length;
  }
  bytes.fill(0, end);
  view.setUint32(groupHeader.recordBytes, end - groupHeader.size, true);

  // The chain begins with the header, so the records' CRCs can be computed only now that it is complete.
  let chain = crc32Range(bytes, groupHeader.crcStart, groupHeader.chainEnd, fields.chainBefore);
  let start = groupHeader.size;
  for (const entry of entries) {
    const next = start + recordHeader.size + entry.payload.length;
    chain = crc32Range(bytes, start + recordHeader.crcStart, next, chain);
    view.setUint32(start + recordHeader.crc, chain, true);
    start = next;
  }
  writeHeaderChecksums(bytes, view, 0, chain, fields.key);
  if (fields.voteCopy) encodeVoteCopy(bytes, sizeBytes - SECTOR_BYTES, fields);
  const nextNumber = fields.number + 1;
  if (!fields.filled) return { bytes, chainAfter: chain, nextNumber };
  const fillerFields = { ...fields, number: nextNumber, chainBefore: chain, base: entries.at(-1) ?? fields.base };
  return encodeFillers(bytes, sizeBytes, fillerFields, fields.offset);
}

/**
 * Pads a write with fillers. `bytes` is the whole write, which will begin at `writeOffset` in the segment, and is zero
 * from `paddingStart` on. All fillers have the segment, base and hard state of `fields`, and the first also its number
 * and chain.
 */
export function encodeFillers(
  bytes: Buffer,
  paddingStart: number,
  fields: GroupFields,
  writeOffset: number,
): EncodedWrite {
  const view = toDataView(bytes);
  let { number, chainBefore: chain } = fields;
  for (let start = paddingStart; start < bytes.length; start += FILLER_BYTES_MAX) {
    // 1. Write the fields that all fillers share. They are encoded once, and then copied from the previous filler.
    const previous = start - FILLER_BYTES_MAX;
    if (start === paddingStart) encodeHeader(view, start, fields);
    else bytes.copyWithin(start, previous, previous + groupHeader.size);
    // 2. Overwrite those that differ: the flags, the number, the offset and the checksums.
    const extraSector = bytes.length - start > SECTOR_BYTES ? FLAG_EXTRA_SECTOR : 0;
    const distance = start / SECTOR_BYTES;
    view.setUint32(start + groupHeader.flags, extraSector + distance * 2 ** FILLER_DISTANCE_SHIFT, true);
    writeUint53(view, number, start + groupHeader.number);
    view.setUint32(start + groupHeader.chainBefore, chain, true);
    view.setUint32(start + groupHeader.offset, writeOffset + start, true);
    chain = crc32Range(bytes, start + groupHeader.crcStart, start + groupHeader.chainEnd, chain);
    writeHeaderChecksums(bytes, view, start, chain, fields.key);
    number += 1;
  }
  return { bytes, chainAfter: chain, nextNumber: number };
}

/** Writes the header of a group without records, except for its checksums. */
function encodeHeader(view: DataView, start: number, fields: GroupFields): void {
  const { seal, voteCopy, filled, hardState, base } = fields;
  view.setUint32(start + groupHeader.magic, GROUP_MAGIC, true);
  view.setUint32(start + groupHeader.recordBytes, 0, true);
  const flags = (seal ? FLAG_SEAL : 0) | (voteCopy ? FLAG_EXTRA_SECTOR : 0) | (filled ? FLAG_FILLED : 0);
  view.setUint32(start + groupHeader.flags, flags, true);
  writeUint53(view, fields.number, start + groupHeader.number);
  view.setUint32(start + groupHeader.segment, fields.segment, true);
  view.setUint32(start + groupHeader.firstSegment, fields.firstSegment, true);
  view.setUint32(start + groupHeader.entryCount, 0, true);
  view.setUint32(start + groupHeader.chainBefore, fields.chainBefore, true);
  writeUint53(view, hardState.term, start + groupHeader.term);
  view.setBigUint64(start + groupHeader.vote, hardState.vote, true);
  writeUint53(view, hardState.commit, start + groupHeader.commit);
  writeUint53(view, base.index, start + groupHeader.baseIndex);
  writeUint53(view, base.term, start + groupHeader.baseTerm);
  view.setUint32(start + groupHeader.offset, fields.offset, true);
}

/** Writes the two checksums of a header, after the rest of the group. */
function writeHeaderChecksums(bytes: Buffer, view: DataView, start: number, chainAfter: number, key: number): void {
  view.setUint32(start + groupHeader.chainAfter, chainAfter, true);
  view.setUint32(
    start + groupHeader.crc,
    crc32Range(bytes, start + groupHeader.crcStart, start + groupHeader.size, key),
    true,
  );
}

/** Decodes the group header at `start`, if its magic and CRC are valid for this segment and the group fits. */
export function decodeGroupHeader(file: Uint8Array, start: number, key: number): GroupHeader | undefined {
  const bytes = asBuffer(file);
  if (start + SECTOR_BYTES > bytes.length || bytes.readUInt32LE(start + groupHeader.magic) !== GROUP_MAGIC) {
    return undefined;
  }
  if (
    bytes.readUInt32LE(start + groupHeader.crc) !==
    crc32Range(bytes, start + groupHeader.crcStart, start + groupHeader.size, key)
  ) {
    return undefined;
  }
  const recordBytes = bytes.readUInt32LE(start + groupHeader.recordBytes);
  const flags = bytes.readUInt32LE(start + groupHeader.flags);
  const hasExtraSector = (flags & FLAG_EXTRA_SECTOR) !== 0;
  const sizeBytes = roundUpToSector(groupHeader.size + recordBytes) + (hasExtraSector ? SECTOR_BYTES : 0);
  if (start + sizeBytes > bytes.length) return undefined;
  const offset = bytes.readUInt32LE(start + groupHeader.offset);
  return {
    key,
    segment: bytes.readUInt32LE(start + groupHeader.segment),
    offset,
    writeOffset: offset - (flags >>> FILLER_DISTANCE_SHIFT) * SECTOR_BYTES,
    firstSegment: bytes.readUInt32LE(start + groupHeader.firstSegment),
    number: readUint53(bytes, start + groupHeader.number),
    chainBefore: bytes.readUInt32LE(start + groupHeader.chainBefore),
    base: {
      index: readUint53(bytes, start + groupHeader.baseIndex),
      term: readUint53(bytes, start + groupHeader.baseTerm),
    },
    hardState: {
      term: readUint53(bytes, start + groupHeader.term),
      vote: bytes.readBigUInt64LE(start + groupHeader.vote),
      commit: readUint53(bytes, start + groupHeader.commit),
    },
    seal: (flags & FLAG_SEAL) !== 0,
    voteCopy: hasExtraSector,
    filled: (flags & FLAG_FILLED) !== 0,
    chainAfter: bytes.readUInt32LE(start + groupHeader.chainAfter),
    entryCount: bytes.readUInt32LE(start + groupHeader.entryCount),
    recordBytes,
    sizeBytes,
  };
}

/** Returns the entries of the group at `start`, or undefined if a record is damaged. Payloads are views of `file`. */
export function decodeEntries(file: Uint8Array, start: number, header: GroupHeader): Entry[] | undefined {
  const bytes = asBuffer(file);
  let chain = crc32Range(bytes, start + groupHeader.crcStart, start + groupHeader.chainEnd, header.chainBefore);
  const records = bytes.subarray(start + groupHeader.size, start + groupHeader.size + header.recordBytes);
  const entries: Entry[] = [];
  let recordStart = 0;
  while (recordStart < records.length) {
    if (recordStart + recordHeader.size > records.length) return undefined;
    const end = recordStart + recordHeader.size + records.readUInt32LE(recordStart + recordHeader.payloadBytes);
    if (end > records.length) return undefined;
    chain = crc32Range(records, recordStart + recordHeader.crcStart, end, chain);
    if (records.readUInt32LE(recordStart + recordHeader.crc) !== chain) return undefined;
    const kind = ENTRY_KINDS[records.readUInt32LE(recordStart + recordHeader.kind) - 1];
    if (kind === undefined) return undefined;
    entries.push({
      index: readUint53(records, recordStart + recordHeader.index),
      term: readUint53(records, recordStart + recordHeader.term),
      kind,
      payload: records.subarray(recordStart + recordHeader.size, end),
    });
    recordStart = end;
  }
  return chain === header.chainAfter && entries.length === header.entryCount ? entries : undefined;
}

/** Decodes the vote copy in the sector at `start`, if its magic and CRC are valid for this segment. */
export function decodeVoteCopy(file: Uint8Array, start: number, key: number): VoteCopy | undefined {
  const bytes = asBuffer(file);
  if (start + SECTOR_BYTES > bytes.length || bytes.readUInt32LE(start + voteRecord.magic) !== VOTE_MAGIC) {
    return undefined;
  }
  if (
    bytes.readUInt32LE(start + voteRecord.crc) !==
    crc32Range(bytes, start + voteRecord.crcStart, start + voteRecord.size, key)
  ) {
    return undefined;
  }
  return {
    number: readUint53(bytes, start + voteRecord.number),
    chainBefore: bytes.readUInt32LE(start + voteRecord.chainBefore),
    term: readUint53(bytes, start + voteRecord.term),
    vote: bytes.readBigUInt64LE(start + voteRecord.vote),
  };
}

/** Writes the vote copy of a group into the otherwise empty sector at `start`. */
export function encodeVoteCopy(bytes: Buffer, start: number, fields: GroupFields): void {
  const view = toDataView(bytes);
  view.setUint32(start + voteRecord.magic, VOTE_MAGIC, true);
  writeUint53(view, fields.number, start + voteRecord.number);
  view.setUint32(start + voteRecord.chainBefore, fields.chainBefore, true);
  writeUint53(view, fields.hardState.term, start + voteRecord.term);
  view.setBigUint64(start + voteRecord.vote, fields.hardState.vote, true);
  view.setUint32(
    start + voteRecord.crc,
    crc32Range(bytes, start + voteRecord.crcStart, start + voteRecord.size, fields.key),
    true,
  );
}
