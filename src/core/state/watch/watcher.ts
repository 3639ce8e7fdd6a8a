/**
 * A watcher's request and read position. A watcher is a cursor over the history rather than a queue, so a slow reader
 * uses no extra memory. `WatchHub` delivers its events.
 * Invariants: W7 (only matching events), W8 (exact previous values).
 */
import { type ByteString, byteString } from '../../../base/bytes.ts';
import type { KvEvent } from '../../store/mvcc/events.ts';
import type { Interval } from '../../store/mvcc/key-index.ts';

/** A watch request. `key` and `rangeEnd` are as for `toInterval`. */
export interface WatchSpec {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** The first revision to deliver, which may be in the future. 0 means the next revision. */
  readonly startRevision: number;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /** Include the previous version in each event. */
  readonly prevKv: boolean;
}

/** The range of a spec, or undefined if it can contain no key (etcd: an empty watcher range). */
export function toKeyRange(spec: WatchSpec): Interval | undefined {
  const from = byteString(spec.key);
  if (spec.rangeEnd.length === 0) return { from, to: `${from}\0` };
  const to = byteString(spec.rangeEnd);
  if (to === '\0') return { from, to: undefined };
  return from < to ? { from, to } : undefined;
}

/** Of the changes in `revision`, only those with an index in [from, to) can match the watcher. */
interface MatchSpan {
  readonly revision: number;
  readonly from: number;
  readonly to: number;
}
const noSpan: MatchSpan = { revision: 0, from: 0, to: 0 };
/** No revision has this number. */
const noMatch = 0;

/** A registered watch. Only `WatchHub` creates watchers and modifies their fields, and it describes their states. */
export class Watcher {
  readonly spec: WatchSpec;
  readonly range: Interval;
  /** Called when a synced watcher has events to pull; not called again until it has synced. */
  readonly wake: (watcher: Watcher) => void;
  /** The revision before the first that it delivers. */
  readonly startsAfter: number;
  /** The first unread revision. For a synced watcher, only a lower bound for its future events. */
  nextRevision: number;
  /** The last revision that may match an unsynced watcher. */
  lastRevision = 0;
  isUnsynced = false;
  cancelled = false;
  id = 0;
  /** What `noteMatch` has noted: the last and first revision that match, and the index range in the first. */
  lastMatch = noMatch;
  #firstMatch = noMatch;
  #matchFrom = 0;
  #matchTo = 0;
  /** The matches in the revision that made the watcher unsynced. */
  #span = noSpan;

  constructor(spec: WatchSpec, range: Interval, wake: (watcher: Watcher) => void, nextRevision: number) {
    this.spec = spec;
    this.range = range;
    this.wake = wake;
    this.startsAfter = nextRevision - 1;
    this.nextRevision = nextRevision;
  }

  /** Notes that the change with index `at` in `revision` matches. Returns whether it is the first noted match. */
  noteMatch(revision: number, at: number): boolean {
    const isFirst = this.#firstMatch === noMatch;
    if (isFirst) {
      this.#firstMatch = revision;
      this.#matchFrom = at;
    }
    if (this.#firstMatch === revision) this.#matchTo = at + 1;
    this.lastMatch = revision;
    return isFirst;
  }

  /** Returns the first noted revision. The next `noteMatch` begins new notes. */
  takeFirstMatch(): number {
    const firstMatch = this.#firstMatch;
    this.#firstMatch = noMatch;
    return firstMatch;
  }

  /** Keeps the noted index range of the first match for `matchSpan`. */
  keepMatchIndexes(firstMatch: number): void {
    this.#span = { revision: firstMatch, from: this.#matchFrom, to: this.#matchTo };
  }

  /** Returns the index range that may contain matches, for a revision with `count` changes. */
  matchSpan(revision: number, count: number): readonly [number, number] {
    const { from, to } = this.#span;
    return revision === this.#span.revision ? [from, to] : [0, count];
  }

  /** Called when the history is replaced, because the new one may index its changes differently. */
  clearMatchIndexes(): void {
    this.#span = noSpan;
  }

  /** Whether the request's filters let this type of event through. */
  wants(type: KvEvent['type']): boolean {
    return type === 'put' ? !this.spec.noPut : !this.spec.noDelete;
  }

  covers(key: ByteString): boolean {
    return this.range.from <= key && (this.range.to === undefined || key < this.range.to);
  }

  /** Whether both watchers receive the same events in the same form. */
  hasSameQuery(other: Watcher): boolean {
    const { noPut, noDelete, prevKv } = this.spec;
    const { spec, range } = other;
    if (noPut !== spec.noPut || noDelete !== spec.noDelete || prevKv !== spec.prevKv) return false;
    return this.range.from === range.from && this.range.to === range.to;
  }
}
