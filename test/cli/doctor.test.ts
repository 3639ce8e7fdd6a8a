/** `leasectl doctor`: what it says of a sound member, of one that is down, and of each thing that can be wrong. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Examined, findings } from '../../src/cli/doctor/checks.ts';
import { MetricsText } from '../../src/cli/doctor/metrics-text.ts';
import { startOurs } from '../real-clients/targets.ts';
import type { Target } from '../support/etcd-cluster.ts';
import { tool } from './run-tool.ts';

const nowSeconds = 1_000_000_000;
const day = 86_400;

const sound = `# TYPE etcd_disk_wal_fsync_duration_seconds histogram
etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"} 100
etcd_disk_wal_fsync_duration_seconds_bucket{le="0.064"} 100
etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"} 100
nodejs_eventloop_lag_p99_seconds 0.011
etcd_network_peer_round_trip_time_seconds_bucket{To="a",le="0.0128"} 50
etcd_network_peer_round_trip_time_seconds_bucket{To="a",le="+Inf"} 50
etcd_network_peer_round_trip_time_seconds_bucket{To="b",le="0.0128"} 50
etcd_network_peer_round_trip_time_seconds_bucket{To="b",le="+Inf"} 50
lease_expiry_lag_seconds_bucket{le="0.1"} 7
lease_expiry_lag_seconds_bucket{le="+Inf"} 7
process_open_fds 40
process_max_fds 20500
space_heap_used_bytes 1e8
space_heap_limit_bytes 4e9
etcd_mvcc_db_total_size_in_bytes 4096
etcd_server_quota_backend_bytes 2147483648
tls_certificate_end_timestamp_seconds{file="/a/b \\"c\\".crt"} ${nowSeconds + 90 * day}
`;

function member(name: string, metrics = sound, more: Partial<Examined> = {}): Examined {
  const plain = { name, version: '3.7.4', leads: name === 'n1', alarms: [], clockAheadMs: -400 };
  return { ...plain, metrics: new MetricsText(metrics), ...more };
}

test('a sound cluster has nothing to mend', () => {
  const found = findings([member('n1'), member('n2')], [], nowSeconds);
  expect(found.filter(({ ok, fix }) => !ok || fix !== '')).toEqual([]);
  expect(found.map(({ check, says }) => `${check}: ${says}`)).toEqual([
    'members: 2 answer; n1 leads',
    'alarms: none',
    'versions: 3.7.4',
    'clocks: agree',
    'disk sync: 99 % within 1ms (n1)',
    'event loop: 99 % within 11ms (n1)',
    'round trips: 99 % within 13ms (n1)',
    'lease expiry: 99 % within 100ms (n1)',
    'open files: 0 % used (n1)',
    'heap: 3 % used (n1)',
    'space: 0 % used (n1)',
    'certificates: the first ends in 90 days',
  ]);
});

test.each([
  [
    'disk sync',
    'etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"} 100',
    'etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"} 98',
  ],
  ['event loop', 'p99_seconds 0.011', 'p99_seconds 0.2'],
  ['round trips', '{To="b",le="0.0128"} 50', '{To="b",le="0.0128"} 40'],
  ['lease expiry', '{le="0.1"} 7', '{le="0.1"} 5'],
  ['open files', 'process_open_fds 40', 'process_open_fds 20000'],
  ['heap', 'used_bytes 1e8', 'used_bytes 3.9e9'],
  ['space', 'in_bytes 4096', 'in_bytes 2000000000'],
  ['certificates', `${nowSeconds + 90 * day}`, `${nowSeconds + 3 * day}`],
])('%s: the worst member counts, and there is a fix', (check, good, bad) => {
  expect(sound).toContain(good);
  const found = findings([member('n1'), member('n2', sound.replace(good, bad))], [], nowSeconds);
  const wrong = found.filter(({ ok }) => !ok);
  expect(wrong.map((each) => each.check)).toEqual([check]);
  expect(wrong[0]?.fix).not.toBe('');
  if (check !== 'certificates') expect(wrong[0]?.says).toContain('(n2)');
});

test('alarms, mixed versions, clocks apart, nobody who leads, members that are down', () => {
  const odd = member('n2', '', { version: '3.6.1', alarms: ['NOSPACE of n2'], clockAheadMs: 61_000 });
  const found = findings([member('n3'), odd], [{ name: 'n1', error: 'connection refused' }], nowSeconds);
  const wrong = found.filter(({ ok }) => !ok);
  expect(wrong.map(({ check }) => check)).toEqual(['members', 'alarms', 'versions', 'clocks']);
  expect(wrong.map(({ says }) => says)).toEqual([
    '2 answer; none of those that answer leads; n1 does not answer (connection refused)',
    'NOSPACE of n2',
    '3.6.1, 3.7.4',
    '1m1s apart',
  ]);
  expect(wrong.map(({ fix }) => fix).slice(0, 2)).toEqual([
    expect.stringMatching(/^start what is down, .*docs\/BACKUPS.md#when-a-majority-is-lost$/),
    expect.stringContaining('docs/OPERATING.md#space'),
  ]);
  expect(findings([], [{ name: 'n1', error: 'x' }], nowSeconds).map(({ check }) => check)).toEqual(['members']);
});

test.each([
  ['etcdserver: user name is empty', '--user=NAME'],
  [
    'etcdserver: authentication failed, invalid user ID or password',
    'docs/operate/authentication.md#recovering-a-lost-password',
  ],
  ['etcdserver: no leader', 'lacks a leader or its state'],
  ['etcdserver: no leader', 'docs/BACKUPS.md#when-a-majority-is-lost'],
])('who is turned away with "%s" hears what that means', (error, fix) => {
  expect(findings([], [{ name: 'n1', error }], nowSeconds)[0]?.fix).toContain(fix);
});

test('a member that waits for its state is named', () => {
  const found = findings(
    [member('n1'), member('n2', 'etcd_server_snapshot_apply_in_progress_total 1')],
    [],
    nowSeconds,
  );
  expect(found.filter(({ ok }) => !ok)).toMatchObject([
    { check: 'state', says: 'n2 waits for the state of another member' },
  ]);
});

let target: Target;
beforeAll(async () => {
  target = await startOurs({ members: 1 });
});
afterAll(() => target.stop());

test('of a running member it tells all, and exits with 1 when it is down', { tags: ['slow'] }, async () => {
  const command = ['--endpoints', target.endpoints[0] ?? '', '--command-timeout', '3s', 'doctor', '-w', 'json'];
  const { out, err } = await tool(command);
  const found = JSON.parse(out) as readonly { readonly check: string; readonly ok: boolean; readonly says: string }[];
  expect(err).toBe('');
  expect(found[0]).toMatchObject({ check: 'members', ok: true, says: '1 answer; n1 leads' });
  const checks = found.map(({ check }) => check);
  for (const check of ['disk sync', 'event loop', 'open files', 'heap', 'space']) expect(checks).toContain(check);
  await target.kill(0);
  const after = await tool(command);
  expect(after.code).toBe(1);
  expect(after.out).toContain('does not answer');
});
