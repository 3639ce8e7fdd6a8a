/** Pauses a writer that has at most one write outstanding. */
import { assert } from '../base/assert.ts';

export class WriteGate {
  #isClosed = false;
  #isWriting = false;
  #held: (() => void) | undefined;
  #onIdle: (() => void) | undefined;

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get isIdle(): boolean {
    return !this.#isWriting && this.#held === undefined;
  }

  /** Starts the write now, or when the gate opens. Call `finished` when it has ended. */
  start(write: () => void): void {
    assert(this.isIdle, 'at most one write is outstanding');
    this.#isWriting = !this.#isClosed;
    if (this.#isClosed) this.#held = write;
    else write();
  }

  finished(): void {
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
    const held = this.#held;
    this.#isClosed = false;
    this.#held = undefined;
    if (held !== undefined) this.start(held);
  }
}
