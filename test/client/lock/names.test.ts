/** F13: data and longer names under a name neither block its lock nor lead its election. */
import { describe, expect, test } from 'vitest';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { asOnEtcd } from '../as-on-etcd.ts';
import { simulated } from '../simulated.ts';

/** Stores keys under `a/` that resemble a lock's more and more. */
async function addNeighbors(client) {
  const lease = await client.lease({ ttl: '1h' });
  for (const key of ['a/total', 'a/42', 'a/limit:none', 'a/shared:1', 'a/5f3a9c0b12de', 'a/1736283123456-1']) {
    for (const value of ['1', '2']) await client.put(key, value);
  }
  for (const key of ['a/17', 'a/1736283123456', 'a/10.0.0.1:80']) {
    for (const value of ['1', '2']) await client.put(key, value, { lease });
  }
  await client.lock('a/b');
  await client.semaphore('a/limit:3:1', { limit: 5 });
  await client.election('a/eu').campaign('eu').next();
}

describe.each([
  ['leasehold', (client) => client],
  ['etcd', asOnEtcd],
])('on %s', (_, adapt) => {
  const beside = (run) =>
    simulated(async ({ cluster }) => {
      const [client, other] = [1, 2].map(() => adapt(cluster.client({ namespace: 'team/x/' })));
      await addNeighbors(other);
      await run({ cluster, client, other });
    });

  test.each(['lock', 'tryLock', 'readLock', 'tryReadLock', 'semaphore', 'trySemaphore'])(
    '%s acquires a free name, and excludes a writer until it releases',
    (method) =>
      beside(async ({ cluster, client, other }) => {
        const held = await client[method]('a', { timeout: 0, ...(/emaphore/.test(method) && { limit: 2 }) });
        const { revision } = await other.list('a');
        expect(await other.tryLock('a')).toBeUndefined();
        expect((await other.list('a')).revision).toBe(revision);
        let next: { token: bigint } | undefined;
        void other.lock('a').then((lock) => (next = lock));
        await cluster.advance('30s');
        expect(next).toBeUndefined();
        await held.release();
        await cluster.advance('100ms');
        expect(next.token).toBeGreaterThan(held.token);
      }),
  );

  test('waiters far from the front acquire in order, with thousands of keys between them', () =>
    beside(async ({ cluster, client }) => {
      const [held, order] = [await client.lock('a'), []];
      const waits = [];
      for (let place = 0; place < 6; place++) {
        await Promise.all(Array.from({ length: 250 }, (_, n) => client.put(`a/${place}${n}/total`, '')));
        waits.push(adapt(cluster.client({ namespace: 'team/x/' })).lock('a', () => order.push(place)));
        await cluster.advance('200ms');
      }
      expect(order).toEqual([]);
      await Promise.all([held.release(), ...waits]);
      expect(order).toEqual([0, 1, 2, 3, 4, 5]);
    }));

  test('a callback may lock a shorter or a longer name', () =>
    beside(async ({ client }) => {
      expect(await client.lock('a/c', () => client.lock('a', () => client.lock('a/d', () => 'all')))).toBe('all');
    }));

  test('only a candidate leads', () =>
    beside(async ({ cluster, client, other }) => {
      const observed = [];
      const leaders = other.election('a').observe();
      const observing = (async () => {
        for await (const leader of leaders) observed.push(leader?.text);
      })();
      expect(await other.election('a').leader()).toBeUndefined();
      await other.put('a/config', 'data');
      const terms = client.election('a').campaign('global');
      await terms.next();
      expect([(await other.election('a').leader()).text, (await other.election('a/eu').leader()).text]).toEqual([
        'global',
        'eu',
      ]);
      await terms.return();
      await cluster.advance('1s');
      await Promise.all([leaders.close(), observing]);
      expect(observed).toEqual([undefined, 'global', undefined]);
    }));

  test("the keys of etcd's clients hold the lock, also with a chosen lease or after a move to another", () =>
    beside(async ({ client, other }) => {
      const [chosen, generated] = [await other.lease({ ttl: '1m', id: 0x2an }), await other.lease({ ttl: '1m' })];
      const cases = [
        ['a/2a', [chosen]],
        [`a/${generated.id.toString(16)}`, [generated, chosen]],
      ];
      for (const [key, leases] of cases) {
        for (const lease of leases) await other.put(key, '', { lease });
        expect(await client.tryLock('a')).toBeUndefined();
        await other.delete(key);
      }
      expect(await client.tryLock('a')).toBeDefined();
    }));

  test('a holder that writes to its key without a lease keeps the lock', () =>
    beside(async ({ client, other }) => {
      await client.put((await client.lock('a')).key, 'note');
      expect(await other.tryLock('a')).toBeUndefined();
    }));
});

test('the Lock and Election RPCs follow the same rule', () =>
  simulated(async ({ cluster, client }) => {
    await addNeighbors(client);
    const channel = cluster.process().connect(cluster.endpoints[0]);
    const call = async (service, method, fields) => {
      const request = wire[`${method}Request`].encode(fields);
      return wire[`${method}Response`].decode(await channel.unary(`/${service}/${method}`, request, { metadata: {} }));
    };
    const election = (method, fields) => call('v3electionpb.Election', method, fields);
    const name = Buffer.from('a');
    await expect(election('Leader', { name })).rejects.toThrow('no leader');
    await client.lease({ ttl: '1m', id: 7n });
    const { key } = await call('v3lockpb.Lock', 'Lock', { name, lease: 7 });
    expect((await call('v3lockpb.Lock', 'Lock', { name, lease: 7 })).key).toEqual(key);
    const { leader } = await election('Campaign', { name, lease: 7, value: Buffer.from('first') });
    await election('Proclaim', { leader: { ...leader, lease: 0 }, value: Buffer.from('second') });
    expect(String((await election('Leader', { name })).kv.value)).toBe('second');
    expect(await client.tryLock('a')).toBeUndefined();
  }));
