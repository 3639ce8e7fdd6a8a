/**
 * The entries that a replay has read so far. As in Raft, those of a later group may replace earlier ones.
 *
 * Each group names the first segment that the log still needs, and older ones are then deleted. A crash may leave some
 * of these behind. Such *leftover* segments are replayed too, because only the last group tells which they are. A
 * leftover may replace entries of a segment that is deleted already, so the list can begin at a lower index later.
 * Invariants: S2 (corrupt data is never used).
 */
import { PauseCounter, valueCost } from '../../base/steps.ts';
import type { Entry, Index, LogBase } from '../../core/raft/entry.ts';
import type { GroupHeader } from './wal-group.ts';

/** The payloads that `copyIfSparse` copies between yields. A large payload counts as several. */
const smallCopiesPerStep = 64;

export class ReplayedEntries {
  readonly #entries: Entry[] = [];
  readonly #retain: (entry: Entry) => Entry;
  /** The index of `#entries[0]`. */
  #firstIndex: Index;
  #last: LogBase;
  /** The last segment that has lowered `#firstIndex`. */
  #lastSegmentReachingBack: number | undefined;

  constructor(base: LogBase, retain: (entry: Entry) => Entry) {
    this.#firstIndex = base.index + 1;
    this.#last = base;
    this.#retain = retain;
  }

  get last(): LogBase {
    return this.#last;
  }

  /**
   * Returns a segment from `firstSegment` on that has replaced entries before the oldest one read. Only a leftover may
   * do so, because `WalTail.dropUpTo` never lets the log begin at or before such a segment.
   */
  findOverwriteBeforeStart(firstSegment: number): number | undefined {
    const segment = this.#lastSegmentReachingBack;
    return segment !== undefined && segment >= firstSegment ? segment : undefined;
  }

  /** Adds a group's entries, or describes why they do not fit. */
  append(group: GroupHeader, entries: readonly Entry[]): string | undefined {
    const first = entries[0];
    if (first === undefined) return undefined;
    if (first.index > this.#last.index + 1) {
      return `group ${group.number} begins at index ${first.index}, the log ends at ${this.#last.index}`;
    }
    if (first.index < this.#firstIndex) {
      this.#firstIndex = first.index;
      this.#lastSegmentReachingBack = group.segment;
    }
    this.#entries.length = first.index - this.#firstIndex;
    for (const entry of entries) {
      if (entry.index !== this.#firstIndex + this.#entries.length) return `group ${group.number} has a gap`;
      this.#entries.push(this.#retain(entry));
      this.#last = { index: entry.index, term: entry.term };
    }
    return undefined;
  }

  /** Applies `copyIfSparse` to the entries from `index` onward. */
  release(file: Uint8Array, index: Index): Generator<undefined, void> {
    return copyIfSparse(this.#entries, index - this.#firstIndex, file);
  }

  /** Drops the entries up to `base`, which are those of leftover segments, and returns the others. */
  takeAfter(base: LogBase): Entry[] {
    this.#entries.splice(0, base.index + 1 - this.#firstIndex);
    return this.#entries;
  }
}

/**
 * The payloads of replayed entries are views of `file`, so a few small entries would keep a whole segment in memory. If
 * those from `entries[from]` onward fill less than half of the file, this replaces them with copies.
 */
export function* copyIfSparse(entries: Entry[], from: number, file: Uint8Array): Generator<undefined, void> {
  const segmentEntries = entries.slice(from);
  if (2 * segmentEntries.reduce((sum, { payload }) => sum + payload.length, 0) >= file.length) return;
  const pauses = new PauseCounter(smallCopiesPerStep);
  for (const [i, entry] of segmentEntries.entries()) {
    if (pauses.due(valueCost(entry.payload.length))) yield;
    if (entry.payload.buffer === file.buffer) entries[from + i] = { ...entry, payload: Buffer.from(entry.payload) };
  }
}
