/**
 * A member that starts as the only voter, with a cluster file that lists others. Its directory may be current, or a
 * copy from before the cluster grew.
 * @module-tag slow
 */
import { cpSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { until } from '../../../cluster/launcher/poll.ts';
import type { FileCluster } from './file-cluster.ts';
import { createCluster } from './fixture.ts';

vi.setConfig({ testTimeout: 180_000 });

const waiting = 'waiting for all members in the cluster file';

async function startAlone(): Promise<FileCluster> {
  const cluster = await createCluster(['a']);
  await cluster.startAll();
  await cluster.client().put('key', 'alone');
  return cluster;
}

function copyToOld(cluster: FileCluster): void {
  cpSync(cluster.dataDir('a'), cluster.dataDir('a-old'), { recursive: true });
}

/** Leaves a cluster of three that runs, and the directory `a-old` from when it had one member. */
async function growAfterCopy(): Promise<FileCluster> {
  const cluster = await startAlone();
  await cluster.kill('a');
  copyToOld(cluster);
  await cluster.assign('b', 'c');
  await cluster.startAll();
  await cluster.client().put('key', 'grown');
  return cluster;
}

function countStarts(cluster: FileCluster, machine: string): number {
  return cluster.log(machine).split('"msg":"started"').length - 1;
}

test('S13: a first member that is reverted to before the growth serves nothing, and rejoins', async () => {
  const cluster = await growAfterCopy();
  await cluster.kill('a');
  cluster.start('a');
  const ids = await cluster.complete();
  await cluster.kill('a');
  cluster.start('a', [], 'a-old');
  expect((await cluster.complete()).a).not.toBe(ids.a);
  expect(countStarts(cluster, 'a-old')).toBe(1);
});

test('S13: such a member acknowledges no write while the others are down', async () => {
  const cluster = await growAfterCopy();
  await cluster.kill('a', 'b', 'c');
  cluster.start('a', [], 'a-old');
  await expect(cluster.client({ timeout: '6s' }).put('key', 'lost')).rejects.toThrow();
  await cluster.logs('a-old', `${waiting} (b does not respond`);

  // An empty `c` would make a majority with the copy, although `b` has newer data.
  cluster.start('c', [], 'c-empty');
  await expect(cluster.client({ timeout: '6s' }).put('key', 'lost')).rejects.toThrow();
  await cluster.logs('a-old', 'c is empty)');
  await cluster.kill('c-empty');

  for (const name of ['b', 'c']) cluster.start(name);
  await cluster.complete();
  expect((await cluster.client().get('key')).text).toBe('grown');
  expect(countStarts(cluster, 'a-old')).toBe(1);
});

test('S13: a copy of the running member, whose start no peer can reject, serves nothing either', async () => {
  const cluster = await startAlone();
  const { pid } = cluster.members.get('a');
  process.kill(pid, 'SIGSTOP');
  copyToOld(cluster);
  process.kill(pid, 'SIGCONT');
  await cluster.assign('b', 'c');
  for (const name of ['b', 'c']) cluster.start(name);
  const ids = await cluster.complete();
  await cluster.client().put('key', 'grown');
  await cluster.kill('a');
  cluster.start('a', [], 'a-old');
  await until(() => countStarts(cluster, 'a-old') > 0, 'open client ports', 40_000);
  expect(cluster.log('a-old')).toContain('joining the cluster');
  expect((await cluster.complete()).a).not.toBe(ids.a);
  expect((await cluster.client().get('key')).text).toBe('grown');
});

test('--force-new-cluster continues from such a copy, as a new cluster that the old members join', async () => {
  const cluster = await growAfterCopy();
  const nextToken = () => cluster.client({ timeout: '30s' }).lock('job', (held) => held.token);
  const token = await nextToken();
  await cluster.kill('a', 'b', 'c');
  cluster.start('a', ['--force-new-cluster'], 'a-old');
  await cluster.logs('a-old', 'created a new one-member cluster without b, c');
  await cluster.kill('a-old');
  cluster.start('a', [], 'a-old');
  await cluster.complete(['a']);
  expect(await nextToken()).toBeGreaterThan(token);
  for (const name of ['b', 'c']) cluster.start(name);
  await cluster.complete();
  expect((await cluster.client().get('key')).text).toBe('alone');
});

test('a member that restarts before the growth keeps its leases, and serves once the new members run', async () => {
  const cluster = await startAlone();
  const lease = /lease (\w+) granted/.exec(cluster.leasectl('lease', 'grant', '8').stdout)[1];
  await cluster.kill('a');
  await cluster.list('b', 'c');
  cluster.start('a');
  await cluster.logs('a', waiting);
  // Its holder cannot renew the lease during this time, which is longer than its TTL.
  await sleep(10_000);
  for (const name of ['b', 'c']) cluster.start(name);
  await until(() => countStarts(cluster, 'a') === 2, 'open client ports', 40_000);
  expect(cluster.leasectl('lease', 'timetolive', lease).stdout).toContain('remaining');
  await cluster.complete();
  expect((await cluster.client().get('key')).text).toBe('alone');
});

test('a waiting member stops cleanly, and serves once the others are deleted from its file', async () => {
  const cluster = await startAlone();
  await cluster.kill('a');
  await cluster.list('b', 'c');
  const first = cluster.start('a');
  await cluster.logs('a', waiting);
  await first.stop('SIGTERM');
  expect(await first.exited).toBe('exit code 0');

  cluster.start('a');
  await until(() => cluster.log('a').split(waiting).length > 2, 'the second wait', 40_000);
  for (const name of ['b', 'c']) delete cluster.addresses[name];
  await cluster.list();
  cluster.copyFileTo('a');
  await cluster.complete();
  expect(existsSync(join(cluster.dataDir('a'), 'member/DISOWNED'))).toBe(false);
});

test('a member does not wait for those that an operator has removed, or added as learners', async () => {
  const cluster = await createCluster(['a', 'b']);
  await cluster.startAll();
  await until(() => cluster.leasectl('member', 'remove', 'b').status === 0, 'the removal', 30_000, 1_000);
  await cluster.assign('c');
  const peerUrl = `https://${cluster.addresses.c}`.replace(/\d+$/, (port) => `${Number(port) + 1}`);
  expect(cluster.leasectl('member', 'add', 'c', '--learner', `--peer-urls=${peerUrl}`).status).toBe(0);
  await cluster.kill('a', 'b');
  cluster.start('a');
  await cluster.client({ timeout: '20s' }).put('key', 'value');
  expect(cluster.log('a')).not.toContain(waiting);
});
