/**
 * The interface of the log on disk for boot and snapshot install. Tests replace it with logs that fail; production uses `fs-log-disk.ts`.
 */
import type { Index, LogBase, WriteGroup } from '../store/entry.ts';
import type { LoadedLog, Wal } from '../store/wal.ts';
import type { WalIdentity } from '../store/wal-format.ts';
import type { ScrubReader } from './scrub/reader.ts';

/** The member whose log this is. */
export interface WalOwner {
  /** Called before a file is created or removed. If it rejects, the log fails. */
  guard(): Promise<void>;
  damaged(what: string): void;
  /** Whether the log continues, and tries again when necessary, after it failed to create or remove a segment. */
  retries(error: Error): boolean;
}

export interface ClosableWal extends Wal {
  /** There is no space for the next segment: growth must be refused. */
  readonly spaceLow: boolean;
  setOwner(owner: WalOwner): void;
  /** Verifies all synced data while writes continue, and reports damage to the owner. */
  scrub(reader: ScrubReader): Promise<void>;
  /** Waits for the pending write and closes the files. */
  close(): Promise<void>;
}

export interface OpenLog {
  readonly wal: ClosableWal;
  readonly loaded: LoadedLog;
  /** Lines for the operator, such as a dropped torn group. */
  readonly notices: readonly string[];
}

export interface LogDisk {
  /** Creates a log in `directory` that starts at `base` and contains `initial`. Resolves when all is on disk. */
  create(directory: string, identity: WalIdentity, base: LogBase, initial: WriteGroup): Promise<ClosableWal>;
  /**
   * Opens a log. Throws a `DataDirError` that names the file if it is damaged, has another owner, or ends below `atLeast`, which other
   * files prove it reached. `fences`: an earlier process may still write to it, and is cut off.
   */
  open(directory: string, identity: WalIdentity, atLeast: Index, fences?: boolean): Promise<OpenLog>;
}
