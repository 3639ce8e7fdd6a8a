/**
 * Decides which lease is renewed next. A lease's next renewal is *timed* until it falls due, and then *ready* until it
 * is taken to be sent. A caller can also make a lease ready early, and its timed renewal is then replaced when that one
 * is sent. A lease's regular renewals lie whole periods after its `periodAnchorMs`, however late one of them is sent.
 */
import type { Clock, Instant } from '../clock.ts';
import { ReadyQueue } from './ready-queue.ts';
import { TimerQueue } from './timer-queue.ts';
import { catchUpMs, firstDueMs, nextDueMs, renewalResolutionMs } from './timing.ts';
import type { TrackedLease } from './tracked-lease.ts';

export class RenewalSchedule {
  readonly #clock: Clock;
  readonly #timed = new TimerQueue<TrackedLease>();
  readonly #ready: ReadyQueue;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#ready = new ReadyQueue(clock);
  }

  get hasReady(): boolean {
    return this.#ready.size > 0;
  }

  readyLeases(): readonly TrackedLease[] {
    return [...this.#ready];
  }

  /** The least time that a ready and confirmed lease has left; infinity if there is none. */
  leastRemainingMs(): number {
    return this.#ready.leastRemainingMs();
  }

  /** When the next renewal falls due, in monotonic ms; infinity if there is none. */
  nextMs(): number {
    return this.#timed.nextMs() ?? Number.POSITIVE_INFINITY;
  }

  /** Begins the periods of a lease whose TTL is new, from the grant or renewal that was sent at `sent`. */
  startPeriods(lease: TrackedLease, sent: Instant): void {
    // A lease that is ready gets its next time from `scheduleNext`, when it is sent.
    if (this.#ready.has(lease)) {
      lease.periodAnchorMs = sent.monotonicMs;
      return;
    }
    lease.periodAnchorMs = firstDueMs(sent.monotonicMs, lease.ttlMs, this.#clock.random());
    this.#setTime(lease, lease.periodAnchorMs);
  }

  /** Makes the leases ready whose time has come, and reports each. */
  readyDue(nowMs: number, onDue: (lease: TrackedLease) => void): void {
    this.#timed.takeDue(nowMs, (lease) => {
      if (lease.removed) return;
      lease.renewalSlot = undefined;
      this.#ready.add(lease);
      onDue(lease);
    });
  }

  makeReady(lease: TrackedLease): void {
    this.#ready.add(lease);
  }

  /** Makes the lease ready instead of its timed renewal. */
  bringForward(lease: TrackedLease): void {
    this.#cancelTime(lease);
    this.#ready.add(lease);
  }

  /** Removes and returns the most urgent of the ready leases. */
  takeReady(): TrackedLease | undefined {
    return this.#ready.take();
  }

  /** Times the renewal after the one that is sent at `sentMs`. */
  scheduleNext(lease: TrackedLease, sentMs: number): void {
    lease.periodAnchorMs = nextDueMs(lease.periodAnchorMs, sentMs, lease.ttlMs);
    this.#setTime(lease, lease.periodAnchorMs);
  }

  remove(lease: TrackedLease): void {
    this.#ready.delete(lease);
    this.#cancelTime(lease);
  }

  /**
   * After an outage, most renewals are overdue, and sending them all at once would flood the new member. So this moves
   * them to later times. Leases that are urgent, that require a renewal, or that are not confirmed stay ready. So does
   * the most urgent of the others, whose renewal shows whether the member responds.
   */
  spreadMissedRenewals(): void {
    const nowMs = this.#clock.monotonicMs();
    let mostUrgent: TrackedLease | undefined;
    let leastRemainingMs = Number.POSITIVE_INFINITY;
    for (const lease of this.#ready) {
      if (!lease.confirmed || lease.requiresRenewal) continue;
      const remainingMs = lease.remainingMs(this.#clock);
      if (remainingMs < leastRemainingMs) {
        leastRemainingMs = remainingMs;
        mostUrgent = lease;
      }
      const atMs = catchUpMs(lease.periodAnchorMs, nowMs, remainingMs, lease.ttlMs);
      if (atMs <= nowMs) continue;
      this.#ready.delete(lease);
      this.#setTime(lease, atMs);
    }
    if (mostUrgent !== undefined) this.bringForward(mostUrgent);
  }

  /** The time is rounded down, so that renewals that are due at about the same time are sent together. */
  #setTime(lease: TrackedLease, atMs: number): void {
    this.#cancelTime(lease);
    lease.renewalSlot = this.#timed.add(lease, atMs, renewalResolutionMs(lease.ttlMs));
  }

  #cancelTime(lease: TrackedLease): void {
    if (lease.renewalSlot !== undefined) this.#timed.remove(lease, lease.renewalSlot);
    lease.renewalSlot = undefined;
  }
}
