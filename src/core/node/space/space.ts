/**
 * Decides what a lack of space means for the cluster (docs/internals/space.md). Members exchange their `SpaceStatus` in
 * health reports, and every decision follows from the latest ones.
 *
 * The leader rejects commands that grow the state for three causes, and members then show a NOSPACE alarm. Deletes,
 * revokes and expiry always pass.
 *
 * - A *shortage*: a member has less free disk space or memory than its reserve (`LocalSpace`). While a majority has
 *   room, that member only gives up leadership and sends its clients elsewhere. Otherwise writes stop.
 * - The *quota*, a configured limit on the state's size. The first command that does not fit raises the alarm, and
 *   smaller ones are then rejected too, until enough is free (`QuotaAlarm`).
 * - A *stored alarm*, which a client has raised. Only this one is replicated, and lasts until it is disarmed.
 *
 * If the users are divided into *teams*, `Shares` also keeps each team within its *share* of the space.
 *
 * Before writes stop, `HistoryLimit` compacts old revisions.
 *
 * Invariants: S5 (growth stops before space runs out), S12 (history never stops writes).
 */

import type { ActiveTime } from '../../lessor/primary/time.ts';
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import { hasQuorum, isVoter } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { Command } from '../../store/commands/command.ts';
import { growthBytes, rewrittenBytes } from '../../store/quota.ts';
import type { Health } from '../health/health.ts';
import type { SpaceReport } from '../input.ts';
import type { NodeOptions } from '../options.ts';
import type { HealthReport, SpaceStatus } from '../peer-message.ts';
import type { Ports } from '../ports.ts';
import { type ClusterLimits, clusterLimits } from './cluster-limits.ts';
import { HistoryLimit } from './history-limit.ts';
import { LocalSpace } from './local-space.ts';
import { QuotaAlarm } from './quota-alarm.ts';
import { Shares, type TeamSize } from './shares.ts';

/** With this much of the quota left, a request of any usual size fits. */
const ampleQuotaBytes = 16 * 1024 * 1024;
/** A member with a shortage still gets entries until they have used this part of its disk reserve. */
const overshootRatio = 1 / 2;
/** A member with a new shortage gets entries for this many health intervals, so that its clients' requests can end. */
const drainIntervals = 3;
/** Election timeouts between the starts of two leadership transfers. */
const transferIntervalTimeouts = 3;

export class Space {
  readonly local = new LocalSpace();
  readonly historyLimit: HistoryLimit;
  readonly #quotaAlarm: QuotaAlarm;
  readonly #options: NodeOptions;
  readonly #raft: Raft;
  readonly #health: Pick<Health, 'peers' | 'sendReports'>;
  readonly #machine: () => StateMachine;
  /** Whether history counts as used space, because `HistoryLimit` may not compact it. */
  readonly #countsHistory: boolean;
  #limits: ClusterLimits;
  /** The voters with a shortage if no majority has room. That may be none, as when they are merely down. */
  #blockingMembers: readonly MemberId[] = [];
  #hasMajorityRoom = true;
  #ticks = 0;
  /** No leadership transfer starts before this tick. */
  #nextTransferTick = 0;

  constructor(options: NodeOptions, raft: Raft, ports: Ports, health: Health, machine: () => StateMachine) {
    this.#options = options;
    this.#raft = raft;
    this.#health = health;
    this.#machine = machine;
    this.#countsHistory = options.limitsHistory === false;
    this.#quotaAlarm = new QuotaAlarm(options.electionTicks, () => health.sendReports());
    this.historyLimit = new HistoryLimit(ports);
    this.#limits = clusterLimits(this.status, [this.status], this.local.isDiskExhausted);
  }

  get status(): SpaceStatus {
    const { shortage, capacityBytes, safeCapacityBytes, diskCapacityBytes } = this.local;
    return {
      shortage,
      capacityBytes,
      safeCapacityBytes,
      diskCapacityBytes,
      quotaBytes: this.#options.quotaBytes,
      rejectedBytes: this.#quotaAlarm.rejectedBytes,
    };
  }

  /** The size that is compared with the quota. */
  get usedBytes(): number {
    return this.#countsHistory ? this.#machine().sizeBytes : this.#machine().liveBytes;
  }

  /** Whether so little space is left that a delete could decide if the next write fits. */
  get isNearQuota(): boolean {
    return (
      this.usedBytes + ampleQuotaBytes > this.#limits.writeQuotaBytes ||
      this.#shares()?.isAmple(ampleQuotaBytes) === false
    );
  }

  /** Empty without teams. */
  get teamSizes(): readonly TeamSize[] {
    return this.#shares()?.sizes() ?? [];
  }

  /** Why commands that grow the state are rejected, apart from a stored alarm. */
  get alarmCause(): 'shortage' | 'quota' | undefined {
    if (this.#blockingMembers.length > 0) return 'shortage';
    return this.#quotaAlarm.isRaised ? 'quota' : undefined;
  }

  /** The members for which a NOSPACE alarm is shown. A full quota is the leader's alarm. */
  get alarmMembers(): readonly MemberId[] {
    const { id, leader } = this.#raft;
    return this.alarmCause === 'quota' ? [leader === NO_MEMBER ? id : leader] : this.#blockingMembers;
  }

  /** Whether this member has a shortage, and the others can serve its clients. */
  get redirectsClients(): boolean {
    return this.local.shortage !== undefined && this.#hasMajorityRoom && this.#raft.role !== 'leader';
  }

  onSpaceReport(report: SpaceReport, nowMs: ActiveTime): void {
    const { shortage } = this.local;
    this.local.onReport(report, this.#machine().sizeBytes, nowMs);
    this.#updateMajority();
    if (this.local.shortage !== shortage) this.#health.sendReports();
  }

  /** Call after `Health` has received the report. A follower adopts the leader's alarm, and keeps it if elected. */
  onHealthReport({ from, term, space }: HealthReport): void {
    if (from === this.#raft.leader && term === this.#raft.term) this.#quotaAlarm.adopt(space?.rejectedBytes ?? 0);
    this.#updateMajority();
  }

  /**
   * Ends a shortage or the quota's alarm when an operator disarms NOSPACE, without the usual margin and delay. A cause
   * that remains raises it again.
   */
  onCommandApplied(command: Command): void {
    if (command.type !== 'alarm' || command.action !== 'deactivate' || command.kind !== 'noSpace') return;
    this.local.disarm();
    this.#updateMajority();
    this.#quotaAlarm.end();
  }

  tick(nowMs: ActiveTime): void {
    this.#ticks++;
    this.local.tick(nowMs);
    this.#updateMajority();
    this.#updateLimits(nowMs);
    // Only a leader replicates. Followers keep the list too, so that none begins its term by sending a snapshot to a
    // member that has no room for it.
    this.#raft.pauseReplication([...this.#health.peers.keys()].filter((member) => this.#shouldPause(member)));
    if (this.#raft.role !== 'leader') {
      this.#quotaAlarm.tickAsFollower();
      return;
    }
    this.#quotaAlarm.tickAsLeader(this.usedBytes, this.#limits.writeQuotaBytes, nowMs);
    if (this.local.shortage !== undefined && this.#hasMajorityRoom) this.#transferLeadership();
  }

  /**
   * Returns whether the command may be proposed, and raises the quota's alarm if it does not fit. `isLatest` means that
   * all committed entries are applied. A follower leaves the decision to the leader.
   */
  admit(command: Command, isLatest: boolean): boolean {
    const newBytes = this.#raft.role === 'leader' ? growthBytes(command) : 0;
    if (newBytes === 0) return true;
    if (this.alarmCause === 'shortage') return false;
    // An unapplied entry could have disarmed a stored alarm.
    if (isLatest && this.#machine().alarms.checkCommand(command) === 'noSpace') return false;
    const bytes = newBytes + rewrittenBytes(command, this.#machine().valueBytes);
    const { usedBytes } = this;
    const { writeQuotaBytes } = this.#limits;
    const share = this.#judgeShare(command, bytes);
    // Each team has a little space for leases and locks that it gets even beyond the quota.
    if (share === 'guaranteed') return true;
    // A team that exceeds its share is rejected without an alarm, which would stop the other teams too. But if the
    // whole quota is used, they cannot write either, and the alarm is due.
    if (share === 'exceeded' && usedBytes < writeQuotaBytes) return false;
    if (usedBytes + bytes < writeQuotaBytes) return !this.#quotaAlarm.isRaised;
    this.#quotaAlarm.onExceeded(bytes, usedBytes, writeQuotaBytes);
    return false;
  }

  #judgeShare(command: Command, bytes: number): ReturnType<Shares['judge']> {
    const shares = this.#shares();
    if (shares === undefined) return 'within';
    // During the alarm only a `guaranteed` command passes, so each must be examined.
    const mustExamine = this.#quotaAlarm.isRaised || !shares.isAmple(bytes);
    return mustExamine ? shares.judge(command, bytes) : 'within';
  }

  /** Undefined without teams. */
  #shares(): Shares | undefined {
    const machine = this.#machine();
    if (machine.teamUsage.teams.size === 0) return undefined;
    return new Shares(machine, this.#limits.sharedBytes, this.#countsHistory);
  }

  #updateLimits(nowMs: ActiveTime): void {
    const { id, configuration } = this.#raft;
    const own = this.status;
    const reports = configuration.voters.map((each) =>
      each === id ? own : this.#health.peers.get(each)?.report?.space,
    );
    this.#limits = clusterLimits(own, reports, this.local.isDiskExhausted);
    if (this.#countsHistory) return;
    const { historyQuotaBytes: quotaBytes, historyCapacityBytes: capacityBytes } = this.#limits;
    this.historyLimit.setBounds({ quotaBytes, capacityBytes, isStopped: this.alarmCause === 'shortage' }, nowMs);
  }

  #updateMajority(): void {
    const { id, configuration } = this.#raft;
    const hasShortage = (member: MemberId): boolean =>
      (member === id ? this.local : this.#health.peers.get(member))?.shortage !== undefined;
    this.#hasMajorityRoom = hasQuorum(configuration, (voter) => this.#memberHasRoom(voter));
    this.#blockingMembers = this.#hasMajorityRoom ? [] : configuration.voters.filter(hasShortage);
  }

  /**
   * A member that cannot store entries for another reason has no room either. One that exchanges no reports is assumed
   * to have it.
   */
  #memberHasRoom(member: MemberId): boolean {
    if (member === this.#raft.id) return this.local.shortage === undefined;
    const peer = this.#health.peers.get(member);
    if (this.#raft.isStalled(member)) return false;
    return peer === undefined || (peer.shortage === undefined && peer.canStore);
  }

  /**
   * Whether to stop sending entries to a member with a shortage, because they would use up its reserve. A voter gets
   * them anyway if no majority has room, because deletes must still commit.
   */
  #shouldPause(member: MemberId): boolean {
    const peer = this.#health.peers.get(member);
    if (peer?.report?.space?.shortage === undefined || peer.shortageIntervals < drainIntervals) return false;
    if (!this.#hasMajorityRoom && isVoter(this.#raft.configuration, member)) return false;
    const reserveStartBytes = peer.report.space.capacityBytes;
    // Reports do not include the reserve's size, so this member's stands in for the peer's.
    return this.#machine().sizeBytes > reserveStartBytes + overshootRatio * this.local.reserveBytes;
  }

  /**
   * Hands over to the most current follower that has room. A transfer blocks all commands, so attempts are spaced out.
   */
  #transferLeadership(): void {
    if (this.#ticks < this.#nextTransferTick) return;
    const followers = this.#raft.status().followers.toSorted((a, b) => b.match - a.match);
    if (followers.some(({ member }) => this.#memberHasRoom(member) && this.#raft.transferLeader(member))) {
      this.#nextTransferTick = this.#ticks + transferIntervalTimeouts * this.#options.electionTicks;
    }
  }
}
