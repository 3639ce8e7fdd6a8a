/**
 * The expiry loop: keeps lease deadlines in a timer wheel and turns those that have passed into `expire` commands. Deadlines are created at
 * a promotion or grant, only ever extended, and discarded at demotion (L3).
 * Invariants (docs/internals/invariants.md): L1 (no lease expires early), L4 (timely expiry), L14 (deadline order, bounded batches).
 *
 * A slot is a lease's row in the table, and a stamp is its version number (see `../lessor.ts`).
 * A *decision* is a command for a lease that the primary has issued but not yet applied.
 */
import { assert } from '../../base/assert.ts';
import { TimingWheel } from '../../base/collections/timing-wheel.ts';
import { deadlineScanSlotsMax, leaseMovesPerTurnMax } from '../../base/limits.ts';
import type { Expire } from '../../state/commands/command.ts';
import type { Term } from '../../storage/format/entry.ts';
import type { PendingDecisions } from './decisions.ts';
import type { LeaseTable } from './lease-table.ts';
import type { PrimaryLimits } from './limits.ts';

/** A renewed lease keeps its old position in the wheel. If `nextDueMs` has to skip too many of them, its result may be this late. */
const lateMsMax = 20;

/** The deadlines of one term. */
export class Expiry {
  readonly #table: LeaseTable;
  readonly #decisions: PendingDecisions;
  readonly #wheel: TimingWheel;
  /** The number of leases in each command in flight, oldest first. */
  readonly #inFlight: number[] = [];
  #isBehind = false;
  /** Slots whose pending decision was removed. The next `findExpiredLeases` puts them back in the wheel. */
  #requeued: number[] = [];

  constructor(table: LeaseTable, decisions: PendingDecisions, nowMs: number) {
    this.#table = table;
    this.#decisions = decisions;
    this.#wheel = new TimingWheel(nowMs);
  }

  /** Whether more leases may be due than the last `findExpiredLeases` examined, so that it should be called again without delay. */
  get isBehind(): boolean {
    return this.#isBehind;
  }

  /** Returns the next deadline up to `untilMs`, ignoring leases that are already due. */
  nextDueMs(untilMs: number): number | undefined {
    return this.#wheel.nextDue(untilMs, deadlineScanSlotsMax, lateMsMax);
  }

  /** Deadline of a tracked lease; 0 without one. */
  deadlineMsOf(slot: number): number {
    return this.#wheel.dueAt(slot);
  }

  /** Commands decided and not yet applied. */
  get commandsInFlight(): number {
    return this.#inFlight.length;
  }

  /** The number of leases that are due but not yet revoked, including those in flight. */
  get backlog(): number {
    return this.#inFlight.reduce((sum, leaseCount) => sum + leaseCount, this.#wheel.dueCount + this.#requeued.length);
  }

  /** Schedules the lease for expiry. Never shortens an existing deadline. */
  track(slot: number, deadlineMs: number): void {
    if (this.#wheel.has(slot)) this.#wheel.postpone(slot, deadlineMs);
    else this.#wheel.set(slot, Math.max(deadlineMs, this.#wheel.dueAt(slot)));
  }

  /** Extends the deadline of a lease, whether or not it is tracked yet. Costs one array write. */
  extend(slot: number, deadlineMs: number): void {
    this.#wheel.postpone(slot, deadlineMs);
  }

  remove(slot: number): void {
    this.#wheel.remove(slot);
  }

  /**
   * Runs one iteration of the expiry loop. Returns commands for the leases that are due at `nowMs`, in deadline order and within `limits`.
   * From now on, renewals of those leases are blocked until the command is applied or dropped.
   */
  findExpiredLeases(term: Term, nowMs: number, limits: PrimaryLimits): Expire[] {
    this.#restoreRequeued();
    this.#isBehind = !this.#wheel.advance(nowMs, leaseMovesPerTurnMax);
    const commands: Expire[] = [];
    while (this.#inFlight.length < limits.expireCommandsInFlightMax) {
      const slots = this.#takeBatch(nowMs, limits);
      if (slots.length === 0) break;
      this.#inFlight.push(slots.length);
      const leases = slots.map((slot) => ({ id: this.#table.idAt(slot), stamp: this.#table.stampAt(slot) }));
      commands.push({ type: 'expire', term, leases });
    }
    return commands;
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

  /** Selects slots for one command, in deadline order; a lease with more keys than a command may delete gets its own. */
  #takeBatch(nowMs: number, limits: PrimaryLimits): number[] {
    const slots: number[] = [];
    let keyCount = 0;
    while (slots.length < limits.leasesPerCommandMax) {
      const slot = this.#wheel.peekDue(nowMs);
      if (slot < 0) break;
      if (this.#decisions.has(slot)) {
        // A checkpoint or clear is pending: `requeue` puts the slot back when that is applied.
        this.#wheel.take(slot);
        continue;
      }
      keyCount += this.#table.keyCountAt(slot);
      if (slots.length > 0 && keyCount > limits.expireKeysPerCommandMax) break;
      const deadlineMs = this.#wheel.dueAt(slot);
      assert(deadlineMs > 0 && deadlineMs <= nowMs, 'L1: a lease must not expire before its deadline');
      this.#wheel.take(slot);
      this.#decisions.add(slot, 'expire', this.#table.stampAt(slot));
      slots.push(slot);
    }
    // The wheel orders by whole milliseconds only.
    return slots.sort((a, b) => this.#wheel.dueAt(a) - this.#wheel.dueAt(b));
  }
}
