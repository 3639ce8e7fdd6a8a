/** Tests Cluster/Look and Lease/Soonest. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { release } from '../../../../src/base/release.ts';
import { LessorClock } from '../../../../src/core/lessor/primary/clock.ts';
import { authChange } from '../../../../src/core/store/commands/auth-change.ts';
import { internalCaller } from '../../../../src/core/store/commands/caller.ts';
import { Tokens } from '../../../../src/server/api/auth/tokens.ts';
import { encodeLocalReport } from '../../../../src/server/api/cluster/look.ts';
import { toBigInt, toNumber } from '../../../../src/server/api/wire/int64.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { put } from '../../../core/state/support/commands.ts';
import { FakeMember, memberId, otherMember } from '../fake-member.ts';
import { Fixture, text, type WireClient } from '../wire-client.ts';

let fixture: Fixture;
let client: WireClient;
beforeEach(async () => {
  fixture = await Fixture.start();
  client = fixture.client();
});
afterEach(() => fixture.stop());

const soonest = (limit = 0) =>
  client.call('/leasehold.v1.Lease/Soonest', wire.SoonestRequest, wire.SoonestResponse, { limit });
const look = (history = false, metadata: Record<string, string> = {}) =>
  client.call('/leasehold.v1.Cluster/Look', wire.LookRequest, wire.LookResponse, { history }, metadata);

test('a report has the longest pause of the last ten minutes', async () => {
  const { member } = fixture;
  const clock = new LessorClock();
  const pauseAfter = async (...stepsMs) => {
    for (const ms of stepsMs) {
      clock.advance(clock.hostMs + ms);
      member.leaseHistory.observe(memberId, clock);
    }
    return toNumber(wire.MemberReport.decode(await encodeLocalReport(member, fixture.metrics)).longestPauseMs);
  };
  expect(await pauseAfter(0, 5_000, 2_000)).toBe(5_000);
  expect(await pauseAfter(...Array(5_990).fill(100))).toBe(2_000);
  expect(await pauseAfter(...Array(20).fill(100))).toBe(0);
});

test('Soonest leaves out a lease that ends during the call, whose keys it no longer knows', async () => {
  const { member } = fixture;
  for (const id of [1n, 2n]) member.apply({ type: 'grant', id, ttlMs: 5_000 });
  member.apply(put('k', 'v', { lease: 1n }));
  const timeToLive = member.timeToLive.bind(member);
  member.timeToLive = async (id) => {
    const reply = await timeToLive(id);
    if (id === 1n) member.apply({ type: 'revoke', id });
    return reply;
  };
  expect((await soonest()).leases.map(({ id }) => toBigInt(id))).toEqual([2n]);
});

test('Soonest orders leases by remaining TTL, with some of their keys and the total count', async () => {
  const { member } = fixture;
  for (let id = 1n; id <= 300n; id++) member.apply({ type: 'grant', id, ttlMs: 1_000 * ((Number(id) * 8) % 301) });
  for (let n = 0; n < 8; n++) member.apply(put(n === 7 ? 'long'.repeat(100) : `k${n}`, 'v', { lease: 113n }));
  const all = await soonest();
  expect([all.leases.length, toNumber(all.count), all.exact]).toEqual([100, 300, true]);
  expect(all.leases.map(({ ttlMs }) => toNumber(ttlMs))).toEqual(
    Array.from({ length: 100 }, (_, at) => 1_000 * (at + 1)),
  );
  const [first] = (await soonest(1)).leases;
  expect([toBigInt(first?.id ?? 0), toNumber(first?.grantedTtlMs ?? 0), toNumber(first?.keyCount ?? 0)]).toEqual([
    113n,
    1_000,
    8,
  ]);
  expect(first?.keys.map(text)).toEqual(['long'.repeat(64), 'k6', 'k5', 'k4', 'k3']);
});

test('without the leader’s list, a follower queries the leases with the shortest TTLs', async () => {
  const { member } = fixture;
  member.leader = otherMember;
  for (let id = 1n; id <= 1_001n; id++) member.apply({ type: 'grant', id, ttlMs: 60_000 });
  member.apply({ type: 'revoke', id: 5n });
  expect(await soonest(2)).toMatchObject({ exact: true, leases: [{}, {}] });
  member.apply({ type: 'grant', id: 2_000n, ttlMs: 10_000 });
  const { exact, leases } = await soonest(2);
  expect([exact, toBigInt(leases[0]?.id ?? 0)]).toEqual([false, 2_000n]);
});

test('with many leases, a follower uses the leader’s list', async () => {
  const { member, metrics } = fixture;
  const leader = new FakeMember();
  for (let id = 1n; id <= 1_500n; id++) {
    member.apply({ type: 'grant', id, ttlMs: 60_000 });
    // Renewals since then are known to the leader alone.
    leader.apply({ type: 'grant', id, ttlMs: id > 1_400n ? 9_000 : 60_000 });
  }
  member.leader = otherMember;
  member.reports.set(otherMember, await encodeLocalReport(leader, metrics));
  const { exact, leases } = await soonest();
  expect([exact, leases.length, leases.every(({ id }) => toBigInt(id) > 1_400n)]).toEqual([true, 100, true]);
  expect((await look()).members.flatMap(({ report }) => report?.soonest ?? [])).toEqual([]);
});

test('Look omits the report of a member that does not respond or sends a malformed one', async () => {
  const { member, metrics } = fixture;
  const other = new FakeMember();
  other.lines.push({ atMs: 5, level: 'warn', text: 'x'.repeat(600), fields: { leader: 7n, error: new Error('full') } });
  member.reports.set(otherMember, await encodeLocalReport(other, metrics));
  member.reports.set(78n, Buffer.from([255, 255]));
  const { members } = await look();
  const byId = new Map(members.map((each) => [toBigInt(each.id), each]));
  expect(byId.get(78n)).toMatchObject({ name: 'n3', isLearner: true, report: null });
  expect(byId.get(BigInt.asIntN(64, memberId)) ?? byId.get(memberId)).toMatchObject({
    report: { release, errors: [] },
  });
  const [line] = byId.get(otherMember)?.report?.lines ?? [];
  expect([line?.text.length, line?.level, line?.fields]).toEqual([500, 'warn', '{"leader":"7","error":"full"}']);
});

test('Look returns the bounded history only on request', async () => {
  const { metrics } = fixture;
  metrics.leaseRenewed(7);
  for (let n = 0; n < 70; n++) metrics.sampleTotals();
  const samples = (await look(true)).members.flatMap(({ report }) => report?.history ?? []);
  expect([samples.length, toNumber(samples[0]?.renewals ?? 0)]).toEqual([60, 7]);
  expect((await look()).members.flatMap(({ report }) => report?.history ?? [])).toEqual([]);
});

test('a log line with long names keeps all its fields', async () => {
  const { member } = fixture;
  const name = 'x'.repeat(256);
  member.lines.push({ atMs: 5, level: 'info', text: 'unlock', fields: { user: 'ann', lock: name, key: name } });
  const [line] = (await look()).members.flatMap(({ report }) => report?.lines ?? []);
  expect(JSON.parse(line.fields)).toMatchObject({ user: 'ann', lock: expect.stringMatching(/^x+…$/) });
});

test('with authentication, only root can read log lines', async () => {
  const { member } = fixture;
  member.lines.push({ atMs: 5, level: 'info', text: 'elected leader', fields: {} });
  const change = (...[action, fields]: Parameters<typeof authChange>): void =>
    void member.apply(authChange(action, fields), internalCaller);
  for (const user of ['root', 'ann']) change('addUser', { user });
  change('grantRole', { user: 'root', role: 'root' });
  const linesFor = async (metadata: Record<string, string> = {}) =>
    (await look(false, metadata)).members.flatMap(({ report }) => report?.lines ?? []).length;
  expect(await linesFor()).toBe(1);
  change('enable', { secret: Buffer.from('key') });
  await expect(linesFor()).rejects.toMatchObject({ text: 'etcdserver: user name is empty' });

  const { users } = member.state;
  const tokens = new Tokens(member.header().clusterId, 300_000);
  const logIn = (name: string) => ({ token: tokens.issue(users.settings, users.user(name) ?? expect.unreachable()) });
  expect(await linesFor(logIn('ann'))).toBe(0);
  expect(await linesFor(logIn('root'))).toBe(1);
});
