/**
 * The metrics that etcd's alerts, dashboards and tools use exist on real members, have etcd's types and labels, and
 * change under load.
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { toInt64 } from '../../../src/server/api/wire/int64.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { bytes } from '../../server/api/wire-client.ts';
import { RealEtcd } from '../../support/real-etcd.ts';
import { type GrpcConnection, openConnection, TestClient } from '../support/helpers.ts';

type Type = 'counter' | 'gauge' | 'histogram';
const rpc = ['grpc_method', 'grpc_service', 'grpc_type'];

/** Name, type, labels (without `le`), and whether the value must be non-zero under load. */
const etcdMetrics: readonly (readonly [string, Type, readonly string[], boolean])[] = [
  ['etcd_server_has_leader', 'gauge', [], true],
  ['etcd_server_is_leader', 'gauge', [], true],
  ['etcd_server_is_learner', 'gauge', [], false],
  ['etcd_server_id', 'gauge', ['server_id'], true],
  ['etcd_server_version', 'gauge', ['server_version'], true],
  ['etcd_cluster_version', 'gauge', ['cluster_version'], true],
  ['etcd_server_leader_changes_seen_total', 'counter', [], true],
  ['etcd_server_proposals_committed_total', 'gauge', [], true],
  ['etcd_server_proposals_applied_total', 'gauge', [], true],
  ['etcd_server_proposals_pending', 'gauge', [], false],
  ['etcd_server_proposals_failed_total', 'counter', [], false],
  ['etcd_server_quota_backend_bytes', 'gauge', [], true],
  ['etcd_server_client_requests_total', 'counter', ['client_api_version', 'type'], true],
  ['etcd_server_request_duration_seconds', 'histogram', ['success', 'type'], true],
  ['etcd_server_range_duration_seconds', 'histogram', ['success'], true],
  ['etcd_server_read_indexes_failed_total', 'counter', [], false],
  ['etcd_server_slow_read_indexes_total', 'counter', [], false],
  ['etcd_mvcc_hash_duration_seconds', 'histogram', [], false],
  ['etcd_mvcc_hash_rev_duration_seconds', 'histogram', [], false],
  ['etcd_disk_backend_snapshot_duration_seconds', 'histogram', [], false],
  ['etcd_server_slow_apply_total', 'counter', [], false],
  ['etcd_server_heartbeat_send_failures_total', 'counter', [], false],
  ['etcd_server_snapshot_apply_in_progress_total', 'gauge', [], false],
  ['etcd_network_active_peers', 'gauge', ['Local', 'Remote'], true],
  ['etcd_network_known_peers', 'gauge', ['Local', 'Remote'], true],
  ['etcd_disk_wal_write_bytes_total', 'gauge', [], true],
  ['etcd_disk_wal_write_duration_seconds', 'histogram', [], true],
  ['etcd_disk_backend_defrag_duration_seconds', 'histogram', [], false],
  ['etcd_disk_defrag_inflight', 'gauge', [], false],
  ['os_fd_used', 'gauge', [], true],
  ['os_fd_limit', 'gauge', [], true],
  ['etcd_server_health_success', 'counter', [], true],
  ['etcd_server_health_failures', 'counter', [], false],
  ['etcd_disk_wal_fsync_duration_seconds', 'histogram', [], true],
  ['etcd_disk_backend_commit_duration_seconds', 'histogram', [], true],
  ['etcd_mvcc_db_total_size_in_bytes', 'gauge', [], true],
  ['etcd_mvcc_db_total_size_in_use_in_bytes', 'gauge', [], true],
  ['etcd_debugging_mvcc_db_total_size_in_bytes', 'gauge', [], true],
  ['etcd_debugging_mvcc_keys_total', 'gauge', [], true],
  ['etcd_debugging_mvcc_current_revision', 'gauge', [], true],
  ['etcd_debugging_mvcc_compact_revision', 'gauge', [], true],
  ['etcd_debugging_mvcc_db_compaction_keys_total', 'counter', [], true],
  ['etcd_debugging_mvcc_watcher_total', 'gauge', [], true],
  ['etcd_debugging_mvcc_watch_stream_total', 'gauge', [], true],
  ['etcd_debugging_mvcc_slow_watcher_total', 'gauge', [], false],
  ['etcd_debugging_mvcc_events_total', 'counter', [], true],
  ['etcd_debugging_mvcc_put_total', 'counter', [], true],
  ['etcd_debugging_mvcc_delete_total', 'counter', [], true],
  ['etcd_debugging_mvcc_range_total', 'counter', [], true],
  ['etcd_debugging_mvcc_txn_total', 'counter', [], true],
  ['etcd_mvcc_put_total', 'counter', [], true],
  ['etcd_mvcc_delete_total', 'counter', [], true],
  ['etcd_mvcc_range_total', 'counter', [], true],
  ['etcd_mvcc_txn_total', 'counter', [], true],
  ['etcd_debugging_lease_granted_total', 'counter', [], true],
  ['etcd_debugging_lease_revoked_total', 'counter', [], true],
  ['etcd_debugging_lease_renewed_total', 'counter', [], true],
  ['etcd_debugging_lease_ttl_total', 'histogram', [], true],
  ['etcd_debugging_server_lease_expired_total', 'counter', [], true],
  ['etcd_network_client_grpc_received_bytes_total', 'counter', [], true],
  ['etcd_network_client_grpc_sent_bytes_total', 'counter', [], true],
  ['etcd_network_peer_sent_bytes_total', 'counter', ['To'], true],
  ['etcd_network_peer_received_bytes_total', 'counter', ['From'], true],
  ['etcd_network_peer_sent_failures_total', 'counter', ['To'], false],
  ['etcd_network_peer_round_trip_time_seconds', 'histogram', ['To'], true],
  ['grpc_server_started_total', 'counter', rpc, true],
  ['grpc_server_handled_total', 'counter', ['grpc_code', ...rpc], true],
  ['grpc_server_msg_received_total', 'counter', rpc, true],
  ['grpc_server_msg_sent_total', 'counter', rpc, true],
  ['grpc_server_handling_seconds', 'histogram', rpc, true],
  ['process_resident_memory_bytes', 'gauge', [], true],
  ['process_virtual_memory_bytes', 'gauge', [], true],
  ['process_cpu_seconds_total', 'counter', [], true],
  ['process_start_time_seconds', 'gauge', [], true],
  ['process_open_fds', 'gauge', [], true],
  ['process_max_fds', 'gauge', [], true],
];

const ownMetrics: readonly (readonly [string, Type, readonly string[], boolean])[] = [
  ['lease_active', 'gauge', [], true],
  ['lease_keys_attached', 'gauge', [], true],
  ['lease_expiry_lag_seconds', 'histogram', [], true],
  ['lease_expiry_backlog', 'gauge', [], false],
  ['lease_keepalive_margin_seconds', 'histogram', [], true],
  ['lease_keepalive_margin_ratio', 'histogram', [], true],
  ['lease_checkpoint_total', 'counter', [], false],
  ['lease_clock_stalled_seconds', 'gauge', [], false],
  ['lease_expiry_frozen_seconds', 'gauge', [], false],
  ['space_heap_used_bytes', 'gauge', [], false],
  ['space_heap_limit_bytes', 'gauge', [], false],
  ['space_quota_full_in_seconds', 'gauge', [], false],
  ['raft_term', 'gauge', [], true],
  ['raft_log_applied_index', 'gauge', [], true],
  ['nodejs_eventloop_lag_p99_seconds', 'gauge', [], true],
];

interface Family {
  readonly type: string;
  readonly labels: ReadonlySet<string>;
  /** The sum of all series, or the number of observations for a histogram. */
  readonly sum: number;
}

/** Parses a metrics page into families by name. */
function parse(page: string): ReadonlyMap<string, Family> {
  const families = new Map<string, { type: string; labels: Set<string>; sum: number }>();
  for (const line of page.split('\n')) {
    const [, declared, type] = /^# TYPE (\S+) (\S+)/.exec(line) ?? [];
    if (declared !== undefined) families.set(declared, { type: type ?? '', labels: new Set(), sum: 0 });
    const [, sample = '', labels = '', value] = /^(\w+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? [];
    const family = families.get(sample) ?? families.get(sample.replace(/_(bucket|sum|count)$/, ''));
    if (family === undefined) continue;
    for (const [, label = ''] of labels.matchAll(/(\w+)="/g)) if (label !== 'le') family.labels.add(label);
    if (family.type !== 'histogram' || sample.endsWith('_count')) family.sum += Number(value);
  }
  return families;
}

const scrape = async (endpoint: string): Promise<ReadonlyMap<string, Family>> =>
  parse(await (await fetch(`http://${endpoint}/metrics`)).text());

let cluster: ProcessCluster;
let connection: GrpcConnection;
beforeAll(async () => {
  cluster = await ProcessCluster.start({ proxied: false });
  await cluster.ready(60_000);
});
afterAll(async () => {
  connection?.close();
  await cluster.stop();
});

test('all metrics exist and change under load', { timeout: 120_000 }, async () => {
  const leader = await cluster.leader();
  connection = openConnection(leader.endpoint);
  const client = new TestClient(connection.client);
  const watch = connection.client.watch();
  watch.send({ createRequest: { key: bytes('m/'), rangeEnd: bytes('m0') } });
  await watch.next();
  const lease = await retry(() => client.grant(60));
  await client.grant(1);
  await client.put('m/leased', 'x', lease);
  await client.put('m/gone');
  await client.delete('m/gone');
  await client.count('m/', 'm0');
  await client.revoke(await client.grant(60));
  const success = [{ requestPut: { key: bytes('m/1') } }, { requestPut: { key: bytes('m/2') } }];
  const { header } = await connection.client.call('/etcdserverpb.KV/Txn', wire.TxnRequest, wire.TxnResponse, {
    success,
  });
  const compaction = { revision: header?.revision ?? 0, physical: true };
  await connection.client.call('/etcdserverpb.KV/Compact', wire.CompactionRequest, wire.CompactionResponse, compaction);
  const renewals = connection.client.keepAlive();
  renewals.send({ ID: toInt64(lease) });
  await renewals.next();
  await fetch(`http://${leader.endpoint}/health`);
  // Wait for a backend write, a lease expiry and a peer ping.
  const stillZero = (families: ReadonlyMap<string, Family>): string[] =>
    [...etcdMetrics, ...ownMetrics].flatMap(([name, , , isNonZero]) =>
      isNonZero && !((families.get(name)?.sum ?? 0) > 0) ? [name] : [],
    );
  const endMs = performance.now() + 60_000;
  let families = await scrape(leader.endpoint);
  while (stillZero(families).length > 0 && performance.now() < endMs) {
    await pause(200);
    families = await scrape(leader.endpoint);
  }
  expect(stillZero(families)).toEqual([]);
  for (const [name, type, labels] of [...etcdMetrics, ...ownMetrics]) {
    const family = families.get(name);
    expect([name, family?.type, [...(family?.labels ?? [])].sort()]).toEqual([name, type, [...labels].sort()]);
  }
  const follower = cluster.members.find((member) => member !== leader);
  if (follower === undefined) throw new Error('three members');
  const followerMetrics = await scrape(follower.endpoint);
  expect(followerMetrics.get('etcd_server_is_leader')?.sum).toBe(0);
  expect(followerMetrics.get('etcd_mvcc_put_total')?.sum).toBe(families.get('etcd_mvcc_put_total')?.sum);
  renewals.raw.cancel();
  watch.raw.cancel();
});

test('the alerts and the dashboard in cluster/monitoring use only existing metrics', async () => {
  const texts = ['alerts.yaml', 'dashboard.json'].map((name) =>
    readFileSync(new URL(`../../../cluster/monitoring/${name}`, import.meta.url), 'utf8'),
  );
  const names = new Set(texts.flatMap((text) => text.match(/\w+(?=\{job=)/g) ?? []));
  expect(names.size).toBeGreaterThan(20);
  const families = await scrape(cluster.endpoints[0] ?? '');
  // Prometheus generates `up`.
  expect([...names].filter((name) => name !== 'up' && !families.has(name.replace(/_bucket$/, '')))).toEqual([]);
});

test('types and labels are those of a real etcd', { tags: ['etcd'] }, async () => {
  const etcd = await RealEtcd.start();
  try {
    const theirs = await scrape(etcd.address);
    let compared = 0;
    for (const [name, type, labels] of etcdMetrics) {
      const family = theirs.get(name);
      if (family === undefined) continue;
      compared++;
      expect([name, family.type], name).toEqual([name, type]);
      if (family.labels.size > 0) expect([name, ...[...family.labels].sort()]).toEqual([name, ...[...labels].sort()]);
    }
    // A single member has no peer metrics, and etcd 3.4 has no RPC latencies by default.
    expect(compared).toBeGreaterThan(45);
  } finally {
    etcd.stop();
  }
});
