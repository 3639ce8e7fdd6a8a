/**
 * An in-memory disk for Raft tests. It holds the durable log, at most one unsynced write, which a crash loses, and a
 * summary of the backend.
 */

import type { Configuration, Membership } from '../../../../src/core/raft/confchange/membership.ts';
import type { Entry, HardState, Index, LogBase, Term, WriteGroup } from '../../../../src/core/raft/entry.ts';
import type { RaftInitialState, SnapshotMeta } from '../../../../src/core/raft/types.ts';

export interface FakeBackend {
  readonly meta: SnapshotMeta;
  readonly digest: number;
  /** The names and URLs for the configuration in `meta`. */
  readonly membership?: Membership;
}

export class FakeDisk {
  hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  base: LogBase = { index: 0, term: 0 };
  entries: Entry[] = [];
  backend: FakeBackend | undefined;
  /** The write in flight. */
  pending: WriteGroup | undefined;

  get lastIndex(): Index {
    return this.base.index + this.entries.length;
  }

  term(index: Index): Term | undefined {
    return index === this.base.index ? this.base.term : this.entries[index - this.base.index - 1]?.term;
  }

  begin(group: WriteGroup): void {
    if (this.pending !== undefined) throw new Error('two writes at once');
    this.pending = group;
  }

  /** Makes the pending write durable. */
  sync(): void {
    const group = this.pending;
    if (group === undefined) throw new Error('nothing to sync');
    this.pending = undefined;
    this.write(group);
  }

  crash(): void {
    this.pending = undefined;
  }

  write({ hardState, entries }: WriteGroup): void {
    if (hardState !== undefined) this.hardState = hardState;
    const first = entries[0];
    if (first === undefined) return;
    if (first.index > this.lastIndex + 1 || first.index <= this.base.index) throw new Error('a hole in the log');
    this.entries = [...this.entries.slice(0, first.index - this.base.index - 1), ...entries];
  }

  /** Atomically replaces the backend and the log. */
  install(backend: FakeBackend, log: WriteGroup): void {
    this.backend = backend;
    this.base = { index: backend.meta.index, term: backend.meta.term };
    this.entries = [...log.entries];
    if (log.hardState !== undefined) this.hardState = log.hardState;
  }

  dropUpTo(index: Index): void {
    if (index <= this.base.index) return;
    const term = this.term(index);
    if (term === undefined) throw new Error('cannot drop entries beyond the end of the log');
    this.entries = this.entries.slice(index - this.base.index);
    this.base = { index, term };
  }

  /** Returns the state at a restart. `configuration` is the cluster's initial one. */
  recover(configuration: Configuration): RaftInitialState {
    const needsSnapshot = this.backend === undefined && this.base.index > 0;
    return {
      hardState: this.hardState,
      base: this.base,
      configuration: this.backend?.meta.configuration ?? configuration,
      entries: this.entries,
      applied: this.backend?.meta.index ?? 0,
      needsSnapshot,
    };
  }
}
