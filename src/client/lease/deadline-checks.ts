/**
 * Schedules the checks of each lease's safe deadline. Every renewal moves the deadline, but the check is rescheduled
 * only when it falls due, which is about once per TTL.
 */
import type { Clock } from '../clock.ts';
import { TimerQueue } from './timer-queue.ts';
import { deadlineResolutionMs } from './timing.ts';
import type { TrackedLease } from './tracked-lease.ts';

export class DeadlineChecks {
  readonly #clock: Clock;
  readonly #deadlines = new TimerQueue<TrackedLease>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The time of the next check in monotonic ms; infinity if there is none. */
  nextMs(): number {
    return this.#deadlines.nextMs() ?? Number.POSITIVE_INFINITY;
  }

  has(lease: TrackedLease): boolean {
    return lease.deadlineSlot !== undefined;
  }

  /** Schedules the check of a lease's deadline. Call it again only if the deadline may have moved earlier. */
  schedule(lease: TrackedLease): void {
    if (lease.deadlineSlot !== undefined) this.#deadlines.remove(lease, lease.deadlineSlot);
    const atMs = this.#clock.monotonicMs() + lease.remainingMs(this.#clock);
    lease.deadlineSlot = this.#deadlines.add(lease, atMs, checkResolutionMs(lease));
  }

  remove(lease: TrackedLease): void {
    if (lease.deadlineSlot !== undefined) this.#deadlines.remove(lease, lease.deadlineSlot);
    lease.deadlineSlot = undefined;
  }

  /** Reports leases whose safe deadline has passed, or will pass before the next check. */
  takeExpired(nowMs: number, onExpired: (lease: TrackedLease) => void): void {
    this.#deadlines.takeDue(nowMs, (lease) => {
      if (lease.removed) return;
      lease.deadlineSlot = undefined;
      if (lease.remainingMs(this.#clock) <= checkResolutionMs(lease)) onExpired(lease);
      else this.schedule(lease);
    });
  }
}

function checkResolutionMs(lease: TrackedLease): number {
  return deadlineResolutionMs(lease.confirmed ? lease.ttlMs : lease.firstResponseTimeoutMs);
}
