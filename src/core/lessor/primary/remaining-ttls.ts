/**
 * Counts down remaining TTLs on every member's own clock, so that a new leader can continue where the previous one
 * stopped. The log contains no timestamps, so this state is in memory only. It has two sources.
 *
 * Checkpoints: the member remembers when it applied each one. A renewal must first clear the checkpoint through the
 * log, so a checkpoint that still exists proves that no renewal was acknowledged since. All time since then can be
 * deducted, whichever member led.
 *
 * Leadership transfer: the old leader sends the remaining TTL of every lease, and acknowledges no renewal until it has
 * committed another entry. The values are therefore valid only for a successor whose log ends where the sender's did.
 *
 * Invariants: L1 (no early expiry), L7 (failover adds bounded lease time). `test/model` checks both rules in every
 * order of events.
 */

import { Float64Column } from '../../../base/collections/columns.ts';
import type { Index, Term } from '../../raft/entry.ts';
import { renewalDeadlineMs } from './deadlines.ts';
import type { LeaseTable } from './lease-table.ts';
import type { LeaseTime } from './time.ts';

/** The last entry of a log, which identifies everything before it. */
export interface LogEnd {
  readonly index: Index;
  readonly term: Term;
}

export interface RemainingTtl {
  readonly slot: number;
  readonly stamp: number;
  /** Rounded up; between 1 and the granted TTL. */
  readonly remainingMs: number;
}

export class RemainingTtls {
  readonly #table: LeaseTable;
  /** When the state was loaded. Checkpoints that it already contained count from this time. */
  readonly #loadedAtMs: LeaseTime;
  readonly #checkpointedAtMs = new Float64Column<LeaseTime>();
  #transferEnd: LogEnd | undefined;
  /** The transferred deadline of each slot, and the stamp that it applies to. */
  #transferStamps = new Float64Column();
  #transferDeadlinesMs = new Float64Column<LeaseTime>();

  constructor(table: LeaseTable, leaseMs: LeaseTime) {
    this.#table = table;
    this.#loadedAtMs = leaseMs;
  }

  /** Starts the countdown from a checkpoint that was just applied. */
  onCheckpointed(slot: number, leaseMs: LeaseTime): void {
    this.#checkpointedAtMs.set(slot, leaseMs);
  }

  /** Stores a chunk of TTLs from a leader whose log ends at `end`. */
  receiveTransfer(end: LogEnd, leases: Iterable<RemainingTtl>, leaseMs: LeaseTime): void {
    if (this.#transferEnd?.index !== end.index || this.#transferEnd.term !== end.term) {
      this.discardTransfer();
      this.#transferEnd = end;
    }
    for (const { slot, stamp, remainingMs } of leases) {
      this.#transferStamps.set(slot, stamp);
      this.#transferDeadlinesMs.set(slot, renewalDeadlineMs(leaseMs, remainingMs));
    }
  }

  /** Discards the transferred TTLs unless the sender's log ended at `before`, this member's last entry at election. */
  validateTransfer(before: LogEnd): void {
    if (this.#transferEnd?.index !== before.index || this.#transferEnd.term !== before.term) {
      this.#transferEnd = undefined;
    }
  }

  get hasTransfer(): boolean {
    return this.#transferEnd !== undefined;
  }

  discardTransfer(): void {
    this.#transferEnd = undefined;
    this.#transferStamps = new Float64Column();
    this.#transferDeadlinesMs = new Float64Column<LeaseTime>();
  }

  /** Returns the deadline transferred by the previous leader, if any. Call it only after `validateTransfer`. */
  transferredDeadlineMs(slot: number): LeaseTime | undefined {
    if (this.#transferEnd === undefined || this.#transferStamps.get(slot) !== this.#table.stampAt(slot)) {
      return undefined;
    }
    return this.#transferDeadlinesMs.get(slot);
  }

  /** Returns the deadline of a lease that has a checkpoint. */
  checkpointDeadlineMs(slot: number): LeaseTime {
    return renewalDeadlineMs(this.#checkpointedAtMs.get(slot) || this.#loadedAtMs, this.#table.remainingMsAt(slot));
  }
}
