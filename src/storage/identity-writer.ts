/**
 * Changes the IDENTITY file of a running member. Besides the current generation, it records the data format, which is
 * raised before anything in a newer format is written. An older release then refuses to start, instead of treating the
 * data as damaged.
 * Invariants: D5 (formats are declared before use), S4 (failed syncs are never acknowledged), S7 (data is kept until
 * durably replaced).
 */
import { type Identity, writeIdentity } from './datadir/identity.ts';
import type { ReplaceOptions } from './fs/replace-file.ts';
import { SerialQueue } from './serial-queue.ts';

export class IdentityWriter {
  readonly #path: string;
  readonly #options: ReplaceOptions;
  readonly #writes = new SerialQueue();
  #identity: Identity;
  /** After a failed raise, the file's contents are unknown. Later raises fail too, until a repair writes it anew. */
  #raiseFailure: Error | undefined;

  constructor(path: string, identity: Identity, options: ReplaceOptions) {
    this.#path = path;
    this.#identity = identity;
    this.#options = options;
  }

  get identity(): Identity {
    return this.#identity;
  }

  /** Resolves once the file records at least `dataFormat`. */
  raiseFormat(dataFormat: number): Promise<void> {
    return this.#writes.run(async () => {
      if (this.#raiseFailure !== undefined) throw this.#raiseFailure;
      if (dataFormat <= this.#identity.dataFormat) return;
      const identity = { ...this.#identity, dataFormat };
      try {
        await writeIdentity(this.#path, identity, this.#options);
      } catch (error) {
        this.#raiseFailure = error instanceof Error ? error : new Error(String(error));
        throw this.#raiseFailure;
      }
      this.#identity = identity;
    });
  }

  /** Replaces a damaged file. */
  rewrite(): Promise<void> {
    return this.#writes.run(() => {
      this.#raiseFailure = undefined;
      return writeIdentity(this.#path, this.#identity, this.#options);
    });
  }

  /**
   * Writes the identity of the next generation. WAL writes must be paused, so that none raises the format meanwhile.
   * Call `switchTo` when that generation becomes the current one.
   */
  commit(next: Identity, beforeRename?: () => void): Promise<void> {
    return writeIdentity(this.#path, next, { ...this.#options, beforeRename });
  }

  switchTo(committed: Identity): void {
    this.#identity = committed;
    this.#raiseFailure = undefined;
  }

  /** Resolves when all raises and rewrites have ended. Never rejects. */
  settled(): Promise<unknown> {
    return this.#writes.settled();
  }
}
