/**
 * Reads the groups of consecutive segments, checks that each continues the one before it, and finds the end of the log.
 * Invariants: S1 (acknowledged writes survive power loss), S2 (corrupt data is never used), R6 (persist before
 * sending), R13 (no participation after data loss).
 *
 * A crash may leave part of a write, which is then *torn*. Nothing in it was acknowledged, so it can be dropped, but
 * dropping any other group would lose acknowledged data. A group is written to its own pages, and only after the
 * previous one is synced, so only the last can be torn. An invalid last group is therefore dropped, and an invalid
 * group before a valid one or a used segment is damage, as is any inconsistency.
 *
 * A flipped bit in the last group looks like a torn write, although that group may have been acknowledged. So that this
 * cannot lose a vote, the term and vote of a dropped group, which are stored twice, are kept if either copy is valid.
 * Its commit index may cover dropped entries, and is not kept. The entries come again from the leader. If the leader
 * lacks them, an acknowledged write may be lost. Only a scrub of the running member can find such damage in time.
 */
import type { Entry, HardState } from '../../core/raft/entry.ts';
import { ReplayedEntries } from './wal-entries.ts';
import { decodeEntries, decodeGroupHeader, type GroupHeader } from './wal-group.ts';
import type { LastWrite } from './wal-repair.ts';
import { scanTrailingData, type Vote } from './wal-scan.ts';
import { damageAt, roundUpToPage, SECTOR_BYTES, segmentKey, segmentName, type WalDamage } from './wal-segment.ts';
import type { SegmentInfo } from './wal-tail.ts';

/** The end of the log, in the last segment that is in use. */
export interface LogEnd {
  readonly type: 'end';
  readonly segment: number;
  /** The first sector of that segment. */
  readonly header: Buffer;
  /** The offset after the last valid group. */
  readonly position: number;
  readonly lastWrite: LastWrite;
  /** What a crash has left incomplete: nothing, only the fillers after the last valid group, or a further group. */
  readonly torn: 'nothing' | 'fillers' | 'group';
  /** The offset after the remains of a torn write, or else `position`. */
  readonly dirtyEnd: number;
  /** The term and vote of a torn group, if a copy of them is valid. */
  readonly vote: Vote | undefined;
}

/** After a seal, the next segment continues the log. */
type SegmentOutcome = { readonly type: 'sealed' } | LogEnd | WalDamage;

export function firstGroupDamage(segment: number): WalDamage {
  return damageAt(segmentName(segment), SECTOR_BYTES, 'the first group of the log is damaged');
}

export class GroupChain {
  readonly entries: ReplayedEntries;
  readonly segments: SegmentInfo[] = [];
  /** What the next group must have as its `number`, and as `chainBefore`: the running CRC of those before it. */
  readonly next: { nextGroup: number; chain: number };
  /** As of the last accepted group. */
  hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  /** The oldest segment that the log needs, as of the last accepted group. */
  firstSegment = 0;
  /** The last accepted group with its fillers. */
  #lastWrite: LastWrite | undefined;

  /** Nothing precedes the `first` group of the oldest segment, so it says where the chain begins. */
  constructor(first: GroupHeader, retain: (entry: Entry) => Entry) {
    this.entries = new ReplayedEntries(first.base, retain);
    this.next = { nextGroup: first.number, chain: first.chainBefore };
  }

  /** Accepts the segment's groups up to its seal or the end of the log. */
  *readSegment(number: number, file: Buffer): Generator<undefined, SegmentOutcome> {
    const info: SegmentInfo = { number, sizeBytes: file.length, base: this.entries.last, lowestIndex: Infinity };
    this.segments.push(info);
    const outcome = yield* this.#readGroups(info, file);
    const hasEntries = Number.isFinite(info.lowestIndex);
    if (hasEntries) yield* this.entries.release(file, info.lowestIndex);
    return outcome;
  }

  *#readGroups(info: SegmentInfo, file: Buffer): Generator<undefined, SegmentOutcome> {
    const name = segmentName(info.number);
    const key = segmentKey(file);
    for (let position = SECTOR_BYTES; ;) {
      yield;
      const header = decodeGroupHeader(file, position, key);
      if (header === undefined) return this.#endAt(info.number, file, position, undefined);
      if (header.segment !== info.number || header.offset !== position || !this.#isNext(header)) {
        return damageAt(name, position, `group ${header.number} does not follow group ${this.next.nextGroup - 1}`);
      }
      const entries = decodeEntries(file, position, header);
      if (entries === undefined) return this.#endAt(info.number, file, position, header);
      const problem = this.entries.append(header, entries) ?? this.#checkCommit(header);
      if (problem !== undefined) return damageAt(name, position, problem);
      if (entries[0] !== undefined) info.lowestIndex = Math.min(info.lowestIndex, entries[0].index);
      this.#accept(header, file);
      // Bytes after a seal are ignored. They cannot hide a group, because the next segment continues the seal's chain.
      if (header.seal) return { type: 'sealed' };
      position += header.sizeBytes;
    }
  }

  #isNext({ number, chainBefore, base }: GroupHeader): boolean {
    const { nextGroup, chain } = this.next;
    const { last } = this.entries;
    return number === nextGroup && chainBefore === chain && base.index === last.index && base.term === last.term;
  }

  #checkCommit({ hardState: { commit } }: GroupHeader): string | undefined {
    const { index } = this.entries.last;
    return commit > index ? `commit ${commit} was synced, yet the log ends at index ${index}` : undefined;
  }

  #accept(header: GroupHeader, file: Buffer): void {
    this.hardState = header.hardState;
    this.firstSegment = header.firstSegment;
    this.next.nextGroup = header.number + 1;
    this.next.chain = header.chainAfter;
    // A filler extends the last write. Any other group begins a new one.
    const isFiller = header.writeOffset < header.offset;
    const end = header.offset + header.sizeBytes;
    this.#lastWrite =
      isFiller && this.#lastWrite !== undefined ? { ...this.#lastWrite, end } : { group: header, file, end };
  }

  /**
   * There is no valid group at `position`, so the log ends there unless a later write follows. `badGroup` is the
   * group's header, if only its records are invalid.
   */
  #endAt(segment: number, file: Buffer, position: number, badGroup: GroupHeader | undefined): LogEnd | WalDamage {
    const lastWrite = this.#lastWrite;
    // The first group cannot be torn: a log is created with it, and is trimmed only to begin at a synced group.
    if (lastWrite === undefined) return firstGroupDamage(segment);
    const lastWriteOffset = lastWrite.group.segment === segment ? lastWrite.group.offset : undefined;
    const trailing = scanTrailingData(file, {
      ...this.next,
      key: segmentKey(file),
      position,
      badGroup,
      lastWriteOffset,
    });
    if (trailing.laterGroup !== undefined) {
      const later = `bytes of group ${trailing.laterGroup} come after it`;
      return damageAt(segmentName(segment), position, `group ${this.next.nextGroup} is damaged, yet ${later}`);
    }
    const { dirtyEnd, vote } = trailing;
    let torn: LogEnd['torn'] = 'nothing';
    if (dirtyEnd > position) torn = lacksFillersOnly(lastWrite, segment, position) ? 'fillers' : 'group';
    return { type: 'end', segment, header: file.subarray(0, SECTOR_BYTES), position, lastWrite, torn, dirtyEnd, vote };
  }
}

/** Whether a log that ends at `position` has the last write's group, but lacks some of the padding after it. */
function lacksFillersOnly({ group }: LastWrite, segment: number, position: number): boolean {
  return group.filled && group.segment === segment && position < roundUpToPage(group.offset + group.sizeBytes);
}
