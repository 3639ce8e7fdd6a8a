/** The slots of a semaphore's holders, in simulated time. */
import { expect, test } from 'vitest';
import { countTraffic } from '../../../scripts/bench/hand-offs.ts';
import { Prng } from '../../../src/base/prng.ts';
import { Client, type Held, LeaseError } from '../../../src/client/client.ts';
import { sleep } from '../../../src/client/clock.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { asOnEtcd } from '../as-on-etcd.ts';
import { simulated } from '../simulated.ts';

/** Holders with and without a slot contend, while their processes are paused, cut off and disconnected. */
async function contend(seed: number, rounds: number): Promise<void> {
  await using cluster = await TestCluster.start({ seed });
  const random = new Prng(seed);
  const limit = 2 + (seed % 3);
  const holders = new Map<Held, number | undefined>();
  const seen = new Set<number | undefined>();
  const hosts = Array.from({ length: 6 }, () => cluster.process());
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

test.each([2, 3, 4, 5, 6, 7, 8, 9])('F8: slots, seed %i', { tags: ['slow'] }, (seed) => contend(seed, 200));

test('a claim that arrives late does not replace the slot that the holder was given', () =>
  simulated(async ({ cluster, client, other }) => {
    const { calls } = client.core;
    const [call, claims] = [calls.call.bind(calls), []];
    calls.call = (name, request, ...rest) => {
      if (request.success?.[0]?.requestPut?.ignoreLease) claims.push(request);
      return call(name, request, ...rest);
    };
    const options = { limit: 2, slot: true };
    const first = await other.semaphore('ids', options);
    // After the claim and these two writes, the next token has the same remainder.
    await other.put('a', '');
    await other.put('b', '');
    await client.semaphore('ids', options);
    expect(claims).toHaveLength(2);
    await call('txn', claims[0], { kind: 'repeatable' }, {});
    await first.release();
    expect((await cluster.client().semaphore('ids', options)).slot).toBe(first.slot);
  }));

test('a slot stays claimed if unlock fails to delete the key', () =>
  simulated(async ({ client, other }) => {
    const held = await client.semaphore('ids', { limit: 2, slot: true });
    const { calls } = other.core;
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
