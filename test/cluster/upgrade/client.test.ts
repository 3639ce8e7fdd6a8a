/**
 * Client features that etcd's API lacks, across this release, the previous one and etcd 3.7. They wait for leases to
 * expire. `test/client` covers the same features in memory.
 * @module-tag slow
 */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { Client as OurClient } from '../../../src/client/client.ts';
import { buildTimeoutMs } from '../../support/build-release.ts';
import { startEtcd } from '../../support/etcd-cluster.ts';
import { historyMissing, previousClient, previousProgram } from './previous-release.ts';

const soon = { timeout: 10_000 };

async function startCluster(program: string): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({ program, proxied: false });
  await cluster.ready(60_000);
  return cluster;
}

async function checkTryLock(Client: typeof OurClient, endpoints: readonly string[]): Promise<void> {
  await using one = new Client({ endpoints });
  await using two = new Client({ endpoints });
  const held = await one.tryLock('lock', { ttl: '9500ms' });
  expect(held?.held()).toBe(true);
  expect(await two.tryLock('lock')).toBeUndefined();
  // Without leasehold's Txn, a client uses its implicit session, and keeps that lease until it is closed.
  await two.close();
  const leases = await Promise.all((await one.leases()).map((id) => one.timeToLive(id)));
  expect(leases).toMatchObject([{ grantedTtl: 10n }]);
  await held?.release();
  await one.close();
  await using observer = new Client({ endpoints });
  expect(await observer.leases()).toEqual([]);
}

const ours = { library: () => OurClient, start: () => startCluster(defaultProgram), reportsCause: true };
const pairs = [
  { ...ours, name: 'this library on this release' },
  {
    ...ours,
    name: 'this library on the previous release',
    start: () => startCluster(previousProgram()),
    missing: historyMissing,
  },
  { ...ours, name: 'the previous library on this release', library: previousClient, missing: historyMissing },
  { ...ours, name: 'this library on etcd 3.7', start: () => startEtcd([], 1), reportsCause: false, tags: ['etcd'] },
];

for (const pair of pairs) describe(pair.name, { tags: pair.tags ?? [] }, () => defineTests(pair));

function defineTests({ library, start, reportsCause, missing }: (typeof pairs)[number]): void {
  let cluster: Awaited<ReturnType<typeof start>>;
  let Client: typeof OurClient;
  let client: OurClient;
  beforeAll(async () => {
    if (missing !== undefined) return;
    Client = library();
    cluster = await start();
    client = new Client({ endpoints: cluster.endpoints });
  }, buildTimeoutMs);
  beforeEach(({ skip }) => skip(missing !== undefined, missing));
  afterAll(async () => {
    await client?.close();
    await cluster?.stop();
  });

  test('tryLock leaves no lease behind', () => checkTryLock(Client, cluster.endpoints));

  test("a semaphore's slots do not change how it excludes the holders of this library", async () => {
    await using ourClient = new OurClient({ endpoints: cluster.endpoints });
    const options = { limit: 2, slot: true };
    await using first = await ourClient.semaphore('slots', options);
    await using second = await client.semaphore('slots', { limit: 2 });
    expect(await client.trySemaphore('slots', { limit: 2 })).toBeUndefined();
    expect(await ourClient.trySemaphore('slots', options)).toBeUndefined();
    await expect(client.semaphore('slots', { limit: 3 })).rejects.toThrow('in use with limit 2');
    await second.release();
    await using third = await ourClient.semaphore('slots', options);
    expect([first.slot, third.slot].sort()).toEqual([0, 1]);
    const waiting = client.semaphore('slots', { limit: 2 }, () => first.held());
    await expect.poll(() => ourClient.count({ prefix: 'slots/' }, { withLocks: true }), soon).toBe(3);
    await first.release();
    expect(await waiting).toBe(false);
  });

  test('a key with a TTL expires, and delete events have a cause if the server supports it', async () => {
    const { revision } = await client.put('cause/expired', '', { ttl: '2s' });
    await client.put('cause/deleted', '');
    await client.delete('cause/deleted');
    await (await client.claim('cause/revoked', '', { ttl: '10s' }))?.revoke();
    let seen = 0;
    for await (const event of client.watch({ prefix: 'cause/' }, { from: revision })) {
      if (event.type !== 'delete') continue;
      expect(event.cause).toBe(reportsCause ? event.keyText.slice('cause/'.length) : undefined);
      if (++seen === 3) break;
    }
  });

  test.each(['deleted', 'overwritten'])('a claim is exclusive, and is lost when its key is %s', async (how) => {
    const job = await client.claim(how, 'one', { ttl: '60s' });
    expect(await client.claim(how, 'two', { ttl: '60s' })).toBeUndefined();
    expect(job?.held()).toBe(true);
    await (how === 'deleted' ? client.delete(how) : client.put(how, 'two'));
    await expect.poll(() => job?.lost, soon).toBe('revoked');
    await expect.poll(() => client.leases(), soon).toEqual([]);
  });

  test('explain() reports that a lease was revoked', async () => {
    const lease = await client.lease({ ttl: '4s' });
    await client.revoke(lease.id);
    await expect.poll(() => lease.explain().text, soon).toContain('revoked');
  });

  test('leases are listed with TTLs and keys', async () => {
    await using withoutKeys = await client.lease({ ttl: '60s' });
    await using job = await client.claim('workers/7', '', { ttl: '20s' });
    const scan = async (options: Parameters<OurClient['scanLeases']>[0]) => {
      const found = [];
      for await (const { id, ttl, keys } of client.scanLeases(options)) {
        found.push([id, ttl, Buffer.concat(keys).toString()]);
      }
      return found;
    };
    expect(await scan({ prefix: 'workers/' })).toEqual([[job?.id, 20_000, 'workers/7']]);
    expect(await scan({ leftBelow: '30s' })).toEqual([[job?.id, 20_000, 'workers/7']]);
    expect(await scan({ withoutKeys: true })).toEqual([[withoutKeys.id, 60_000, '']]);
  });
}
