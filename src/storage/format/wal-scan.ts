/**
 * Examines the bytes after a segment's last valid group. They are zeros, the remains of one torn write, or proof that
 * later groups were written.
 * Invariants: R13 (an invalid group before a valid one is damage), R6 (either valid copy preserves a vote).
 *
 * Any sectors of a torn write may survive, so the only valid sectors after a torn group are its own fillers and vote
 * copy. A filler identifies its write by the page in which it begins, and no two writes begin in the same page.
 */
import type { HardState } from '../../core/raft/entry.ts';
import { decodeGroupHeader, decodeVoteCopy, type GroupHeader } from './wal-group.ts';
import {
  encodeSegmentHeader,
  findDataEnd,
  PAGE_BYTES,
  pageStart,
  SECTOR_BYTES,
  type SegmentHeader,
  segmentKey,
} from './wal-segment.ts';

export type Vote = Pick<HardState, 'term' | 'vote'>;

/** The bytes found after a log's end. */
export interface TrailingData {
  /** Offset after the last non-zero byte; the log's end if there is none. */
  readonly dirtyEnd: number;
  /** Term and vote of the torn group, if a copy of them is valid. */
  readonly vote: Vote | undefined;
  /** Number of a group written after the invalid group at the log's end was synced; undefined in a healthy log. */
  readonly laterGroup: number | undefined;
}

/** The end of the log, and the expected values of the next group. */
export interface EndOfLog {
  readonly position: number;
  /** The segment's `segmentKey`. */
  readonly key: number;
  readonly nextGroup: number;
  /** The running CRC after the last valid group. The next group stores it as `chainBefore`. */
  readonly chain: number;
  /** The header at `position`, if it is valid and only its records are bad. */
  readonly badGroup?: GroupHeader | undefined;
  /** Start of the last write with a valid group, if it is in this segment. */
  readonly lastWriteOffset?: number | undefined;
}

export function scanTrailingData(file: Buffer, end: EndOfLog): TrailingData {
  const dirtyEnd = findDataEnd(file, end.position);
  let vote: Vote | undefined = end.badGroup?.voteCopy === true ? end.badGroup.hardState : undefined;
  const tornPage = pageStart(end.position);
  const lastPage = end.lastWriteOffset === undefined ? undefined : pageStart(end.lastWriteOffset);
  for (let offset = end.position + SECTOR_BYTES; offset < dirtyEnd; offset += SECTOR_BYTES) {
    const later = decodeGroupHeader(file, offset, end.key);
    if (later !== undefined) {
      // The page in which a filler's write begins. Undefined for any other group.
      const page = later.offset === offset && later.writeOffset < offset ? pageStart(later.writeOffset) : undefined;
      if (page === undefined || (page !== tornPage && page !== lastPage)) {
        return { dirtyEnd, vote, laterGroup: later.number };
      }
      if (page === tornPage) vote = later.hardState;
      offset += later.sizeBytes - SECTOR_BYTES;
      continue;
    }
    const copy = decodeVoteCopy(file, offset, end.key);
    // A lower number belongs to a torn group whose vote is saved already: a crash came before the repair that zeroes
    // its bytes.
    if (copy === undefined || copy.number < end.nextGroup) continue;
    if (copy.number !== end.nextGroup || copy.chainBefore !== end.chain) {
      return { dirtyEnd, vote, laterGroup: copy.number };
    }
    vote = { term: copy.term, vote: copy.vote };
  }
  return { dirtyEnd, vote, laterGroup: undefined };
}

/**
 * Whether the segment holds any part of a group: a nonzero byte in the sector of its first group, or a later header or
 * vote copy.
 */
export function isInUse(file: Buffer, key: number): boolean {
  if (findDataEnd(file.subarray(0, 2 * SECTOR_BYTES), SECTOR_BYTES) > SECTOR_BYTES) return true;
  const dirtyEnd = findDataEnd(file, SECTOR_BYTES);
  for (let offset = 2 * SECTOR_BYTES; offset < dirtyEnd; offset += SECTOR_BYTES) {
    if (decodeGroupHeader(file, offset, key) !== undefined || decodeVoteCopy(file, offset, key) !== undefined) {
      return true;
    }
  }
  return false;
}

/**
 * Restores the segment's header if only its first write was torn: the two share a page, so a power failure may damage
 * both. Returns the file unchanged if anything was written later. The previous segment must be sealed, which proves
 * that this one belongs to the log.
 */
export function restoreHeader(file: Buffer, header: SegmentHeader, nextGroup: number, chain: number): Buffer {
  if (file.length < 2 * PAGE_BYTES || file.length % SECTOR_BYTES !== 0) return file;
  const sector = encodeSegmentHeader(header);
  const trailing = scanTrailingData(file, { position: SECTOR_BYTES, key: segmentKey(sector), nextGroup, chain });
  return trailing.laterGroup === undefined ? Buffer.concat([sector, file.subarray(SECTOR_BYTES)]) : file;
}
