/**
 * The library's calls that etcd has no word for, against real processes: ours, the release before, and etcd 3.7. They wait for leases to
 * run out, so only `npm run upgrades` has them; `test/client` tries the same in memory.
 * @module-tag slow
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import { type MemberProcess, ourProgram } from '../../cluster/member-process.ts';
import { Client } from '../../src/client/client.ts';
import { EtcdCluster } from '../support/etcd-cluster.ts';
import { judge } from '../support/etcd-programs.ts';
import { historyMissing, programOf, thorough } from '../support/old-release.ts';
import { oldReleases } from '../support/old-releases.ts';
import { changeProgram } from './upgrade.ts';

const olds = historyMissing === undefined ? oldReleases.filter(({ besideOurs }) => besideOurs) : [];
const soon = { timeout: 10_000 };

async function started(program: string): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({ program, proxied: false });
  await cluster.ready(60_000);
  return cluster;
}

async function checkTryLock(endpoints: readonly string[]): Promise<void> {
  await using one = new Client({ endpoints });
  await using two = new Client({ endpoints });
  const held = await one.tryLock('lock', { ttl: '9500ms' });
  expect(held?.held()).toBe(true);
  expect(await two.tryLock('lock')).toBeUndefined();
  const leases = await Promise.all((await two.leases()).map((id) => two.timeToLive(id)));
  expect(leases).toMatchObject([{ grantedTtl: 10n }]);
  await held?.release();
  expect(await two.leases()).toEqual([]);
}

const servers = [
  { name: 'ours', saysWhy: true, start: () => started(ourProgram) },
  ...olds.map((old) => ({ name: old.release, saysWhy: old.data >= 4, start: () => started(programOf(old)) })),
  ...(judge === undefined ? [] : [{ name: 'etcd 3.7', saysWhy: false, start: () => EtcdCluster.start([], 1) }]),
];

if (!thorough)
  test('the library beside other servers', ({ skip }) => skip('`npm run upgrades` waits for their leases'));

describe.each(thorough ? servers : [])('the library on $name', ({ saysWhy, start }) => {
  let cluster: Awaited<ReturnType<typeof start>>;
  let client: Client;
  beforeAll(async () => {
    cluster = await start();
    client = new Client({ endpoints: cluster.endpoints });
  }, 300_000);
  afterAll(async () => {
    await client?.close();
    await cluster?.stop();
  });

  test('a lock is tried, and leaves no lease', () => checkTryLock(cluster.endpoints));

  test('a key with a TTL goes by itself, and deletions have their cause or none', async () => {
    const { revision } = await client.put('cause/expired', '', { ttl: '2s' });
    await client.put('cause/deleted', '');
    await client.delete('cause/deleted');
    await (await client.claim('cause/revoked', '', { ttl: '10s' }))?.revoke();
    let seen = 0;
    for await (const event of client.watch({ prefix: 'cause/' }, { from: revision })) {
      if (event.type !== 'delete') continue;
      expect(event.cause).toBe(saysWhy ? event.keyText.slice('cause/'.length) : undefined);
      if (++seen === 3) break;
    }
  });

  test.each(['deleted', 'overwritten'])('a claim keeps others out, and is lost when its key is %s', async (how) => {
    const job = await client.claim(how, 'one', { ttl: '60s' });
    expect(await client.claim(how, 'two', { ttl: '60s' })).toBeUndefined();
    expect(job?.held()).toBe(true);
    await (how === 'deleted' ? client.delete(how) : client.put(how, 'two'));
    await expect.poll(() => job?.lost, soon).toBe('revoked');
    await expect.poll(() => client.leases(), soon).toEqual([]);
  });

  test('a lease that somebody revokes explains it', async () => {
    const lease = await client.lease({ ttl: '4s' });
    await client.revoke(lease.id);
    await expect.poll(() => lease.explain().text, soon).toContain('revoked');
  });

  test('leases are listed with times and keys', async () => {
    await using bare = await client.lease({ ttl: '60s' });
    await using job = await client.claim('workers/7', '', { ttl: '20s' });
    const scan = async (options: Parameters<Client['scanLeases']>[0]) => {
      const found = [];
      for await (const { id, ttl, keys } of client.scanLeases(options))
        found.push([id, ttl, Buffer.concat(keys).toString()]);
      return found;
    };
    expect(await scan({ prefix: 'workers/' })).toEqual([[job?.id, 20_000, 'workers/7']]);
    expect(await scan({ leftBelow: '30s' })).toEqual([[job?.id, 20_000, 'workers/7']]);
    expect(await scan({ withoutKeys: true })).toEqual([[bare.id, 60_000, '']]);
  });
});

test.each(thorough ? olds : [])(
  '`tryLock` during and after an upgrade leaves the way back to $release',
  { timeout: 300_000 },
  async (old) => {
    const cluster = await started(programOf(old));
    try {
      for (const member of cluster.members) {
        await changeProgram(cluster, member, ourProgram);
        await checkTryLock([member.endpoint]);
      }
      const back = cluster.members[0] as MemberProcess;
      await changeProgram(cluster, back, programOf(old));
      await checkTryLock([back.endpoint]);
    } finally {
      await cluster.stop();
    }
  },
);
