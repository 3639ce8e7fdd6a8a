/**
 * Tracks the shortest TTL of a changing set of leases, from which `RenewalStream` derives its timeouts. This is cheap
 * because there are few distinct TTLs.
 */

/** The upper bound of the result, which also applies while no TTL is known. */
const ttlMsMax = 60_000;

export class ShortestTtl {
  /** TTL in ms → number of leases with it. */
  readonly #counts = new Map<number, number>();
  #ttlMs: number | undefined;

  get ttlMs(): number {
    this.#ttlMs ??= [...this.#counts.keys()].reduce((least, ttlMs) => Math.min(least, ttlMs), ttlMsMax);
    return this.#ttlMs;
  }

  /** Records that a lease's TTL changed. `fromMs` is 0 for a new lease, and `toMs` is 0 for a removed one. */
  change(fromMs: number, toMs: number): void {
    if (toMs > 0) {
      this.#counts.set(toMs, (this.#counts.get(toMs) ?? 0) + 1);
      this.#ttlMs = Math.min(this.ttlMs, toMs);
    }
    const remaining = (this.#counts.get(fromMs) ?? 0) - 1;
    if (remaining > 0) this.#counts.set(fromMs, remaining);
    else if (this.#counts.delete(fromMs)) this.#ttlMs = undefined;
  }
}
