/**
 * Lists all changes in revision order, for watchers, compaction and historical hashes. A *change* is the version that
 * one put or delete has written. Watchers are cursors over this list, so nothing is queued per watcher. Changes below
 * the compacted revision are hidden, but remain until a sweep removes them.
 *
 * `#addresses` has an element for each change, and `#revisionStarts` one for each revision. Revisions are consecutive,
 * except for the gaps that `skip` commands leave. Here, revision 3 changed two keys, and a skip then moved to 900:
 *
 *     revision           2    3       900    901
 *     sub                0    0  1    0      0
 *     #addresses         a    b  c    d      e
 *     #revisionStarts    0    1       3      4
 *     place              0    1       2      3
 *     base               2    2       898    898
 *
 * A revision's *place* in `#revisionStarts` is the revision minus a *base*, which grows at each gap. The value there is
 * the *index* of its first change in `#addresses`. So 901 has the place 901 - 898 = 3, the index 4, and the change e.
 * Both lists are `NumberQueue`s, in which dropping old elements advances `start`, and changes no place or index.
 * The change d is the *gap marker* that `skip.ts` writes, and is recognized by its empty key.
 * Invariants: W3 (no skipped events), W9 (no watches below the compacted revision).
 */
import { assert } from '../../../base/assert.ts';
import { NumberQueue } from '../../../base/collections/number-queue.ts';
import type { Sequence } from '../../../base/collections/paged-list.ts';
import { GAP_MARKER, type VersionRun } from '../load/version-run.ts';
import { KvEvent, prevValue } from './events.ts';
import type { Interval, KeyIndex } from './key-index.ts';
import type { VersionAddress } from './memory/blocks.ts';
import type { KeyTable } from './memory/key-table.ts';
import type { Change, KeyVersion } from './memory/key-version.ts';
import { VersionList, VersionSlice } from './memory/version-list.ts';
import { FIRST_REVISION, isBefore, type Position, type Revisions } from './revision.ts';

const EVENT_CACHE_BYTES_MAX = 4 * 1024 * 1024;
/** Overhead charged per cached event, which limits the cache to about 2,000 events. */
const eventWeightBytes = 2_048;

/** Up to this many changes are returned as a plain array. */
const arrayChangesMax = 64;

/** The revisions strictly between `after` and `before` never existed in this history. Above, these are 3 and 900. */
export interface Gap {
  readonly after: number;
  readonly before: number;
  /** The base for the places of the revisions between the previous gap and this one. */
  readonly baseRevision: number;
}

export class History {
  readonly keys: KeyTable;
  readonly revisions: Revisions;
  readonly #index: KeyIndex;
  /** The addresses in `Blocks` of all changes, in (revision, sub) order. */
  readonly #addresses = new NumberQueue();
  /** For each revision, the index in `#addresses` of its first change, modulo 2^32. */
  readonly #revisionStarts = new NumberQueue();
  /** Ascending. */
  readonly #gaps: Gap[] = [];
  /** The base for the places of the revisions above the last gap. */
  #baseRevision = FIRST_REVISION;
  /** The oldest retained revision. */
  #firstRevision = FIRST_REVISION;
  /**
   * The `sub` of the first retained change of `#firstRevision`. `dropBelow` drops whole revisions, but a sweep deletes
   * single versions from the backend. So this is nonzero only if the state was loaded in the middle of a sweep.
   */
  #firstSub = 0;
  /** Recently created events: many watchers read the same revisions at about the same time. */
  #eventCache = new Map<number, readonly KvEvent[]>();
  #eventCacheBytes = 0;

  constructor(index: KeyIndex, revisions: Revisions) {
    this.keys = index.keys;
    this.revisions = revisions;
    this.#index = index;
  }

  /** Sets the start of an empty history, before loading or after a `bump` command has skipped revisions. */
  restart(start: Position): void {
    assert(this.#revisionStarts.end === this.#revisionStarts.start, 'D3: the history must be empty when it restarts');
    this.#baseRevision = start.revision - this.#revisionStarts.end;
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

  /** Whether the change may follow the last one: it begins the next revision, continues the last, or ends a gap. */
  isNext({ modRevision, sub }: Change, keyLength: number): boolean {
    const newest = this.#lastRevision();
    if (isGapMarker(keyLength)) return modRevision > newest && sub === 0;
    const isEmpty = newest < this.#firstRevision;
    if (modRevision === newest + 1) return sub === (isEmpty ? this.#firstSub : 0);
    return modRevision === newest && sub === this.firstSubAt(newest) + this.changeCount(newest);
  }

  /** Returns the newest retained revision, or `#firstRevision - 1` if the history is empty. */
  #lastRevision(): number {
    return this.#baseRevision + this.#revisionStarts.end - 1;
  }

  /** Whether history holds every revision up to the current one, and none above. */
  get isComplete(): boolean {
    return this.#lastRevision() === this.revision;
  }

  /** Adds the next change, in order of (revision, sub). */
  append(change: Change, keyLength: number, address: VersionAddress): void {
    assert(this.isNext(change, keyLength), 'W1, W3: changes must be appended in order, without a gap');
    if (isGapMarker(keyLength)) this.#skipTo(change.modRevision);
    if (change.modRevision > this.#lastRevision()) this.#revisionStarts.push(this.#addresses.end);
    this.#addresses.push(address);
  }

  /** Appends the changes [from, to) of a run that was loaded from the backend. The caller has checked their order. */
  restore({ addresses, startsRevision }: VersionRun, from: number, to: number): void {
    for (let at = from; at < to; at++) {
      const address = addresses[at] as VersionAddress;
      const isFirstOfRevision = startsRevision[at] !== 0;
      if (startsRevision[at] === GAP_MARKER) this.#skipTo(this.keys.blocks.at(address).modRevision);
      if (isFirstOfRevision) this.#revisionStarts.push(this.#addresses.end);
      this.#addresses.push(address);
    }
  }

  #skipTo(before: number): void {
    const after = this.#lastRevision();
    if (before === after + 1) return;
    this.#gaps.push({ after, before, baseRevision: this.#baseRevision });
    this.#baseRevision += before - after - 1;
  }

  /** Returns the first gap that contains `revision` or lies above it. */
  gapFrom(revision: number): Gap | undefined {
    const gaps = this.#gaps;
    if ((gaps.at(-1)?.before ?? revision) <= revision) return undefined;
    let [low, high] = [0, gaps.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((gaps[middle] as Gap).before <= revision) low = middle + 1;
      else high = middle;
    }
    return gaps[low];
  }

  /** Returns `revision`, or the revision after the gap that contains it. */
  roundUp(revision: number): number {
    const gap = this.gapFrom(revision);
    return gap !== undefined && revision > gap.after ? gap.before : revision;
  }

  /**
   * Goes back from an existing revision by `count` revisions, without counting those in gaps. Above, 2 back from 901 is
   * 899, minus the gap's 896, which gives 3. That could lie in an older gap, so the newest gap comes first.
   */
  subtract(revision: number, count: number): number {
    let result = revision - count;
    for (const { after, before } of this.#gaps.toReversed()) {
      if (before <= revision && result < before) result -= before - after - 1;
    }
    return result;
  }

  /** The place in `#revisionStarts` of `roundUp(revision)`. */
  #placeOf(revision: number): number {
    const gap = this.gapFrom(revision);
    if (gap === undefined) return revision - this.#baseRevision;
    // A revision inside the gap stands for `gap.before`, whose place directly follows that of `gap.after`.
    return revision <= gap.after ? revision - gap.baseRevision : gap.after - gap.baseRevision + 1;
  }

  /** Called when defragmentation has moved a version to a new address. */
  onMoved({ modRevision: revision, sub }: KeyVersion, address: VersionAddress): void {
    if (!isBefore({ revision, sub }, { revision: this.#firstRevision, sub: this.#firstSub })) {
      this.#addresses.set(this.#indexOf(revision) + sub - this.firstSubAt(revision), address);
    }
  }

  /** The index in `#addresses` of a retained revision's first change, or the end index for a future revision. */
  #indexOf(revision: number): number {
    const { start, end } = this.#addresses;
    if (revision > this.#lastRevision()) return end;
    // Indexes only grow, and a `NumberQueue` keeps only their low 32 bits. Those suffice for the distance from `start`.
    return start + ((this.#revisionStarts.at(this.#placeOf(revision)) - start) >>> 0);
  }

  /** Returns the `sub` of a revision's first retained change. See `#firstSub`. */
  firstSubAt(revision: number): number {
    return revision === this.#firstRevision ? this.#firstSub : 0;
  }

  /** Number of changes of a revision: 0 for a future, skipped or swept one, and below `FIRST_REVISION`. */
  changeCount(revision: number): number {
    if (revision < this.#firstRevision || revision > this.#lastRevision()) return 0;
    return this.#indexOf(revision + 1) - this.#indexOf(revision);
  }

  /** Counts the changes after `revision`, which must not be compacted. */
  countAfter(revision: number): number {
    return this.#addresses.end - this.#indexOf(revision + 1);
  }

  /** `offset` counts from the revision's first retained change. */
  changeAt(revision: number, offset: number): KeyVersion {
    return this.keys.blocks.at(this.#addresses.at(this.#indexOf(revision) + offset));
  }

  /** Returns the versions written in a revision, in `sub` order. They remain readable after a sweep. */
  versionsAt(revision: number): Sequence<KeyVersion> {
    const count = this.changeCount(revision);
    if (count === 1) return [this.changeAt(revision, 0)];
    if (count <= arrayChangesMax) return Array.from({ length: count }, (_, offset) => this.changeAt(revision, offset));
    const from = this.#indexOf(revision);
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

  /** Drops revisions below `revision`, which are swept. */
  dropBelow(revision: number): void {
    if (revision <= this.#firstRevision) return;
    this.#addresses.dropBelow(this.#indexOf(revision));
    this.#revisionStarts.dropBelow(this.#placeOf(revision));
    while ((this.#gaps[0]?.before ?? Number.POSITIVE_INFINITY) <= revision) this.#gaps.shift();
    this.#firstRevision = revision;
    this.#firstSub = 0;
  }

  /** Evicts cached events up to and including the compacted revision, whose previous values must now be hidden. */
  onCompacted(): void {
    for (const revision of this.#eventCache.keys()) {
      if (revision <= this.compactRevision) this.#eventCache.delete(revision);
    }
  }

  /**
   * Called when all watchers are synced, or the cache is full. Events that stayed any longer would move to V8's old
   * generation, where they are expensive to collect.
   */
  clearEventCache(): void {
    if (this.#eventCache.size > 0) this.#eventCache = new Map();
    this.#eventCacheBytes = 0;
  }

  toEvent(change: KeyVersion): KvEvent {
    return new KvEvent(change, this);
  }

  /** The key's value before the change, if it had one that is not compacted. */
  prevValue(change: KeyVersion): KeyVersion | undefined {
    return prevValue(this, change);
  }

  /** Creates an empty list that stores versions compactly. */
  newList(): VersionList<KeyVersion | undefined> {
    return new VersionList();
  }

  /** All events of a revision, in order of sub (W4). Empty for a future, unfinished or compacted one (W9). */
  eventsAt(revision: number): readonly KvEvent[] {
    if (revision > this.revision || revision < this.compactRevision) return [];
    const cached = this.#eventCache.get(revision);
    if (cached !== undefined) return cached;
    const changes = this.versionsAt(revision);
    if (changes.length === 0) return [];
    const events = [...changes].map((version) => new KvEvent(version, this));
    for (const { keyLength, valueLength } of changes) {
      this.#eventCacheBytes += eventWeightBytes + keyLength + valueLength;
    }
    // The new events are cached even if they have filled the cache. They are then not counted.
    if (this.#eventCacheBytes > EVENT_CACHE_BYTES_MAX) this.clearEventCache();
    this.#eventCache.set(revision, events);
    return events;
  }
}

function isGapMarker(keyLength: number): boolean {
  return keyLength === 0;
}
