/** Notices when an application that took locks all the time has stopped doing so. Times are the journal's. */

/** Locking is steady after this many holds over at least `steadyMsMin`, if it was never idle for `idleMsMax`. */
const steadyHoldsMin = 10;
const steadyMsMin = 3_000;
const idleMsMax = 7_500;

export class Activity {
  /** The number of holds so far, of all locks. */
  count = 0;
  #holders = 0;
  #firstMs: number | undefined;
  #lastEndMs: number | undefined;
  #longestIdleMs = 0;

  begin(atMs: number): void {
    this.count++;
    this.#firstMs ??= atMs;
    if (this.#holders++ === 0) this.#longestIdleMs = Math.max(this.#longestIdleMs, atMs - (this.#lastEndMs ?? atMs));
  }

  end(atMs: number): void {
    this.#holders--;
    this.#lastEndMs = atMs;
  }

  /** Whether locking was steady, and no lock has been held since before `atMs`. */
  hasStoppedBefore(atMs: number): boolean {
    if (this.#holders > 0 || this.#lastEndMs === undefined || this.#lastEndMs >= atMs) return false;
    const spanMs = this.#lastEndMs - (this.#firstMs ?? 0);
    return this.count >= steadyHoldsMin && spanMs >= steadyMsMin && this.#longestIdleMs < idleMsMax;
  }
}
