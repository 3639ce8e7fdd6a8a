/** Collects the node's statistics for /metrics. */
import type { Node } from '../../node/node.ts';
import type { HealthStats } from '../../ops/metrics/health.ts';
import type { NodeStats } from '../../ops/metrics/metrics.ts';
import { type MemberId, NO_MEMBER } from '../../storage/format/entry.ts';
import { reportedQuota } from '../local-member.ts';
import type { SpaceStats } from './space-monitor.ts';
import type { TurnStats } from './turn-monitor.ts';

export class NodeMetrics {
  readonly #node: Node;
  readonly #space: () => SpaceStats;
  readonly #turnStats: TurnStats;
  /** The leader last observed, and the one last returned by `takeLeaderChange`. */
  #leader: MemberId = NO_MEMBER;
  #reportedLeader: MemberId = NO_MEMBER;
  #leaderChanges = 0;
  proposalsFailed = 0;

  constructor(node: Node, turnStats: TurnStats, space: () => SpaceStats) {
    this.#node = node;
    this.#turnStats = turnStats;
    this.#space = space;
  }

  /** Returns the leader (NO_MEMBER for none) if it has changed since the previous call, and otherwise undefined. */
  takeLeaderChange(): MemberId | undefined {
    this.#updateLeader();
    if (this.#leader === this.#reportedLeader) return undefined;
    this.#reportedLeader = this.#leader;
    return this.#leader;
  }

  read(): NodeStats {
    this.#updateLeader();
    const { raft, machine, watchHub } = this.#node;
    const status = this.#node.status();
    return {
      memberId: raft.id,
      hasLeader: raft.leader !== NO_MEMBER,
      isLeader: raft.role === 'leader',
      isLearner: raft.configuration.learners.includes(raft.id),
      leaderChanges: this.#leaderChanges,
      term: raft.term,
      firstIndex: raft.base.index + 1,
      lastIndex: raft.lastIndex,
      commitIndex: raft.commit,
      appliedIndex: machine.appliedIndex,
      proposalsPending: status.waiting,
      proposalsFailed: this.proposalsFailed,
      quotaBytes: reportedQuota(this.#node.options.quotaBytes),
      sizeBytes: machine.sizeBytes,
      revision: machine.revision,
      compactRevision: machine.compactRevision,
      keys: machine.keyCount,
      watchers: watchHub.count,
      laggingWatchers: watchHub.unsyncedCount,
      eventsSent: watchHub.delivered,
      leases: machine.lessor.count,
      leaseKeys: machine.lessor.attachedKeyCount,
      expiryBacklog: status.primary.backlog,
      stalledMs: status.stalledMs,
      frozenForMs: status.frozenForMs,
      slowTurns: this.#turnStats.slowTurns,
      lateHeartbeats: this.#turnStats.lateHeartbeats,
      needsSnapshot: status.raft.needsSnapshot,
      ...this.#space(),
    };
  }

  readHealth(): HealthStats {
    const { raft, health } = this.#node;
    return {
      members: [...raft.configuration.voters, ...raft.configuration.learners],
      problems: health.problems(),
      slowLeaderTransfers: health.slowLeader.transfers,
      pendingMs: health.pendingMs,
    };
  }

  #updateLeader(): void {
    const { leader } = this.#node.raft;
    if (leader === this.#leader) return;
    this.#leader = leader;
    if (leader !== NO_MEMBER) this.#leaderChanges++;
  }
}
