/** Runs asynchronous tasks one at a time, in the order in which they were added. */

export class SerialQueue {
  #last: Promise<unknown> = Promise.resolve();

  /** Returns the task's outcome, which the caller may ignore. A failure does not affect later tasks. */
  run<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#last.then(task);
    this.#last = result.catch(() => undefined);
    return result;
  }

  /** Resolves when all tasks added so far have ended. Never rejects. */
  settled(): Promise<unknown> {
    return this.#last;
  }
}
