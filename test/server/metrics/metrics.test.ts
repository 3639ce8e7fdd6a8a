import { closeSync, openSync, readdirSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { Registry } from 'prom-client';
import { expect, onTestFinished, test, vi } from 'vitest';
import { newestRelease } from '../../../scripts/compat/clients/releases.ts';
import { Scheduler } from '../../../src/platform/scheduler.ts';
import { Metrics } from '../../../src/server/metrics/metrics.ts';
import { seriesPerStepMax } from '../../../src/server/metrics/render.ts';
import { NodeMetrics } from '../../../src/server/monitoring/node-metrics.ts';

/** Registers the metrics of a follower that has seen three leaders. */
function observeNode({ registry }: Metrics) {
  const id = 0xddd6_7b31_2462_fd7bn;
  const configuration = { voters: [id], learners: [] };
  const lessor = { count: 9, attachedKeyCount: 8 };
  const node = {
    raft: { id, leader: 3n, role: 'follower', term: 5, base: { index: 0 }, lastIndex: 20, commit: 19, configuration },
    machine: { appliedIndex: 18, sizeBytes: 512, liveBytes: 256, revision: 7, compactRevision: 0, keyCount: 4, lessor },
    watchHub: { count: 6, unsyncedCount: 2, delivered: 12 },
    options: { quotaBytes: 1024 },
    space: { usedBytes: 256 },
    recovery: { waitLeft: () => ({ locksMs: 0 }) },
    health: { problems: () => [], pendingMs: { wal: 0, backend: 0 }, slowLeader: { transfers: 0 } },
    status: () => ({
      waiting: 2,
      stalledMs: 1500,
      frozenForMs: 2500,
      primary: { backlog: 11 },
      raft: { needsSnapshot: true, invalidMessages: 0 },
    }),
  };
  const member = { status: () => ({ alarms: [] }) };
  const turns = { slowTurns: 14, lateHeartbeats: 15 };
  const space = { quotaFullInMs: Number.POSITIVE_INFINITY };
  const nodeMetrics = new NodeMetrics(registry, node as never, member as never, turns as never, space as never);
  nodeMetrics.proposalsFailed = 1;
  for (const leader of [1n, 0n, 2n, 3n]) nodeMetrics.recordLeader(leader);
  return node;
}

vi.mock('node:v8', async (original) => ({
  ...(await original<object>()),
  getHeapStatistics: () => ({ used_heap_size: 12, heap_size_limit: 13 }),
}));

test('each scrape reads the current statistics without accumulating them', async () => {
  const metrics = new Metrics();
  const node = observeNode(metrics);
  const lines = async () => (await metrics.page(new Scheduler())).text.split('\n');
  for (const line of [
    'etcd_server_has_leader 1',
    'etcd_server_is_leader 0',
    'etcd_server_leader_changes_seen_total 3',
    'etcd_server_proposals_committed_total 19',
    'etcd_server_proposals_applied_total 18',
    'etcd_server_proposals_pending 2',
    'etcd_server_proposals_failed_total 1',
    'etcd_server_id{server_id="ddd67b312462fd7b"} 1',
    // etcd's own tests, which `npm run compat` runs, expect the release that they come from.
    `etcd_server_version{server_version="${newestRelease.version}"} 1`,
    'etcd_server_slow_apply_total 14',
    'etcd_server_heartbeat_send_failures_total 15',
    'etcd_server_snapshot_apply_in_progress_total 1',
    'lease_active 9',
    'lease_expiry_backlog 11',
    'lease_clock_stalled_seconds 1.5',
    'lease_expiry_frozen_seconds 2.5',
    'space_heap_used_bytes 12',
    'space_heap_limit_bytes 13',
    'space_quota_full_in_seconds +Inf',
    'raft_term 5',
    'raft_log_applied_index 18',
  ]) {
    expect(await lines()).toContain(line);
  }
  node.raft.leader = 4n;
  node.machine = { ...node.machine, appliedIndex: 19 };
  expect(await lines()).toContain('raft_log_applied_index 19');
  expect(await lines()).toContain('etcd_server_leader_changes_seen_total 4');
});

test('events update counters and histograms', async () => {
  const metrics = new Metrics();
  metrics.leaseGranted(60);
  metrics.leaseRevoked();
  metrics.leaseRenewed();
  metrics.leaseExpired(30);
  metrics.leasesCheckpointed(5);
  metrics.keepAliveMargin(500, 2_000);
  metrics.etcd.applied('sweep', { type: 'done', touched: 7 });
  metrics.etcd.applied('revoke', { type: 'done', touched: 1 });
  metrics.disk.walWritten(0.0015, 300);
  metrics.disk.backendWritten(0.02);
  const meter = metrics.rpc('etcdserverpb.KV', 'Put', 'unary');
  meter.started('3.7');
  meter.started('3.7');
  meter.started();
  meter.started('"} 7\n');
  meter.received(40);
  meter.sent(2);
  meter.handled('NotFound', performance.now() - 20);
  metrics.peers.roundTrip(0xabcn, 0.3);
  metrics.peers.observe(0xdefn, () => [
    { member: 0xabcn, outgoing: { up: true, sentBytes: 70, droppedMessages: 3 }, incoming: { receivedBytes: 80 } },
  ]);
  const lines = (await metrics.page(new Scheduler())).text.split('\n');
  for (const line of [
    'etcd_debugging_lease_granted_total 1',
    'etcd_debugging_lease_ttl_total_bucket{le="32"} 0',
    'etcd_debugging_lease_ttl_total_bucket{le="64"} 1',
    'etcd_debugging_server_lease_expired_total 1',
    'lease_expiry_lag_seconds_bucket{le="0.05"} 1',
    'lease_checkpoint_total 5',
    'etcd_debugging_mvcc_db_compaction_keys_total 7',
    'lease_keepalive_margin_ratio_bucket{le="0.3"} 1',
    'lease_keepalive_margin_seconds_sum 0.5',
    'etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"} 0',
    'etcd_disk_wal_fsync_duration_seconds_bucket{le="0.002"} 1',
    'etcd_disk_backend_commit_duration_seconds_count 1',
    'etcd_disk_wal_write_bytes_total 300',
    'etcd_server_client_requests_total{client_api_version="3.7",type="unary"} 2',
    'etcd_server_client_requests_total{client_api_version="unknown",type="unary"} 2',
    'etcd_server_request_duration_seconds_count{success="false",type="Put"} 1',
    'etcd_network_active_peers{Local="def",Remote="abc"} 1',
    'etcd_network_known_peers{Local="def",Remote="def"} 1',
    'grpc_server_started_total{grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 4',
    'grpc_server_handled_total{grpc_code="NotFound",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1',
    'grpc_server_handled_total{grpc_code="OK",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 0',
    'grpc_server_handling_seconds_count{grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1',
    'grpc_server_handling_seconds_bucket{grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary",le="0.01"} 0',
    'etcd_network_client_grpc_received_bytes_total 40',
    'etcd_network_client_grpc_sent_bytes_total 2',
    'etcd_network_peer_sent_bytes_total{To="abc"} 70',
    'etcd_network_peer_received_bytes_total{From="abc"} 80',
    'etcd_network_peer_sent_failures_total{To="abc"} 3',
    'etcd_network_peer_round_trip_time_seconds_bucket{To="abc",le="0.0004"} 1',
  ]) {
    expect(lines).toContain(line);
  }
});

test('series per address are limited, and certificate expiry is exported', async () => {
  const metrics = new Metrics();
  for (let i = 0; i < 150; i++) metrics.access.countAnonymous(`10.0.0.${i}`);
  metrics.access.observeCertificates(() => [['cert-file', 1_500]]);
  const lines = (await metrics.page(new Scheduler())).text.split('\n');
  expect(lines.filter((line) => line.startsWith('auth_calls_without_user_total'))).toHaveLength(101);
  expect(lines).toContain('auth_calls_without_user_total{address="others"} 50');
  expect(lines).toContain('tls_certificate_end_timestamp_seconds{flag="cert-file"} 1.5');
});

test('every metric that etcd’s alerts and dashboards use exists from the start', {
  tags: ['linux'],
}, async () => {
  const metrics = new Metrics({ processMetrics: true });
  observeNode(metrics);
  metrics.peers.observe(0xdefn, () => [
    { member: 1n, outgoing: { up: true, sentBytes: 0, droppedMessages: 0 }, incoming: { receivedBytes: 0 } },
  ]);
  metrics.rpc('etcdserverpb.Lease', 'LeaseKeepAlive', 'bidi_stream');
  const { text } = await metrics.page(new Scheduler());
  const named = new Set(text.split('\n').flatMap((line) => /^# TYPE (\S+)/.exec(line)?.[1] ?? []));
  for (const name of [
    'etcd_server_has_leader',
    'etcd_server_is_leader',
    'etcd_server_id',
    'etcd_server_version',
    'etcd_cluster_version',
    'etcd_server_leader_changes_seen_total',
    'etcd_server_proposals_committed_total',
    'etcd_server_proposals_applied_total',
    'etcd_server_proposals_pending',
    'etcd_server_proposals_failed_total',
    'etcd_server_quota_backend_bytes',
    'etcd_mvcc_db_total_size_in_bytes',
    'etcd_mvcc_db_total_size_in_use_in_bytes',
    'etcd_debugging_mvcc_db_total_size_in_bytes',
    'etcd_debugging_mvcc_keys_total',
    'etcd_debugging_mvcc_watcher_total',
    'etcd_disk_wal_fsync_duration_seconds',
    'etcd_disk_backend_commit_duration_seconds',
    'etcd_network_client_grpc_received_bytes_total',
    'etcd_network_client_grpc_sent_bytes_total',
    'etcd_network_peer_sent_bytes_total',
    'etcd_network_peer_received_bytes_total',
    'etcd_network_peer_sent_failures_total',
    'etcd_network_peer_round_trip_time_seconds',
    'grpc_server_started_total',
    'grpc_server_handled_total',
    'grpc_server_msg_received_total',
    'grpc_server_msg_sent_total',
    'grpc_server_handling_seconds',
    'process_resident_memory_bytes',
    'process_cpu_seconds_total',
    'process_open_fds',
    'process_max_fds',
    'process_start_time_seconds',
  ]) {
    expect(named, name).toContain(name);
  }
});

test('a long page is rendered in steps, and matches prom-client’s output', async () => {
  const metrics = new Metrics();
  observeNode(metrics);
  for (let n = 0; n < 70; n++) metrics.rpc('etcdserverpb.KV', `Method${n}`, 'unary').handled('OK', 0);
  const write = vi.spyOn(Registry.prototype, 'getSingleMetricAsString');
  const seriesByTurn: number[] = [];
  let isRendered = false;
  const count = (): void => {
    seriesByTurn.push(write.mock.settledResults.flatMap(({ value }) => String(value).match(/^\w/gm) ?? []).length);
    write.mockClear();
    if (!isRendered) setImmediate(count);
  };
  setImmediate(count);
  // Each step uses up the budget.
  let nowMs = 0;
  const { text } = await metrics.page(new Scheduler(() => (nowMs += 10)));
  isRendered = true;
  write.mockRestore();
  expect(seriesByTurn.length).toBeGreaterThan(2_000 / seriesPerStepMax);
  expect(Math.max(...seriesByTurn)).toBeGreaterThanOrEqual(seriesPerStepMax);
  expect(Math.max(...seriesByTurn)).toBeLessThan(2 * seriesPerStepMax);
  expect(text).toBe(await metrics.registry.metrics());
});

test.for(['process_open_fds', 'os_fd_used'])('%s counts the open files', async (name, { skip }) => {
  skip(process.platform !== 'linux', 'needs Linux');
  const { registry } = new Metrics({ processMetrics: true });
  const files = Array.from({ length: 50 }, () => openSync('/dev/null', 'r'));
  const listed = readdirSync('/proc/self/fd').length - 1;
  const text = await registry.getSingleMetricAsString(name);
  for (const file of files) closeSync(file);
  expect(text.split('\n').at(-1)).toBe(`${name} ${listed}`);
});

test('the event loop lag excludes the sampling interval of 50 ms', async () => {
  const metrics = new Metrics({ processMetrics: true });
  const minLag = async () =>
    Number(/^nodejs_eventloop_lag_min_seconds (\S+)/m.exec((await metrics.page(new Scheduler())).text)?.[1]);
  await expect.poll(minLag, { interval: 200, timeout: 10_000 }).toBeLessThan(0.025);
});

test('the first of two concurrent scrapes reports an event loop stall', async () => {
  const metrics = new Metrics({ processMetrics: true });
  // The lag is sampled every 50 ms. It needs an earlier sample, and can miss that much of a stall.
  for (let samples = 0; samples < 3; samples++) await pause(55);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 350);
  await pause(15);
  let nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 10));
  onTestFinished(() => clock.mockRestore());
  const [first] = await Promise.all([
    metrics.page(new Scheduler()),
    new Promise(setImmediate).then(() => metrics.page(new Scheduler())),
  ]);
  expect(Number(/^nodejs_eventloop_lag_max_seconds (\S+)/m.exec(first.text)?.[1])).toBeGreaterThan(0.25);
});

test('the round trips of a removed peer are forgotten, and those of other peers stay', async () => {
  const metrics = new Metrics();
  for (const member of [0xabcn, 0xdefn]) metrics.peers.roundTrip(member, 0.3);
  metrics.peers.forget(0xabcn);
  const { text } = await metrics.page(new Scheduler());
  expect(text).not.toContain('"abc"');
  expect(text).toContain('etcd_network_peer_round_trip_time_seconds_count{To="def"} 1');
  expect([...metrics.peers.lastRoundTrips.keys()]).toEqual([0xdefn]);
});
