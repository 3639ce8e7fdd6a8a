/** Limits the part of each second that the probe takes from the application. */
export class TimeBudget {
  readonly #msPerSecond: number;
  #sinceMs = 0;
  #spentMs = 0;

  constructor(msPerSecond: number) {
    this.#msPerSecond = msPerSecond;
  }

  get isSpent(): boolean {
    const nowMs = performance.now();
    if (nowMs - this.#sinceMs > 1_000) [this.#sinceMs, this.#spentMs] = [nowMs, 0];
    return this.#spentMs > this.#msPerSecond;
  }

  spend<Value>(work: () => Value): Value {
    const startMs = performance.now();
    const value = work();
    this.#spentMs += performance.now() - startMs;
    return value;
  }
}
