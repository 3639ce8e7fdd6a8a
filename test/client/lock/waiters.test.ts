/**
 * Tests which waiters a release wakes, and how many RPCs that takes.
 * @module-tag slow
 */
import { describe, expect, test, vi } from 'vitest';
import { trafficPerHandOff, workloads } from '../../../scripts/bench/hand-offs.ts';
import { Prng } from '../../../src/base/prng.ts';
import type { Held } from '../../../src/client/client.ts';
import { sleep } from '../../../src/client/clock.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { simulated } from '../simulated.ts';

describe.each(Object.entries(workloads))('%s', (label, workload) => {
  const measure = async (waiters: number, clients: number) => {
    await using cluster = await TestCluster.start({ members: 1 });
    const { connect, clock } = cluster.process();
    const connection = { endpoints: cluster.endpoints, connect, clock };
    return await cluster.until(trafficPerHandOff(connection, workload, { waiters, clients }));
  };

  test('the waiters of one client share their reads and their watch', async () => {
    const { calls, watches, events } = await measure(200, 1);
    expect(calls).toBeLessThan(2.1);
    expect(watches).toBeLessThan(0.1);
    expect(events).toBeLessThan(1.1);
  });

  test('the traffic per hand-off between clients does not grow with the waiters', async () => {
    const [few, many] = [await measure(80, 80), await measure(240, 240)];
    // The request, a read far from the front and one near it, the search for foreign keys, and the release.
    expect(many.calls).toBeLessThanOrEqual(5);
    expect(many.events).toBeLessThan(1.3 * few.events);
  });

  test.each([1, 30])('with %i clients, a hand-off takes as long as one write', async (clientCount) => {
    await using cluster = await TestCluster.start({ members: 3 });
    const host = cluster.process();
    const { clock } = host;
    const delayMs = 5;
    const clients = Array.from({ length: clientCount }, () => host.client());
    await cluster.until(async () => {
      const gate = await clients[0].lock('bench/waiters');
      let lastReleaseMs = 0;
      let releases = Promise.resolve();
      const release = (held: Held) => {
        releases = releases.then(async () => {
          await sleep(clock, 10 * delayMs);
          lastReleaseMs = clock.monotonicMs();
          await held.release();
        });
        return releases;
      };
      const handOffsMs: number[] = [];
      const waits = Array.from({ length: 30 }, async (_, index) => {
        const held = await workload(clients[index % clientCount], {}, index);
        handOffsMs.push(clock.monotonicMs() - lastReleaseMs);
        await release(held);
      });
      // The queue drains before the first periodic check, which could coincide with a hand-off.
      await cluster.advance('500ms');
      for (const index of cluster.endpoints.keys()) host.slow(index, delayMs);
      const startMs = clock.monotonicMs();
      await clients[0].put('key', '');
      const writeMs = clock.monotonicMs() - startMs;
      await Promise.all([release(gate), ...waits]);
      // Readers that wait far from the front get the lock by a read.
      const readMs = clientCount > 1 && label.includes('readers') ? writeMs : 0;
      expect(Math.max(...handOffsMs)).toBeLessThan(writeMs + readMs + delayMs);
    });
  });
});

test('10,000 readers that get the lock together take few reads', () =>
  simulated(async ({ cluster, client, other }) => {
    const writer = await other.lock('job');
    const readers = Promise.all(Array.from({ length: 10_000 }, () => client.readLock('job')));
    await cluster.advance('2s');
    const call = vi.spyOn(client.clientContext.calls, 'call');
    await writer.release();
    await readers;
    expect(call.mock.calls.length).toBeLessThan(10);
  }));

test.each([0, 10])('a waiter behind %i other clients and one of its own notices the deletion of its key', (count) =>
  simulated(async ({ cluster, client, other, timed }) => {
    for (let i = 0; i <= count; i++) other.lock('job').catch(() => {});
    await cluster.advance('100ms');
    client.lock('job').catch(() => {});
    await cluster.advance('100ms');
    const last = timed(client.lock('job'));
    await cluster.advance('100ms');
    const { items } = await other.list(
      { prefix: 'job/' },
      { withLocks: true, sort: { by: 'createRevision', order: 'descending' } },
    );
    await other.delete(items[0].key);
    const { error, ms } = await last;
    expect(error).toMatchObject({ code: 'lease_lost' });
    expect(ms).toBeLessThan(200);
  }),
);

test.each([1, 3, 9])('the oldest %i requests hold a semaphore after any release or cancellation', (limit) =>
  simulated(async ({ cluster, client }) => {
    const prng = new Prng(BigInt(limit), 'departures');
    const queue: { stop: AbortController; held?: Held }[] = [];
    for (let i = 0; i < 30; i++) {
      const request = { stop: new AbortController() };
      queue.push(request);
      client.semaphore('job', { limit, signal: request.stop.signal }).then(
        (held) => Object.assign(request, { held }),
        () => {},
      );
      await cluster.advance(50);
    }
    while (queue.length > 0) {
      expect(queue.map(({ held }) => held !== undefined)).toEqual(queue.map((_, index) => index < limit));
      const [{ stop, held }] = queue.splice(
        prng.below(prng.chance(0.5) ? queue.length : Math.min(limit, queue.length)),
        1,
      );
      stop.abort();
      await held?.release();
      await cluster.advance(100);
    }
  }),
);

test('a dead waiter occupies one slot, and does not delay the waiters behind it', () =>
  simulated(async ({ cluster, host, client, other }) => {
    const holders = [await other.semaphore('job', { limit: 2 }), await other.semaphore('job', { limit: 2 })];
    client.semaphore('job', { limit: 2, ttl: '60s' }).catch(() => {});
    await cluster.advance('1s');
    host.kill();
    const next = other.semaphore('job', { limit: 2, timeout: '2s' }, () => 'ran');
    await cluster.advance('1s');
    for (const held of holders) await held.release();
    expect(await next).toBe('ran');
  }));

test.each([2, 9])('a waiter of limit %i notices a release that was compacted while it was disconnected', (limit) =>
  simulated(async ({ cluster, host, client, other }) => {
    const session = await other.session();
    for (let i = 0; i < 2 * limit; i++) other.semaphore('job', { limit, session }).catch(() => {});
    await cluster.advance('1s');
    const next = client.semaphore('job', { limit, timeout: '10s' }, () => 'ran');
    await cluster.advance('1s');
    host.isolate();
    host.disconnect();
    await session.close();
    await other.compact((await other.put('unrelated', '')).revision);
    host.heal();
    expect(await next).toBe('ran');
  }),
);

test('invalid arguments are rejected with the remedy', () =>
  simulated(async ({ client }) => {
    for (const options of [
      undefined,
      3,
      {},
      { limit: 0 },
      { limit: 1.5 },
      { limit: '3' },
      { limit: Number.POSITIVE_INFINITY },
    ]) {
      await expect(client.semaphore('job', options as never)).rejects.toThrow(
        typeof options !== 'object' ? 'client.semaphore(name, { limit' : 'as in { limit: 3 }',
      );
    }
    await expect(client.lock('job', {}, Promise.resolve() as never)).rejects.toThrow('must be a function');
    await expect(client.lock('job', { timeout: Number.NaN })).rejects.toThrow('timeout NaN');
    expect(await client.leases()).toEqual([]);
  }));
