/**
 * Events by revision, from the compacted revision on, for watchers and historical hashes. A watcher is a cursor over them, so nothing is
 * queued or copied per watcher; an event's bytes are made on first use. Older changes stay here, hidden, until the sweep removes them.
 * Keeps W3, W9.
 */
import { assert } from '../base/assert.ts';
import { NumberQueue } from '../base/number-queue.ts';
import type { Sequence } from '../base/pages.ts';
import type { Place } from './blocks.ts';
import { Changes, type KvEvent, type RevisionChanges, VersionEvent } from './events.ts';
import type { KeyTable } from './key-table.ts';
import type { KeyVersion, VersionContent } from './key-version.ts';
import { isBefore, type Position, type Revisions } from './revision.ts';
import { PlacedVersions } from './version-list.ts';
import type { VersionRun } from './version-run.ts';

/** Bytes of values that the cache of recent events may keep besides the store's own. */
const RECENT_BYTES_MAX = 4 * 1024 * 1024;
/** What an event counts there besides, so that they are two thousand at most. */
const eventWeightBytes = 2_048;

/** Up to so many changes are looked at one by one. */
const fewChanges = 64;

type Change = Pick<VersionContent, 'modRevision' | 'sub'>;

export class History {
  readonly keys: KeyTable;
  readonly revisions: Revisions;
  /** Of all changes, in their order. */
  readonly #places = new NumberQueue();
  /** By revision, from `#origin` on: the index of its first change, modulo 2^32. */
  readonly #starts = new NumberQueue();
  #origin = 2;
  /** The oldest revision held. */
  #first = 2;
  /** First change kept of the first revision after a restart: a sweep has passed those before it. */
  #firstSub = 0;
  /** Recently created events: many watchers read the same revisions at about the same time. */
  #recent = new Map<number, readonly KvEvent[]>();
  #recentBytes = 0;

  constructor(keys: KeyTable, revisions: Revisions) {
    this.keys = keys;
    this.revisions = revisions;
  }

  /** Makes an empty history continue at `start`, for the versions of an image or after a bump. */
  restart(start: Position): void {
    assert(this.#starts.end === this.#starts.start, 'D3: only an empty history restarts');
    this.#origin = start.revision - this.#starts.end;
    this.#first = start.revision;
    this.#firstSub = start.sub;
  }

  /** The newest revision. */
  get revision(): number {
    return this.revisions.current;
  }

  /** Older events are gone; this revision's events remain, as clients resume at it. -1: never compacted. */
  get compactRevision(): number {
    return this.revisions.compacted;
  }

  /** Whether this change comes next: in the newest revision held, or as the first of the one after it. */
  follows({ modRevision, sub }: Change): boolean {
    const newest = this.#newest();
    if (modRevision === newest + 1) return sub === (newest < this.#first ? this.#firstSub : 0);
    return modRevision === newest && sub === this.firstSubOf(newest) + this.countOf(newest);
  }

  #start(): Position {
    return { revision: this.#first, sub: this.#firstSub };
  }

  /** The newest revision held; the one before `#first` if none is. */
  #newest(): number {
    return this.#origin + this.#starts.end - 1;
  }

  /** Whether history holds every revision up to the current one, and none above. */
  get isWhole(): boolean {
    return this.#newest() === Math.max(this.revision, this.#first - 1);
  }

  /** Adds the next change, in order of (revision, sub). */
  append(change: Change, place: Place): void {
    assert(this.follows(change), 'W1, W3: changes come in order, without a gap');
    if (change.modRevision > this.#newest()) this.#starts.push(this.#places.end);
    this.#places.push(place);
  }

  /** The same for the changes in [from, to) of an image's run, which follow the one before them without a gap. */
  restore({ places, startsRevision, base }: VersionRun, from: number, to: number): void {
    const indexOfFirst = this.#places.end - from;
    for (let at = from; at < to; at++) if (startsRevision[at] === 1) this.#starts.push(indexOfFirst + at);
    this.#places.pushAll(places, from, to, base);
  }

  /** A version has moved to another place. */
  moved({ modRevision: revision, sub }: KeyVersion, place: Place): void {
    if (!isBefore({ revision, sub }, this.#start()))
      this.#places.set(this.#indexOf(revision) + sub - this.firstSubOf(revision), place);
  }

  /** Index of the first change of a revision that is held, or of the one after the newest. */
  #indexOf(revision: number): number {
    const { start, end } = this.#places;
    return revision > this.#newest() ? end : start + ((this.#starts.at(revision - this.#origin) - start) >>> 0);
  }

  /** `sub` of the first change of a revision: 0, unless a sweep had passed some of them before a restart. */
  firstSubOf(revision: number): number {
    return revision === this.#first ? this.#firstSub : 0;
  }

  /** Number of changes of a revision: 0 for a future or swept one, and for 1 and below. */
  countOf(revision: number): number {
    if (revision < this.#first || revision > this.#newest()) return 0;
    return this.#indexOf(revision + 1) - this.#indexOf(revision);
  }

  /** Number of the changes after a revision that is not compacted. */
  countAfter(revision: number): number {
    return this.#places.end - this.#indexOf(revision + 1);
  }

  /** One change of a revision. */
  changeAt(revision: number, index: number): KeyVersion {
    return this.keys.blocks.at(this.#places.at(this.#indexOf(revision) + index));
  }

  /** All its changes, ascending by sub, without a gap. They stay readable after a sweep. */
  changesOf(revision: number): Sequence<KeyVersion> {
    const count = this.countOf(revision);
    if (count === 1) return [this.changeAt(revision, 0)];
    if (count <= fewChanges) return Array.from({ length: count }, (_, index) => this.changeAt(revision, index));
    const from = this.#indexOf(revision);
    return new PlacedVersions(this.keys.blocks.all(), this.#places.slice(from, from + count));
  }

  /** Drops revisions below `revision`, which are swept. */
  dropBelow(revision: number): void {
    if (revision <= this.#first) return;
    this.#places.dropBelow(this.#indexOf(revision));
    this.#starts.dropBelow(revision - this.#origin);
    this.#first = revision;
    this.#firstSub = 0;
  }

  /** Drops cached events up to the compacted revision after it moved. Its own events may not show older values either. */
  compacted(): void {
    for (const revision of this.#recent.keys()) if (revision <= this.compactRevision) this.#recent.delete(revision);
  }

  /** Drops all cached events. The sooner, the fewer outlive V8's young generation. */
  forgetEvents(): void {
    if (this.#recent.size > 0) this.#recent = new Map();
    this.#recentBytes = 0;
  }

  /** The changes of a revision, with all that watchers ask of them. */
  revisionOf(revision: number): RevisionChanges {
    return new Changes(this.changesOf(revision), this);
  }

  /** All events of a revision, in order of sub (W4). Empty for a future, unfinished or compacted one (W9). */
  eventsOf(revision: number): readonly KvEvent[] {
    if (revision > this.revision || revision < this.compactRevision) return [];
    const known = this.#recent.get(revision);
    if (known !== undefined) return known;
    const changes = this.changesOf(revision);
    if (changes.length === 0) return [];
    const events = [...changes].map((version) => new VersionEvent(version, this));
    for (const { keyLength, valueLength } of changes) this.#recentBytes += eventWeightBytes + keyLength + valueLength;
    if (this.#recentBytes > RECENT_BYTES_MAX) this.forgetEvents();
    this.#recent.set(revision, events);
    return events;
  }
}
