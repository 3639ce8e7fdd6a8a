/** Reads and writes the files of `lock-markers.ts`. They are empty, and their modification time is their content. */
import { hash } from 'node:crypto';
import { accessSync, constants, lstatSync } from 'node:fs';
import { glob, lutimes, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** The markers of processes that crashed are deleted once they have been over for this long. */
const keptMs = 60_000;

export function markerPath(folder: string, subject: string): string {
  return join(folder, `leasehold-${hash('sha1', `${process.getuid?.()} ${subject}`)}.locks`);
}

export class MarkerWriter {
  readonly #folder: string;
  readonly #paths: readonly string[];
  /** Both are undefined at first, whatever files an earlier process has left. */
  #wantedMs: number | undefined;
  #writtenMs: number | undefined;
  #writes: Promise<void> | undefined;

  constructor(folder: string, paths: readonly string[]) {
    this.#folder = folder;
    this.#paths = paths;
  }

  /** Starts to give all files this `Date.now()` time, or to delete them if it is 0. */
  set(untilMs: number): void {
    if (untilMs === this.#wantedMs) return;
    this.#wantedMs = untilMs;
    this.#writes ??= this.#write();
  }

  /** Never rejects. */
  async settled(): Promise<void> {
    await this.#writes;
  }

  /** One write at a time, so that a deletion cannot overtake a later mark. */
  async #write(): Promise<void> {
    const isFirst = this.#writtenMs === undefined;
    while (this.#writtenMs !== this.#wantedMs) {
      const untilMs = this.#wantedMs;
      await Promise.allSettled(this.#paths.map((path) => (untilMs ? mark(path, new Date(untilMs)) : rm(path))));
      this.#writtenMs = untilMs;
    }
    this.#writes = undefined;
    if (isFirst) deleteOldMarkers(this.#folder).catch(() => undefined);
  }
}

/** Other users can write to the folder, so no link there is followed. */
async function mark(marker: string, until: Date): Promise<void> {
  await writeFile(marker, '', { flag: 'wx' }).catch(() => undefined);
  await lutimes(marker, until, until);
}

/** Returns 0 if it is missing. A file of another user does not count, or that user could make our locks wait. */
export function readUntilMs(marker: string): number {
  const stats = lstatSync(marker, { throwIfNoEntry: false });
  return stats === undefined || stats.uid !== (process.getuid?.() ?? stats.uid) ? 0 : Math.ceil(stats.mtimeMs);
}

async function deleteOldMarkers(folder: string): Promise<void> {
  const paths = await Array.fromAsync(glob('leasehold-*.locks', { cwd: folder }), (name) => join(folder, name));
  await Promise.allSettled(paths.filter((path) => isOld(readUntilMs(path))).map((path) => rm(path)));
}

function isOld(untilMs: number): boolean {
  return untilMs > 0 && untilMs < Date.now() - keptMs;
}

export function isWritable(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK | constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
