/**
 * Schedules checkpoints: log entries with the remaining time of leases, so that a leader's death does not restart the TTL of an unrenewed
 * lease (L7). Safety does not depend on them: a record may be late or missing. A healthy lease costs no entry, as each renewal postpones
 * its record; 10,000 leases of a minute that nobody renews cost 0.9 MB of log and a quarter of a second of CPU. Keeps L6 (bounds, never
 * rising between renewals) and the second half of L7 (scheduling never stops and never multiplies).
 */
import { checkpointEveryMs, leaseMovesPerTurnMax, promotionSliceLeasesMax } from '../base/limits.ts';
import { Wheel } from '../base/wheel.ts';
import type { Checkpoint } from '../state/command.ts';
import type { Term } from '../store/entry.ts';
import { recordedRemainingMs } from './deadlines.ts';
import type { Decisions } from './decisions.ts';
import type { Expiry } from './expiry.ts';
import type { LeaseTable } from './lease-table.ts';
import type { DutyLimits } from './limits.ts';

/**
 * Interval between two records of a lease. Members that applied one count on from it themselves (`time-left.ts`); the next one serves
 * members that were away, and a restart of all.
 */
export function spacingMs(grantedMs: number): number {
  return Math.max(5_000, grantedMs / 20);
}

/** Time from the last renewal to the first record. Clients renew at a third of the TTL, so a healthy lease never reaches it. */
export function idleMs(grantedMs: number): number {
  return grantedMs / 2;
}

/** The checkpoint schedule of one term. */
export class Checkpoints {
  readonly #table: LeaseTable;
  readonly #decisions: Decisions;
  readonly #expiry: Expiry;
  readonly #wheel: Wheel;
  /** The wheel has not reached the time of the last decision. */
  #behind = false;
  /** Leases that may be recorded now; grows with time. */
  #allowance = 0;
  #refilledMs: number;
  #decidedMs = Number.NEGATIVE_INFINITY;
  /** The slots that `again` has yet to look at. */
  #againFrom = 0;
  #againTo = 0;

  constructor(table: LeaseTable, decisions: Decisions, expiry: Expiry, nowMs: number) {
    this.#table = table;
    this.#decisions = decisions;
    this.#expiry = expiry;
    this.#refilledMs = nowMs;
    this.#wheel = new Wheel(nowMs);
  }

  /** As `Expiry.behind`. */
  get behind(): boolean {
    return this.#behind || this.#againFrom < this.#againTo;
  }

  /** Leases whose record is overdue. */
  get backlog(): number {
    return this.#wheel.dueCount;
  }

  /** Due time of the lease's next record; 0 if it needs none. */
  dueMsOf(slot: number): number {
    return this.#wheel.dueAt(slot);
  }

  /** The lease was granted, or renewed by a request received at `receiptMs`. */
  renewed(slot: number, receiptMs: number): void {
    this.#schedule(slot, receiptMs + idleMs(this.#table.grantedMsAt(slot)));
  }

  /** A renewal waits: it would first have to clear a record made now. */
  putOff(slot: number, receiptMs: number): void {
    if (this.#wheel.has(slot)) this.#wheel.raise(slot, receiptMs + idleMs(this.#table.grantedMsAt(slot)));
  }

  /**
   * Schedules a lease at promotion. With `deadlineMs`, handed over by the last leader, the record is due at half of the TTL. Otherwise the
   * last renewal is unknown, and an early record loses little time.
   */
  promoted(slot: number, nowMs: number, deadlineMs: number | undefined): void {
    const grantedMs = this.#table.grantedMsAt(slot);
    const soonMs = nowMs + Math.min(spacingMs(grantedMs), idleMs(grantedMs));
    const isKnown = deadlineMs !== undefined && this.#table.remainingMsAt(slot) === 0;
    this.#schedule(slot, isKnown ? Math.max(nowMs, deadlineMs - idleMs(grantedMs)) : soonMs);
  }

  /** A member came back without notes of its own: records all recorded leases again. Each `decide` goes on with a slice of them. */
  again(nowMs: number): void {
    this.#againFrom = 0;
    this.#againTo = this.#table.slotCount;
    this.#sliceAgain(nowMs);
  }

  /** The lease ended. */
  forget(slot: number): void {
    this.#wheel.remove(slot);
  }

  /** A decided record was not proposed: due again at once. */
  undecided(slot: number, nowMs: number): void {
    this.#wheel.set(slot, nowMs);
  }

  /** Decides which records to make now. Reschedules every slot it examines, with or without a record. */
  decide(term: Term, nowMs: number, limits: DutyLimits): Checkpoint[] {
    this.#sliceAgain(nowMs);
    this.#behind = !this.#wheel.advance(nowMs, leaseMovesPerTurnMax);
    this.#refill(nowMs, limits);
    const commands: Checkpoint[] = [];
    // Otherwise each applied entry would be followed by one with the few leases that the rate allowed meanwhile.
    if (nowMs - this.#decidedMs < checkpointEveryMs) return commands;
    let leases: Checkpoint['leases'][number][] = [];
    // Slots with nothing to record cost no allowance, but each turn examines a limited number.
    for (let looks = leaseMovesPerTurnMax; looks > 0 && this.#allowance >= 1; looks--) {
      const slot = this.#wheel.peekDue(nowMs);
      if (slot < 0) break;
      const grantedMs = this.#table.grantedMsAt(slot);
      this.#wheel.set(slot, nowMs + spacingMs(grantedMs));
      const deadlineMs = this.#expiry.deadlineMsOf(slot);
      if (deadlineMs <= nowMs || this.#decisions.has(slot)) continue;
      const remainingMs = recordedRemainingMs(deadlineMs, nowMs, grantedMs);
      // Only a record that shortens the next promotion is worth an entry; records never rise between renewals (L6).
      const knownMs = this.#table.remainingMsAt(slot) || grantedMs;
      if (remainingMs >= knownMs) continue;
      const stamp = this.#table.stampAt(slot);
      this.#decisions.make(slot, 'checkpoint', stamp);
      this.#allowance--;
      leases.push({ id: this.#table.idAt(slot), stamp, remainingMs });
      if (leases.length < limits.leasesPerCommandMax) continue;
      commands.push({ type: 'checkpoint', term, leases });
      leases = [];
    }
    if (leases.length > 0) commands.push({ type: 'checkpoint', term, leases });
    if (commands.length > 0) this.#decidedMs = nowMs;
    return commands;
  }

  #sliceAgain(nowMs: number): void {
    const end = Math.min(this.#againTo, this.#againFrom + promotionSliceLeasesMax);
    for (let slot = this.#againFrom; slot < end; slot++)
      if (this.#table.isLive(slot) && this.#table.remainingMsAt(slot) > 0 && this.#wheel.has(slot))
        this.#wheel.set(slot, Math.min(nowMs, this.#wheel.dueAt(slot)));
    this.#againFrom = end;
  }

  #schedule(slot: number, dueMs: number): void {
    // The next record may be due later than half of the TTL from now; a renewal then makes it earlier.
    if (this.#wheel.has(slot) && dueMs >= this.#wheel.dueAt(slot)) this.#wheel.raise(slot, dueMs);
    else this.#wheel.set(slot, dueMs);
  }

  /** Allows a tenth of the rate at once and the rest evenly, so that no second exceeds the limit. */
  #refill(nowMs: number, limits: DutyLimits): void {
    const perSecond = limits.checkpointLeasesPerSecondMax;
    const burst = Math.max(1, perSecond / 10);
    const refilled = this.#allowance + ((nowMs - this.#refilledMs) * (perSecond - burst)) / 1_000;
    this.#allowance = Math.min(burst, refilled);
    this.#refilledMs = nowMs;
  }
}
