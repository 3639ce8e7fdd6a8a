/**
 * The primary's state for one term: deadlines, the checkpoint schedule and pending decisions (commands issued but not yet applied). It is
 * created at promotion and discarded at demotion, so nothing carries over to another term. Promotion assigns deadlines in slices, over
 * several iterations (turns) of the Raft loop. `../lessor.ts` explains slots and stamps.
 * Invariants (docs/internals/invariants.md): L3 (only confirmed leaders expire leases).
 */
import { promotionSliceLeasesMax } from '../../base/limits.ts';
import type { Checkpoint, Clear, Expire } from '../../state/commands/command.ts';
import type { Term } from '../../storage/format/entry.ts';
import { CheckpointScheduler } from './checkpoints.ts';
import { ClearBatcher } from './clears.ts';
import { checkpointRemainingMs, renewalDeadlineMs } from './deadlines.ts';
import { PendingDecisions } from './decisions.ts';
import { Expiry } from './expiry.ts';
import type { LeaseTable } from './lease-table.ts';
import type { PrimaryLimits } from './limits.ts';
import type { RemainingTtl, RemainingTtls } from './remaining-ttls.ts';

/** The commands that only a primary proposes. */
export type PrimaryCommand = Expire | Checkpoint | Clear;

export class LeaderState {
  readonly term: Term;
  readonly decisions = new PendingDecisions();
  readonly expiry: Expiry;
  readonly checkpoints: CheckpointScheduler;
  readonly clears: ClearBatcher;
  readonly #table: LeaseTable;
  readonly #remainingTtls: RemainingTtls;
  readonly #graceMs: number;
  /** No lease expires before this time, so that clients can find the new leader. */
  readonly #graceEndMs: number;
  /** Promotion has yet to visit the slots from here to `#slicesEnd`. Higher slots were granted after it began. */
  #sliceStart = 0;
  readonly #slicesEnd: number;

  /** `dueMs` is a lower bound of the times that will be passed to `decide`. */
  constructor(
    term: Term,
    table: LeaseTable,
    remainingTtls: RemainingTtls,
    graceMs: number,
    nowMs: number,
    dueMs: number,
  ) {
    this.term = term;
    this.#table = table;
    this.#remainingTtls = remainingTtls;
    this.#graceMs = graceMs;
    this.#graceEndMs = nowMs + graceMs;
    this.expiry = new Expiry(table, this.decisions, dueMs);
    this.checkpoints = new CheckpointScheduler(table, this.decisions, this.expiry, dueMs);
    this.clears = new ClearBatcher(table, this.decisions);
    this.#slicesEnd = table.slotCount;
  }

  /** True until every lease that existed at promotion has its deadline. */
  get promoting(): boolean {
    return this.#sliceStart < this.#slicesEnd;
  }

  /** Whether the promotion or a timer wheel has work left for the next turn. */
  get hasPendingWork(): boolean {
    return this.promoting || this.expiry.isBehind || this.checkpoints.isBehind;
  }

  /** Sets the deadlines of the next slice of leases, reading each TTL at `nowMs` (L3). Returns true when all leases have one. */
  continuePromotion(nowMs: number): boolean {
    const end = Math.min(this.#slicesEnd, this.#sliceStart + promotionSliceLeasesMax);
    for (let slot = this.#sliceStart; slot < end; slot++) if (this.#table.isLive(slot)) this.#initDeadline(slot, nowMs);
    this.#sliceStart = end;
    if (this.promoting) return false;
    this.#remainingTtls.discardTransfer();
    return true;
  }

  /** Sets the lease's deadline if `continuePromotion` has not reached its slot yet. */
  ensureDeadline(slot: number, nowMs: number): void {
    if (slot >= this.#sliceStart && slot < this.#slicesEnd) this.#initDeadline(slot, nowMs);
  }

  /** Yields the remaining TTL of every lease, for the next leader. */
  *exportTtls(nowMs: number): Generator<RemainingTtl> {
    for (let slot = 0; slot < this.#table.slotCount; slot++) {
      const deadlineMs = this.#table.isLive(slot) ? this.expiry.deadlineMsOf(slot) : 0;
      if (deadlineMs === 0) continue;
      const remainingMs = checkpointRemainingMs(deadlineMs, nowMs, this.#table.grantedMsAt(slot));
      yield { slot, stamp: this.#table.stampAt(slot), remainingMs };
    }
  }

  /** Restarts the lease's TTL at `receiptMs`, the time of its grant or of the renewal's arrival. */
  renew(slot: number, receiptMs: number): void {
    this.expiry.track(slot, renewalDeadlineMs(receiptMs, this.#table.grantedMsAt(slot)));
    this.checkpoints.onRenewed(slot, receiptMs);
  }

  /** Postpones the expiry and the checkpoint of a lease whose renewal is not yet acknowledged. Extending a deadline is always safe. */
  postpone(slot: number, receiptMs: number): void {
    this.expiry.extend(slot, renewalDeadlineMs(receiptMs, this.#table.grantedMsAt(slot)));
    this.checkpoints.postpone(slot, receiptMs);
  }

  /** Stops tracking a lease. Returns its deadline if this primary expired it. */
  onRevoked(slot: number): number | undefined {
    const deadlineMs = this.decisions.onRevoked(slot) ? this.expiry.deadlineMsOf(slot) : undefined;
    this.expiry.remove(slot);
    this.checkpoints.remove(slot);
    this.clears.remove(slot);
    return deadlineMs;
  }

  /** Decides the commands to propose now: clears, then checkpoints, then expires. */
  decide(dueMs: number, limits: PrimaryLimits, isBlocked: (slot: number) => boolean): PrimaryCommand[] {
    const clears = this.clears.decide(this.term, limits, isBlocked);
    // No lease may expire during promotion, because a slice that has not run yet may still extend its deadline.
    if (this.promoting) return clears;
    const checkpoints = this.checkpoints.decide(this.term, dueMs, limits);
    const expiryLimits = dueMs < this.#graceEndMs ? { ...limits, expireCommandsInFlightMax: 0 } : limits;
    return [...clears, ...checkpoints, ...this.expiry.findExpiredLeases(this.term, dueMs, expiryLimits)];
  }

  /** Completes an applied command, and calls `unblock` for each of its leases that still exists. */
  onCommandApplied(command: PrimaryCommand, unblock: (slot: number) => void): void {
    if (command.type === 'expire') this.expiry.onCommandApplied();
    if (command.type === 'clear') this.clears.onCommandApplied();
    this.#removeDecisions(command, unblock);
  }

  /** Takes back a command that could not be proposed, so that its leases are considered again. */
  onProposalDropped(command: PrimaryCommand, nowMs: number, unblock: (slot: number) => void): void {
    if (command.type === 'expire') this.expiry.onProposalDropped();
    if (command.type === 'clear') this.clears.onProposalDropped();
    if (command.type === 'checkpoint') {
      for (const { id } of command.leases) this.checkpoints.onProposalDropped(this.#table.slotOf(id), nowMs);
    }
    this.#removeDecisions(command, unblock);
  }

  #removeDecisions(command: PrimaryCommand, unblock: (slot: number) => void): void {
    for (const { id, stamp } of command.leases) {
      const slot = this.#table.slotOf(id);
      if (slot < 0 || !this.decisions.remove(slot, command.type, stamp)) continue;
      this.expiry.requeue(slot);
      unblock(slot);
    }
  }

  /** Sets a lease's deadline at promotion; a later one from a renewal or an earlier call stays. */
  #initDeadline(slot: number, nowMs: number): void {
    const transferredMs = this.#remainingTtls.transferredDeadlineMs(slot);
    this.expiry.track(slot, transferredMs ?? this.#fallbackDeadlineMs(slot, nowMs));
    this.checkpoints.onPromoted(slot, nowMs, transferredMs);
  }

  /** The deadline of a lease whose TTL was not transferred: from its checkpoint, or else its full TTL. */
  #fallbackDeadlineMs(slot: number, nowMs: number): number {
    if (this.#table.remainingMsAt(slot) > 0) return this.#remainingTtls.checkpointDeadlineMs(slot);
    return renewalDeadlineMs(nowMs + this.#graceMs, this.#table.grantedMsAt(slot));
  }
}
