/**
 * The interfaces through which startup and snapshot installs create and open a WAL. `fsWalProvider` and `FsWal` (`fs-wal.ts`) implement
 * them. Tests substitute logs that fail.
 */
import type { Index, LogBase, WriteGroup } from '../format/entry.ts';
import type { LoadedLog, Wal } from '../format/wal.ts';
import type { WalIdentity } from '../format/wal-segment.ts';
import type { ScrubReader } from '../scrub/reader.ts';

/** Callbacks to the member that uses the WAL. */
export interface WalOwner {
  /** Called before a file is created or removed. If it rejects, the log fails. */
  guard(): Promise<void>;
  onDamage(description: string): void;
  /** Whether the log continues, and tries again when necessary, after it failed to create or remove a segment. */
  shouldRetry(error: Error): boolean;
}

export interface ClosableWal extends Wal {
  /** There is no space for the next segment: growth must be rejected. */
  readonly spaceLow: boolean;
  setOwner(owner: WalOwner): void;
  /** Verifies all synced data while writes continue, and reports damage to the owner. */
  scrub(reader: ScrubReader): Promise<void>;
  /** Waits for the pending write and closes the files. */
  close(): Promise<void>;
}

export interface OpenedWal {
  readonly wal: ClosableWal;
  readonly loaded: LoadedLog;
  /** Messages for the operator, for example that a torn write was dropped. */
  readonly notices: readonly string[];
}

export interface WalProvider {
  /** Creates a log in `directory` that starts at `base` and contains `initial`. Resolves when all is on disk. */
  create(directory: string, identity: WalIdentity, base: LogBase, initial: WriteGroup): Promise<ClosableWal>;
  /**
   * Opens a WAL. Throws a `DataDirError` (`storage/datadir/error.ts`) that names the file if it is damaged, belongs to another member, or
   * ends before `lastIndexMin`. Set `shouldFence` to fence off a previous process that may still be writing to it.
   */
  open(directory: string, identity: WalIdentity, lastIndexMin: Index, shouldFence?: boolean): Promise<OpenedWal>;
}
