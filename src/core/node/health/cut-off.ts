/**
 * Decides whether this member is *cut off*: it cannot serve, and waiting for an election would not change that. The
 * state begins with a partition or a hung disk. Once neither is left, it ends at once if the links are fast, and
 * otherwise after the return delay.
 * Invariants: V13 (leases survive one faulty member).
 */
import { type ActiveTime, addMs, TIME_ZERO } from '../../lessor/primary/time.ts';
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import { hasQuorum } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';
import type { DiskLatency } from './disk-latency.ts';
import type { PeerHealth } from './peer-health.ts';
import { slowThresholdMs } from './slowness.ts';

/** A follower applies nothing while its disk hangs. After this many election timeouts it counts as cut off. */
const hungFollowerTimeouts = 3;
/**
 * The *return delay*, in election timeouts. A member whose links work again, but slowly, stays cut off this long, so
 * that clients do not return to a link that is about to fail again.
 */
const returnDelayTimeouts = 3;

type Grade = 'isReachable' | 'wasTimelyLately' | 'isFastNow';

export class CutOffDetector {
  readonly #raft: Raft;
  readonly #peers: ReadonlyMap<MemberId, PeerHealth>;
  readonly #wal: DiskLatency;
  readonly #timeoutMs: number;
  #sinceMs: ActiveTime | undefined;
  /** The end of the return delay. */
  #returnAtMs: ActiveTime = TIME_ZERO;

  constructor(raft: Raft, peers: ReadonlyMap<MemberId, PeerHealth>, wal: DiskLatency, electionTimeoutMs: number) {
    this.#raft = raft;
    this.#peers = peers;
    this.#wal = wal;
    this.#timeoutMs = electionTimeoutMs;
  }

  /** Since when this member is cut off, if it is. */
  get sinceMs(): ActiveTime | undefined {
    return this.#sinceMs;
  }

  update(nowMs: ActiveTime): void {
    if (this.#isPartitioned() || this.#hasHungDisk(nowMs)) {
      this.#sinceMs ??= nowMs;
      this.#returnAtMs = addMs(nowMs, returnDelayTimeouts * this.#timeoutMs);
    } else if (nowMs >= this.#returnAtMs || this.#hasFastLinks()) {
      this.#sinceMs = undefined;
    }
  }

  /** Whether the network keeps this member from serving. */
  #isPartitioned(): boolean {
    const { id, leader } = this.#raft;
    if (this.#peers.size === 0) return false;
    // A renewal can take a leader more round trips than a follower, so its majority must be timely, not only reachable.
    if (leader === id) return !this.#hasQuorumOf('wasTimelyLately');
    if (leader !== NO_MEMBER && this.#has(leader, 'isReachable')) return false;
    if (!this.#hasQuorumOf('isReachable')) return true;
    // This member reaches a majority, but no leader. If the others have none either, an election will help. If a peer
    // reports a leader that this member cannot reach, there will be no election, and its clients must go elsewhere.
    return [...this.#peers.values()].some(({ isTimelyNow, report }) => {
      const theirLeader = report?.leader ?? NO_MEMBER;
      return isTimelyNow && theirLeader !== NO_MEMBER && !this.#has(theirLeader, 'isReachable');
    });
  }

  /**
   * Whether this follower's disk hangs. That does not count if the leader's disk and links have lately taken over an
   * election timeout too, because clients would then find no better member.
   */
  #hasHungDisk(nowMs: ActiveTime): boolean {
    const leader = this.#peers.get(this.#raft.leader);
    if (leader === undefined || leader.peakLatencyMs > this.#timeoutMs) return false;
    return this.#wal.pendingMs(nowMs) > hungFollowerTimeouts * this.#timeoutMs;
  }

  /**
   * The link to the leader normally decides. The links to a majority do if this member knows no other leader, or if the
   * leader is itself slow to reach a majority, because clients would then find no better member.
   */
  #hasFastLinks(): boolean {
    const leader = this.#peers.get(this.#raft.leader);
    if (leader?.isFastNow === true) return true;
    const isLeaderFastForOthers =
      leader !== undefined && (leader.report?.linkMs ?? 0) < slowThresholdMs(this.#timeoutMs);
    return !isLeaderFastForOthers && this.#hasQuorumOf('isFastNow');
  }

  #hasQuorumOf(grade: Grade): boolean {
    return hasQuorum(this.#raft.configuration, (voter) => this.#has(voter, grade));
  }

  /** This member is not among its peers, and has every grade. */
  #has(member: MemberId, grade: Grade): boolean {
    return this.#peers.get(member)?.[grade] ?? true;
  }
}
