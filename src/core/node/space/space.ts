/**
 * Decides what a lack of space means for the cluster (docs/internals/space.md). Members exchange their `SpaceStatus` in
 * health reports, and every decision follows from the latest ones. Nothing is replicated, so nothing outlasts its
 * cause.
 *
 * The leader rejects commands that grow the state for two causes, and members then show a NOSPACE alarm. Deletes,
 * revokes and expiry always pass.
 *
 * - A *shortage*: a member has less free disk space or memory than its reserve (`LocalSpace`). While a majority has
 *   room, that member only gives up leadership and sends its clients elsewhere. Otherwise writes stop.
 * - The *quota*, a configured limit on the state's size. The first command that does not fit raises the alarm, and
 *   smaller ones are then rejected too, until enough is free.
 *
 * For example, with a quota of 1,000 MB:
 *
 *     used     event                  result
 *     400 MB   a command of 700 MB    rejected without an alarm, since less than half is used (`alarmRatioMin`)
 *     990 MB   a command of 20 MB     rejected, and the alarm is raised
 *     990 MB   a command of 1 MB      rejected, because of the alarm
 *     940 MB   deletes                the alarm stays: the 20 MB would fit, but not with 50 MB to spare
 *     920 MB   more deletes           the alarm ends a few seconds later
 *
 * If the users are divided into *teams*, `Shares` also keeps each team within its *share* of the space.
 *
 * Before writes stop, `HistoryLimit` compacts old revisions. `#historyBounds` gives it the sizes to stay below.
 *
 * Invariants: S5 (growth stops before space runs out), S12 (history never stops writes).
 */

import { shortageEndMs } from '../../../base/limits.ts';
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
import { type HistoryBounds, HistoryLimit } from './history-limit.ts';
import { LocalSpace } from './local-space.ts';
import { Shares, type TeamSize } from './shares.ts';

/** While less than this part of the quota is used, no alarm is raised. One huge command must not stop all others. */
const alarmRatioMin = 0.5;
/** With this much of the quota left, a request of any usual size fits. */
const ampleQuotaBytes = 16 * 1024 * 1024;
/** The alarm ends when the rejected command would fit with this part of the quota to spare, the *margin*. */
const clearMarginRatio = 0.05;
/**
 * The rejected command may never be sent again. So if none has failed to fit for this many election timeouts, only the
 * margin must be free. In the header's example, 940 MB then ends the alarm too.
 */
const rejectionTimeouts = 60;
/** A member with a shortage still gets entries until they have used this part of its disk reserve. */
const overshootRatio = 1 / 2;
/** A member with a new shortage gets entries for this many health intervals, so that its clients' requests can end. */
const drainIntervals = 3;
/** Election timeouts between the starts of two leadership transfers. */
const transferIntervalTimeouts = 3;

export class Space {
  readonly local = new LocalSpace();
  readonly historyLimit: HistoryLimit;
  readonly #options: NodeOptions;
  readonly #raft: Raft;
  readonly #health: Pick<Health, 'peers' | 'sendReports'>;
  readonly #machine: () => StateMachine;
  /** Each member has its own `options.quotaBytes`. Commands are checked against the largest that a majority allows. */
  #quotaBytes: number;
  /** A member's *capacity* is the state size at which its shortage begins. This is the largest that a majority has. */
  #capacityBytes = Number.POSITIVE_INFINITY;
  /** While the quota's alarm is raised, the size of the command that did not fit. Otherwise 0. */
  #rejectedBytes = 0;
  /** The voters with a shortage if no majority has room, and otherwise none. */
  #blockingMembers: readonly MemberId[] = [];
  #hasMajorityRoom = true;
  /** The number of Raft ticks so far. */
  #ticks = 0;
  /** The tick of the last command that did not fit. */
  #rejectionTick = 0;
  /** Since when this leader has had enough free quota to end the alarm. */
  #freedSinceMs: ActiveTime | undefined;
  /** No leadership transfer starts before this tick. */
  #nextTransferTick = 0;

  constructor(options: NodeOptions, raft: Raft, ports: Ports, health: Health, machine: () => StateMachine) {
    this.#options = options;
    this.#raft = raft;
    this.#health = health;
    this.#machine = machine;
    this.#quotaBytes = options.quotaBytes;
    this.historyLimit = new HistoryLimit(ports);
  }

  get status(): SpaceStatus {
    const { shortage, capacityBytes, safeCapacityBytes, diskCapacityBytes } = this.local;
    return {
      shortage,
      capacityBytes,
      safeCapacityBytes,
      diskCapacityBytes,
      quotaBytes: this.#options.quotaBytes,
      rejectedBytes: this.#rejectedBytes,
    };
  }

  /** The size that is compared with the quota. History counts only if `HistoryLimit` may not compact it. */
  get usedBytes(): number {
    return this.#options.limitsHistory === false ? this.#machine().sizeBytes : this.#machine().liveBytes;
  }

  /**
   * Whether a delete could decide if the next write fits. The node then keeps followers from committing first, so that
   * the leader knows of every delete whose client has a response.
   */
  get isNearQuota(): boolean {
    return this.usedBytes + ampleQuotaBytes > this.#quotaBytes || this.#shares()?.isAmple(ampleQuotaBytes) === false;
  }

  #isQuotaAlarmRaised(): boolean {
    return this.#rejectedBytes > 0;
  }

  /** Empty without teams. */
  get teamSizes(): readonly TeamSize[] {
    return this.#shares()?.sizes() ?? [];
  }

  /** Why commands that grow the state are rejected, apart from an operator's alarm. */
  get alarmCause(): 'shortage' | 'quota' | undefined {
    if (this.#blockingMembers.length > 0) return 'shortage';
    return this.#isQuotaAlarmRaised() ? 'quota' : undefined;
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
    if (from === this.#raft.leader && term === this.#raft.term) this.#rejectedBytes = space?.rejectedBytes ?? 0;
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
    this.#setRejectedBytes(0);
  }

  tick(nowMs: ActiveTime): void {
    this.#ticks++;
    // A follower does not see the leader's rejections. If it is elected, it assumes that one has just happened.
    if (this.#raft.role !== 'leader') this.#rejectionTick = this.#ticks;
    this.local.tick(nowMs);
    this.#updateMajority();
    this.#quotaBytes = majorityValue(this.#ofVoters('quotaBytes'));
    this.#capacityBytes = majorityValue(this.#ofVoters('capacityBytes', Infinity));
    if (this.#options.limitsHistory !== false) this.historyLimit.setBounds(this.#historyBounds(), nowMs);
    // Only a leader replicates. Followers keep the list too, so that none begins its term by sending a snapshot to a
    // member that has no room for it.
    this.#raft.pauseReplication([...this.#health.peers.keys()].filter((member) => this.#shouldPause(member)));
    this.#clearQuotaAlarm(nowMs);
    if (this.#raft.role !== 'leader') return;
    if (this.local.shortage !== undefined && this.#hasMajorityRoom) this.#transferLeadership();
  }

  /**
   * Returns whether there is space for the command, and raises the quota's alarm if that is full. A follower leaves the
   * decision to the leader.
   *
   * A client can also raise NOSPACE, which is stored in the state. That alarm counts only if `isLatest`, meaning that
   * all committed entries are applied, because one of them could have disarmed it.
   */
  hasRoomFor(command: Command, isLatest: boolean): boolean {
    const newBytes = this.#raft.role === 'leader' ? growthBytes(command) : 0;
    if (newBytes === 0) return true;
    const machine = this.#machine();
    if (this.alarmCause === 'shortage' || (isLatest && machine.alarms.checkCommand(command) === 'noSpace')) {
      return false;
    }
    const bytes = newBytes + rewrittenBytes(command, machine.valueBytes);
    const share = this.#judgeShare(command, bytes);
    // Each team has a little space for leases and locks that it gets even beyond the quota.
    if (share === 'guaranteed') return true;
    // A team that exceeds its share is rejected without an alarm, which would stop the other teams too. But if the
    // whole quota is used, they cannot write either, and the alarm is due.
    if (share === 'exceeded' && this.usedBytes < this.#quotaBytes) return false;
    const fits = this.usedBytes + bytes < this.#quotaBytes;
    if (!fits) this.#onQuotaExceeded(bytes);
    return fits && !this.#isQuotaAlarmRaised();
  }

  #onQuotaExceeded(bytes: number): void {
    this.#rejectionTick = this.#ticks;
    if (!this.#isQuotaAlarmRaised() && this.usedBytes >= alarmRatioMin * this.#quotaBytes) {
      this.#setRejectedBytes(bytes);
    }
  }

  #judgeShare(command: Command, bytes: number): ReturnType<Shares['judge']> {
    const shares = this.#shares();
    if (shares === undefined) return 'within';
    // This shortcut saves examining the command if every team has room for it. During the alarm that is necessary all
    // the same, because only a `guaranteed` command passes.
    if (!this.#isQuotaAlarmRaised() && shares.isAmple(bytes)) return 'within';
    return shares.judge(command, bytes);
  }

  /** Undefined without teams. */
  #shares(): Shares | undefined {
    const machine = this.#machine();
    if (machine.teamUsage.teams.size === 0) return undefined;
    return new Shares(machine, Math.min(this.#quotaBytes, this.#capacityBytes), this.#options.limitsHistory === false);
  }

  /**
   * Raises the quota's alarm, or ends it with 0. The reports leave before the client's response, so that a client that
   * then lists the alarms on another member finds the change.
   */
  #setRejectedBytes(bytes: number): void {
    this.#rejectedBytes = bytes;
    this.#health.sendReports();
  }

  /**
   * Ends the quota's alarm a few seconds after enough has been freed. Scripts for etcd compact and then disarm the
   * alarm, and without the delay they would find none.
   */
  #clearQuotaAlarm(nowMs: ActiveTime): void {
    const isFreed = this.#raft.role === 'leader' && this.#isQuotaAlarmRaised() && this.#isQuotaFreed();
    this.#freedSinceMs = isFreed ? (this.#freedSinceMs ?? nowMs) : undefined;
    if (nowMs - (this.#freedSinceMs ?? nowMs) >= shortageEndMs) this.#setRejectedBytes(0);
  }

  /** Whether the use is at least the margin below the level at which the alarm would be raised again. */
  #isQuotaFreed(): boolean {
    const isRecent = this.#ticks - this.#rejectionTick < rejectionTimeouts * this.#options.electionTicks;
    // In the header's example, the 20 MB stop fitting at 0.98 of the quota, so the alarm ends below 0.93.
    const rejectionRatio = 1 - this.#rejectedBytes / this.#quotaBytes;
    const alarmRatio = isRecent ? Math.max(alarmRatioMin, rejectionRatio) : 1;
    return this.usedBytes < (alarmRatio - clearMarginRatio) * this.#quotaBytes;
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
   * History must fit every voter's quota and disk, but only a majority's free space, which other programs can take. A
   * compaction cannot be undone, so a voter that has not reported its free space is assumed to have enough.
   *
   * Installing a snapshot needs a second copy of the state, so only half of the disk space counts. For a state of 1 GB
   * on a disk of 21 GB, of which 8 GB are free and 1 GB is the reserve:
   *
   *     capacity        8 GB     1 + 8 - 1, where the shortage would begin
   *     safe capacity   4 GB     half of that
   *     disk capacity   10 GB    about (21 - 1) / 2, the safe capacity if no other program used the disk
   */
  #historyBounds(): HistoryBounds {
    const safeCapacities = this.#ofVoters('safeCapacityBytes', Infinity);
    // Only the leader's bounds lead to a compaction. If another program has filled its disk completely, that would lose
    // history without freeing anything, so free space then sets no bound.
    const majorityBytes = this.local.isDiskExhausted ? Infinity : majorityValue(safeCapacities);
    return {
      quotaBytes: Math.min(...this.#ofVoters('quotaBytes')),
      capacityBytes: Math.min(majorityBytes, ...this.#ofVoters('diskCapacityBytes')),
      isStopped: this.alarmCause === 'shortage',
    };
  }

  /**
   * Returns a field of each voter's last report, even if that voter is down. A voter that has never reported has the
   * value `assumed`, or else this member's.
   */
  #ofVoters(field: Exclude<keyof SpaceStatus, 'shortage' | 'rejectedBytes'>, assumed?: number): number[] {
    const { id, configuration } = this.#raft;
    const own = this.status[field];
    return configuration.voters.map((voter) =>
      voter === id ? own : (this.#health.peers.get(voter)?.report?.space?.[field] ?? assumed ?? own),
    );
  }

  /**
   * Whether to stop sending entries to a member with a shortage, because they would use up its reserve. A voter gets
   * them anyway if no majority has room, because deletes must still commit.
   */
  #shouldPause(member: MemberId): boolean {
    const peer = this.#health.peers.get(member);
    if (peer?.report?.space?.shortage === undefined || peer.shortageIntervals < drainIntervals) return false;
    if (!this.#hasMajorityRoom && isVoter(this.#raft.configuration, member)) return false;
    // Reports do not include the reserve, so this member's stands in for the peer's.
    return this.#machine().sizeBytes > peer.report.space.capacityBytes + overshootRatio * this.local.reserveBytes;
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

/** The highest value that a majority has or exceeds. */
function majorityValue(values: readonly number[]): number {
  return values.toSorted((a, b) => b - a)[Math.floor(values.length / 2)] ?? Number.POSITIVE_INFINITY;
}
