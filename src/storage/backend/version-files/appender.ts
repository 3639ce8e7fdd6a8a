/**
 * Writes one version file, one run per write. It always creates a new file, because on a shared disk a suspended
 * previous process may still write to an old one.
 * Invariants: S1 (acknowledged writes survive power loss).
 */
import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { durableWriteFlag, needsSyncAfterWrite } from '../../../platform/files.ts';
import { hasErrorCode } from '../../fs/errors.ts';
import type { LevelStore } from '../leveldb/store.ts';
import { fileName, type VersionFile } from './catalog.ts';
import type { RunWriter } from './runs.ts';

const createFlags = constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | durableWriteFlag;

export class Appender {
  readonly file: VersionFile;
  readonly #level: LevelStore;
  readonly #nextNumber: () => number;
  #handle: FileHandle | undefined;

  /** The first write creates the file in the directory of `level`. */
  constructor(level: LevelStore, nextNumber: () => number, firstKey: Uint8Array) {
    this.#level = level;
    this.#nextNumber = nextNumber;
    this.file = { number: 0, firstKey: new Uint8Array(firstKey), length: 0, liveBytes: 0, sweptListCount: 0 };
  }

  get isCreated(): boolean {
    return this.#handle !== undefined;
  }

  /**
   * Durably appends the run, unless it is empty. If the file cannot be opened, the run is unchanged and the call can be
   * retried.
   */
  async write(run: RunWriter): Promise<void> {
    const { recordBytes } = run;
    if (recordBytes === 0) return;
    const { file } = this;
    this.#handle ??= await this.#create();
    const bytes = run.take();
    for (let offset = 0; offset < bytes.length;) {
      const { bytesWritten } = await this.#handle.write(bytes, offset, bytes.length - offset, file.length + offset);
      if (bytesWritten === 0) throw new Error('the write made no progress');
      offset += bytesWritten;
    }
    if (needsSyncAfterWrite) await this.#handle.sync();
    if (file.length === 0) await this.#level.syncDirectory();
    file.length += bytes.length;
    file.liveBytes += recordBytes;
  }

  /** Ignores errors, because all data is already synced. */
  async close(): Promise<void> {
    await this.#handle?.close().catch(() => undefined);
  }

  /** Skips file numbers that a previous process has used. */
  async #create(): Promise<FileHandle> {
    for (;;) {
      const number = this.#nextNumber();
      try {
        const handle = await open(join(this.#level.directory, fileName(number)), createFlags, 0o600);
        this.file.number = number;
        return handle;
      } catch (error) {
        if (!hasErrorCode(error, 'EEXIST')) throw error;
      }
    }
  }
}
