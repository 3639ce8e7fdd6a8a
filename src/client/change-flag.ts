/** Lets a loop sleep until something changes, without missing a change that comes while the loop is busy. */
export class ChangeFlag {
  #controller = new AbortController();

  /** Aborted while the flag is set. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  set(): void {
    this.#controller.abort(null);
  }

  /** Call before looking at what may change. */
  reset(): void {
    if (this.signal.aborted) this.#controller = new AbortController();
  }

  /** Sets the flag at each of the changes, and when they fail. Never rejects. */
  async follow(changes: AsyncIterable<unknown>): Promise<void> {
    try {
      for await (const _ of changes) this.set();
    } catch {
      this.set();
    }
  }
}
