/**
 * The append position of a log. It tracks the segments, group numbers and CRC chain, and plans the file operations for
 * each write, which `FsWal` or `MemoryWal` executes.
 * Invariants: S1 (a segment is sealed only after its successor is durable, and deleted only after a synced group
 * records that it is no longer needed), R6 (persist before sending).
 *
 * The log is a sequence of fixed-size files, the *segments*, which hold one group per write (`wal-group.ts`). A power
 * failure may damage the whole 4 KiB page that is being written, so a write never shares a page with an earlier one:
 *
 *     | header, write 1 | write 2 | write 3, of two pages | zeros … | the last page, kept for the seal |
 *                                                         ^ position
 *
 * When a group does not fit, a *rollover* moves on to the next segment in three steps, each synced before the next:
 * 1. Create the next segment. It has usually been preallocated, as the *spare*.
 * 2. End the current segment with an empty group, its *seal*. From then on, a missing successor is damage.
 * 3. Write the group to the new segment.
 *
 * To trim the log, `dropUpTo` determines the oldest segment still needed, and the next group records its number. Once
 * that group is synced, older files may be deleted, oldest first. Replay can therefore tell a trimmed log from one
 * that lost its first file.
 */
import { assert } from '../../base/assert.ts';
import { ScratchBuffer } from '../../base/binary/scratch-buffer.ts';
import type { Entry, HardState, Index, LogBase, WriteGroup } from '../../core/raft/entry.ts';
import { encodeFillers, encodeGroup, type GroupFields, groupSizeBytes } from './wal-group.ts';
import {
  type CreateStep,
  encodeSegmentHeader,
  PAGE_BYTES,
  pageStart,
  roundUpToPage,
  SECTOR_BYTES,
  segmentKey,
  type WalIdentity,
  type WalStep,
} from './wal-segment.ts';

/** A larger write allocates its own buffer. */
const reusedBytesMax = 4 * 1024 * 1024;

/** A seal never has a vote copy, because it does not change the hard state. */
type GroupKind = 'plain' | 'withVoteCopy' | 'seal';

export interface SegmentInfo {
  readonly number: number;
  readonly sizeBytes: number;
  /** The log's last entry when the segment was opened. Replay takes it as the log's base if the log begins here. */
  base: LogBase;
  /** Lowest index of its entries; `Infinity` if it holds none. */
  lowestIndex: Index;
}

/** The state of a `WalTail`, created by `freshTail` or by replay. */
export interface TailState {
  readonly identity: WalIdentity;
  /** A random number in each segment's header, which tells this log from others with the same identity. */
  readonly salt: bigint;
  /** Size of new segments, unless a group needs more. */
  readonly segmentBytes: number;
  /** Segments in use, ascending; the last one is written to. */
  readonly segments: SegmentInfo[];
  /** The last segment's `segmentKey`. It seeds the CRCs of group headers, so that they are valid only in that file. */
  key: number;
  /** Offset of the next group: after the header or at the start of a page, unless the last write was cut short. */
  position: number;
  nextGroup: number;
  /** The running CRC after the last group, from which the next group's CRCs continue. */
  chain: number;
  /** The index and term of the log's last entry. */
  last: LogBase;
  hardState: HardState;
  /** The oldest segment needed, to be recorded in the next group. */
  firstSegment: number;
}

/** The state of a log that does not exist yet; its first `plan` creates segment 1. */
export function freshTail(identity: WalIdentity, salt: bigint, base: LogBase, segmentBytes: number): TailState {
  return {
    identity,
    salt,
    segmentBytes,
    segments: [],
    key: 0,
    position: 0,
    nextGroup: 1,
    chain: 0,
    last: base,
    hardState: { term: 0, vote: 0n, commit: base.index },
    firstSegment: 1,
  };
}

/** Plans writes, and advances as if each had succeeded. After a failure, neither it nor the log may be used (S4). */
export class WalTail {
  readonly #state: TailState;
  /** The oldest segment needed, as recorded in the last planned group. `takeDroppable` keeps it and all later ones. */
  #recordedFirstSegment: number;
  readonly #buffer = new ScratchBuffer(reusedBytesMax);

  /** Takes ownership of `state`. */
  constructor(state: TailState) {
    this.#state = state;
    this.#recordedFirstSegment = state.firstSegment;
  }

  /** Bytes left in the current segment before its last whole page. The format allows a file to end within a page. */
  get freeBytes(): number {
    const state = this.#state;
    const current = state.segments.at(-1);
    if (current === undefined) return 0;
    return Math.max(0, pageStart(current.sizeBytes) - PAGE_BYTES - state.position);
  }

  /** Offset of the next group in the current segment. */
  get position(): number {
    return this.#state.position;
  }

  /** The current segment; 0 before the first plan. */
  get segment(): number {
    return this.#state.segments.at(-1)?.number ?? 0;
  }

  /** The step that creates the spare for the next rollover. An oversized group needs a larger segment instead. */
  get spare(): CreateStep {
    return this.#planCreate(this.segment + 1, this.#state.segmentBytes);
  }

  /** The total size of the segments in use. */
  get sizeBytes(): number {
    return this.#state.segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }

  /** Segments in use, ascending. */
  get segments(): readonly Readonly<SegmentInfo>[] {
    return this.#state.segments;
  }

  /**
   * Returns the steps that write the group. Its entries replace the log from `entries[0].index` onward. The steps'
   * buffers are valid until the next call.
   */
  plan(group: WriteGroup): WalStep[] {
    const state = this.#state;
    const hardState = group.hardState ?? state.hardState;
    // A changed term or vote is stored twice, so that it survives damage to the group.
    const voteCopy = hardState.term !== state.hardState.term || hardState.vote !== state.hardState.vote;
    const last = this.#checkEntries(group);
    assert(hardState.commit <= last.index, 'S1: the saved commit index must be within the saved log');

    const sizeBytes = groupSizeBytes(group.entries, voteCopy);
    const steps = sizeBytes > this.freeBytes ? this.#rollOver(sizeBytes) : [];
    assert(state.position === SECTOR_BYTES || state.position % PAGE_BYTES === 0, 'S1: writes must not share a page');
    steps.push(this.#append(group.entries, hardState, voteCopy ? 'withVoteCopy' : 'plain'));

    const segment = state.segments.at(-1);
    assert(segment !== undefined, 'a group must be in a segment');
    const first = group.entries[0];
    if (first !== undefined) segment.lowestIndex = Math.min(segment.lowestIndex, first.index);
    state.last = last;
    state.hardState = hardState;
    return steps;
  }

  /**
   * The next write must begin at a page boundary, but a crash or an older release may have left the log's end inside a
   * page. This pads that page with fillers, or rolls over if no space for a seal would remain after it. `page` is the
   * page's contents before `position`, and is written again. That endangers synced data, so the caller first saves
   * the write in a journal (`wal-repair.ts`).
   */
  planRestOfPage(page: Buffer): WalStep[] {
    const state = this.#state;
    const current = state.segments.at(-1);
    assert(current !== undefined && page.length === state.position % PAGE_BYTES, 'the page must end at `position`');
    const offset = pageStart(state.position);
    // Normal writes leave a page for the seal, but the seal itself takes only a sector.
    const fitsSealAfterPage = offset + PAGE_BYTES + SECTOR_BYTES <= current.sizeBytes;
    if (!fitsSealAfterPage) return this.#rollOver(0);
    const bytes = Buffer.concat([page], PAGE_BYTES);
    const fields = this.#groupFields(state.hardState, 'plain');
    const { chainAfter, nextNumber } = encodeFillers(bytes, page.length, fields, offset);
    this.#advancePastWrite(offset + PAGE_BYTES, nextNumber, chainAfter);
    return [{ type: 'write', segment: current.number, offset, bytes }];
  }

  /** Marks entries up to `index` as unneeded; the next group records the oldest segment still needed. Idempotent. */
  dropUpTo(index: Index): void {
    const state = this.#state;
    // Find the newest segment at which the log can begin. `lowestIndex` covers that segment and all later ones.
    let lowestIndex: Index = Number.POSITIVE_INFINITY;
    for (const info of state.segments.toReversed()) {
      lowestIndex = Math.min(lowestIndex, info.lowestIndex);
      const needsEarlierEntries = info.base.index > index;
      // Suppose that the segment was opened after entry 10 of term 2, and a new leader has since replaced the entries
      // from 8 on. A log that began here would still name term 2 for its base, entry 10.
      const isBaseOverwritten = lowestIndex <= info.base.index;
      if (needsEarlierEntries || isBaseOverwritten) continue;
      state.firstSegment = Math.max(state.firstSegment, info.number);
      return;
    }
  }

  /**
   * Call when the last plan is on disk: forgets and returns the segments that may be deleted, oldest first. Sync the
   * directory after each deletion, so that no gap can remain.
   */
  takeDroppable(): number[] {
    const { segments } = this.#state;
    const count = segments.findIndex(({ number }) => number >= this.#recordedFirstSegment);
    return segments.splice(0, count).map(({ number }) => number);
  }

  /** Asserts that the entries continue the log, and returns its new last entry. */
  #checkEntries(group: WriteGroup): LogBase {
    const state = this.#state;
    let last = state.last;
    const first = group.entries[0];
    if (first === undefined) return last;
    const base = state.segments[0]?.base ?? state.last;
    assert(
      first.index > base.index && first.index <= last.index + 1,
      'R5: entries must overwrite or directly follow the log',
    );
    let index = first.index;
    for (const entry of group.entries) {
      assert(entry.index === index, 'R5: the entries of a group must be consecutive');
      index += 1;
      last = entry;
    }
    return { index: last.index, term: last.term };
  }

  /** Moves on to a new segment with space for a group of `groupBytes`. */
  #rollOver(groupBytes: number): WalStep[] {
    const state = this.#state;
    const number = this.segment + 1;
    // The segment's header and the group, and one more page for the seal.
    const needed = roundUpToPage(SECTOR_BYTES + groupBytes) + PAGE_BYTES;
    const createStep = this.#planCreate(number, Math.max(needed, state.segmentBytes));
    const steps: WalStep[] = [createStep];
    // Seal the current segment. A new log has none.
    if (number > 1) steps.push(this.#append([], state.hardState, 'seal'));
    const { sizeBytes, header } = createStep;
    state.segments.push({ number, sizeBytes, base: state.last, lowestIndex: Number.POSITIVE_INFINITY });
    state.key = segmentKey(header);
    state.position = SECTOR_BYTES;
    return steps;
  }

  #append(entries: readonly Entry[], hardState: HardState, kind: GroupKind): WalStep {
    const offset = this.#state.position;
    const fields = this.#groupFields(hardState, kind);
    // A seal is planned together with the next group, so it cannot use the shared buffer.
    const { bytes, nextNumber, chainAfter } = encodeGroup(fields, entries, fields.seal ? undefined : this.#buffer);
    this.#advancePastWrite(offset + bytes.length, nextNumber, chainAfter);
    return { type: 'write', segment: this.segment, offset, bytes };
  }

  #groupFields(hardState: HardState, kind: GroupKind): GroupFields {
    const state = this.#state;
    const seal = kind === 'seal';
    return {
      key: state.key,
      segment: this.segment,
      offset: state.position,
      firstSegment: state.firstSegment,
      number: state.nextGroup,
      chainBefore: state.chain,
      base: state.last,
      hardState,
      seal,
      voteCopy: kind === 'withVoteCopy',
      // Bytes after a seal are ignored, so a seal needs no padding.
      filled: !seal,
    };
  }

  /** The write has recorded `firstSegment`, so older segments may be deleted once it is on disk. */
  #advancePastWrite(position: number, nextGroup: number, chain: number): void {
    const state = this.#state;
    state.position = position;
    state.nextGroup = nextGroup;
    state.chain = chain;
    this.#recordedFirstSegment = state.firstSegment;
  }

  #planCreate(segment: number, bytesMin: number): CreateStep {
    // The first page holds the header and a group, the last one the seal.
    const sizeBytes = Math.max(roundUpToPage(bytesMin), 2 * PAGE_BYTES);
    return { type: 'create', segment, sizeBytes, header: this.encodeHeader(segment, sizeBytes) };
  }

  /** The first sector of a segment of this log. */
  encodeHeader(number: number, sizeBytes: number): Buffer {
    return encodeSegmentHeader({ ...this.#state.identity, salt: this.#state.salt, number, sizeBytes });
  }
}
