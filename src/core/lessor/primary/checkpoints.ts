/**
 * Decides when to propose checkpoints. Only the leader knows a lease's deadline, so its successor would give each lease
 * a full TTL again, and a dead holder's lease could outlive many leaders. A *checkpoint* therefore writes the remaining
 * TTL to the log. Safety does not depend on it.
 *
 * A lease gets its first checkpoint after half of its TTL without a renewal, so one that is renewed on time never gets
 * any. 10,000 unrenewed one-minute leases cost 0.9 MB of log and 0.25 s of CPU.
 * Invariants: L6 (a checkpoint is within bounds and never increases between renewals), L7 (each lease stays scheduled,
 * exactly once).
 */

import { TimingWheel } from '../../../base/collections/timing-wheel.ts';
import { checkpointEveryMs, leaseMovesPerTurnMax, promotionSliceLeasesMax } from '../../../base/limits.ts';
import type { Term } from '../../raft/entry.ts';
import type { Checkpoint } from '../../store/commands/command.ts';
import { checkpointRemainingMs } from './deadlines.ts';
import type { PendingDecisions } from './decisions.ts';
import type { Expiry } from './expiry.ts';
import { hasCheckpoint, type LeaseTable } from './lease-table.ts';
import type { PrimaryLimits } from './limits.ts';
import { addMs, asLeaseTime, DISTANT_PAST, type DueTime, type LeaseTime, laterOf } from './time.ts';

/**
 * The interval between two checkpoints of a lease. Each member deducts the time since it applied a checkpoint
 * (`RemainingTtls`), so further checkpoints help only a member that applied it late or has restarted.
 */
export function checkpointIntervalMs(grantedMs: number): number {
  return Math.max(5_000, grantedMs / 20);
}

/** The time from a renewal to the first checkpoint. A healthy lease is renewed earlier, at a third of its TTL. */
export function firstCheckpointDelayMs(grantedMs: number): number {
  return grantedMs / 2;
}

/** The times of the leases' next checkpoints, for one term. */
export class CheckpointScheduler {
  readonly #table: LeaseTable;
  readonly #decisions: PendingDecisions;
  readonly #expiry: Expiry;
  /** When each lease's next checkpoint is due. As with a deadline, that time has come once `dueMs` reaches it. */
  readonly #wheel: TimingWheel<LeaseTime, DueTime>;
  #isBehind = false;
  /** A token bucket: the number of leases that may be checkpointed now. */
  #tokens = 0;
  /** When the bucket was last refilled, and when `decide` last returned commands. */
  #refilledMs: DueTime;
  #decidedMs: DueTime = DISTANT_PAST;
  /** The range of slots that `repeatAll` has yet to visit. */
  #repeatFrom = 0;
  #repeatTo = 0;

  constructor(table: LeaseTable, decisions: PendingDecisions, expiry: Expiry, dueMs: DueTime) {
    this.#table = table;
    this.#decisions = decisions;
    this.#expiry = expiry;
    this.#refilledMs = dueMs;
    this.#wheel = new TimingWheel(dueMs);
  }

  /** Whether the next turn should follow at once. Due leases that the limits of `decide` held back wait for a tick. */
  get isBehind(): boolean {
    return this.#isBehind || this.#repeatFrom < this.#repeatTo;
  }

  /** Schedules the first checkpoint after a grant, or after a renewal received at `receiptMs`. */
  onTtlStarted(slot: number, receiptMs: LeaseTime): void {
    this.#schedule(slot, addMs(receiptMs, firstCheckpointDelayMs(this.#table.grantedMsAt(slot))));
  }

  /** Postpones the checkpoint while a renewal is pending, because the renewal would otherwise wait for a clear. */
  onRenewalReceived(slot: number, receiptMs: LeaseTime): void {
    if (this.#wheel.has(slot)) {
      this.#wheel.postpone(slot, addMs(receiptMs, firstCheckpointDelayMs(this.#table.grantedMsAt(slot))));
    }
  }

  /** Schedules a lease under a new leader, to which the previous one may have transferred its `deadlineMs`. */
  onPromoted(slot: number, leaseMs: LeaseTime, deadlineMs: LeaseTime | undefined): void {
    const grantedMs = this.#table.grantedMsAt(slot);
    const delayMs = firstCheckpointDelayMs(grantedMs);
    if (deadlineMs === undefined || hasCheckpoint(this.#table, slot)) {
      // The last renewal is unknown or long ago, so a checkpoint is due soon.
      this.#schedule(slot, addMs(leaseMs, Math.min(checkpointIntervalMs(grantedMs), delayMs)));
    } else {
      // The last renewal was at `deadlineMs - grantedMs`, and the usual delay counts from then.
      this.#schedule(slot, laterOf(leaseMs, addMs(deadlineMs, delayMs - grantedMs)));
    }
  }

  /**
   * Makes every lease with a checkpoint due for another, for a member that has restarted and so has forgotten how old
   * they are. Each `decide` handles a batch of slots.
   */
  repeatAll(dueMs: DueTime): void {
    this.#repeatFrom = 0;
    this.#repeatTo = this.#table.slotCount;
    this.#repeatSlice(dueMs);
  }

  remove(slot: number): void {
    this.#wheel.remove(slot);
  }

  /** Makes a checkpoint that could not be proposed due again immediately. */
  onProposalDropped(slot: number, dueMs: DueTime): void {
    this.#wheel.set(slot, asLeaseTime(dueMs));
  }

  /** Returns the checkpoint commands to propose now. Every lease that it examines is rescheduled. */
  decide(term: Term, leaseMs: LeaseTime, dueMs: DueTime, limits: PrimaryLimits): Checkpoint[] {
    this.#repeatSlice(dueMs);
    this.#isBehind = !this.#wheel.advance(dueMs, leaseMovesPerTurnMax);
    this.#refill(dueMs, limits);
    const commands: Checkpoint[] = [];
    // Without a minimum interval, every turn would propose a small entry with the few new tokens.
    if (dueMs - this.#decidedMs < checkpointEveryMs) return commands;
    let leases: Checkpoint['leases'][number][] = [];
    // Skipped leases use no tokens, so their number per turn is limited separately.
    for (let budget = leaseMovesPerTurnMax; budget > 0 && this.#tokens >= 1; budget--) {
      const slot = this.#wheel.peekDue(dueMs);
      if (slot < 0) break;
      const grantedMs = this.#table.grantedMsAt(slot);
      this.#wheel.set(slot, addMs(asLeaseTime(dueMs), checkpointIntervalMs(grantedMs)));
      const deadlineMs = this.#expiry.deadlineMsOf(slot);
      // Skip a lease that will expire soon anyway, or for which another command is on its way.
      if (deadlineMs <= dueMs + limits.checkpointRemainingMsMin || this.#decisions.has(slot)) continue;
      // A successor relies on the remainder, so it is measured on the clock that has counted every stall.
      const remainingMs = checkpointRemainingMs(deadlineMs, leaseMs, grantedMs);
      // A checkpoint is useful only if it shortens the TTL at the next promotion, and it must not increase between
      // renewals (L6).
      const knownMs = hasCheckpoint(this.#table, slot) ? this.#table.remainingMsAt(slot) : grantedMs;
      if (remainingMs >= knownMs) continue;
      const stamp = this.#table.stampAt(slot);
      this.#decisions.add(slot, 'checkpoint', stamp);
      this.#tokens--;
      leases.push({ id: this.#table.idAt(slot), stamp, remainingMs });
      if (leases.length < limits.leasesPerCommandMax) continue;
      commands.push({ type: 'checkpoint', term, leases });
      leases = [];
    }
    if (leases.length > 0) commands.push({ type: 'checkpoint', term, leases });
    if (commands.length > 0) this.#decidedMs = dueMs;
    return commands;
  }

  #repeatSlice(dueMs: DueTime): void {
    const end = Math.min(this.#repeatTo, this.#repeatFrom + promotionSliceLeasesMax);
    for (let slot = this.#repeatFrom; slot < end; slot++) {
      if (!this.#table.isLive(slot) || !hasCheckpoint(this.#table, slot) || !this.#wheel.has(slot)) continue;
      const scheduledMs = this.#wheel.dueAt(slot);
      this.#wheel.set(slot, dueMs < scheduledMs ? asLeaseTime(dueMs) : scheduledMs);
    }
    this.#repeatFrom = end;
  }

  /** Sets the time as `TimingWheel.set` does, but more cheaply in the usual case that it moves later. */
  #schedule(slot: number, atMs: LeaseTime): void {
    if (this.#wheel.has(slot) && atMs >= this.#wheel.dueAt(slot)) this.#wheel.postpone(slot, atMs);
    else this.#wheel.set(slot, atMs);
  }

  /** The bucket holds 10% of the per-second limit and refills at 90% of it, so that no second exceeds the limit. */
  #refill(dueMs: DueTime, limits: PrimaryLimits): void {
    const perSecond = limits.checkpointLeasesPerSecondMax;
    const burst = Math.max(1, perSecond / 10);
    const refilled = this.#tokens + ((dueMs - this.#refilledMs) * (perSecond - burst)) / 1_000;
    this.#tokens = Math.min(burst, refilled);
    this.#refilledMs = dueMs;
  }
}
