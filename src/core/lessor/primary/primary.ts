/**
 * The primary lessor, which runs on the leader. It renews leases, expires those that are not renewed, and checkpoints
 * remaining TTLs.
 *
 * It only reads the replicated lease table, and discards its deadlines at demotion. On a follower it only maintains
 * `remainingTtls`, from which a promotion starts. The node supplies the time, confirmed quorum rounds and applied
 * entries, and proposes the commands that `decide` returns.
 *
 * Invariants: L1, L2, L3, L11, L12, L13 (it decides only while promoted, in its own term), L14 (a waiting query delays
 * no other lease), L19.
 */

import { assert } from '../../../base/assert.ts';
import { NO_SLOT } from '../../../base/collections/id-table.ts';
import { promotionSliceLeasesMax } from '../../../base/limits.ts';
import type { Index, Term } from '../../raft/entry.ts';
import type { Checkpoint, Clear, Command, Expire, LeaseId } from '../../store/commands/command.ts';
import { CheckpointScheduler } from './checkpoints.ts';
import { ClearBatcher } from './clears.ts';
import { checkpointRemainingMs, renewalDeadlineMs, timeToLiveMs } from './deadlines.ts';
import { PendingDecisions, PendingRevokes } from './decisions.ts';
import { Expiry } from './expiry.ts';
import type { LeaseTable } from './lease-table.ts';
import { defaultPrimaryLimits, type PrimaryLimits } from './limits.ts';
import { PendingWrites } from './pending-writes.ts';
import { isCaughtUp, QueryQueue, type ReceivedQuery } from './query-queue.ts';
import { type LogEnd, type RemainingTtl, RemainingTtls } from './remaining-ttls.ts';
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

/** Created at promotion and discarded at demotion, so that nothing carries over to another term (L3). */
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

/** A key-bound lease survives the unapplied entries if they leave one of its keys alone. This many keys are checked. */
const keysExaminedMax = 8;

/** One per node. `Key` identifies the caller and is opaque here. */
export class Primary<Key> {
  readonly #options: PrimaryOptions;
  readonly #table: LeaseTable;
  readonly #queries = new QueryQueue<Key>();
  readonly #revokes = new PendingRevokes();
  #writes = new PendingWrites();
  readonly remainingTtls: RemainingTtls;
  #leaderState: LeaderState | undefined;
  #applied: Index = 0;
  /** The time passed to the last `decide`. */
  #dueMs: DueTime = TIME_ZERO;
  /** The response to the last renewal, reused for renewals with the same TTL. */
  #renewResponse: LeaseResponse & { readonly type: 'alive' } = { type: 'alive', grantedMs: 0, remainingMs: 0 };
  /** The deadlines of the leases that expired since the last `appliedTo`. */
  #expiredDeadlinesMs: LeaseTime[] = [];

  constructor(options: PrimaryOptions, table: LeaseTable, leaseMs: LeaseTime = TIME_ZERO) {
    this.#options = options;
    this.#table = table;
    this.remainingTtls = new RemainingTtls(table, leaseMs);
  }

  /** The term in which this member is the primary, or undefined if it is not promoted. */
  get term(): Term | undefined {
    return this.#leaderState?.term;
  }

  /**
   * Makes this member the primary. Each lease continues with the TTL transferred by the previous leader, or else its
   * checkpoint, or else its full TTL. Call it when the first entry of the leader's own term is applied, not at the
   * election (L3), and then call `continuePromotion` every turn until it returns true. `before` is the last entry of an
   * earlier term.
   */
  promote(term: Term, before: LogEnd, leaseMs: LeaseTime, dueMs: DueTime): void {
    assert(this.#leaderState === undefined, 'L3: a primary must be demoted before it is promoted again');
    this.remainingTtls.validateTransfer(before);
    const decisions = new PendingDecisions();
    const expiry = new Expiry(this.#table, decisions, this.#hasWaitingRenewal, dueMs);
    this.#leaderState = {
      term,
      decisions,
      expiry,
      checkpoints: new CheckpointScheduler(this.#table, decisions, expiry, dueMs),
      clears: new ClearBatcher(this.#table, decisions),
      graceEndMs: addMs(leaseMs, this.#options.graceMs),
      unvisited: { start: 0, end: this.#table.slotCount },
    };
    this.#revokes.beginTerm(term);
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

  /** Sets a lease's deadline at promotion, unless a renewal or an earlier call has already set a later deadline. */
  #initDeadline(slot: number, leaseMs: LeaseTime): void {
    const { expiry, checkpoints } = this.#requirePromoted();
    const transferredMs = this.remainingTtls.transferredDeadlineMs(slot);
    expiry.track(slot, transferredMs ?? this.#fallbackDeadlineMs(slot, leaseMs));
    checkpoints.onPromoted(slot, leaseMs, transferredMs);
  }

  /** The deadline of a lease whose TTL was not transferred: from its checkpoint, or else its full TTL. */
  #fallbackDeadlineMs(slot: number, leaseMs: LeaseTime): LeaseTime {
    if (this.#table.remainingMsAt(slot) > 0) return this.remainingTtls.checkpointDeadlineMs(slot);
    return renewalDeadlineMs(addMs(leaseMs, this.#options.graceMs), this.#table.grantedMsAt(slot));
  }

  /**
   * Stops being the primary, and discards all deadlines, decisions and queries. Returns the keys of the waiting
   * queries, which the caller must fail as unavailable. Safe to call at any time, even before promotion.
   */
  demote(): Key[] {
    this.#revokes.clear();
    this.#writes = new PendingWrites();
    this.#expiredDeadlinesMs = [];
    this.#leaderState = undefined;
    return this.#queries.takeAll().map(({ key }) => key);
  }

  // ── notifications from the log and the lease table ──

  /** Starts the TTL of a new lease. */
  onGranted(slot: number, leaseMs: LeaseTime): void {
    if (this.#leaderState !== undefined) this.#startTtl(this.#leaderState, slot, leaseMs);
    if (this.#queries.waiting > 0) this.#queries.onGranted(this.#table.idAt(slot));
  }

  /** Counts the lease's full TTL from `receiptMs`, the time of its grant or renewal. */
  #startTtl({ expiry, checkpoints }: LeaderState, slot: number, receiptMs: LeaseTime): void {
    expiry.track(slot, renewalDeadlineMs(receiptMs, this.#table.grantedMsAt(slot)));
    checkpoints.onRenewed(slot, receiptMs);
  }

  /** Stops tracking a revoked or expired lease, and unblocks its queries. */
  onRevoked(slot: number): void {
    if (this.#leaderState === undefined) return;
    const { decisions, expiry, checkpoints, clears } = this.#leaderState;
    const deadlineMs = decisions.onRevoked(slot) ? expiry.deadlineMsOf(slot) : undefined;
    expiry.remove(slot);
    checkpoints.remove(slot);
    clears.remove(slot);
    if (deadlineMs !== undefined) this.#expiredDeadlinesMs.push(deadlineMs);
    this.#queries.unblock(slot);
  }

  /** Returns the lease's deadline, or 0 if this member does not know it. */
  deadlineMsOf(slot: number): LeaseTime {
    return this.#leaderState?.expiry.deadlineMsOf(slot) ?? TIME_ZERO;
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
      this.#queries.unblock(slot);
    }
  }

  /** Records a command that this leader appended at `index`, possibly before its promotion. */
  onProposed(command: Command, index: Index, term: Term | undefined): void {
    if (command.type === 'revoke') this.onRevokeProposed(command.id, term);
    else if (command.type === 'clear') this.#leaderState?.clears.onProposed(command, index);
    else this.#writes.onProposed(command, index);
  }

  /** Advances the commit index, which unblocks renewals that wait for a clear. */
  commitTo(index: Index): void {
    this.#leaderState?.clears.commitTo(index, this.#unblock);
  }

  /** Records a client's revoke, which blocks later renewals of the lease (L2). Before promotion, `term` is required. */
  onRevokeProposed(id: LeaseId, term: Term | undefined = this.term): void {
    if (term !== undefined) this.#revokes.onProposed(id, term, this.#queries.arrivals);
  }

  /** Unblocks the renewals that waited for a client's revoke. */
  onRevokeApplied(id: LeaseId): void {
    if (this.#leaderState === undefined) return;
    this.#revokes.onApplied(id);
    const slot = this.#table.slotOf(id);
    if (slot !== NO_SLOT) this.#queries.unblock(slot);
  }

  /** Advances the applied index at the end of a turn. The table may also reflect part of the next entry. */
  appliedTo(index: Index, leaseMs: LeaseTime): void {
    this.#applied = index;
    this.#writes.appliedTo(index);
    for (const deadlineMs of this.#expiredDeadlinesMs) this.#options.observeLag?.(Math.max(0, leaseMs - deadlineMs));
    if (this.#expiredDeadlinesMs.length > 0) this.#expiredDeadlinesMs = [];
  }

  /**
   * Returns the remaining TTL of every lease, for a leadership transfer. After sending them, the member must
   * acknowledge no renewal until it has committed another entry, which invalidates the TTLs. The successor could
   * otherwise use a TTL from before the renewal (L7).
   */
  *exportTtls(leaseMs: LeaseTime): Generator<RemainingTtl> {
    for (let slot = 0; slot < this.#table.slotCount; slot++) {
      const deadlineMs = this.#table.isLive(slot) ? this.deadlineMsOf(slot) : TIME_ZERO;
      if (deadlineMs === 0) continue;
      const remainingMs = checkpointRemainingMs(deadlineMs, leaseMs, this.#table.grantedMsAt(slot));
      yield { slot, stamp: this.#table.stampAt(slot), remainingMs };
    }
  }

  /** Repeats all checkpoints, because a restarted member cannot deduct the time since it applied them. */
  repeatCheckpoints(dueMs: DueTime): void {
    this.#leaderState?.checkpoints.repeatAll(dueMs);
  }

  // ── renewals and time-to-live queries ──

  /** Queues a time-to-live query. `takeResponses` returns the response once a quorum has confirmed the leader. */
  timeToLive(query: ReceivedQuery<Key>): void {
    this.#queries.push(query);
  }

  /**
   * Queues a renewal. `takeResponses` acknowledges it once a quorum has confirmed the leader. The deadline is extended
   * immediately, which is always safe, so that the lease does not expire while the renewal waits.
   */
  renew(query: ReceivedQuery<Key>): void {
    this.#queries.push(query);
    const leaderState = this.#leaderState;
    if (leaderState === undefined) return;
    const slot = this.#table.slotOf(query.id);
    if (slot === NO_SLOT) return;
    const deadlineMs = leaderState.expiry.deadlineMsOf(slot);
    const grantedMs = this.#table.grantedMsAt(slot);
    if (deadlineMs !== 0) {
      const remainingMs = Math.max(0, timeToLiveMs(deadlineMs, query.receiptMs));
      this.#options.observeMargin?.(remainingMs, grantedMs);
    }
    leaderState.expiry.extend(slot, renewalDeadlineMs(query.receiptMs, grantedMs));
    leaderState.checkpoints.postpone(slot, query.receiptMs);
  }

  /** Records that a quorum confirmed all tickets up to `upTo` in this term, with read index `index`. */
  confirmRound(upTo: number, index: Index): void {
    this.#queries.confirmRound(upTo, index);
  }

  /** Returns the responses to send now, in order. The caller must have just seen that it still leads in this term. */
  takeResponses(leaseMs: LeaseTime): AddressedResponse<Key>[] {
    const leaderState = this.#leaderState;
    if (leaderState === undefined) return [];
    const responses: AddressedResponse<Key>[] = [];
    for (const query of this.#queries.takeReady(this.#applied)) {
      const response = this.#tryRespond(leaderState, query, leaseMs);
      if (response !== undefined) responses.push({ key: query.key, response });
    }
    return responses;
  }

  /**
   * Responds to a query unless an unapplied command or a checkpoint could contradict the response
   * (docs/internals/lease-protocol.md). A quorum has already confirmed the leader after the query was sent. Returns
   * undefined if the query must wait, in which case all conditions are checked again later.
   */
  #tryRespond(leaderState: LeaderState, query: ReceivedQuery<Key>, leaseMs: LeaseTime): LeaseResponse | undefined {
    const { id, kind, receiptMs } = query;
    const slot = this.#table.slotOf(id);
    if (!isCaughtUp(query, this.#applied) && this.#needsReadIndex(query, slot)) {
      this.#queries.defer(query);
      return undefined;
    }
    if (slot === NO_SLOT) return gone;
    if (slot >= leaderState.unvisited.start && slot < leaderState.unvisited.end) this.#initDeadline(slot, leaseMs);
    const grantedMs = this.#table.grantedMsAt(slot);
    if (kind === 'timeToLive' && !this.#queries.isBlocked(slot)) {
      return { type: 'alive', grantedMs, remainingMs: timeToLiveMs(leaderState.expiry.deadlineMsOf(slot), leaseMs) };
    }
    if (this.#queries.isBlocked(slot) || !this.#mayRenew(leaderState, slot, query)) {
      this.#queries.block(slot, query);
      return undefined;
    }
    // The wait for an entry may have used up the TTL, and the client may not renew again before it has this response
    // (L12).
    return this.#acknowledge(leaderState, slot, query.hasWaited === true ? leaseMs : receiptMs, grantedMs);
  }

  /**
   * Acknowledges a renewal for which `#mayRenew` holds. Neither this leader nor a later one expires the lease until its
   * full TTL has passed since `receiptMs` (L1).
   */
  #acknowledge(leaderState: LeaderState, slot: number, receiptMs: LeaseTime, grantedMs: number): LeaseResponse {
    this.#startTtl(leaderState, slot, receiptMs);
    if (this.#renewResponse.grantedMs !== grantedMs) {
      this.#renewResponse = { type: 'alive', grantedMs, remainingMs: grantedMs };
    }
    return this.#renewResponse;
  }

  /** Whether the response may depend on unapplied entries other than those that `#mayRenew` waits for. */
  #needsReadIndex({ kind, id }: ReceivedQuery<Key>, slot: number): boolean {
    if (kind === 'timeToLive' || slot === NO_SLOT || this.#queries.hasDeferredRenewal(id)) return true;
    if (!this.#table.isKeyBoundAt(slot)) return false;
    return this.#table.newestKeysOf(id, keysExaminedMax).every(({ key }) => this.#writes.mayWrite(key));
  }

  /**
   * Whether no pending command revokes or shortens the lease and no checkpoint is in force. Requests a clear if a
   * checkpoint is the obstacle.
   */
  #mayRenew(leaderState: LeaderState, slot: number, { id, arrival = 0 }: ReceivedQuery<Key>): boolean {
    if (this.#revokes.precedes(id, arrival)) return false;
    if (leaderState.decisions.hasCommittedClear(slot)) return true;
    if (!leaderState.decisions.mayClearOrExpire(slot)) return false;
    if (!leaderState.decisions.has(slot) && this.#table.remainingMsAt(slot) === 0) return true;
    leaderState.clears.request(slot);
    return false;
  }

  /** Whether `takeResponses` has left queries for the next turn. */
  get hasResponses(): boolean {
    return this.#queries.hasReady(this.#applied);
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

  // ── expiry and checkpoints ──

  /**
   * Returns the commands to propose now: clears, then checkpoints, then expires for deadlines up to `dueMs`, which must
   * not be in the future. Call it every turn while promoted. Each command must be either proposed or passed to
   * `onProposalDropped`.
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
   * Keeps the search for due leases up to date. Call it in the turns without a `decide`: each call does a bounded
   * amount of work, and a member that applies one long command after another decides too rarely to keep up with many
   * leases (L4).
   */
  findDueLeases(dueMs: DueTime): void {
    if (!this.#isPromoting()) this.#leaderState?.expiry.advance(dueMs);
  }

  /** Like `decide`, but only clears, for which renewals wait. May be called while an entry is applied in part. */
  decideClears(limits: PrimaryLimits = defaultPrimaryLimits): PrimaryCommand[] {
    const leaderState = this.#leaderState;
    return leaderState?.clears.decide(leaderState.term, limits, this.#isBlocked) ?? [];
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

  stats(): PrimaryStats {
    const leaderState = this.#leaderState;
    return {
      backlog: leaderState?.expiry.backlog ?? 0,
      expiresInFlight: leaderState?.expiry.commandsInFlight ?? 0,
      clearsInFlight: leaderState?.clears.commandsInFlight ?? 0,
      queriesWaiting: this.#queries.waiting,
      blockedLeases: this.#queries.blockedLeases,
      promoting: this.#isPromoting(),
    };
  }

  readonly #isBlocked = (slot: number): boolean => this.#queries.isBlocked(slot);

  /** The first blocked query of a lease is always a renewal. */
  readonly #hasWaitingRenewal = (slot: number): boolean =>
    this.#queries.isBlocked(slot) || this.#queries.hasDeferredRenewal(this.#table.idAt(slot));

  readonly #unblock = (slot: number): void => this.#queries.unblock(slot);

  #requirePromoted(): LeaderState {
    assert(this.#leaderState !== undefined, 'L3: the primary must be promoted');
    return this.#leaderState;
  }
}

const gone: LeaseResponse = { type: 'gone' };

export function isPrimaryCommand(command: Command): command is PrimaryCommand {
  return command.type === 'expire' || command.type === 'checkpoint' || command.type === 'clear';
}
