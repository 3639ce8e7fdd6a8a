/**
 * Keeps unusable backends as `image.damaged-<boot>` (`image.damaged` in data format 1). One of them may be the last
 * copy of the state, and its damage may be reversible, so they are removed only after a backend that is at least as
 * recent has been synced.
 *
 * `image` is the backend's directory name, and `<boot>` is the boot that found the damage.
 * Invariants: S7 (data is kept until durably replaced).
 */
import { readdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { Index } from '../../core/raft/entry.ts';
import { renamePath, syncDirectory } from '../../platform/files.ts';
import { type OwnershipCheck, pathExists, removeTree } from '../fs/durable.ts';

/** Logs a message for the operator. */
type Notice = (line: string) => void;

export class BackendQuarantine {
  /** Called before each rename or removal. Rejects if another process has taken over the data directory. */
  assertOwned: OwnershipCheck | undefined;
  readonly #backendPath: string;
  /** An upper bound on the applied index of every quarantined backend. */
  readonly #indexMax: Index;
  readonly #notice: Notice;
  #directories: readonly string[];
  #removing: Promise<void> = Promise.resolve();

  private constructor(backendPath: string, indexMax: Index, directories: readonly string[], notice: Notice) {
    this.#backendPath = backendPath;
    this.#indexMax = indexMax;
    this.#directories = directories;
    this.#notice = notice;
  }

  /**
   * Finds the quarantined siblings of `backendPath`. `lastIndex` is the end of the WAL at startup, which no backend can
   * exceed.
   */
  static async open(backendPath: string, lastIndex: Index, notice: Notice): Promise<BackendQuarantine> {
    const parent = dirname(backendPath);
    const names = (await readdir(parent)).filter((name) => name.startsWith(`${basename(backendPath)}.damaged`));
    // Sort the newest first.
    names.sort((a, b) => b.localeCompare(a, 'en', { numeric: true }));
    const directories = names.map((name) => join(parent, name));
    return new BackendQuarantine(backendPath, lastIndex, directories, notice);
  }

  get directories(): readonly string[] {
    return this.#directories;
  }

  /** Moves the current backend to an unused name that includes `boot`, and returns the new path. */
  async add(boot: number): Promise<string> {
    let directory = `${this.#backendPath}.damaged-${boot}`;
    for (let suffix = 2; await pathExists(directory); suffix++) {
      directory = `${this.#backendPath}.damaged-${boot}-${suffix}`;
    }
    await this.#rename(this.#backendPath, directory);
    this.#directories = [directory, ...this.#directories];
    return directory;
  }

  /** Makes a quarantined backend the current one. The current directory must not exist. */
  async restore(directory: string): Promise<void> {
    await this.#rename(directory, this.#backendPath);
    this.#directories = this.#directories.filter((other) => other !== directory);
  }

  /** Reports that the backend is durable up to `index`. Removes the quarantined backends if none can be newer. */
  onBackendWritten(index: Index): void {
    if (index < this.#indexMax) return;
    const obsolete = this.#directories;
    this.#directories = [];
    for (const directory of obsolete) {
      this.#removing = this.#removing
        .then(this.assertOwned)
        .then(() => removeTree(directory))
        .then(() => this.#notice(`${directory}: removed, because the backend has caught up with it`))
        .catch((error: unknown) => {
          this.#notice(`${directory}: could not be removed (${String(error)}); the next start tries again`);
        });
    }
  }

  settled(): Promise<void> {
    return this.#removing;
  }

  async #rename(from: string, to: string): Promise<void> {
    await this.assertOwned?.();
    await renamePath(from, to);
    await syncDirectory(dirname(this.#backendPath));
  }
}
