/**
 * The member's metrics registry. It uses etcd's names where they exist, so that etcd's dashboards and alerts work. Components report events
 * to counters and histograms; gauges read the member's state at each scrape.
 */
import { Counter, Gauge, Registry } from 'prom-client';
import type { SlowRequestLog } from '../log/slow-requests.ts';
import { etcdClusterVersion, etcdVersion } from '../version.ts';
import { AccessMetrics } from './access.ts';
import { lagBuckets, powersOfTwo, ratioBuckets } from './buckets.ts';
import { ClientMetrics } from './clients.ts';
import { type CounterSeries, createCounter, createHistogram, type HistogramSeries } from './collectors.ts';
import { DiskMetrics } from './disk.ts';
import { EtcdCounters } from './etcd-counters.ts';
import { HealthMetrics } from './health.ts';
import { PeerMetrics } from './peers.ts';
import { observeProcess } from './process.ts';
import { renderMetrics } from './render.ts';
import { type RpcMeter, RpcMetrics } from './rpc.ts';

/** The member's state at a scrape. */
export interface NodeStats {
  readonly memberId: bigint;
  readonly hasLeader: boolean;
  readonly isLeader: boolean;
  readonly isLearner: boolean;
  readonly leaderChanges: number;
  readonly term: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly proposalsPending: number;
  readonly proposalsFailed: number;
  readonly quotaBytes: number;
  readonly sizeBytes: number;
  readonly revision: number;
  readonly compactRevision: number;
  readonly keys: number;
  readonly watchers: number;
  /** Watchers with unsent events. */
  readonly laggingWatchers: number;
  readonly eventsSent: number;
  readonly leases: number;
  readonly leaseKeys: number;
  /** Leases due but not yet removed; 0 unless this member is the primary lessor. */
  readonly expiryBacklog: number;
  /** Total time that this process was suspended. */
  readonly stalledMs: number;
  /** How long lease expiry has been suspended by `leasectl lease freeze`; 0 if it is not. */
  readonly frozenForMs: number;
  /** Counts of Raft loop iterations (turns) longer than --warning-apply-duration, and of heartbeats sent late as the leader. */
  readonly slowTurns: number;
  readonly lateHeartbeats: number;
  /** True while this member needs a snapshot to catch up. */
  readonly needsSnapshot: boolean;
  /** V8's current heap use, and its limit. */
  readonly heapUsedBytes: number;
  readonly heapLimitBytes: number;
  /** At the recent growth rate; infinite while nothing grows. */
  readonly quotaFullInMs: number;
}

/** Totals since the process started. */
export interface LeaseTotals {
  readonly upMs: number;
  readonly renewals: number;
  readonly expiries: number;
  /** Sum of the delays between deadline and expiry. */
  readonly expiryLagMs: number;
}

const pastTotalsMax = 60;

export class Metrics {
  readonly registry = new Registry();
  readonly etcd = new EtcdCounters(this.registry);
  readonly disk = new DiskMetrics(this.registry);
  readonly peers = new PeerMetrics(this.registry);
  readonly health = new HealthMetrics(this.registry);
  readonly clients = new ClientMetrics(this.registry);
  readonly access = new AccessMetrics(this.registry);
  /** Oldest first. */
  readonly pastTotals: LeaseTotals[] = [];
  readonly #rpc: RpcMetrics;
  readonly #granted = this.#counter('etcd_debugging_lease_granted_total', 'Leases granted by this member.');
  readonly #revoked = this.#counter('etcd_debugging_lease_revoked_total', 'Leases revoked by clients of this member.');
  readonly #renewed = this.#counter('etcd_debugging_lease_renewed_total', 'Lease renewals served by this member.');
  readonly #expired = this.#counter('etcd_debugging_server_lease_expired_total', 'Leases expired.');
  readonly #checkpoints = this.#counter('lease_checkpoint_total', 'Remaining TTLs written to the log.');
  readonly #connectionsRefused = this.#counter(
    'client_connections_refused_total',
    'Client connections rejected at a connection limit.',
  );
  readonly #ttl = this.#histogram(
    'etcd_debugging_lease_ttl_total',
    'TTLs of granted leases, in seconds.',
    powersOfTwo(1, 24),
  );
  readonly #lag = this.#histogram(
    'lease_expiry_lag_seconds',
    'Delay between the deadline of a lease and its expiry.',
    lagBuckets,
  );
  readonly #margin = this.#histogram(
    'lease_keepalive_margin_seconds',
    'Remaining time of a lease when a renewal arrived.',
    powersOfTwo(0.125, 16),
  );
  readonly #marginRatio = this.#histogram(
    'lease_keepalive_margin_ratio',
    'Remaining time of a lease when a renewal arrived, as a fraction of its TTL.',
    ratioBuckets,
  );

  /** `processMetrics` adds memory, CPU and event loop lag. Enable it for only one instance per process. */
  constructor(options: { readonly processMetrics?: boolean; readonly slowRequestLog?: SlowRequestLog } = {}) {
    this.#rpc = new RpcMetrics(this.registry, this.etcd, options.slowRequestLog);
    this.#constant('etcd_server_version', 'The etcd version that this member reports.', {
      server_version: etcdVersion,
    });
    const clusterVersion = etcdClusterVersion.split('.').slice(0, 2).join('.');
    this.#constant('etcd_cluster_version', 'The etcd cluster version that this member reports.', {
      cluster_version: clusterVersion,
    });
    if (options.processMetrics === true) observeProcess(this.registry);
  }

  /** The counters of a method, with all series starting at zero. */
  rpc(service: string, method: string, type: string): RpcMeter {
    return this.#rpc.meter(service, method, type);
  }

  leaseGranted(ttlSeconds: number): void {
    this.#granted.add(1);
    this.#ttl.observe(ttlSeconds);
  }

  leaseRevoked(): void {
    this.#revoked.add(1);
  }

  leaseRenewed(count = 1): void {
    this.#renewed.add(count);
  }

  /** Records a renewal that reached the primary lessor with `remainingMs` of the lease's `grantedMs` left. */
  keepAliveMargin(remainingMs: number, grantedMs: number): void {
    this.#margin.observe(remainingMs / 1000);
    this.#marginRatio.observe(remainingMs / grantedMs);
  }

  /** Records an expiry that was applied `lagMs` after the lease's deadline. */
  leaseExpired(lagMs: number): void {
    this.#expired.add(1);
    this.#lag.observe(lagMs / 1000);
  }

  /** Returns the totals shown in status reports. */
  leaseTotals(): LeaseTotals {
    const [upMs, expiryLagMs] = [performance.now(), this.#lag.sum * 1000].map(Math.round) as [number, number];
    return { upMs, renewals: this.#renewed.count, expiries: this.#lag.count, expiryLagMs };
  }

  /** Called every few seconds, so that status reports can show recent history. */
  sampleTotals(): void {
    if (this.pastTotals.push(this.leaseTotals()) > pastTotalsMax) this.pastTotals.shift();
  }

  leasesCheckpointed(count: number): void {
    this.#checkpoints.add(count);
  }

  connectionRefused(): void {
    this.#connectionsRefused.add(1);
  }

  /** Registers the function that reads the node's state at each scrape. Call once. */
  observeNode(readStats: () => NodeStats): void {
    const gauge = (name: string, help: string, read: (stats: NodeStats) => number | boolean): void => {
      new Gauge({
        name,
        help,
        registers: [this.registry],
        collect() {
          this.set(Number(read(readStats())));
        },
      });
    };
    const counter = (name: string, help: string, read: (stats: NodeStats) => number): void => {
      new Counter({
        name,
        help,
        registers: [this.registry],
        collect() {
          this.reset();
          this.inc(read(readStats()));
        },
      });
    };
    this.#constant('etcd_server_id', 'ID of this member.', { server_id: readStats().memberId.toString(16) });
    gauge('etcd_server_has_leader', '1 if this member knows a leader.', (stats) => stats.hasLeader);
    gauge('etcd_server_is_leader', '1 if this member is the leader.', (stats) => stats.isLeader);
    gauge('etcd_server_is_learner', '1 if this member is a learner.', (stats) => stats.isLearner);
    counter('etcd_server_leader_changes_seen_total', 'Leader changes seen.', (stats) => stats.leaderChanges);
    gauge('etcd_server_proposals_committed_total', 'Raft commit index.', (stats) => stats.commitIndex);
    gauge('etcd_server_proposals_applied_total', 'Raft applied index.', (stats) => stats.appliedIndex);
    gauge('etcd_server_proposals_pending', 'Requests waiting for a result.', (stats) => stats.proposalsPending);
    counter('etcd_server_proposals_failed_total', 'Requests that got no result.', (stats) => stats.proposalsFailed);
    counter(
      'etcd_server_slow_apply_total',
      'Apply iterations longer than --warning-apply-duration.',
      (stats) => stats.slowTurns,
    );
    const late = 'Times that this member sent heartbeats late as the leader.';
    counter('etcd_server_heartbeat_send_failures_total', late, (stats) => stats.lateHeartbeats);
    const snapshot = '1 while this member needs a snapshot from another member.';
    gauge('etcd_server_snapshot_apply_in_progress_total', snapshot, (stats) => stats.needsSnapshot);
    gauge('etcd_server_quota_backend_bytes', 'Storage quota.', (stats) => stats.quotaBytes);
    gauge('etcd_mvcc_db_total_size_in_bytes', 'Data size, as counted against the quota.', (stats) => stats.sizeBytes);
    gauge(
      'etcd_mvcc_db_total_size_in_use_in_bytes',
      'Data size, as counted against the quota.',
      (stats) => stats.sizeBytes,
    );
    // Name before 3.4, which the dashboard in etcd's own guide still uses.
    gauge(
      'etcd_debugging_mvcc_db_total_size_in_bytes',
      'Data size, as counted against the quota.',
      (stats) => stats.sizeBytes,
    );
    gauge('etcd_debugging_mvcc_keys_total', 'Number of keys.', (stats) => stats.keys);
    gauge('etcd_debugging_mvcc_watcher_total', 'Number of watchers.', (stats) => stats.watchers);
    gauge('etcd_debugging_mvcc_slow_watcher_total', 'Watchers with unsent events.', (stats) => stats.laggingWatchers);
    counter('etcd_debugging_mvcc_events_total', 'Events sent to watchers.', (stats) => stats.eventsSent);
    gauge('etcd_debugging_mvcc_current_revision', 'Current revision.', (stats) => stats.revision);
    gauge('etcd_debugging_mvcc_compact_revision', 'Revision of the last compaction.', (stats) => stats.compactRevision);
    gauge('etcd_debugging_mvcc_pending_events_total', 'Watchers with unsent events.', (stats) => stats.laggingWatchers);
    gauge('lease_active', 'Number of active leases.', (stats) => stats.leases);
    gauge('lease_keys_attached', 'Keys attached to leases.', (stats) => stats.leaseKeys);
    gauge(
      'lease_expiry_backlog',
      'Leases past their deadline that the leader has not yet removed.',
      (stats) => stats.expiryBacklog,
    );
    gauge('lease_clock_stalled_seconds', 'Total time that this process was paused.', (stats) => stats.stalledMs / 1000);
    gauge(
      'lease_expiry_frozen_seconds',
      'Time since the current lease freeze began; 0 without a freeze.',
      (stats) => stats.frozenForMs / 1000,
    );
    gauge('space_heap_used_bytes', 'JavaScript heap in use.', (stats) => stats.heapUsedBytes);
    gauge('space_heap_limit_bytes', 'JavaScript heap limit.', (stats) => stats.heapLimitBytes);
    const forecast = 'Time until the quota is full at the recent growth rate; +Inf without growth.';
    gauge('space_quota_full_in_seconds', forecast, (stats) => stats.quotaFullInMs / 1000);
    gauge('raft_term', 'Current Raft term.', (stats) => stats.term);
    gauge('raft_log_first_index', 'First index in the Raft log.', (stats) => stats.firstIndex);
    gauge('raft_log_last_index', 'Last index in the Raft log.', (stats) => stats.lastIndex);
    gauge('raft_log_commit_index', 'Raft commit index.', (stats) => stats.commitIndex);
    gauge('raft_log_applied_index', 'Raft applied index.', (stats) => stats.appliedIndex);
  }

  /** Renders the body of /metrics, with its content type. */
  async page(): Promise<{ readonly type: string; readonly text: string }> {
    return { type: this.registry.contentType, text: await renderMetrics(this.registry) };
  }

  #counter(name: string, help: string): CounterSeries {
    return createCounter(this.registry, name, help);
  }

  #histogram(name: string, help: string, buckets: readonly number[]): HistogramSeries {
    return createHistogram(this.registry, name, help, buckets);
  }

  #constant(name: string, help: string, labels: Readonly<Record<string, string>>): void {
    const gauge = new Gauge({ name, help, labelNames: Object.keys(labels), registers: [this.registry] });
    gauge.set({ ...labels }, 1);
  }
}
