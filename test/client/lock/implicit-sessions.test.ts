/** Tests the lease that the client keeps between locks. */
import { expect, test, vi } from 'vitest';
import type { Client } from '../../../src/client/client.ts';
import { isTxnPut, LateRequests } from '../late-requests.ts';
import { simulated } from '../simulated.ts';

function recordCalls(client: Client): () => string[] {
  const call = vi.spyOn(client.clientContext.calls, 'call');
  return () => call.mock.calls.map(([name]) => name);
}

test.each([0, 1_000, 5_000])('a free lock costs two writes, %i ms after the last', (idleMs) =>
  simulated(async ({ cluster, client }) => {
    const first = await client.lock('a', (held) => held.token);
    await cluster.advance(idleMs);
    const calls = recordCalls(client);
    expect(await client.lock('b', (held) => held.token)).toBe(first + 2n);
    expect(calls()).toEqual(['txn', 'txn']);
  }),
);

test('an idle lease is revoked before half its TTL, and has no renewals', () =>
  simulated(async ({ cluster, client, other }) => {
    await client.lock('a', { ttl: '10s' }, () => {});
    await cluster.advance('3900ms');
    const [lease] = await other.leases();
    expect((await other.timeToLive(lease)).ttl).toBe(6n);
    await cluster.advance('200ms');
    expect(await other.leases()).toEqual([]);
  }));

test('a lock under a lease that was idle outlasts a pause of almost its whole TTL', () =>
  simulated(async ({ cluster, host, client }) => {
    await client.lock('a', { ttl: '10s' }, () => {});
    await cluster.advance('3s');
    const held = await client.lock('a', { ttl: '10s' });
    host.pause();
    await cluster.advance('9700ms');
    host.resume();
    expect(held.held()).toBe(true);
    await held.release();
  }));

test.each([
  ['lock', 0],
  ['lock', 1_000],
  ['tryReadLock', 0],
  ['tryReadLock', 1_000],
] as const)('%s gets a new lease if the idle one was revoked %i ms before', (method, idleMs) =>
  simulated(async ({ cluster, client, other }) => {
    await client.lock('a', () => {});
    await other.revoke((await other.leases())[0]);
    await cluster.advance(idleMs);
    expect(await client[method]('a', () => 'ran')).toBe('ran');
  }),
);

test('a lease whose idle time passed during a pause is not reused', () =>
  simulated(async ({ cluster, host, client }) => {
    await client.lock('a', () => {});
    host.suspend();
    await cluster.advance('1m');
    host.resume();
    const calls = recordCalls(client);
    await client.lock('a', () => {});
    expect(calls().filter((name) => name !== 'leaseRevoke')).toEqual(['leaseGrant', 'txn', 'txn']);
  }));

test('a request that arrives late cannot put its key under the lease of later locks', () =>
  simulated(async ({ cluster, other }) => {
    await using late = new LateRequests(cluster);
    late.delay(isTxnPut);
    await late.client.lock('a', () => {});
    await using _later = await late.client.lock('b');
    await late.deliver();
    expect(await other.count({ prefix: 'a/' }, { withLocks: true })).toBe(0);
  }));

test('reusing an idle lease does not end a keepAlive loop on it', () =>
  simulated(async ({ cluster, client, other }) => {
    const held = await client.lock('a');
    const [lease] = await other.leases();
    const responses = client.keepAlive(lease)[Symbol.asyncIterator]();
    await responses.next();
    await cluster.advance('6s');
    await responses.next();
    await held.release();
    await client.lock('a', () => {});
    expect((await responses.next()).done).toBe(false);
    await responses.return();
  }));
