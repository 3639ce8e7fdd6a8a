/**
 * The bytes of one write group: a head, entry records, and a second copy of a changed vote. Pure. Invariants: R6 (term and vote are one
 * record, kept twice), S2.
 *
 * A group begins at a sector boundary, so its head lies within one sector. Every head records the end of the log before the group (base)
 * and the hard state after it, so any group can open a segment. The chain runs through head and records: each record's CRC is seeded with
 * the one before it, and the head names the chain before and after. The *vote copy* is a sector of its own after the records, written when
 * term or vote changed: it preserves the vote if the rest of the last group is damaged.
 *
 * *Fillers* are empty groups. They occupy the rest of a write's last page, are written with it, and each records where the write begins: so
 * a filler after a bad group shows whether that group was torn or followed by others.
 */

import { assert, unreachable } from '../base/assert.ts';
import { asBuffer } from '../base/bytes.ts';
import { crc32Between } from '../base/crc.ts';
import { write64LE } from '../base/halves.ts';
import type { ReusedRoom } from '../base/reused-room.ts';
import type { Entry, EntryKind, HardState, LogBase, MemberId, Term } from './entry.ts';
import { readUint53, SECTOR_BYTES, wholePages, wholeSectors, writeUint53 } from './wal-format.ts';

const GROUP_MAGIC = 0x70_75_72_47;
const VOTE_MAGIC = 0x65_74_6f_56;
const GROUP_HEAD_BYTES = 88;
const CHAINED_HEAD_BYTES = 80;
const RECORD_HEAD_BYTES = 28;
const VOTE_COPY_BYTES = 48;
const FLAG_SEAL = 1;
const FLAG_VOTE_COPY = 2;
const FLAG_FILLED = 4;
/** Above the flags: sectors from the beginning of the write to this filler; 0 in every other group. */
const BACK_SHIFT = 8;

/** The fields of a group's head, apart from sizes and checksums. */
export interface GroupPlace {
  /** Key of the group's segment; see `segmentKey`. */
  readonly key: number;
  readonly segment: number;
  /** Offset in the segment: exposes a group that the disk wrote to the wrong place. */
  readonly offset: number;
  /** The oldest segment needed when the group was written: if one from there on is missing, the log is damaged. */
  readonly firstSegment: number;
  /** Groups have consecutive numbers across all segments. */
  readonly number: number;
  readonly chainBefore: number;
  /** The log's last entry before this group. */
  readonly base: LogBase;
  /** In force once this group is on disk; `commit` is at most the log's last index after it. */
  readonly hardState: HardState;
  /** The segment ends here: the next one exists and continues the log. */
  readonly seal: boolean;
  /** Term or vote changed: write them a second time. */
  readonly voteCopy: boolean;
  /** Fillers follow, up to the end of the page. */
  readonly filled: boolean;
}

/** A group head as found on disk. */
export interface GroupHead extends GroupPlace {
  /** Start of the write that contains the group: before the group itself if that is a filler. */
  readonly writeOffset: number;
  readonly chainAfter: number;
  readonly entryCount: number;
  readonly recordBytes: number;
  /** The whole group in full sectors, the vote copy included. */
  readonly sizeBytes: number;
}

/** The second copy of term and vote. */
export interface VoteCopy {
  readonly number: number;
  readonly chainBefore: number;
  readonly term: Term;
  readonly vote: MemberId;
}

/** Bytes that a group of these entries takes in a segment. */
export function groupSizeBytes(entries: readonly Entry[], voteCopy: boolean): number {
  let bytes = GROUP_HEAD_BYTES;
  for (const entry of entries) bytes += RECORD_HEAD_BYTES + entry.payload.length;
  return wholeSectors(bytes) + (voteCopy ? SECTOR_BYTES : 0);
}

/** Bytes of one write, and the values that the next group continues from. */
export interface EncodedWrite {
  readonly bytes: Buffer;
  readonly chainAfter: number;
  /** The group's own number plus one, plus one for each filler. */
  readonly nextNumber: number;
}

/** The group's bytes (whole sectors, zero-padded), with fillers up to the end of the page if `place.filled`. */
export function encodeGroup(place: GroupPlace, entries: readonly Entry[], room?: ReusedRoom): EncodedWrite {
  const sizeBytes = groupSizeBytes(entries, place.voteCopy);
  assert(sizeBytes < 0x1_0000_0000, 'a group is below 4 GiB');
  const writeBytes = place.filled ? wholePages(place.offset + sizeBytes) - place.offset : sizeBytes;
  const bytes = room?.take(writeBytes) ?? Buffer.allocUnsafe(writeBytes);
  encodeHead(bytes, 0, place);
  bytes.writeUInt32LE(entries.length, 32);

  let end = GROUP_HEAD_BYTES;
  for (const entry of entries) {
    bytes.writeUInt32LE(entry.payload.length, end + 4);
    writeUint53(bytes, entry.index, end + 8);
    writeUint53(bytes, entry.term, end + 16);
    bytes.writeUInt32LE(kindCode(entry.kind), end + 24);
    bytes.set(entry.payload, end + RECORD_HEAD_BYTES);
    end += RECORD_HEAD_BYTES + entry.payload.length;
  }
  bytes.fill(0, end);
  bytes.writeUInt32LE(end - GROUP_HEAD_BYTES, 8);

  let chain = crc32Between(bytes, 8, CHAINED_HEAD_BYTES, place.chainBefore);
  let at = GROUP_HEAD_BYTES;
  for (const entry of entries) {
    const next = at + RECORD_HEAD_BYTES + entry.payload.length;
    chain = crc32Between(bytes, at + 4, next, chain);
    bytes.writeUInt32LE(chain, at);
    at = next;
  }
  closeHead(bytes, 0, chain, place.key);
  if (place.voteCopy) encodeVoteCopy(bytes, sizeBytes - SECTOR_BYTES, place);
  const behind = { ...place, number: place.number + 1, chainBefore: chain, base: entries.at(-1) ?? place.base };
  return encodeFillers(bytes, sizeBytes, behind, place.offset);
}

/**
 * Fills `bytes` from `at` on, where they are zero, with empty groups. `place` is that of the first one but for its offset; `bytes` begin at
 * `offset` in the segment. Fillers take two sectors each where possible, shaped like a group with a vote copy, so that few are needed.
 */
export function encodeFillers(bytes: Buffer, at: number, place: GroupPlace, offset: number): EncodedWrite {
  let { number, chainBefore: chain } = place;
  for (let next = at; at < bytes.length; at = next) {
    next = Math.min(at + 2 * SECTOR_BYTES, bytes.length);
    if (number === place.number) encodeHead(bytes, at, place);
    else bytes.copyWithin(at, at - 2 * SECTOR_BYTES, at - 2 * SECTOR_BYTES + GROUP_HEAD_BYTES);
    const voteCopy = next - at > SECTOR_BYTES ? FLAG_VOTE_COPY : 0;
    bytes.writeUInt32LE(voteCopy + (at / SECTOR_BYTES) * 2 ** BACK_SHIFT, at + 12);
    writeUint53(bytes, number, at + 16);
    bytes.writeUInt32LE(chain, at + 36);
    bytes.writeUInt32LE(offset + at, at + 84);
    chain = crc32Between(bytes, at + 8, at + CHAINED_HEAD_BYTES, chain);
    closeHead(bytes, at, chain, place.key);
    number += 1;
  }
  return { bytes, chainAfter: chain, nextNumber: number };
}

/** Writes the head fields taken from `place`, for a group without records. */
function encodeHead(bytes: Buffer, at: number, place: GroupPlace): void {
  const { seal, voteCopy, filled, hardState, base } = place;
  bytes.writeUInt32LE(GROUP_MAGIC, at);
  bytes.writeUInt32LE(0, at + 8);
  const flags = (seal ? FLAG_SEAL : 0) | (voteCopy ? FLAG_VOTE_COPY : 0) | (filled ? FLAG_FILLED : 0);
  bytes.writeUInt32LE(flags, at + 12);
  writeUint53(bytes, place.number, at + 16);
  bytes.writeUInt32LE(place.segment, at + 24);
  bytes.writeUInt32LE(place.firstSegment, at + 28);
  bytes.writeUInt32LE(0, at + 32);
  bytes.writeUInt32LE(place.chainBefore, at + 36);
  writeUint53(bytes, hardState.term, at + 40);
  write64LE(bytes, hardState.vote, at + 48);
  writeUint53(bytes, hardState.commit, at + 56);
  writeUint53(bytes, base.index, at + 64);
  writeUint53(bytes, base.term, at + 72);
  bytes.writeUInt32LE(place.offset, at + 84);
}

/** Writes the two checksums of a head, after the rest of the group. */
function closeHead(bytes: Buffer, at: number, chainAfter: number, key: number): void {
  bytes.writeUInt32LE(chainAfter, at + 80);
  bytes.writeUInt32LE(crc32Between(bytes, at + 8, at + GROUP_HEAD_BYTES, key), at + 4);
}

/** The group head at `at`, if its magic and CRC are right for this segment and the group fits into the file. */
export function decodeGroupHead(file: Uint8Array, at: number, key: number): GroupHead | undefined {
  const bytes = asBuffer(file);
  if (at + SECTOR_BYTES > bytes.length || bytes.readUInt32LE(at) !== GROUP_MAGIC) return undefined;
  if (bytes.readUInt32LE(at + 4) !== crc32Between(bytes, at + 8, at + GROUP_HEAD_BYTES, key)) return undefined;
  const recordBytes = bytes.readUInt32LE(at + 8);
  const flags = bytes.readUInt32LE(at + 12);
  const voteCopy = (flags & FLAG_VOTE_COPY) !== 0;
  const sizeBytes = wholeSectors(GROUP_HEAD_BYTES + recordBytes) + (voteCopy ? SECTOR_BYTES : 0);
  if (at + sizeBytes > bytes.length) return undefined;
  const offset = bytes.readUInt32LE(at + 84);
  return {
    key,
    segment: bytes.readUInt32LE(at + 24),
    offset,
    writeOffset: offset - (flags >>> BACK_SHIFT) * SECTOR_BYTES,
    firstSegment: bytes.readUInt32LE(at + 28),
    number: readUint53(bytes, at + 16),
    chainBefore: bytes.readUInt32LE(at + 36),
    base: { index: readUint53(bytes, at + 64), term: readUint53(bytes, at + 72) },
    hardState: {
      term: readUint53(bytes, at + 40),
      vote: bytes.readBigUInt64LE(at + 48),
      commit: readUint53(bytes, at + 56),
    },
    seal: (flags & FLAG_SEAL) !== 0,
    voteCopy,
    filled: (flags & FLAG_FILLED) !== 0,
    chainAfter: bytes.readUInt32LE(at + 80),
    entryCount: bytes.readUInt32LE(at + 32),
    recordBytes,
    sizeBytes,
  };
}

/** The entries of the group at `at`; undefined if any byte of its records is damaged. Payloads are views of `file`. */
export function decodeEntries(file: Uint8Array, at: number, head: GroupHead): Entry[] | undefined {
  const bytes = asBuffer(file);
  let chain = crc32Between(bytes, at + 8, at + CHAINED_HEAD_BYTES, head.chainBefore);
  const records = bytes.subarray(at + GROUP_HEAD_BYTES, at + GROUP_HEAD_BYTES + head.recordBytes);
  const entries: Entry[] = [];
  let begin = 0;
  while (begin < records.length) {
    if (begin + RECORD_HEAD_BYTES > records.length) return undefined;
    const end = begin + RECORD_HEAD_BYTES + records.readUInt32LE(begin + 4);
    if (end > records.length) return undefined;
    chain = crc32Between(records, begin + 4, end, chain);
    if (records.readUInt32LE(begin) !== chain) return undefined;
    const kind = kindOf(records.readUInt32LE(begin + 24));
    if (kind === undefined) return undefined;
    entries.push({
      index: readUint53(records, begin + 8),
      term: readUint53(records, begin + 16),
      kind,
      payload: records.subarray(begin + RECORD_HEAD_BYTES, end),
    });
    begin = end;
  }
  return chain === head.chainAfter && entries.length === head.entryCount ? entries : undefined;
}

/** The vote copy in the sector at `at`, if its magic and CRC are right for this segment. */
export function decodeVoteCopy(file: Uint8Array, at: number, key: number): VoteCopy | undefined {
  const bytes = asBuffer(file);
  if (at + SECTOR_BYTES > bytes.length || bytes.readUInt32LE(at) !== VOTE_MAGIC) return undefined;
  if (bytes.readUInt32LE(at + 4) !== crc32Between(bytes, at + 8, at + VOTE_COPY_BYTES, key)) return undefined;
  return {
    number: readUint53(bytes, at + 8),
    chainBefore: bytes.readUInt32LE(at + 16),
    term: readUint53(bytes, at + 24),
    vote: bytes.readBigUInt64LE(at + 32),
  };
}

/** Writes the vote copy of a group into the otherwise empty sector at `at`. */
export function encodeVoteCopy(bytes: Buffer, at: number, place: GroupPlace): void {
  bytes.writeUInt32LE(VOTE_MAGIC, at);
  writeUint53(bytes, place.number, at + 8);
  bytes.writeUInt32LE(place.chainBefore, at + 16);
  writeUint53(bytes, place.hardState.term, at + 24);
  bytes.writeBigUInt64LE(place.hardState.vote, at + 32);
  bytes.writeUInt32LE(crc32Between(bytes, at + 8, at + VOTE_COPY_BYTES, place.key), at + 4);
}

function kindCode(kind: EntryKind): number {
  switch (kind) {
    case 'empty':
      return 1;
    case 'commands':
      return 2;
    case 'configuration':
      return 3;
    default:
      return unreachable(kind);
  }
}

function kindOf(code: number): EntryKind | undefined {
  return code === 1 ? 'empty' : code === 2 ? 'commands' : code === 3 ? 'configuration' : undefined;
}
