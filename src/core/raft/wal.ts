/**
 * The interface of the write-ahead log. `FsWal` and `MemoryWal` implement it with the same format, and share one test
 * suite.
 * Invariants: S1 (acknowledged writes survive power loss), R6 (persist before sending), R13 (no participation after
 * data loss).
 */
import type { Entry, HardState, Index, LogBase, WriteGroup } from './entry.ts';

export interface LoadedLog {
  readonly hardState: HardState;
  /** The entry before the first one held; (0, 0) for a log that was never trimmed. */
  readonly base: LogBase;
  /** Entries base.index + 1 … last, without a gap. */
  readonly entries: readonly Entry[];
}

/** Ends a disk operation. An error is fatal: the process acknowledges nothing more and exits nonzero (S4). */
export type WriteCallback = (error?: Error) => void;

export interface Wal {
  /** Appends and syncs the group. At most one write may be in flight. `done` is never called synchronously. */
  write(group: WriteGroup, done: WriteCallback): void;
  /**
   * Allows entries up to `index`, which the backend durably covers, to be discarded. Only whole segments are deleted,
   * and only after a later `write` has recorded the drop. It may be called at any time, even during a write.
   */
  dropUpTo(index: Index): void;
  /** Bytes on disk now. */
  readonly sizeBytes: number;
}
