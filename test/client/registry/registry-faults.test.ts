/** Tests `registry.watch` in virtual time, under member failures, broken connections and compaction. */
import { expect, test } from 'vitest';
import type { Client, Instance, LeaseError } from '../../../src/client/client.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';

/** Watches a service and records its latest instance list. */
function watchService(client: Client, signal?: AbortSignal) {
  const seen = { lists: 0, addrs: undefined as readonly string[] | undefined, errors: [] as LeaseError[] };
  const onError = (error: LeaseError): void => void seen.errors.push(error);
  const lists = client.registry().watch('users', { signal, onError });
  const read = async (): Promise<void> => {
    for await (const instances of lists) {
      seen.lists++;
      seen.addrs = instances.map(({ addr }: Instance) => addr);
    }
  };
  return Object.assign(seen, { done: read() });
}

test('keeps the last list during faults and catches up afterwards', {
  tags: ['slow'],
}, async () => {
  await using cluster = await TestCluster.start({ members: 3 });
  const other = cluster.client();
  await cluster.until(
    async () => {
      const process = cluster.process();
      const stop = new AbortController();
      const seen = watchService(process.client(), stop.signal);
      const registry = other.registry({ ttl: '60s' });
      const first = await registry.register('users', { addr: 'h:1' });
      await cluster.advance('1s');
      expect(seen.addrs).toEqual(['h:1']);
      process.disconnect();
      await registry.register('users', { addr: 'h:2' });
      await cluster.advance('5s');
      expect(seen.addrs).toEqual(['h:1', 'h:2']);
      process.isolate();
      await first.close();
      await registry.register('users', { addr: 'h:3' });
      const { revision } = await other.put('elsewhere', 'x');
      await other.compact(revision, { physical: true });
      await cluster.advance('20s');
      expect(seen.addrs).toEqual(['h:1', 'h:2']);
      process.disconnect();
      process.heal();
      await cluster.advance('10s');
      expect(seen.addrs).toEqual(['h:2', 'h:3']);
      const { lists } = seen;
      for (const index of [0, 1, 2]) cluster.kill(index);
      await cluster.advance('20s');
      expect(seen.addrs).toEqual(['h:2', 'h:3']);
      for (const index of [0, 1, 2]) cluster.restart(index);
      await cluster.advance('20s');
      await registry.register('users', { addr: 'h:4' });
      await cluster.advance('1s');
      expect(seen.addrs).toEqual(['h:2', 'h:3', 'h:4']);
      expect(seen.lists).toBe(lists + 1);
      stop.abort();
      await seen.done;
    },
    { within: '1h' },
  );
});

test('reports errors to onError and retries if started during an outage', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  await cluster.until(async () => {
    await cluster.client().put('users/a', '{"Addr":"h:1"}');
    cluster.kill(0);
    const client = cluster.process().client();
    const seen = watchService(client);
    await cluster.advance('30s');
    expect(seen.lists).toBe(0);
    expect(seen.errors.length).toBeGreaterThan(1);
    expect(seen.errors.every(({ retryable }) => retryable)).toBe(true);
    cluster.restart(0);
    await cluster.advance('10s');
    expect(seen.addrs).toEqual(['h:1']);
    const done = expect(seen.done).rejects.toMatchObject({ code: 'closed' });
    await client.close();
    await done;
  });
});

test('coalesces a thousand concurrent changes into a few lists', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  await cluster.until(async () => {
    const other = cluster.client();
    const { id } = await other.grant('10s');
    const stop = new AbortController();
    const seen = watchService(cluster.process().client(), stop.signal);
    await cluster.advance('1s');
    for (let i = 0; i < 1_000; i += 100) {
      await other
        .txn()
        .then((t) =>
          Array.from({ length: 100 }, (_, j) => t.put(`users/${i + j}`, `{"Addr":"h:${i + j}"}`, { lease: id })),
        )
        .commit();
    }
    await cluster.advance('1s');
    expect(seen.addrs).toHaveLength(1_000);
    expect(seen.lists).toBeLessThanOrEqual(12);
    const { lists } = seen;
    await cluster.advance('15s');
    expect(seen.addrs).toEqual([]);
    expect(seen.lists).toBe(lists + 1);
    stop.abort();
    await seen.done;
  });
});

test('a slow loop learns that an instance of its last list has gone', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const registry = cluster.client().registry();
  await cluster.until(async () => {
    const gone = [];
    const stop = new AbortController();
    const lists = registry.watch('users', { signal: stop.signal, gone: ({ addr }) => gone.push(addr) });
    const nextAddrs = async () => (await lists.next()).value?.map(({ addr }) => addr);
    expect(await nextAddrs()).toEqual([]);
    await registry.register('users', { addr: 'h:1' });
    const second = await registry.register('users', { addr: 'h:2' });
    await cluster.advance('1s');
    expect(await nextAddrs()).toEqual(['h:1', 'h:2']);
    await second.close();
    await cluster.advance('1s');
    const next = nextAddrs();
    await cluster.advance('1s');
    stop.abort();
    expect(await next).toEqual(['h:1']);
    expect(gone).toEqual(['h:2']);
  });
});
