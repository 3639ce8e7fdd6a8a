/**
 * Connects the primary lessor to Raft, and collects the commands that the leader proposes on its own. The primary is
 * promoted once the first entry of the leader's term is applied, and demoted as soon as the role or term changes.
 * Invariants: L3 (only confirmed leaders expire leases), L13 (expiry applies only in its term).
 *
 * Besides the primary's, those commands are sweeps, upgrades of the data format (`raise`), the countdown (`frozen`) of
 * a freeze (L17), and those of `Recovery`.
 */

import { NO_SLOT } from '../../../base/collections/id-table.ts';
import { extrasDataFormat } from '../../../base/data-format.ts';
import type { Revocation } from '../../lessor/apply.ts';
import { isFrozen } from '../../lessor/freeze.ts';
import type { LessorClock } from '../../lessor/primary/clock.ts';
import { defaultPrimaryLimits, type PrimaryLimits } from '../../lessor/primary/limits.ts';
import { type AddressedResponse, isPrimaryCommand, Primary } from '../../lessor/primary/primary.ts';
import type { ReceivedQuery } from '../../lessor/primary/query-queue.ts';
import { type ActiveTime, addMs, DISTANT_PAST, type DueTime, TIME_ZERO } from '../../lessor/primary/time.ts';
import type { Entry, Index, MemberId, Term } from '../../raft/entry.ts';
import type { Raft } from '../../raft/raft.ts';
import { mayHoldLostLock } from '../../state/recovery-wait.ts';
import type { LeaseObserver, StateMachine } from '../../state/state-machine.ts';
import { type Caller, internalCaller } from '../../store/commands/caller.ts';
import { type Command, type LeaseId, NO_LEASE, type Origin } from '../../store/commands/command.ts';
import type { LeaseHistory } from '../lease-history.ts';
import type { NodeOptions } from '../options.ts';
import type { ForwardQueries, LeaseQuery, PeerResponse, TtlTransfer } from '../peer-message.ts';
import type { Ports } from '../ports.ts';
import type { Recovery } from '../recovery.ts';
import type { HistoryLimit } from '../space/history-limit.ts';
import { CommitDelay } from './commit-delay.ts';
import { SweepScheduler } from './sweep-scheduler.ts';
import { decodeTtls, encodeTtls } from './ttl-transfer.ts';

/** Identifies a query by its sender, which may be this member. */
export type QueryKey = Origin;

type LeaseClock = Omit<LessorClock, 'advance'>;

/** All lease checkpoints are repeated when a follower rejoins, but at most once in this interval. */
const repeatIntervalMs = 1_000;
/**
 * A renewal of a checkpointed lease waits for two commits, those of the checkpoint and of its clear. Behind a backlog,
 * a lease is therefore checkpointed only if it has this many commit delays left (V13). The margin allows for a backlog
 * that is still growing.
 */
const checkpointCommitDelays = 10;
/** With more leases, transferring TTLs costs more than it saves. Leases without a checkpoint then restart their TTL. */
const transferredLeasesMax = 100_000;
/** How often the remaining duration of a freeze is logged. A restarted member may end it late by up to this much. */
const freezeCheckpointIntervalMs = 10_000;
/** The delay before a `frozen` or `raise` command is considered again, in case it was lost or not yet possible. */
const retryMs = 100;

export class LeaderTasks {
  readonly primary: Primary<QueryKey>;
  readonly #raft: Raft;
  readonly #options: NodeOptions;
  readonly #machine: StateMachine;
  readonly #sweepScheduler: SweepScheduler;
  readonly #historyLimit: HistoryLimit;
  readonly #recovery: Recovery;
  readonly #commitDelay = new CommitDelay();
  #nextFormatCheckMs: ActiveTime = DISTANT_PAST;
  #nextFreezeCheckMs = Number.NEGATIVE_INFINITY;
  /** Queries that have no ticket yet, because they arrived before promotion or since the last turn. */
  #unticketed: ReceivedQuery<QueryKey>[] = [];
  readonly #clock: LeaseClock;
  readonly #leaseHistory: LeaseHistory;
  /** The last index when TTLs were sent to a successor. No renewal is acknowledged until a later entry commits (L7). */
  #ttlsSentAt: Index | undefined;
  /** `Raft.rejoinCount` at the last repeat of checkpoints, or undefined if there was none since the promotion. */
  #rejoinCount: number | undefined;
  #nextRepeatMs: DueTime = TIME_ZERO;
  /**
   * `Lessor.lastStamp` before the current entry, so leases that the entry grants have a higher stamp. A transaction may
   * name an existing lease without granting it, and must not restart that lease's TTL (L4).
   */
  #stampBefore = 0;
  /** Whether an entry applied since the last `decide` may allow further commands. */
  #mayDecide = false;
  #isPromoting = false;
  readonly observer: LeaseObserver = {
    onGranted: (slot) => this.primary.onGranted(slot, this.#clock.leaseMs),
    onRevoked: (slot, revocation) => this.#onRevoked(slot, revocation),
    onCheckpointed: (slot) => this.primary.onCheckpointed(slot, this.#clock.leaseMs),
    onCleared: (slot) => this.primary.onCleared(slot),
  };

  constructor(
    options: NodeOptions,
    raft: Raft,
    machine: StateMachine,
    electionTimeoutMs: number,
    clock: LeaseClock,
    leaseHistory: LeaseHistory,
    historyLimit: HistoryLimit,
    recovery: Recovery,
  ) {
    this.#recovery = recovery;
    this.#historyLimit = historyLimit;
    this.#clock = clock;
    this.#leaseHistory = leaseHistory;
    leaseHistory.onStateLoaded(raft.lastIndex);
    this.#options = options;
    this.#raft = raft;
    this.#machine = machine;
    this.#sweepScheduler = new SweepScheduler(machine);
    this.primary = new Primary({ ...options, graceMs: electionTimeoutMs / 2 }, machine.lessor, clock.leaseMs);
  }

  get leaderTerm(): Term | undefined {
    return this.#raft.role === 'leader' ? this.#raft.term : undefined;
  }

  #isPrimary(): boolean {
    return this.primary.term !== undefined && this.primary.term === this.leaderTerm;
  }

  /**
   * Whether no member can have newer alarms: this member is the primary and has applied up to its commit index. Only
   * then may an alarm reject a command before it is proposed, because elsewhere the alarm may already be disarmed.
   */
  get hasLatestState(): boolean {
    return this.#isPrimary() && this.#machine.appliedIndex === this.#raft.commit;
  }

  /** Whether work is left over, so that the next turn should follow immediately. */
  get hasPendingWork(): boolean {
    return (
      this.#isPromoting || this.primary.hasPendingWork || (this.primary.hasResponses && !this.#areResponsesPaused())
    );
  }

  #areResponsesPaused(): boolean {
    return this.#ttlsSentAt !== undefined && this.#raft.commit <= this.#ttlsSentAt;
  }

  /** Schedules a turn before the next tick if the primary or a compaction sweep needs one. */
  scheduleWake(ports: Pick<Ports, 'wakeIn'>): void {
    const { nowMs, dueMs } = this.#clock;
    if (this.primary.hasClearRequests) ports.wakeIn(0);
    const deadlineMs = this.#isFrozen() ? undefined : this.primary.nextDueMs(addMs(dueMs, this.#options.tickMs));
    if (deadlineMs !== undefined) ports.wakeIn(Math.max(0, deadlineMs - dueMs));
    const sweepMs = this.#sweepScheduler.dueInMs(nowMs);
    if (sweepMs !== undefined) ports.wakeIn(sweepMs);
  }

  /**
   * Demotes the primary if leadership was lost, and returns the queries to fail as unavailable. Call it before using
   * the primary whenever the time or role may have changed.
   */
  syncRole(): readonly QueryKey[] {
    this.#leaseHistory.observe(this.#raft.leader, this.#clock);
    const unticketed = this.leaderTerm === undefined ? this.#unticketed.splice(0).map(({ key }) => key) : [];
    if (this.primary.term === undefined || this.#isPrimary()) return unticketed;
    const waiting = this.primary.demote();
    this.#historyLimit.reset();
    this.#isPromoting = false;
    this.#ttlsSentAt = undefined;
    return [...waiting, ...unticketed];
  }

  /**
   * Call after every entry, to promote at the term's first (L3), or at the one that begins a recovery's wait, which
   * decides on the deadlines and renewals of the old leases (S16). `termBefore` is the previous entry's term.
   */
  finishEntryAndMaybePromote(entry: Entry, termBefore: Term): void {
    this.#stampBefore = this.#machine.lessor.lastStamp;
    if (this.leaderTerm === undefined || entry.term !== this.leaderTerm || this.primary.term === this.leaderTerm) {
      return;
    }
    if (this.#recovery.isPending(this.#machine)) return;
    const { leaseMs, dueMs } = this.#clock;
    this.primary.promote(entry.term, { index: entry.index - 1, term: termBefore }, leaseMs, dueMs);
    this.#isPromoting = true;
    // Applying the entries of earlier terms may have taken longer than the TTL of a renewal that arrived in time (L12).
    for (const query of this.#unticketed) query.receiptMs = leaseMs;
    // A restarted follower has forgotten when it applied each lease checkpoint, and cannot deduct the elapsed time.
    // Repeat them all once.
    this.#rejoinCount = undefined;
    this.#nextRepeatMs = dueMs;
  }

  /** Sends every lease's remaining TTL to the transferee, ahead of `timeoutNow`, at most once per last log index. */
  sendTtls(to: MemberId, ports: Pick<Ports, 'peers'>): void {
    const { term, lastIndex: index } = this.#raft;
    const entryTerm = this.#raft.termAt(index);
    // Sending pauses renewals until a later entry commits. Aborting a transfer appends that entry, so do not send after
    // the abort.
    if (this.primary.term !== term || this.#raft.leadTransferee !== to) return;
    const { lessor } = this.#machine;
    if (lessor.count > transferredLeasesMax) return;
    if (this.#isPromoting || this.#ttlsSentAt === index || entryTerm === undefined) return;
    this.#ttlsSentAt = index;
    for (const leases of encodeTtls(lessor, [...this.primary.exportTtls(this.#clock.leaseMs)])) {
      ports.peers.send(to, { type: 'ttlTransfer', from: this.#raft.id, to, term, index, entryTerm, leases });
    }
  }

  /** Stores the TTLs sent by the previous leader. They may arrive after this member is elected. */
  receiveTtls({ index, entryTerm, leases }: TtlTransfer): void {
    if (this.primary.term !== undefined) return;
    const ttls = decodeTtls(this.#machine.lessor, leases);
    this.primary.remainingTtls.receiveTransfer({ index, term: entryTerm }, ttls, this.#clock.leaseMs);
  }

  /** Sets the deadlines of the next slice of leases, if any is left. */
  continuePromotion(): void {
    if (this.#isPromoting) this.#isPromoting = !this.primary.continuePromotion(this.#clock.leaseMs);
  }

  /** Receives a query for the primary, from our own clients. */
  submitQuery(member: MemberId, boot: number, query: LeaseQuery): void {
    this.#unticketed.push(this.#receive(member, boot, query));
  }

  #receive(member: MemberId, boot: number, { seq, kind, id }: LeaseQuery, readIndex?: Index): ReceivedQuery<QueryKey> {
    const receiptMs = this.#clock.leaseMs;
    return { key: { member, boot, seq }, kind, id, receiptMs, ticket: 0, readIndex, arrival: 0, hasWaited: false };
  }

  /**
   * Queues a follower's queries, which need no round if the two members are a quorum (R12). Responds with `unavailable`
   * if this member does not lead in their term.
   */
  receiveQueries({ from, term, boot, queries }: ForwardQueries, ports: Pick<Ports, 'peers'>): void {
    if (this.leaderTerm === term) {
      const readIndex = this.#isPrimary() ? this.#raft.readIndexWithoutRound(from) : undefined;
      for (const query of queries) {
        const received = this.#receive(from, boot, query, readIndex);
        if (readIndex === undefined) this.#unticketed.push(received);
        else this.#passToPrimary(received);
      }
      return;
    }
    const responses = queries.map(({ seq }): PeerResponse => ({ seq, type: 'unavailable' }));
    ports.peers.send(from, { type: 'forwardReplies', from: this.#raft.id, to: from, term, boot, responses });
  }

  /** Whether another turn is needed immediately, for new commands or a round. */
  get needsTurn(): boolean {
    return this.#mayDecide || this.needsTicket;
  }

  /** Whether this member is the primary and has queries without a round. */
  get needsTicket(): boolean {
    return this.#unticketed.length > 0 && this.#isPrimary();
  }

  assignTicket(ticket: number): void {
    for (const query of this.#unticketed) {
      query.ticket = ticket;
      this.#passToPrimary(query);
    }
    this.#unticketed = [];
  }

  #passToPrimary(query: ReceivedQuery<QueryKey>): void {
    const { scalars, lessor } = this.#machine;
    if (query.kind === 'timeToLive') this.primary.timeToLive(query);
    // Its holder gets the response for a lease that does not exist (S16).
    else if (mayHoldLostLock(scalars, lessor, query.id)) this.primary.renew({ ...query, id: NO_LEASE });
    else this.primary.renew(query);
  }

  #isFrozen(): boolean {
    return isFrozen(this.#machine.scalars);
  }

  /**
   * Returns the leader's own commands to propose now, which count as in flight from here on. Nothing expires during a
   * CORRUPT alarm or a freeze.
   */
  decide(): Command[] {
    const { term } = this.primary;
    this.#mayDecide = false;
    if (term === undefined || term !== this.leaderTerm) return [];
    const mayExpire = !this.#machine.alarms.has('corrupt') && !this.#isFrozen();
    const limits = mayExpire ? this.#limits() : { ...this.#limits(), expireCommandsInFlightMax: 0 };
    const { leaseMs, dueMs, nowMs } = this.#clock;
    if (this.#raft.rejoinCount !== this.#rejoinCount && dueMs >= this.#nextRepeatMs) {
      this.primary.repeatCheckpoints(dueMs);
      this.#rejoinCount = this.#raft.rejoinCount;
      this.#nextRepeatMs = addMs(dueMs, repeatIntervalMs);
    }
    const maintenance =
      this.#checkpointFreeze() ??
      this.#recovery.decide(this.#machine) ??
      this.#upgradeFormat(nowMs) ??
      this.#historyLimit.decide(this.#machine) ??
      this.#sweepScheduler.decide(term, nowMs);
    const commands = this.primary.decide(leaseMs, dueMs, limits);
    return maintenance === undefined ? commands : [maintenance, ...commands];
  }

  /** The caller to record with a command from `decide`. Only those that clients can send too need one. */
  callerOf({ type }: Command): Caller | undefined {
    return type === 'compact' ? this.#machine.authorizer.proposalCaller(internalCaller) : undefined;
  }

  /** Whether clients' commands must wait until history has been removed. */
  get awaitsCompaction(): boolean {
    return this.#historyLimit.isBehind(this.#machine);
  }

  #limits(): PrimaryLimits {
    const delayMs = this.#commitDelay.measureMs(this.#raft, this.#clock.nowMs);
    if (delayMs === 0) return defaultPrimaryLimits;
    return { ...defaultPrimaryLimits, checkpointRemainingMsMin: checkpointCommitDelays * delayMs };
  }

  /** Returns the command, if due, that lowers the stored duration of a freeze to `leftMs`. At 0, the freeze ends. */
  #checkpointFreeze(): Command | undefined {
    const beforeMs = this.#machine.scalars.get('frozenMs');
    if (beforeMs === 0 || this.#clock.hostMs < this.#nextFreezeCheckMs) return undefined;
    const leftMs = Math.ceil(this.#clock.frozenLeftMs);
    if (leftMs > 0 && beforeMs - leftMs < freezeCheckpointIntervalMs) return undefined;
    this.#nextFreezeCheckMs = this.#clock.hostMs + retryMs;
    return { type: 'frozen', beforeMs, leftMs };
  }

  /** Returns the command, if due, that enables the features of `extrasDataFormat` (docs/decisions/0037). */
  #upgradeFormat(nowMs: ActiveTime): Command | undefined {
    if (this.#machine.scalars.get('format') >= extrasDataFormat || nowMs < this.#nextFormatCheckMs) return undefined;
    this.#nextFormatCheckMs = addMs(nowMs, retryMs);
    return { type: 'raise', format: extrasDataFormat };
  }

  /** Takes back a command from `decide` that could not be proposed. */
  onProposalDropped(command: Command): void {
    if (command.type === 'sweep') this.#sweepScheduler.reset();
    else if (command.type === 'compact') this.#historyLimit.onCommandEnded();
    else if (isPrimaryCommand(command)) this.primary.onProposalDropped(command);
  }

  /** Records a command that is part of the last log entry. */
  onProposed(command: Command): void {
    this.primary.onProposed(command, this.#raft.lastIndex, this.leaderTerm);
  }

  /** Handles any applied command. `tookSeveralTurns` is set if it succeeded in an entry that took several turns. */
  onCommandApplied(command: Command, tookSeveralTurns = false): void {
    // The TTL began in an earlier turn, but the client cannot renew until it gets this response. Restart the TTL.
    for (const id of tookSeveralTurns ? grantedLeaseIds(command) : []) {
      const slot = this.#machine.lessor.slotOf(id);
      if (slot !== NO_SLOT && this.#machine.lessor.stampAt(slot) > this.#stampBefore) this.observer.onGranted(slot);
    }
    if (command.type === 'sweep') this.#sweepScheduler.onApplied(command);
    if (command.type === 'compact') this.#historyLimit.onCommandEnded();
    if (this.primary.term === undefined) return;
    if (command.type === 'revoke') this.primary.onRevokeApplied(command.id);
    else if (isPrimaryCommand(command)) {
      this.primary.onCommandApplied(command);
      this.#mayDecide = true;
    } else if (command.type === 'compact' || command.type === 'sweep' || command.type === 'skip') {
      this.#mayDecide = true;
    }
  }

  #onRevoked(slot: number, revocation: Revocation): void {
    const { lessor } = this.#machine;
    const index = this.#machine.appliedIndex + 1;
    const deadlineMs = revocation.cause === 'expired' ? this.primary.deadlineMsOf(slot) : 0;
    const lateMs = deadlineMs > 0 ? Math.max(1, this.#clock.leaseMs - deadlineMs) : 0;
    this.#leaseHistory.recordRevocation(lessor.idAt(slot), lessor.grantedMsAt(slot), revocation, index, lateMs);
    this.primary.onRevoked(slot);
  }

  appliedTo(index: Index): void {
    if (this.primary.term !== undefined) this.primary.appliedTo(index, this.#clock.leaseMs);
  }

  /** Returns the responses that can be sent now, in order. */
  takeResponses(): AddressedResponse<QueryKey>[] {
    if (!this.#isPrimary()) return [];
    if (this.#areResponsesPaused()) return [];
    this.primary.commitTo(this.#raft.commit);
    return this.primary.takeResponses(this.#clock.leaseMs);
  }
}

/** Returns the ids of the leases that a command may have granted. */
function grantedLeaseIds(command: Command): readonly LeaseId[] {
  if (command.type === 'grant') return [command.id];
  return command.type === 'txn' ? (command.leases ?? []).map(({ id }) => id) : [];
}
