/**
 * Reads a log back from the bytes of its segment files, fed in order. Distinguishes a torn end from damage, and finds where writing
 * continues. Pure; callers read and repair the files. Invariants: S1, S2, S6, R6, R13.
 *
 * The rule. A group is written only after the previous one is synced, and on pages of its own. So only the *last* group may be torn: a bad
 * group with a good one (or a later segment in use) after it is damage, and so is any inconsistency. A bad last group counts as torn and is
 * dropped. A flipped bit in it looks the same as a torn write, which is the format's one ambiguity. Copies of term and vote keep it from
 * costing a vote: both are kept from the dropped group if one copy is good. Its commit index is not, as it may count dropped entries.
 */
import { assert } from '../base/assert.ts';
import { asBuffer } from '../base/bytes.ts';
import { finish } from '../base/steps.ts';
import type { Entry, HardState, Index, LogBase } from './entry.ts';
import type { LoadedLog } from './wal.ts';
import {
  type Damage,
  damageAt,
  decodeSegmentHead,
  endOfBytes,
  isHeadWhole,
  parseSegmentName,
  SECTOR_BYTES,
  segmentKey,
  segmentName,
  type WalIdentity,
  whyForeign,
} from './wal-format.ts';
import { decodeEntries, decodeGroupHead, type GroupHead } from './wal-group.ts';
import { copyingIfSparse } from './wal-payloads.ts';
import { type LastWrite, lacksFillersOnly, planRepairs, type RepairStep } from './wal-repair.ts';
import { type Behind, isInUse, scanBehind, withHeadAnew } from './wal-scan.ts';
import { type SegmentNote, type TailState, WalTail } from './wal-tail.ts';

/** Requirements on the log; any mismatch is damage. */
export interface WalExpectation {
  readonly identity: WalIdentity;
  /** The log must reach at least this index: the image's applied index, or a commit known to be synced. */
  readonly lastAtLeast?: Index;
  /** The log must begin at or before this index: the image's applied index. */
  readonly baseAtMost?: Index;
  /** Size of new segments. */
  readonly segmentBytes: number;
}

/** A complete log, except perhaps for its torn last group. */
export interface RecoveredLog {
  readonly type: 'log';
  readonly loaded: LoadedLog;
  /** The writing end, usable once `repairs` are synced. */
  readonly tail: WalTail;
  /** The last group was bad and is not in `loaded` (term and vote may be, see above). */
  readonly droppedTornGroup: boolean;
  /** Repairs to complete and sync before any other write; see `wal-repair.ts`. */
  readonly repairs: readonly RepairStep[];
  /** The spare segment, if one exists and is blank. */
  readonly spare: { readonly segment: number; readonly sizeBytes: number } | undefined;
}

/** Recovers from files in any order; see `WalRecovery`. */
export function recoverWal(
  files: Iterable<{ readonly name: string; readonly bytes: Uint8Array }>,
  expected: WalExpectation,
): RecoveredLog | Damage {
  const recovery = new WalRecovery(expected);
  for (const file of [...files].sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const damage = finish(recovery.feeding(file.name, file.bytes));
    if (damage !== undefined) return damage;
  }
  return recovery.finish();
}

/** Takes segment files one by one. Only those stay in memory that entries fill. */
export class WalRecovery {
  readonly #expected: WalExpectation;
  /** Selects what to keep of an accepted entry: all of it, unless the log is read only for display. */
  readonly #kept: (entry: Entry) => Entry;
  readonly #segments: SegmentNote[] = [];
  readonly #entries: Entry[] = [];
  #base: LogBase | undefined;
  #last: LogBase = { index: 0, term: 0 };
  #hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  #salt: bigint | undefined;
  #key = 0;
  #fed = 0;
  #sealed = false;
  #nextGroup = 0;
  #chain = 0;
  #firstSegment = 0;
  /** Last segment whose entries fit the log only if an interrupted drop left the segment behind. */
  #leftovers = 0;
  #lastWrite: LastWrite | undefined;
  #head: Buffer = Buffer.alloc(0);
  /** Set once the log's end is found; later segments are spares. */
  #end: (Behind & { readonly position: number }) | undefined;
  #spare: { segment: number; sizeBytes: number } | undefined;

  constructor(expected: WalExpectation, kept: (entry: Entry) => Entry = (entry) => entry) {
    this.#expected = expected;
    this.#kept = kept;
  }

  /** Reads the next segment file by name, in steps. Entries may keep its `bytes`: never change them. After damage, feed no more. */
  *feeding(name: string, bytes: Uint8Array): Generator<undefined, Damage | undefined> {
    const number = parseSegmentName(name);
    assert(number !== undefined && number > this.#fed, 'segments are fed in order');
    if (this.#fed > 0 && number !== this.#fed + 1) {
      return damageAt(segmentName(this.#fed + 1), 0, `the segment is missing (${name} is there)`);
    }
    this.#fed = number;
    const file = this.#withHead(asBuffer(bytes), number);
    const head = decodeSegmentHead(file);
    if (typeof head === 'string') return damageAt(name, 0, head);
    const foreign = whyForeign(head, this.#expected.identity, number, bytes.length, this.#salt);
    if (foreign !== undefined) return damageAt(name, 0, foreign);
    this.#salt = head.salt;

    const key = segmentKey(file);
    if (this.#end !== undefined) return this.#checkSpare(name, number, file, key);
    this.#sealed = false;
    this.#key = key;
    this.#head = file.subarray(0, SECTOR_BYTES);
    const lowestIndex = Number.POSITIVE_INFINITY;
    const note: SegmentNote = { number, sizeBytes: file.length, base: this.#last, lowestIndex };
    this.#segments.push(note);
    const damage = yield* this.#replay(name, note, file);
    const firstOwn = (this.#segments.at(-1) ?? note).lowestIndex - (this.#base?.index ?? 0) - 1;
    yield* copyingIfSparse(this.#entries, firstOwn, file);
    return damage;
  }

  /** Call after the last file. */
  finish(): RecoveredLog | Damage {
    const { identity, lastAtLeast, baseAtMost, segmentBytes } = this.#expected;
    const [present, lastWrite] = [this.#segments.at(-1), this.#lastWrite];
    if (present === undefined || this.#base === undefined || this.#salt === undefined || lastWrite === undefined) {
      return damageAt(segmentName(1), 0, 'the log has no segment');
    }
    const oldest = this.#segments[0] ?? present;
    if (this.#sealed || this.#end === undefined) {
      return damageAt(segmentName(present.number + 1), 0, 'the segment is missing (the one before it is sealed)');
    }
    if (oldest.number > this.#firstSegment) {
      return damageAt(segmentName(this.#firstSegment), 0, 'the segment is missing (the log begins with it)');
    }
    const start = this.#segments.find((note) => note.number === this.#firstSegment);
    if (start === undefined || this.#leftovers >= start.number) {
      return damageAt(segmentName(this.#leftovers), 0, 'entries overwrite what came before the log');
    }
    // The last process ended while it deleted older segments.
    if (start !== oldest) {
      this.#entries.splice(0, start.base.index - this.#base.index);
      this.#base = start.base;
    }
    const { position, dirtyEnd, vote } = this.#end;
    const file = segmentName(present.number);
    if (lastAtLeast !== undefined && this.#last.index < lastAtLeast) {
      return damageAt(file, position, `the log ends at index ${this.#last.index}, yet it once reached ${lastAtLeast}`);
    }
    if (baseAtMost !== undefined && this.#base.index > baseAtMost) {
      const what = `the log begins after index ${this.#base.index}, yet the image ends at ${baseAtMost}`;
      return damageAt(segmentName(oldest.number), 0, what);
    }
    const state: TailState = {
      identity,
      salt: this.#salt,
      segmentBytes,
      segments: this.#segments,
      key: this.#key,
      position,
      sealed: false,
      nextGroup: this.#nextGroup,
      chain: this.#chain,
      last: this.#last,
      hardState: this.#hardState,
      firstSegment: this.#firstSegment,
    };
    const tail = new WalTail(state);
    const kept = vote === undefined ? this.#hardState : { ...vote, commit: this.#hardState.commit };
    const end = { lastWrite, head: this.#head, hardState: this.#hardState, vote, dirtyEnd };
    return {
      type: 'log',
      loaded: { hardState: kept, base: this.#base, entries: this.#entries },
      tail,
      droppedTornGroup: dirtyEnd > position && !lacksFillersOnly(lastWrite, present.number, position),
      repairs: planRepairs(tail, end),
      spare: this.#spare?.segment === tail.segment + 1 ? this.#spare : undefined,
    };
  }

  /** The file, with its head recomputed if a torn first write damaged it. */
  #withHead(file: Buffer, number: number): Buffer {
    if (!this.#sealed || this.#salt === undefined || isHeadWhole(file)) return file;
    const { clusterId, memberId, generation } = this.#expected.identity;
    const head = { clusterId, memberId, generation, salt: this.#salt, number, sizeBytes: file.length };
    return withHeadAnew(file, head, this.#nextGroup, this.#chain);
  }

  *#replay(name: string, note: SegmentNote, file: Buffer): Generator<undefined, Damage | undefined> {
    for (let position = SECTOR_BYTES; ; ) {
      yield;
      const head = decodeGroupHead(file, position, this.#key);
      if (head === undefined) return this.#finishAt(name, file, position, undefined);
      if (this.#base === undefined) this.#begin(head, note);
      if (
        head.segment !== note.number ||
        head.offset !== position ||
        head.number !== this.#nextGroup ||
        head.chainBefore !== this.#chain ||
        head.base.index !== this.#last.index ||
        head.base.term !== this.#last.term
      ) {
        return damageAt(name, position, `group ${head.number} does not follow group ${this.#nextGroup - 1}`);
      }
      const entries = decodeEntries(file, position, head);
      if (entries === undefined) return this.#finishAt(name, file, position, head);
      const wrong = this.#accept(head, entries, note);
      if (wrong !== undefined) return damageAt(name, position, wrong);
      position += head.sizeBytes;
      this.#lastWrite =
        head.writeOffset < head.offset && this.#lastWrite !== undefined
          ? { ...this.#lastWrite, end: position }
          : { group: head, file, end: position };
      if (!head.seal) continue;
      // Bytes after a seal are ignored: the seal is chained to the next segment's first group.
      this.#sealed = true;
      return undefined;
    }
  }

  /** Takes the start of the log from the oldest segment's first group. */
  #begin(head: GroupHead, note: SegmentNote): void {
    this.#base = head.base;
    this.#last = head.base;
    this.#nextGroup = head.number;
    this.#chain = head.chainBefore;
    this.#segments[0] = { ...note, base: head.base };
  }

  #accept(head: GroupHead, entries: readonly Entry[], note: SegmentNote): string | undefined {
    assert(this.#base !== undefined, 'the log has begun');
    const first = entries[0];
    if (first !== undefined) {
      if (first.index > this.#last.index + 1) {
        return `group ${head.number} begins at index ${first.index}, the log ends at ${this.#last.index}`;
      }
      // Below the base: valid only in a segment left over from an interrupted drop. `finish` checks that.
      if (first.index <= this.#base.index) {
        this.#base = { index: first.index - 1, term: Number.NaN };
        this.#leftovers = note.number;
      }
      this.#entries.length = first.index - this.#base.index - 1;
      for (const entry of entries) {
        if (entry.index !== this.#base.index + 1 + this.#entries.length) return `group ${head.number} has a gap`;
        this.#entries.push(this.#kept(entry));
        this.#last = { index: entry.index, term: entry.term };
      }
      const current = this.#segments.at(-1) ?? note;
      current.lowestIndex = Math.min(current.lowestIndex, first.index);
    }
    if (head.hardState.commit > this.#last.index) {
      return `commit ${head.hardState.commit} was synced, yet the log ends at index ${this.#last.index}`;
    }
    this.#hardState = head.hardState;
    this.#chain = head.chainAfter;
    this.#nextGroup = head.number + 1;
    this.#firstSegment = head.firstSegment;
    return undefined;
  }

  /** There is no good group at `position`: the log ends here if nothing good follows. `bad` is its head, if that is good. */
  #finishAt(name: string, file: Buffer, position: number, bad: GroupHead | undefined): Damage | undefined {
    if (this.#base === undefined || (bad !== undefined && this.#lastWrite === undefined)) {
      return damageAt(name, position, 'the first group of the log is damaged');
    }
    const last = this.#lastWrite?.group;
    const lastWriteOffset = last?.segment === this.#fed ? last.offset : undefined;
    const place = { position, key: this.#key, nextGroup: this.#nextGroup, chain: this.#chain };
    const behind = scanBehind(file, { ...place, badGroup: bad, lastWriteOffset });
    if (behind.laterGroup !== undefined) {
      const later = `bytes of group ${behind.laterGroup} come after it`;
      return damageAt(name, position, `group ${this.#nextGroup} is damaged, yet ${later}`);
    }
    this.#end = { position, ...behind };
    return undefined;
  }

  /** A segment after the log's end must be unused: a segment is opened only after the seal of the previous one is synced. */
  #checkSpare(name: string, number: number, file: Buffer, key: number): Damage | undefined {
    const blank = endOfBytes(file, SECTOR_BYTES) === SECTOR_BYTES;
    if (!blank && isInUse(file, key)) {
      const present = this.#segments.at(-1)?.number ?? 0;
      return damageAt(segmentName(present), this.#end?.position ?? 0, `the log ends here, yet ${name} is in use`);
    }
    if (blank && number === (this.#segments.at(-1)?.number ?? 0) + 1)
      this.#spare = { segment: number, sizeBytes: file.length };
    return undefined;
  }
}
