/**
 * The in-memory Raft log: the entries above its `LogBase`. It tracks how far they have been submitted to the WAL
 * (`written`) and synced (`persisted`). Truncation lowers both, and also the last index of the write in flight, so a
 * completing write never marks a replaced entry as durable.
 * Invariants: R3 (log matching), R6 (persist before sending), R9 (callers truncate only at a conflict).
 */
import { assert } from '../../base/assert.ts';
import type { Entry, Index, LogBase, Term } from './entry.ts';

/** Entries base.index + 1 … lastIndex, without a gap. */
export class RaftLog {
  #base: LogBase;
  #entries: Entry[];
  #bytes: number;
  #written: Index;
  #persisted: Index;
  /** Highest index in the current write that this log still holds unchanged. */
  #inFlightIndex: Index;

  /** `entries` come from the disk, so they count as persisted. */
  constructor(base: LogBase, entries: readonly Entry[]) {
    this.#base = base;
    this.#entries = [...entries];
    this.#bytes = totalPayloadBytes(entries);
    const isContiguous = entries.every((entry, i) => entry.index === base.index + 1 + i);
    assert(isContiguous, 'the restored log must have no gap');
    this.#written = this.lastIndex;
    this.#persisted = this.lastIndex;
    this.#inFlightIndex = this.lastIndex;
  }

  get base(): LogBase {
    return this.#base;
  }
  get lastIndex(): Index {
    return this.#base.index + this.#entries.length;
  }
  get lastTerm(): Term {
    return this.#entries.at(-1)?.term ?? this.#base.term;
  }
  /** Payload bytes of all entries. */
  get bytes(): number {
    return this.#bytes;
  }
  /** The last index submitted to the WAL. Invariant: persisted <= written <= lastIndex. */
  get written(): Index {
    return this.#written;
  }
  /** The last synced index. Only entries up to it may be acknowledged (R6). */
  get persisted(): Index {
    return this.#persisted;
  }

  /** The term at `index`; undefined below the base and above the end. */
  term(index: Index): Term | undefined {
    if (index === this.#base.index) return this.#base.term;
    return this.#entries[index - this.#base.index - 1]?.term;
  }

  /** Whether a log with this last entry is at least as up to date as ours: by term, then index (Raft thesis §3.6.1). */
  isUpToDate(lastIndex: Index, lastTerm: Term): boolean {
    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex);
  }

  /**
   * The highest index ≤ `index` whose term is ≤ `term`: the most that a log with (`index`, `term`) can share with this
   * one. Skips a whole conflicting term in one step (etcd raft/log.go findConflictByTerm). Returns `index` itself if it
   * is below the base.
   */
  findConflictByTerm(index: Index, term: Term): Index {
    let high = Math.min(index, this.lastIndex);
    if (high <= this.#base.index) return high;
    if ((this.term(high) as Term) <= term) return high;
    let low = this.#base.index;
    // Terms never decrease along a log. The result lies in [low, high), and term(high) > term throughout.
    while (high - low > 1) {
      const middle = low + Math.floor((high - low) / 2);
      if ((this.term(middle) as Term) <= term) low = middle;
      else high = middle;
    }
    return low;
  }

  /** The entries `from` … `to` within `bytesMax` payload bytes, and always the first. `from` must be above the base. */
  slice(from: Index, to = this.lastIndex, bytesMax = Number.POSITIVE_INFINITY): Entry[] {
    assert(from > this.#base.index, 'a slice must begin above the compacted entries');
    const start = from - this.#base.index - 1;
    const end = Math.min(to - this.#base.index, this.#entries.length);
    let stop = start;
    let bytes = 0;
    while (stop < end) {
      bytes += (this.#entries[stop] as Entry).payload.length;
      if (bytes > bytesMax && stop > start) break;
      stop++;
    }
    return this.#entries.slice(start, stop);
  }

  /** Payload bytes of the entries `from` … `to`. */
  payloadBytes(from: Index, to: Index): number {
    let bytes = 0;
    for (let i = from - this.#base.index - 1; i < to - this.#base.index; i++) {
      bytes += (this.#entries[i] as Entry).payload.length;
    }
    return bytes;
  }

  /** The lowest index followed by at most `entriesMax` entries and `bytesMax` payload bytes. */
  indexBeforeTail(entriesMax: number, bytesMax: number): Index {
    const lowest = Math.max(0, this.#entries.length - entriesMax);
    if (this.#bytes <= bytesMax) return this.#base.index + lowest;
    let bytes = 0;
    for (let i = this.#entries.length; i > lowest; i--) {
      bytes += (this.#entries[i - 1] as Entry).payload.length;
      if (bytes > bytesMax) return this.#base.index + i;
    }
    return this.#base.index + lowest;
  }

  /** Adds entries at the end, without a gap. */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      assert(entry.index === this.lastIndex + 1, 'an append must leave no gap');
      assert(entry.term >= this.lastTerm, 'terms must not decrease along the log');
      this.#entries.push(entry);
      this.#bytes += entry.payload.length;
    }
  }

  /** Removes all entries from `index` on. The caller appends their replacements at once, overwriting them on disk. */
  truncateFrom(index: Index): void {
    assert(index > this.#base.index && index <= this.lastIndex, 'a truncation must begin within the log');
    this.#bytes -= totalPayloadBytes(this.#entries.splice(index - this.#base.index - 1));
    this.#written = Math.min(this.#written, index - 1);
    this.#persisted = Math.min(this.#persisted, index - 1);
    this.#inFlightIndex = Math.min(this.#inFlightIndex, index - 1);
  }

  /** Takes the entries for the next write: at most `bytesMax` payload bytes, but at least one entry if any waits. */
  takeUnwritten(bytesMax: number): Entry[] {
    const entries = this.slice(this.#written + 1, this.lastIndex, bytesMax);
    this.#written += entries.length;
    this.#inFlightIndex = this.#written;
    return entries;
  }

  /** Records that the write in flight has been synced. */
  finishWrite(): void {
    this.#persisted = Math.max(this.#persisted, this.#inFlightIndex);
    assert(this.#persisted <= this.#written, 'R6: persisted entries must have been written');
  }

  /** Drops the entries up to `to`, which the backend already reflects. */
  compact(to: LogBase): void {
    if (to.index <= this.#base.index) return;
    assert(this.term(to.index) === to.term, 'R3: the backend and the log must agree on the term of an index');
    assert(to.index <= this.#persisted, 'compacted entries must be on disk');
    this.#bytes -= totalPayloadBytes(this.#entries.splice(0, to.index - this.#base.index));
    this.#base = to;
  }

  /** Starts the log at an installed snapshot's `base`. Later entries stay only if the log has that very entry. */
  restore(base: LogBase): void {
    const kept = this.term(base.index) === base.term ? this.#entries.slice(base.index - this.#base.index) : [];
    this.#base = base;
    this.#entries = kept;
    this.#bytes = totalPayloadBytes(kept);
    // The installation has written the kept entries together with the snapshot.
    this.#written = this.lastIndex;
    this.#persisted = this.lastIndex;
    this.#inFlightIndex = this.lastIndex;
  }
}

export function totalPayloadBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const { payload } of entries) bytes += payload.length;
  return bytes;
}
