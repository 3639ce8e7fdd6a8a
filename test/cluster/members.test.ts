/**
 * Members of a cluster of real processes are removed and replaced: the removed stop for good, the others go on.
 * @module-tag slow
 */
import { readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import {
  addMember,
  ChangingCluster,
  ended,
  insist,
  listMembers,
  promoteMember,
} from '../../cluster/changing-cluster.ts';
import { freePorts, peerUrl, placeOf } from '../../cluster/layout.ts';
import { isReady, MemberProcess } from '../../cluster/member-process.ts';
import { Caller, type Line, lineTo } from './wire.ts';

const open: ChangingCluster[] = [];
const lines: Line[] = [];
afterEach(async () => {
  for (const line of lines.splice(0)) line.close();
  for (const cluster of open.splice(0)) await cluster.stop();
});

async function started(): Promise<ChangingCluster> {
  const cluster = await ChangingCluster.start();
  open.push(cluster);
  return cluster;
}

function callerOf(member: MemberProcess): Caller {
  const line = lineTo(member.endpoint);
  lines.push(line);
  return new Caller(line.client);
}

const namesAt = async (member: MemberProcess) => (await listMembers(member)).map(({ name }) => name).sort();
const formatOf = ({ dataDir }: MemberProcess): string =>
  readFileSync(join(dataDir, 'member', 'IDENTITY'), 'latin1').split('\n')[0] ?? '';

test('a follower, then the leader are removed: both stop for good, and the last one serves', {
  timeout: 120_000,
}, async () => {
  const cluster = await started();
  const leader = await cluster.leader();
  const [one, two] = cluster.members.filter((member) => member !== leader) as [MemberProcess, MemberProcess];
  await callerOf(leader).put('before');
  // A new cluster rises by itself, as soon as all are there.
  await vi.waitFor(() => expect(formatOf(leader)).toBe('leasehold identity format 5'), 5_000);

  await cluster.shrink(two, one);
  expect(await namesAt(two)).toEqual([leader.name, two.name].sort());
  expect(one.logTail(50)).toContain('this member was removed from its cluster');
  await insist(() => callerOf(two).put('between'));

  await cluster.shrink(two, leader);
  await insist(() => callerOf(two).put('after'));
  expect(await callerOf(two).count('a', 'z')).toBe(3);

  one.start();
  expect(await one.ended).toBe('exit code 1');
  expect(one.logTail(5)).toContain('was removed from cluster');
});

test('a dead member is replaced at its address; when its old process comes back elsewhere, it stops and keeps its data', {
  timeout: 120_000,
}, async () => {
  const cluster = await started();
  const [one, two, dead] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  await insist(() => callerOf(one).put('before'));
  await dead.stop('SIGKILL');
  await cluster.shrink(one, dead);
  const fresh = await cluster.grow(two, dead);

  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const moved = dead.flags.map((flag) =>
    flag.startsWith('--initial-cluster=')
      ? flag
      : flag.replace(`:${dead.clientPort}`, `:${clientPort}`).replace(`:${dead.peerPort}`, `:${peerPort}`),
  );
  const old = new MemberProcess(placeOf(dead.name, clientPort, peerPort, dead.dataDir), moved);
  old.start();
  await ended(old).finally(() => old.stop('SIGKILL'));
  expect(old.exits).toEqual(['0']);
  expect(old.logTail()).toContain(`removed from its cluster; its data stay in ${dead.dataDir}`);
  expect(formatOf(dead)).toContain('identity format');

  await two.stop('SIGKILL');
  await insist(() => callerOf(fresh).put('with two of three'));
  expect(await insist(() => callerOf(fresh).count('a', 'z'))).toBe(2);
});

test('a single member gets a second one; both lose power, and find each other again', {
  timeout: 120_000,
}, async () => {
  const cluster = await started();
  const [one, two, three] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  await cluster.shrink(one, three);
  await cluster.shrink(one, two);
  const fresh = await cluster.grow(one, two);
  await Promise.all([one.stop('SIGKILL'), fresh.stop('SIGKILL')]);
  one.start();
  fresh.start();
  await insist(() => callerOf(fresh).put('after'));
  expect(await insist(() => callerOf(one).count('a', 'z'))).toBe(1);
});

/** The member does not begin again while its directory is missing. */
async function withoutItsDirectory(member: MemberProcess): Promise<void> {
  await member.stop('SIGKILL');
  renameSync(member.dataDir, `${member.dataDir}.away`);
  member.start();
  expect(await member.ended).toBe('exit code 1');
  expect(member.logTail(20)).toContain('its data directory is new');
  rmSync(member.dataDir, { recursive: true, force: true });
  renameSync(`${member.dataDir}.away`, member.dataDir);
  member.start();
}

test('one that was down while all others were replaced catches up, and so does a new one that begins with the first list', {
  timeout: 180_000,
}, async () => {
  const cluster = await started();
  const [one, two, absent] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  await absent.stop('SIGKILL');
  const ports = await freePorts(6);
  const place = (i: number) => ({ clientPort: ports[i] ?? 0, peerPort: ports[i + 3] ?? 0 });
  const three = await cluster.grow(two, place(0));
  await cluster.shrink(two, one);
  const four = await cluster.grow(three, place(1));
  await cluster.shrink(four, two);
  absent.start();
  await insist(async () => expect(await isReady(absent)).toBe(true));
  await cluster.grow(absent, place(2));
  await three.stop('SIGKILL');
  await insist(() => callerOf(absent).put('a'));
});

test('a learner is promoted as kubeadm does it: asked again until it is in sync', { timeout: 120_000 }, async () => {
  const cluster = await started();
  const [one, two] = cluster.members as [MemberProcess, MemberProcess];
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const added = await insist(() => addMember(one, peerUrl({ peerPort }), true));
  const { id = '' } = added.find(({ isLearner }) => isLearner) ?? {};
  await expect(promoteMember(two, id)).rejects.toThrow(
    'can only promote a learner member which is in sync with leader',
  );
  const fresh = await cluster.join({ clientPort, peerPort });
  await insist(async () => expect((await listMembers(one)).map(({ name }) => name)).toContain(fresh.name));
  await withoutItsDirectory(fresh);
  const all = await insist(() => promoteMember(two, id));
  expect(all.filter(({ isLearner }) => isLearner)).toEqual([]);
  await cluster.votes(one, fresh);
});
