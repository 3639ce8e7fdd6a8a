/** Reads and writes the files of `lock-markers.ts`. They are empty, and their modification time is their content. */
import { hash } from 'node:crypto';
import { accessSync, constants, lstatSync, lutimesSync, unlinkSync, writeFileSync } from 'node:fs';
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
  readonly #isBlocking: boolean;
  /** Both are undefined at first, whatever files an earlier process has left. */
  #wantedMs: number | undefined;
  #writtenMs: number | undefined;
  #writes: Promise<void> | undefined;

  /** With `isBlocking`, `set` returns only when the files have changed. */
  constructor(folder: string, paths: readonly string[], isBlocking: boolean) {
    this.#folder = folder;
    this.#paths = paths;
    this.#isBlocking = isBlocking;
  }

  /** Gives all files this `Date.now()` time, or deletes them if it is 0. Ignores errors. */
  set(untilMs: number): void {
    if (untilMs === this.#wantedMs) return;
    if (this.#wantedMs === undefined) deleteOldMarkers(this.#folder, this.#paths).catch(() => undefined);
    this.#wantedMs = untilMs;
    if (this.#isBlocking) for (const path of this.#paths) setBlocking(path, untilMs);
    else this.#writes ??= this.#write();
  }

  /** Never rejects. */
  async settled(): Promise<void> {
    await this.#writes;
  }

  /** One write at a time, so that a deletion cannot overtake a later mark. */
  async #write(): Promise<void> {
    while (this.#writtenMs !== this.#wantedMs) {
      const untilMs = this.#wantedMs;
      await Promise.allSettled(this.#paths.map((path) => (untilMs ? mark(path, new Date(untilMs)) : rm(path))));
      this.#writtenMs = untilMs;
    }
    this.#writes = undefined;
  }
}

/** Other users can write to the folder, so no link there is followed. */
async function mark(marker: string, until: Date): Promise<void> {
  await writeFile(marker, '', { flag: 'wx' }).catch(() => undefined);
  await lutimes(marker, until, until);
}

/** Like `mark`, or deletes the file if `untilMs` is 0. It needs no sync, because the kernel outlives the process. */
function setBlocking(marker: string, untilMs: number): void {
  try {
    if (untilMs === 0) {
      unlinkSync(marker);
      return;
    }
    if (readUntilMs(marker) === 0) writeFileSync(marker, '', { flag: 'wx' });
    lutimesSync(marker, new Date(untilMs), new Date(untilMs));
  } catch {
    // The file is already gone, or cannot be written. The latter is tried again when the time next moves.
  }
}

/** Returns 0 if it is missing. A file of another user does not count, or that user could make our locks wait. */
export function readUntilMs(marker: string): number {
  const stats = lstatSync(marker, { throwIfNoEntry: false });
  return stats === undefined || stats.uid !== (process.getuid?.() ?? stats.uid) ? 0 : Math.ceil(stats.mtimeMs);
}

/** Skips the caller's `own` markers, because a deletion could overtake their write. */
async function deleteOldMarkers(folder: string, own: readonly string[]): Promise<void> {
  const paths = await Array.fromAsync(glob('leasehold-*.locks', { cwd: folder }), (name) => join(folder, name));
  await Promise.allSettled(
    paths.filter((path) => !own.includes(path) && isOld(readUntilMs(path))).map((path) => rm(path)),
  );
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
