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
 * One revision can have a million changes. So a watcher notes its *span*: the positions from the first to the last
 * change that matched it in the revision that woke it. Only those are scanned. If more than `scansPerStep` changes
 * remain to be scanned, the revision is *large*, and `pull` returns steps that read it instead of its events.
 *
 * The history can have *gaps*, which are revisions that never existed in it (`skip.ts`), and `roundUp` moves a revision
 * past one. Streams, encoding and progress timers belong to the API layer.
 * Invariants: W1 (events are ordered), W2 (unique), W3 (complete), W4 (atomic per revision), W5 (resumable), W6
 * (progress is never ahead of an event), W7 (only matching events), W8 (exact previous values), W9 (compaction is
 * reported), W10 (only applied events from the start revision on), W11 (timely delivery), W12 (bounded memory).
 */

import { assert } from '../../../base/assert.ts';
import { AscendingMap } from '../../../base/collections/ascending-map.ts';
import { watchCachedBatchBytesMax, watchRevisionsPerPullMax } from '../../../base/limits.ts';
import { PauseCounter, runToCompletion, type Steps } from '../../../base/steps.ts';
import type { EventView, KvEvent, LargeRevisionEvents } from '../../store/mvcc/events.ts';
import type { History } from '../../store/mvcc/history.ts';
import type { KeyVersion } from '../../store/mvcc/memory/key-version.ts';
import { readLargeRevision, scansPerStep } from './large-revision.ts';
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

/** The result of one read from the history: the events of whole revisions, and the first revision not read. */
interface EventBatch {
  readonly events: readonly EventView[];
  readonly next: number;
}

/** A batch and all that it depends on. The compact revision counts because compaction may hide previous values. */
interface CachedRead {
  readonly watcher: Watcher;
  readonly first: number;
  readonly last: number;
  readonly bytesMax: number;
  readonly compactRevision: number;
  readonly batch: EventBatch;
}

/** A pull starts no further revision once it has this many events, because each must be copied and encoded. */
export const eventsPerPullMax = 512;
/** To find a key or one of its changes in the index costs about as much as to scan this many revisions. */
const scansPerLookup = 8;

/** All watchers of one member. */
export class WatchHub {
  #history: History;
  /** Every synced watcher has received all its events up to this revision. */
  #revision: number;
  readonly #ranges = new RangeIndex<Watcher>();
  readonly #watchers = new AscendingMap<Watcher>();
  #lastId = 0;
  /** Lets many watchers of one prefix share one scan and one event list, which the encoder recognizes by identity. */
  #lastRead: CachedRead | undefined;
  /** Events delivered since this hub was created. */
  delivered = 0;
  /** The number of registered watchers that are unsynced. */
  unsyncedCount = 0;
  /** Set while `wake` calls are outstanding. A watcher may then be unsynced although its owner has not been told. */
  waking = false;
  /** Changes scanned per step. A revision with more changes is read in steps. Tests lower it. */
  scansPerStep = scansPerStep;
  /**
   * The target revision while `advanceInSteps` is matching watchers. A watcher that is added meanwhile has missed part
   * of that, so it must read up to this revision itself.
   */
  #advancingTo: number | undefined;

  constructor(history: History) {
    this.#history = history;
    this.#revision = history.revision;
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
    // The watcher begins unsynced unless `next` is after the revision in the last argument.
    const watcher = new Watcher(spec, range, wake, next, this.#advancingTo ?? this.#revision);
    watcher.id = ++this.#lastId;
    this.#watchers.add(watcher.id, watcher);
    this.#ranges.add(range, watcher);
    if (watcher.isUnsynced) this.unsyncedCount++;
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
   * compact those revisions. Watchers may be added, cancelled and pulled between steps.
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
      this.#markUnsynced(from);
      return;
    }
    // All watchers have read the cached events. Dropping them early keeps their garbage collection cheap.
    if (this.unsyncedCount === 0) this.#history.clearEventCache();
    const matches: Watcher[] = [];
    const pauses = new PauseCounter(this.scansPerStep);
    this.#advancingTo = to;
    // This loop pauses, so it only notes in each watcher its first and last matching revision. `commitMatches` then
    // turns these into its `nextRevision` and `lastRevision`, for all watchers in one step.
    for (let revision = this.#history.roundUp(from); revision <= to; revision = this.#history.roundUp(revision + 1)) {
      const changes = this.#history.versionsAt(revision);
      for (let at = 0; at < changes.length; at++) {
        const { key, version } = changes.at(at) as KeyVersion;
        const type = version > 0 ? 'put' : 'delete';
        this.#ranges.forEach(key, (watcher) => {
          if (revision < watcher.nextRevision || !watcher.wants(type)) return;
          const isFirstMatch = noteMatch(watcher, revision, at);
          if (isFirstMatch) matches.push(watcher);
        });
        if (pauses.due()) yield;
      }
    }
    // Do not yield here: once the revision is updated, a synced watcher counts as up to date with `to` (W6).
    this.#advancingTo = undefined;
    this.#revision = to;
    const woken = this.#history.gapFrom(from) === undefined ? [] : this.#unsyncWatchersInGaps(from);
    // `commitMatches` is true only for a watcher that was synced until now. Others need no wake, or were cancelled.
    for (const watcher of matches) if (watcher.commitMatches()) woken.push(watcher);
    this.unsyncedCount += woken.length;
    this.waking = true;
    // Wake last, because the callbacks may cancel or add watchers.
    for (const watcher of woken) {
      if (!watcher.cancelled) watcher.wake(watcher);
      if (pauses.due()) yield;
    }
    this.waking = false;
  }

  /**
   * A watcher can start at a future revision, which a skip may then leave out. This makes such watchers unsynced and
   * returns them, so that their next `pull` tells them. The caller counts and wakes them.
   */
  #unsyncWatchersInGaps(from: number): Watcher[] {
    const found = [...this.#watchers.values()].filter(
      ({ isUnsynced, nextRevision }) =>
        !isUnsynced && nextRevision > from && this.#oldestStart(nextRevision) > nextRevision,
    );
    for (const watcher of found) {
      watcher.isUnsynced = true;
      watcher.lastRevision = this.#revision;
    }
    return found;
  }

  /**
   * The next events, about `bytesMax` of them but at least one whole revision (W4). Scans at most
   * `watchRevisionsPerPullMax` revisions, so that one long history does not delay other watchers.
   */
  pull(watcher: Watcher, bytesMax: number): PullResult {
    assert(!watcher.cancelled, 'W10: a cancelled watcher must not be pulled');
    if (!watcher.isUnsynced) return { type: 'events', revision: this.#revision, events: [] };
    const { compactRevision } = this.#history;
    const oldest = this.#oldestStart(watcher.nextRevision);
    if (oldest > watcher.nextRevision) return { type: 'compacted', compacted: oldest };
    watcher.nextRevision = this.#history.roundUp(watcher.nextRevision);
    const first = watcher.nextRevision;
    if (this.#isLarge(watcher, first)) {
      const steps = this.#readLarge(watcher, first);
      this.#moveTo(watcher, first + 1);
      return { type: 'large', revision: first, steps };
    }
    const { events, next } = this.#read(watcher, bytesMax, compactRevision);
    this.#moveTo(watcher, next);
    this.delivered += events.length;
    return { type: 'events', revision: watcher.nextRevision - 1, events };
  }

  /** Records that the watcher has read all revisions before `next`, and makes it synced if no later one matches. */
  #moveTo(watcher: Watcher, next: number): void {
    watcher.nextRevision = next;
    if (next <= watcher.lastRevision) return;
    // It skips to the hub's revision, unless it is ahead of that because an advance is in progress.
    watcher.nextRevision = Math.max(next, this.#revision + 1);
    watcher.isUnsynced = false;
    this.unsyncedCount--;
  }

  /** Captures the changes immediately, because compaction may remove them from the history before they are read. */
  #readLarge(watcher: Watcher, revision: number): Steps<LargeRevisionEvents> {
    const changes = this.#history.versionsAt(revision);
    const span = watcher.matchSpan(revision, changes.length);
    return this.#countDelivered(readLargeRevision(watcher, this.#history, changes, span, this.scansPerStep));
  }

  *#countDelivered(steps: Steps<LargeRevisionEvents>): Steps<LargeRevisionEvents> {
    const events = yield* steps;
    this.delivered += events.changes.length;
    return events;
  }

  /** Whether a revision has more changes to scan for this watcher than fit in one step. */
  #isLarge(watcher: Watcher, revision: number): boolean {
    const count = this.#history.changeCount(revision);
    if (count <= this.scansPerStep) return false;
    const [from, to] = watcher.matchSpan(revision, count);
    return to - from > this.scansPerStep;
  }

  /** Returns the events of a revision that may match the watcher. They must fit in one step. */
  #eventsFor(watcher: Watcher, revision: number): readonly KvEvent[] {
    const count = this.#history.changeCount(revision);
    if (count <= this.scansPerStep) return this.#history.eventsAt(revision);
    const changes = this.#history.versionsAt(revision);
    const [from, to] = watcher.matchSpan(revision, count);
    return Array.from({ length: to - from }, (_, at) => this.#history.toEvent(changes.at(from + at) as KeyVersion));
  }

  /**
   * Reads the watcher's next revisions until a limit is reached. It stops before a gap, and before a revision that must
   * be read in steps.
   */
  #read(watcher: Watcher, bytesMax: number, compactRevision: number): EventBatch {
    const first = watcher.nextRevision;
    const beforeGap = this.#history.gapFrom(first)?.after ?? watcher.lastRevision;
    const last = Math.min(watcher.lastRevision, beforeGap);
    // Many watchers of one prefix are woken together, and then make the same read one after another.
    const cached = this.#lastRead;
    const hasSameBounds = cached?.first === first && cached.last === last && cached.bytesMax === bytesMax;
    if (hasSameBounds && cached.compactRevision === compactRevision && watcher.hasSameQuery(cached.watcher)) {
      return cached.batch;
    }
    const events: EventView[] = [];
    let bytes = 0;
    const changed = this.#findChanged(watcher, first, last);
    // Without a list of the revisions that matter, every revision is scanned, so their number needs a limit.
    const end = changed === undefined ? Math.min(last + 1, first + watchRevisionsPerPullMax) : last + 1;
    let next = takeNextRevision(changed, first, end);
    // A revision can have many changes, so the same limit also applies to those.
    let scannedChanges = 0;
    for (; next < end && bytes < bytesMax; next = takeNextRevision(changed, next + 1, end)) {
      if (events.length >= eventsPerPullMax || scannedChanges >= watchRevisionsPerPullMax) break;
      if (next > first && this.#isLarge(watcher, next)) break;
      const candidates = this.#eventsFor(watcher, next);
      scannedChanges += candidates.length;
      for (const event of candidates) {
        if (!watcher.wants(event.type) || !watcher.covers(event.key)) continue;
        const view = event.view(watcher.spec.prevKv);
        events.push(view);
        bytes += eventBytes(view);
      }
    }
    const batch = { events, next };
    const isCacheable = bytes <= watchCachedBatchBytesMax;
    this.#lastRead = isCacheable ? { watcher, first, last, bytesMax, compactRevision, batch } : undefined;
    return batch;
  }

  /**
   * Thousands of watchers of a few keys each can be behind at once, for example when their client reconnects. If each
   * scanned all changes since its start, the work would be quadratic. So this lists the revisions to read, newest
   * first. Returns undefined if a scan is cheaper.
   */
  #findChanged({ range }: Watcher, first: number, last: number): number[] | undefined {
    const scanCost = Math.min(last - first, watchRevisionsPerPullMax);
    const lookupsMax = Math.floor(scanCost / scansPerLookup);
    return lookupsMax > 0 ? this.#history.revisionsThatChanged(range, first, last, lookupsMax) : undefined;
  }

  /**
   * Switches to the history of an installed snapshot, and wakes the watchers that may have missed events. They resume
   * at their position, or get `compacted` on their next pull. If the old state was corrupt, the revision may decrease,
   * and every watcher is woken because the events it received are invalid. A synced one has nothing to pull, but its
   * owner, such as a waiter for a lock, can then read the state again.
   */
  replaceHistory(history: History, wasCorrupt = false): void {
    if (wasCorrupt) this.#revision = Math.min(this.#revision, history.revision);
    assert(history.revision >= this.#revision, 'W2: an installed snapshot must not be older than the state');
    const from = this.#revision + 1;
    this.#history = history;
    this.#lastRead = undefined;
    this.#revision = history.revision;
    this.#markUnsynced(from);
    if (wasCorrupt) for (const watcher of this.#watchers.values()) if (!watcher.cancelled) watcher.wake(watcher);
  }

  /** Makes every synced watcher read from `from` on, unless it starts at a later revision. */
  #markUnsynced(from: number): void {
    const woken: Watcher[] = [];
    for (const watcher of this.#watchers.values()) {
      watcher.clearSpan();
      if (watcher.isUnsynced) {
        watcher.lastRevision = this.#revision;
        continue;
      }
      watcher.nextRevision = Math.max(watcher.nextRevision, from);
      watcher.isUnsynced = watcher.nextRevision <= this.#revision;
      watcher.lastRevision = this.#revision;
      if (watcher.isUnsynced) woken.push(watcher);
    }
    this.unsyncedCount += woken.length;
    for (const watcher of woken) if (!watcher.cancelled) watcher.wake(watcher);
  }
}

/** Notes that the change at position `at` of `revision` matches. Returns whether it is the first in this advance. */
function noteMatch(watcher: Watcher, revision: number, at: number): boolean {
  const isFirst = watcher.firstMatch === 0;
  if (isFirst) {
    watcher.firstMatch = revision;
    watcher.matchFrom = at;
  }
  // [matchFrom, matchTo) becomes the span, which is kept only for the first matching revision.
  if (watcher.firstMatch === revision) watcher.matchTo = at + 1;
  watcher.lastMatch = revision;
  return isFirst;
}

/** The next revision to read: the oldest that is left in `changed` if there is such a list, and otherwise `inOrder`. */
function takeNextRevision(changed: number[] | undefined, inOrder: number, end: number): number {
  return changed === undefined ? inOrder : (changed.pop() ?? end);
}

/** An event's size on the wire, with a fixed estimate for its numeric fields and tags. It only bounds a pull. */
export function eventBytes({ kv, prevKv }: EventView): number {
  const prevBytes = prevKv === undefined ? 0 : prevKv.key.length + prevKv.value.length + 32;
  return kv.key.length + kv.value.length + 48 + prevBytes;
}
