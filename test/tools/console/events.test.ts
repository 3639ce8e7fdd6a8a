/** Tests how the console derives events and rates from the members' logs and counters. */
import { expect, test } from 'vitest';
import type { ClusterStatus, Report } from '../../../src/tools/console/api.ts';
import { groupEvents, mergeEvents } from '../../../src/tools/console/events.ts';
import { findSuspects, Losses } from '../../../src/tools/console/losses.ts';
import { RateHistory } from '../../../src/tools/console/rates.ts';

const status = (reports: Readonly<Record<string, Report | undefined>>): ClusterStatus => ({
  header: { member_id: '1' },
  members: Object.entries(reports).map(([id, report]) => ({ id, name: `n${id}`, ...(report && { report }) })),
});
const line = (time: number, text: string, fields: object, level = 'info') => ({
  time_ms: String(time),
  level,
  text,
  fields: JSON.stringify(fields),
});

test('merges an event that several members logged, with its cause and their names', () => {
  const lost = { leader: '1', term: 3, why: 'the connection to it was lost' };
  const events = mergeEvents(
    status({
      1: undefined,
      2: {
        lines: [
          line(900, 'serving', {}),
          line(1_000, 'lost leader', lost, 'warn'),
          line(1_100, 'elected leader', { leader: '3', term: 3 }),
          line(1_200, 'elected leader', { leader: '2', term: 4, after: '3', why: 'it handed over' }),
        ],
      },
      3: {
        lines: [
          line(1_010, 'lost leader', lost, 'warn'),
          line(1_190, 'elected leader', { leader: '2', term: 4 }),
          line(8_000, 'elected leader', { leader: '3', term: 3 }),
          line(9_000, 'added a member', { member: '4', urls: 'http://h4:1' }),
        ],
      },
    }),
    [{ atMs: 1_050, level: 'info', text: 'seen here', details: '' }],
  );
  expect(events.map(({ atMs, level, text }) => [atMs, level, text])).toEqual([
    [9_000, 'info', 'Member 4 was added to the cluster.'],
    [1_190, 'info', 'n2 took over as the leader: n3 handed over.'],
    [1_100, 'info', 'n3 became the leader.'],
    [1_050, 'info', 'seen here'],
    [1_000, 'warn', 'n2 and n3 lost the leader n1: the connection to it was lost.'],
  ]);
});

test('a problem is one event when it begins and one when it ends, however often members log it', () => {
  const fields = { problem: 'unreachable', name: 'n1', member: '1' };
  const lines = (offsetMs: number) => [
    line(offsetMs, 'a member is not connected', fields),
    line(offsetMs + 60_000, 'no messages arrive from a member; check that it runs', fields, 'warn'),
    line(offsetMs + 3_000_000, 'no messages arrive from a member; check that it runs', fields, 'warn'),
    line(offsetMs + 3_100_000, 'a problem with a member is resolved', fields),
  ];
  const again = line(3_200_000, 'a member is not connected', fields);
  const reports = { 1: undefined, 2: { lines: [...lines(1), again] }, 3: { lines: lines(900) } };
  expect(mergeEvents(status(reports), []).map(({ level, text, details }) => [level, text, details])).toEqual([
    ['warn', 'n1 is unreachable from n2.', ''],
    ['info', 'n1 is reachable again from n2 and n3.', ''],
    ['warn', 'n1 is unreachable from n2 and n3.', 'Check that it runs.'],
  ]);
});

test('any other message names its source, its member and its cause, and no other field', () => {
  const lines = [line(1, 'failed to send a snapshot', { to: '2', index: 77, error: 'EPIPE' }, 'warn')];
  expect(mergeEvents(status({ 1: { lines }, 2: undefined }), [])).toMatchObject([
    { text: 'n1 reports: failed to send a snapshot.', details: 'It concerns n2. Cause: EPIPE.' },
  ]);
});

test('omits the messages of a bootstrap, and names an unlisted member by its ID', () => {
  const lines = [
    line(1, 'empty data directory: looking for the other members', {}),
    line(2, 'first formation: 3 of 3 are new', {}),
    line(3, 'no member of the cluster knows this one with data', {}),
    line(3, 'waiting for a majority of members that have their data; start them', {}),
    line(3, 'request stats', { 'response type': '/leasehold.v1.Lock/HoldTimes', 'time spent': '1s' }, 'warn'),
    line(4, 'a member was promoted to voter', { member: '4' }),
    line(5, 'a member was promoted to voter', { member: '5' }),
  ];
  const events = mergeEvents(status({ 1: { lines } }), []);
  expect(events.map(({ text }) => text)).toEqual([
    'Member 5 became a voting member.',
    'Member 4 became a voting member.',
  ]);
});

test('merges repeated warnings', () => {
  const slow = (time: number, spent: string) =>
    line(time, 'request stats', { 'response type': '/etcdserverpb.KV/Put', 'time spent': spent, slowCalls: 1 }, 'warn');
  const late = line(500, 'apply request took too long', { tookMs: 124, expectedMs: 100, times: 2 }, 'warn');
  const reports = {
    1: { lines: [late, slow(1_000, '400ms'), slow(60_000, '350ms')] },
    2: { lines: [slow(2_000_000, '500ms')] },
  };
  expect(mergeEvents(status(reports), [])).toMatchObject([
    { atMs: 2_000_000, level: 'warn', text: 'n2 took 500ms for a Put request.', details: '' },
    { atMs: 60_000, level: 'warn', text: 'n1 took 350ms for a Put request.', details: 'Logged 2 times.' },
    { atMs: 500, level: 'warn', text: 'n1 took 124 ms to apply requests.', details: '' },
  ]);
});

test('does not merge slow requests of different methods', () => {
  const lines = ['Put', 'Range'].map((method, time) =>
    line(time, 'request stats', { 'response type': `/etcdserverpb.KV/${method}`, 'time spent': '1s' }, 'warn'),
  );
  expect(mergeEvents(status({ 1: { lines } }), []).map(({ text }) => text)).toEqual([
    'n1 took 1s for a Range request.',
    'n1 took 1s for a Put request.',
  ]);
});

test('computes rates from counters, without a spike for a new or restarted member', () => {
  const history = new RateHistory();
  history.add(status({ 1: { up_ms: '5000', renewals: '100', expiries: '3', expiry_lag_ms: '90' }, 2: undefined }), 0);
  expect(history.rates).toEqual([]);
  const grown = { up_ms: '7000', renewals: '300', expiries: '5', expiry_lag_ms: '190' };
  history.add(status({ 1: grown, 2: { up_ms: '9000', renewals: '7000' } }), 2_000);
  history.add(status({ 1: { up_ms: '500', renewals: '10' }, 2: { up_ms: '10000', renewals: '7010' } }), 3_000);
  expect(history.rates).toEqual([
    { atMs: 2_000, renewals: 100, expired: 2, lagMs: 50 },
    { atMs: 3_000, renewals: 30, expired: 0, lagMs: 0 },
  ]);
  history.add(status({}), 400_000);
  expect(history.rates).toEqual([]);
});

test('backfills rates from the samples taken before the page was opened', () => {
  const sample = (upMs: number, renewals: number, expiries = 0) => ({
    up_ms: String(upMs),
    renewals: String(renewals),
    expiries: String(expiries),
    expiry_lag_ms: String(expiries * 20),
  });
  const history = new RateHistory();
  history.add(
    status({
      1: {
        ...sample(21_000, 999),
        history: [sample(5_000, 0), sample(10_000, 50), sample(15_000, 50, 2), sample(20_000, 100, 2)],
      },
      2: { ...sample(9_000, 999), history: [sample(2_600, 0), sample(7_600, 100)] },
    }),
    100_000,
  );
  expect(history.rates).toEqual([
    { atMs: 90_000, renewals: 10, expired: 0, lagMs: 0 },
    { atMs: 95_000, renewals: 0, expired: 2, lagMs: 20 },
    { atMs: 100_000, renewals: 30, expired: 0, lagMs: 0 },
  ]);
});

const expiry = (id: number, key: string, atMs = 0) =>
  ({ id: String(id), isExpired: true, atMs, ttlMs: 5_000, keys: [key], keyCount: 1 }) as const;
const heldBy = (key: string, identity: object) => new Map([[key, { role: 'holder', identity }]]);

test('an expiry that both the log and the list of leases report is one event', () => {
  const fields = { lease: '255', ttlMs: 5_000, key: 'pay/ff', keys: 1, renewedBy: 'h:1', client: 'paused' };
  const logged = status({ 1: { lines: [line(90_000, 'a previously renewed lease expired', fields)] } });
  const losses = new Losses();
  losses.add({ ...expiry(255, 'pay/ff'), roles: heldBy('pay/ff', { host: 'h', pid: 1 }) });
  for (const _ of [1, 2]) losses.addLogged(logged);
  expect(mergeEvents(logged, losses.events)).toMatchObject([
    {
      level: 'warn',
      text: 'h pid 1 lost the lock pay.',
      details: 'The lease ff was not renewed for 5 s. The client at h:1 was paused.',
      href: '#/lock?name=pay',
    },
  ]);
});

test("an expiry after a change of leader is not put down to the client's state", () => {
  const fields = { lease: '255', key: 'pay/ff', keys: 1, client: 'connection closed', meanwhile: 'the leader changed' };
  const losses = new Losses();
  losses.addLogged(status({ 1: { lines: [line(90_000, 'a previously renewed lease expired', fields)] } }));
  expect(losses.events[0].details).toMatch(/had been renewing it when the leader changed/);
});

test('planned expiries, and those of leases without keys, are no events and displace no lost lock', () => {
  const losses = new Losses();
  losses.add(expiry(255, 'pay/ff'));
  for (let id = 1; id < 100; id++) losses.add(expiry(id, 'cache', id));
  losses.addLogged(
    status({ 1: { lines: [line(200, 'a previously renewed lease expired', { lease: '7', keys: 0 })] } }),
  );
  expect(losses.events).toMatchObject([{ text: 'A client lost its hold on, or wait for, pay.' }]);
});

test('the leases of one process that expire together are one entry, apart from those of another', () => {
  const losses = new Losses();
  const lose = (id: number, key: string, pid: number, atMs: number, keyCount = 1) =>
    losses.add({ ...expiry(id, key, atMs), keyCount, roles: heldBy(key, { host: 'h', pid }) });
  lose(0xa1, 'partitions:tenants/64/7/a1', 1, 1_000, 33);
  lose(0xa2, 'pay/a2', 2, 2_000);
  lose(0xa3, 'shop/once:a%2Fb/a3', 1, 4_000);
  lose(0xa4, 'later/a4', 1, 60_000);
  expect(groupEvents(losses.events).map((group) => [group, ...group.related].map(({ text }) => text))).toEqual([
    ['h pid 1 lost the lock later.'],
    ['h pid 2 lost the lock pay.'],
    ['h pid 1 lost its 32 partitions in the group tenants.', 'h pid 1 lost its run of the job shop/a/b.'],
  ]);
});

test('the death of a leader and its consequences are one entry', () => {
  const lines = [
    line(1_000, 'lost leader', { leader: '1', why: 'the connection to it was lost' }, 'warn'),
    line(1_200, 'elected leader', { leader: '2', term: 4, after: '1' }),
    line(3_000, 'a member is not connected', { problem: 'unreachable', member: '1' }),
    line(4_000, 'unlock', { user: 'root', address: 'h:1', lock: 'a' }),
  ];
  const groups = groupEvents(mergeEvents(status({ 1: undefined, 2: { lines } }), []));
  expect(groups.map(({ text, related }) => [text, related.length])).toEqual([
    ['Audit: unlock, by root at h.', 0],
    ['n2 lost the leader n1: the connection to it was lost.', 2],
  ]);
});

test('only keys of locks that have left the list are looked up', () => {
  const lease = (id: number, ttl_ms: number, ...keys: string[]) => ({
    id: String(id),
    ttl_ms: String(ttl_ms),
    granted_ttl_ms: '9000',
    keys: keys.map((key) => btoa(key)),
  });
  const before = { leases: [lease(0xa1, 8_000, 'a/a1', 'b/a1'), lease(0xa2, 100, 'c/a2'), lease(0xa3, 100, 'cache')] };
  expect(findSuspects(before, { leases: [lease(0xa1, 7_000, 'b/a1')] })).toMatchObject([
    { keys: ['a/a1'], isListed: true, isDue: false },
    { keys: ['c/a2'], isListed: false, isDue: true },
  ]);
});

test('each replacement of a member is an event, although its name stays', () => {
  const lines = ['4', '5'].map((member, index) => line(60_000 * index, 'added a member', { member }));
  const members = [{ id: '1', name: 'n1', report: { lines } }, ...['4', '5'].map((id) => ({ id, name: 'n3' }))];
  expect(mergeEvents({ header: { member_id: '1' }, members }, [])).toHaveLength(2);
});

test('each audit line is an event that names who did what', () => {
  const lines = ['a', 'b'].map((lock) => line(1, 'unlock', { user: 'root', address: '10.0.0.7:41000', lock }));
  expect(mergeEvents(status({ 1: { lines } }), [])).toMatchObject([
    { text: 'Audit: unlock, by root at 10.0.0.7.', details: 'lock: b' },
    { text: 'Audit: unlock, by root at 10.0.0.7.', details: 'lock: a' },
  ]);
  const revoke = line(1, 'lease revoke', { user: 'root', address: '10.0.0.7:41000', lease: '255' });
  expect(mergeEvents(status({ 1: { lines: [revoke] } }), [])).toMatchObject([{ details: 'lease: ff' }]);
});

test('snapshots to two members are two events', () => {
  const lines = [line(1, 'sent a snapshot', { to: '2' }), line(2, 'sent a snapshot', { to: '3' })];
  const events = mergeEvents(status({ 1: { lines }, 2: undefined, 3: undefined }), []);
  expect(events.map(({ text }) => text)).toEqual(['n1 sent a snapshot to n3.', 'n1 sent a snapshot to n2.']);
});
