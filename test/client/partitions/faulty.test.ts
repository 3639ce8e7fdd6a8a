/** What loops of crashes or closes, and callbacks that keep failing, cost a group of partitions. In simulated time. */
import { expect, test } from 'vitest';
import type { Client, PartitionsOptions } from '../../../src/client/client.ts';
import type { TestCluster } from '../../../src/testing/test-cluster.ts';
import { onHost } from '../on-host.ts';
import { simulated } from '../simulated.ts';
import { aborted, Owners } from './owners.ts';

const ttl = '5s';

/** Starts a process that joins and is killed after 300 ms, and waits until its restart is due. */
async function crashOnce(cluster: TestCluster, options: PartitionsOptions, downMs: number): Promise<void> {
  const host = cluster.process();
  await host.client().partitions('tenants', options, ({ signal }) => aborted(signal));
  await cluster.advance(300);
  host.kill();
  await cluster.advance(downMs);
}

/** Joins with a callback that fails. Returns the times of its runs. */
async function joinBroken(client: Client, count: number, cluster: TestCluster): Promise<number[]> {
  const runsMs: number[] = [];
  await client.partitions('tenants', { count, ttl, onError() {} }, () => {
    runsMs.push(cluster.clock.monotonicMs());
    throw new Error('no database');
  });
  return runsMs;
}

test.each([200, 3_000, 7_000])('V20: a crash loop with %i ms between restarts costs one share, once', (downMs) =>
  simulated(async ({ cluster }) => {
    const [owners, options] = [new Owners(), { count: 64, ttl }];
    for (const name of 'abc') await owners.join(cluster.client(), name, options);
    const served = [];
    for (let ms = 0; ms < 25_000; ms += 300 + downMs) {
      await crashOnce(cluster, options, downMs);
      served.push({ ms, count: owners.running.size });
    }
    expect(served.filter(({ ms, count }) => count < (ms < 7_000 ? 48 : 64))).toEqual([]);
  }),
);

test('a healthy instance that joins during a crash loop gets its share after the TTL', () =>
  simulated(async ({ cluster }) => {
    const [owners, options] = [new Owners(), { count: 4, ttl }];
    await owners.join(cluster.client(), 'a', options);
    for (let n = 0; n < 10; n++) await crashOnce(cluster, options, 700);
    await owners.join(cluster.client(), 'b', options);
    for (let n = 0; n < 6; n++) await crashOnce(cluster, options, 700);
    expect(owners.shares).toBe('aabb');
  }));

test('the restart of a crashed instance takes over its share, and nothing else moves', () =>
  simulated(async ({ cluster }) => {
    const [owners, options, host] = [new Owners(), { count: 6, ttl }, cluster.process()];
    await owners.join(cluster.client(), 'a', options);
    await host.client().partitions('tenants', options, ({ signal }) => aborted(signal));
    await cluster.advance('10s');
    host.kill();
    owners.starts = 0;
    await owners.join(cluster.client(), 'b', options);
    await cluster.advance('6s');
    expect([owners.shares, owners.starts]).toEqual(['aaabbb', 3]);
  }));

test('instances that start together, or just after one was closed, get their shares at once', () =>
  simulated(async ({ cluster }) => {
    const owners = new Owners();
    const join = (name) => owners.join(cluster.client(), name, { count: 12 });
    const [, , closed] = await Promise.all([...'abxdefghijkl'].map(join));
    await cluster.advance('1s');
    await closed.close();
    await join('c');
    await cluster.advance('1s');
    expect(owners.shares).toBe('abcdefghijkl');
  }));

test.each([
  ['on time', 0],
  ['late', 4_000],
])('an instance that closes just before it has run for the TTL is no crash, if the others see that %s', (_, lateMs) =>
  simulated(async ({ cluster, host, client }) => {
    const [owners, options] = [new Owners(), { count: 4, ttl: '15s' }];
    await owners.join(client, 'a', options);
    await cluster.advance('16s');
    const closed = await owners.join(cluster.client(), 'b', options);
    await cluster.advance(13_000 - lateMs);
    host.pause();
    await closed.close();
    await cluster.advance(lateMs);
    host.resume({ first: 'messages' });
    await owners.join(cluster.client(), 'c', options);
    await cluster.advance('1s');
    expect(owners.shares).toBe('aacc');
  }),
);

/** A group with a delay of 6 s. Each instance is on the host that its name gives. */
function delayedGroup(cluster: TestCluster) {
  const owners = new Owners();
  const connect = (host: string): Client => onHost(host, () => cluster.client());
  const group = {
    owners,
    /** For how long any partition had no owner during `advance`. */
    unownedMs: 0,
    join: (name: string) => owners.join(connect(name), name, { count: 12, ttl: '2s', rebalanceDelay: '6s' }),
    async advance(ms: number): Promise<void> {
      for (let passedMs = 0; passedMs < ms; passedMs += 100) {
        await cluster.advance(100);
        if (owners.running.size < 12) group.unownedMs += 100;
      }
    },
  };
  return group;
}

test.each([
  { lifeMs: 100, gapMs: 4_000, hosts: 'c' },
  { lifeMs: 3_000, gapMs: 5_000, hosts: 'c' },
  { lifeMs: 500, gapMs: 2_000, hosts: 'ccdd' },
])('V20: a loop of joins and closes leaves its share unowned for one delay in all: %j', ({ lifeMs, gapMs, hosts }) =>
  simulated(async ({ cluster }) => {
    const group = delayedGroup(cluster);
    for (const name of 'ab') await group.join(name);
    let looping = await group.join('c');
    await cluster.advance('13s');
    for (let round = 0; round < 8; round++) {
      await looping.close();
      await group.advance(gapMs);
      looping = await group.join(hosts[round % hosts.length]);
      await group.advance(lifeMs);
    }
    expect(group.unownedMs).toBeLessThanOrEqual(6_000);
    expect(group.owners.shares).toBe('aaaaaabbbbbb');
  }),
);

test('V20: a share without a successor is taken over although every instance restarts within the delay', () =>
  simulated(async ({ cluster }) => {
    const group = delayedGroup(cluster);
    const looping = [await group.join('a'), await group.join('b')];
    const removed = await group.join('c');
    await cluster.advance('13s');
    await removed.close();
    for (let round = 0; round < 8; round++) {
      await looping[round % 2].close();
      await group.advance(100);
      looping[round % 2] = await group.join('ab'[round % 2]);
      await group.advance(2_000);
    }
    expect(group.owners.shares).toBe('aaaaaabbbbbb');
  }));

test('each of two rolling restarts in a row moves each partition once', () =>
  simulated(async ({ cluster }) => {
    const group = delayedGroup(cluster);
    const instances = [await group.join('a'), await group.join('b'), await group.join('c')];
    await cluster.advance('7s');
    group.owners.starts = 0;
    for (const index of [2, 1, 0, 2, 1, 0]) {
      await instances[index].close();
      await group.advance(5_000);
      instances[index] = await group.join('abc'[index]);
      await group.advance(500);
    }
    expect([group.owners.starts, group.owners.shares]).toEqual([24, 'aaaabbbbcccc']);
  }));

test('V20: a healthy standby takes a partition that keeps failing, and keeps it', { tags: ['slow'] }, () =>
  simulated(async ({ cluster, client, other }) => {
    const owners = new Owners();
    const runsMs = await joinBroken(client, 1, cluster);
    await owners.join(other, 'b', { count: 1, ttl });
    await cluster.advance('10s');
    expect(owners.shares).toBe('b');
    await cluster.advance('5m');
    expect([owners.shares, owners.starts, runsMs.length <= 4]).toEqual(['b', 1, true]);
  }),
);

test('V20: the partition finds the one healthy standby behind several broken ones', () =>
  simulated(async ({ cluster }) => {
    const owners = new Owners();
    for (let n = 0; n < 6; n++) await joinBroken(cluster.client(), 1, cluster);
    await owners.join(cluster.client(), 'g', { count: 1, ttl });
    await cluster.advance('40s');
    expect(owners.shares).toBe('g');
  }));

test('V20: a broken instance is tried again after 3 minutes, and then after 6', { tags: ['slow'] }, () =>
  simulated(async ({ cluster, client, other }) => {
    const owners = new Owners();
    await owners.join(other, 'a', { count: 8, ttl });
    const runsMs = await joinBroken(client, 8, cluster);
    let shortSeconds = 0;
    for (let second = 0; second < 600; second++) {
      await cluster.advance('1s');
      expect(owners.running.size).toBeGreaterThanOrEqual(4);
      if (owners.running.size < 8) shortSeconds++;
    }
    const minutes = new Set(runsMs.map((ms) => Math.floor((ms - runsMs[0]) / 60_000)));
    expect([...minutes]).toEqual([0, 3, 9]);
    expect(shortSeconds).toBeLessThanOrEqual(3 * 10);
  }),
);

test('V20: if every callback fails everywhere, they back off as in one instance', { tags: ['slow'] }, () =>
  simulated(async ({ cluster }) => {
    const runs = await Promise.all([1, 2, 3, 4].map(() => joinBroken(cluster.client(), 16, cluster)));
    await cluster.advance('2m');
    const before = runs.flat().length;
    await cluster.advance('3m');
    // The pauses are from 15 to 45 s, and 30 s on average.
    expect((runs.flat().length - before) / 16).toBeCloseTo(6, -0.4);
  }),
);

test.each([
  [3, 12],
  [3, 1],
  [1, 12],
])('none of %i instances stays avoided for one of %i partitions that fails everywhere', (instances, count) =>
  simulated(async ({ cluster, client }) => {
    const work = ({ partition, signal }) => (partition === 0 ? Promise.reject(new Error('bad row')) : aborted(signal));
    for (let n = 0; n < instances; n++) {
      await cluster.client().partitions('tenants', { count, ttl, onError() {} }, work);
    }
    await cluster.advance('30s');
    expect(await client.listPartitions()).toMatchObject([
      { failing: [0], instances: Array(instances).fill({ status: 'ok' }) },
    ]);
  }),
);
