/**
 * Replays a WAL at startup: reads the groups of its segment files in order, to rebuild the entries and the hard state
 * and to find where writing continues. The caller does all I/O. `wal-group.ts` and `wal-segment.ts` have the formats.
 * Invariants: S1 (acknowledged writes survive power loss), S2 (corrupt data is never used), S6 (wrong data directories
 * are rejected), R6 (persist before sending), R13 (no participation after data loss).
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
 *
 * Each group names the first segment that the log still needs, and older ones are then deleted. A crash may leave some
 * of these behind. Such *leftover* segments are replayed too, because only the last group tells which they are, and
 * `finish` drops their entries. A leftover may overwrite entries of a segment that is deleted already:
 *
 *     Segment   Last entry before it   Its entries
 *     1         0                      1 to 10                          deleted before the crash
 *     2         10                     8 to 20, from a new leader       leftover
 *     3         20                     21 to 30                         named as the first by the last group
 *
 * Replay begins after entry 10, meets entry 8, and lowers its base to 7 for now. `finish` then makes 20 the base. If
 * the last group named segment 2, that would be damage, because `WalTail.dropUpTo` never chooses such a segment.
 */
import { assert } from '../../base/assert.ts';
import { asBuffer } from '../../base/bytes.ts';
import { PauseCounter, runToCompletion, valueCost } from '../../base/steps.ts';
import type { Entry, HardState, Index, LogBase } from '../../core/raft/entry.ts';
import type { LoadedLog } from '../../core/raft/wal.ts';
import { decodeEntries, decodeGroupHeader, type GroupHeader } from './wal-group.ts';
import { type LastWrite, lacksFillersOnly, planRepairs, type RepairStep } from './wal-repair.ts';
import { isInUse, restoreHeader, scanTrailingData, type TrailingData } from './wal-scan.ts';
import {
  damageAt,
  decodeSegmentFormat,
  decodeSegmentHeader,
  findDataEnd,
  findSegmentMismatch,
  parseSegmentName,
  SECTOR_BYTES,
  segmentKey,
  segmentName,
  type WalDamage,
  type WalIdentity,
} from './wal-segment.ts';
import { type SegmentInfo, WalTail } from './wal-tail.ts';

/** The payloads that `copyIfSparse` copies between yields. A large payload counts as several. */
const smallCopiesPerStep = 64;

/** Requirements on the log; any mismatch is damage. */
export interface WalExpectation {
  readonly identity: WalIdentity;
  /** The log must reach at least this index: the backend's applied index, or a commit known to be synced. */
  readonly lastAtLeast?: Index;
  readonly segmentBytes: number;
}

/** A complete log, except perhaps for its torn last group. */
export interface ReplayedLog {
  readonly type: 'log';
  readonly loaded: LoadedLog;
  /** The append position, usable once `repairs` are synced. */
  readonly tail: WalTail;
  /** The last group was invalid, so its entries are not in `loaded`. Its term and vote may be. */
  readonly droppedTornGroup: boolean;
  /** Repairs to complete and sync before any other write; see `wal-repair.ts`. */
  readonly repairs: readonly RepairStep[];
  /** The preallocated next segment, if one exists and is blank. */
  readonly spare: { readonly segment: number; readonly sizeBytes: number } | undefined;
}

/** Replays files that are given in any order; see `WalReplay`. */
export function replayWal(
  files: Iterable<{ readonly name: string; readonly bytes: Uint8Array }>,
  expected: WalExpectation,
): ReplayedLog | WalDamage {
  const replay = new WalReplay(expected);
  for (const file of [...files].sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const damage = runToCompletion(replay.feed(file.name, file.bytes));
    if (damage !== undefined) return damage;
  }
  return replay.finish();
}

/**
 * Call `feed` for each segment file, and then `finish`. Each file either ends with a seal (`#sealed`), so that the next
 * continues the log, or holds the log's end (`#end`), so that all later files must be unused.
 */
export class WalReplay {
  readonly #expected: WalExpectation;
  /** Selects what to keep of an accepted entry: all of it, unless the log is read only for display. */
  readonly #retain: (entry: Entry) => Entry;

  // The log so far.
  readonly #segments: SegmentInfo[] = [];
  readonly #entries: Entry[] = [];
  /** The entry before `#entries`; undefined until the first group is read. */
  #base: LogBase | undefined;
  #lastEntry: LogBase = { index: 0, term: 0 };
  #hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  /** The oldest segment needed, as recorded in the last accepted group. Those before it are leftovers. */
  #firstNeededSegment = 0;
  /** The last segment that lowered `#base`, as segment 2 does in the example, or 0. It must be a leftover. */
  #segmentThatLoweredBase = 0;

  // What the next file or group must match.
  /** See `SegmentHeader.salt`. */
  #salt: bigint | undefined;
  /** The number of the last file that was fed, which may be a spare. */
  #lastFedSegment = 0;
  /** The last segment ended with a seal, so another must follow. */
  #sealed = false;
  /** The current segment's `segmentKey`. */
  #key = 0;
  #nextGroup = 0;
  /** The running CRC after the last accepted group. The next group must store it as `chainBefore`. */
  #chain = 0;

  // The end of the log, which `planRepairs` needs.
  /** The last accepted group with its fillers. */
  #lastWrite: LastWrite | undefined;
  /** The first sector of the last segment in use. */
  #segmentHeader: Buffer = Buffer.alloc(0);
  /** Set once the log's end is found; later segments are spares. */
  #end: (TrailingData & { readonly position: number }) | undefined;
  #spare: { segment: number; sizeBytes: number } | undefined;

  constructor(expected: WalExpectation, retain: (entry: Entry) => Entry = (entry) => entry) {
    this.#expected = expected;
    this.#retain = retain;
  }

  /**
   * Consumes the next segment file in name order, in steps. Entries may refer to `bytes`, so it must not change. Stop
   * after any damage.
   */
  *feed(name: string, bytes: Uint8Array): Generator<undefined, WalDamage | undefined> {
    const number = parseSegmentName(name);
    assert(number !== undefined && number > this.#lastFedSegment, 'segments must be fed in order');
    if (this.#lastFedSegment > 0 && number !== this.#lastFedSegment + 1) {
      return damageAt(segmentName(this.#lastFedSegment + 1), 0, `the segment is missing (${name} is there)`);
    }
    this.#lastFedSegment = number;
    const file = this.#repairSegmentHeader(asBuffer(bytes), number);
    const header = decodeSegmentHeader(file);
    if (typeof header === 'string') return damageAt(name, 0, header);
    const mismatch = findSegmentMismatch(header, this.#expected.identity, number, bytes.length, this.#salt);
    if (mismatch !== undefined) return damageAt(name, 0, mismatch);
    this.#salt = header.salt;

    const key = segmentKey(file);
    if (this.#end !== undefined) return this.#checkSpare(name, number, file, key);
    this.#sealed = false;
    this.#key = key;
    this.#segmentHeader = file.subarray(0, SECTOR_BYTES);
    const info: SegmentInfo = { number, sizeBytes: file.length, base: this.#lastEntry, lowestIndex: Infinity };
    this.#segments.push(info);
    const damage = yield* this.#replayGroups(name, info, file);
    // This is infinite for a segment without entries, so that nothing is copied.
    const entriesBeforeSegment = info.lowestIndex - (this.#base?.index ?? 0) - 1;
    yield* copyIfSparse(this.#entries, entriesBeforeSegment, file);
    return damage;
  }

  /** Call after the last file. */
  finish(): ReplayedLog | WalDamage {
    const { identity, lastAtLeast, segmentBytes } = this.#expected;
    const [current, lastWrite] = [this.#segments.at(-1), this.#lastWrite];
    if (current === undefined || this.#base === undefined || this.#salt === undefined || lastWrite === undefined) {
      return damageAt(segmentName(1), 0, 'the log has no segment');
    }
    // 1. Check that no segment is missing at either end, and drop the entries of leftover segments.
    const oldest = this.#segments[0] ?? current;
    if (this.#sealed || this.#end === undefined) {
      return damageAt(segmentName(current.number + 1), 0, 'the segment is missing (the one before it is sealed)');
    }
    if (oldest.number > this.#firstNeededSegment) {
      return damageAt(segmentName(this.#firstNeededSegment), 0, 'the segment is missing (the log begins with it)');
    }
    const start = this.#segments.find((info) => info.number === this.#firstNeededSegment);
    if (start === undefined || this.#segmentThatLoweredBase >= start.number) {
      return damageAt(segmentName(this.#segmentThatLoweredBase), 0, 'entries overwrite what came before the log');
    }
    if (start !== oldest) {
      // `#base` has only fallen since the oldest segment, so this count is not negative.
      this.#entries.splice(0, start.base.index - this.#base.index);
      this.#base = start.base;
    }
    // 2. Check that the log is as long as it is known to have been.
    const { position, dirtyEnd, vote } = this.#end;
    const file = segmentName(current.number);
    if (lastAtLeast !== undefined && this.#lastEntry.index < lastAtLeast) {
      return damageAt(
        file,
        position,
        `the log ends at index ${this.#lastEntry.index}, yet it once reached ${lastAtLeast}`,
      );
    }
    // 3. Plan how writing continues. `vote` is that of a torn group, and `dirtyEnd` the end of that group's remains.
    const tail = new WalTail({
      identity,
      salt: this.#salt,
      segmentBytes,
      segments: this.#segments,
      key: this.#key,
      position,
      nextGroup: this.#nextGroup,
      chain: this.#chain,
      last: this.#lastEntry,
      hardState: this.#hardState,
      firstSegment: this.#firstNeededSegment,
    });
    // The member gets the torn group's vote. The repair compares it with the one in the valid groups, and saves it.
    const recoveredHardState = vote === undefined ? this.#hardState : { ...vote, commit: this.#hardState.commit };
    const end = { lastWrite, header: this.#segmentHeader, hardState: this.#hardState, vote, dirtyEnd };
    return {
      type: 'log',
      loaded: { hardState: recoveredHardState, base: this.#base, entries: this.#entries },
      tail,
      // Bytes after the end are the remains of a torn write. If only its fillers were torn, its group was accepted.
      droppedTornGroup: dirtyEnd > position && !lacksFillersOnly(lastWrite, current.number, position),
      repairs: planRepairs(tail, end),
      spare: this.#spare?.segment === tail.segment + 1 ? this.#spare : undefined,
    };
  }

  /**
   * A segment's first write shares a page with the header, so tearing it may damage both. If that is what
   * happened, this returns the file with a recomputed header. The previous segment's seal proves that it is ours.
   */
  #repairSegmentHeader(file: Buffer, number: number): Buffer {
    if (!this.#sealed || this.#salt === undefined || decodeSegmentFormat(file) !== undefined) return file;
    const header = { ...this.#expected.identity, salt: this.#salt, number, sizeBytes: file.length };
    return restoreHeader(file, header, this.#nextGroup, this.#chain);
  }

  /** Accepts the segment's groups up to its seal or the end of the log. */
  *#replayGroups(name: string, info: SegmentInfo, file: Buffer): Generator<undefined, WalDamage | undefined> {
    for (let position = SECTOR_BYTES; ;) {
      yield;
      const header = decodeGroupHeader(file, position, this.#key);
      if (header === undefined) return this.#endLogAt(name, file, position, undefined);
      if (this.#base === undefined) this.#setLogStart(header, info);
      const followsLastGroup =
        header.segment === info.number &&
        header.offset === position &&
        header.number === this.#nextGroup &&
        header.chainBefore === this.#chain &&
        header.base.index === this.#lastEntry.index &&
        header.base.term === this.#lastEntry.term;
      if (!followsLastGroup) {
        return damageAt(name, position, `group ${header.number} does not follow group ${this.#nextGroup - 1}`);
      }
      const entries = decodeEntries(file, position, header);
      if (entries === undefined) return this.#endLogAt(name, file, position, header);
      const problem = this.#accept(header, entries, info);
      if (problem !== undefined) return damageAt(name, position, problem);
      position += header.sizeBytes;
      // A filler extends the last write. Any other group begins a new one.
      const isFiller = header.writeOffset < header.offset;
      this.#lastWrite =
        isFiller && this.#lastWrite !== undefined
          ? { ...this.#lastWrite, end: position }
          : { group: header, file, end: position };
      if (!header.seal) continue;
      // Bytes after a seal are ignored. They cannot hide a group, because the next segment continues the seal's chain.
      this.#sealed = true;
      return undefined;
    }
  }

  /** Takes the start of the log from the oldest segment's first group. */
  #setLogStart(header: GroupHeader, info: SegmentInfo): void {
    this.#base = header.base;
    this.#lastEntry = header.base;
    this.#nextGroup = header.number;
    this.#chain = header.chainBefore;
    info.base = header.base;
  }

  /** Adds a valid group to the log, or describes why it does not fit. As in Raft, its entries may replace others. */
  #accept(header: GroupHeader, entries: readonly Entry[], info: SegmentInfo): string | undefined {
    assert(this.#base !== undefined, 'the base of the log must be known');
    const first = entries[0];
    if (first !== undefined) {
      if (first.index > this.#lastEntry.index + 1) {
        return `group ${header.number} begins at index ${first.index}, the log ends at ${this.#lastEntry.index}`;
      }
      // The group replaces entries from before the oldest file, as in the example. `finish` checks that it is leftover.
      if (first.index <= this.#base.index) {
        // The term is unknown, and never used: `finish` replaces this base or reports damage.
        this.#base = { index: first.index - 1, term: Number.NaN };
        this.#segmentThatLoweredBase = info.number;
      }
      this.#entries.length = first.index - this.#base.index - 1;
      for (const entry of entries) {
        if (entry.index !== this.#base.index + 1 + this.#entries.length) return `group ${header.number} has a gap`;
        this.#entries.push(this.#retain(entry));
        this.#lastEntry = { index: entry.index, term: entry.term };
      }
      info.lowestIndex = Math.min(info.lowestIndex, first.index);
    }
    if (header.hardState.commit > this.#lastEntry.index) {
      return `commit ${header.hardState.commit} was synced, yet the log ends at index ${this.#lastEntry.index}`;
    }
    this.#hardState = header.hardState;
    this.#chain = header.chainAfter;
    this.#nextGroup = header.number + 1;
    this.#firstNeededSegment = header.firstSegment;
    return undefined;
  }

  /**
   * Handles the lack of a valid group at `position`: the log ends here unless a later write follows. `badGroup` is the
   * group's header, if that is valid.
   */
  #endLogAt(name: string, file: Buffer, position: number, badGroup: GroupHeader | undefined): WalDamage | undefined {
    // The first group cannot be torn: a log is created with it, and is trimmed only to begin at a synced group.
    const isFirstHeaderBad = this.#base === undefined;
    const areFirstRecordsBad = badGroup !== undefined && this.#lastWrite === undefined;
    if (isFirstHeaderBad || areFirstRecordsBad) {
      return damageAt(name, position, 'the first group of the log is damaged');
    }
    const last = this.#lastWrite?.group;
    const lastWriteOffset = last?.segment === this.#lastFedSegment ? last.offset : undefined;
    const logEnd = { position, key: this.#key, nextGroup: this.#nextGroup, chain: this.#chain };
    const trailing = scanTrailingData(file, { ...logEnd, badGroup, lastWriteOffset });
    if (trailing.laterGroup !== undefined) {
      const later = `bytes of group ${trailing.laterGroup} come after it`;
      return damageAt(name, position, `group ${this.#nextGroup} is damaged, yet ${later}`);
    }
    this.#end = { position, ...trailing };
    return undefined;
  }

  /** A segment after the log's end must be unused: a segment is opened only after the previous seal is synced. */
  #checkSpare(name: string, number: number, file: Buffer, key: number): WalDamage | undefined {
    const current = this.#segments.at(-1)?.number ?? 0;
    const isBlank = findDataEnd(file, SECTOR_BYTES) === SECTOR_BYTES;
    if (!isBlank && isInUse(file, key)) {
      return damageAt(segmentName(current), this.#end?.position ?? 0, `the log ends here, yet ${name} is in use`);
    }
    // A file with stray bytes, but no part of a group, is not used as the spare. A new spare replaces it.
    if (isBlank && number === current + 1) this.#spare = { segment: number, sizeBytes: file.length };
    return undefined;
  }
}

/**
 * The payloads of replayed entries are views of `file`, so a few small entries would keep a whole segment in memory. If
 * those from `entries[from]` onward fill less than half of the file, this replaces them with copies.
 */
export function* copyIfSparse(entries: Entry[], from: number, file: Uint8Array): Generator<undefined, void> {
  const segmentEntries = entries.slice(from);
  if (2 * segmentEntries.reduce((sum, { payload }) => sum + payload.length, 0) >= file.length) return;
  const pauses = new PauseCounter(smallCopiesPerStep);
  for (const [i, entry] of segmentEntries.entries()) {
    if (pauses.due(valueCost(entry.payload.length))) yield;
    if (entry.payload.buffer === file.buffer) entries[from + i] = { ...entry, payload: Buffer.from(entry.payload) };
  }
}
