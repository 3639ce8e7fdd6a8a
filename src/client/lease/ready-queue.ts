/**
 * The queue of renewals that are due but not yet sent, ordered by safe deadline. If the member cannot keep up, this
 * order prevents losing a lease while less urgent ones are renewed.
 */
import type { Clock } from '../clock.ts';
import { TimerQueue } from './timer-queue.ts';
import { renewalResolutionMs } from './timing.ts';
import type { TrackedLease } from './tracked-lease.ts';

/** A renewal that a caller waits for is ordered as if its deadline were at most this far away. */
const awaitedDeadlineMs = 1_000;

export class ReadyQueue {
  readonly #clock: Clock;
  readonly #slots = new TimerQueue<TrackedLease>();
  /** Each lease's slot in the queue, identified by its rounded deadline in ms. */
  readonly #slotByLease = new Map<TrackedLease, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get size(): number {
    return this.#slotByLease.size;
  }

  has(lease: TrackedLease): boolean {
    return this.#slotByLease.has(lease);
  }

  /** Adds a lease, or moves it forward if it has become more urgent. */
  add(lease: TrackedLease): void {
    const remainingMs = lease.remainingMs(this.#clock);
    const isAwaited = !lease.confirmed || lease.requiresRenewal;
    const atMs = this.#clock.monotonicMs() + (isAwaited ? Math.min(remainingMs, awaitedDeadlineMs) : remainingMs);
    const previousSlot = this.#slotByLease.get(lease);
    if (previousSlot !== undefined) {
      if (previousSlot <= atMs) return;
      this.#slots.remove(lease, previousSlot);
    }
    this.#slotByLease.set(lease, this.#slots.add(lease, atMs, resolutionMs(lease)));
  }

  delete(lease: TrackedLease): void {
    const slot = this.#slotByLease.get(lease);
    if (slot === undefined) return;
    this.#slotByLease.delete(lease);
    this.#slots.remove(lease, slot);
  }

  /** Ignores leases that have had no response yet. Takes linear time. */
  leastRemainingMs(): number {
    let leastMs = Number.POSITIVE_INFINITY;
    for (const lease of this) if (lease.confirmed) leastMs = Math.min(leastMs, lease.remainingMs(this.#clock));
    return leastMs;
  }

  /** Removes and returns the most urgent lease. */
  take(): TrackedLease | undefined {
    const lease = this.#slots.takeFirst();
    if (lease !== undefined) this.#slotByLease.delete(lease);
    return lease;
  }

  /** The caller may delete leases during iteration. */
  [Symbol.iterator](): IterableIterator<TrackedLease> {
    return this.#slotByLease.keys();
  }
}

function resolutionMs({ ttlMs, firstResponseTimeoutMs }: TrackedLease): number {
  return renewalResolutionMs(ttlMs > 0 ? ttlMs : firstResponseTimeoutMs);
}
