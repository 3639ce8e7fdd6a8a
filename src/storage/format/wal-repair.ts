/**
 * Plans the writes that repair the end of a log after replay. A *repair journal* makes them atomic: it is a file with
 * every byte that they write to pages of synced groups. If a power failure interrupts the repair, the next start
 * replays the journal.
 * Invariants: S1 (acknowledged writes survive power loss), S4 (the last write is repeated, because data read after a
 * failed sync may exist only in the page cache), R6 (persist before sending).
 *
 * The journal is named like a segment that no log ever reaches. A release that does not know about journals therefore
 * reports a missing segment, instead of mistaking an interrupted repair for a torn write.
 */

import { toDataView } from '../../base/binary/buffer-view.ts';
import { crc32 } from '../../base/binary/crc.ts';
import { defineLayout } from '../../base/binary/layout.ts';
import type { HardState } from '../../core/raft/entry.ts';
import { encodeVoteCopy, type GroupHeader } from './wal-group.ts';
import type { Vote } from './wal-scan.ts';
import {
  damageAt,
  PAGE_BYTES,
  pageStart,
  readUint53,
  SECTOR_BYTES,
  segmentName,
  type WalDamage,
  type WalStep,
  type WriteStep,
  writeUint53,
} from './wal-segment.ts';
import { type TailState, WalTail } from './wal-tail.ts';

/** One file operation of a repair. Steps run in order, each synced before the next begins. */
export type RepairStep = WalStep | { readonly type: 'remove'; readonly segment: number };

/** The last write with a valid group. */
export interface LastWrite {
  readonly group: GroupHeader;
  /** The segment's bytes as read. */
  readonly file: Buffer;
  /** Offset after its last valid group. */
  readonly end: number;
}

/** The end of a log as replay found it, before any repair. */
export interface ReplayedEnd {
  readonly lastWrite: LastWrite;
  /** Header of the last segment. */
  readonly header: Buffer;
  /** A vote found in a torn group, to be kept. */
  readonly vote: Vote | undefined;
  /** Offset after the last non-zero byte in the last segment. */
  readonly dirtyEnd: number;
}

/** The steps of a repair, and the log's state after them. */
interface RepairPlan {
  readonly repairs: RepairStep[];
  readonly tail: WalTail;
  readonly hardState: HardState;
}

const JOURNAL_SEGMENT = 999_999_999_999;
const JOURNAL_MAGIC = Buffer.from('leaseFIX', 'latin1');
/** Little-endian. `crc` covers the rest of the file, which holds a `writeHeader` and the bytes of each write. */
const journalHeader = defineLayout({ magic: 8, crc: 4, crcStart: 0, reserved: 4 });
const writeHeader = defineLayout({ segment: 8, offset: 8, length: 8 });

export const repairJournalName = segmentName(JOURNAL_SEGMENT);
const removeJournal: RepairStep = { type: 'remove', segment: JOURNAL_SEGMENT };

/** Takes ownership of `replayed`. The repairs save the vote of a torn group, and may open the next segment. */
export function planRepairs(replayed: TailState, end: ReplayedEnd): RepairPlan {
  const { vote, dirtyEnd } = end;
  const stored = replayed.hardState;
  const hardState = vote === undefined ? stored : { ...vote, commit: stored.commit };
  const tail = new WalTail(replayed);
  const segmentBefore = tail.segment;
  const rewrite = planRewrite(end.lastWrite);
  // Each step that `tail` plans advances it, possibly into the next segment.
  const steps = [rewrite, ...planLastPage(tail, rewrite, end.header)];
  const hasNewVote = hardState.term !== stored.term || hardState.vote !== stored.vote;
  if (hasNewVote) steps.push(...tail.plan({ hardState, entries: [] }));
  const repairs: RepairStep[] = withJournal(steps);
  // Zero the remains of a torn write, unless the segment was just sealed. Their pages hold no valid data, so they need
  // no journal.
  if (tail.segment === segmentBefore && dirtyEnd > tail.position) {
    const bytes = Buffer.alloc(dirtyEnd - tail.position);
    repairs.push({ type: 'write', segment: segmentBefore, offset: tail.position, bytes });
  }
  return { repairs: [...repairs, removeJournal], tail, hardState };
}

/** Completes the page in which the log ends. If that page has a group, `rewrite` ends with its contents. */
function planLastPage(tail: WalTail, rewrite: WriteStep, header: Buffer): WalStep[] {
  // A torn first write may have destroyed the segment's header, which `restoreHeader` recomputes only in memory.
  const hasOnlyHeader = tail.position === SECTOR_BYTES;
  if (hasOnlyHeader) return [{ type: 'write', segment: tail.segment, offset: 0, bytes: header }];
  const usedBytes = tail.position % PAGE_BYTES;
  return usedBytes > 0 ? tail.planRestOfPage(rewrite.bytes.subarray(-usedBytes)) : [];
}

/** Puts a journal before the writes. New segments come first, because its writes need their files when replayed. */
function withJournal(steps: readonly WalStep[]): WalStep[] {
  const writes = steps.filter((step) => step.type === 'write');
  return [...steps.filter((step) => step.type === 'create'), planJournal(writes), ...writes];
}

/** Decodes a journal's repairs, to apply before replay. An incomplete journal means that no repair had begun. */
export function decodeRepairJournal(file: Buffer): RepairStep[] {
  if (file.length < journalHeader.size || !file.subarray(0, JOURNAL_MAGIC.length).equals(JOURNAL_MAGIC)) {
    return [removeJournal];
  }
  if (file.readUInt32LE(journalHeader.crc) !== crc32(file.subarray(journalHeader.crcStart))) return [removeJournal];
  const repairs: RepairStep[] = [];
  for (let position = journalHeader.size; position < file.length;) {
    const segment = readUint53(file, position + writeHeader.segment);
    const offset = readUint53(file, position + writeHeader.offset);
    const dataStart = position + writeHeader.size;
    position = dataStart + readUint53(file, position + writeHeader.length);
    repairs.push({ type: 'write', segment, offset, bytes: file.subarray(dataStart, position) });
  }
  return [...repairs, removeJournal];
}

/** Reports damage if the repairs refer to a missing segment. The journal stays until that file is restored. */
export function findMissingSegment(repairs: readonly RepairStep[], names: readonly string[]): WalDamage | undefined {
  for (const { type, segment } of repairs) {
    const file = segmentName(segment);
    if (type === 'write' && !names.includes(file)) return damageAt(file, 0, 'the segment is missing');
  }
  return undefined;
}

/** Repeats the write from the start of its first page. Its vote copy may be torn, so that is encoded again. */
function planRewrite({ group, file, end }: LastWrite): WriteStep {
  const offset = pageStart(group.offset);
  const bytes = Buffer.from(file.subarray(offset, end));
  const lastSectorOffset = group.offset + group.sizeBytes - SECTOR_BYTES;
  if (group.voteCopy) encodeVoteCopy(bytes, lastSectorOffset - offset, group);
  return { type: 'write', segment: group.segment, offset, bytes };
}

function planJournal(writes: readonly WriteStep[]): WalStep {
  const parts: Buffer[] = [JOURNAL_MAGIC, Buffer.alloc(journalHeader.size - JOURNAL_MAGIC.length)];
  for (const { segment, offset, bytes } of writes) {
    const header = Buffer.alloc(writeHeader.size);
    const view = toDataView(header);
    writeUint53(view, segment, writeHeader.segment);
    writeUint53(view, offset, writeHeader.offset);
    writeUint53(view, bytes.length, writeHeader.length);
    parts.push(header, bytes);
  }
  const file = Buffer.concat(parts);
  file.writeUInt32LE(crc32(file.subarray(journalHeader.crcStart)), journalHeader.crc);
  return { type: 'create', segment: JOURNAL_SEGMENT, sizeBytes: file.length, header: file };
}
