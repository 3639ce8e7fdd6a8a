/**
 * Checks that this process still owns its data directory. Where locks do not hold (a network file system that lost contact with this
 * machine), a second process may take it over while this one is suspended; writes would then damage the log of both. So after a pause in
 * writing, IDENTITY is read first: it names the current start. It is also read beside steady writes, and before a file gets its
 * name or a directory is removed.
 *
 * No check holds back a write that is under way when the process is suspended. The second process fences that one off (`SegmentFiles`),
 * and this one checks again before it reports the write as done.
 */
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { DataDirError } from './data-dir-error.ts';
import { isNotThere } from './durable.ts';
import { type Identity, parseIdentity } from './identity.ts';

/** A process suspended long enough for another one to start has not written for longer than this. */
const looksAfterMs = 1_000;

export class Ownership {
  /** Path of IDENTITY. */
  readonly #path: string;
  readonly #start: Pick<Identity, 'boot' | 'bootToken'>;
  readonly #root: string;
  #lastMs = performance.now();
  #isLost = false;
  #lookedMs = this.#lastMs;
  /** A pending or failed check; writes wait for it. */
  #look: Promise<void> | undefined;
  #waiting: Promise<void> = Promise.resolve();

  /** `root`: the directory as the operator named it. */
  constructor(path: string, start: Pick<Identity, 'boot' | 'bootToken'>, root: string) {
    this.#path = path;
    this.#start = start;
    this.#root = root;
  }

  /** Calls `write`, synchronously if the last write was recent. Calls `taken` instead if another process owns the directory. */
  ifOurs(write: () => void, taken: (error: Error) => void): void {
    const nowMs = performance.now();
    if (nowMs - this.#lastMs > looksAfterMs) this.#lookAnew();
    else if (nowMs - this.#lookedMs > looksAfterMs) this.assertOurs().catch(() => undefined);
    this.#lastMs = nowMs;
    if (this.#isLost) setImmediate(taken, this.#taken());
    else if (this.#look === undefined) write();
    else this.#waiting = this.#look.then(write, taken);
  }

  /** Resolves when delayed writes have started. */
  settled(): Promise<void> {
    return this.#waiting;
  }

  /** Rejects if another process has taken over the directory. An IDENTITY that is unreadable or damaged shows no other owner. */
  readonly assertOurs = async (): Promise<void> => {
    this.#lookedMs = performance.now();
    const bytes = await readFile(this.#path).catch(() => undefined);
    if (bytes === undefined || !this.#isTaken(() => bytes)) return;
    this.#isLost = true;
    throw this.#taken();
  };

  /** The cause of a failed write: a process that takes the directory over removes the unfinished files of this one. */
  causeOf(error: Error): Error {
    return isNotThere(error) && this.isLost() ? this.#taken() : error;
  }

  /** Whether another process has taken over the directory. If so, all later writes fail. Reads synchronously. */
  isLost(): boolean {
    this.#isLost ||= this.#isTaken(() => readFileSync(this.#path));
    return this.#isLost;
  }

  #isTaken(read: () => Buffer): boolean {
    try {
      const found = parseIdentity(this.#path, read());
      return found.boot !== this.#start.boot || found.bootToken !== this.#start.bootToken;
    } catch (error) {
      // This process has read it once, so a later release has written it since.
      return error instanceof DataDirError && error.trouble === 'format';
    }
  }

  #taken(): Error {
    return new Error(`--data-dir: another process has taken ${this.#root} over; this one ends`);
  }

  #lookAnew(): void {
    const look = this.assertOurs().then(() => {
      if (this.#look === look) this.#look = undefined;
    });
    // The next write hears of a failure.
    look.catch(() => undefined);
    this.#look = look;
  }
}
