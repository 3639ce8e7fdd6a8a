/**
 * Delivers applied revisions to watchers. A watcher has no queue of events, only a position in the store's `History`,
 * so a slow reader neither delays apply nor causes buffering. It alternates between two states:
 *
 * - A *synced* watcher has received everything. After each entry, `advanceInSteps` finds the synced watchers that the
 *   new changes match, makes them unsynced, and calls their `wake`.
 * - An *unsynced* watcher may have events from its `nextRevision` to its `lastRevision`. Its owner calls `pull`
 *   whenever the client can take more, until the watcher is synced again.
 *
 * For example, a watcher of the key `a` starts at revision 11:
 *
 *                                                  state      nextRevision   lastRevision
 *     revision 11 changes b                        synced     11
 *     revision 12 changes a, and `wake` is called  unsynced   12             12
 *     revision 13 changes a, 14 changes b          unsynced   12             13
 *     `pull` returns the events of 12 and 13       synced     15
 *
 * The history can have *gaps*, which are revisions that never existed in it (`skip.ts`), and `roundUp` moves a revision
 * past one. `EventReader` reads the events. Streams, encoding and progress timers belong to the API layer.
 * Invariants: W1 (events are ordered), W2 (unique), W3 (complete), W4 (atomic per revision), W5 (resumable), W6
 * (progress is never ahead of an event), W7 (only matching events), W8 (exact previous values), W9 (compaction is
 * reported), W10 (only applied events from the start revision on), W11 (timely delivery), W12 (bounded memory).
 */

import { assert } from '../../../base/assert.ts';
import { AscendingMap } from '../../../base/collections/ascending-map.ts';
import { PauseCounter, runToCompletion, type Steps } from '../../../base/steps.ts';
import type { EventView, LargeRevisionEvents } from '../../store/mvcc/events.ts';
import type { History } from '../../store/mvcc/history.ts';
import { isTombstone, type KeyVersion } from '../../store/mvcc/memory/key-version.ts';
import { EventReader } from './event-reader.ts';
import { RangeIndex } from './range-index.ts';
import { toKeyRange, Watcher, type WatchSpec } from './watcher.ts';

/** Why a watch was rejected. `compacted` means that its start revision is compacted or in a gap (W9). */
export type WatchRejection =
  | { readonly type: 'compacted'; readonly compacted: number }
  /** `key` is not below `rangeEnd`: no key can match. */
  | { readonly type: 'emptyRange' };

export type PullResult =
  /**
   * The events of complete revisions up to and including `revision`, in order. `events` may be empty. Pull again while
   * the watcher is unsynced and the stream has capacity.
   */
  | { readonly type: 'events'; readonly revision: number; readonly events: readonly EventView[] }
  /** A single large revision, which must be read in steps. It may contain no matching events. */
  | { readonly type: 'large'; readonly revision: number; readonly steps: Steps<LargeRevisionEvents> }
  /** The watcher's next revision has been compacted. The caller must cancel it. */
  | { readonly type: 'compacted'; readonly compacted: number };

/** All watchers of one member. */
export class WatchHub {
  #history: History;
  readonly #reader: EventReader;
  /** Every synced watcher has received all its events up to this revision. */
  #revision: number;
  readonly #ranges = new RangeIndex<Watcher>();
  readonly #watchers = new AscendingMap<Watcher>();
  #lastId = 0;
  /** Events delivered since this hub was created. */
  delivered = 0;
  /** The number of registered watchers that are unsynced. */
  unsyncedCount = 0;
  /** Set while `advanceInSteps` wakes watchers. An owner may not know of its events yet, so it reports no progress. */
  waking = false;
  /**
   * The revision that `advanceInSteps` will reach, while it is matching. A watcher that is added then has missed a part
   * of the matching, and pulls up to this revision itself. Only so can a watcher read beyond `#revision`.
   */
  #matchingTo: number | undefined;

  constructor(history: History) {
    this.#history = history;
    this.#reader = new EventReader(history);
    this.#revision = history.revision;
  }

  /** Changes scanned per step. A revision with more changes is read in steps. Tests lower it. */
  get scansPerStep(): number {
    return this.#reader.scansPerStep;
  }

  set scansPerStep(count: number) {
    this.#reader.scansPerStep = count;
  }

  get count(): number {
    return this.#watchers.size;
  }

  /** The last revision for which watchers were woken. The store is ahead of it while an entry is partly applied. */
  get revision(): number {
    return this.#revision;
  }

  /**
   * The revision to report for a watch that is created now. A client may resume after it, so it must come before the
   * watch's first event (W3). It is the current revision or, for a start in the past, the one before that start.
   */
  createdRevision({ startRevision }: WatchSpec): number {
    const { revision } = this.#history;
    return startRevision === 0 ? revision : Math.min(revision, startRevision - 1);
  }

  /**
   * Registers a watcher. If it starts at a past revision, it is unsynced and the caller must pull without waiting for
   * `wake`. `wake` is called while entries are applied, so it may only set a flag. It may be called again once a pull
   * has synced the watcher.
   */
  watch(spec: WatchSpec, wake: (watcher: Watcher) => void): Watcher | WatchRejection {
    const range = toKeyRange(spec);
    if (range === undefined) return { type: 'emptyRange' };
    const start = spec.startRevision;
    const next = start === 0 ? this.#history.revision + 1 : start;
    const oldest = this.#oldestStart(next);
    if (oldest > next) return { type: 'compacted', compacted: oldest };
    const watcher = new Watcher(spec, range, wake, next);
    watcher.id = ++this.#lastId;
    this.#watchers.add(watcher.id, watcher);
    this.#ranges.add(range, watcher);
    const lastMatched = this.#matchingTo ?? this.#revision;
    if (next <= lastMatched) this.#unsync(watcher, lastMatched);
    return watcher;
  }

  /**
   * Returns `start` if a watch may begin there, and otherwise the oldest revision at which it may. A client resumes at
   * the revision after the last that it has seen. If `start - 1` lies in a gap, the client has thus seen a history that
   * was lost, and must read the keys again, as after a compaction (W9). If a skip led from revision 3 to 900, a watch
   * may start at 4 or at 900, and any start between them gives 900.
   */
  #oldestStart(start: number): number {
    return Math.max(this.#history.compactRevision, this.#history.roundUp(start - 1), start);
  }

  /** Removes a watcher. Idempotent. */
  cancel(watcher: Watcher): void {
    if (!this.#watchers.delete(watcher.id)) return;
    watcher.cancelled = true;
    if (watcher.isUnsynced) this.unsyncedCount--;
    this.#ranges.remove(watcher.range, watcher);
  }

  isSynced(watcher: Watcher): boolean {
    return !watcher.isUnsynced;
  }

  /**
   * Whether `revision` may be reported as the watcher's progress. Clients resume after their last progress, so it must
   * be neither ahead of an undelivered event (W6) nor before the watcher's start (W10).
   */
  canReportProgress(watcher: Watcher): boolean {
    return !watcher.isUnsynced && this.#revision >= watcher.startsAfter;
  }

  advance(): void {
    runToCompletion(this.advanceInSteps());
  }

  /**
   * Wakes the synced watchers that match the new revisions. Call it after each applied entry, because a later entry may
   * compact those revisions. Watchers may be added, cancelled and pulled between steps, so it has three phases:
   *
   * 1. Match. This only takes notes, so between its steps the hub and its watchers are still at the old revision.
   * 2. Commit, in one step. Once `#revision` is updated, a synced watcher counts as up to date with it (W6).
   * 3. Wake. This comes last, because the callbacks may cancel or add watchers.
   */
  *advanceInSteps(): Steps<void> {
    const from = this.#revision + 1;
    const to = this.#history.revision;
    assert(to >= this.#revision, 'W2: the revision must not decrease');
    if (this.#watchers.size === 0) {
      this.#revision = to;
      return;
    }
    if (from < this.#history.compactRevision) {
      // One entry both wrote and compacted these revisions. Their events are gone, so watchers must be notified (W9).
      this.#revision = to;
      this.#rereadFrom(from);
      return;
    }
    // All watchers have read the cached events. Dropping them early keeps their garbage collection cheap.
    if (this.unsyncedCount === 0) this.#history.clearEventCache();
    const pauses = new PauseCounter(this.scansPerStep);

    const matched: Watcher[] = [];
    this.#matchingTo = to;
    for (let revision = this.#history.roundUp(from); revision <= to; revision = this.#history.roundUp(revision + 1)) {
      const changes = this.#history.versionsAt(revision);
      for (let index = 0; index < changes.length; index++) {
        this.#match(changes.at(index) as KeyVersion, revision, index, matched);
        if (pauses.due()) yield;
      }
    }
    this.#matchingTo = undefined;

    const woken = this.#commit(from, to, matched);

    this.waking = true;
    for (const watcher of woken) {
      if (!watcher.cancelled) watcher.wake(watcher);
      if (pauses.due()) yield;
    }
    this.waking = false;
  }

  /** A watcher joins `matched` at its first match. */
  #match(change: KeyVersion, revision: number, changeIndex: number, matched: Watcher[]): void {
    const type = isTombstone(change) ? 'delete' : 'put';
    this.#ranges.forEach(change.key, (watcher) => {
      if (revision < watcher.nextRevision || !watcher.wants(type)) return;
      if (watcher.noteMatch(revision, changeIndex)) matched.push(watcher);
    });
  }

  /** Moves the hub to `to`. Returns the watchers that were synced until now, and have something to pull. */
  #commit(from: number, to: number, matched: readonly Watcher[]): Watcher[] {
    this.#revision = to;
    const woken: Watcher[] = [];
    const hasNewGap = this.#history.gapFrom(from) !== undefined;
    if (hasNewGap) for (const each of this.#watchers.values()) if (this.#startsInGap(each, from)) woken.push(each);
    for (const watcher of woken) this.#unsync(watcher, to);
    for (const watcher of matched) {
      // This also resets the notes, which a skipped watcher needs too. One added during the matching may have pulled.
      const firstMatch = watcher.takeFirstMatch();
      const hasPulledMatches = watcher.nextRevision > watcher.lastMatch;
      if (watcher.cancelled || hasPulledMatches) continue;
      if (!watcher.isUnsynced) {
        watcher.nextRevision = firstMatch;
        watcher.keepMatchIndexes(firstMatch);
        woken.push(watcher);
      }
      this.#unsync(watcher, watcher.lastMatch);
    }
    return woken;
  }

  /** A watcher can start at a future revision, which a skip may then leave out. Its next `pull` must tell it so. */
  #startsInGap({ isUnsynced, nextRevision }: Watcher, firstNewRevision: number): boolean {
    const waitsForStart = !isUnsynced && nextRevision > firstNewRevision;
    return waitsForStart && this.#oldestStart(nextRevision) > nextRevision;
  }

  /** Records that the watcher must read up to `lastRevision`. No other method makes a watcher unsynced. */
  #unsync(watcher: Watcher, lastRevision: number): void {
    if (!watcher.isUnsynced) this.unsyncedCount++;
    watcher.isUnsynced = true;
    watcher.lastRevision = lastRevision;
  }

  /**
   * The next events, about `bytesMax` of them but at least one whole revision (W4). Scans at most
   * `watchRevisionsPerPullMax` revisions, so that one long history does not delay other watchers.
   */
  pull(watcher: Watcher, bytesMax: number): PullResult {
    assert(!watcher.cancelled, 'W10: a cancelled watcher must not be pulled');
    if (!watcher.isUnsynced) return { type: 'events', revision: this.#revision, events: [] };
    const oldest = this.#oldestStart(watcher.nextRevision);
    if (oldest > watcher.nextRevision) return { type: 'compacted', compacted: oldest };
    watcher.nextRevision = this.#history.roundUp(watcher.nextRevision);
    const first = watcher.nextRevision;
    if (this.#reader.isLarge(watcher, first)) {
      const steps = this.#countDelivered(this.#reader.readLarge(watcher, first));
      this.#moveTo(watcher, first + 1);
      return { type: 'large', revision: first, steps };
    }
    const { events, next } = this.#reader.read(watcher, bytesMax);
    this.#moveTo(watcher, next);
    this.delivered += events.length;
    return { type: 'events', revision: watcher.nextRevision - 1, events };
  }

  /** Records that the watcher has read all revisions before `next`, and makes it synced if no later one matches. */
  #moveTo(watcher: Watcher, next: number): void {
    watcher.nextRevision = next;
    if (next <= watcher.lastRevision) return;
    // It skips to the hub's revision, unless it has read beyond that (see `#matchingTo`).
    watcher.nextRevision = Math.max(next, this.#revision + 1);
    watcher.isUnsynced = false;
    this.unsyncedCount--;
  }

  *#countDelivered(steps: Steps<LargeRevisionEvents>): Steps<LargeRevisionEvents> {
    const events = yield* steps;
    this.delivered += events.changes.length;
    return events;
  }

  /** Switches to an installed snapshot's history. Watchers resume at their position, or get `compacted`. */
  replaceHistory(history: History): void {
    assert(history.revision >= this.#revision, 'W2: an installed snapshot must not be older than the state');
    const from = this.#revision + 1;
    this.#history = history;
    this.#reader.replaceHistory(history);
    this.#revision = history.revision;
    this.#rereadFrom(from);
  }

  /**
   * After a corrupt state, the revision may decrease, and the events that watchers have received are invalid. So their
   * positions are not corrected. All are woken, even with nothing to pull, and their owners must read the state again.
   */
  replaceCorruptHistory(history: History): void {
    this.#revision = Math.min(this.#revision, history.revision);
    this.replaceHistory(history);
    for (const watcher of this.#watchers.values()) if (!watcher.cancelled) watcher.wake(watcher);
  }

  /** Makes every watcher read up to the hub's revision, because those from `from` on were not matched. */
  #rereadFrom(from: number): void {
    const woken: Watcher[] = [];
    for (const watcher of this.#watchers.values()) {
      watcher.clearMatchIndexes();
      if (watcher.isUnsynced) {
        watcher.lastRevision = this.#revision;
        continue;
      }
      watcher.nextRevision = Math.max(watcher.nextRevision, from);
      if (watcher.nextRevision > this.#revision) continue;
      this.#unsync(watcher, this.#revision);
      woken.push(watcher);
    }
    for (const watcher of woken) if (!watcher.cancelled) watcher.wake(watcher);
  }
}
