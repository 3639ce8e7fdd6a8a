/**
 * Delivers applied revisions to watchers. `advance` runs after applies and only *wakes*; `pull` reads from the history in memory, at the
 * reader's pace, so that no reader delays an apply or makes the hub hold bytes for it (W12). Streams, encoding and progress timers are in
 * `services` and `wire`. Keeps W1 ordered, W2 unique, W3 gapless, W4 atomic per revision, W5 resumable, W7 filters and range, W8 prev_kv,
 * W9 compaction is reported, W10 only applied events and nothing before a future start, W11 only watchers whose range matches are woken.
 */
import { AscendingMap } from '../base/ascending-map.ts';
import { assert } from '../base/assert.ts';
import { watchRevisionsPerPullMax, watchRunBytesMax } from '../base/limits.ts';
import { finish, Pauses, type Steps } from '../base/steps.ts';
import type { EventView, KvEvent, LongEvents } from '../state/events.ts';
import { LastRead, type Read } from './last-read.ts';
import { looksPerStep, readingLong } from './long-revision.ts';
import { Ranges } from './ranges.ts';
import { type EventHistory, rangeOf, Watcher, type WatchSpec } from './watcher.ts';

/** Reasons to refuse a watcher. `compacted`: the start lies below this compact revision (W9). */
export type WatchRefusal =
  | { readonly type: 'compacted'; readonly compacted: number }
  /** `key` is not below `rangeEnd`: no key can match. */
  | { readonly type: 'emptyRange' };

/** The result of a pull. */
export type Pulled =
  /**
   * Events of whole revisions, in order. The watcher has then seen everything up to and including `revision`. `events` may be empty; pull
   * again while `synced` is false and there is room.
   */
  | { readonly type: 'events'; readonly revision: number; readonly events: readonly EventView[] }
  /** One revision with very many changes, to read in steps: perhaps none of them concerns the watcher, which has then seen it. */
  | { readonly type: 'long'; readonly revision: number; readonly reading: Steps<LongEvents> }
  /** Compaction overtook the watcher: it receives nothing more; cancel it. */
  | { readonly type: 'compacted'; readonly compacted: number };

/** A pull begins no further revision after so many events, each of which is copied and encoded. */
export const eventsPerPullMax = 512;

/** All watchers of one member. */
export class Hub {
  #history: EventHistory;
  /** Every watcher either lags, or has seen everything up to this revision. */
  #revision: number;
  readonly #ranges = new Ranges<Watcher>();
  readonly #watchers = new AscendingMap<Watcher>();
  #numbered = 0;
  readonly #lastRead = new LastRead();
  /** Events delivered since this hub was created. */
  delivered = 0;
  /** Number of watchers with events to pull. */
  lagging = 0;
  /** Not all watchers that lag have been woken, so a stream does not know whether its own have seen everything. */
  waking = false;
  /** Changes looked at between two pauses; a revision with more is long. Tests lower it. */
  looksPerStep = looksPerStep;
  /** The newest revision while its watchers are sought. */
  #advancingTo: number | undefined;

  constructor(history: EventHistory) {
    this.#history = history;
    this.#revision = history.revision;
  }

  /** Watchers registered. */
  get count(): number {
    return this.#watchers.size;
  }

  /** The last revision for which watchers were woken. */
  get revision(): number {
    return this.#revision;
  }

  /**
   * Registers a watcher. One that starts in the past lags from the beginning: pull it, as `wake` is not called for existing events. `wake`
   * is called inside a turn and may only set a flag; it may be called again after a pull that synced.
   */
  watch(spec: WatchSpec, wake: (watcher: Watcher) => void): Watcher | WatchRefusal {
    const range = rangeOf(spec);
    if (range === undefined) return { type: 'emptyRange' };
    const start = spec.startRevision;
    const { compactRevision, revision } = this.#history;
    if (start !== 0 && start < compactRevision) return { type: 'compacted', compacted: compactRevision };
    const next = start === 0 ? revision + 1 : start;
    const watcher = new Watcher(spec, range, wake, next, this.#advancingTo ?? this.#revision);
    watcher.number = ++this.#numbered;
    this.#watchers.add(watcher.number, watcher);
    this.#ranges.add(range, watcher);
    if (watcher.lags) this.lagging++;
    return watcher;
  }

  /** Removes a watcher; repeated calls are harmless. */
  cancel(watcher: Watcher): void {
    if (!this.#watchers.delete(watcher.number)) return;
    watcher.cancelled = true;
    if (watcher.lags) this.lagging--;
    this.#ranges.remove(watcher.range, watcher);
  }

  /** Whether the watcher has pulled all its events up to the hub's revision (only then may progress be reported, W6). */
  synced(watcher: Watcher): boolean {
    return !watcher.lags;
  }

  /** As `advancing`, at once. */
  advance(): void {
    finish(this.advancing());
  }

  /**
   * Wakes the synced watchers that the new revisions concern, in steps; lagging ones cost nothing. Call it after each applied entry: once a
   * later entry compacts a revision, its events and so its watchers are unknown. In a pause watchers may come, go and read.
   */
  *advancing(): Steps<void> {
    const from = this.#revision + 1;
    const to = this.#history.revision;
    assert(to >= this.#revision, 'W2: the history went back');
    if (this.#watchers.size === 0) {
      this.#revision = to;
      return;
    }
    if (from < this.#history.compactRevision) {
      // One entry wrote and compacted these revisions: their events are unknown, and watchers must learn that (W9).
      this.#revision = to;
      this.#lagFrom(from);
      return;
    }
    if (this.lagging === 0) this.#history.forgetEvents();
    const concerned: Watcher[] = [];
    const pauses = new Pauses(this.looksPerStep);
    this.#advancingTo = to;
    for (let revision = from; revision <= to; revision++) {
      const changes = this.#history.revisionOf(revision);
      for (let at = 0; at < changes.count; at++) {
        const { key, version } = changes.changeAt(at);
        const type = version > 0 ? 'put' : 'delete';
        this.#ranges.forEach(key, (watcher) => {
          if (revision < watcher.nextRevision || !watcher.admits(type)) return;
          if (watcher.firstNew === 0) {
            watcher.firstNew = revision;
            watcher.newFrom = at;
            concerned.push(watcher);
          }
          if (watcher.firstNew === revision) watcher.newTo = at + 1;
          watcher.lastNew = revision;
        });
        if (pauses.due()) yield true;
      }
    }
    // At once, as from here on a synced watcher has seen everything up to `to` (W6).
    this.#advancingTo = undefined;
    this.#revision = to;
    const woken = concerned.filter((watcher) => watcher.learn());
    this.lagging += woken.length;
    this.waking = true;
    // Only now, as a wake may cancel or add watchers.
    for (const watcher of woken) {
      if (!watcher.cancelled) watcher.wake(watcher);
      if (pauses.due()) yield true;
    }
    this.waking = false;
  }

  /**
   * The next events, about `bytesMax` of them but at least one whole revision (W4). Reads at most `watchRevisionsPerPullMax` revisions, so
   * that one long history does not delay other watchers.
   */
  pull(watcher: Watcher, bytesMax: number): Pulled {
    assert(!watcher.cancelled, 'W10: pulls a cancelled watcher');
    if (!watcher.lags) return { type: 'events', revision: this.#revision, events: [] };
    const { compactRevision } = this.#history;
    if (watcher.nextRevision < compactRevision) return { type: 'compacted', compacted: compactRevision };
    const first = watcher.nextRevision;
    const long = this.#isLong(watcher, first) ? this.#readingLong(watcher, first) : undefined;
    const { events, next } = long === undefined ? this.#read(watcher, bytesMax, compactRevision) : noEvents(first + 1);
    watcher.nextRevision = next;
    if (watcher.nextRevision > watcher.lastRevision) {
      // Later revisions do not concern it, and need not be read. It may have read the newest while the hub advances.
      watcher.nextRevision = Math.max(next, this.#revision + 1);
      watcher.lags = false;
      this.lagging--;
    }
    if (long !== undefined) return { type: 'long', revision: first, reading: long };
    this.delivered += events.length;
    return { type: 'events', revision: watcher.nextRevision - 1, events };
  }

  /** Takes the changes at once: a sweep may remove them from the history before they are read. */
  #readingLong(watcher: Watcher, revision: number): Steps<LongEvents> {
    const changes = this.#history.revisionOf(revision);
    const near = watcher.near(revision, changes.count);
    return this.#delivering(readingLong(watcher, changes, near, this.looksPerStep));
  }

  *#delivering(reading: Steps<LongEvents>): Steps<LongEvents> {
    const events = yield* reading;
    this.delivered += events.changes.length;
    return events;
  }

  /** Whether one step is not enough to look for a watcher's events in a revision. */
  #isLong(watcher: Watcher, revision: number): boolean {
    const count = this.#history.countOf(revision);
    if (count <= this.looksPerStep) return false;
    const [from, to] = watcher.near(revision, count);
    return to - from > this.looksPerStep;
  }

  /** The events of a revision that is not long for this watcher: all that may concern it. */
  #eventsFor(watcher: Watcher, revision: number): readonly KvEvent[] {
    const count = this.#history.countOf(revision);
    if (count <= this.looksPerStep) return this.#history.eventsOf(revision);
    const changes = this.#history.revisionOf(revision);
    const [from, to] = watcher.near(revision, count);
    return Array.from({ length: to - from }, (_, at) => changes.eventAt(from + at));
  }

  /** Reads the events for a watcher's next pull. */
  #read(watcher: Watcher, bytesMax: number, compactRevision: number): Read {
    const last = Math.min(watcher.lastRevision, watcher.nextRevision + watchRevisionsPerPullMax - 1);
    const known = this.#lastRead.find(watcher, last, bytesMax, compactRevision);
    if (known !== undefined) return known;
    const events: EventView[] = [];
    let bytes = 0;
    let next = watcher.nextRevision;
    let looks = 0;
    for (
      ;
      next <= last && bytes < bytesMax && events.length < eventsPerPullMax && looks < watchRevisionsPerPullMax;
      next++
    ) {
      if (next > watcher.nextRevision && this.#isLong(watcher, next)) break;
      const found = this.#eventsFor(watcher, next);
      looks += found.length;
      for (const event of found) {
        if (!watcher.admits(event.type) || !watcher.covers(event.key)) continue;
        const view = event.view(watcher.spec.prevKv);
        events.push(view);
        bytes += eventBytes(view);
      }
    }
    const read = { events, next };
    if (bytes <= watchRunBytesMax) this.#lastRead.keep(watcher, last, bytesMax, compactRevision, read);
    else this.#lastRead.forget();
    return read;
  }

  /**
   * A snapshot replaced the state: watchers continue at their position in the new history, or learn at the next pull that compaction
   * overtook them. Wakes all watchers that the skipped revisions may concern. If the old state was wrong, revisions may go back: wakes
   * every watcher, as events it received are void.
   */
  replaceHistory(history: EventHistory, wasWrong = false): void {
    if (wasWrong) this.#revision = Math.min(this.#revision, history.revision);
    assert(history.revision >= this.#revision, 'W2: a snapshot older than the state was installed');
    const from = this.#revision + 1;
    this.#history = history;
    this.#lastRead.forget();
    this.#revision = history.revision;
    this.#lagFrom(from);
    if (wasWrong) for (const watcher of this.#watchers.values()) if (!watcher.cancelled) watcher.wake(watcher);
  }

  /** Makes every synced watcher read from `from` on, unless it starts at a later revision. */
  #lagFrom(from: number): void {
    const woken: Watcher[] = [];
    for (const watcher of this.#watchers.values()) {
      watcher.forgetPlace();
      if (watcher.lags) {
        watcher.lastRevision = this.#revision;
        continue;
      }
      watcher.nextRevision = Math.max(watcher.nextRevision, from);
      watcher.lags = watcher.nextRevision <= this.#revision;
      watcher.lastRevision = this.#revision;
      if (watcher.lags) woken.push(watcher);
    }
    this.lagging += woken.length;
    for (const watcher of woken) if (!watcher.cancelled) watcher.wake(watcher);
  }
}

const noEvents = (next: number): Read => ({ events: [], next });

/** Approximate size of an event on the wire; only used to bound a pull. */
export function eventBytes({ kv, prevKv }: EventView): number {
  const prevBytes = prevKv === undefined ? 0 : prevKv.key.length + prevKv.value.length + 32;
  return kv.key.length + kv.value.length + 48 + prevBytes;
}
