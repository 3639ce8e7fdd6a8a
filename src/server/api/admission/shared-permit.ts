/**
 * Admission control for keep-alives. Taking a permit costs about as much as a renewal, so a busy stream shares one
 * among many renewals (docs/internals/api.md#fair-admission).
 */
import type { TaskOutcome } from '../call-context.ts';
import { renewalCostUs } from './costs.ts';
import type { Permit } from './fair-queue.ts';

const renewalsMax = 256;

/** Allows one stream a number of renewals. Holds its permit until all renewals that it started have finished. */
export class SharedPermit {
  readonly #permit: Permit;
  readonly #size: number;
  #used = 0;
  #finished = 0;

  constructor(permit: Permit) {
    this.#permit = permit;
    this.#size = permit.costUs / renewalCostUs;
  }

  /** The size of the stream's next permit. It doubles while requests arrive faster than responses. */
  get nextSize(): number {
    return this.#finished > 0 ? 1 : Math.min(2 * this.#used, renewalsMax);
  }

  /** No further renewal is covered once one has finished, so that the permit is held for about one round trip. */
  covers(count: number): boolean {
    return this.#used > 0 && this.#finished === 0 && this.#used + count <= this.#size;
  }

  use(): this {
    this.#used++;
    return this;
  }

  /** Call once for each `use`. */
  finish(outcome: TaskOutcome): void {
    if (++this.#finished === this.#used) this.#permit.release(outcome);
  }

  /** Call after reading the request that obtained this permit. An empty or invalid request starts no renewal. */
  releaseIfUnused(): void {
    if (this.#used === 0) this.#permit.release('unused');
  }
}
