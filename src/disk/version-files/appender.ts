/** Writes one version file. It is always a new one: an earlier process that is only suspended may still write to its own. Keeps S1. */
import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { withDescriptor } from '../descriptors.ts';
import type { LevelImage } from '../level-image.ts';
import { fileName, type VersionFile } from './catalog.ts';
import type { RunWriter } from './runs.ts';

const { O_WRONLY, O_CREAT, O_EXCL, O_DSYNC } = constants;

export class Appender {
  readonly file: VersionFile;
  readonly #level: LevelImage;
  #handle: FileHandle | undefined;

  /** The file is made by the first write, beside those of `level`. */
  constructor(level: LevelImage, number: number, firstKey: Uint8Array) {
    this.#level = level;
    this.file = { number, firstKey: new Uint8Array(firstKey), length: 0, liveBytes: 0, listCount: 0 };
  }

  /** Ends the run, if it has records. Resolves when it would survive power loss. */
  async write(run: RunWriter): Promise<void> {
    const { recordBytes } = run;
    if (recordBytes === 0) return;
    const { file } = this;
    const bytes = run.take();
    const path = join(this.#level.directory, fileName(file.number));
    this.#handle ??= await withDescriptor(() => open(path, O_WRONLY | O_CREAT | O_EXCL | O_DSYNC, 0o600));
    for (let at = 0; at < bytes.length; ) {
      const { bytesWritten } = await this.#handle.write(bytes, at, bytes.length - at, file.length + at);
      if (bytesWritten === 0) throw new Error('the disk took no byte');
      at += bytesWritten;
    }
    if (file.length === 0) await this.#level.syncNames();
    file.length += bytes.length;
    file.liveBytes += recordBytes;
  }

  /** All was synced before, so an error here does not matter. */
  async close(): Promise<void> {
    await this.#handle?.close().catch(() => undefined);
  }
}
