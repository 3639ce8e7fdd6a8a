/**
 * Tests kept-alive leases and their loss reasons against a real member.
 * @module-tag slow
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client, json } from '../../../src/client/client.ts';
import { until } from '../../server/api/wire-client.ts';
import { type ClientTarget, startTarget } from '../target.ts';

let target: ClientTarget;
let client: Client;

beforeAll(async () => {
  target = await startTarget();
  client = new Client({ endpoints: target.endpoints, timeout: '1m' });
});
afterAll(async () => {
  await client.close();
  await target.stop();
});

test('a lease is held beyond its TTL, owns keys, and deletes them when it is revoked', async () => {
  const lease = await client.lease({ ttl: '2s', label: 'worker' });
  expect(lease.held()).toBe(true);
  expect(lease.ttl).toBe(2_000);
  expect(lease.remaining).toBeLessThan(1_950);
  await lease.put('workers/7', 'here');
  const { signal } = lease;
  const endMs = performance.now() + 4_500;
  await until(() => performance.now() > endMs, 'more than two TTLs have passed');
  expect(lease.held()).toBe(true);
  expect(signal.aborted).toBe(false);
  const { keys } = await client.timeToLive(lease.id, { keys: true });
  expect(keys.map((key) => new TextDecoder().decode(key))).toEqual(['workers/7']);
  expect((await lease.delete('workers/7')).deleted).toBe(true);
  expect((await lease.delete('workers/7')).deleted).toBe(false);
  const reasons: string[] = [];
  lease.addEventListener('lost', ({ reason }) => reasons.push(reason));
  await lease.revoke();
  expect(reasons).toEqual(['revoked']);
  expect(signal.aborted).toBe(true);
  expect(signal.reason).toMatchObject({ code: 'lease_lost' });
  await expect(lease.put('workers/7', 'here')).rejects.toMatchObject({ code: 'lease_lost', mayHaveApplied: false });
  expect((await client.timeToLive(lease.id)).ttl).toBe(-1n);
});

test('a short TTL is rounded up to two seconds, unless it is exact', async () => {
  const lease = await client.lease({ ttl: '300ms' });
  expect(lease.ttl).toBe(2_000);
  await lease.revoke();
});

test('a lease of less than a second is held while it is renewed, and gone when it is not', async () => {
  const lease = await client.lease({ ttl: '300ms', exact: true });
  // This is the minimum TTL of etcd.
  expect(lease.ttl).toBe(target.kind === 'etcd' ? 2_000 : 300);
  await lease.put('short', 'here');
  const endMs = performance.now() + 900;
  await until(() => performance.now() > endMs, 'three TTLs have passed');
  expect([lease.held(), await client.count('short')]).toEqual([true, 1]);
  await lease.detach();
  while ((await client.count('short')) > 0);
});

test('the next renewal detects an external revoke', async () => {
  const lease = await client.lease({ ttl: '2s' });
  await client.revoke(lease.id);
  const lost = new Promise((resolve) => lease.addEventListener('lost', resolve));
  expect(await lost).toMatchObject({ reason: 'revoked' });
  expect(lease.lost).toBe('revoked');
});

test('a put detects an external revoke immediately', async () => {
  const lease = await client.lease({ ttl: '60s' });
  await client.revoke(lease.id);
  await expect(lease.put('a', 'b')).rejects.toMatchObject({ code: 'lease_not_found' });
  expect(lease.lost).toBe('revoked');
});

test('keepAlive yields responses until the lease is gone', async () => {
  const { id } = await client.grant('2s');
  const responses: unknown[] = [];
  for await (const response of client.keepAlive(id)) {
    responses.push(response);
    if (responses.length === 3) await client.revoke(id);
  }
  expect(responses).toEqual(Array.from({ length: 3 }, () => ({ id, ttlMs: 2_000 })));
});

test('keepAlive and keepAliveOnce reject a missing lease', async () => {
  await expect(client.keepAliveOnce('0x7fff')).rejects.toMatchObject({ code: 'lease_not_found', retryable: false });
  await expect(client.keepAlive('0x7fff')[Symbol.asyncIterator]().next()).rejects.toMatchObject({
    code: 'lease_not_found',
  });
});

test('keepAliveOnce works repeatedly for one lease and concurrently for many', async () => {
  const { id } = await client.grant('60s');
  for (let i = 0; i < 200; i++) expect((await client.keepAliveOnce(id)).ttlMs).toBe(60_000);
  const granted = await Promise.all(Array.from({ length: 1_000 }, () => client.grant('60s')));
  const renewed = await Promise.all(granted.map((each) => client.keepAliveOnce(each.id)));
  expect(renewed.map((each) => each.id)).toEqual(granted.map((each) => each.id));
});

test('a value put with a codec is deleted when its lease is disposed', async () => {
  let id: bigint;
  {
    await using lease = await client.lease({ ttl: '10s' });
    id = lease.id;
    const { revision } = await lease.put('workers/8', { port: 1 }, json<{ port: number }>());
    const kv = await client.get('workers/8', { codec: json<{ port: number }>() });
    expect(kv).toMatchObject({ value: { port: 1 }, lease: id, modRevision: revision });
    expect((await client.txn().if(lease.guard('workers/8')).commit()).succeeded).toBe(true);
  }
  expect(await client.get('workers/8')).toBeUndefined();
  await expect(client.keepAliveOnce(id)).rejects.toMatchObject({ code: 'lease_not_found' });
});

test('guard and delete do not match a key that another lease has taken over', async () => {
  await using mine = await client.lease({ ttl: '10s' });
  await using other = await client.lease({ ttl: '10s' });
  await mine.put('shared', '1');
  await other.put('shared', '2');
  expect((await client.txn().if(mine.guard('shared')).commit()).succeeded).toBe(false);
  expect((await mine.delete('shared')).deleted).toBe(false);
  expect((await other.delete('shared')).deleted).toBe(true);
});
