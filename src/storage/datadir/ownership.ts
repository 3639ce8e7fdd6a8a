/**
 * Checks that this process still owns its data directory. Where locks are unreliable, as on a network file system that
 * lost contact with this host, a second process may take over while this one is suspended, and writes by both would
 * corrupt the WAL. Every start writes a new boot to the IDENTITY file, so a change reveals a takeover. The file is read
 * before the first write after a pause, periodically during continuous writes, and before a rename or a removal.
 *
 * No check can stop a write that is in flight when the process is suspended. The new owner makes it harmless by
 * replacing the file (`SegmentFiles.fence`), and this process checks again before it acknowledges the write.
 */
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { isNotFoundError } from '../fs/errors.ts';
import { DataDirError } from './error.ts';
import { type BootId, parseIdentity } from './identity.ts';

/**
 * A write rereads IDENTITY if the last write or check is older than this. A takeover needs a longer suspension of this
 * process.
 */
const checkIntervalMs = 1_000;

export class Ownership {
  /** Path of IDENTITY. */
  readonly #path: string;
  readonly #bootId: BootId;
  readonly #root: string;
  /** When `ifOwned` was last called, by `performance.now()`. */
  #lastWriteMs = performance.now();
  #isLost = false;
  /** When `assertOwned` last began to read IDENTITY, on the same clock. */
  #lastCheckMs = this.#lastWriteMs;
  /** A pending or failed check; writes wait for it. */
  #check: Promise<void> | undefined;
  #delayedWrite: Promise<void> = Promise.resolve();

  /** `root` is the data directory as the operator specified it. */
  constructor(path: string, bootId: BootId, root: string) {
    this.#path = path;
    this.#bootId = bootId;
    this.#root = root;
  }

  /** Calls `write`, synchronously if the last write was recent. Calls `onLost` instead after a takeover. */
  ifOwned(write: () => void, onLost: (error: Error) => void): void {
    const nowMs = performance.now();
    if (nowMs - this.#lastWriteMs > checkIntervalMs) this.#startCheck();
    else if (nowMs - this.#lastCheckMs > checkIntervalMs) this.assertOwned().catch(() => undefined);
    this.#lastWriteMs = nowMs;
    if (this.#isLost) setImmediate(onLost, this.#takeoverError());
    else if (this.#check === undefined) write();
    else this.#delayedWrite = this.#check.then(write, onLost);
  }

  /** Resolves when delayed writes have started. */
  settled(): Promise<void> {
    return this.#delayedWrite;
  }

  /** Rejects if another process has taken over. An unreadable or damaged IDENTITY does not count as a takeover. */
  readonly assertOwned = async (): Promise<void> => {
    this.#lastCheckMs = performance.now();
    const bytes = await readFile(this.#path).catch(() => undefined);
    if (bytes === undefined || !this.#isTakenOver(() => bytes)) return;
    this.#isLost = true;
    throw this.#takeoverError();
  };

  /**
   * Returns the root cause of a failed write. A missing file may be due to a takeover, because the new owner removes
   * temporary files.
   */
  rootCause(error: Error): Error {
    return isNotFoundError(error) && this.detectTakeover() ? this.#takeoverError() : error;
  }

  /** Reads IDENTITY synchronously, and returns whether there was a takeover. If so, all later writes fail. */
  detectTakeover(): boolean {
    this.#isLost ||= this.#isTakenOver(() => readFileSync(this.#path));
    return this.#isLost;
  }

  #isTakenOver(read: () => Buffer): boolean {
    try {
      const found = parseIdentity(this.#path, read());
      return found.boot !== this.#bootId.boot || found.bootToken !== this.#bootId.bootToken;
    } catch (error) {
      // This process could parse the file before, so an unknown format means that a newer release has rewritten it.
      return error instanceof DataDirError && error.kind === 'format';
    }
  }

  #takeoverError(): Error {
    return new Error(`--data-dir: another process has taken ${this.#root} over; exiting`);
  }

  #startCheck(): void {
    const check = this.assertOwned().then(() => {
      if (this.#check === check) this.#check = undefined;
    });
    // The next write reports a failure.
    check.catch(() => undefined);
    this.#check = check;
  }
}
