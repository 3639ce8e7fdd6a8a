/** Tests the public API of `leasehold/client/testing`: lease expiry, member failures and partitions in virtual time. */
import { expect, test } from 'vitest';
import { LeaseError } from '../../src/client/errors.ts';
import { TestCluster } from '../../src/testing/test-cluster.ts';

test('the documented example: a lease survives a leader failure and then expires', async () => {
  await using cluster = await TestCluster.start({ members: 3 });
  const client = cluster.client({ namespace: '/app/' });
  await cluster.until(async () => {
    const { id } = await client.grant('10s');
    await client.put('k', 'v', { lease: id });
    const killed = await cluster.killLeader();
    expect(await cluster.untilLeader()).not.toBe(killed);
    expect((await client.timeToLive(id)).ttl).toBeGreaterThanOrEqual(9n);
    expect(await client.get('k')).toBeDefined();
    await cluster.advance('15s');
    expect((await client.timeToLive(id)).ttl).toBe(-1n);
    expect(await client.get('k')).toBeUndefined();
    cluster.restart(killed);
    await cluster.advance('2s');
    const [first, ...others] = [0, 1, 2].map((index) => cluster.status(index).digest);
    expect(others).toEqual([first, first]);
  });
});

test('a ten-minute lease expires on time', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const client = cluster.client();
  const { id, sent } = await cluster.until(client.grant('10m'));
  await cluster.advance(600_000 + sent.monotonicMs - cluster.clock.monotonicMs());
  expect((await cluster.until(client.timeToLive(id))).ttl).toBeGreaterThanOrEqual(0n);
  // Allow 1/500 for clock drift, plus a few ticks.
  await cluster.advance(1_200 + 100);
  expect((await cluster.until(client.timeToLive(id))).ttl).toBe(-1n);
});

test('a 300 ms lease stays held for a minute, and expires within 50 ms of its TTL without renewals', {
  tags: ['slow'],
}, async () => {
  await using cluster = await TestCluster.start({ members: 3 });
  const client = cluster.client();
  await cluster.until(async () => {
    await cluster.untilLeader();
    const others = cluster.client();
    const leases = await Promise.all(Array.from({ length: 10 }, () => others.lease({ ttl: '2s' })));
    const short = await client.lease({ ttl: '300ms', exact: true });
    for (let second = 0; second < 60; second++) {
      await cluster.advance('1s');
      await others.put('k', `${second}`);
      expect(short.held()).toBe(true);
    }
    expect(leases.every((each) => each.held())).toBe(true);
    const { id, sent } = await client.grant('300ms', { exact: true });
    await client.put('k', 'v', { lease: id });
    for await (const { type } of client.watch('k')) if (type === 'delete') break;
    const livedMs = cluster.clock.monotonicMs() - sent.monotonicMs;
    expect(livedMs).toBeGreaterThanOrEqual(300);
    expect(livedMs).toBeLessThan(350);
  });
});

test('an isolated leader is replaced, and writes to it fail', async () => {
  await using cluster = await TestCluster.start({ members: 3 });
  await cluster.until(async () => {
    const old = await cluster.untilLeader();
    const [endpoint] = cluster.endpoints.slice(old, old + 1);
    const minority = cluster.client({ endpoints: [endpoint as string] });
    const majority = cluster.client({ endpoints: cluster.endpoints.filter((each) => each !== endpoint) });
    cluster.isolate(old);
    await majority.put('k', 'majority', { timeout: '20s' });
    await expect(minority.put('k', 'minority', { timeout: '3s' })).rejects.toBeInstanceOf(LeaseError);
    expect(cluster.leader).not.toBe(old);
    cluster.heal();
    await cluster.advance('3s');
    expect(String((await minority.get('k'))?.value)).toBe('majority');
  });
});

test('a member that is far behind gets a snapshot', { tags: ['slow'] }, async () => {
  await using cluster = await TestCluster.start({ members: 3 });
  await cluster.until(async () => {
    const lagging = ((await cluster.untilLeader()) + 1) % 3;
    cluster.kill(lagging);
    const client = cluster.client();
    for (let i = 0; i < 700; i++) await client.put(`k${i % 7}`, `v${i}`);
    await cluster.advance('3s');
    cluster.restart(lagging);
    await cluster.advance('5s');
    const [first, ...others] = [0, 1, 2].map((index) => cluster.status(index).digest);
    expect(others).toEqual([first, first]);
  });
});

test('reports timeouts, invalid members and use after stop', async () => {
  const cluster = await TestCluster.start({ members: 1 });
  const never = new Promise<void>(() => {});
  await expect(cluster.until(never, { within: '2s' })).rejects.toMatchObject({ code: 'timeout' });
  await expect(cluster.until(Promise.reject(new Error('mine')))).rejects.toThrow('mine');
  expect(() => cluster.kill(1)).toThrow(/indexes start at 0/);
  expect(() => cluster.client({ endpoints: ['elsewhere:2379'] })).toThrow(/no member of the cluster/);
  await expect(TestCluster.start({ members: 0 })).rejects.toMatchObject({ code: 'invalid_argument' });
  await cluster.stop();
  await expect(cluster.advance('1s')).rejects.toMatchObject({ code: 'closed' });
});

test.each(['isolate', 'pause'] as const)(
  'after %s of the leader, untilLeader waits for its successor',
  async (fault) => {
    await using cluster = await TestCluster.start({ members: 3 });
    const old = await cluster.untilLeader();
    cluster[fault](old);
    expect(await cluster.untilLeader()).not.toBe(old);
  },
);
