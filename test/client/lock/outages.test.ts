/** Tests locks of every mode during cluster outages and when the client is closed. */
import { describe, expect, test } from 'vitest';
import { TestCluster } from '../../../src/testing/test-cluster.ts';
import { simulated } from '../simulated.ts';

const queue = { prefix: 'job/' };
const ran = () => 'ran';

describe.each([
  ['lock', 'tryLock'],
  ['readLock', 'tryReadLock'],
  ['semaphore', 'trySemaphore'],
] as const)('%s', (method, tryMethod) => {
  const limit = method === 'semaphore' ? { limit: 2 } : {};
  const lock = (client, options, callback?) => client[method]('job', { ...limit, ...options }, callback);
  const tryLock = (client, options, callback?) => client[tryMethod]('job', { ...limit, ...options }, callback);

  test('returns the result if the release fails, and deletes the key after the outage', () =>
    simulated(async ({ cluster, client, other }) => {
      const result = await lock(client, { ttl: '10s' }, () => {
        cluster.kill(0);
        return 'done';
      });
      expect(result).toBe('done');
      await cluster.advance('15s');
      cluster.restart(0);
      await cluster.advance('6s');
      expect(await other.count(queue, { withLocks: true })).toBe(0);
    }));

  test('returns the result if the lease expires during the release', () =>
    simulated(async ({ host, client }) => {
      const result = await lock(client, { ttl: '2s' }, () => {
        host.slow(0, 2_300);
        return 'done';
      });
      expect(result).toBe('done');
    }));

  test('reports that the callback ran if the lock was lost under it', () =>
    simulated(async ({ cluster, host, client, other }) => {
      const flags = { retryable: false, mayHaveApplied: true };
      await expect(lock(client, {}, ({ key }) => other.delete(key))).rejects.toMatchObject({
        code: 'not_held',
        ...flags,
      });
      const cutOff = lock(client, { ttl: '2s' }, () => {
        host.isolate();
        return cluster.advance('3s');
      });
      await expect(cutOff).rejects.toMatchObject({ code: 'lease_lost', ...flags });
    }));

  test('waits for exactly its timeout or signal while the cluster is down', () =>
    simulated(async ({ cluster, client, timed }) => {
      cluster.kill(0);
      const stop = new AbortController();
      cluster.clock.after(20_000, () => stop.abort());
      const calls = [
        lock(client, { timeout: '40s' }),
        tryLock(client, { timeout: '12s', ttl: '9s' }),
        lock(client, { signal: stop.signal }),
      ];
      const error = {
        code: 'timeout',
        retryable: true,
        mayHaveApplied: false,
        message: expect.stringContaining('no member could be reached'),
      };
      expect(await Promise.all(calls.map(timed))).toMatchObject([
        { ms: 40_000, error },
        { ms: 12_000, error },
        { ms: 20_000, error: { code: 'cancelled' } },
      ]);
      await expect(tryLock(client, {})).rejects.toMatchObject({ code: 'unavailable', retryable: true });
    }));

  test.each([
    ['kill', 'restart'],
    ['pause', 'resume'],
  ] as const)('outlasts an outage longer than its TTL (%s)', (fail, recover) =>
    simulated(async ({ cluster, client, other, timed }) => {
      const blocker = await other.lock('job', { ttl: '60s' });
      const session = await client.session({ ttl: '3s' });
      const calls = [timed(lock(client, { session }, ran)), timed(lock(client, { ttl: '3s' }, ran))];
      await cluster.advance('1s');
      cluster[fail](0);
      calls.push(timed(lock(client, { ttl: '2s' }, ran)));
      await cluster.advance('14s');
      cluster[recover](0);
      await blocker.release({ timeout: '20s' });
      expect(await Promise.all(calls)).toMatchObject([
        { error: { code: 'lease_lost', retryable: false, mayHaveApplied: false } },
        { value: 'ran' },
        { value: 'ran' },
      ]);
    }),
  );

  test('a waiter whose key is deleted gets a retryable error', () =>
    simulated(async ({ cluster, client, other, timed }) => {
      await other.lock('job');
      const waiting = timed(lock(client, {}));
      await cluster.advance('1s');
      await other.delete(queue, { withLocks: true });
      expect(await waiting).toMatchObject({ error: { code: 'lease_lost', retryable: true, mayHaveApplied: false } });
    }));

  test('a try, or a timeout of 0, runs the callback only if the lock is free', () =>
    simulated(async ({ client, other }) => {
      for (const timeout of [0, Number.POSITIVE_INFINITY]) expect(await lock(client, { timeout }, ran)).toBe('ran');
      expect(await tryLock(client, {}, ran)).toBe('ran');
      expect(await other.count(queue, { withLocks: true })).toBe(0);
      await other.lock('job');
      expect(await tryLock(client, {}, ran)).toBeUndefined();
      await expect(lock(client, { timeout: 0 }, ran)).rejects.toMatchObject({ code: 'timeout', retryable: true });
      expect(await other.count(queue, { withLocks: true })).toBe(1);
    }));

  test('close removes waiters, including one that was just cancelled, and keeps held locks', () =>
    simulated(async ({ cluster, host, client, other, timed }) => {
      const held = await client.lock('job');
      const stop = new AbortController();
      const session = await client.session();
      const waits = [lock(client, {}), lock(client, { session }), client.election('job').campaign('me').next()].map(
        timed,
      );
      const cancelled = timed(lock(client, { signal: stop.signal }));
      await cluster.advance('1s');
      expect(await other.count(queue, { withLocks: true })).toBe(5);
      stop.abort();
      await cancelled;
      await client.close();
      expect((await other.list(queue, { withLocks: true })).items.map(({ createRevision }) => createRevision)).toEqual([
        held.token,
      ]);
      expect(await Promise.all(waits)).toMatchObject(Array(3).fill({ error: { code: 'closed' } }));
      expect(host.pending).toBe(0);
    }));
});

test('close gives up on a silent member after a second, and leaves no timer', () =>
  simulated(async ({ cluster, host, client, other, timed }) => {
    await other.lock('job');
    void timed(client.lock('job'));
    await cluster.advance('1s');
    host.isolate();
    void timed(client.election('other').observe().next());
    await cluster.advance('5s');
    expect((await timed(client.close())).ms).toBeLessThanOrEqual(1_000);
    await cluster.advance(1);
    expect(host.pending).toBe(0);
  }));

test('close removes more waiters than fit in a transaction, even if the test does not advance time', async () => {
  const cluster = await TestCluster.start({ members: 1 });
  const client = cluster.client();
  for (let i = 0; i < 130; i++) client.lock('job').catch(() => {});
  await cluster.advance('1s');
  await client.close();
  expect(await cluster.until(cluster.client().count(queue, { withLocks: true }))).toBe(1);
  await cluster.close();
  await expect(cluster.advance(1)).rejects.toMatchObject({ code: 'closed' });
});

test('a release that failed with a retryable error can be retried', () =>
  simulated(async ({ cluster, client }) => {
    const held = await client.lock('job');
    cluster.kill(0);
    await expect(held.release({ timeout: 100 })).rejects.toMatchObject({ retryable: true });
    cluster.restart(0);
    await held.release();
    expect(await client.count(queue, { withLocks: true })).toBe(0);
  }));

test('a lost lock is marked as lost before its deletion, even if the client is closed at once', () =>
  simulated(async ({ cluster, client, other }) => {
    const held = await client.lock('job');
    cluster.kill(0);
    await cluster.advance('20s');
    cluster.restart(0);
    await cluster.advance('5s');
    await expect(held.release()).rejects.toMatchObject({ code: 'lease_lost' });
    await client.close();
    const { items, revision } = await other.list(queue, { withLocks: true });
    expect([items, (await other.get(held.key, { revision: revision - 1n })).json().lost]).toEqual([[], true]);
  }));
