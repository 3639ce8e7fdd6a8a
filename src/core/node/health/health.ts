/**
 * Detects partial failures, which Raft alone tolerates without serving every client: one-way links, slow links, and
 * slow or hung disks (docs/internals/health.md). All members exchange health reports, followers too, so each can tell
 * whether a fault is its own or the leader's.
 *
 * A member sends its reports at the end of each *interval*, a fifth of an election timeout. Each report echoes the last
 * one received, which gives the round-trip time. From that, `PeerHealth` grades a peer. With the default timeout:
 *
 *     grade        what has arrived                    in the last   what it decides
 *     sending      a report                            second        whether the link is shown as `unreachable`
 *     receiving    an echo                             second        whether it is shown as a `one_way_link`
 *     reachable    an echo that took under 1 s         second        whether a follower is cut off
 *     timely       an echo that took under 333 ms      second        whether a leader is cut off
 *     responsive   the same                            400 ms        whether a peer's view of the leader is current
 *     fast         the same, the last under 100 ms     400 ms        whether being cut off ends without a delay
 *
 * Each grade implies those above it.
 *
 * The reports lead to three actions, so that clients keep their leases while a majority is healthy. A member that is
 * *cut off* fails requests, so that its clients try another. A slow or lagging leader gives up leadership. Followers
 * replace a leader that does not respond to them (`LeaderMonitor`). Safety depends on none of these.
 * Invariants: V13 (leases survive one faulty member).
 */

import type { LessorClock } from '../../lessor/primary/clock.ts';
import { type ActiveTime, addMs, TIME_ZERO } from '../../lessor/primary/time.ts';
import { type MemberId, NO_MEMBER, type Term } from '../../raft/entry.ts';
import { hasQuorum } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';
import type { NodeOptions } from '../options.ts';
import type { HealthReport, PeerMessage, Shortage, SpaceStatus } from '../peer-message.ts';
import type { Ports } from '../ports.ts';
import { DiskLatency } from './disk-latency.ts';
import { LeaderMonitor } from './leader-monitor.ts';
import { PeerHealth, reportsPerTimeout } from './peer-health.ts';
import { type Latency, SlowLeaderDetector } from './slow-leader.ts';
import { SlownessDetector, slowThresholdMs } from './slowness.ts';

/**
 * These names appear in metrics, logs and the API. `unreachable`: none of the member's reports arrive. `one_way_link`:
 * they arrive, but it does not receive ours. `hung_disk`: a write is overdue. `cut_off`: see `Health.isCutOff`.
 * `full_disk` and `low_memory`: a shortage.
 */
export const problemKinds = [
  'slow_disk',
  'hung_disk',
  'slow_link',
  'one_way_link',
  'unreachable',
  'cut_off',
  'full_disk',
  'low_memory',
] as const;
export type ProblemKind = (typeof problemKinds)[number];

/** A fault of `member`, or of the link to it, as this member observes it. */
export interface Problem {
  readonly member: MemberId;
  readonly kind: ProblemKind;
}

/** A follower applies nothing while its disk hangs. After this many election timeouts it counts as cut off. */
const hungFollowerTimeouts = 3;
/**
 * The *return delay*, in election timeouts. A member whose links work again, but slowly, stays cut off this long, so
 * that clients do not return to a link that is about to fail again.
 */
const returnDelayTimeouts = 3;
/**
 * How long a new leader may lag in applying before it hands over, in election timeouts. A successor must first apply
 * the writes in flight too, so a shorter lag is not worth a transfer.
 */
const behindTimeouts = 1 / 3;
/** The time after which a backend write counts as hung. */
const backendWriteMsMax = 60_000;

/** `hostMs` is all time since the node's start. Unlike `nowMs`, it includes stalls. */
type Clock = Pick<LessorClock, 'hostMs' | 'nowMs'>;
/** The fields of a report that other parts of the node supply. */
type ReportedState = () => { readonly appliedTerm: Term; readonly space: SpaceStatus };

export class Health {
  /** The latency of WAL writes, and of backend writes. */
  readonly wal = new DiskLatency();
  readonly backend = new DiskLatency();
  readonly slowLeader: SlowLeaderDetector;
  readonly #leaderMonitor: LeaderMonitor;
  readonly #raft: Raft;
  readonly #ports: Ports;
  readonly #clock: Clock;
  readonly #state: ReportedState;
  readonly #wallMs: NodeOptions['wallMs'];
  readonly #timeoutMs: number;
  /** How much of an interval's lateness the next one makes up for (`#beginInterval`). */
  readonly #latenessMsMax: number;
  readonly #diskSlowness: SlownessDetector;
  readonly #peers = new Map<MemberId, PeerHealth>();
  #intervalEndMs = 0;
  /** Since when this member has known, as the leader of `term`, that a follower is ahead of it in applying. */
  #behind: { term: number; sinceMs: ActiveTime } = { term: 0, sinceMs: TIME_ZERO };
  /** This member's WAL latency and its round trip to a majority, as of the last interval. Its reports carry both. */
  #latency: Latency = { diskMs: 0, linkMs: 0 };
  #cutOffSinceMs: ActiveTime | undefined;
  /** When this member stops being cut off, if its links stay slow but working. */
  #returnAtMs: ActiveTime = TIME_ZERO;

  constructor(options: NodeOptions, raft: Raft, ports: Ports, clock: Clock, state: ReportedState) {
    this.#state = state;
    this.#wallMs = options.wallMs;
    this.#raft = raft;
    this.#ports = ports;
    this.#clock = clock;
    this.#timeoutMs = options.electionTicks * options.ticksPerRaftTick * options.tickMs;
    // This is a quarter of an interval. But an interval ends only on a tick, so unless it is a whole number of ticks,
    // even an idle member can be a full tick late.
    const isWholeTicks = (options.electionTicks * options.ticksPerRaftTick) % reportsPerTimeout === 0;
    this.#latenessMsMax = Math.max(this.#timeoutMs / reportsPerTimeout / 4, isWholeTicks ? 0 : options.tickMs);
    this.#diskSlowness = new SlownessDetector(this.#timeoutMs);
    this.#leaderMonitor = new LeaderMonitor(raft);
    this.slowLeader = new SlowLeaderDetector(raft, ports, this.#timeoutMs);
  }

  get peers(): ReadonlyMap<MemberId, PeerHealth> {
    return this.#peers;
  }

  /** Whether this member cannot serve, and waiting for an election would not change that. */
  get isCutOff(): boolean {
    return this.#cutOffSinceMs !== undefined;
  }

  /** How long this member has been cut off, or 0. */
  get cutOffMs(): number {
    return this.#clock.nowMs - (this.#cutOffSinceMs ?? this.#clock.nowMs);
  }

  /**
   * Call on every tick. `isApplying` means that a long command is being applied. That does not count as a slow leader,
   * because a successor would have to apply it too.
   */
  tick(isApplying: boolean): void {
    const { hostMs } = this.#clock;
    if (hostMs < this.#intervalEndMs) return;
    this.#beginInterval(hostMs);
    this.#syncPeers();
    for (const peer of this.#peers.values()) peer.endInterval();
    const { isIdle } = this.wal;
    this.#latency = { diskMs: Math.round(this.wal.takeSample(this.#clock.nowMs)), linkMs: this.#majorityRoundTripMs() };
    this.#diskSlowness.add(this.#latency.diskMs);
    if (!isApplying) this.slowLeader.check(this.#latency, isIdle, this.#peers, this.#clock.nowMs);
    this.#leaderMonitor.check(this.#peers);
    this.#updateCutOff();
    this.sendReports();
  }

  /**
   * Silence is counted in intervals, so they must keep pace with the clock even if a busy host delivers ticks late. If
   * one of 200 ms is due at 200 and ends at 230, the next still ends at 400. But if it ends at 900, the next ends at
   * 1,050. The missed intervals are not made up for, because the peers would seem to have been silent in all of them.
   */
  #beginInterval(hostMs: number): void {
    const startMs = Math.max(this.#intervalEndMs, hostMs - this.#latenessMsMax);
    this.#intervalEndMs = startMs + this.#timeoutMs / reportsPerTimeout;
  }

  sendReports(): void {
    for (const [member, peer] of this.#peers) this.#send(member, peer, { wantsResponse: !peer.isReachable });
  }

  /** `isApplying` means that a long command is being applied. */
  receive(report: HealthReport, isApplying: boolean): void {
    const { from } = report;
    const peer = this.#peers.get(from);
    if (peer === undefined) return;
    peer.receive(report, this.#clock.hostMs, this.#latency.linkMs);
    this.#leaderMonitor.receive(report);
    this.#updateCutOff();
    if (report.wantsResponse) this.#send(from, peer, { wantsResponse: false });
    // A leader can lag only while it has entries left to apply. The report may prove that its sender has applied them.
    if (isApplying || this.#raft.hasCommitted) this.#yieldIfBehind(report);
  }

  /**
   * A new leader serves nothing until it has applied the entries of earlier terms. Elections compare only logs, so a
   * member that has returned under load can win with seconds of entries still to apply. If a follower reports that it
   * has applied an entry of this term and the leader has not, the leader therefore hands over to that follower. On
   * any other member, `transferLeader` refuses.
   */
  #yieldIfBehind({ from, appliedTerm, space }: HealthReport): void {
    const raft = this.#raft;
    // A follower that is short of space would give up leadership again.
    if (space?.shortage !== undefined) return;
    if (appliedTerm !== raft.term || this.#state().appliedTerm === raft.term || raft.leadTransferee !== NO_MEMBER) {
      return;
    }
    const { nowMs } = this.#clock;
    if (this.#behind.term !== raft.term) this.#behind = { term: raft.term, sinceMs: nowMs };
    if (nowMs - this.#behind.sinceMs < behindTimeouts * this.#timeoutMs) return;
    if (raft.transferLeader(from)) this.#ports.report({ type: 'laggingLeader' });
  }

  /**
   * Returns false for a message that must be dropped, because it is from a leader that is being replaced. Since it sees
   * every peer message, it also reacts to two signs: any message shows that its link may work again, and a pre-vote
   * shows that another follower is replacing the leader.
   */
  shouldAccept(message: PeerMessage): boolean {
    if (this.isCutOff) this.#requestReport(message.from);
    if (message.type === 'preVote') this.#leaderMonitor.onPreVote(this.#peers);
    return !this.#leaderMonitor.ignores(message);
  }

  /** Requests a report at once, so that this member serves again one round trip after its links work. */
  #requestReport(member: MemberId): void {
    const peer = this.#peers.get(member);
    if (peer === undefined || peer.isFast || peer.isReportRequested) return;
    peer.isReportRequested = true;
    this.#send(member, peer, { wantsResponse: true });
  }

  /** The Unix times of this member and of the peers that report theirs. */
  clocksMs(): ReadonlyMap<MemberId, number> {
    const clocksMs = new Map(this.#wallMs && [[this.#raft.id, this.#wallMs()]]);
    for (const [member, peer] of this.#peers) {
      const wallMs = peer.wallMsAt(this.#clock.hostMs);
      if (wallMs !== undefined) clocksMs.set(member, wallMs);
    }
    return clocksMs;
  }

  problems(): Problem[] {
    const problems: Problem[] = [];
    const add = (member: MemberId, kind: ProblemKind | undefined): void => {
      if (kind !== undefined) problems.push({ member, kind });
    };
    add(this.#raft.id, this.#diskProblem(this.#diskPendingMs(), this.#diskSlowness));
    add(this.#raft.id, this.isCutOff ? 'cut_off' : undefined);
    add(this.#raft.id, shortageProblem(this.#state().space.shortage));
    for (const [member, peer] of this.#peers) {
      if (peer.isSending) add(member, this.#diskProblem(peer.report?.diskPendingMs ?? 0, peer.disk));
      add(member, linkProblem(peer));
      add(member, shortageProblem(peer.shortage));
    }
    return problems;
  }

  /** The ages of the unfinished writes. */
  get pendingMs(): { readonly wal: number; readonly backend: number } {
    const { nowMs } = this.#clock;
    return { wal: this.wal.pendingMs(nowMs), backend: this.backend.pendingMs(nowMs) };
  }

  /** The age of the oldest write that may hang. A backend write can be large or await a repair, so it counts late. */
  #diskPendingMs(): number {
    const { wal, backend } = this.pendingMs;
    return Math.max(wal, backend > backendWriteMsMax ? backend : 0);
  }

  #diskProblem(pendingMs: number, { isSlow }: SlownessDetector): ProblemKind | undefined {
    if (pendingMs > this.#timeoutMs) return 'hung_disk';
    return isSlow ? 'slow_disk' : undefined;
  }

  #syncPeers(): void {
    const { id, leader, configuration } = this.#raft;
    // A member that lags may not have the entry that added its leader.
    const members = [leader, ...configuration.voters, ...configuration.learners].filter(
      (member) => member !== id && member !== NO_MEMBER,
    );
    for (const member of this.#peers.keys()) if (!members.includes(member)) this.#peers.delete(member);
    for (const member of members) {
      if (!this.#peers.has(member)) this.#peers.set(member, new PeerHealth(this.#timeoutMs));
    }
  }

  /** The round-trip time within which a majority of the voters responds. This member is no peer, and counts with 0. */
  #majorityRoundTripMs(): number {
    const times = this.#raft.configuration.voters.map((voter) => this.#peers.get(voter)?.roundTripMs ?? 0);
    return Math.round(times.sort((a, b) => a - b)[Math.floor(times.length / 2)] ?? 0);
  }

  // ── being cut off ──
  // This member is not among `#peers`. Below, `?? true` therefore gives it every grade when a quorum is counted.

  #updateCutOff(): void {
    const { nowMs } = this.#clock;
    if (this.#isPartitioned() || this.#hasHungDisk()) {
      this.#cutOffSinceMs ??= nowMs;
      this.#returnAtMs = addMs(nowMs, returnDelayTimeouts * this.#timeoutMs);
    } else if (nowMs >= this.#returnAtMs || this.#hasFastLinks()) this.#cutOffSinceMs = undefined;
  }

  /**
   * Whether this member may serve again without the return delay. That normally requires a fast link to the leader. The
   * links to a majority decide instead if this member knows no other leader, or if the leader is itself slow to reach a
   * majority, because clients would then find no better member.
   */
  #hasFastLinks(): boolean {
    const leader = this.#peers.get(this.#raft.leader);
    if (leader?.isFast === true) return true;
    const isLeaderFastForOthers =
      leader !== undefined && (leader.report?.linkMs ?? 0) < slowThresholdMs(this.#timeoutMs);
    if (isLeaderFastForOthers) return false;
    return hasQuorum(this.#raft.configuration, (voter) => this.#peers.get(voter)?.isFast ?? true);
  }

  /** Whether the network keeps this member from serving. */
  #isPartitioned(): boolean {
    const { id, leader, configuration } = this.#raft;
    const isReachable = (member: MemberId): boolean => this.#peers.get(member)?.isReachable ?? true;
    if (this.#peers.size === 0) return false;
    // A renewal can take a leader more round trips than a follower, so its majority must be timely, not only reachable.
    if (leader === id) return !hasQuorum(configuration, (voter) => this.#peers.get(voter)?.isTimely ?? true);
    if (leader !== NO_MEMBER && isReachable(leader)) return false;
    if (!hasQuorum(configuration, isReachable)) return true;
    // This member reaches a majority, but no leader. If the others have none either, an election will help. If a peer
    // reports a leader that this member cannot reach, there will be no election, and its clients must go elsewhere.
    return [...this.#peers.values()].some(({ isResponsive, report }) => {
      const theirLeader = report?.leader ?? NO_MEMBER;
      return isResponsive && theirLeader !== NO_MEMBER && !isReachable(theirLeader);
    });
  }

  /**
   * Whether this follower's disk hangs. That does not count if the leader's disk and links have lately taken over an
   * election timeout too, because clients would then find no better member.
   */
  #hasHungDisk(): boolean {
    const leader = this.#peers.get(this.#raft.leader);
    if (leader === undefined || leader.peakLatencyMs > this.#timeoutMs) return false;
    return this.wal.pendingMs(this.#clock.nowMs) > hungFollowerTimeouts * this.#timeoutMs;
  }

  // ── sending ──

  #send(to: MemberId, peer: PeerHealth, { wantsResponse }: { wantsResponse: boolean }): void {
    const { id, term, leader } = this.#raft;
    const { hostMs } = this.#clock;
    this.#ports.peers.send(to, {
      type: 'health',
      from: id,
      to,
      term,
      // A leader that does not respond is not reported. From that, the followers learn that they agree to replace it.
      leader: this.#peers.get(leader)?.isResponsive === false ? NO_MEMBER : leader,
      sentMs: Math.round(hostMs),
      ...peer.echo(hostMs),
      ...this.#latency,
      diskPendingMs: Math.round(this.#diskPendingMs()),
      isCoolingDown: this.slowLeader.isCoolingDown,
      wantsResponse,
      ...this.#state(),
      wallMs: this.#wallMs && Math.max(0, Math.round(this.#wallMs())),
    });
  }
}

function shortageProblem(shortage: Shortage | undefined): ProblemKind | undefined {
  if (shortage === undefined) return undefined;
  return shortage === 'disk' ? 'full_disk' : 'low_memory';
}

function linkProblem(peer: PeerHealth): ProblemKind | undefined {
  if (!peer.isSending) return 'unreachable';
  if (!peer.isReceiving) return 'one_way_link';
  return peer.link.isSlow ? 'slow_link' : undefined;
}
