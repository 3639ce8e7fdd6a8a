/** Tests the unary lease RPCs against a real member. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client, type LeaseInfo, type ScanLeasesOptions } from '../../../src/client/client.ts';
import { type ClientTarget, startTarget } from '../target.ts';

let target: ClientTarget;
let client: Client;

beforeAll(async () => {
  target = await startTarget();
  client = new Client({ endpoints: target.endpoints });
});
afterAll(async () => {
  await client.close();
  await target.stop();
});

test('grant, timeToLive, leases and revoke', async () => {
  const { id, ttl } = await client.grant('10s');
  expect(ttl).toBe(10n);
  expect(await client.timeToLive(id)).toMatchObject({ id, grantedTtl: 10n });
  expect(await client.leases()).toContain(id);
  await client.revoke(id);
  expect(await client.leases()).not.toContain(id);
  await expect(client.revoke(id)).rejects.toMatchObject({
    code: 'lease_not_found',
    retryable: false,
    mayHaveApplied: false,
  });
});

test('scanLeases returns TTLs and keys, and applies its filters', async () => {
  await using scoped = new Client({ endpoints: target.endpoints, namespace: 'scan/' });
  const [{ id }, { id: keyless }] = [await client.grant('20s', { id: -7n }), await client.grant('2h')];
  for (const key of ['w/2', 'w/1', 'x']) await scoped.put(key, '', { lease: id });
  const scan = async (options: ScanLeasesOptions) => {
    const all: LeaseInfo[] = [];
    for await (const each of scoped.scanLeases(options)) all.push(each);
    return all;
  };
  const scanIdsAndKeys = async (options: ScanLeasesOptions) =>
    (await scan(options)).map((each) => [each.id, each.keys.map(String)]);
  const keys = ['w/1', 'w/2', 'x'].map((key) => String(Buffer.from(key)));
  expect(await scanIdsAndKeys({ prefix: '' })).toEqual([[id, keys]]);
  expect(await scanIdsAndKeys({ prefix: 'w/', leftBelow: '20s', keysMax: 1 })).toEqual([[id, keys.slice(0, 1)]]);
  expect(await scanIdsAndKeys({ prefix: 'w/', leftBelow: '1s' })).toEqual([]);
  expect((await scanIdsAndKeys({ withoutKeys: true })).map(([first]) => first)).toContain(keyless);
  const [info] = await scan({ prefix: 'x' });
  expect(info).toMatchObject({ ttl: 20_000, keyCount: 3 });
  expect(info?.remaining).toBeGreaterThan(10_000);
  await expect(client.scanLeases({ keysMax: 0 }).next()).rejects.toMatchObject({ code: 'invalid_argument' });
  for (const each of [id, keyless]) await client.revoke(each);
});

test('rejects a duplicate id, and invalid ids, TTLs and endpoints', async () => {
  const { id } = await client.grant(5_000, { id: '0x123' });
  expect(id).toBe(0x123n);
  await expect(client.grant(5_000, { id })).rejects.toMatchObject({ code: 'lease_exists' });
  await expect(client.grant('5 parsecs')).rejects.toMatchObject({ code: 'invalid_argument' });
  await expect(client.revoke('12ab')).rejects.toThrow(/hexadecimal after 0x/);
  expect(() => new Client({ endpoints: ['127.0.0.1'] })).toThrow(/is missing a port/);
});

test('an unreachable member yields unavailable without mayHaveApplied', async () => {
  await using unreachable = new Client({ endpoints: ['127.0.0.1:1'], timeout: '300ms' });
  await expect(unreachable.grant('10s')).rejects.toMatchObject({
    code: 'unavailable',
    retryable: true,
    mayHaveApplied: false,
  });
});
