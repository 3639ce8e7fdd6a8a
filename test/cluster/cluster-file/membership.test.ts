/**
 * Members with a cluster file replace themselves, move, and come and go.
 * @module-tag slow
 * @module-tag posix
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { until } from '../../../cluster/launcher/poll.ts';
import { startMember } from '../../../src/embed/embed.ts';
import { startLoad } from './file-cluster.ts';
import { createCluster, startCluster } from './fixture.ts';

vi.setConfig({ testTimeout: 180_000 });

test('V15: a member with damaged, outdated or replaced data rejoins under a new ID, and keeps that data aside', async () => {
  const cluster = await startCluster();
  const load = await startLoad(cluster.client());
  const [dir, copy] = [cluster.dataDir('c'), cluster.dataDir('copy')];
  const ids = [(await cluster.complete()).c];
  const rejoins = async (change: () => unknown) => {
    await cluster.kill('c');
    await change();
    const member = cluster.start('c');
    await until(async () => !ids.includes((await cluster.complete()).c), 'a new ID', 60_000);
    ids.push((await cluster.complete()).c);
    expect(member.exits).toEqual([]);
  };
  const putCopyBack = () => {
    rmSync(join(dir, 'member'), { recursive: true });
    cpSync(copy, join(dir, 'member'), { recursive: true });
  };

  await rejoins(() => writeFileSync(join(dir, 'member/IDENTITY'), 'damaged'));
  await rejoins(() =>
    rmSync(
      join(
        dir,
        'member',
        readdirSync(join(dir, 'member')).find((name) => name.startsWith('gen-')),
        'log',
      ),
      { recursive: true },
    ),
  );
  await rejoins(async () => {
    cpSync(join(dir, 'member'), copy, { recursive: true });
    cluster.start('c');
    await cluster.complete();
    await cluster.kill('c');
    putCopyBack();
  });
  // The copy now belongs to a replaced member, and then knows none of the others.
  for (const name of ['a', 'b']) {
    await cluster.wipe(name);
    cluster.start(name);
    await cluster.complete();
  }
  await rejoins(putCopyBack);

  expect(readdirSync(dir).filter((name) => name.startsWith('member.old-'))).toHaveLength(3);
  await load.finish();
});

test('V15: a replacement resumes after the newcomer is killed at any time', async () => {
  const cluster = await startCluster();
  await cluster.wipe('a');
  for (const text of ['looking for the other members', 'joining the cluster', '"started"']) {
    rmSync(`${cluster.dataDir('a')}.log`);
    const member = cluster.start('a');
    await member.until(() => cluster.log('a').includes(text), text, 40_000, 1);
    await cluster.kill('a');
  }
  cluster.start('a');
  expect(Object.keys(await cluster.complete()).sort()).toEqual(['a', 'b', 'c']);
});

test.each([
  ['follower', 'a'],
  ['leader', 'c'],
])('S14: a second machine with the name of a running or suspended %s waits', async (_, leader) => {
  const cluster = await startCluster();
  const ids = await cluster.complete();
  await until(() => cluster.leasectl('move-leader', leader).status === 0);
  const { c: address } = cluster.addresses;
  await cluster.assign('c');
  cluster.start('c', [], 'second');
  await cluster.logs('second', 'member c is still running at');
  cluster.members.get('c').signal('SIGSTOP');
  await sleep(15_000);
  cluster.members.get('c').signal('SIGCONT');
  cluster.addresses.c = address;
  expect(await cluster.complete()).toEqual(ids);
});

test('S14: the cluster grows and shrinks, and a removed name returns only when it is added', async () => {
  const cluster = await startCluster();
  const load = await startLoad(cluster.client());
  await cluster.assign('d', 'e');
  for (const name of ['d', 'e']) cluster.start(name);
  await cluster.complete();

  await until(() => cluster.leasectl('member', 'remove', 'e').status === 0);
  expect(await cluster.members.get('e').exited).toBe('exit code 0');
  // The removal is stored, and needs a newer data format.
  await cluster.kill('a', 'b', 'c', 'd');
  for (const name of ['a', 'b', 'c', 'd']) cluster.start(name);
  expect(readFileSync(join(cluster.dataDir('a'), 'member/IDENTITY'), 'utf8')).toMatch(/format [78]/);
  expect(await cluster.start('e').exited).toBe('exit code 1');
  await cluster.wipe('e');
  expect(await cluster.start('e').exited).toBe('exit code 1');
  await cluster.complete(['a', 'b', 'c', 'd']);

  const clientPort = Number(cluster.addresses.e.split(':')[1]);
  await until(
    () => cluster.leasectl('member', 'add', 'f', `--peer-urls=https://127.0.0.1:${clientPort + 1}`).status === 0,
  );
  expect(await cluster.start('e').exited).toBe('exit code 1');
  const added = (await cluster.client().members()).find(({ isLearner, clientUrls }) => isLearner || !clientUrls.length);
  expect(cluster.leasectl('member', 'remove', 'f').stderr).toContain(`give its ID: ${added.id.toString(16)} at`);
  await until(() => cluster.leasectl('member', 'remove', added.id.toString(16)).status === 0);

  const [, command] = /an operator has removed e .*`leasectl (.*?)`/.exec(cluster.log('e'));
  expect(cluster.leasectl(...command.split(' ')).status).toBe(0);
  cluster.start('e');
  await cluster.complete();
  await load.finish();
});

test("S14: a new name waits until the leader's file lists it, or until it is added", async () => {
  const cluster = await startCluster();
  await cluster.list('d');
  cluster.start('d');
  await cluster.logs('d', 'check --name, and give the running members the new file');
  await cluster.complete(['a', 'b', 'c']);
  for (const name of ['a', 'b', 'c']) cluster.copyFileTo(name);
  await cluster.complete();

  await cluster.list('e');
  cluster.start('e');
  await cluster.logs('e', 'the cluster file of the leader does not list e');
  const [, command] = /the new file or run `leasectl (.*?)`/.exec(cluster.log('e'));
  await until(() => cluster.leasectl(...command.split(' ')).status === 0);
  await cluster.complete();
});

test('V15: members keep their IDs when one moves, two swap addresses, and all move, and a client follows', async () => {
  const cluster = await startCluster();
  const ids = await cluster.complete();
  const client = cluster.client({ timeout: '20s' });
  await client.put('key', 'value');

  await cluster.kill('a');
  await cluster.assign('a');
  cluster.start('a');
  expect(await cluster.complete()).toEqual(ids);

  await cluster.kill('a', 'b');
  Object.assign(cluster.addresses, { a: cluster.addresses.b, b: cluster.addresses.a });
  await cluster.assign();
  for (const name of ['a', 'b']) cluster.start(name);
  expect(await cluster.complete()).toEqual(ids);

  await cluster.kill('a', 'b', 'c');
  await cluster.assign('a', 'b', 'c');
  await cluster.startAll();
  expect(await cluster.complete()).toEqual(ids);
  expect((await client.get('key')).text).toBe('value');
});

test('V15: running members find each other once their file has the right addresses', async () => {
  const cluster = await startCluster();
  const ids = await cluster.complete();
  const right = { ...cluster.addresses };
  await cluster.kill('a', 'b', 'c');
  for (const name of ['a', 'b', 'c']) {
    await cluster.assign('a', 'b', 'c');
    cluster.addresses[name] = right[name];
    await cluster.assign();
    const { length } = cluster.log(name);
    cluster.start(name);
    await until(() => cluster.log(name).length > length, `the start of ${name}`);
  }
  Object.assign(cluster.addresses, right);
  await cluster.assign();
  for (const name of ['a', 'b', 'c']) cluster.copyFileTo(name);
  expect(await cluster.complete()).toEqual(ids);
});

test('V15: a replaced member rejoins although all others have moved, and its file has their old addresses', async () => {
  const cluster = await startCluster();
  const { c: replacedId } = await cluster.complete();
  const [dir, copy] = [cluster.dataDir('c'), cluster.dataDir('copy')];
  await cluster.kill('c');
  renameSync(dir, copy);
  cluster.start('c');
  await cluster.complete();

  await cluster.kill('a', 'b');
  await cluster.wipe('c');
  renameSync(copy, dir);
  cluster.start('c');
  await cluster.assign('a', 'b');
  for (const name of ['a', 'b']) cluster.start(name);
  expect((await cluster.complete()).c).not.toBe(replacedId);
});

test("a directory starts only with its own name and its own cluster's file", async () => {
  const [cluster, other] = [await startCluster(), await createCluster()];
  await cluster.kill('a', 'b');
  expect(await cluster.start('a', [], 'b').exited).toBe('exit code 1');
  expect(cluster.log('b')).toContain('has the data of member b; use --name=b');
  renameSync(cluster.dataDir('a'), other.dataDir('a'));
  expect(await other.start('a').exited).toBe('exit code 1');
  expect(other.log('a')).toContain('belongs to another cluster file');
});

test('a member with a relative data directory does not replace itself from another working directory', async () => {
  const cluster = await createCluster(['a']);
  const [first, second] = ['first', 'second'].map((name) => join(cluster.folder, name));
  const args = [defaultProgram, `--cluster-file=${cluster.memberFile}`, '--name=a', '--data-dir=data'];
  for (const folder of [first, second]) mkdirSync(folder);
  const member = spawn(process.execPath, args, { cwd: first, stdio: 'ignore' });
  onTestFinished(() => member.kill('SIGKILL'));
  await cluster.complete();
  member.kill('SIGTERM');
  await once(member, 'exit');
  const { status, stderr } = spawnSync(process.execPath, args, { cwd: second, encoding: 'utf8', timeout: 20_000 });
  expect([status, stderr]).toEqual([1, expect.stringContaining(`the data is in ${join(first, 'data')}`)]);
});

test("an embedded member's client keeps its lock when that member dies, and the member replaces itself", async () => {
  const cluster = await createCluster();
  const start = async (name: string) => {
    const member = await startMember({
      clusterFile: cluster.memberFile,
      name,
      dataDir: cluster.dataDir(name),
      log: () => {},
    });
    onTestFinished(() => member.close());
    return member;
  };
  const members = await Promise.all(['a', 'b', 'c'].map(start));
  const load = await startLoad(members[0].client());
  const failed = new Promise((resolve) => members[0].addEventListener('failed', resolve));
  process.kill(members[0].pid, 'SIGKILL');
  await failed;
  await sleep(11_000);
  expect((await load.finish()).writes).toBeGreaterThan(10);
  rmSync(cluster.dataDir('a'), { recursive: true });
  await start('a');
  await cluster.complete();
});
