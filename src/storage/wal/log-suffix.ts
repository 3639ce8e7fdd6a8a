/**
 * The synced part of the log that the backend does not cover yet. The repair of a damaged data directory copies it to a
 * new WAL, because Raft's log in memory may already differ from what is on disk. The entries are shared with Raft.
 * Invariants: R6 (persist before sending), S10 (safe disk repair from memory).
 */
import { assert } from '../../base/assert.ts';
import type { Entry, HardState, Index, WriteGroup } from '../../core/raft/entry.ts';
import type { LoadedLog } from '../../core/raft/wal.ts';

/** The limits of one write when a repair copies the suffix to its new WAL. */
const groupBytes = 1024 * 1024;
const groupEntriesMax = 2_048;

export class LogSuffix {
  #base: Index;
  #hardState: HardState;
  readonly #entries: Entry[];
  /** The new WAL that a repair is writing matches this suffix up to this index. */
  #copied: Index = 0;

  constructor({ base, hardState, entries }: LoadedLog, backendIndex: Index) {
    this.#base = base.index;
    this.#hardState = hardState;
    this.#entries = [...entries];
    this.dropUpTo(backendIndex);
  }

  /** The index before the first entry. */
  get base(): Index {
    return this.#base;
  }

  /** Records a write that is synced. */
  append({ hardState, entries }: WriteGroup): void {
    this.#hardState = hardState ?? this.#hardState;
    const first = entries[0];
    if (first === undefined) return;
    while ((this.#entries.at(-1)?.index ?? 0) >= first.index) this.#entries.pop();
    for (const entry of entries) this.#entries.push(entry);
    this.#copied = Math.min(this.#copied, first.index - 1);
  }

  dropUpTo(index: Index): void {
    if (index <= this.#base) return;
    this.#entries.splice(0, index - this.#base);
    this.#base = index;
  }

  /** Starts a copy at `base`. Nothing may be dropped until it is complete. */
  beginCopy(): void {
    this.#copied = this.#base;
  }

  get isCopied(): boolean {
    return this.#copied === this.#base + this.#entries.length;
  }

  /**
   * Returns the next write of the copy, and counts it as copied. It includes entries that were overwritten after they
   * were copied.
   */
  nextGroup(): WriteGroup {
    const from = this.#copied - this.#base;
    assert(from >= 0, 'S10: entries must not be dropped while the log is copied');
    const entries: Entry[] = [];
    let payloadBytes = 0;
    for (const entry of this.#entries.slice(from, from + groupEntriesMax)) {
      entries.push(entry);
      payloadBytes += entry.payload.length;
      if (payloadBytes >= groupBytes) break;
    }
    this.#copied += entries.length;
    const commit = Math.max(this.#base, Math.min(this.#hardState.commit, this.#copied));
    return { hardState: { ...this.#hardState, commit }, entries };
  }
}
