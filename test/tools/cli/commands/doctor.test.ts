/** Tests the findings of `leasectl doctor` for healthy members, unreachable members and each kind of problem. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { release as ownRelease } from '../../../../src/base/release.ts';
import { toolVersion } from '../../../../src/tools/cli/commands/tool.ts';
import { diagnose, type MemberStatus } from '../../../../src/tools/cli/doctor/checks.ts';
import { ParsedMetrics } from '../../../../src/tools/cli/doctor/metrics.ts';
import { startLeasehold } from '../../../real-clients/targets.ts';
import type { Target } from '../../../support/etcd-cluster.ts';
import { runLeasectl } from '../run-leasectl.ts';

const nowSeconds = 1_000_000_000;
const day = 86_400;

const healthyMetrics = `# TYPE etcd_disk_wal_fsync_duration_seconds histogram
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

function member(name: string, metrics = healthyMetrics, overrides: Partial<MemberStatus> = {}): MemberStatus {
  const plain = {
    name,
    endpoint: `${name}:2379`,
    revision: 42n,
    version: '3.7.4',
    isLeader: name === 'n1',
    alarms: [],
    clockAheadMs: -400,
  };
  return { ...plain, metrics: new ParsedMetrics(metrics), ...overrides };
}

test('a member that has never reached its peers is no reason to recover from a lost majority', () => {
  const unreachable = ['n1', 'n2', 'n3'].map((name) => ({ name, error: 'it has not started yet' }));
  const [{ fix }] = diagnose([], unreachable, nowSeconds);
  expect(fix).toContain('this one has never reached them');
  expect(fix).not.toContain('majority');
});

test('a healthy cluster passes every check', () => {
  const found = diagnose([member('n1'), member('n2')], [], nowSeconds);
  expect(found.filter(({ ok, fix }) => !ok || fix !== '')).toEqual([]);
  expect(found.map(({ check, says }) => `${check}: ${says}`)).toEqual([
    'members: 2 responding; n1 is the leader',
    'alarms: none',
    'versions: 3.7.4',
    'clocks: agree',
    'disk sync: p99 within 1ms (n1)',
    'event loop: p99 within 11ms (n1)',
    'round trips: p99 within 13ms (n1)',
    'lease expiry: p99 within 100ms (n1)',
    'open files: 0 % used (n1)',
    'heap: 3 % used (n1)',
    'space: 0 % used (n1)',
    'certificates: the first expires in 90 days',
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
])('%s: reports the worst member and a remedy', (check, good, bad) => {
  expect(healthyMetrics).toContain(good);
  const found = diagnose([member('n1'), member('n2', healthyMetrics.replace(good, bad))], [], nowSeconds);
  const failed = found.filter(({ ok }) => !ok);
  expect(failed.map((each) => each.check)).toEqual([check]);
  expect(failed[0]?.fix).not.toBe('');
  if (check !== 'certificates') expect(failed[0]?.says).toContain('(n2)');
});

test('reports alarms, mixed versions, clock skew, a missing leader and unreachable members', () => {
  const odd = member('n2', '', { version: '3.6.1', alarms: ['NOSPACE of n2'], clockAheadMs: 61_000 });
  const found = diagnose([member('n3'), odd], [{ name: 'n1', error: 'connection refused' }], nowSeconds);
  const failed = found.filter(({ ok }) => !ok);
  expect(failed.map(({ check }) => check)).toEqual(['members', 'alarms', 'versions', 'clocks']);
  expect(failed.map(({ says }) => says)).toEqual([
    '2 responding; no leader among them; n1 is not responding (connection refused)',
    'NOSPACE of n2',
    '3.6.1, 3.7.4',
    '1m1s apart',
  ]);
  expect(failed.map(({ fix }) => fix).slice(0, 2)).toEqual([
    expect.stringMatching(/^start the members that are down, .*docs\/BACKUPS.md#when-a-majority-is-lost$/),
    expect.stringContaining('docs/OPERATING.md#space'),
  ]);
  expect(diagnose([], [{ name: 'n1', error: 'x' }], nowSeconds).map(({ check }) => check)).toEqual(['members']);
});

test.each([
  ['etcdserver: user name is empty', '--user=NAME'],
  [
    'etcdserver: authentication failed, invalid user ID or password',
    'docs/operate/authentication.md#recovering-a-lost-password',
  ],
  ['etcdserver: no leader', 'needs a leader or a snapshot'],
  ['etcdserver: no leader', 'docs/BACKUPS.md#when-a-majority-is-lost'],
])('suggests a remedy for the error "%s"', (error, fix) => {
  expect(diagnose([], [{ name: 'n1', error }], nowSeconds)[0]?.fix).toContain(fix);
});

test.each(['user name is empty', 'permission denied', 'authentication failed, invalid user ID or password'])(
  'a user who is refused with "%s" is told of no outage',
  (error) => {
    const refusing = ['n1', 'n2'].map((name) => ({ name, error: `etcdserver: ${error}` }));
    const [{ ok, says }] = diagnose([], [...refusing, { name: 'n3', error: 'connection refused' }], nowSeconds);
    expect(ok).toBe(false);
    expect(says).toMatch(/n1 refuses access.*n2 refuses access.*n3 is not responding/);
    expect(says).not.toMatch(/0 responding|no leader/);
  },
);

test('a failure says what failed, and names the limit', () => {
  const dead = { name: 'n2', error: 'no member could be reached in time; no connection to n2:2379' };
  const found = diagnose([member('n1', 'nodejs_eventloop_lag_p99_seconds 0.128')], [dead], nowSeconds);
  expect(found.filter(({ ok }) => !ok).map(({ says }) => says)).toEqual([
    '1 responding; n1 is the leader; n2 is not responding (timed out; no connection to n2:2379)',
    'too slow: p99 up to 128ms, limit 50ms',
  ]);
});

test('reports the wait after a recovery', () => {
  const found = diagnose([member('n1', 'leasehold_recovery_wait_seconds 41.5')], [], nowSeconds);
  const says = expect.stringContaining('locks wait for another 42 s');
  expect(found.filter(({ ok }) => !ok)).toMatchObject([{ check: 'recovery', says }]);
});

test.each([
  ['leasehold_recovery_wait_seconds 9', '--endpoints=all recovery end'],
  ['leasehold_history_diverged 1', '--endpoints=n1:2379 snapshot save n1.db'],
  ['leasehold_disk_damaged 1', '--endpoints=all endpoint status --cluster'],
  ['etcd_mvcc_db_total_size_in_bytes 9\netcd_server_quota_backend_bytes 10', '--endpoints=all compaction 42'],
])('the advice for %j is a complete command', (metrics, command) => {
  const found = diagnose([member('n1', metrics)], [], nowSeconds, ['--user=ann', '--endpoints=all']);
  expect(found.find(({ ok }) => !ok)?.fix).toContain(`"leasectl --user=ann ${command}"`);
});

test('reports a member that is waiting for a snapshot', () => {
  const found = diagnose(
    [member('n1'), member('n2', 'etcd_server_snapshot_apply_in_progress_total 1')],
    [],
    nowSeconds,
  );
  expect(found.filter(({ ok }) => !ok)).toMatchObject([{ check: 'state', says: 'n2 is waiting for a snapshot' }]);
});

test.each([
  ['1.1.0', { ok: true, says: '1.1.0' }],
  ['1.0.0', { ok: true, says: '1.0.0, 1.1.0', fix: '' }],
  [undefined, { ok: true, says: '3.7.4' }],
])('accepts release 1.1.0 together with release %s', (release, expected) => {
  const members = [member('n1', '', { release: '1.1.0' }), member('n2', '', { release })];
  expect(diagnose(members, [], nowSeconds).find(({ check }) => check === 'versions')).toMatchObject(expected);
});

test('names a release that is too old to run beside this one', () => {
  const members = [member('n1', '', { release: ownRelease }), member('n2', '', { release: '0.4.0' })];
  expect(diagnose(members, [], nowSeconds).find(({ check }) => check === 'versions')).toMatchObject({
    ok: false,
    says: `members of ${ownRelease} refuse those of 0.4.0`,
  });
});

let target: Target;
beforeAll(async () => {
  target = await startLeasehold({ members: 1 });
});
afterAll(() => target.stop());

test('checks a running member, and exits with 1 when it is down', { tags: ['slow'] }, async () => {
  const command = ['--endpoints', target.endpoints[0] ?? '', '--command-timeout', '3s', 'doctor', '-w', 'json'];
  const { out, err } = await runLeasectl(command);
  const found = JSON.parse(out) as readonly { readonly check: string; readonly ok: boolean; readonly says: string }[];
  expect(err).toBe('');
  expect(found[0]).toMatchObject({ check: 'members', ok: true, says: '1 responding; n1 is the leader' });
  expect(found).toContainEqual({ check: 'versions', ok: true, says: toolVersion, fix: '' });
  const checks = found.map(({ check }) => check);
  for (const check of ['disk sync', 'event loop', 'open files', 'heap', 'space']) expect(checks).toContain(check);
  await target.kill(0);
  const after = await runLeasectl(command);
  expect(after.code).toBe(1);
  expect(after.out).toContain('is not responding');
});
