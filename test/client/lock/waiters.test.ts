/**
 * Tests which waiters a release wakes, and how many RPCs that takes.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { trafficPerHandOff, workloads } from '../../../scripts/bench/hand-offs.ts';
import { Prng } from '../../../src/base/prng.ts';
import type { Held } from '../../../src/client/client.ts';
import { simulated } from '../simulated.ts';

test.each(Object.entries(workloads))('a hand-off takes two to three calls: %s', (_label, workload) =>
  simulated(async ({ cluster: { endpoints }, host: { connect, clock } }) => {
    const { calls } = await trafficPerHandOff({ endpoints, connect, clock }, workload, 60);
    expect(calls).toBeGreaterThanOrEqual(2);
    expect(calls).toBeLessThanOrEqual(3);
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
