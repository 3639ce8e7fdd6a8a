/**
 * Deletes retired version files, which the catalog no longer lists, once their readers have finished. The first
 * backend write after a restart deletes any leftovers.
 */
import { unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { SerialQueue } from '../../serial-queue.ts';
import { fileName } from './catalog.ts';

/** Represents a reader that may use the files whose numbers are at most `upTo`. */
export interface Hold {
  readonly upTo: number;
}

export class RetiredFiles {
  readonly #directory: string;
  readonly #assertOwned: () => Promise<void>;
  readonly #holds = new Set<Hold>();
  #waiting: { readonly number: number; readonly holds: readonly Hold[] }[] = [];
  readonly #removals = new SerialQueue();

  /** `assertOwned` rejects if another process has taken over the directory. */
  constructor(directory: string, assertOwned: () => Promise<void>) {
    this.#directory = directory;
    this.#assertOwned = assertOwned;
  }

  get isHeld(): boolean {
    return this.#holds.size > 0;
  }

  /** Files numbered up to `upTo` that are retired after this call are not deleted until the hold is released. */
  hold(upTo = Number.POSITIVE_INFINITY): Hold {
    const hold = { upTo };
    this.#holds.add(hold);
    return hold;
  }

  release(hold: Hold): void {
    this.#holds.delete(hold);
    this.#removeUnused();
  }

  /** Retires files that are no longer in the catalog on disk. The current readers may still use them. */
  add(numbers: readonly number[]): void {
    const holds = [...this.#holds];
    for (const number of numbers) this.#waiting.push({ number, holds });
    this.#removeUnused();
  }

  /** Deletes a file that has no readers, in the background. Ignores errors. */
  remove(number: number): void {
    void this.#removals.run(() => this.#assertOwned().then(() => unlink(join(this.#directory, fileName(number)))));
  }

  /** Resolves when all retired files without readers have been deleted. */
  settled(): Promise<unknown> {
    return this.#removals.settled();
  }

  /** Starts no more deletions, because another backend may soon use the directory. */
  close(): Promise<unknown> {
    this.#waiting = [];
    return this.#removals.settled();
  }

  #removeUnused(): void {
    for (const file of this.#waiting.splice(0)) {
      if (file.holds.some((hold) => this.#holds.has(hold) && file.number <= hold.upTo)) this.#waiting.push(file);
      else this.remove(file.number);
    }
  }
}
