/** Tests `put` with a TTL and `claim`, with the combined RPC and with the fallback. */
import { expect, test } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { CallFailure, grpcCodes } from '../../../src/client/errors.ts';
import { calls } from '../../../src/client/wire/calls.ts';
import { TestCluster } from '../../../src/testing/test-cluster.ts';

async function check(cluster: TestCluster, client: Client): Promise<void> {
  await client.put('cache/42', 'page', { ttl: '5s' });
  const lease = (await client.get('cache/42'))?.lease ?? 0n;
  expect((await client.timeToLive(lease)).grantedTtl).toBe(5n);
  const again = await client.put('cache/42', 'newer', { ttl: '5s', prevKv: true });
  expect(again.prev?.text).toBe('page');
  const first = await client.claim('job/7', 'host-3', { ttl: '5s' });
  expect(await client.claim('job/7', 'host-4', { ttl: '5s' })).toBeUndefined();
  await cluster.advance('12s');
  expect(await client.get('cache/42')).toBeUndefined();
  expect((await client.get('job/7'))?.text).toBe('host-3');
  await first?.close();
  expect(await client.get('job/7')).toBeUndefined();
  for (const take of [() => client.delete('job/8'), () => client.put('job/8', 'host-4')]) {
    const job = await client.claim('job/8', 'host-3', { ttl: '60s' });
    await job?.put('job/8', 'half done');
    await job?.put('job/8/notes', '');
    await cluster.advance('100ms');
    expect(job?.held()).toBe(true);
    await take();
    await cluster.advance('100ms');
    expect(job?.lost).toBe('revoked');
  }
  expect((await client.get('job/8'))?.text).toBe('host-4');
  expect(await client.leases()).toEqual([]);
  await expect(client.put('k', '', { ttl: '5s', lease })).rejects.toMatchObject({ code: 'invalid_argument' });
}

test('claims stay held when the caller reuses the key buffer', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const client = cluster.client();
  await cluster.until(async () => {
    const key = Buffer.alloc(1);
    const jobs = await Promise.all([1, 2].map((byte) => client.claim(key.fill(byte), '', { ttl: '5s' })));
    await cluster.advance('1s');
    expect(jobs.map((job) => job?.held())).toEqual([true, true]);
  });
});

test('a put with a TTL and a claim are one call each, and leave no lease behind', async () => {
  await using cluster = await TestCluster.start({ members: 3 });
  const client = cluster.client();
  await cluster.until(async () => {
    await cluster.untilLeader();
    await client.put('cache/1', '', { ttl: '60s' });
    const old = (await client.get('cache/1'))?.lease ?? 0n;
    await client.put('cache/1', '', { ttl: '60s' });
    expect((await client.timeToLive(old)).ttl).toBe(-1n);
    expect((await client.scanLeases().next()).value).toMatchObject({ keyCount: 1, withItsKeys: true });
    await client.delete('cache/1');
    await check(cluster, client);
  });
});

test('falls back to grant, txn and revoke on a server without the combined RPC, for a minute', async () => {
  await using cluster = await TestCluster.start({ members: 1 });
  const host = cluster.process();
  let [isEtcd, attempts] = [true, 0];
  const connect = (endpoint: string) => {
    const channel = host.connect(endpoint);
    const unary = channel.unary.bind(channel);
    channel.unary = (path, ...rest) => {
      if (path !== calls.leasedTxn) return unary(path, ...rest);
      attempts++;
      return isEtcd ? Promise.reject(new CallFailure(grpcCodes.unimplemented, path, true)) : unary(path, ...rest);
    };
    return channel;
  };
  const client = new Client({ endpoints: cluster.endpoints, clock: host.clock, connect });
  await cluster.until(() => check(cluster, client));
  expect(attempts).toBe(1);
  isEtcd = false;
  await cluster.advance('1m');
  await cluster.until(client.put('migrated', '', { ttl: '5s' }));
  expect(attempts).toBe(2);
});
