/** Tests of semaphores and read-write locks that must pass on any server: leasehold's and etcd's. */
import { expect, test } from 'vitest';
import type { Client, Held } from '../../../src/client/client.ts';
import type { LockFixture } from './fixture.ts';

type Request = 'read' | 'write' | number;

function acquire(client: Client, name: string, request: Request): Promise<Held> {
  if (typeof request === 'number') return client.semaphore(name, { limit: request });
  return request === 'read' ? client.readLock(name) : client.lock(name);
}

/** Queues the requests in order. They are identified by their index. */
async function enqueueAll(fixture: LockFixture, name: string, requests: readonly Request[]) {
  const client = fixture.client({ namespace: 'app/' });
  const holders = new Map<number, Held>();
  for (const [index, request] of requests.entries()) {
    acquire(client, name, request).then(
      (held) => holders.set(index, held),
      () => {},
    );
    await fixture.waitForQueue(`app/${name}`, index + 1);
  }
  return {
    async release(index: number) {
      await holders.get(index)?.release();
      holders.delete(index);
    },
    async expectHolders(...indexes: number[]) {
      await expect
        .poll(() => [...holders.keys()].sort((a, b) => a - b), { timeout: 20_000, interval: 5 })
        .toEqual(indexes);
    },
  };
}

export function testLockModes(fixture: () => LockFixture): void {
  test('a semaphore passes to the next waiter whichever holder releases', async () => {
    const queue = await enqueueAll(fixture(), 'any', [2, 2, 2, 2, 2, 2, 2]);
    await queue.expectHolders(0, 1);
    for (const [released, ...holders] of [
      [1, 0, 2],
      [2, 0, 3],
      [3, 0, 4],
      [0, 4, 5],
      [4, 5, 6],
    ]) {
      await queue.release(released);
      await queue.expectHolders(...holders);
    }
  });

  test('a large semaphore passes to its waiters in order', async () => {
    const queue = await enqueueAll(fixture(), 'large', Array(18).fill(16));
    const all = [...Array(18).keys()];
    await queue.expectHolders(...all.slice(0, 16));
    await queue.release(0);
    await queue.expectHolders(...all.slice(1, 17));
    await queue.release(16);
    await queue.expectHolders(...all.slice(1, 16), 17);
  });

  test('readers share a lock, and do not overtake a waiting writer', async () => {
    const queue = await enqueueAll(fixture(), 'rw', ['read', 'read', 'write', 'read', 'read', 'write']);
    await queue.expectHolders(0, 1);
    for (const [released, ...holders] of [
      [1, 0],
      [0, 2],
      [2, 3, 4],
      [3, 4],
      [4, 5],
    ]) {
      await queue.release(released);
      await queue.expectHolders(...holders);
    }
  });

  test('different modes on one name take turns', async () => {
    const queue = await enqueueAll(fixture(), 'turns', [3, 'write', 3, 'read', 3]);
    for (let index = 0; index < 5; index++) {
      await queue.expectHolders(index);
      await queue.release(index);
    }
  });

  test.each([2, 4, 30])('limit %i is rejected while limit 3 is in use', async (limit) => {
    const client = fixture().client();
    const held = await client.semaphore('limits', { limit: 3 });
    const error = {
      code: 'invalid_argument',
      retryable: false,
      message: expect.stringContaining(`"limits" is in use with limit 3, not ${limit};`),
    };
    await expect(client.semaphore('limits', { limit })).rejects.toMatchObject(error);
    await expect(client.trySemaphore('limits', { limit })).rejects.toMatchObject(error);
    expect(await fixture().keys('limits')).toHaveLength(1);
    await held.release();
    expect(await client.semaphore('limits', { limit }, () => 'ran')).toBe('ran');
  });

  test('concurrent tries fill a semaphore exactly, and the others leave no key', async () => {
    const client = fixture().client();
    const tries = await Promise.all(Array.from({ length: 8 }, () => client.trySemaphore('try', { limit: 3 })));
    const tokens = tries.flatMap((held) => (held === undefined ? [] : [Number(held.token)]));
    expect(tokens).toHaveLength(3);
    expect(new Set((await fixture().keys('try')).map(({ createRevision }) => createRevision))).toEqual(new Set(tokens));
  });

  test.each(['read', 3] as const)("etcd's mutex and mode %s exclude each other", async (request) => {
    const name = `mutex-${request}`;
    const client = fixture().client();
    const lease = request === 'read' ? 0x7001 : 0x7002;
    await fixture().call('Lease/LeaseGrant', { ID: lease, TTL: 60 });
    const order: string[] = [];
    const first = await acquire(client, name, request);
    const mutex = fixture()
      .call('Lock/Lock', { name, lease })
      .finally(() => order.push('mutex'));
    await fixture().waitForQueue(name, 2);
    const last = acquire(client, name, request).finally(() => order.push('last'));
    await fixture().waitForQueue(name, 3);
    order.push('release');
    await first.release();
    const { key } = await mutex;
    expect(
      await (request === 'read' ? client.tryReadLock(name) : client.trySemaphore(name, { limit: 3 })),
    ).toBeUndefined();
    order.push('unlock');
    await fixture().call('Lock/Unlock', { key: String(key) });
    await last;
    expect(order).toEqual(['release', 'mutex', 'unlock', 'last']);
  });

  test.each(['read', 2] as const)('deleting one key of mode %s ends only that hold', async (request) => {
    const client = fixture().client();
    const lost = await acquire(client, 'deleted', request);
    await using kept = await acquire(client, 'deleted', request);
    await client.delete(lost.key);
    await expect.poll(() => lost.signal.reason, { timeout: 20_000 }).toMatchObject({ code: 'not_held' });
    expect((await client.txn().if(kept.guard).commit()).succeeded).toBe(true);
  });

  test('data and longer names neither block a lock nor lead, although their keys look alike', async () => {
    const client = fixture().client();
    await client.lock('orders/eu');
    await client.put('orders/17', 'data');
    await client.put('orders/total', '9');
    expect(await client.election('orders').leader()).toBeUndefined();
    const reader = await client.tryReadLock('orders');
    await expect(client.lock('orders', { timeout: '1s' })).rejects.toThrow('it is held by');
    await Promise.all([client.lock('orders'), reader.release()]);
  });
}
