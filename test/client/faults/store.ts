/**
 * The resource that the lock protects: an external store that rejects a token smaller than one it has seen. Writes
 * arrive after a delay.
 */
import type { Clock } from '../../../src/client/clock.ts';

export class Store {
  readonly #clock: Clock;
  #newest = 0n;
  /** Tokens that were accepted, in order. */
  readonly accepted: bigint[] = [];
  rejected = 0;
  /** Writes from former owners, which an unfenced store would have accepted. */
  stale = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Sends a write. `stale` means that the sender no longer owns the lock. */
  write(token: bigint, delayMs: number, stale: boolean): void {
    this.#clock.after(delayMs, () => {
      if (stale) this.stale++;
      if (token < this.#newest) {
        this.rejected++;
        return;
      }
      this.#newest = token;
      this.accepted.push(token);
    });
  }
}
