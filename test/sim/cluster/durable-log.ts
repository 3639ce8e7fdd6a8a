/** Tracks which part of a member's log is guaranteed to be durable, so that checks need not parse the WAL. */
import type { HardState, Index, LogBase, Term, WriteGroup } from '../../../src/core/raft/entry.ts';
import type { LoadedLog } from '../../../src/core/raft/wal.ts';
import type { DurableLog } from '../observer.ts';

export class DurableLogTracker implements DurableLog {
  hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  base: LogBase = { index: 0, term: 0 };
  /** The terms of the entries from `base.index + 1` on. */
  #terms: Term[] = [];

  get lastIndex(): Index {
    return this.base.index + this.#terms.length;
  }

  term(index: Index): Term | undefined {
    return index === this.base.index ? this.base.term : this.#terms[index - this.base.index - 1];
  }

  /** Called when a write starts. The entries that it overwrites are no longer guaranteed. */
  begin({ entries }: WriteGroup): void {
    const first = entries[0];
    if (first !== undefined && first.index <= this.lastIndex) {
      this.#terms.length = Math.max(0, first.index - this.base.index - 1);
    }
  }

  /** Called when the write has been synced. */
  done({ hardState, entries }: WriteGroup): void {
    if (hardState !== undefined) this.hardState = hardState;
    for (const { term } of entries) this.#terms.push(term);
  }

  /** Describes durable state that a recovered log lacks, or returns undefined if it lacks none. */
  missingIn({ hardState, base, entries }: LoadedLog): string | undefined {
    const { term, vote } = this.hardState;
    if (hardState.term < term) return `it is in term ${hardState.term}, ${term} was on disk`;
    if (hardState.term === term && vote !== 0n && hardState.vote !== vote) {
      return `its vote in term ${term} has changed`;
    }
    const { lastIndex } = this;
    const lastTerm = lastIndex === base.index ? base.term : entries[lastIndex - base.index - 1]?.term;
    if (lastIndex < base.index || lastTerm === this.term(lastIndex)) return undefined;
    return `its log ends at ${base.index + entries.length}, entry ${lastIndex} of term ${this.term(lastIndex)} was on disk`;
  }

  /** Resets the tracker after a boot or a snapshot install. */
  replace({ hardState, base, entries }: LoadedLog): void {
    this.hardState = hardState;
    this.base = base;
    this.#terms = entries.map(({ term }) => term);
  }
}
