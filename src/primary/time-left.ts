/**
 * Tracks the remaining time of leases by this member's own clock. Volatile; a new leader uses it to continue where the last one stopped, as
 * the log contains no times.
 *
 * - *Notes*: when this member applied the recorded time of a lease. A renewal first clears that record in the log, so the time since the
 *   note counts under any leader, and without one.
 * - *A hand-over*: a leader that gives way sends its successor the remaining time of every lease. It is valid only for the next leader,
 *   whose log ends where the sender's did: after sending it, the sender answers no renewal before it has committed a further entry.
 *
 * Keeps L1, L7; `test/model` checks both rules in every order of events.
 */
import { Float64Column } from '../base/columns.ts';
import type { Index, Term } from '../store/entry.ts';
import { renewalDeadlineMs } from './deadlines.ts';
import type { LeaseTable } from './lease-table.ts';

/** The last entry of a log, which identifies everything before it. */
export interface LogEnd {
  readonly index: Index;
  readonly term: Term;
}

/** The remaining time of one lease. */
export interface LeaseLeft {
  readonly slot: number;
  readonly stamp: number;
  /** As `recordedRemainingMs`. */
  readonly leftMs: number;
}

export class TimeLeft {
  readonly #table: LeaseTable;
  /** Start of this member; times recorded earlier count from it. */
  readonly #beganMs: number;
  readonly #notedMs = new Float64Column();
  #toldEnd: LogEnd | undefined;
  /** Handed-over deadline of each slot, and the stamp it applies to. */
  #toldStamps = new Float64Column();
  #toldMs = new Float64Column();

  constructor(table: LeaseTable, nowMs: number) {
    this.#table = table;
    this.#beganMs = nowMs;
  }

  /** A checkpoint recorded the lease's remaining time. */
  noted(slot: number, nowMs: number): void {
    this.#notedMs.set(slot, nowMs);
  }

  /** Part of a hand-over arrived, from a leader whose log ends at `end`. */
  told(end: LogEnd, leases: Iterable<LeaseLeft>, nowMs: number): void {
    if (this.#toldEnd?.index !== end.index || this.#toldEnd.term !== end.term) {
      this.#toldEnd = end;
      this.#toldStamps = new Float64Column();
      this.#toldMs = new Float64Column();
    }
    for (const { slot, stamp, leftMs } of leases) {
      this.#toldStamps.set(slot, stamp);
      this.#toldMs.set(slot, renewalDeadlineMs(nowMs, leftMs));
    }
  }

  /** This member leads; its log ended with `before` when it was elected. Discards a hand-over from a leader whose log ended elsewhere. */
  led(before: LogEnd): void {
    if (this.#toldEnd?.index !== before.index || this.#toldEnd.term !== before.term) this.#toldEnd = undefined;
  }

  /** Whether a valid hand-over exists. */
  get holds(): boolean {
    return this.#toldEnd !== undefined;
  }

  /** All leases have their deadlines: discards the hand-over. */
  used(): void {
    this.#toldEnd = undefined;
    this.#toldStamps = new Float64Column();
    this.#toldMs = new Float64Column();
  }

  /** The lease's deadline as handed over by the last leader; undefined without one. For leaders, after `led`. */
  toldMsOf(slot: number): number | undefined {
    if (this.#toldEnd === undefined || this.#toldStamps.get(slot) !== this.#table.stampAt(slot)) return undefined;
    return this.#toldMs.get(slot);
  }

  /** Deadline of a lease with a recorded time. */
  recordedMsOf(slot: number): number {
    return renewalDeadlineMs(this.#notedMs.get(slot) || this.#beganMs, this.#table.remainingMsAt(slot));
  }
}
