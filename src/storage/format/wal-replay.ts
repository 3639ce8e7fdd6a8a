/**
 * Replays a WAL at startup, to rebuild the entries and the hard state and to find where writing continues. This file
 * checks the segment files as a whole, and `wal-chain.ts` reads their groups. The caller does all I/O. The oldest
 * files may be *leftovers*: segments that the log no longer needs, but that a crash has kept from being deleted.
 * Invariants: S1 (acknowledged writes survive power loss), S2 (corrupt data is never used), S6 (wrong data directories
 * are rejected), R6 (persist before sending), R13 (no participation after data loss).
 */

import { assert } from '../../base/assert.ts';
import { asBuffer } from '../../base/bytes.ts';
import { runToCompletion } from '../../base/steps.ts';
import type { Entry, Index, LogBase } from '../../core/raft/entry.ts';
import type { LoadedLog } from '../../core/raft/wal.ts';
import { firstGroupDamage, GroupChain, type LogEnd } from './wal-chain.ts';
import { decodeGroupHeader } from './wal-group.ts';
import { planRepairs, type RepairStep } from './wal-repair.ts';
import { isInUse, restoreHeader } from './wal-scan.ts';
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
import type { TailState, WalTail } from './wal-tail.ts';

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

/** `salt` is the log's random ID, which the header of each segment must repeat. */
type Phase =
  | { readonly type: 'start' }
  /** The last segment ended with a seal, so the next one continues the log. */
  | { readonly type: 'sealed'; readonly groups: GroupChain; readonly salt: bigint }
  /** The log's end has been found, so all later segments must be unused. */
  | { readonly type: 'ended'; readonly groups: GroupChain; readonly salt: bigint; readonly end: LogEnd };

/** Call `feed` for each segment file, and then `finish`. */
export class WalReplay {
  readonly #expected: WalExpectation;
  /** Selects what to keep of an accepted entry: all of it, unless the log is read only for display. */
  readonly #retain: (entry: Entry) => Entry;
  #phase: Phase = { type: 'start' };
  /** The number of the last file that was fed, or 0. */
  #lastFedSegment = 0;
  #spare: ReplayedLog['spare'];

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
    const phase = this.#phase;
    const earlierSalt = phase.type === 'start' ? undefined : phase.salt;
    const mismatch = findSegmentMismatch(header, this.#expected.identity, number, bytes.length, earlierSalt);
    if (mismatch !== undefined) return damageAt(name, 0, mismatch);
    if (phase.type === 'ended') return this.#checkSpare(number, file, phase.end);

    const groups = phase.type === 'start' ? this.#beginChain(file) : phase.groups;
    if (groups === undefined) return firstGroupDamage(number);
    const outcome = yield* groups.readSegment(number, file);
    const { salt } = header;
    if (outcome.type === 'sealed') this.#phase = { type: 'sealed', groups, salt };
    else if (outcome.type === 'end') this.#phase = { type: 'ended', groups, salt, end: outcome };
    else return outcome;
    return undefined;
  }

  /** Call after the last file. Checks that the log is complete at both ends. */
  finish(): ReplayedLog | WalDamage {
    const phase = this.#phase;
    if (phase.type === 'start') return damageAt(segmentName(1), 0, 'the log has no segment');
    if (phase.type === 'sealed') {
      return damageAt(segmentName(this.#lastFedSegment + 1), 0, 'the segment is missing (the one before it is sealed)');
    }
    const { groups, salt, end } = phase;
    const { entries, segments, firstSegment } = groups;
    const first = segments.find(({ number }) => number === firstSegment);
    if (first === undefined) {
      return damageAt(segmentName(firstSegment), 0, 'the segment is missing (the log begins with it)');
    }
    const overwriting = entries.findOverwriteBeforeStart(firstSegment);
    if (overwriting !== undefined) {
      return damageAt(segmentName(overwriting), 0, 'entries overwrite what came before the log');
    }
    const { lastAtLeast } = this.#expected;
    if (lastAtLeast !== undefined && entries.last.index < lastAtLeast) {
      const reason = `the log ends at index ${entries.last.index}, yet it once reached ${lastAtLeast}`;
      return damageAt(segmentName(end.segment), end.position, reason);
    }
    return this.#planWriting(groups, salt, first.base, end);
  }

  #planWriting(groups: GroupChain, salt: bigint, base: LogBase, end: LogEnd): ReplayedLog {
    const { identity, segmentBytes } = this.#expected;
    const { entries, segments, firstSegment, next } = groups;
    const replayed: TailState = {
      identity,
      salt,
      segmentBytes,
      segments,
      firstSegment,
      hardState: groups.hardState,
      nextGroup: next.nextGroup,
      chain: next.chain,
      key: segmentKey(end.header),
      position: end.position,
      last: entries.last,
    };
    const { repairs, tail, hardState } = planRepairs(replayed, end);
    return {
      type: 'log',
      loaded: { hardState, base, entries: entries.takeAfter(base) },
      tail,
      droppedTornGroup: end.torn === 'group',
      repairs,
      spare: this.#spare?.segment === tail.segment + 1 ? this.#spare : undefined,
    };
  }

  /** Returns undefined if the header of the oldest segment's first group is invalid. */
  #beginChain(file: Buffer): GroupChain | undefined {
    const first = decodeGroupHeader(file, SECTOR_BYTES, segmentKey(file));
    return first === undefined ? undefined : new GroupChain(first, this.#retain);
  }

  /**
   * A segment's first write shares a page with the header, so tearing it may damage both. If that is what
   * happened, this returns the file with a recomputed header. The previous segment's seal proves that it is ours.
   */
  #repairSegmentHeader(file: Buffer, number: number): Buffer {
    const phase = this.#phase;
    if (phase.type !== 'sealed' || decodeSegmentFormat(file) !== undefined) return file;
    const header = { ...this.#expected.identity, salt: phase.salt, number, sizeBytes: file.length };
    const { nextGroup, chain } = phase.groups.next;
    return restoreHeader(file, header, nextGroup, chain);
  }

  /** A segment after the log's end must be unused: a segment is opened only after the previous seal is synced. */
  #checkSpare(number: number, file: Buffer, end: LogEnd): WalDamage | undefined {
    const isBlank = findDataEnd(file, SECTOR_BYTES) === SECTOR_BYTES;
    if (!isBlank && isInUse(file, segmentKey(file))) {
      return damageAt(
        segmentName(end.segment),
        end.position,
        `the log ends here, yet ${segmentName(number)} is in use`,
      );
    }
    // A file with stray bytes, but no part of a group, is not used as the spare. A new spare replaces it.
    if (isBlank && number === end.segment + 1) this.#spare = { segment: number, sizeBytes: file.length };
    return undefined;
  }
}
