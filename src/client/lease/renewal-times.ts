/**
 * Schedules each lease's renewals and the checks of its safe deadline. Every renewal moves the deadline, but the check
 * is rescheduled only when it falls due, which is about once per TTL.
 */
import type { Clock } from '../clock.ts';
import { TimerQueue } from './timer-queue.ts';
import { deadlineResolutionMs, renewalResolutionMs } from './timing.ts';
import type { TrackedLease } from './tracked-lease.ts';

export class RenewalTimes {
  readonly #clock: Clock;
  readonly #renewals = new TimerQueue<TrackedLease>();
  readonly #deadlines = new TimerQueue<TrackedLease>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Time of the next task in monotonic ms; infinity if there is none. */
  nextMs(): number {
    const never = Number.POSITIVE_INFINITY;
    return Math.min(this.#renewals.nextMs() ?? never, this.#deadlines.nextMs() ?? never);
  }

  /**
   * Schedules a lease's next renewal, replacing any earlier entry. The time is rounded down, so that renewals that are
   * due at about the same time share a `TimerQueue` slot and are sent together.
   */
  renewAt(lease: TrackedLease, atMs: number): void {
    this.cancelRenewal(lease);
    lease.renewalSlot = this.#renewals.add(lease, atMs, renewalResolutionMs(lease.ttlMs));
  }

  cancelRenewal(lease: TrackedLease): void {
    if (lease.renewalSlot !== undefined) this.#renewals.remove(lease, lease.renewalSlot);
    lease.renewalSlot = undefined;
  }

  /** Schedules the check of a lease's deadline. Call it again only if the deadline may have moved earlier. */
  scheduleDeadlineCheck(lease: TrackedLease): void {
    if (lease.deadlineSlot !== undefined) this.#deadlines.remove(lease, lease.deadlineSlot);
    const atMs = this.#clock.monotonicMs() + lease.remainingMs(this.#clock);
    lease.deadlineSlot = this.#deadlines.add(lease, atMs, checkResolutionMs(lease));
  }

  remove(lease: TrackedLease): void {
    this.cancelRenewal(lease);
    if (lease.deadlineSlot !== undefined) this.#deadlines.remove(lease, lease.deadlineSlot);
    lease.deadlineSlot = undefined;
  }

  /** Reports leases whose safe deadline has passed, or will pass before the next check. */
  takeExpired(nowMs: number, onExpired: (lease: TrackedLease) => void): void {
    this.#deadlines.takeDue(nowMs, (lease) => {
      if (lease.removed) return;
      lease.deadlineSlot = undefined;
      if (lease.remainingMs(this.#clock) <= checkResolutionMs(lease)) onExpired(lease);
      else this.scheduleDeadlineCheck(lease);
    });
  }

  takeRenewals(nowMs: number, onDue: (lease: TrackedLease) => void): void {
    this.#renewals.takeDue(nowMs, (lease) => {
      if (lease.removed) return;
      lease.renewalSlot = undefined;
      onDue(lease);
    });
  }
}

function checkResolutionMs(lease: TrackedLease): number {
  return deadlineResolutionMs(lease.confirmed ? lease.ttlMs : lease.firstResponseTimeoutMs);
}
