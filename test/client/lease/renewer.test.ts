/** Tests renewal scheduling and loss detection with a fake clock and fake members. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import type { Lease } from '../../../src/client/lease/lease.ts';
import { marginMs } from '../../../src/client/lease/timing.ts';
import { type FakeMember, FakeMembers } from './fake-members.ts';
import { FakeTime, flush } from './fake-time.ts';

let time: FakeTime;
let members: FakeMembers;
let client: Client;
let member: FakeMember;

function start(count = 1): void {
  time = new FakeTime();
  members = new FakeMembers(time, count);
  member = members.members[0] as FakeMember;
  client = new Client({ endpoints: members.endpoints, clock: time, connect: members.connect });
}

beforeEach(() => start());
afterEach(async () => {
  await client.close();
  await flush();
  expect(time.timers).toBe(0);
  expect(members.streams).toBe(0);
});

async function grantLeases(count: number, ttl: string): Promise<Lease[]> {
  return await Promise.all(Array.from({ length: count }, (_, i) => client.lease({ ttl, id: BigInt(i + 1) })));
}

/** Advances time by `ms`, and calls `step` every `intervalMs`. */
async function advanceInSteps(ms: number, intervalMs: number, step: () => void): Promise<void> {
  for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += intervalMs) {
    await time.advance(intervalMs);
    step();
  }
}

test('renews every third of the TTL', async () => {
  const [lease] = await grantLeases(1, '30s');
  await time.advance(300_000);
  expect(lease?.held()).toBe(true);
  const times = members.requests.map(({ atMs }) => atMs);
  expect(times[0]).toBeLessThanOrEqual(1_000 + 10_000);
  for (const [i, atMs] of times.slice(1).entries()) {
    // The tolerance is one batching slot.
    expect(Math.abs(atMs - (times[i] as number) - 10_000)).toBeLessThanOrEqual(128);
  }
});

test('batches renewals that are due together, up to 1,000 per message', async () => {
  const held = await grantLeases(2_500, '30s');
  await time.advance(30_000);
  expect(members.requests.length).toBeLessThanOrEqual(12);
  expect(members.requests.map(({ ids }) => ids.length)).toContain(1_000);
  expect(Math.max(...members.requests.map(({ ids }) => ids.length))).toBe(1_000);
  expect(held.every((lease) => lease.held())).toBe(true);
});

test('spreads the renewals of leases granted together', async () => {
  let randomCalls = 0;
  time.random = () => (randomCalls++ % 97) / 97;
  await grantLeases(1_000, '30s');
  await time.advance(60_000);
  expect(Math.max(...members.requests.map(({ ids }) => ids.length))).toBeLessThan(100);
});

test('a lease is lost at the send time of its last successful renewal + TTL - margin', async () => {
  const [lease] = await grantLeases(1, '10s');
  await time.advance(20_000);
  const { signal } = lease as Lease;
  member.silent = true;
  const sentMs = Math.max(...members.requests.map(({ atMs }) => atMs));
  const deadlineMs = sentMs + 10_000 - marginMs(10_000);
  await time.advance(deadlineMs - time.monotonicMs() - 40);
  expect(signal.aborted).toBe(false);
  expect(lease?.remaining).toBe(40);
  await time.advance(40);
  expect(signal.aborted).toBe(true);
  expect(signal.reason).toMatchObject({ code: 'lease_lost' });
  expect(lease?.lost).toBe('unreachable');
  expect(lease?.remaining).toBe(0);
});

test.each([0.1, 0.3, 0.5, 0.7, 0.9])(
  'survives an outage that ends just before the deadline (jitter %f)',
  async (random) => {
    time.randomValue = random;
    const [lease] = await grantLeases(1, '5s');
    await time.advance(5_000);
    member.rejection = new CallFailure(grpcCodes.unavailable, 'etcdserver: no leader', true);
    members.break(member);
    await time.advance(lease.remaining - 150);
    member.rejection = undefined;
    await time.advance(5_000);
    expect(lease.held()).toBe(true);
    expect(member.opened).toBeLessThan(50);
  },
);

test('measures the TTL from the request, not from the response', async () => {
  member.delayMs = 1_500;
  const [lease] = await grantLeases(1, '10s');
  await time.advance(6_000);
  const sentMs = members.requests[0]?.atMs as number;
  expect(lease?.remaining).toBe(sentMs + 10_000 - marginMs(10_000) - time.monotonicMs());
});

test('uses the TTL of the latest response', async () => {
  const [lease] = await grantLeases(1, '10s');
  members.leases.set(1n, 60_000);
  await time.advance(4_000);
  expect(lease?.remaining).toBeGreaterThan(50_000);
});

test('after a long pause, the first check detects the loss and nothing is sent', async () => {
  const [lease] = await grantLeases(1, '10s');
  await time.advance(5_000);
  const { signal } = lease as Lease;
  const before = members.calls.length;
  time.stall(9_000);
  await expect(lease?.put('a', 'b')).rejects.toMatchObject({ code: 'lease_lost', mayHaveApplied: false });
  await expect(lease?.delete('a')).rejects.toMatchObject({ code: 'lease_lost' });
  expect(() => lease?.guard('a')).toThrow(/is lost/);
  expect(signal.aborted).toBe(true);
  expect(members.calls.length).toBe(before);
  const sent = members.requests.length;
  await time.advance(20_000);
  expect(members.requests.length).toBe(sent);
});

test('every accessor checks the clocks', async () => {
  const checks: readonly ((lease: Lease) => unknown)[] = [
    (lease) => !lease.held(),
    (lease) => lease.signal.aborted,
    (lease) => lease.remaining === 0,
    (lease) => lease.lost === 'unreachable',
  ];
  for (const [i, check] of checks.entries()) {
    const lease = await client.lease({ ttl: '10s', id: BigInt(i + 1) });
    expect(check(lease)).toBe(false);
    time.stall(10_000);
    expect(check(lease)).toBe(true);
  }
});

test('a forward wall clock jump counts as elapsed time', async () => {
  const [lease, other] = await grantLeases(2, '10s');
  const { signal } = other as Lease;
  time.wallAheadMs -= 3_600_000;
  expect(lease?.held()).toBe(true);
  time.wallAheadMs += 3_600_000 + 10_000;
  expect(lease?.held()).toBe(false);
  expect(signal.aborted).toBe(true);
});

test('a small forward wall clock jump moves the deadline earlier', async () => {
  const [lease] = await grantLeases(1, '10s');
  await time.advance(5_000);
  const { signal } = lease as Lease;
  member.silent = true;
  time.wallAheadMs += 3_000;
  await time.advance(1_000);
  const remaining = lease?.remaining as number;
  expect(remaining).toBeLessThan(6_000);
  await time.advance(remaining - 50);
  expect(signal.aborted).toBe(false);
  await time.advance(50);
  expect(signal.aborted).toBe(true);
});

test('keeps renewing when timers are always late', async () => {
  const [lease] = await grantLeases(1, '10s');
  for (let i = 0; i < 100; i++) {
    time.stall(700);
    await time.advance(1);
  }
  expect(lease?.held()).toBe(true);
});

test('granting an id again marks its previous lease lost', async () => {
  const [first] = await grantLeases(1, '10s');
  await time.advance(1_000);
  members.leases.delete(1n);
  const [second] = await grantLeases(1, '10s');
  expect(first?.lost).toBe('revoked');
  await time.advance(20_000);
  expect(second?.held()).toBe(true);
});

test('a response buffered during a pause counts from the send time of its request', async () => {
  const [lease] = await grantLeases(1, '10s');
  member.ignoredIds.add(1n);
  await time.advance(3_000);
  const sentMs = members.requests[0]?.atMs as number;
  time.stall(sentMs + 9_950 - time.monotonicMs() - 100);
  members.respond(1n, 10_000);
  expect(lease?.held()).toBe(true);
  expect(lease?.remaining).toBeLessThan(100);
});

test('a missing lease is revoked before its safe deadline and expired after it', async () => {
  const [revoked, expired] = await grantLeases(2, '10s');
  members.leases.delete(1n);
  await time.advance(4_000);
  expect(revoked?.lost).toBe('revoked');
  member.ignoredIds.add(2n);
  await time.advance(2_500);
  expect(members.requests.at(-1)?.ids).toEqual([2n]);
  time.stall(20_000);
  members.respond(2n, 0);
  expect(expired?.lost).toBe('expired');
});

test('an id has at most one renewal in flight', async () => {
  member.delayMs = 400;
  members.leases.set(5n, 10_000);
  const first = client.keepAliveOnce(5n);
  await time.advance(100);
  const second = client.keepAliveOnce(5n);
  const third = client.keepAliveOnce(5n);
  await time.advance(200);
  expect(members.requests.length).toBe(1);
  await time.advance(100);
  expect(await first).toEqual({ id: 5n, ttlMs: 10_000 });
  expect(members.requests.length).toBe(2);
  await time.advance(400);
  expect(await Promise.all([second, third])).toHaveLength(2);
  expect(members.requests.length).toBe(2);
});

test('ignores a response for an earlier incarnation of the id', async () => {
  const [first] = await grantLeases(1, '10s');
  member.ignoredIds.add(1n);
  await time.advance(3_000);
  expect(members.requests.length).toBe(1);
  await first?.revoke();
  const [second] = await grantLeases(1, '10s');
  const remaining = second?.remaining as number;
  members.respond(1n, 60_000);
  expect(second?.remaining).toBe(remaining);
  members.respond(1n, 0);
  expect(second?.held()).toBe(true);
});

test('fails over from an unresponsive member in time', async () => {
  start(2);
  const held = await grantLeases(10, '10s');
  await time.advance(10_000);
  const used = members.members.find(({ streams }) => streams.size > 0) as FakeMember;
  used.silent = true;
  await advanceInSteps(20_000, 100, () => expect(held.every((lease) => lease.held())).toBe(true));
  expect(members.requests.at(-1)?.member).not.toBe(used.endpoint);
});

test('accepts a response from the member that it left, if no other one responds', async () => {
  start(3);
  const [lease] = await grantLeases(1, '12s');
  // Longer than the response timeout of 3 s, as while a follower waits for an election.
  for (const each of members.members) each.delayMs = 3_500;
  await advanceInSteps(60_000, 500, () => expect(members.streams).toBeLessThanOrEqual(2));
  expect(lease?.held()).toBe(true);
});

test('closes the stream that it left once the new one responds', async () => {
  start(2);
  await grantLeases(1, '12s');
  await time.advance(100);
  const first = members.members.find(({ streams }) => streams.size > 0) as FakeMember;
  first.silent = true;
  await time.advance(8_000);
  expect([first.streams.size, members.streams]).toEqual([0, 1]);
});

test('replaces the stream in time if a single renewal gets no response', async () => {
  start(2);
  const held = await grantLeases(10, '10s');
  for (const each of members.members.slice(0, 1)) each.ignoredIds.add(3n);
  await advanceInSteps(40_000, 100, () => expect(held.every((lease) => lease.held())).toBe(true));
});

test('spreads missed renewals after an outage and preserves their phases', async () => {
  let randomCalls = 0;
  time.random = () => ((randomCalls++ * 37) % 101) / 101;
  const held = await grantLeases(3_000, '30s');
  await time.advance(60_000);
  const perSecond = (fromMs: number, toMs: number): number[] => {
    const counts = new Array<number>(Math.ceil((toMs - fromMs) / 1_000)).fill(0);
    for (const { atMs, ids } of members.requests) {
      if (atMs >= fromMs && atMs < toMs) (counts[Math.floor((atMs - fromMs) / 1_000)] as number) += ids.length;
    }
    return counts;
  };
  const baseline = Math.max(...perSecond(time.monotonicMs() - 20_000, time.monotonicMs()));
  member.down = true;
  members.break(member);
  await time.advance(8_000);
  member.down = false;
  const recoveredMs = time.monotonicMs();
  await advanceInSteps(20_000, 250, () => expect(held.every((lease) => lease.held())).toBe(true));
  const first = members.requests.findIndex(({ atMs }) => atMs >= recoveredMs);
  expect(members.requests[first]?.ids.length).toBeLessThan(100);
  expect(Math.max(...perSecond(recoveredMs, time.monotonicMs()))).toBeLessThan(2.5 * baseline);
  await time.advance(40_000);
  expect(Math.max(...perSecond(time.monotonicMs() - 20_000, time.monotonicMs()))).toBeLessThan(1.2 * baseline);
});

test('sends urgent renewals immediately after a long outage', async () => {
  const held = await grantLeases(50, '30s');
  await time.advance(10_100);
  member.down = true;
  members.break(member);
  await time.advance(21_000);
  member.down = false;
  const recoveredMs = time.monotonicMs();
  await time.advance(2_500);
  expect(new Set(members.idsSince(recoveredMs)).size).toBe(50);
  expect(held.every((lease) => lease.held())).toBe(true);
});

test('falls back to the etcd protocol until the connection breaks', async () => {
  member.batch = false;
  const [lease] = await grantLeases(1, '10s');
  await time.advance(60_000);
  expect(lease?.held()).toBe(true);
  expect(new Set(members.requests.map(({ protocol }) => protocol))).toEqual(new Set(['etcd']));
  expect(member.opened).toBe(2);
  member.batch = true;
  members.break(member);
  await time.advance(10_000);
  expect(members.requests.at(-1)?.protocol).toBe('batch');
});

test('with a preferred leader, the stream follows it once no renewal is in flight', async () => {
  start(3);
  await client.close();
  client = new Client({ endpoints: members.endpoints, clock: time, connect: members.connect, prefer: 'leader' });
  for (const each of members.members) each.delayMs = 400;
  const held = await grantLeases(50, '6s');
  for (const leader of [members.members[2], members.members[1]]) {
    members.leader = leader as FakeMember;
    await time.advance(90_000);
    expect(members.members.filter(({ streams }) => streams.size > 0)).toEqual([leader]);
    const nowMs = time.monotonicMs();
    await time.advance(6_000);
    expect(new Set(members.requests.filter(({ atMs }) => atMs >= nowMs).map((sent) => sent.member))).toEqual(
      new Set([members.leader.endpoint]),
    );
  }
  expect(members.members.map(({ opened }) => opened)).toEqual([1, 1, 1]);
  expect(held.every((lease) => lease.held())).toBe(true);
});

test('respects backpressure', async () => {
  members.backpressure = true;
  const waits = Array.from({ length: 2_500 }, (_, i) => {
    members.leases.set(BigInt(i + 1), 10_000);
    return client.keepAliveOnce(BigInt(i + 1));
  });
  await time.advance(1);
  expect(members.requests.map(({ ids }) => ids.length)).toEqual([1_000]);
  members.drain();
  await time.advance(1);
  members.drain();
  await time.advance(1);
  expect(members.requests.map(({ ids }) => ids.length)).toEqual([1_000, 1_000, 500]);
  expect(await Promise.all(waits)).toHaveLength(2_500);
});

test('limits renewals in flight to 10,000 with batches and 500 without', {
  tags: ['slow'],
}, async () => {
  for (const [batch, max] of [
    [true, 10_000],
    [false, 500],
  ] as const) {
    start();
    member.batch = batch;
    member.delayMs = 100;
    const waits = Array.from({ length: 2.5 * max }, (_, i) => {
      members.leases.set(BigInt(i + 1), 60_000);
      return client.keepAliveOnce(BigInt(i + 1));
    });
    const sent = (): number => members.requests.reduce((sum, { ids }) => sum + ids.length, 0);
    await time.advance(50);
    expect(sent()).toBe(max);
    await time.advance(100);
    expect(sent()).toBe(2 * max);
    await time.advance(500);
    expect(await Promise.all(waits)).toHaveLength(2.5 * max);
    expect(sent()).toBe(2.5 * max);
    await client.close();
  }
});

test('renews the lease nearest to its deadline first when responses are slow', {
  tags: ['slow'],
}, async () => {
  member.batch = false;
  member.delayMs = 1_000;
  // These fall due together, and renewing them all takes 20 s.
  const many = await grantLeases(10_000, '60s');
  const short = await client.lease({ ttl: '6s', id: 20_000n });
  for (let second = 0; second < 80; second++) {
    await time.advance(1_000);
    expect(short.held()).toBe(true);
  }
  expect(many.every((lease) => lease.held())).toBe(true);
});

test('the TTL of a grant ignores attempts that were never sent', async () => {
  await grantLeases(1, '60s');
  member.down = true;
  const granted = client.lease({ ttl: '3s', timeout: '10s' });
  await time.advance(2_900);
  member.down = false;
  await time.advance(500);
  expect((await granted).remaining).toBeGreaterThan(2_000);
});

test('revoke reports lease_not_found if earlier attempts were never sent', async () => {
  await grantLeases(1, '60s');
  member.down = true;
  const revoked = expect(client.revoke(99n)).rejects.toMatchObject({ code: 'lease_not_found', mayHaveApplied: false });
  await time.advance(1_000);
  member.down = false;
  await time.advance(1_000);
  await revoked;
});

test('closes the stream after one idle second', async () => {
  const [lease] = await grantLeases(1, '10s');
  await time.advance(5_000);
  expect(members.streams).toBe(1);
  await lease?.detach();
  await time.advance(900);
  expect(members.streams).toBe(1);
  await time.advance(200);
  expect(members.streams).toBe(0);
  expect(time.timers).toBe(0);
  const [next] = await grantLeases(1, '10s');
  await time.advance(20_000);
  expect(next?.held()).toBe(true);
});

test('creating and closing 10,000 leases leaks nothing', async () => {
  for (let round = 0; round < 100; round++) {
    const held = await grantLeases(100, '3600s');
    await Promise.all(held.map((lease) => lease.close()));
  }
  expect(members.leases.size).toBe(0);
  await time.advance(1_100);
  expect(time.timers).toBe(0);
});

test('closing the client reports every lease as closed', async () => {
  const [lease] = await grantLeases(1, '10s');
  const { signal } = lease as Lease;
  const reasons: string[] = [];
  lease?.addEventListener('lost', ({ reason }) => reasons.push(reason));
  await time.advance(5_000);
  await client.close();
  expect(signal.aborted).toBe(true);
  expect(reasons).toEqual(['closed']);
  expect(lease?.lost).toBe('closed');
  await lease?.close();
  expect(members.leases.has(1n)).toBe(true);
});

test('retries rejected renewals until the deadline, and reports the cause', async () => {
  const [lease] = await grantLeases(1, '10s');
  member.rejection = new CallFailure(grpcCodes.permissionDenied, 'etcdserver: permission denied', true);
  members.break(member);
  await time.advance(8_000);
  expect(lease?.held()).toBe(true);
  await time.advance(2_500);
  expect(lease?.signal.reason).toMatchObject({ code: 'lease_lost', cause: { code: 'permission_denied' } });
  expect(member.opened).toBeLessThan(40);
});

test('detach keeps the lease, while revoke and disposal remove it', async () => {
  const [one, two, three] = await grantLeases(3, '10s');
  await one?.detach();
  await two?.revoke();
  {
    await using scoped = three as Lease;
    expect(scoped.held()).toBe(true);
  }
  expect([...members.leases.keys()]).toEqual([1n]);
  expect([one, two, three].map((lease) => lease?.lost)).toEqual(['closed', 'revoked', 'closed']);
  await two?.revoke();
  await two?.close();
});
