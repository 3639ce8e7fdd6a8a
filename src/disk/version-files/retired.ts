/** Removes the files that the catalog no longer names, once their readers have ended. The next start finds any that are left. */
import { unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { fileName } from './catalog.ts';

export class RetiredFiles {
  readonly #directory: string;
  readonly #readers = new Set<symbol>();
  #waiting: { readonly number: number; readonly readers: readonly symbol[] }[] = [];
  /** Never rejects. */
  #removed: Promise<void> = Promise.resolve();

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Keeps the files of the present catalog and of all later ones, until the result is called. */
  hold(): () => void {
    const reader = Symbol();
    this.#readers.add(reader);
    return () => {
      this.#readers.delete(reader);
      this.#remove();
    };
  }

  /** The catalog on disk lacks these files. */
  add(numbers: readonly number[]): void {
    const readers = [...this.#readers];
    for (const number of numbers) this.#waiting.push({ number, readers });
    this.#remove();
  }

  /** Resolves when those that nobody reads are gone. */
  settled(): Promise<void> {
    return this.#removed;
  }

  /** Removes no further ones: the directory may soon be another image's. */
  close(): Promise<void> {
    this.#waiting = [];
    return this.#removed;
  }

  #remove(): void {
    for (const each of this.#waiting.splice(0)) {
      const path = join(this.#directory, fileName(each.number));
      if (each.readers.some((reader) => this.#readers.has(reader))) this.#waiting.push(each);
      else this.#removed = this.#removed.then(() => unlink(path)).catch(() => undefined);
    }
  }
}
