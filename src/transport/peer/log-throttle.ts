/** Rate-limits repeated log lines: each key is logged at most once per interval. */

/** Beyond this many keys the oldest is evicted, and may be logged again early. */
const keysMax = 1_024;

export class LogThrottle {
  readonly #intervalMs: number;
  /** Ordered by time. */
  readonly #loggedAtMs = new Map<string, number>();

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  /** Returns false if the key was logged recently. Otherwise it records the time, and the caller logs its line. */
  tryAcquire(key: string): boolean {
    const nowMs = performance.now();
    const loggedAtMs = this.#loggedAtMs.get(key);
    if (loggedAtMs !== undefined && nowMs - loggedAtMs < this.#intervalMs) return false;
    this.#loggedAtMs.delete(key);
    const [oldest] = this.#loggedAtMs.keys();
    if (oldest !== undefined && this.#loggedAtMs.size >= keysMax) this.#loggedAtMs.delete(oldest);
    this.#loggedAtMs.set(key, nowMs);
    return true;
  }
}
