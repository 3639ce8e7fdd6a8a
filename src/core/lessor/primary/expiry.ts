/**
 * The expiry loop: keeps the leases' deadlines, and turns those that have passed into `expire` commands. Deadlines are
 * created at a promotion or grant, only ever extended, and discarded at demotion (L3).
 *
 * They are in a `TimingWheel`, by the lease's slot. Its `advance` moves the slots whose time has come to a list of due
 * slots, and `take` removes one from the wheel. A taken slot keeps its deadline, so that it can be put back if its
 * lease does not expire after all: because the command was dropped, or another command or a renewal was pending.
 * Invariants: L1 (no lease expires early), L4 (timely expiry), L12 (a waiting renewal keeps its lease), L14 (deadline
 * order, bounded batches).
 */

import { assert } from '../../../base/assert.ts';
import { TimingWheel } from '../../../base/collections/timing-wheel.ts';
import { deadlineScanSlotsMax, leaseMovesPerTurnMax } from '../../../base/limits.ts';
import type { Term } from '../../raft/entry.ts';
import type { Expire } from '../../store/commands/command.ts';
import type { PendingDecisions } from './decisions.ts';
import type { LeaseTable } from './lease-table.ts';
import type { PrimaryLimits } from './limits.ts';
import { type DueTime, type LeaseTime, laterOf } from './time.ts';

/** How long after a deadline the node may wake for it, if `nextDueMs` has cut its search short. */
const wakeLateMsMax = 20;
/**
 * The limit on commands in flight lets clients' writes proceed during a mass expiry. It doubles at this interval for as
 * long as it delays a lease, because clients could otherwise create leases faster than they expire (L4).
 */
const limitDoublingMs = 1_000;

interface CommandInFlight {
  readonly leaseCount: number;
  /** Its size relative to a full command, at most 1. The limit on commands in flight applies to the sum of these. */
  readonly weight: number;
}

/** The deadlines of one term. */
export class Expiry {
  readonly #table: LeaseTable;
  readonly #decisions: PendingDecisions;
  readonly #hasWaitingRenewal: (slot: number) => boolean;
  readonly #wheel: TimingWheel<LeaseTime, DueTime>;
  /** Oldest first. */
  readonly #inFlight: CommandInFlight[] = [];
  #isBehind = false;
  /** Since when every `findExpiredLeases` has left due leases for a later call, or undefined if the last left none. */
  #throttledSinceMs: DueTime | undefined;
  /** Slots whose pending decision was removed. `findExpiredLeases` puts them back together, in deadline order. */
  #requeued: number[] = [];

  /**
   * A lease for which `hasWaitingRenewal` holds does not expire. The caller must schedule it again when it
   * acknowledges the renewal.
   */
  constructor(
    table: LeaseTable,
    decisions: PendingDecisions,
    hasWaitingRenewal: (slot: number) => boolean,
    dueMs: DueTime,
  ) {
    this.#table = table;
    this.#decisions = decisions;
    this.#hasWaitingRenewal = hasWaitingRenewal;
    this.#wheel = new TimingWheel(dueMs);
  }

  /** Whether more leases may be due than the last `findExpiredLeases` examined, so it must run again at once. */
  get isBehind(): boolean {
    return this.#isBehind;
  }

  /**
   * Returns the next deadline up to `untilMs`, ignoring leases that are already due. A renewal leaves a lease at its
   * old place in the wheel, so the search skips such leases, but only a bounded number.
   */
  nextDueMs(untilMs: DueTime): number | undefined {
    return this.#wheel.nextDue(untilMs, deadlineScanSlotsMax, wakeLateMsMax);
  }

  /** Deadline of a lease; 0 without one. */
  deadlineMsOf(slot: number): LeaseTime {
    return this.#wheel.dueAt(slot);
  }

  /** Commands decided and not yet applied. */
  get commandsInFlight(): number {
    return this.#inFlight.length;
  }

  /** The number of leases that are due but not yet revoked, including those in flight. */
  get backlog(): number {
    return this.#inFlight.reduce(
      (sum, { leaseCount }) => sum + leaseCount,
      this.#wheel.dueCount + this.#requeued.length,
    );
  }

  /** Schedules the lease for expiry. Never shortens a deadline; `remove` resets that of a slot before it is reused. */
  scheduleNoEarlierThan(slot: number, deadlineMs: LeaseTime): void {
    if (this.#wheel.has(slot)) this.#wheel.postpone(slot, deadlineMs);
    else this.#wheel.set(slot, laterOf(deadlineMs, this.#wheel.dueAt(slot)));
  }

  /** Extends the deadline for an unacknowledged renewal. Unlike `scheduleNoEarlierThan`, it leaves a taken slot out. */
  extendProvisionally(slot: number, deadlineMs: LeaseTime): void {
    this.#wheel.postpone(slot, deadlineMs);
  }

  remove(slot: number): void {
    this.#wheel.remove(slot);
  }

  /** Examines a bounded number of leases, and collects those that are due at `dueMs` for `findExpiredLeases`. */
  advance(dueMs: DueTime): void {
    this.#isBehind = !this.#wheel.advance(dueMs, leaseMovesPerTurnMax);
  }

  /**
   * Runs one iteration of the expiry loop. Returns commands for the leases that are due at `dueMs`, in deadline order
   * and within `limits`. From now on, renewals of those leases are blocked until the command is applied or dropped.
   */
  findExpiredLeases(term: Term, dueMs: DueTime, limits: PrimaryLimits): Expire[] {
    this.#restoreRequeued();
    this.advance(dueMs);
    // This limits the commands of one call. Times `2 ** doublings`, it also limits the weight of those in flight.
    const commandsMax = limits.expireCommandsInFlightMax;
    const doublings = Math.floor((dueMs - (this.#throttledSinceMs ?? dueMs)) / limitDoublingMs);
    const commands: Expire[] = [];
    while (commands.length < commandsMax && this.#wheel.dueCount > 0) {
      if (this.#inFlight.reduce((sum, { weight }) => sum + weight, 0) >= commandsMax * 2 ** doublings) break;
      const slots = this.#takeBatch(dueMs, limits);
      if (slots.length === 0) break;
      this.#inFlight.push({ leaseCount: slots.length, weight: this.#weigh(slots, limits) });
      const leases = slots.map((slot) => ({ id: this.#table.idAt(slot), stamp: this.#table.stampAt(slot) }));
      commands.push({ type: 'expire', term, leases });
    }
    // A limit of 0 suspends expiry, as during a freeze. That time must not count toward doubling the limit.
    const isThrottled = commandsMax > 0 && this.#wheel.dueCount > 0;
    this.#throttledSinceMs = isThrottled ? (this.#throttledSinceMs ?? dueMs) : undefined;
    return commands;
  }

  #weigh(slots: readonly number[], limits: PrimaryLimits): number {
    const keyCount = slots.reduce((sum, slot) => sum + this.#table.keyCountAt(slot), 0);
    return Math.min(1, Math.max(slots.length / limits.leasesPerCommandMax, keyCount / limits.expireKeysPerCommandMax));
  }

  /** Records that the oldest command in flight was applied. */
  onCommandApplied(): void {
    assert(this.#inFlight.shift() !== undefined, 'L13: an applied expire must be one that this leader decided');
  }

  /** Records that the newest command in flight could not be proposed. */
  onProposalDropped(): void {
    assert(this.#inFlight.pop() !== undefined, 'L13: a dropped expire must be one that this leader decided');
  }

  /** Tracks a lease again, with its old deadline, after its pending decision was removed. */
  requeue(slot: number): void {
    if (!this.#wheel.has(slot)) this.#requeued.push(slot);
  }

  /** `putBack` prepends to the wheel's list of due slots, so the latest deadline is put back first. */
  #restoreRequeued(): void {
    if (this.#requeued.length === 0) return;
    const slots = this.#requeued.sort((a, b) => this.#wheel.dueAt(b) - this.#wheel.dueAt(a));
    this.#requeued = [];
    for (const slot of slots) {
      // The lease may have been revoked since, and its slot reused.
      if (this.#table.isLive(slot) && !this.#wheel.has(slot)) this.#wheel.putBack(slot);
    }
  }

  /** Selects slots for one command, in deadline order; a lease with more keys than a command allows gets its own. */
  #takeBatch(dueMs: DueTime, limits: PrimaryLimits): number[] {
    const slots: number[] = [];
    let keyCount = 0;
    while (slots.length < limits.leasesPerCommandMax) {
      const slot = this.#wheel.peekDue(dueMs);
      if (slot < 0) break;
      if (!this.#decisions.mayClearOrExpire(slot) || this.#hasWaitingRenewal(slot)) {
        // `requeue` puts the slot back when the pending command is applied, and the primary when the renewal is
        // acknowledged.
        this.#wheel.take(slot);
        continue;
      }
      keyCount += this.#table.keyCountAt(slot);
      if (slots.length > 0 && keyCount > limits.expireKeysPerCommandMax) break;
      const deadlineMs = this.#wheel.dueAt(slot);
      assert(deadlineMs > 0 && deadlineMs <= dueMs, 'L1: a lease must not expire before its deadline');
      this.#wheel.take(slot);
      this.#decisions.add(slot, 'expire', this.#table.stampAt(slot));
      slots.push(slot);
    }
    // The wheel orders by whole milliseconds only.
    return slots.sort((a, b) => this.#wheel.dueAt(a) - this.#wheel.dueAt(b));
  }
}
