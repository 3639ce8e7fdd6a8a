/**
 * Admission control for keep-alives. Taking a ticket costs about as much as a renewal, so a busy stream takes one
 * ticket for many renewals.
 */
import type { TaskOutcome } from '../call-context.ts';
import { renewalCostUs } from './costs.ts';
import type { Ticket } from './fair-queue.ts';

const permitSizeMax = 256;

/** Allows one stream a number of renewals. Holds its ticket until all renewals that it started have finished. */
export class RenewalPermit {
  readonly #ticket: Ticket;
  readonly #size: number;
  #used = 0;
  #finished = 0;

  constructor(ticket: Ticket) {
    this.#ticket = ticket;
    this.#size = ticket.costUs / renewalCostUs;
  }

  /** The size of the stream's next permit. It doubles while requests arrive faster than responses. */
  get nextSize(): number {
    return this.#finished > 0 ? 1 : Math.min(2 * this.#used, permitSizeMax);
  }

  /** A permit covers no further renewals once one has finished, so that its ticket is held for about one round trip. */
  covers(count: number): boolean {
    return this.#used > 0 && this.#finished === 0 && this.#used + count <= this.#size;
  }

  use(): this {
    this.#used++;
    return this;
  }

  /** Call once for each `use`. */
  finish(outcome: TaskOutcome): void {
    if (++this.#finished === this.#used) this.#ticket.release(outcome);
  }

  /** Call after reading the request that obtained this permit. An empty or invalid request starts no renewal. */
  releaseIfUnused(): void {
    if (this.#used === 0) this.#ticket.release('unused');
  }
}
