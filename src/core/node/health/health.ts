/**
 * Detects partial failures, which Raft alone tolerates without serving every client: one-way links, slow links, and
 * slow or hung disks (docs/internals/health.md). All members exchange health reports, followers too, so each can tell
 * whether a fault is its own or the leader's.
 *
 * A member sends its reports at the end of each *interval*, a fifth of an election timeout. Each report echoes the last
 * one received, which gives the round-trip time. From that, `PeerHealth` judges the link.
 *
 * The reports lead to three actions, so that clients keep their leases while a majority is healthy. Safety depends on
 * none of them.
 *
 * - A member that is *cut off* fails requests, so that its clients try another (`CutOffDetector`).
 * - A leader gives up leadership if it is slow (`SlowLeaderDetector`) or lags (`LaggingLeaderDetector`).
 * - Followers replace a leader that does not respond to them (`LeaderMonitor`).
 *
 * Invariants: V13 (leases survive one faulty member).
 */

import type { LessorClock } from '../../lessor/primary/clock.ts';
import { type MemberId, NO_MEMBER, type Term } from '../../raft/entry.ts';
import type { Raft } from '../../raft/raft.ts';
import type { NodeOptions } from '../options.ts';
import type { HealthReport, PeerMessage, Shortage, SpaceStatus } from '../peer-message.ts';
import type { Ports } from '../ports.ts';
import { CutOffDetector } from './cut-off.ts';
import { DiskLatency } from './disk-latency.ts';
import { IntervalTimer } from './interval-timer.ts';
import { LaggingLeaderDetector } from './lagging-leader.ts';
import { LeaderMonitor } from './leader-monitor.ts';
import { PeerHealth } from './peer-health.ts';
import { type Latency, SlowLeaderDetector } from './slow-leader.ts';
import { SlownessDetector } from './slowness.ts';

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

/** The time after which a backend write counts as hung. */
const backendWriteMsMax = 60_000;

/** `hostMs` includes stalls, which delay reports too. `nowMs` does not, so a stall does not look like a hung disk. */
type Clock = Pick<LessorClock, 'hostMs' | 'nowMs'>;
/** The fields of a report that other parts of the node supply. */
type ReportedState = () => { readonly appliedTerm: Term; readonly space: SpaceStatus };

export class Health {
  /** The latency of WAL writes, and of backend writes. */
  readonly wal = new DiskLatency();
  readonly backend = new DiskLatency();
  readonly slowLeader: SlowLeaderDetector;
  readonly #laggingLeader: LaggingLeaderDetector;
  readonly #cutOff: CutOffDetector;
  readonly #leaderMonitor: LeaderMonitor;
  readonly #raft: Raft;
  readonly #ports: Ports;
  readonly #clock: Clock;
  readonly #state: ReportedState;
  readonly #wallMs: NodeOptions['wallMs'];
  readonly #timeoutMs: number;
  readonly #interval: IntervalTimer;
  readonly #diskSlowness: SlownessDetector;
  readonly #peers = new Map<MemberId, PeerHealth>();
  /** This member's WAL latency and its round trip to a majority, as of the last interval. Its reports carry both. */
  #latency: Latency = { diskMs: 0, linkMs: 0 };

  constructor(options: NodeOptions, raft: Raft, ports: Ports, clock: Clock, state: ReportedState) {
    this.#state = state;
    this.#wallMs = options.wallMs;
    this.#raft = raft;
    this.#ports = ports;
    this.#clock = clock;
    this.#timeoutMs = options.electionTicks * options.ticksPerRaftTick * options.tickMs;
    this.#interval = new IntervalTimer(options.electionTicks * options.ticksPerRaftTick, options.tickMs);
    this.#cutOff = new CutOffDetector(raft, this.#peers, this.wal, this.#timeoutMs);
    this.#laggingLeader = new LaggingLeaderDetector(raft, ports, this.#timeoutMs);
    this.#diskSlowness = new SlownessDetector(this.#timeoutMs);
    this.#leaderMonitor = new LeaderMonitor(raft);
    this.slowLeader = new SlowLeaderDetector(raft, ports, this.#timeoutMs);
  }

  get peers(): ReadonlyMap<MemberId, PeerHealth> {
    return this.#peers;
  }

  /** Whether this member cannot serve, and waiting for an election would not change that. */
  get isCutOff(): boolean {
    return this.#cutOff.sinceMs !== undefined;
  }

  /** How long this member has been cut off, or 0. */
  get cutOffMs(): number {
    return this.#clock.nowMs - (this.#cutOff.sinceMs ?? this.#clock.nowMs);
  }

  /**
   * Call on every tick. `isApplying` means that a long command is being applied. That does not count as a slow leader,
   * because a successor would have to apply it too.
   */
  tick(isApplying: boolean): void {
    const { hostMs } = this.#clock;
    if (hostMs < this.#interval.endMs) return;
    this.#interval.beginNext(hostMs);
    this.#syncPeers();
    for (const peer of this.#peers.values()) peer.endInterval();
    const { isIdle } = this.wal; // `takeSample` resets it.
    this.#latency = { diskMs: Math.round(this.wal.takeSample(this.#clock.nowMs)), linkMs: this.#majorityRoundTripMs() };
    this.#diskSlowness.add(this.#latency.diskMs);
    if (!isApplying) this.slowLeader.check(this.#latency, isIdle, this.#peers, this.#clock.nowMs);
    this.#leaderMonitor.check(this.#peers);
    this.#cutOff.update(this.#clock.nowMs);
    this.sendReports();
  }

  /** An unreachable peer is asked to respond at once, so that a restored link is noticed after one round trip. */
  sendReports(): void {
    for (const [member, peer] of this.#peers) this.#send(member, peer, { wantsResponse: !peer.isReachable });
  }

  receive(report: HealthReport, isApplying: boolean): void {
    const { from } = report;
    const peer = this.#peers.get(from);
    if (peer === undefined) return;
    peer.receive(report, this.#clock.hostMs, this.#latency.linkMs);
    this.#leaderMonitor.receive(report);
    this.#cutOff.update(this.#clock.nowMs);
    if (report.wantsResponse) this.#send(from, peer, { wantsResponse: false });
    const hasEntriesToApply = isApplying || this.#raft.hasCommitted;
    if (this.#raft.role === 'leader' && hasEntriesToApply) {
      this.#laggingLeader.check(report, this.#state().appliedTerm, this.#clock.nowMs);
    }
  }

  /** Any message shows that its link may work again. A pre-vote shows that a follower wants to replace the leader. */
  onMessage({ type, from }: PeerMessage): void {
    if (this.isCutOff) this.#requestReport(from);
    if (type === 'preVote') this.#leaderMonitor.onPreVote(this.#peers);
  }

  /** Whether the message must be dropped. Call it after `onMessage`. */
  isFromLeaderBeingReplaced(message: PeerMessage): boolean {
    return this.#leaderMonitor.ignores(message);
  }

  /** Requests a report at once, so that this member serves again one round trip after its links work. */
  #requestReport(member: MemberId): void {
    const peer = this.#peers.get(member);
    if (peer === undefined || peer.isFastNow || peer.isReportRequested) return;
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
      if (peer.reportsArrive) add(member, this.#diskProblem(peer.report?.diskPendingMs ?? 0, peer.disk));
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

  #send(to: MemberId, peer: PeerHealth, { wantsResponse }: { wantsResponse: boolean }): void {
    const { id, term, leader } = this.#raft;
    const { hostMs } = this.#clock;
    this.#ports.peers.send(to, {
      type: 'health',
      from: id,
      to,
      term,
      // A leader that does not respond is not reported. From that, the followers learn that they agree to replace it.
      leader: this.#peers.get(leader)?.isTimelyNow === false ? NO_MEMBER : leader,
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
  if (!peer.reportsArrive) return 'unreachable';
  if (!peer.echoesArrive) return 'one_way_link';
  return peer.link.isSlow ? 'slow_link' : undefined;
}
