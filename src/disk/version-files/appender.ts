/** Writes one version file. It is always a new one: an earlier process that is only suspended may still write to its own. Keeps S1. */
import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { durableWriteFlag, needsSyncAfterWrite } from '../../platform/files.ts';
import type { LevelImage } from '../level-image.ts';
import { fileName, type VersionFile } from './catalog.ts';
import type { RunWriter } from './runs.ts';

const { O_WRONLY, O_CREAT, O_EXCL } = constants;

export class Appender {
  readonly file: VersionFile;
  readonly #level: LevelImage;
  readonly #nextNumber: () => number;
  #handle: FileHandle | undefined;

  /** The file is made by the first write, beside those of `level`. */
  constructor(level: LevelImage, nextNumber: () => number, firstKey: Uint8Array) {
    this.#level = level;
    this.#nextNumber = nextNumber;
    this.file = { number: 0, firstKey: new Uint8Array(firstKey), length: 0, liveBytes: 0, listCount: 0 };
  }

  /** Ends the run, if it has records. Resolves when it would survive power loss. Without a descriptor, the run stays as it is. */
  async write(run: RunWriter): Promise<void> {
    const { recordBytes } = run;
    if (recordBytes === 0) return;
    const { file } = this;
    this.#handle ??= await this.#create();
    const bytes = run.take();
    for (let at = 0; at < bytes.length; ) {
      const { bytesWritten } = await this.#handle.write(bytes, at, bytes.length - at, file.length + at);
      if (bytesWritten === 0) throw new Error('the disk took no byte');
      at += bytesWritten;
    }
    if (needsSyncAfterWrite) await this.#handle.sync();
    if (file.length === 0) await this.#level.syncNames();
    file.length += bytes.length;
    file.liveBytes += recordBytes;
  }

  /** All was synced before, so an error here does not matter. */
  async close(): Promise<void> {
    await this.#handle?.close().catch(() => undefined);
  }

  /** Passes over the numbers that such a process has taken. */
  async #create(): Promise<FileHandle> {
    for (;;) {
      const number = this.#nextNumber();
      try {
        const handle = await open(
          join(this.#level.directory, fileName(number)),
          O_WRONLY | O_CREAT | O_EXCL | durableWriteFlag,
          0o600,
        );
        this.file.number = number;
        return handle;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
      }
    }
  }
}
