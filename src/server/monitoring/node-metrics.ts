/** The metrics read from the node at each scrape: Raft, the store, leases, space, and disk and link health. */
import { getHeapStatistics } from 'node:v8';
import { problemKinds } from '../../core/node/health/health.ts';
import type { Node } from '../../core/node/node.ts';
import { type MemberId, NO_MEMBER } from '../../core/raft/entry.ts';
import { type LocalMember, reportedQuota } from '../local-member.ts';
import type { MetricRegistry } from '../metrics/collectors.ts';
import type { SpaceMonitor } from './space-monitor.ts';
import type { TurnMonitor } from './turn-monitor.ts';

const alarmTypes = { noSpace: 'NOSPACE', corrupt: 'CORRUPT' } as const;

export class NodeMetrics {
  /** The member increments this for each proposal that ends without an outcome. */
  proposalsFailed = 0;
  #leader: MemberId = NO_MEMBER;
  #leaderChanges = 0;

  constructor(registry: MetricRegistry, node: Node, member: LocalMember, turns: TurnMonitor, space: SpaceMonitor) {
    this.#observeRaft(registry, node, turns);
    observeState(registry, node);
    observeSpace(registry, node, space);
    observeHealth(registry, node, member);
  }

  /** Call periodically, to notice the changes between scrapes. Returns the total number of changes. */
  recordLeader(leader: MemberId): number {
    if (leader !== this.#leader && leader !== NO_MEMBER) this.#leaderChanges++;
    this.#leader = leader;
    return this.#leaderChanges;
  }

  #observeRaft(registry: MetricRegistry, node: Node, turns: TurnMonitor): void {
    const gauge = registry.observeGauge.bind(registry);
    const counter = registry.observeCounter.bind(registry);
    const { raft } = node;
    registry.info('etcd_server_id', 'ID of this member.', { server_id: raft.id.toString(16) });
    gauge('etcd_server_has_leader', '1 if this member knows a leader.', () => raft.leader !== NO_MEMBER);
    gauge('etcd_server_is_leader', '1 if this member is the leader.', () => raft.role === 'leader');
    const isLearner = (): boolean => raft.configuration.learners.includes(raft.id);
    gauge('etcd_server_is_learner', '1 if this member is a learner.', isLearner);
    const leaderChanges = (): number => this.recordLeader(raft.leader);
    counter('etcd_server_leader_changes_seen_total', 'Leader changes seen.', leaderChanges);
    gauge('etcd_server_proposals_committed_total', 'Raft commit index.', () => raft.commit);
    gauge('etcd_server_proposals_applied_total', 'Raft applied index.', () => node.machine.appliedIndex);
    gauge('etcd_server_proposals_pending', 'Requests waiting for a result.', () => node.status().waiting);
    counter('etcd_server_proposals_failed_total', 'Requests that got no result.', () => this.proposalsFailed);
    const slow = 'Apply iterations longer than --warning-apply-duration.';
    counter('etcd_server_slow_apply_total', slow, () => turns.slowTurns);
    const late = 'Times that this member sent heartbeats late as the leader.';
    counter('etcd_server_heartbeat_send_failures_total', late, () => turns.lateHeartbeats);
    const snapshot = '1 while this member needs a snapshot from another member.';
    gauge('etcd_server_snapshot_apply_in_progress_total', snapshot, () => node.status().raft.needsSnapshot);
    const diverged = "1 if this member has stopped serving because its history conflicts with the leader's.";
    gauge('leasehold_history_diverged', diverged, () => raft.isHalted);
    const invalid = 'Messages from peers that were dropped because they are malformed or contradict the log.';
    counter('leasehold_peer_invalid_messages_total', invalid, () => node.status().raft.invalidMessages);
    gauge('raft_term', 'Current Raft term.', () => raft.term);
    gauge('raft_log_first_index', 'First index in the Raft log.', () => raft.base.index + 1);
    gauge('raft_log_last_index', 'Last index in the Raft log.', () => raft.lastIndex);
    gauge('raft_log_commit_index', 'Raft commit index.', () => raft.commit);
    gauge('raft_log_applied_index', 'Raft applied index.', () => node.machine.appliedIndex);
  }
}

/** Installing a snapshot replaces `node.machine`, so it must be looked up at each scrape. */
function observeState(registry: MetricRegistry, node: Node): void {
  const gauge = registry.observeGauge.bind(registry);
  const { watchHub } = node;
  gauge('etcd_debugging_mvcc_keys_total', 'Number of keys.', () => node.machine.keyCount);
  gauge('etcd_debugging_mvcc_watcher_total', 'Number of watchers.', () => watchHub.count);
  gauge('etcd_debugging_mvcc_slow_watcher_total', 'Watchers with unsent events.', () => watchHub.unsyncedCount);
  registry.observeCounter('etcd_debugging_mvcc_events_total', 'Events sent to watchers.', () => watchHub.delivered);
  gauge('etcd_debugging_mvcc_current_revision', 'Current revision.', () => node.machine.revision);
  gauge('etcd_debugging_mvcc_compact_revision', 'Revision of the last compaction.', () => node.machine.compactRevision);
  gauge('etcd_debugging_mvcc_pending_events_total', 'Watchers with unsent events.', () => watchHub.unsyncedCount);
  gauge('lease_active', 'Number of active leases.', () => node.machine.lessor.count);
  gauge('lease_keys_attached', 'Keys attached to leases.', () => node.machine.lessor.attachedKeyCount);
  const backlog = 'Leases past their deadline that the leader has not yet removed.';
  gauge('lease_expiry_backlog', backlog, () => node.status().primary.backlog);
  const stalled = 'Total time that this process was paused.';
  gauge('lease_clock_stalled_seconds', stalled, () => node.status().stalledMs / 1000);
  const frozen = 'Time since the current lease freeze began; 0 without a freeze.';
  gauge('lease_expiry_frozen_seconds', frozen, () => node.status().frozenForMs / 1000);
  const recovery = 'Time for which locks still wait after a recovery; 0 if they do not.';
  gauge('leasehold_recovery_wait_seconds', recovery, () => node.recovery.waitLeft(node.machine).locksMs / 1000);
}

function observeSpace(registry: MetricRegistry, node: Node, space: SpaceMonitor): void {
  const gauge = registry.observeGauge.bind(registry);
  gauge('etcd_server_quota_backend_bytes', 'Storage quota.', () => reportedQuota(node.options.quotaBytes));
  const size = 'Data size, as counted against the quota.';
  gauge('etcd_mvcc_db_total_size_in_bytes', size, () => node.machine.sizeBytes);
  gauge('etcd_mvcc_db_total_size_in_use_in_bytes', size, () => node.machine.sizeBytes);
  // The name before etcd 3.4, which the dashboard in etcd's own guide still uses.
  gauge('etcd_debugging_mvcc_db_total_size_in_bytes', size, () => node.machine.sizeBytes);
  gauge('leasehold_live_data_bytes', 'Data size without history.', () => node.machine.liveBytes);
  const used =
    'The size that stops writes at the quota: live data, plus history if --auto-compaction-when-full is off.';
  gauge('leasehold_quota_used_bytes', used, () => node.space.usedBytes);
  gauge('space_heap_used_bytes', 'JavaScript heap in use.', () => getHeapStatistics().used_heap_size);
  gauge('space_heap_limit_bytes', 'JavaScript heap limit.', () => getHeapStatistics().heap_size_limit);
  const forecast = 'Time until the quota is full at the recent growth rate; +Inf without growth.';
  gauge('space_quota_full_in_seconds', forecast, () => space.quotaFullInMs / 1000);
}

function observeHealth(registry: MetricRegistry, { raft, health }: Node, self: LocalMember): void {
  const alarms = '1 while a NOSPACE or CORRUPT alarm of the member server_id is active.';
  // This member's series always exist. Those of other members exist while their alarm is active.
  registry.observeGaugeVec('etcd_debugging_server_alarms', alarms, ['server_id', 'alarm_type'], (gauge) => {
    for (const type of Object.values(alarmTypes)) gauge.labels(raft.id.toString(16), type).set(0);
    for (const { member, kind } of self.status().alarms) gauge.labels(member.toString(16), alarmTypes[kind]).set(1);
  });
  const problems = `1 while this member observes a problem of the given member, or of the link to it: ${problemKinds.join(', ')}.`;
  registry.observeGaugeVec('leasehold_member_problem', problems, ['member', 'problem'], (gauge) => {
    for (const member of [...raft.configuration.voters, ...raft.configuration.learners]) {
      for (const kind of problemKinds) gauge.labels(member.toString(16), kind).set(0);
    }
    for (const { member, kind } of health.problems()) gauge.labels(member.toString(16), kind).set(1);
  });
  const pending =
    'Age of the unfinished write to the WAL or the backend, or 0. The latency histograms count only finished writes.';
  registry.observeGaugeVec('leasehold_disk_write_pending_seconds', pending, ['file'], (gauge) => {
    for (const [file, ms] of Object.entries(health.pendingMs)) gauge.set({ file }, ms / 1_000);
  });
  const transfers = 'Times that this member began to give up leadership because it was much slower than the others.';
  registry.observeCounter('leasehold_slow_leader_transfers_total', transfers, () => health.slowLeader.transfers);
}
