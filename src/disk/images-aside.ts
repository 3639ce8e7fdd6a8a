/**
 * Keeps unusable images aside, beside their replacement: `image.damaged-<boot>`, and `image.damaged` of release 0.1.0. One may be the last
 * copy of the state, and its damage may be reversible. Owns their names and their removal: only after an image with at least as much
 * content was written and synced (S7).
 */
import { readdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { renamePath, syncDirectory } from '../platform/files.ts';
import type { Index } from '../store/entry.ts';
import { type Guard, isThere, removeTree } from './durable.ts';

/** The ones of one generation. */
export class ImagesAside {
  guard: Guard | undefined;
  readonly #image: string;
  /** None of them has applied more than this index. */
  readonly #reach: Index;
  readonly #notice: (line: string) => void;
  #directories: readonly string[];
  #removing: Promise<void> = Promise.resolve();

  private constructor(image: string, reach: Index, directories: readonly string[], notice: (line: string) => void) {
    this.#image = image;
    this.#reach = reach;
    this.#directories = directories;
    this.#notice = notice;
  }

  /** Finds them beside `image`. `lastIndex`: the log's end as found at start; no image of this member reaches beyond it. */
  static async beside(image: string, lastIndex: Index, notice: (line: string) => void): Promise<ImagesAside> {
    const names = (await readdir(dirname(image))).filter((name) => name.startsWith(`${basename(image)}.damaged`));
    // The newest first.
    names.sort((a, b) => b.localeCompare(a, 'en', { numeric: true }));
    return new ImagesAside(
      image,
      lastIndex,
      names.map((name) => join(dirname(image), name)),
      notice,
    );
  }

  get directories(): readonly string[] {
    return this.#directories;
  }

  /** Moves the current image aside under a free name, and returns that name. `boot`: of this start. */
  async put(boot: number): Promise<string> {
    let directory = `${this.#image}.damaged-${boot}`;
    for (let more = 2; await isThere(directory); more++) directory = `${this.#image}.damaged-${boot}-${more}`;
    await this.#rename(this.#image, directory);
    this.#directories = [directory, ...this.#directories];
    return directory;
  }

  /** Moves one of them back to the image's place, which must be free. */
  async takeBack(directory: string): Promise<void> {
    await this.#rename(directory, this.#image);
    this.#directories = this.#directories.filter((other) => other !== directory);
  }

  /** Reports that an image with all entries up to `index` is on disk. Removes the ones kept aside if it covers them. */
  writtenUpTo(index: Index): void {
    if (index < this.#reach) return;
    const gone = this.#directories;
    this.#directories = [];
    for (const directory of gone) {
      this.#removing = this.#removing
        .then(this.guard)
        .then(() => removeTree(directory))
        .then(() => this.#notice(`${directory}: removed, as the image holds all that it held`))
        .catch((error: unknown) => {
          this.#notice(`${directory}: could not be removed (${String(error)}); the next start tries again`);
        });
    }
  }

  /** Waits for pending removals. */
  settled(): Promise<void> {
    return this.#removing;
  }

  async #rename(from: string, to: string): Promise<void> {
    await this.guard?.();
    await renamePath(from, to);
    await syncDirectory(dirname(this.#image));
  }
}
