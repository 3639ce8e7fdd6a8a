/**
 * The interface of the log on disk for boot and snapshot install. Tests replace it with logs that fail; production uses `fs-log-disk.ts`.
 */
import type { Index, LogBase, WriteGroup } from '../store/entry.ts';
import type { LoadedLog, Wal } from '../store/wal.ts';
import type { WalIdentity } from '../store/wal-format.ts';

export interface ClosableWal extends Wal {
  /** There is no space for the next segment: growth must be refused. */
  readonly spaceLow: boolean;
  /** From now on files are made and removed only after `check` has passed. If it rejects, the log fails. */
  guardBy(check: () => Promise<void>): void;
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
