/** Pauses a writer that has at most one write outstanding, while a repair replaces the files. */
import { assert } from '../base/assert.ts';

export class WriteGate {
  /** Called synchronously after a write has started. */
  onStarted: (() => void) | undefined;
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
    if (this.#isClosed) {
      this.#delayedWrite = write;
      return;
    }
    this.#isWriting = true;
    write();
    this.onStarted?.();
  }

  finish(): void {
    this.#isWriting = false;
    this.#onIdle?.();
    this.#onIdle = undefined;
  }

  /** Holds back the next write until `open`. */
  close(): void {
    this.#isClosed = true;
  }

  /** Resolves when the write in flight, if any, has finished. */
  async whenFinished(): Promise<void> {
    if (this.#isWriting) await new Promise<void>((resolve) => (this.#onIdle = resolve));
  }

  open(): void {
    const delayedWrite = this.#delayedWrite;
    this.#isClosed = false;
    this.#delayedWrite = undefined;
    if (delayedWrite !== undefined) this.start(delayedWrite);
  }
}
