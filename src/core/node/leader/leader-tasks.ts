/**
 * Connects the *primary*, which keeps the leases' deadlines and knows nothing of Raft, to the node.
 *
 * A renewal normally changes only the leader's memory, so a new leader would restart every TTL. To bound that, the
 * primary logs a *checkpoint* with the remaining time of a lease that is overdue for renewal. With a TTL of 60 s:
 *
 *     0 s    the last renewal    nothing enters the log
 *     30 s   half of the TTL     `checkpoint` of 30 s; each member counts down from when it applies this
 *     40 s   a new leader        continues with 20 s instead of 60 s
 *     45 s   a renewal           `clear` removes the checkpoint; the response waits for that commit
 *
 * Every member therefore has a `LeaderTasks`, in case it leads next.
 *
 * Invariants: L3 (only confirmed leaders expire leases), L4 (timely expiry), L7 (failover adds bounded lease time), L12
 * (pauses expire no renewed lease), L13 (expiry applies only in its term), L17 (nothing expires during a freeze), S16
 * (a recovery waits for the TTLs), V13 (leases survive one faulty member).
 */

import { NO_SLOT } from '../../../base/collections/id-table.ts';
import type { Revocation } from '../../lessor/apply.ts';
import { isFrozen } from '../../lessor/freeze.ts';
import type { LessorClock } from '../../lessor/primary/clock.ts';
import { defaultPrimaryLimits, type PrimaryLimits } from '../../lessor/primary/limits.ts';
import { type AddressedResponse, isPrimaryCommand, Primary } from '../../lessor/primary/primary.ts';
import type { ReceivedQuery } from '../../lessor/primary/received-query.ts';
import { addMs, type DueTime, TIME_ZERO } from '../../lessor/primary/time.ts';
import type { Entry, Index, MemberId, Term } from '../../raft/entry.ts';
import type { Raft } from '../../raft/raft.ts';
import { mayHoldLostLock } from '../../state/recovery-wait.ts';
import type { LeaseObserver, StateMachine } from '../../state/state-machine.ts';
import { type Caller, internalCaller } from '../../store/commands/caller.ts';
import type { Command, LeaseId, Origin } from '../../store/commands/command.ts';
import type { LeaseHistory } from '../lease-history.ts';
import type { NodeOptions } from '../options.ts';
import type { ForwardQueries, LeaseQuery, PeerResponse } from '../peer-message.ts';
import type { Ports } from '../ports.ts';
import type { Recovery } from '../recovery.ts';
import type { HistoryLimit } from '../space/history-limit.ts';
import { CommitDelay } from './commit-delay.ts';
import { MaintenanceCommands, mayAllowMaintenance } from './maintenance-commands.ts';
import { TtlHandover } from './ttl-handover.ts';

/** Identifies a query by its sender, which may be this member. */
export type QueryKey = Origin;

/**
 * - `unpromoted`: a follower, or a leader that has yet to apply its predecessors' entries.
 * - `primary`: it responds to queries and decides commands.
 * - `deposed`: Raft has ended its term. Until `demoteIfDeposed`, the primary only learns of applied entries.
 */
type Phase = 'unpromoted' | 'primary' | 'deposed';

type LeaseClock = Omit<LessorClock, 'advance'>;

/** The least time between two repetitions of all checkpoints. */
const repeatIntervalMs = 1_000;
/**
 * A lease gets a checkpoint only if its remaining time is this many times as long as a commit takes. Its next renewal
 * can wait for two commits, those of the checkpoint and of its clear, and behind a backlog of writes a live holder
 * could run out of time meanwhile (V13). Two would do for a steady backlog; the rest allows for a growing one.
 */
const checkpointCommitDelays = 10;

export class LeaderTasks {
  readonly primary: Primary<QueryKey>;
  readonly ttlHandover: TtlHandover;
  /** Receives the changes to the lease table while an entry is applied. */
  readonly observer: LeaseObserver = {
    onGranted: (slot) => this.primary.onGranted(slot, this.#clock.leaseMs),
    onRevoked: (slot, revocation) => this.#onRevoked(slot, revocation),
    onCheckpointed: (slot) => this.primary.onCheckpointed(slot, this.#clock.leaseMs),
    onCleared: (slot) => this.primary.onCleared(slot),
  };
  readonly #options: NodeOptions;
  readonly #raft: Raft;
  readonly #machine: StateMachine;
  readonly #clock: LeaseClock;
  readonly #leaseHistory: LeaseHistory;
  readonly #recovery: Recovery;
  readonly #maintenance: MaintenanceCommands;
  readonly #commitDelay = new CommitDelay();
  /** The first part of the phase `primary`: queries get responses, but no lease expires yet. */
  #isSettingDeadlines = false;
  /** The queries that wait to join a round, because they arrived in this turn or before the promotion. */
  #unticketed: ReceivedQuery<QueryKey>[] = [];
  /** `Raft.rejoinCount` when the checkpoints were last repeated, or undefined if they were not since the promotion. */
  #rejoinCount: number | undefined;
  #nextRepeatMs: DueTime = TIME_ZERO;
  /** Whether an entry applied since the last `decide` may allow further commands. */
  #mayDecide = false;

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
    this.#options = options;
    this.#raft = raft;
    this.#machine = machine;
    this.#clock = clock;
    this.#leaseHistory = leaseHistory;
    this.#recovery = recovery;
    this.#maintenance = new MaintenanceCommands(machine, clock, historyLimit, recovery);
    this.primary = new Primary({ ...options, graceMs: electionTimeoutMs / 2 }, machine.lessor, clock.leaseMs);
    this.ttlHandover = new TtlHandover(raft, machine.lessor, this.primary, clock);
    leaseHistory.onStateLoaded(raft.lastIndex);
  }

  // ── promotion and demotion ──

  /** The term in which Raft has this member as its leader, if it does. The promotion comes later. */
  get leaderTerm(): Term | undefined {
    return this.#raft.role === 'leader' ? this.#raft.term : undefined;
  }

  #phase(): Phase {
    const { term } = this.primary;
    if (term === undefined) return 'unpromoted';
    return term === this.leaderTerm ? 'primary' : 'deposed';
  }

  /**
   * Call after every entry. Once a leader has applied one of its own term, it has applied all that its predecessors
   * have committed, and is promoted (L3). `termBefore` is the previous entry's term.
   */
  promoteIfDue(entry: Entry, termBefore: Term): void {
    if (entry.term !== this.leaderTerm || this.#phase() === 'primary') return;
    // After a restore from a backup, a lock's checkpoint may predate a renewal. The promotion is then put off until a
    // later entry, `beginWait`, has removed such checkpoints (S16).
    if (this.#recovery.isPending(this.#machine)) return;
    const { leaseMs, dueMs } = this.#clock;
    // TTLs from the previous leader count only if its log ended here when it sent them.
    const previousLogEnd = { index: entry.index - 1, term: termBefore };
    this.primary.promote(entry.term, previousLogEnd, leaseMs, dueMs);
    this.#isSettingDeadlines = true;
    // A renewal that arrived in time may have waited for longer than its TTL, while the earlier entries were applied.
    // Counted from its arrival, the lease would be due at once, so it counts from now (L12).
    for (const query of this.#unticketed) query.receiptMs = leaseMs;
    // This leader cannot know which followers have restarted under its predecessor, so it repeats the checkpoints once.
    this.#rejoinCount = undefined;
    this.#nextRepeatMs = dueMs;
  }

  get knowsAllDeadlines(): boolean {
    return this.#phase() === 'primary' && !this.#isSettingDeadlines;
  }

  /** Sets the deadlines of the next slice of leases, if any is left. */
  continuePromotion(): void {
    if (this.#isSettingDeadlines) this.#isSettingDeadlines = !this.primary.continuePromotion(this.#clock.leaseMs);
  }

  /**
   * Demotes the primary if leadership was lost, and returns the queries that their senders must try elsewhere. Any
   * message or tick can end the leadership, so call this before using the primary after one.
   */
  demoteIfDeposed(): readonly QueryKey[] {
    const waiting = this.#phase() === 'deposed' ? this.#demote() : [];
    if (this.#unticketed.length === 0 || this.leaderTerm !== undefined) return waiting;
    return waiting.concat(this.#unticketed.splice(0).map(({ key }) => key));
  }

  #demote(): QueryKey[] {
    const waiting = this.primary.demote();
    this.#maintenance.onDemoted();
    this.#isSettingDeadlines = false;
    this.ttlHandover.onDemoted();
    return waiting;
  }

  // ── renewals and time-to-live queries ──

  /** Receives a query of this member's own clients. */
  submitQuery(member: MemberId, boot: number, query: LeaseQuery): void {
    this.#unticketed.push(this.#receive(member, boot, query));
  }

  /**
   * Receives the queries that a follower has forwarded. The message shows that the follower was still in this term
   * after their clients sent them. If the two members are a quorum, that is all that a round would show (R12).
   */
  receiveQueries({ from, term, boot, queries }: ForwardQueries, ports: Pick<Ports, 'peers'>): void {
    if (this.leaderTerm === term) {
      const readIndex = this.#phase() === 'primary' ? this.#raft.readIndexWithoutRound(from) : undefined;
      for (const query of queries) {
        const received = this.#receive(from, boot, query, readIndex);
        if (readIndex === undefined) this.#unticketed.push(received);
        else this.#passToPrimary(received);
      }
    } else {
      const responses = queries.map(({ seq }): PeerResponse => ({ seq, type: 'unavailable' }));
      ports.peers.send(from, { type: 'forwardReplies', from: this.#raft.id, to: from, term, boot, responses });
    }
  }

  /** `assignTicket` later sets the `ticket`, and the primary's queue sets the last two fields. */
  #receive(member: MemberId, boot: number, { seq, kind, id }: LeaseQuery, readIndex?: Index): ReceivedQuery<QueryKey> {
    const receiptMs = this.#clock.leaseMs;
    return {
      key: { member, boot, seq },
      kind,
      id,
      receiptMs,
      ticket: 0,
      readIndex,
      arrivalNumber: 0,
      hasWaitedForEntry: false,
    };
  }

  /** Whether the node should ask Raft for a round, and pass its ticket to `assignTicket`. */
  get needsTicket(): boolean {
    return this.#unticketed.length > 0 && this.#phase() === 'primary';
  }

  /** Passes the waiting queries to the primary, which responds once Raft has confirmed this ticket. */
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
    // A lease from before a loss of history may have a lock of which the cluster knows nothing. Its holder must give
    // that up (S16).
    else if (mayHoldLostLock(scalars, lessor, query.id)) this.primary.refuseRenewal(query);
    else this.primary.renew(query);
  }

  /** Returns the responses that can be sent now, in order. */
  takeResponses(): AddressedResponse<QueryKey>[] {
    if (this.#phase() !== 'primary') return [];
    if (this.ttlHandover.pausesResponses) return [];
    this.primary.commitTo(this.#raft.commit);
    return this.primary.takeResponses(this.#clock.leaseMs);
  }

  // ── the leader's own commands ──

  /** Returns the commands to propose now. Each must be passed to either `onProposed` or `onProposalDropped`. */
  decide(): Command[] {
    this.#mayDecide = false;
    if (this.#phase() !== 'primary') return [];
    // As in etcd, a CORRUPT alarm blocks all changes to keys and leases, so an `expire` would only be rejected.
    const mayExpire = !this.#machine.alarms.has('corrupt') && !isFrozen(this.#machine.scalars);
    const limits = mayExpire ? this.#limits() : { ...this.#limits(), expireCommandsInFlightMax: 0 };
    const { leaseMs, dueMs } = this.#clock;
    this.#repeatCheckpointsIfRejoined(dueMs);
    const maintenance = this.#maintenance.decide(this.#raft.term);
    const commands = this.primary.decide(leaseMs, dueMs, limits);
    return maintenance === undefined ? commands : [maintenance, ...commands];
  }

  /** The primary's limits, with fewer checkpoints while commits are slow (`checkpointCommitDelays`). */
  #limits(): PrimaryLimits {
    const delayMs = this.#commitDelay.measureMs(this.#raft, this.#clock.nowMs);
    if (delayMs === 0) return defaultPrimaryLimits;
    return { ...defaultPrimaryLimits, checkpointRemainingMsMin: checkpointCommitDelays * delayMs };
  }

  /**
   * A follower that returns after a silence may have restarted, and so forgotten how old its checkpoints are. If it led
   * next, their leases would gain that time. New checkpoints give it the current values (L7).
   */
  #repeatCheckpointsIfRejoined(dueMs: DueTime): void {
    if (this.#raft.rejoinCount === this.#rejoinCount || dueMs < this.#nextRepeatMs) return;
    this.primary.repeatCheckpoints(dueMs);
    this.#rejoinCount = this.#raft.rejoinCount;
    this.#nextRepeatMs = addMs(dueMs, repeatIntervalMs);
  }

  /**
   * The caller to record with a command from `decide`. Clients can send `compact` too, so every member checks its
   * caller's permission when it applies one. The leader's own must pass that check.
   */
  callerOf({ type }: Command): Caller | undefined {
    return type === 'compact' ? this.#machine.authorizer.proposalCaller(internalCaller) : undefined;
  }

  /** Takes back a command from `decide` that could not be proposed. */
  onProposalDropped(command: Command): void {
    if (isPrimaryCommand(command)) this.primary.onProposalDropped(command);
    else this.#maintenance.onProposalDropped(command);
  }

  // ── notifications from the log ──

  /** Records a command, the leader's or a client's, that is part of the last log entry. */
  onProposed(command: Command): void {
    this.primary.onProposed(command, this.#raft.lastIndex, this.leaderTerm);
  }

  onCommandApplied(command: Command): void {
    this.#maintenance.onCommandApplied(command);
    if (this.#phase() === 'unpromoted') return;
    if (command.type === 'revoke') this.primary.onRevokeApplied(command.id);
    else if (isPrimaryCommand(command)) this.primary.onCommandApplied(command);
    this.#mayDecide ||= isPrimaryCommand(command) || mayAllowMaintenance(command);
  }

  /**
   * A TTL starts when its grant is applied, but the client gets its response only at the end of the entry. A long entry
   * could use the TTL up before the client can renew, so it starts again then. A transaction may also name a lease that
   * existed before, which must not gain time (L4). The new ones have a stamp above `stampBefore`.
   */
  restartGrantedTtls(command: Command, stampBefore: number): void {
    for (const id of grantedLeaseIds(command)) {
      const slot = this.#machine.lessor.slotOf(id);
      if (slot !== NO_SLOT && this.#machine.lessor.stampAt(slot) > stampBefore) this.observer.onGranted(slot);
    }
  }

  #onRevoked(slot: number, revocation: Revocation): void {
    const { lessor } = this.#machine;
    const applyingIndex = this.#machine.appliedIndex + 1;
    const deadlineMs = revocation.cause === 'expired' ? this.primary.deadlineMsOf(slot) : 0;
    // In the lease history, 0 means that the lateness is unknown, so a known one is at least 1.
    const lateMs = deadlineMs > 0 ? Math.max(1, this.#clock.leaseMs - deadlineMs) : 0;
    this.#leaseHistory.recordRevocation(lessor.idAt(slot), lessor.grantedMsAt(slot), revocation, applyingIndex, lateMs);
    this.primary.onRevoked(slot);
  }

  appliedTo(index: Index): void {
    if (this.#phase() !== 'unpromoted') this.primary.appliedTo(index, this.#clock.leaseMs);
  }

  // ── what the node asks in each turn ──

  /**
   * Whether this member is the primary, and has applied all that it has committed. Only then may an alarm in its state
   * keep a command from being proposed. Otherwise an unapplied entry may have disarmed that alarm already.
   */
  get hasLatestState(): boolean {
    return this.#phase() === 'primary' && this.#machine.appliedIndex === this.#raft.commit;
  }

  /** Whether clients write faster than old versions of keys are removed, so that their commands must wait. */
  get awaitsCompaction(): boolean {
    return this.#maintenance.awaitsCompaction;
  }

  /** Whether this turn has reached a limit on its work, so that the next should follow at once. */
  get hasLeftoverWork(): boolean {
    return (
      this.#isSettingDeadlines ||
      this.primary.hasPendingWork ||
      (this.primary.hasResponses && !this.ttlHandover.pausesResponses)
    );
  }

  /** Whether the entries that this turn has applied allow new commands or a round, which need another turn. */
  get hasUnblockedWork(): boolean {
    return this.#mayDecide || this.needsTicket;
  }

  /** Schedules a turn for a clear, a deadline or a sweep that is due before the next tick. */
  scheduleWake(ports: Pick<Ports, 'wakeIn'>): void {
    if (this.#phase() === 'unpromoted') return;
    const { dueMs } = this.#clock;
    if (this.primary.hasClearRequests) ports.wakeIn(0);
    const deadlineMs = isFrozen(this.#machine.scalars)
      ? undefined
      : this.primary.nextDueMs(addMs(dueMs, this.#options.tickMs));
    if (deadlineMs !== undefined) ports.wakeIn(Math.max(0, deadlineMs - dueMs));
    const sweepMs = this.#maintenance.dueInMs();
    if (sweepMs !== undefined) ports.wakeIn(sweepMs);
  }
}

/** Returns the ids of the leases that a command may have granted. */
function grantedLeaseIds(command: Command): readonly LeaseId[] {
  if (command.type === 'grant') return [command.id];
  return command.type === 'txn' ? (command.leases ?? []).map(({ id }) => id) : [];
}
