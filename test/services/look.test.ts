/** What people look at: the leases that end first, and the members side by side. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { LessorClock } from '../../src/primary/clock.ts';
import { lookWire, ownReport } from '../../src/services/look.ts';
import { soonestWire } from '../../src/services/soonest.ts';
import { memberItself } from '../../src/state/auth/caller.ts';
import { authChange } from '../../src/state/auth/change.ts';
import { bigintOf, numberOf } from '../../src/wire/int64.ts';
import { put } from '../state/commands.ts';
import { FakeMember, memberId, otherMember } from './fake-member.ts';
import { Fixture, text, type WireClient } from './wire-client.ts';

let fixture: Fixture;
let client: WireClient;
beforeEach(async () => {
  fixture = await Fixture.start();
  client = fixture.client();
});
afterEach(async () => {
  await fixture.stop();
  expect(fixture.bugs).toEqual([]);
});

const soonest = (limit = 0) =>
  client.call('/leasehold.v1.Lease/Soonest', soonestWire.SoonestRequest, soonestWire.SoonestResponse, { limit });
const look = (history = false) =>
  client.call('/leasehold.v1.Cluster/Look', lookWire.LookRequest, lookWire.LookResponse, { history });

test('a report has the longest pause of the last ten minutes', async () => {
  const { member } = fixture;
  const clock = new LessorClock();
  const pauseAfter = async (...stepsMs) => {
    for (const ms of stepsMs) {
      clock.advance(clock.hostMs + ms);
      member.notes.look(memberId, clock);
    }
    return numberOf(lookWire.MemberReport.decode(await ownReport(member, fixture.metrics)).longestPauseMs);
  };
  expect(await pauseAfter(0, 5_000, 2_000)).toBe(5_000);
  expect(await pauseAfter(...Array(5_990).fill(100))).toBe(2_000);
  expect(await pauseAfter(...Array(20).fill(100))).toBe(0);
});

test('the soonest leases come first, with some of their keys and the number of all', async () => {
  const { member } = fixture;
  for (let id = 1n; id <= 300n; id++) member.apply({ type: 'grant', id, ttlMs: 1_000 * ((Number(id) * 8) % 301) });
  for (let n = 0; n < 8; n++) member.apply(put(n === 7 ? 'long'.repeat(100) : `k${n}`, 'v', { lease: 113n }));
  const all = await soonest();
  expect([all.leases.length, numberOf(all.count), all.exact]).toEqual([100, 300, true]);
  expect(all.leases.map(({ ttlMs }) => numberOf(ttlMs))).toEqual(
    Array.from({ length: 100 }, (_, at) => 1_000 * (at + 1)),
  );
  const [first] = (await soonest(1)).leases;
  expect([bigintOf(first?.id ?? 0), numberOf(first?.grantedTtlMs ?? 0), numberOf(first?.keyCount ?? 0)]).toEqual([
    113n,
    1_000,
    8,
  ]);
  expect(first?.keys.map(text)).toEqual(['long'.repeat(64), 'k6', 'k5', 'k4', 'k3']);
});

test('a follower asks the leader about the shortest ones, if it cannot have its list', async () => {
  const { member } = fixture;
  member.leader = otherMember;
  for (let id = 1n; id <= 1_001n; id++) member.apply({ type: 'grant', id, ttlMs: 60_000 });
  member.apply({ type: 'revoke', id: 5n });
  expect(await soonest(2)).toMatchObject({ exact: true, leases: [{}, {}] });
  member.apply({ type: 'grant', id: 2_000n, ttlMs: 10_000 });
  const { exact, leases } = await soonest(2);
  expect([exact, bigintOf(leases[0]?.id ?? 0)]).toEqual([false, 2_000n]);
});

test('of many leases the leader tells the others which are the soonest', async () => {
  const { member, metrics } = fixture;
  const leads = new FakeMember();
  for (let id = 1n; id <= 1_500n; id++) {
    member.apply({ type: 'grant', id, ttlMs: 60_000 });
    // Renewals since then are known to the leader alone.
    leads.apply({ type: 'grant', id, ttlMs: id > 1_400n ? 9_000 : 60_000 });
  }
  member.leader = otherMember;
  member.reports.set(otherMember, await ownReport(leads, metrics));
  const { exact, leases } = await soonest();
  expect([exact, leases.length, leases.every(({ id }) => bigintOf(id) > 1_400n)]).toEqual([true, 100, true]);
  expect((await look()).members.flatMap(({ report }) => report?.soonest ?? [])).toEqual([]);
});

test('members tell of themselves; one that does not answer, or makes no sense, has no report', async () => {
  const { member, metrics } = fixture;
  const other = new FakeMember();
  other.lines.push({ atMs: 5, level: 'warn', text: 'x'.repeat(600), fields: { leader: 7n, error: new Error('full') } });
  member.reports.set(otherMember, await ownReport(other, metrics));
  member.reports.set(78n, Buffer.from([255, 255]));
  const { members } = await look();
  const byId = new Map(members.map((each) => [bigintOf(each.id), each]));
  expect(byId.get(78n)).toMatchObject({ name: 'n3', isLearner: true, report: null });
  expect(byId.get(BigInt.asIntN(64, memberId)) ?? byId.get(memberId)).toMatchObject({
    report: { release: '0.3.0', errors: [] },
  });
  const [line] = byId.get(otherMember)?.report?.lines ?? [];
  expect([line?.text.length, line?.level, line?.fields]).toEqual([500, 'warn', '{"leader":"7","error":"full"}']);
});

test('who asks for it gets what members have noted, as far back as that goes', async () => {
  const { metrics } = fixture;
  metrics.leaseRenewed(7);
  for (let n = 0; n < 70; n++) metrics.noteTotals();
  const noted = (await look(true)).members.flatMap(({ report }) => report?.history ?? []);
  expect([noted.length, numberOf(noted[0]?.renewals ?? 0)]).toEqual([60, 7]);
  expect((await look()).members.flatMap(({ report }) => report?.history ?? [])).toEqual([]);
});

test('with users, only root reads lines of the log', async () => {
  const { member } = fixture;
  member.lines.push({ atMs: 5, level: 'info', text: 'elected leader', fields: {} });
  const change = (...[action, fields]: Parameters<typeof authChange>): void =>
    void member.apply(authChange(action, fields), memberItself);
  for (const user of ['root', 'ann']) change('addUser', { user });
  change('grantRole', { user: 'root', role: 'root' });
  const linesFor = async () => (await look()).members.flatMap(({ report }) => report?.lines ?? []).length;
  expect(await linesFor()).toBe(1);
  change('enable', { secret: Buffer.from('key') });
  await expect(linesFor()).rejects.toMatchObject({ text: 'etcdserver: user name is empty' });
});
