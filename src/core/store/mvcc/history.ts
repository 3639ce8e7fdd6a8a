/**
 * Lists all changes in revision order, for watchers, compaction and historical hashes. A *change* is the version that
 * one put or delete has written. Watchers are cursors over this list, so nothing is queued per watcher. Changes below
 * the compacted revision are hidden, but remain until a sweep removes them.
 *
 * `#addresses` has an element for each change, and `#revisionStarts` has the *index* there of each revision's first
 * change. Dropping old changes alters no index. Here, revision 3 changed two keys, and a skip then moved to 900:
 *
 *     revision           2    3       900    901
 *     sub                0    0  1    0      0
 *     #addresses         a    b  c    d      e
 *     #revisionStarts    0    1       3      4
 *
 * The change d is the *gap marker* that `skip.ts` writes, and is recognized by its empty key.
 * Invariants: W3 (no skipped events), W9 (no watches below the compacted revision).
 */
import { assert } from '../../../base/assert.ts';
import { NumberQueue } from '../../../base/collections/number-queue.ts';
import type { Sequence } from '../../../base/collections/paged-list.ts';
import { CHANGE_KIND, type VersionRun } from '../load/version-run.ts';
import type { KvEvent } from './events.ts';
import type { Interval, KeyIndex } from './key-index.ts';
import type { VersionAddress } from './memory/blocks.ts';
import type { KeyTable } from './memory/key-table.ts';
import type { Change, KeyVersion } from './memory/key-version.ts';
import { VersionSlice } from './memory/version-list.ts';
import { RecentEvents } from './recent-events.ts';
import { FIRST_REVISION, isBefore, type Position, type Revisions } from './revision.ts';
import { type Gap, RevisionMap } from './revision-map.ts';

/** Up to this many changes are returned as a plain array. */
const arrayChangesMax = 64;

export class History {
  readonly keys: KeyTable;
  readonly revisions: Revisions;
  readonly #index: KeyIndex;
  /** The addresses in `Blocks` of all changes, in (revision, sub) order. */
  readonly #addresses = new NumberQueue();
  /** For each revision, the index in `#addresses` of its first change, modulo 2^32. */
  readonly #revisionStarts = new RevisionMap();
  /** The oldest retained revision. */
  #firstRevision = FIRST_REVISION;
  /**
   * The `sub` of the first retained change of `#firstRevision`. `dropBelow` drops whole revisions, but a sweep deletes
   * single versions from the backend. So this is nonzero only if the state was loaded in the middle of a sweep.
   */
  #firstSub = 0;
  readonly #recentEvents = new RecentEvents(this);

  constructor(index: KeyIndex, revisions: Revisions) {
    this.keys = index.keys;
    this.revisions = revisions;
    this.#index = index;
  }

  /** Sets the start of an empty history, before loading or after a `bump` command has skipped revisions. */
  restart(start: Position): void {
    this.#revisionStarts.restart(start.revision);
    this.#firstRevision = start.revision;
    this.#firstSub = start.sub;
  }

  get revision(): number {
    return this.revisions.current;
  }

  /** The oldest revision that can be watched, or -1 if the store was never compacted. */
  get compactRevision(): number {
    return this.revisions.compacted;
  }

  /** Whether the change may follow the last one: it ends a gap, continues the last revision, or begins the next. */
  isNext({ modRevision, sub }: Change, keyLength: number): boolean {
    const { lastRevision } = this.#revisionStarts;
    if (isGapMarker(keyLength)) return modRevision > lastRevision && sub === 0;
    if (modRevision === lastRevision) return sub === this.endSub(modRevision);
    return modRevision === lastRevision + 1 && sub === this.#firstSubAt(modRevision);
  }

  /** Whether history holds every revision up to the current one, and none above. */
  get isComplete(): boolean {
    return this.#revisionStarts.lastRevision === this.revision;
  }

  /** Adds the next change, in order of (revision, sub). */
  append(change: Change, keyLength: number, address: VersionAddress): void {
    assert(this.isNext(change, keyLength), 'W1, W3: changes must be appended in order, without a gap');
    if (isGapMarker(keyLength)) this.#revisionStarts.skipTo(change.modRevision);
    if (change.modRevision > this.#revisionStarts.lastRevision) this.#revisionStarts.push(this.#addresses.end);
    this.#addresses.push(address);
  }

  /** Appends the changes [from, to) of a run that was loaded from the backend. The caller has checked their order. */
  restore({ addresses, kinds }: VersionRun, from: number, to: number): void {
    for (let at = from; at < to; at++) {
      const address = addresses[at] as VersionAddress;
      if (kinds[at] === CHANGE_KIND.gapMarker) this.#revisionStarts.skipTo(this.keys.blocks.at(address).modRevision);
      if (kinds[at] !== CHANGE_KIND.continuesRevision) this.#revisionStarts.push(this.#addresses.end);
      this.#addresses.push(address);
    }
  }

  /** Returns the first gap that contains `revision` or lies above it. */
  gapFrom(revision: number): Gap | undefined {
    return this.#revisionStarts.gapFrom(revision);
  }

  /** Returns `revision`, or the revision after the gap that contains it. */
  roundUp(revision: number): number {
    const gap = this.gapFrom(revision);
    return gap !== undefined && revision > gap.after ? gap.before : revision;
  }

  /** Goes back from an existing revision by `count` revisions, without counting those in gaps. */
  subtract(revision: number, count: number): number {
    return this.#revisionStarts.subtract(revision, count);
  }

  /** The index of the first retained change at or after the position, or the end index if there is none. */
  indexAt({ revision, sub }: Position): number {
    if (revision < this.#firstRevision) return this.#addresses.start;
    const offset = Math.max(0, sub - this.#firstSubAt(revision));
    return this.#firstIndexOf(revision) + Math.min(offset, this.changeCount(revision));
  }

  /** The position of the change with this index. For the end index, it is the start of the next revision. */
  positionAt(index: number): Position {
    if (index === this.#addresses.end) return { revision: this.#revisionStarts.lastRevision + 1, sub: 0 };
    const { modRevision, sub } = this.at(index);
    return { revision: modRevision, sub };
  }

  at(index: number): KeyVersion {
    return this.keys.blocks.at(this.#addresses.at(index));
  }

  /** The index of a retained revision's first change, or the end index for a future revision. */
  #firstIndexOf(revision: number): number {
    const { start, end } = this.#addresses;
    if (revision > this.#revisionStarts.lastRevision) return end;
    // Only the low 32 bits of the index are stored. Those suffice for its distance from `start`.
    return start + ((this.#revisionStarts.get(revision) - start) >>> 0);
  }

  /** The `sub` of a revision's first retained change. */
  #firstSubAt(revision: number): number {
    return revision === this.#firstRevision ? this.#firstSub : 0;
  }

  /** The `sub` after a revision's last change. */
  endSub(revision: number): number {
    return this.#firstSubAt(revision) + this.changeCount(revision);
  }

  /** Number of changes of a revision: 0 for a future, skipped or swept one, and below `FIRST_REVISION`. */
  changeCount(revision: number): number {
    if (revision < this.#firstRevision || revision > this.#revisionStarts.lastRevision) return 0;
    return this.#firstIndexOf(revision + 1) - this.#firstIndexOf(revision);
  }

  /** Counts the changes after `revision`, which must not be compacted. */
  countAfter(revision: number): number {
    return this.#addresses.end - this.#firstIndexOf(revision + 1);
  }

  /** `offset` counts from the revision's first retained change. */
  changeAt(revision: number, offset: number): KeyVersion {
    return this.at(this.#firstIndexOf(revision) + offset);
  }

  /** Returns the versions written in a revision, in `sub` order. They remain readable after a sweep. */
  versionsAt(revision: number): Sequence<KeyVersion> {
    const count = this.changeCount(revision);
    if (count === 1) return [this.changeAt(revision, 0)];
    if (count <= arrayChangesMax) return Array.from({ length: count }, (_, offset) => this.changeAt(revision, offset));
    const from = this.#firstIndexOf(revision);
    return new VersionSlice(this.keys.blocks.all(), this.#addresses.slice(from, from + count));
  }

  /**
   * Lists the revisions from `first` to `last` that changed a key of the interval, newest first. `first` must not be
   * compacted. Returns undefined if the interval has more than `countMax` keys, or more such changes.
   */
  revisionsThatChanged(interval: Interval, first: number, last: number, countMax: number): number[] | undefined {
    const slots = this.#index.slots(interval, countMax);
    if (slots === undefined) return undefined;
    const revisions: number[] = [];
    for (const slot of slots) {
      const [from, to] = [this.keys.firstAfter(slot, first - 1), this.keys.firstAfter(slot, last)];
      if (revisions.length + to - from > countMax) return undefined;
      for (let at = from; at < to; at++) revisions.push(this.keys.versionAt(slot, at).modRevision);
    }
    return [...new Set(revisions)].sort((a, b) => b - a);
  }

  /** Called when defragmentation has moved a version to a new address. */
  onMoved({ modRevision: revision, sub }: KeyVersion, address: VersionAddress): void {
    if (isBefore({ revision, sub }, { revision: this.#firstRevision, sub: this.#firstSub })) return;
    this.#addresses.set(this.#firstIndexOf(revision) + sub - this.#firstSubAt(revision), address);
  }

  /** Drops revisions below `revision`, which are swept. */
  dropBelow(revision: number): void {
    if (revision <= this.#firstRevision) return;
    this.#addresses.dropBelow(this.#firstIndexOf(revision));
    this.#revisionStarts.dropBelow(revision);
    this.#firstRevision = revision;
    this.#firstSub = 0;
  }

  /** All events of a revision, in order of sub (W4). Empty for a future, unfinished or compacted one (W9). */
  eventsAt(revision: number): readonly KvEvent[] {
    return revision > this.revision || revision < this.compactRevision ? [] : this.#recentEvents.at(revision);
  }

  /** Evicts cached events up to and including the compacted revision, whose previous values must now be hidden. */
  onCompacted(): void {
    this.#recentEvents.evictThrough(this.compactRevision);
  }

  clearEventCache(): void {
    this.#recentEvents.clear();
  }
}

function isGapMarker(keyLength: number): boolean {
  return keyLength === 0;
}
