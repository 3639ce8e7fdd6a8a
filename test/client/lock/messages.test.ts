/** What the errors of a lock say about its holder. */
import { hostname } from 'node:os';
import { expect, test } from 'vitest';
import { simulated } from '../simulated.ts';

const self = `${hostname()} pid ${process.pid}`;

test("a waiter's timeout names the present holder, and comes on time", () =>
  simulated(async ({ cluster, client, other, timed }) => {
    const first = await other.lock('a', { label: 'first' });
    void other.lock('a', { label: 'second\n' });
    await cluster.advance(100);
    const waiting = timed(client.lock('a', { timeout: '2s' }));
    await cluster.advance('1s');
    await first.release();
    const message = `timed out after 2000 ms waiting for lock "a": it is held by ${self} (second\\u000a)`;
    expect(await waiting).toMatchObject({ error: { code: 'timeout', message }, ms: 2_000 });
  }));

test("a timeout names a semaphore's first holders and an election's leader, but no waiter", () =>
  simulated(async ({ cluster, client, other, timed }) => {
    for (const label of 'abcd') await other.semaphore('s', { limit: 4, label });
    other.semaphore('s', { limit: 4, label: 'waits' }).catch(() => {});
    await other.election('e').campaign('host-7').next();
    await cluster.advance(100);
    expect((await timed(client.semaphore('s', { limit: 4, timeout: '1s' }))).error.message).toContain(
      `held by ${self} (a), ${self} (b), ${self} (c) and 1 more`,
    );
    expect((await timed(client.lock('e', { timeout: '1s' }))).error.message).toMatch(/held by host-7$/);
  }));

test('a waiter far from the front says how old its knowledge of the holder is', () =>
  simulated(async ({ cluster, client, other, timed }) => {
    await other.lock('a', { label: 'stuck' });
    for (let i = 0; i < 10; i++) other.lock('a').catch(() => {});
    await cluster.advance(100);
    const { error } = await timed(client.lock('a', { timeout: '3s' }));
    expect(error.message).toMatch(/; (29\d\d|3000) ms ago it was held by .* \(stuck\)$/);
  }));

test('a release after close says that the lock is left to expire, and a lock that was lost earlier stays lost', () =>
  simulated(async ({ cluster, client, other, timed }) => {
    const session = await client.session();
    const [held, lost] = [await client.lock('a', { ttl: '10s' }), await client.lock('b', { session })];
    const running = timed(client.lock('c', () => cluster.advance('1s')));
    await cluster.advance(100);
    await session.lease.close();
    await client.close();
    await expect(held.release()).rejects.toMatchObject({ code: 'closed', message: expect.stringContaining('TTL') });
    await expect(lost.release()).rejects.toMatchObject({ code: 'lease_lost' });
    expect((await timed(other.lock('a'))).ms).toBeGreaterThan(9_000);
    expect((await running).error).toMatchObject({ code: 'lease_lost', mayHaveApplied: true });
  }));
