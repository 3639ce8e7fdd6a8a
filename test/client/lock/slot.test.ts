/** The slots of a semaphore's holders, in simulated time. */
import { expect, test } from 'vitest';
import { countTraffic } from '../../../scripts/bench/hand-offs.ts';
import { Prng } from '../../../src/base/prng.ts';
import { Client, type Held, LeaseError } from '../../../src/client/client.ts';
import { sleep } from '../../../src/client/clock.ts';
import type { Connect } from '../../../src/client/transport/channel.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { asOnEtcd } from '../as-on-etcd.ts';
import { simulated } from '../simulated.ts';

/** Holders with and without a slot contend, while their processes are paused, cut off and disconnected. */
async function contend(seed: number, rounds: number): Promise<void> {
  await using cluster = await TestCluster.start({ seed });
  const random = new Prng(seed);
  // Above 4, holders rely on each other's notes of the free slots.
  const limit = [2, 6, 3, 5, 4, 9][seed % 6];
  const holders = new Map<Held, number | undefined>();
  const seen = new Set<number | undefined>();
  const hosts = Array.from({ length: limit + 3 }, () => cluster.process());
  const work = async (host, index): Promise<void> => {
    const client = index % 2 === 0 ? host.client() : asOnEtcd(host.client());
    for (let round = 0; round < rounds; round++) {
      const options = { limit, slot: random.chance(0.8), ttl: '2s' };
      await client[random.chance(0.2) ? 'trySemaphore' : 'semaphore']('ids', options, async (held) => {
        const slot = options.slot ? held.slot : undefined;
        const others = [...holders].filter(([each]) => each.held()).map(([, each]) => each);
        expect(others.length).toBeLessThan(limit);
        if (slot !== undefined) expect(others).not.toContain(slot);
        holders.set(held, slot);
        seen.add(slot);
        await sleep(host.clock, random.pick([0, 5, 300]));
        holders.delete(held);
      }).catch((error) => expect(error).toBeInstanceOf(LeaseError));
    }
  };
  let isDone = false;
  const done = Promise.all(hosts.map(work)).finally(() => (isDone = true));
  const injectFaults = async (): Promise<void> => {
    while (!isDone) {
      await sleep(cluster.clock, random.between(100, 500));
      const host = random.pick(hosts);
      random.pick([() => host.pause(), () => host.isolate('answers'), () => host.disconnect()])();
      await sleep(cluster.clock, random.pick([50, 3_000]));
      host.resume();
      host.heal();
    }
  };
  await cluster.until(Promise.all([done, injectFaults()]), { within: '1h' });
  expect(seen).toEqual(new Set([undefined, ...Array(limit).keys()]));
}

test('F8: simultaneous holders have different slots below the limit, under faults', () => contend(1, 20));

test.each([2, 3, 4, 5, 6, 7, 9, 11])('F8: slots, seed %i', { tags: ['slow'] }, (seed) => contend(seed, 100));

test('a claim that arrives late does not replace the slot that the holder was given', () =>
  simulated(async ({ cluster, client, other }) => {
    const { calls } = client.clientContext;
    const [call, claims] = [calls.call.bind(calls), []];
    const options = { limit: 2, slot: true };
    let first: Held;
    calls.call = async (name, request, ...rest) => {
      if (request.success?.[0]?.requestPut?.ignoreLease) claims.push(request);
      // The other client takes the slot that this one has chosen.
      if (claims.length === 1) first ??= await other.semaphore('ids', options);
      return await call(name, request, ...rest);
    };
    await client.semaphore('ids', options);
    expect(claims).toHaveLength(2);
    await call('txn', claims[0], { kind: 'repeatable' }, {});
    await first.release();
    expect((await cluster.client().semaphore('ids', options)).slot).toBe(first.slot);
  }));

/** A client whose calls and their bytes, in both directions, are counted. */
function countedClient(cluster: TestCluster, work: { calls: number; bytes: number }): Client {
  const host = cluster.process();
  const connect: Connect = (endpoint) => {
    const channel = host.connect(endpoint);
    const unary = channel.unary.bind(channel);
    channel.unary = async (path, request, options) => {
      const response = await unary(path, request, options);
      work.calls++;
      work.bytes += request.length + response.length;
      return response;
    };
    return channel;
  };
  return asOnEtcd(new Client({ endpoints: cluster.endpoints, clock: host.clock, connect }));
}

test('a slot costs the same with 1,000 holders as with 10, also if they arrive together', { tags: ['slow'] }, () =>
  simulated(async ({ cluster }) => {
    const costs = [];
    for (const holders of [10, 1_000]) {
      const [name, options] = [`ids-${holders}`, { limit: 1_024, slot: true }];
      const [burst, next] = [0, 1].map(() => ({ calls: 0, bytes: 0 }));
      await using client = countedClient(cluster, burst);
      const held = await Promise.all(Array.from({ length: holders }, () => client.semaphore(name, options)));
      expect(new Set(held.map(({ slot }) => slot)).size).toBe(holders);
      await using newcomer = countedClient(cluster, next);
      await newcomer.semaphore(name, options);
      costs.push({ burstBytes: burst.bytes / holders, burstCalls: burst.calls / holders, ...next });
    }
    for (const [name, few] of Object.entries(costs[0])) expect(costs[1][name], name).toBeLessThan(1.5 * few);
  }),
);

test('slots that were freed in any order are found again, until all are taken', () =>
  simulated(async ({ client, other }) => {
    const [random, options] = [new Prng(1), { limit: 100, slot: true }];
    let held: Held[] = [];
    for (let round = 0; round < 3; round++) {
      while (held.length < 100) held.push(await random.pick([client, other]).semaphore('ids', options));
      expect(held.map(({ slot }) => slot).sort((a, b) => a - b)).toEqual([...Array(100).keys()]);
      const freed = held.filter(({ slot }) => (round === 0 ? slot % 2 === 0 : random.chance(0.2)));
      await Promise.all(freed.map((each) => each.release()));
      held = held.filter((each) => !freed.includes(each));
    }
  }));

test.each([1, 3, 40])('F8: %i claims without a note, as release 0.6.0 writes them, are respected', (claims) =>
  simulated(async ({ client, other }) => {
    await client.semaphore('ids', { limit: 1_024, slot: true });
    for (let slot = 1; slot <= claims; slot++) {
      const { key } = await other.semaphore('ids', { limit: 1_024 });
      await other.put(key, JSON.stringify({ client: 'leasehold', host: 'old', pid: 1, slot }), { ignoreLease: true });
    }
    expect((await client.semaphore('ids', { limit: 1_024, slot: true })).slot).toBe(claims + 1);
  }),
);

test('a slot stays claimed if unlock fails to delete the key', () =>
  simulated(async ({ client, other }) => {
    const held = await client.semaphore('ids', { limit: 2, slot: true });
    const { calls } = other.clientContext;
    const call = calls.call.bind(calls);
    calls.call = (name, request, ...rest) =>
      request.success?.[0]?.requestDeleteRange ? Promise.reject(new Error('failed')) : call(name, request, ...rest);
    await expect(other.unlock('ids')).rejects.toThrow('failed');
    expect((await client.get(held.key)).json()).toMatchObject({ slot: held.slot, unlockedBy: expect.any(String) });
    expect(await Array.fromAsync(client.scanLocks())).toMatchObject([{ holders: [{ slot: held.slot }] }]);
  }));

test('a slot costs two calls, and a holder that has not asked for one pays nothing and cannot read it', () =>
  simulated(async ({ cluster, host }) => {
    const traffic = { calls: 0, watches: 0, events: 0 };
    const connect = countTraffic(host.connect, traffic);
    await using client = new Client({ endpoints: cluster.endpoints, clock: host.clock, connect });
    const options = { limit: 1_024, session: await client.session() };
    traffic.calls = 0;
    await client.semaphore('ids', { ...options, slot: true });
    expect(traffic.calls).toBe(3);
    const plain = await client.semaphore('ids', options);
    expect(traffic.calls).toBe(4);
    expect(() => plain.slot).toThrow('ask for one with client.semaphore(name, { limit, slot: true })');
    await expect(client.lock('a', { slot: true })).rejects.toThrow('there is no option slot');
  }));
