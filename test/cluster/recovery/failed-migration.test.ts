/**
 * S6: a directory in which `leasehold restore --migrate` has not succeeded never starts as an empty member.
 * @module-tag slow
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { buildMemberFlags, type MemberSpec } from '../../../cluster/launcher/layout.ts';
import { defaultProgram, MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry, until } from '../../../cluster/launcher/poll.ts';
import { RawSocket } from '../support/helpers.ts';
import { RestoredCluster, restore } from '../support/restored-cluster.ts';

async function plan(members = 1) {
  const cluster = await RestoredCluster.create(members);
  onTestFinished(() => cluster.remove());
  const start = (layout: MemberSpec) => {
    const member = new MemberProcess(layout, buildMemberFlags(layout, cluster.layouts));
    member.start();
    onTestFinished(() => member.stop('SIGKILL'));
    return member;
  };
  return { cluster, layout: cluster.layouts[0] as MemberSpec, start };
}

async function expectRefusal(member: MemberProcess) {
  await until(() => member.exits.length > 0, 'the member exits');
  expect(member.exits).toEqual(['1']);
  expect(member.logTail()).toMatch(/MIGRATING: .*has not completed.*repeat that command/);
  expect(existsSync(join(member.dataDir, 'member'))).toBe(false);
}

test.each([
  ['a missing source', ['no-such-source']],
  ['no source', []],
  ['a source that is not of etcd', [defaultProgram]],
  ['an unknown flag', ['source', '--no-such-flag']],
  ['an invalid flag of the command', ['source', '--cluster-id=xyz']],
  ['an invalid flag of the member', ['source', '--heartbeat-interval=soon']],
])('a member does not start after a migration with %s', async (_, args) => {
  const { layout, start } = await plan();
  expect(restore(...args, '--migrate', '--data-dir', layout.dataDir).code).toBeGreaterThan(0);
  await expectRefusal(start(layout));
});

test('the directory may come from a configuration file', async () => {
  const { cluster, layout, start } = await plan();
  const file = join(cluster.directory, 'etcd.yaml');
  writeFileSync(file, `data-dir: ${JSON.stringify(layout.dataDir)}\n`);
  expect(restore('--migrate', `--config-file=${file}`).code).toBe(2);
  await expectRefusal(start(layout));
});

test('a member does not start after a migration was killed', async ({ skip }) => {
  const { cluster, layout, start } = await plan();
  // Opening a pipe without a writer blocks, so the command cannot end by itself.
  const source = join(cluster.directory, 'pipe');
  if (spawnSync('mkfifo', [source]).status !== 0) skip('mkfifo is not installed');
  const args = [defaultProgram, 'restore', source, '--migrate', `--data-dir=${layout.dataDir}`];
  const child = spawn(process.execPath, args, { stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  await until(() => existsSync(join(layout.dataDir, 'LOCK', 'holder')), 'the migration has locked the directory');
  child.kill('SIGKILL');
  await once(child, 'exit');
  await expectRefusal(start(layout));
});

test('a member that was waiting for its peers does not bootstrap after a failed migration', async () => {
  const { cluster, layout, start } = await plan(2);
  const waiting = start(layout);
  await until(() => waiting.logTail().includes('waiting for a response'), 'the member waits');
  expect(cluster.restore(layout, 'no-such-source', '--migrate').code).toBe(1);
  start(cluster.layouts[1] as MemberSpec);
  await expectRefusal(waiting);
});

test('a dry run, an ordinary restore and a directory that holds a member get no marker', async () => {
  const { cluster, layout } = await plan();
  expect(cluster.restore(layout, 'no-such-source', '--migrate', '--dry-run').code).toBe(1);
  expect(cluster.restore(layout, 'no-such-source', '--migrate=false').code).toBe(1);
  expect(cluster.restore(layout, 'no-such-source', '--migrate', '--help').code).toBe(0);
  expect(existsSync(layout.dataDir)).toBe(false);
  mkdirSync(join(layout.dataDir, 'member'), { recursive: true });
  expect(cluster.restore(layout, 'no-such-source', '--migrate').code).toBe(1);
  expect(existsSync(join(layout.dataDir, 'MIGRATING'))).toBe(false);
});

test('empty members wait beside a restored one, and form its cluster once they are restored too', async () => {
  const old = await plan();
  await (await old.cluster.start()).members[0]?.stop('SIGTERM');
  const { cluster, layout, start } = await plan(3);
  expect(cluster.restore(layout, old.layout.dataDir).code).toBe(0);
  const restored = start(layout);
  (await retry(() => RawSocket.connected(layout.peerPort))).destroy();
  const others = cluster.layouts.slice(1);
  const empty = others.map(start);
  const hasMetBoth = (member: MemberProcess) =>
    /restored or migrated(?!.*waiting for a response)/.test(member.logTail());
  await until(() => empty.every(hasMetBoth), 'both have heard from both peers, and wait');
  for (const member of empty) await member.stop('SIGTERM');
  await restored.stop('SIGTERM');
  for (const other of others) {
    expect(cluster.restore(other, 'no-such-source', '--migrate').code).toBe(1);
    expect(cluster.restore(other, old.layout.dataDir).code).toBe(0);
  }
  await cluster.start();
});
