/**
 * Notices a volume that is mounted while a member without usable data waits for its peers. The member must then start
 * again, or it would keep reporting that it has none, and later set that data aside.
 */
import { statSync } from 'node:fs';
import type { DataPaths } from './paths.ts';

export class DataDirChanged extends Error {}

const pollMs = 250;

/** The device and inode of a directory, or '' if it is missing. */
function identifyDirectory(path: string): string {
  try {
    const { dev, ino } = statSync(path, { bigint: true });
    return `${dev} ${ino}`;
  } catch {
    return '';
  }
}

/** An empty volume has no member either, but it hides the lock, which would then no longer protect the directory. */
function identifyContents({ member, lock }: DataPaths): string {
  return `${identifyDirectory(member)},${identifyDirectory(lock)}`;
}

export class DataDirWatch {
  readonly #paths: DataPaths;
  readonly #inspected: string;

  /** Call it once the directory is locked, and before it is inspected. */
  constructor(paths: DataPaths) {
    this.#paths = paths;
    this.#inspected = identifyContents(paths);
  }

  /** Runs `wait` with a signal that `stop` aborts too. Throws `DataDirChanged` as soon as the directory has changed. */
  async during<T>(stop: AbortSignal, wait: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const changed = new AbortController();
    const check = (): void => {
      if (identifyContents(this.#paths) !== this.#inspected) changed.abort(new DataDirChanged());
    };
    const timer = setInterval(check, pollMs);
    const result = await wait(AbortSignal.any([stop, changed.signal])).finally(() => clearInterval(timer));
    check();
    changed.signal.throwIfAborted();
    return result;
  }
}
