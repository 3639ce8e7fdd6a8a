/**
 * The key of one candidate (queue.ts), from the first request to write it until it is kept or deleted. A key that is
 * left behind blocks its lock, so this class knows at all times whether the key may exist.
 */

import { LeaseError } from '../errors.ts';
import type { Cleanup } from './cleanup.ts';
import type { SessionHandle } from './implicit-sessions.ts';
import type { Revisions } from './queue-txns.ts';

/** A key that holds the lock. Its holder must eventually delete it. */
export interface AcquiredKey extends Revisions {
  /** The key, including the client's namespace. */
  readonly key: Uint8Array;
  /** An unanswered request to create the key may still arrive, and create it again after its deletion. */
  readonly createInDoubt: boolean;
  readonly handle: SessionHandle;
  /** The holder's number in a semaphore (slot.ts), if it has asked for one. */
  readonly slot: number | undefined;
}

export class CandidateKey {
  readonly #cleanup: Cleanup;
  readonly #key: Uint8Array;
  readonly #handle: SessionHandle;
  #isWritten = false;
  /** A request to create the key got no response, and may still be applied. */
  #createInDoubt = false;

  constructor(cleanup: Cleanup, key: Uint8Array, handle: SessionHandle) {
    this.#cleanup = cleanup;
    this.#key = key;
    this.#handle = handle;
  }

  /** Whether a response has shown that the key exists. */
  get isWritten(): boolean {
    return this.#isWritten;
  }

  /** A request to write the key is being sent. From now on, closing the client must delete it. */
  onAttempt(isEarlierInDoubt: boolean): void {
    this.#createInDoubt ||= isEarlierInDoubt;
    this.#cleanup.track(this.#key);
  }

  onFailure(error: unknown): void {
    this.#createInDoubt ||= !(error instanceof LeaseError) || error.mayHaveApplied;
  }

  onWritten(): void {
    this.#isWritten = true;
  }

  /** Passes the key on to the lock's holder. It now protects running work, so closing the client must not delete it. */
  keep({ token, modRevision, revision }: Revisions, slot: number | undefined): AcquiredKey {
    const key = this.#key;
    this.#cleanup.untrack(key);
    return { key, token, modRevision, revision, createInDoubt: this.#createInDoubt, handle: this.#handle, slot };
  }

  /** Deletes the key if it may exist, and releases the session handle. Never rejects. */
  async remove(): Promise<void> {
    if (this.#isWritten || this.#createInDoubt) {
      // No other candidate ever has this key, so it is deleted without comparing a token.
      const removal = { key: this.#key, token: undefined, createInDoubt: this.#createInDoubt, handle: this.#handle };
      await this.#cleanup.remove(removal).catch(() => {});
    } else {
      this.#cleanup.untrack(this.#key);
      await this.#handle.release();
    }
  }
}
