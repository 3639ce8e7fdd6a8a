/**
 * A *generation* is a write-ahead log (`wal/`) with Raft's entries and hard state, and a backend (`backend/`) with the
 * applied state as of some log index. It is the directory `gen-<n>`, and IDENTITY names the current one.
 */
import type { Index } from '../core/raft/entry.ts';
import type { DiskBackend } from './backend/backend.ts';
import type { FsWal } from './wal/fs-wal.ts';
import type { LogSuffix } from './wal/log-suffix.ts';

export interface GenerationFiles {
  readonly wal: FsWal;
  /** The synced entries after the last batch that was passed to the backend, kept in memory for a repair. */
  readonly suffix: LogSuffix;
  readonly backend: DiskBackend;
}

/** A generation's condition only gets worse, in this order. A repair replaces the whole generation. */
export type Condition =
  | { readonly type: 'intact' }
  /** A write found the disk full. The files cannot be written again, but a restart would lose nothing. */
  | { readonly type: 'diskFull'; readonly description: string }
  /** Memory may hold the only intact copy of the data. */
  | { readonly type: 'damaged'; readonly description: string };

export class Generation implements GenerationFiles {
  readonly wal: FsWal;
  readonly suffix: LogSuffix;
  readonly backend: DiskBackend;
  /** Changed by `Damage`. */
  condition: Condition = { type: 'intact' };
  /** The backend has failed a write and takes no more, so the log is the only record of later changes. */
  isBackendAbandoned = false;

  constructor({ wal, suffix, backend }: GenerationFiles) {
    this.wal = wal;
    this.suffix = suffix;
    this.backend = backend;
  }

  /** The applied index of the last batch that was passed to the backend. */
  get lastBatchIndex(): Index {
    return this.suffix.base;
  }

  /** Describes why this generation must be replaced, unless it is intact. */
  get damage(): string | undefined {
    return this.condition.type === 'intact' ? undefined : this.condition.description;
  }
}
