/**
 * Schedules the checks of each lease's safe deadline. Every renewal moves the deadline, but the check is rescheduled
 * only when it falls due, which is about once per TTL.
 */
import { type Clock, type Instant, readClocks } from '../clock.ts';
import { TimerQueue } from './timer-queue.ts';
import { deadlineResolutionMs } from './timing.ts';
import type { TrackedLease } from './tracked-lease.ts';

/** The wall clock jumped if it gained more than this on the monotonic clock. */
const clockJumpThresholdMs = 20;

export class DeadlineChecks {
  readonly #clock: Clock;
  readonly #deadlines = new TimerQueue<TrackedLease>();
  /** The wall clock minus the monotonic clock. */
  #wallAheadMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    const { monotonicMs, wallMs } = readClocks(clock);
    this.#wallAheadMs = wallMs - monotonicMs;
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

  /**
   * Reports, once, that the wall clock has jumped ahead. The machine may have been suspended, which stops the monotonic
   * clock while TTLs keep running on the members. All checks are then too late, and must be scheduled again.
   */
  takeClockJump({ monotonicMs, wallMs }: Instant): boolean {
    const gainMs = wallMs - monotonicMs - this.#wallAheadMs;
    const hasJumped = gainMs > clockJumpThresholdMs;
    // A small gain is not recorded, so that several add up to a jump.
    if (hasJumped || gainMs <= 0) this.#wallAheadMs = wallMs - monotonicMs;
    return hasJumped;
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
