/**
 * The primary lessor: the part of the leader that keeps a deadline for each lease.
 *
 * Deadlines are in memory and nowhere else. A renewal therefore writes nothing, and a follower, which has no deadlines,
 * never ends a lease by itself. The price is that the next leader knows of no renewal. So the primary acknowledges one
 * only if no later leader can expire the lease before the promised time (L1), which `RenewalGate` decides.
 *
 * The primary never changes the replicated lease table. It returns commands from `decide`, and learns of their effect
 * as every member does, when they are applied. In each turn, the node and its `LeaderTasks` call it in this order:
 *
 *     inputs      `continuePromotion` while that lasts, and `renew` or `timeToLive` for each query
 *     proposals   `decide`, and then `onProposed` or `onProposalDropped` for each command
 *     Raft        `confirmRound`, when a quorum has confirmed the leader
 *     entries     `onGranted`, `onRevoked` and the like, `onCommandApplied`, and in a new term `promote`
 *     responses   `appliedTo`, `commitTo` and `takeResponses`
 *
 * docs/internals/tour.md follows a lease through this file.
 * Invariants: L1 (no early expiry), L2 (ended leases stay ended), L3 (only confirmed leaders expire leases), L11
 * (time-to-live responses are bounded), L12 (renewed leases survive leader pauses), L13 (expiry applies only in its
 * term), L14 (a waiting query delays no other lease), L19 (unrelated entries never delay renewals).
 */

import { assert } from '../../../base/assert.ts';
import { NO_SLOT } from '../../../base/collections/id-table.ts';
import { promotionSliceLeasesMax } from '../../../base/limits.ts';
import type { Index, Term } from '../../raft/entry.ts';
import {
  type Checkpoint,
  type Clear,
  type Command,
  type Expire,
  type LeaseId,
  NO_LEASE,
} from '../../store/commands/command.ts';
import { CheckpointScheduler } from './checkpoints.ts';
import { ClearBatcher } from './clears.ts';
import { checkpointRemainingMs, renewalDeadlineMs, timeToLiveMs } from './deadlines.ts';
import { PendingDecisions } from './decisions.ts';
import { Expiry } from './expiry.ts';
import { hasCheckpoint, type LeaseTable } from './lease-table.ts';
import { defaultPrimaryLimits, type PrimaryLimits } from './limits.ts';
import type { ReceivedQuery } from './received-query.ts';
import { type LogEnd, type RemainingTtl, RemainingTtls } from './remaining-ttls.ts';
import { RenewalGate } from './renewal-gate.ts';
import { addMs, type DueTime, type LeaseTime, TIME_ZERO } from './time.ts';

export interface PrimaryOptions {
  /** How long a new leader expires no lease, so that clients can find it. No guarantee depends on this. */
  readonly graceMs: number;
  /** Receives, for each expired lease, the milliseconds from its deadline until this member applied the expiry. */
  readonly observeLag?: (lagMs: number) => void;
  /** Receives the remaining time, at least 0, and the granted TTL at each renewal of a lease with a known deadline. */
  readonly observeMargin?: (remainingMs: number, grantedMs: number) => void;
}

export interface PrimaryStats {
  /** Leases that are due but not yet revoked, including those in flight. */
  readonly backlog: number;
  /** Commands of each kind decided and not yet applied. */
  readonly expiresInFlight: number;
  readonly clearsInFlight: number;
  /** Queries that wait for a round or for their read index. */
  readonly queriesWaiting: number;
  readonly blockedLeases: number;
  /** Whether a promotion is in progress, during which nothing expires. */
  readonly promoting: boolean;
}

/**
 * The response to a query. `gone` means that the lease does not exist. For a renewal, `remainingMs` is the granted TTL.
 * For a time-to-live query, it is negative if the lease is due but not yet revoked.
 */
export type LeaseResponse =
  { readonly type: 'alive'; readonly grantedMs: number; readonly remainingMs: number } | { readonly type: 'gone' };

export interface AddressedResponse<Key> {
  readonly key: Key;
  readonly response: LeaseResponse;
}

/** The commands that only a primary proposes. */
export type PrimaryCommand = Expire | Checkpoint | Clear;

/**
 * Created at promotion and discarded at demotion, so that nothing carries over to another term (L3). A leader accepts
 * queries and proposes commands before its promotion, so `RenewalGate` is outside of this, and `demote` resets it.
 */
interface LeaderState {
  readonly term: Term;
  readonly decisions: PendingDecisions;
  readonly expiry: Expiry;
  readonly checkpoints: CheckpointScheduler;
  readonly clears: ClearBatcher;
  /** No lease expires before this time. */
  readonly graceEndMs: LeaseTime;
  /** The slots whose deadlines `continuePromotion` has yet to set. Higher slots were granted after the promotion. */
  readonly unvisited: { start: number; readonly end: number };
}

/** One per node. `Key` identifies the caller and is opaque here. */
export class Primary<Key> {
  readonly #options: PrimaryOptions;
  readonly #table: LeaseTable;
  readonly #gate: RenewalGate<Key>;
  /** Kept on every member, because a promotion starts from it. */
  readonly remainingTtls: RemainingTtls;
  #leaderState: LeaderState | undefined;
  /** The time passed to the last `decide`. */
  #dueMs: DueTime = TIME_ZERO;
  /** The response to the last renewal. Most leases have the same TTL, so reusing it saves an allocation. */
  #renewResponse: LeaseResponse & { readonly type: 'alive' } = { type: 'alive', grantedMs: 0, remainingMs: 0 };
  /** The deadlines of the leases that expired since the last `appliedTo`, which reports them to `observeLag`. */
  #expiredDeadlinesMs: LeaseTime[] = [];

  constructor(options: PrimaryOptions, table: LeaseTable, leaseMs: LeaseTime = TIME_ZERO) {
    this.#options = options;
    this.#table = table;
    this.#gate = new RenewalGate(table);
    this.remainingTtls = new RemainingTtls(table, leaseMs);
  }

  /** The term in which this member is the primary, or undefined if it is not promoted. */
  get term(): Term | undefined {
    return this.#leaderState?.term;
  }

  // ── renewals and time-to-live queries ──

  /**
   * Receives a renewal, which `takeResponses` acknowledges once a quorum has confirmed the leader. The lease could
   * expire during that wait although its holder was on time. So the deadline moves at once, which promises nothing.
   */
  renew(query: ReceivedQuery<Key>): void {
    this.#gate.push(query);
    const leaderState = this.#leaderState;
    if (leaderState === undefined) return;
    const slot = this.#table.slotOf(query.id);
    if (slot === NO_SLOT) return;
    const grantedMs = this.#table.grantedMsAt(slot);
    this.#observeMargin(leaderState.expiry.deadlineMsOf(slot), query.receiptMs, grantedMs);
    leaderState.expiry.extendProvisionally(slot, renewalDeadlineMs(query.receiptMs, grantedMs));
    leaderState.checkpoints.onRenewalReceived(slot, query.receiptMs);
  }

  /** Receives a renewal of a lease that may hold a lost lock (S16). It gets `gone`, as one of an unknown lease does. */
  refuseRenewal(query: ReceivedQuery<Key>): void {
    this.#gate.push({ ...query, id: NO_LEASE });
  }

  /** Receives a time-to-live query, which waits for a quorum as a renewal does. */
  timeToLive(query: ReceivedQuery<Key>): void {
    this.#gate.push(query);
  }

  /** Records that a quorum confirmed all tickets up to `upTo` in this term, with read index `index`. */
  confirmRound(upTo: number, index: Index): void {
    this.#gate.confirmRound(upTo, index);
  }

  /** Returns the responses to send now, in order. The caller must have just seen that it still leads in this term. */
  takeResponses(leaseMs: LeaseTime): AddressedResponse<Key>[] {
    const leaderState = this.#leaderState;
    if (leaderState === undefined) return [];
    const responses: AddressedResponse<Key>[] = [];
    for (const query of this.#gate.takeReady()) {
      const response = this.#respondOrHold(leaderState, query, leaseMs);
      if (response !== undefined) responses.push({ key: query.key, response });
    }
    return responses;
  }

  /**
   * Returns the response to a query for which a quorum has confirmed the leader. The log may still have an entry that
   * would make that response wrong. The query then goes back to the gate, and later starts here again.
   */
  #respondOrHold(leaderState: LeaderState, query: ReceivedQuery<Key>, leaseMs: LeaseTime): LeaseResponse | undefined {
    const slot = this.#table.slotOf(query.id);
    if (this.#gate.needsReadIndex(query, slot)) {
      this.#gate.defer(query, slot);
      return undefined;
    }
    if (slot === NO_SLOT) return gone;
    // A promotion sets the deadlines over several turns, and may not have reached this lease. Doing it twice is safe.
    if (slot >= leaderState.unvisited.start && slot < leaderState.unvisited.end) this.#initDeadline(slot, leaseMs);
    const obstacle = this.#gate.findObstacle(query, slot, leaderState.decisions);
    if (obstacle !== undefined) {
      if (obstacle === 'checkpoint') leaderState.clears.request(slot);
      this.#gate.blockOnObstacle(query, slot);
      return undefined;
    }
    if (query.kind === 'timeToLive') return this.#reportTimeToLive(leaderState, slot, leaseMs);
    return this.#acknowledge(leaderState, slot, query, leaseMs);
  }

  #acknowledge(leaderState: LeaderState, slot: number, query: ReceivedQuery<Key>, leaseMs: LeaseTime): LeaseResponse {
    // A TTL normally counts from the renewal's arrival. But a renewal can wait for an entry for longer than its TTL,
    // and its client sends the next only after this response, when the lease would be due. So it counts from now (L12).
    this.#startTtl(leaderState, slot, query.hasWaitedForEntry ? leaseMs : query.receiptMs);
    const grantedMs = this.#table.grantedMsAt(slot);
    if (this.#renewResponse.grantedMs !== grantedMs) {
      this.#renewResponse = { type: 'alive', grantedMs, remainingMs: grantedMs };
    }
    return this.#renewResponse;
  }

  /** Counts the lease's full TTL from `receiptMs`, the time of its grant or renewal. */
  #startTtl({ expiry, checkpoints }: LeaderState, slot: number, receiptMs: LeaseTime): void {
    expiry.scheduleNoEarlierThan(slot, renewalDeadlineMs(receiptMs, this.#table.grantedMsAt(slot)));
    checkpoints.onTtlStarted(slot, receiptMs);
  }

  #reportTimeToLive({ expiry }: LeaderState, slot: number, leaseMs: LeaseTime): LeaseResponse {
    const remainingMs = timeToLiveMs(expiry.deadlineMsOf(slot), leaseMs);
    return { type: 'alive', grantedMs: this.#table.grantedMsAt(slot), remainingMs };
  }

  #observeMargin(deadlineMs: LeaseTime, receiptMs: LeaseTime, grantedMs: number): void {
    if (deadlineMs !== NO_DEADLINE) {
      this.#options.observeMargin?.(Math.max(0, timeToLiveMs(deadlineMs, receiptMs)), grantedMs);
    }
  }

  // ── expiry and checkpoints ──

  /**
   * Returns the commands to propose now: clears, then checkpoints, then expires for the deadlines up to `dueMs`. Call
   * it every turn while promoted. Renewals wait for these commands from now on, so each must be either proposed or
   * passed to `onProposalDropped`.
   */
  decide(leaseMs: LeaseTime, dueMs: DueTime, limits: PrimaryLimits = defaultPrimaryLimits): PrimaryCommand[] {
    this.#dueMs = dueMs;
    const { term, checkpoints, expiry, graceEndMs } = this.#requirePromoted();
    const clears = this.decideClears(limits);
    // No lease may expire during promotion, because `continuePromotion` may still extend its deadline.
    if (this.#isPromoting()) return clears;
    const expiryLimits = dueMs < graceEndMs ? { ...limits, expireCommandsInFlightMax: 0 } : limits;
    const checkpointCommands = checkpoints.decide(term, leaseMs, dueMs, limits);
    return clears.concat(checkpointCommands, expiry.findExpiredLeases(term, dueMs, expiryLimits));
  }

  /**
   * Continues the search for due leases in a turn without a `decide`. Each call examines a bounded number of leases,
   * and `decide` runs only between entries. Under a stream of long commands, a search that only `decide` advanced
   * would fall ever further behind (L4).
   */
  findDueLeases(dueMs: DueTime): void {
    if (!this.#isPromoting()) this.#leaderState?.expiry.advance(dueMs);
  }

  /** Like `decide`, but only clears, for which renewals wait. May be called while an entry is applied in part. */
  decideClears(limits: PrimaryLimits = defaultPrimaryLimits): PrimaryCommand[] {
    const leaderState = this.#leaderState;
    return leaderState?.clears.decide(leaderState.term, limits, this.#gate.isBlocked) ?? [];
  }

  /** Takes back a command of the last `decide` that could not be proposed. Its leases are considered again later. */
  onProposalDropped(command: Command): void {
    assert(isPrimaryCommand(command), 'L13: a dropped command must be one that the primary decides');
    const { expiry, clears, checkpoints } = this.#requirePromoted();
    if (command.type === 'expire') expiry.onProposalDropped();
    else if (command.type === 'clear') clears.onProposalDropped();
    else for (const { id } of command.leases) checkpoints.onProposalDropped(this.#table.slotOf(id), this.#dueMs);
    this.#removeDecisions(command);
  }

  // ── changes of leader ──

  /**
   * Makes this member the primary. A new leader may not have applied all entries of its predecessors, and could take a
   * cleared checkpoint for a valid one. So call this only when the first entry of its own term is applied (L3), and
   * then `continuePromotion` every turn until it returns true. `before` is the last entry of an earlier term.
   */
  promote(term: Term, before: LogEnd, leaseMs: LeaseTime, dueMs: DueTime): void {
    assert(this.#leaderState === undefined, 'L3: a primary must be demoted before it is promoted again');
    // A leader that hands over sends its remaining TTLs (`exportTtls`). They count only if its log ended at `before`.
    this.remainingTtls.validateTransfer(before);
    const decisions = new PendingDecisions();
    const expiry = new Expiry(this.#table, decisions, this.#gate.hasWaitingRenewal, dueMs);
    this.#leaderState = {
      term,
      decisions,
      expiry,
      checkpoints: new CheckpointScheduler(this.#table, decisions, expiry, dueMs),
      clears: new ClearBatcher(this.#table, decisions),
      graceEndMs: addMs(leaseMs, this.#options.graceMs),
      unvisited: { start: 0, end: this.#table.slotCount },
    };
    this.#gate.beginTerm(term);
  }

  /** Sets the deadlines of the next slice of leases. Returns true once all have one; only then may leases expire. */
  continuePromotion(leaseMs: LeaseTime): boolean {
    const { unvisited } = this.#requirePromoted();
    const end = Math.min(unvisited.end, unvisited.start + promotionSliceLeasesMax);
    for (let slot = unvisited.start; slot < end; slot++) {
      if (this.#table.isLive(slot)) this.#initDeadline(slot, leaseMs);
    }
    unvisited.start = end;
    if (this.#isPromoting()) return false;
    this.remainingTtls.discardTransfer();
    return true;
  }

  #isPromoting(): boolean {
    const unvisited = this.#leaderState?.unvisited;
    return unvisited !== undefined && unvisited.start < unvisited.end;
  }

  /**
   * Gives a lease its first deadline under this leader: from the time that the previous leader has transferred, or else
   * from its checkpoint, or else from its full TTL. If a renewal has already set a later one, that stays.
   */
  #initDeadline(slot: number, leaseMs: LeaseTime): void {
    const { expiry, checkpoints } = this.#requirePromoted();
    const transferredMs = this.remainingTtls.transferredDeadlineMs(slot);
    expiry.scheduleNoEarlierThan(slot, transferredMs ?? this.#fallbackDeadlineMs(slot, leaseMs));
    checkpoints.onPromoted(slot, leaseMs, transferredMs);
  }

  #fallbackDeadlineMs(slot: number, leaseMs: LeaseTime): LeaseTime {
    if (hasCheckpoint(this.#table, slot)) return this.remainingTtls.checkpointDeadlineMs(slot);
    // Renewals leave no record, so the previous leader may have acknowledged one at its last moment (L1). That needs
    // the full TTL, to which `renewalDeadlineMs` adds the clocks' drift. The grace lets the holder find this leader.
    return renewalDeadlineMs(addMs(leaseMs, this.#options.graceMs), this.#table.grantedMsAt(slot));
  }

  /**
   * Stops being the primary, and discards all deadlines, decisions and queries. Returns the keys of the waiting
   * queries, which the caller must fail as unavailable. Safe to call at any time, even before promotion.
   */
  demote(): Key[] {
    this.#expiredDeadlinesMs = [];
    this.#leaderState = undefined;
    return this.#gate.reset().map(({ key }) => key);
  }

  /** Returns the remaining TTL of every lease, for `TtlHandover`. */
  *exportTtls(leaseMs: LeaseTime): Generator<RemainingTtl> {
    for (let slot = 0; slot < this.#table.slotCount; slot++) {
      const deadlineMs = this.#table.isLive(slot) ? this.deadlineMsOf(slot) : NO_DEADLINE;
      if (deadlineMs === NO_DEADLINE) continue;
      const remainingMs = checkpointRemainingMs(deadlineMs, leaseMs, this.#table.grantedMsAt(slot));
      yield { slot, stamp: this.#table.stampAt(slot), remainingMs };
    }
  }

  /** Repeats all checkpoints for a follower that may have restarted, and so has forgotten when it applied them. */
  repeatCheckpoints(dueMs: DueTime): void {
    this.#leaderState?.checkpoints.repeatAll(dueMs);
  }

  // ── notifications, in the order of a command's life: proposed, committed, applied ──

  /** Records a command appended at `index`, possibly before the promotion. A write can end a key-bound lease. */
  onProposed(command: Command, index: Index, term: Term | undefined): void {
    if (command.type === 'revoke') this.onRevokeProposed(command.id, term);
    else if (command.type === 'clear') this.#leaderState?.clears.onProposed(command, index);
    else this.#gate.onWriteProposed(command, index);
  }

  /** Records a client's revoke, which blocks later renewals of the lease (L2). Before promotion, `term` is required. */
  onRevokeProposed(id: LeaseId, term: Term | undefined = this.term): void {
    if (term !== undefined) this.#gate.onRevokeProposed(id, term);
  }

  /** Advances the commit index, which unblocks renewals that wait for a clear. */
  commitTo(index: Index): void {
    this.#leaderState?.clears.commitTo(index, this.#gate.unblock);
  }

  /** Starts the TTL of a new lease, and resumes the renewals that arrived before its grant was applied here. */
  onGranted(slot: number, leaseMs: LeaseTime): void {
    if (this.#leaderState !== undefined) this.#startTtl(this.#leaderState, slot, leaseMs);
    this.#gate.onGranted(slot);
  }

  /** Stops tracking a revoked or expired lease, and unblocks its queries. */
  onRevoked(slot: number): void {
    if (this.#leaderState === undefined) return;
    const { decisions, expiry, checkpoints, clears } = this.#leaderState;
    const wasExpiring = decisions.onRevoked(slot);
    const deadlineMs = wasExpiring ? expiry.deadlineMsOf(slot) : undefined;
    expiry.remove(slot);
    checkpoints.remove(slot);
    clears.remove(slot);
    if (deadlineMs !== undefined) this.#expiredDeadlinesMs.push(deadlineMs);
    this.#gate.unblock(slot);
  }

  /** Records when a checkpoint was applied, to deduct the elapsed time at promotion. Call it on every member. */
  onCheckpointed(slot: number, leaseMs: LeaseTime): void {
    this.remainingTtls.onCheckpointed(slot, leaseMs);
    const remainingMs = this.#table.remainingMsAt(slot);
    assert(remainingMs > 0 && remainingMs <= this.#table.grantedMsAt(slot), 'L6: 0 < remaining <= granted must hold');
  }

  /** Checks that the checkpoint is gone. The deadline is unchanged, because a clear does not renew the lease. */
  onCleared(slot: number): void {
    assert(this.#table.remainingMsAt(slot) === 0, 'L6: a cleared lease must have no checkpoint');
  }

  /** Completes an applied command, even without effect. Call it after `onRevoked` etc. Ignores other terms. */
  onCommandApplied(command: PrimaryCommand): void {
    const leaderState = this.#leaderState;
    if (leaderState === undefined || command.term !== leaderState.term) return;
    if (command.type === 'expire') leaderState.expiry.onCommandApplied();
    if (command.type === 'clear') leaderState.clears.onCommandApplied();
    this.#removeDecisions(command);
  }

  /** Resumes expiry and queries for the leases of a command that is no longer pending. */
  #removeDecisions({ type, leases }: PrimaryCommand): void {
    const { decisions, expiry } = this.#requirePromoted();
    for (const { id, stamp } of leases) {
      const slot = this.#table.slotOf(id);
      if (slot === NO_SLOT || !decisions.remove(slot, type, stamp)) continue;
      expiry.requeue(slot);
      this.#gate.unblock(slot);
    }
  }

  /** Unblocks the renewals that waited for a client's revoke. */
  onRevokeApplied(id: LeaseId): void {
    if (this.#leaderState !== undefined) this.#gate.onRevokeApplied(id);
  }

  /** Advances the applied index at the end of a turn. The table may also reflect part of the next entry. */
  appliedTo(index: Index, leaseMs: LeaseTime): void {
    this.#gate.appliedTo(index);
    for (const deadlineMs of this.#expiredDeadlinesMs) this.#options.observeLag?.(Math.max(0, leaseMs - deadlineMs));
    if (this.#expiredDeadlinesMs.length > 0) this.#expiredDeadlinesMs = [];
  }

  // ── status ──

  /** Returns the lease's deadline, or 0 if this member does not know it. */
  deadlineMsOf(slot: number): LeaseTime {
    return this.#leaderState?.expiry.deadlineMsOf(slot) ?? NO_DEADLINE;
  }

  /** Whether `takeResponses` has left queries for the next turn. */
  get hasResponses(): boolean {
    return this.#gate.hasReady;
  }

  /** Whether work is left over, so that the next turn should follow immediately. */
  get hasPendingWork(): boolean {
    if (this.#leaderState === undefined) return false;
    return this.#isPromoting() || this.#leaderState.expiry.isBehind || this.#leaderState.checkpoints.isBehind;
  }

  /** Whether a renewal waits for a clear that the next `decide` can propose. */
  get hasClearRequests(): boolean {
    return this.#leaderState?.clears.hasRequests ?? false;
  }

  /** Returns the next deadline up to `untilMs`, ignoring leases that are already due. The node sets a timer for it. */
  nextDueMs(untilMs: DueTime): number | undefined {
    return this.#leaderState?.expiry.nextDueMs(untilMs);
  }

  stats(): PrimaryStats {
    const leaderState = this.#leaderState;
    return {
      backlog: leaderState?.expiry.backlog ?? 0,
      expiresInFlight: leaderState?.expiry.commandsInFlight ?? 0,
      clearsInFlight: leaderState?.clears.commandsInFlight ?? 0,
      ...this.#gate.stats(),
      promoting: this.#isPromoting(),
    };
  }

  #requirePromoted(): LeaderState {
    assert(this.#leaderState !== undefined, 'L3: the primary must be promoted');
    return this.#leaderState;
  }
}

const NO_DEADLINE: LeaseTime = TIME_ZERO;
const gone: LeaseResponse = { type: 'gone' };

export function isPrimaryCommand(command: Command): command is PrimaryCommand {
  return command.type === 'expire' || command.type === 'checkpoint' || command.type === 'clear';
}
