/**
 * One watcher: its request, and how far it has read. A watcher is a cursor, not a queue, so a slow reader costs no memory. `hub.ts`
 * delivers events, `ranges.ts` finds the watchers of a key. Keeps W7 (filters and range exact), W8 (prev_kv).
 */
import { type ByteString, byteString } from '../base/bytes.ts';
import type { KvEvent, RevisionChanges } from '../state/events.ts';

/** The hub's source: all events since the compact revision, in memory. `state/history.ts` implements it. */
export interface EventHistory {
  /** The newest revision; may grow between two calls of the hub. */
  readonly revision: number;
  /** Older revisions cannot be watched; this revision's events remain, as clients resume at it (etcd). */
  readonly compactRevision: number;
  /** The events of one revision in sub order; empty if it has none. */
  eventsOf(revision: number): readonly KvEvent[];
  /** No watcher needs the events made so far. */
  forgetEvents(): void;
  /** Their number. */
  countOf(revision: number): number;
  /** The changes behind them, in the same order. */
  revisionOf(revision: number): RevisionChanges;
}

/** A client's request. An empty `rangeEnd` selects that key alone; the single byte 0, all from `key` on; others, [key, rangeEnd). */
export interface WatchSpec {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** First revision wanted; 0: the next one. A future revision delivers nothing earlier. */
  readonly startRevision: number;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /** Include the previous version in each event. */
  readonly prevKv: boolean;
}

/** A range of keys in the core's form. `low` is included, `high` is not; `high` undefined means no upper bound. */
export interface KeyRange {
  readonly low: ByteString;
  readonly high: ByteString | undefined;
}

/** The range of a spec, or undefined if it can contain no key (etcd: an empty watcher range). */
export function rangeOf(spec: WatchSpec): KeyRange | undefined {
  const low = byteString(spec.key);
  if (spec.rangeEnd.length === 0) return { low, high: `${low}\0` };
  const high = byteString(spec.rangeEnd);
  if (high === '\0') return { low, high: undefined };
  return low < high ? { low, high } : undefined;
}

/** Where the events of a revision lie that concern a watcher. */
interface Place {
  readonly revision: number;
  readonly from: number;
  readonly to: number;
}
const nowhere: Place = { revision: 0, from: 0, to: 0 };

/**
 * A registered watch. Created by `Hub.watch`; only the hub moves the cursor.
 * Either it is *synced*: it has pulled all its events up to the hub's revision, and `nextRevision` is only the earliest future revision to
 * deliver. Or it *lags*: `nextRevision` is the first unread revision, and its owner must pull.
 */
export class Watcher {
  readonly spec: WatchSpec;
  readonly range: KeyRange;
  /** Called when a synced watcher has events to pull; not called again until it has synced. */
  readonly wake: (watcher: Watcher) => void;
  /** For the hub only. */
  nextRevision: number;
  /** For the hub only: the last revision that may concern a lagging watcher. */
  lastRevision: number;
  /** For the hub only. */
  lags: boolean;
  /** For the hub only. */
  cancelled = false;
  number = 0;
  /** For the hub only, while it advances: the first and last new revision that concern it, and where in the first one its events lie. */
  firstNew = 0;
  lastNew = 0;
  newFrom = 0;
  newTo = 0;
  /** Where the events lie that concern it in the revision that made it lag. */
  #place = nowhere;

  constructor(
    spec: WatchSpec,
    range: KeyRange,
    wake: (watcher: Watcher) => void,
    nextRevision: number,
    hubRevision: number,
  ) {
    this.spec = spec;
    this.range = range;
    this.wake = wake;
    this.nextRevision = nextRevision;
    this.lastRevision = hubRevision;
    this.lags = nextRevision <= hubRevision;
  }

  /** For the hub only: takes note of the new revisions. Returns whether it must be woken. */
  learn(): boolean {
    const { firstNew, lastNew } = this;
    this.firstNew = 0;
    // It may have read them already.
    if (this.cancelled || lastNew < this.nextRevision) return false;
    this.lastRevision = lastNew;
    if (this.lags) return false;
    this.lags = true;
    this.nextRevision = firstNew;
    this.#place = { revision: firstNew, from: this.newFrom, to: this.newTo };
    return true;
  }

  /** The indexes between which the events of a revision with `count` changes lie that may concern it. */
  near(revision: number, count: number): readonly [number, number] {
    const { from, to } = this.#place;
    return revision === this.#place.revision ? [from, to] : [0, count];
  }

  /** For the hub only: another history may number its changes differently. */
  forgetPlace(): void {
    this.#place = nowhere;
  }

  /** Whether the filters admit this type of event. */
  admits(type: KvEvent['type']): boolean {
    return type === 'put' ? !this.spec.noPut : !this.spec.noDelete;
  }

  /** Whether both watchers receive the same events in the same form. */
  readsLike(other: Watcher): boolean {
    const { noPut, noDelete, prevKv } = this.spec;
    const { spec, range } = other;
    if (noPut !== spec.noPut || noDelete !== spec.noDelete || prevKv !== spec.prevKv) return false;
    return this.range.low === range.low && this.range.high === range.high;
  }

  /** True if `key` lies in the range. */
  covers(key: ByteString): boolean {
    return this.range.low <= key && (this.range.high === undefined || key < this.range.high);
  }
}
