/**
 * Pauses a writer that has at most one write outstanding. `MemberStorage` uses it to delay writes while a repair
 * replaces the files.
 */
import { assert } from '../base/assert.ts';

export class WriteGate {
  #isClosed = false;
  #isWriting = false;
  #delayedWrite: (() => void) | undefined;
  #onIdle: (() => void) | undefined;

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get isIdle(): boolean {
    return !this.#isWriting && this.#delayedWrite === undefined;
  }

  /** Starts the write now, or when the gate opens. Call `finish` when it has completed. */
  start(write: () => void): void {
    assert(this.isIdle, 'writes must not overlap');
    this.#isWriting = !this.#isClosed;
    if (this.#isClosed) this.#delayedWrite = write;
    else write();
  }

  finish(): void {
    this.#isWriting = false;
    this.#onIdle?.();
    this.#onIdle = undefined;
  }

  /** Holds back the next write. Resolves when the current one has ended. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#isWriting) await new Promise<void>((resolve) => (this.#onIdle = resolve));
  }

  open(): void {
    const delayedWrite = this.#delayedWrite;
    this.#isClosed = false;
    this.#delayedWrite = undefined;
    if (delayedWrite !== undefined) this.start(delayedWrite);
  }
}
