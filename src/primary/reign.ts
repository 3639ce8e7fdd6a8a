/**
 * A member's state while on duty in one term: deadlines, schedule, decisions. Created at promotion and discarded at demotion, so that
 * another term can use none of it (L3). Owns the promotion in slices and the order of decisions; `primary.ts` handles queries.
 */
import { promotionSliceLeasesMax } from '../base/limits.ts';
import type { Checkpoint, Clear, Expire } from '../state/command.ts';
import type { Term } from '../store/entry.ts';
import { Checkpoints } from './checkpoints.ts';
import { Clears } from './clears.ts';
import { recordedRemainingMs, renewalDeadlineMs } from './deadlines.ts';
import { Decisions } from './decisions.ts';
import { Expiry } from './expiry.ts';
import type { LeaseTable } from './lease-table.ts';
import type { DutyLimits } from './limits.ts';
import type { LeaseLeft, TimeLeft } from './time-left.ts';

/** The commands that only a primary proposes. */
export type PrimaryCommand = Expire | Checkpoint | Clear;

/** The lease duties of one leadership. */
export class Reign {
  readonly term: Term;
  readonly decisions = new Decisions();
  readonly expiry: Expiry;
  readonly checkpoints: Checkpoints;
  readonly clears: Clears;
  readonly #table: LeaseTable;
  readonly #timeLeft: TimeLeft;
  readonly #graceMs: number;
  /** No lease ends before this time, so that clients can find the new leader. */
  readonly #heldUntilMs: number;
  /** The promotion has passed the slots before this one and ends at `#slicesEnd`; later slots were granted since. */
  #sliceStart = 0;
  readonly #slicesEnd: number;

  /** `dueMs`: lower limit of the times passed to `decide`. */
  constructor(term: Term, table: LeaseTable, timeLeft: TimeLeft, graceMs: number, nowMs: number, dueMs: number) {
    this.term = term;
    this.#table = table;
    this.#timeLeft = timeLeft;
    this.#graceMs = graceMs;
    this.#heldUntilMs = nowMs + graceMs;
    this.expiry = new Expiry(table, this.decisions, dueMs);
    this.checkpoints = new Checkpoints(table, this.decisions, this.expiry, dueMs);
    this.clears = new Clears(table, this.decisions);
    this.#slicesEnd = table.slotCount;
  }

  /** True until every lease that existed at promotion has its deadline. */
  get promoting(): boolean {
    return this.#sliceStart < this.#slicesEnd;
  }

  /** Work is left over from this turn: slices of the promotion, or moves of a wheel. */
  get pressed(): boolean {
    return this.promoting || this.expiry.behind || this.checkpoints.behind;
  }

  /** Sets the next leases' deadlines (L3: remaining TTL and time belong to the same moment). Returns true when all have one. */
  slice(nowMs: number): boolean {
    const end = Math.min(this.#slicesEnd, this.#sliceStart + promotionSliceLeasesMax);
    for (let slot = this.#sliceStart; slot < end; slot++) if (this.#table.isLive(slot)) this.#takeOver(slot, nowMs);
    this.#sliceStart = end;
    if (this.promoting) return false;
    this.#timeLeft.used();
    return true;
  }

  /** Sets the lease's deadline if its slice has not come yet. */
  reach(slot: number, nowMs: number): void {
    if (slot >= this.#sliceStart && slot < this.#slicesEnd) this.#takeOver(slot, nowMs);
  }

  /** The remaining time of every lease, for the next leader. */
  *left(nowMs: number): Generator<LeaseLeft> {
    for (let slot = 0; slot < this.#table.slotCount; slot++) {
      const deadlineMs = this.#table.isLive(slot) ? this.expiry.deadlineMsOf(slot) : 0;
      if (deadlineMs === 0) continue;
      const leftMs = recordedRemainingMs(deadlineMs, nowMs, this.#table.grantedMsAt(slot));
      yield { slot, stamp: this.#table.stampAt(slot), leftMs };
    }
  }

  /** The lease was granted, or renewed by a request received at `receiptMs`. */
  renew(slot: number, receiptMs: number): void {
    this.expiry.track(slot, renewalDeadlineMs(receiptMs, this.#table.grantedMsAt(slot)));
    this.checkpoints.renewed(slot, receiptMs);
  }

  /** A renewal waits: postpones expiry and records of the lease. Raising a deadline is always safe. */
  putOff(slot: number, receiptMs: number): void {
    this.expiry.raise(slot, renewalDeadlineMs(receiptMs, this.#table.grantedMsAt(slot)));
    this.checkpoints.putOff(slot, receiptMs);
  }

  /** The lease ended. Returns its deadline if our own expire ended it. */
  ended(slot: number): number | undefined {
    const deadlineMs = this.decisions.ended(slot) ? this.expiry.deadlineMsOf(slot) : undefined;
    this.expiry.forget(slot);
    this.checkpoints.forget(slot);
    this.clears.forget(slot);
    return deadlineMs;
  }

  /** Decides the commands to propose now: clears, then checkpoints, then expires. */
  decide(dueMs: number, limits: DutyLimits, isAside: (slot: number) => boolean): PrimaryCommand[] {
    const clears = this.clears.decide(this.term, limits, isAside);
    // No lease may end during promotion: one examined early may have only a renewal's deadline.
    if (this.promoting) return clears;
    const checkpoints = this.checkpoints.decide(this.term, dueMs, limits);
    const held = dueMs < this.#heldUntilMs ? { ...limits, expireCommandsInFlightMax: 0 } : limits;
    return [...clears, ...checkpoints, ...this.expiry.decide(this.term, dueMs, held)];
  }

  /** A command was applied: calls `freed` with the slots of its leases that still exist. */
  settled(command: PrimaryCommand, freed: (slot: number) => void): void {
    if (command.type === 'expire') this.expiry.commandSettled();
    if (command.type === 'clear') this.clears.commandSettled();
    this.#lift(command, freed);
  }

  /** A command was not proposed: like `settled`, and its leases are decided again later. */
  undecided(command: PrimaryCommand, nowMs: number, freed: (slot: number) => void): void {
    if (command.type === 'expire') this.expiry.commandUndecided();
    if (command.type === 'clear') this.clears.commandUndecided();
    if (command.type === 'checkpoint') {
      for (const { id } of command.leases) this.checkpoints.undecided(this.#table.slotOf(id), nowMs);
    }
    this.#lift(command, freed);
  }

  #lift(command: PrimaryCommand, freed: (slot: number) => void): void {
    for (const { id, stamp } of command.leases) {
      const slot = this.#table.slotOf(id);
      if (slot < 0 || !this.decisions.lift(slot, command.type, stamp)) continue;
      this.expiry.lifted(slot);
      freed(slot);
    }
  }

  /** Sets a lease's deadline at promotion; a later one from a renewal or an earlier call stays. */
  #takeOver(slot: number, nowMs: number): void {
    const toldMs = this.#timeLeft.toldMsOf(slot);
    this.expiry.track(slot, toldMs ?? this.#unheardMsOf(slot, nowMs));
    this.checkpoints.promoted(slot, nowMs, toldMs);
  }

  /** The deadline of a lease that was not handed over. */
  #unheardMsOf(slot: number, nowMs: number): number {
    if (this.#table.remainingMsAt(slot) > 0) return this.#timeLeft.recordedMsOf(slot);
    return renewalDeadlineMs(nowMs + this.#graceMs, this.#table.grantedMsAt(slot));
  }
}
