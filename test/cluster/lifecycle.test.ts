/**
 * One real three-member cluster through expiry, failover, a snapshot and restarts, used by the client library over
 * mutual TLS.
 */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import { retry } from '../../cluster/launcher/poll.ts';
import { Client } from '../../src/client/client.ts';
import { removePath } from '../../src/platform/files.ts';
import { runLeasectl } from '../tools/cli/run-leasectl.ts';
import { settledDigests } from './support/helpers.ts';

// Users' home directories have spaces and non-ASCII letters in their names.
const dataDirs = mkdtempSync(join(tmpdir(), 'leasehold dätä 数据-'));
let cluster: ProcessCluster;
let client: Client;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ proxied: false, tls: true, dataDirs });
  await cluster.ready(60_000);
  client = new Client({
    endpoints: cluster.endpoints.map((endpoint) => `https://${endpoint}`),
    tls: cluster.certificate.pem,
  });
});
afterAll(async () => {
  await client?.close();
  await cluster?.stop();
  await removePath(dataDirs);
});

const read = async (key: string) => (await retry(() => client.get(key)))?.text;

test('a lock survives the death of the leader, and a lease that is not renewed expires', async () => {
  await client.lock('job', { ttl: '60s' }, async (held) => {
    const grantedMs = performance.now();
    await retry(() => client.put('short', 'value', { ttl: '2s' }));
    const leader = await cluster.leader();
    await leader.stop('SIGKILL');
    await expect.poll(() => read('short')).toBeUndefined();
    expect(performance.now() - grantedMs).toBeGreaterThan(2_000);
    expect(held.held()).toBe(true);
    expect(await retry(() => client.tryLock('job'))).toBeUndefined();
    leader.start();
  });
  await cluster.ready(60_000);
});

test('offline tools refuse the data directory of a running member', async () => {
  const [member] = cluster.members;
  expect((await runLeasectl(['log', member.dataDir])).err).toContain(`in use by process ${member.pid}`);
});

test.each(['SIGTERM', 'SIGKILL'])('all members restart with their keys and leases after %s', async (signal) => {
  await retry(() => client.put(signal, 'kept', { ttl: '1h' }));
  const { lease } = await retry(() => client.get(signal));
  await Promise.all(cluster.members.map((member) => member.stop(signal)));
  if (signal === 'SIGTERM') expect(cluster.members.map(({ exits }) => exits.at(-1))).toEqual(['0', '0', '0']);
  for (const member of cluster.members) member.start();
  await cluster.ready(60_000);
  expect(await read(signal)).toBe('kept');
  expect(await retry(() => client.leases())).toContain(lease);
});

test('a member that is behind the log catches up by snapshot, and restarts from it', {
  tags: ['slow'],
  timeout: 300_000,
}, async () => {
  const leader = await cluster.leader();
  const follower = cluster.members.find((member) => member !== leader);
  await follower.stop('SIGKILL');
  // More than the leader keeps of its log.
  const mebibyte = Buffer.alloc(1024 * 1024, 'x');
  for (let i = 0; i < 100; i++) await retry(() => client.put('large', mebibyte));
  const { revision } = await retry(() => client.put('missed', 'value'));
  follower.start();
  await cluster.ready(120_000);
  expect((await settledDigests(cluster)).size).toBe(1);
  expect(follower.logTail(1_000)).toContain('receiving a snapshot');
  await Promise.all(cluster.members.map((member) => member.stop('SIGTERM')));
  follower.start();
  const localRead = [`--endpoints=${follower.endpoint}`, 'get', 'missed', '--consistency=s', `--rev=${revision}`];
  await expect.poll(async () => (await runLeasectl(localRead)).out).toBe('missed\nvalue\n');
});
