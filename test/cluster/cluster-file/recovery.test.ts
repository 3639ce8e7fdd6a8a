/**
 * What members with a cluster file do without a majority, and the steps that an operator can take.
 * @module-tag slow
 */
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { until } from '../../../cluster/launcher/poll.ts';
import { startMember } from '../../../src/embed/embed.ts';
import { lastingTempDir } from '../../../src/platform/files.ts';
import { runProgram } from '../support/helpers.ts';
import type { FileCluster } from './file-cluster.ts';
import { createCluster, startCluster } from './fixture.ts';

vi.setConfig({ testTimeout: 180_000 });

async function nextToken(cluster: FileCluster): Promise<bigint> {
  return await cluster.client({ timeout: '20s' }).lock('job', (held) => held.token);
}

async function expectNoService(cluster: FileCluster): Promise<void> {
  await expect(cluster.client({ timeout: '4s' }).put('key', 'lost')).rejects.toThrow();
}

test('S13: founding needs every member, and ends at the deadline', async () => {
  const cluster = await createCluster(undefined, '--found-within=10s');
  const deadlineMs = Date.now() + 10_000;
  for (const name of ['a', 'b']) cluster.start(name);
  await cluster.logs('a', 'waiting for all members to found the cluster (b is empty; c does not respond');
  await sleep(Math.max(0, deadlineMs - Date.now()));
  cluster.start('c');
  await cluster.logs('c', 'has ended; if the cluster has never run, start over (docs/BACKUPS.md#start-over)');
  await expectNoService(cluster);
  expect(['a', 'b', 'c'].filter((name) => existsSync(join(cluster.dataDir(name), 'member')))).toEqual([]);
});

test('S13, S15: two empty members wait, until the survivor is forced and they join it', async () => {
  const cluster = await startCluster();
  await cluster.client().put('key', 'kept');
  const token = await nextToken(cluster);
  await cluster.kill('c');
  await cluster.wipe('a', 'b');
  for (const name of ['a', 'b']) cluster.start(name);
  await expectNoService(cluster);
  cluster.start('c');
  await cluster.logs('a', 'waiting for a majority of members that have their data (b is empty; c has data)');
  await expectNoService(cluster);

  await cluster.kill('c');
  // The recovery must not depend on the start that has the flag.
  const forced = cluster.start('c', ['--force-new-cluster']);
  await forced.until(() => cluster.log('c').includes('created a new one-member cluster'), 'the conversion', 30_000, 1);
  await cluster.kill('c');
  cluster.start('c');
  await cluster.complete();
  expect((await cluster.client().get('key')).text).toBe('kept');
  expect(await nextToken(cluster)).toBeGreaterThan(token + 1_000n);
});

test('S13, S15: after --start-over, tokens rise, and the old directories cannot revive their cluster', async () => {
  const cluster = await startCluster();
  await cluster.client().put('key', 'old');
  let token = await nextToken(cluster);
  await cluster.kill('a', 'b', 'c');
  for (const name of ['a', 'b']) cpSync(cluster.dataDir(name), cluster.dataDir(`${name}-old`), { recursive: true });
  await cluster.wipe('a');
  mkdirSync(join(cluster.dataDir('a'), 'member'), { recursive: true });
  cluster.init('--start-over');
  await cluster.startAll();
  expect(await cluster.client().get('key')).toBeUndefined();
  expect(readdirSync(cluster.dataDir('c')).filter((name) => name.startsWith('member.old-'))).toHaveLength(1);
  expect(await nextToken(cluster)).toBeGreaterThan(token);
  token = await nextToken(cluster);

  await cluster.kill('a', 'b');
  for (const name of ['a', 'b']) cluster.start(name, [], `${name}-old`);
  await cluster.logs('a-old', 'waiting for a majority');
  await expectNoService(cluster);
  await cluster.kill('a-old', 'b-old');
  for (const name of ['a', 'b']) cluster.start(name);
  await cluster.complete();
  expect(await nextToken(cluster)).toBeGreaterThan(token);
});

test('S15: a backup is restored on a majority, which the third member joins in place of its old data', async () => {
  const cluster = await startCluster();
  await cluster.client().put('key', 'saved');
  const backup = join(cluster.folder, 'backup.db');
  expect(cluster.leasectl('snapshot', 'save', backup).stderr).not.toContain('Error');
  const token = await nextToken(cluster);
  await cluster.kill('a', 'b', 'c');
  cluster.init('--start-over', '--found-within=0');
  for (const name of ['a', 'b']) {
    rmSync(cluster.dataDir(name), { recursive: true });
    const flags = [`--cluster-file=${cluster.memberFile}`, `--name=${name}`, `--data-dir=${cluster.dataDir(name)}`];
    expect(await runProgram(['restore', backup, ...flags])).toMatchObject({ code: 0 });
  }
  await cluster.startAll();
  expect((await cluster.client().get('key')).text).toBe('saved');
  expect(await nextToken(cluster)).toBeGreaterThan(token);
});

test('S13: directories that were restored before a --start-over, and never started, do not serve after it', async () => {
  const cluster = await startCluster();
  await cluster.client().put('key', 'given up');
  await cluster.kill('a', 'b', 'c');
  renameSync(cluster.dataDir('a'), cluster.dataDir('source'));
  await cluster.wipe('b', 'c');
  for (const name of ['a', 'b']) {
    const flags = [`--cluster-file=${cluster.memberFile}`, `--name=${name}`, `--data-dir=${cluster.dataDir(name)}`];
    expect(await runProgram(['restore', cluster.dataDir('source'), ...flags])).toMatchObject({ code: 0 });
  }
  cluster.init('--start-over');
  await cluster.startAll();
  expect(await cluster.client().get('key')).toBeUndefined();
  expect(cluster.log('a')).toContain('predates --start-over');
});

test('a member that joins a recovered cluster is ready while locks still wait', async () => {
  const cluster = await startCluster();
  await cluster.kill('a');
  await cluster.wipe('b', 'c');
  cluster.start('a', ['--force-new-cluster', '--recovery-wait=10m']);
  cluster.start('b');
  await until(() => cluster.log('b').split('ready to serve').length > 2, 'the readiness of the new b', 30_000);
  expect(cluster.leasectl('recovery', 'status').stdout).toContain('locks wait');
});

test('S13: a forgotten --force-new-cluster neither splits a new cluster nor blocks a replacement', async () => {
  const cluster = await createCluster();
  for (const name of ['a', 'b', 'c']) cluster.start(name, name === 'b' ? ['--force-new-cluster'] : []);
  await cluster.complete();
  await cluster.client().put('key', 'value');
  await cluster.wipe('b');
  cluster.start('b', ['--force-new-cluster']);
  await cluster.complete();
  expect((await cluster.client().get('key')).text).toBe('value');
  expect(cluster.log('b')).not.toContain('created a new one-member cluster');
});

test('S13: before the deadline, an empty founder with its first file joins the members that were added since', async () => {
  const cluster = await createCluster(['a']);
  await cluster.startAll();
  const firstFile = join(cluster.folder, 'first.json');
  copyFileSync(cluster.memberFile, firstFile);
  await cluster.assign('b', 'c');
  for (const name of ['b', 'c']) cluster.start(name);
  const ids = await cluster.complete();
  await cluster.wipe('a');
  cluster.start('a', [`--cluster-file=${firstFile}`]);
  expect(await cluster.complete()).toMatchObject({ b: ids.b, c: ids.c });
});

test('S13: before the deadline, machines whose disks are not mounted found no second cluster', async () => {
  const cluster = await startCluster();
  await until(() => existsSync(`${cluster.dataDir('b')}.json.founded`));
  await cluster.wipe('a', 'b', 'c');
  // One marker is enough.
  for (const name of ['a', 'c']) rmSync(`${cluster.dataDir(name)}.json.founded`, { force: true });
  for (const name of ['a', 'b', 'c']) cluster.start(name);
  await cluster.logs('b', 'the right of the cluster file to found a cluster has ended');
  await expectNoService(cluster);
});

test('S13: --force-new-cluster is refused beside a majority, and old directories that return join the new cluster', async () => {
  const cluster = await startCluster();
  const ids = await cluster.complete();
  await cluster.kill('c');
  expect(await cluster.start('c', ['--force-new-cluster']).exited).toBe('exit code 1');
  expect(cluster.log('c')).toContain('the cluster has a majority, with the members at');
  cluster.start('c');
  expect(await cluster.complete()).toEqual(ids);

  await cluster.kill('a', 'b', 'c');
  cluster.start('c', ['--force-new-cluster']);
  await cluster.complete(['c']);
  await cluster.client().put('key', 'after the force');
  for (const name of ['a', 'b']) cluster.start(name);
  await cluster.logs('a', 'has taken its place, by --force-new-cluster');
  expect((await cluster.complete()).a).not.toBe(ids.a);
  expect((await cluster.client().get('key')).text).toBe('after the force');
});

test('W9: a view that has seen one lost write drops it after a forced start', async () => {
  const cluster = await startCluster();
  // An election would put a gap before the lost write.
  const client = cluster.client({ timeout: '20s' });
  const status = JSON.parse(cluster.leasectl('endpoint', 'status', '-w', 'json').stdout);
  const follower = status.find(({ Status }) => Status.leader !== Status.header.member_id).Endpoint;
  const survivor = Object.keys(cluster.addresses).find((name) => follower.endsWith(cluster.addresses[name]));
  await using view = await client.view({ prefix: 'z' });
  await client.put('z1', 'kept');
  await cluster.complete();
  await cluster.kill(survivor);
  await client.put('z2', 'lost');
  await until(() => view.has('z2'), 'the view has the write');
  await cluster.kill('a', 'b', 'c');
  cluster.start(survivor, ['--force-new-cluster']);
  await until(() => !view.has('z2'), 'the view has dropped it', 40_000);
  expect(view.has('z1')).toBe(true);
});

test('volumes that are mounted late are noticed, and their members keep their IDs', async () => {
  const cluster = await startCluster();
  const ids = await cluster.complete();
  await cluster.kill('a', 'b', 'c');
  const paths = ['b', 'c'].map((name) => join(cluster.dataDir(name), 'member'));
  for (const path of paths) renameSync(path, `${path}.unmounted`);
  for (const name of ['a', 'b', 'c']) cluster.start(name);
  await cluster.logs('b', 'waiting for a majority of members that have their data (a has data; c is empty)');
  for (const path of paths) renameSync(`${path}.unmounted`, path);
  expect(await cluster.complete()).toEqual(ids);
});

test('a copy of the cluster at other addresses takes no member of the original', async () => {
  const cluster = await startCluster();
  const ids = await cluster.complete();
  await cluster.kill('a', 'b', 'c');
  cpSync(cluster.dataDir('a'), cluster.dataDir('staging'), { recursive: true });
  for (const name of ['b', 'c']) cluster.start(name);
  await cluster.logs('b', 'elected leader');
  const [addresses, firstFile] = [{ ...cluster.addresses }, readFileSync(cluster.memberFile)];
  await cluster.assign('a', 'b', 'c');
  cluster.start('a', [], 'staging');
  await cluster.logs('staging', 'no leader for 20 s');
  await cluster.kill('staging');
  Object.assign(cluster.addresses, addresses);
  writeFileSync(cluster.memberFile, firstFile);
  cluster.start('a');
  expect(await cluster.complete()).toEqual(ids);
});

test('a client with the file of a start-over refuses members that have missed it', async () => {
  const cluster = await startCluster();
  cluster.init('--start-over');
  await expect(cluster.client({ timeout: '4s' }).put('key', 'lost')).rejects.toThrow('or --start-over');
});

test('a member that has seen a rotation does not start with an older file', async () => {
  const cluster = await createCluster(['a']);
  await cluster.startAll();
  const firstFile = join(cluster.folder, 'first.json');
  copyFileSync(cluster.memberFile, firstFile);
  cluster.init('--rotate');
  cluster.copyFileTo('a');
  await until(
    () => readFileSync(join(cluster.dataDir('a'), 'member/CLUSTER'), 'utf8').includes('rotations 1'),
    'the rotation',
    30_000,
  );
  await cluster.kill('a');
  expect(await cluster.start('a', [`--cluster-file=${firstFile}`]).exited).toBe('exit code 1');
  expect(cluster.log('a')).toContain('the file predates a rotation');
});

test('S13: a member whose file comes from a variable ends the right to found too', async () => {
  const cluster = await createCluster(['a']);
  const { id } = JSON.parse(readFileSync(cluster.memberFile, 'utf8')).member;
  const marker = join(lastingTempDir(), `leasehold-${id}-0.founded`);
  onTestFinished(() => rmSync(marker, { force: true }));
  const options = {
    clusterFile: readFileSync(cluster.memberFile, 'utf8'),
    name: 'a',
    dataDir: cluster.dataDir('a'),
    log: () => {},
  };
  await (await startMember(options)).close();
  rmSync(options.dataDir, { recursive: true });
  await expect(startMember({ ...options, timeout: '6s' })).rejects.toThrow('to found a cluster has ended');
});

test('a member enrolls again after a rotation, in the same process', async () => {
  const cluster = await startCluster();
  cluster.init('--rotate');
  for (const name of ['a', 'b', 'c']) cluster.copyFileTo(name);
  await until(
    () => readFileSync(join(cluster.dataDir('c'), 'member/CLUSTER'), 'utf8').includes('rotations 1'),
    'the rotation',
    30_000,
  );
  await until(() => cluster.leasectl('member', 'remove', 'c').status === 0, 'the removal', 30_000, 1_000);
  expect(await cluster.members.get('c').exited).toBe('exit code 0');
});
