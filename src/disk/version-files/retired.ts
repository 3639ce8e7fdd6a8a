/** Removes the files that the catalog no longer names, once their readers have ended. The first write after a start finds any left. */
import { unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { fileName } from './catalog.ts';

/** A reader's claim on the files up to a number. */
export interface Hold {
  readonly upTo: number;
}

export class RetiredFiles {
  readonly #directory: string;
  readonly #guard: () => Promise<void>;
  readonly #holds = new Set<Hold>();
  #waiting: { readonly number: number; readonly holds: readonly Hold[] }[] = [];
  /** Never rejects. */
  #removed: Promise<void> = Promise.resolve();

  /** `guard` as in `FilesOwner`. */
  constructor(directory: string, guard: () => Promise<void>) {
    this.#directory = directory;
    this.#guard = guard;
  }

  get isHeld(): boolean {
    return this.#holds.size > 0;
  }

  /** Keeps the files up to this number that are retired from now on. */
  hold(upTo = Number.POSITIVE_INFINITY): Hold {
    const hold = { upTo };
    this.#holds.add(hold);
    return hold;
  }

  release(hold: Hold): void {
    this.#holds.delete(hold);
    this.#remove();
  }

  /** The catalog on disk lacks these files. `holds`: of those who may read them. */
  add(numbers: readonly number[], holds = [...this.#holds]): void {
    for (const number of numbers) this.#waiting.push({ number, holds });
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
      if (each.holds.some((hold) => this.#holds.has(hold) && each.number <= hold.upTo)) this.#waiting.push(each);
      else this.#removed = this.#removed.then(() => this.#unlink(each.number)).catch(() => undefined);
    }
  }

  async #unlink(number: number): Promise<void> {
    await this.#guard();
    await unlink(join(this.#directory, fileName(number)));
  }
}
