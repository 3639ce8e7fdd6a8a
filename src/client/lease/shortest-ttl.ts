/**
 * Tracks the shortest TTL of a changing set of leases, from which `RenewalStream` (client/lease/renewal-stream.ts) derives its timeouts.
 * This is cheap because there are few distinct TTLs.
 */

/** Used while no TTL is known, in ms. */
const defaultTtlMs = 60_000;

export class ShortestTtl {
  /** TTL in ms → number of leases with it. */
  readonly #counts = new Map<number, number>();
  #ttlMs: number | undefined;

  get ttlMs(): number {
    this.#ttlMs ??= [...this.#counts.keys()].reduce((least, ttlMs) => Math.min(least, ttlMs), defaultTtlMs);
    return this.#ttlMs;
  }

  /** Records that a lease's TTL changed. 0 stands for a lease that is not counted. */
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
