/** Collects the node's figures for /metrics. */
import type { Node } from '../node/node.ts';
import type { HealthFigures } from '../ops/health-metrics.ts';
import type { NodeFigures } from '../ops/metrics.ts';
import { type MemberId, NO_MEMBER } from '../store/entry.ts';
import type { PaceFigures } from './pace.ts';
import { shownQuota } from './served-member.ts';
import type { SpaceFigures } from './space-watch.ts';

export class NodeMetrics {
  readonly #node: Node;
  readonly #space: () => SpaceFigures;
  readonly #pace: PaceFigures;
  /** The leader at the last look, and at the last log line. */
  #leader: MemberId = NO_MEMBER;
  #toldLeader: MemberId = NO_MEMBER;
  #leaderChanges = 0;
  proposalsFailed = 0;

  constructor(node: Node, pace: PaceFigures, space: () => SpaceFigures) {
    this.#node = node;
    this.#pace = pace;
    this.#space = space;
  }

  /** Called often. Returns the leader (NO_MEMBER if there is none) if it has changed since the last returned one; else undefined. */
  noteLeader(): MemberId | undefined {
    this.#look();
    if (this.#leader === this.#toldLeader) return undefined;
    this.#toldLeader = this.#leader;
    return this.#leader;
  }

  read(): NodeFigures {
    this.#look();
    const { raft, machine, hub } = this.#node;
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
      quotaBytes: shownQuota(this.#node.options.quotaBytes),
      sizeBytes: machine.sizeBytes,
      revision: machine.revision,
      compactRevision: machine.compactRevision,
      keys: machine.keyCount,
      watchers: hub.count,
      laggingWatchers: hub.lagging,
      eventsSent: hub.delivered,
      leases: machine.lessor.count,
      leaseKeys: machine.lessor.attachedKeyCount,
      expiryBacklog: status.duties.backlog,
      stalledMs: status.stalledMs,
      frozenForMs: status.frozenForMs,
      slowTurns: this.#pace.slowTurns,
      lateHeartbeats: this.#pace.lateHeartbeats,
      needsSnapshot: status.raft.needsSnapshot,
      ...this.#space(),
    };
  }

  readHealth(): HealthFigures {
    const { raft, health } = this.#node;
    return {
      members: [...raft.configuration.voters, ...raft.configuration.learners],
      problems: health.problems(),
      slowLeaderTransfers: health.slowLeader.transfers,
      pendingMs: health.pendingMs,
    };
  }

  #look(): void {
    const { leader } = this.#node.raft;
    if (leader === this.#leader) return;
    this.#leader = leader;
    if (leader !== NO_MEMBER) this.#leaderChanges++;
  }
}
