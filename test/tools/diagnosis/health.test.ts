/** Tests how `doctor` and `top` report members' problems and their heaviest clients. */
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { decode, encode } from '../../../src/client/wire/codec.ts';
import { healthFindings } from '../../../src/tools/cli/doctor/checks.ts';
import { createStyle } from '../../../src/tools/cli/output/style.ts';
import { renderScreen } from '../../../src/tools/cli/output/top-screen.ts';
import { runLeasectl } from '../cli/run-leasectl.ts';

/** Members n1, n2, ... with these fields in their reports. */
function membersWith(...reports) {
  const members = reports.map((report, i) => ({ id: BigInt(i + 1), name: `n${i + 1}`, report }));
  return decode('LookResponse', encode('LookResponse', { members })).members;
}
const observes = (member, kind) => ({ problems: [{ member, kind }] });
const top = (members, rows = 40) =>
  renderScreen({ atMs: 0, members }, undefined, { columns: 200, rows }, createStyle(false));

test.each([
  ['disks', 'n2 has a slow disk', [observes(2n, 'slow_disk'), observes(2n, 'slow_disk')]],
  ['disks', 'n2 has a hung disk: a write has not finished', [observes(2n, 'hung_disk'), undefined]],
  [
    'peer links',
    'n1 has a one-way link: its messages do not reach n2',
    [observes(2n, 'one_way_link'), observes(1n, 'unreachable')],
  ],
  ['peer links', 'n1 is unreachable: n2 receives nothing from it', [{}, observes(1n, 'unreachable')]],
  ['peer links', 'n1 has the problem new_kind', [observes(1n, 'new_kind')]],
  ['pauses', 'n2 was paused for 5.0 s in the last ten minutes', [{ longestPauseMs: 900n }, { longestPauseMs: 5_000n }]],
])('%s: %s', (check, says, reports) => {
  const members = membersWith(...reports);
  expect(healthFindings(members)).toEqual([
    { check, ok: false, says, fix: expect.stringContaining('troubleshooting.md#') },
  ]);
  expect(top(members).slice(1, 3)).toEqual([says, '']);
});

test.each([
  ['hung_disk', 1n, 'disks'],
  ['unreachable', 2n, 'peer links'],
])('a member that is cut off with %s gets only that remedy', (kind, member, check) => {
  const problems = [
    { member, kind },
    { member: 1n, kind: 'cut_off' },
  ];
  expect(healthFindings(membersWith({ problems }, {}))).toMatchObject([
    { check, says: expect.stringContaining('n1 is cut off') },
  ]);
});

test('a member that is down gets no advice about its peer links', () => {
  expect(healthFindings(membersWith(undefined, observes(1n, 'unreachable')))).toEqual([]);
});

test('healthy members, removed members and idle clients cause no finding', () => {
  const idle = { heaviestClients: [{ address: 'a:1', connections: 1n, streams: 1n }] };
  expect(healthFindings(membersWith(idle, observes(9n, 'unreachable'), undefined))).toEqual([]);
});

test('a heavy client is a problem only when it is throttled, and its name is escaped', () => {
  const busy = { heaviestClients: [{ address: 'a:1', requestsPerSecond: 9_000n, bytesPerSecond: 72_500n }] };
  const leaking = { heaviestClients: [{ user: 'app\x1b', address: 'b:2', watchers: 50_000n, refused: 7n }] };
  expect(healthFindings(membersWith(busy))).toMatchObject([
    { ok: true, says: 'heaviest: a:1 at n1 (9,000 requests/s, 72 kB/s)' },
  ]);
  const members = membersWith(busy, leaking);
  expect(healthFindings(members)).toMatchObject([
    { ok: false, says: 'throttled: app\\x1b (b:2) at n2 (7 refused, 50,000 watchers)' },
  ]);
  expect(top(members).slice(6, 9)).toEqual([
    'HEAVIEST CLIENTS  MEMBER  LOAD',
    'app\\x1b (b:2)     n2      7 refused, 50,000 watchers',
    'a:1               n1      9,000 requests/s, 72 kB/s',
  ]);
  expect(top(members, 8)).toHaveLength(8);
});

test('reports a pause, a hung disk and an isolated member in a running cluster', {
  tags: ['slow', 'linux'],
}, async () => {
  const cluster = await ProcessCluster.start({ faultEnv: { FAULT_WAL_DELAY: '1' } });
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);
  const leader = await cluster.leader();
  const follower = cluster.members.find((member) => member !== leader);
  const run = ({ endpoint }, ...args) => runLeasectl(['--endpoints', endpoint, '--command-timeout=2s', ...args]);
  const printed = (...args) => expect.poll(async () => (await run(...args)).out, { timeout: 30_000 });

  follower.signal('SIGSTOP');
  await sleep(1_200);
  follower.signal('SIGCONT');
  await printed(leader, 'doctor').toContain(`${follower.name} was paused for`);

  writeFileSync(`${follower.dataDir}.sync`, '600000');
  await printed(leader, 'put', 'key', 'value').toContain('OK');
  await printed(leader, 'doctor').toContain(`${follower.name} has a hung disk`);

  cluster.cutPeers(follower.name, false);
  await printed(follower, 'top', '--interval=1ms').toMatch(
    new RegExp(`leases unavailable.*${leader.name} is unreachable`, 's'),
  );
});
