/**
 * `--force-new-cluster` with real members: two of three are lost, and the last one goes on by itself, with everything.
 * @module-tag slow
 */
import { afterEach, expect, test } from 'vitest';
import { ChangingCluster, insist, listMembers } from '../../cluster/changing-cluster.ts';
import { freePorts, placeOf } from '../../cluster/layout.ts';
import { MemberProcess } from '../../cluster/member-process.ts';
import { Caller, type Line, lineTo } from './wire.ts';

const open: ChangingCluster[] = [];
const lines: Line[] = [];
const forced: MemberProcess[] = [];
afterEach(async () => {
  for (const line of lines.splice(0)) line.close();
  for (const member of forced.splice(0)) await member.stop('SIGKILL');
  for (const cluster of open.splice(0)) await cluster.stop();
});

function callerOf({ endpoint }: MemberProcess): Caller {
  const line = lineTo(endpoint);
  lines.push(line);
  return new Caller(line.client);
}

/** The answer of the JSON API, as text. */
async function asked({ endpoint }: MemberProcess, path: string, request: object = {}): Promise<string> {
  const answer = await fetch(`http://${endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(request) });
  const text = await answer.text();
  if (!answer.ok) throw new Error(text);
  return text;
}

async function clusterOf(member: MemberProcess): Promise<{ cluster_id: string; revision: string }> {
  return JSON.parse(await insist(() => asked(member, 'kv/range', { key: 'AA==' }))).header;
}

function withFlag({ name, clientPort, peerPort, dataDir, flags }: MemberProcess): MemberProcess {
  const member = new MemberProcess(placeOf(name, clientPort, peerPort, dataDir), [...flags, '--force-new-cluster']);
  forced.push(member);
  return member;
}

test('the last of three members goes on alone and grows again; the flag counts once, and lost members stay outside', {
  timeout: 180_000,
}, async () => {
  const cluster = await ChangingCluster.start();
  open.push(cluster);
  const [one, two, last] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  const caller = callerOf(last);
  await insist(() => caller.grant(5_000, 77n));
  for (let i = 0; i < 50; i++) await caller.put(`k${i}`, 'x', i % 2 === 0 ? 77n : 0n);
  await asked(last, 'auth/user/add', { name: 'ada', password: 'secret' });
  const before = await clusterOf(last);
  await Promise.all(cluster.members.map((member) => member.stop('SIGKILL')));

  const alone = withFlag(last);
  alone.start();
  cluster.members = [alone];
  const after = await clusterOf(alone);
  expect(after.revision).toBe(before.revision);
  expect(after.cluster_id).not.toBe(before.cluster_id);
  expect((await listMembers(alone)).map(({ name }) => name)).toEqual([last.name]);
  expect(alone.logTail(100)).toMatch(/this member is a new cluster by itself, without n\d, n\d; they must not start/);
  const { ttl, granted, keys } = await callerOf(alone).timeToLive(77n);
  expect([granted, keys.length, ttl > 4_900]).toEqual([5_000, 25, true]);
  expect(await asked(alone, 'auth/user/list')).toContain('ada');
  await callerOf(alone).put('k after');

  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const fresh = await cluster.grow(alone, { clientPort, peerPort });
  await alone.stop('SIGKILL');
  alone.start();
  await insist(() => callerOf(alone).put('k again'));
  expect(alone.logTail(100)).toContain('passed over, as the last start had it too');
  expect(await listMembers(alone)).toHaveLength(2);

  // The two that were lost are a majority of the old cluster.
  one.start();
  two.start();
  await insist(() => callerOf(one).put('k old'));
  await insist(async () => expect(one.logTail(200)).toContain('cluster id mismatch'));
  expect(await callerOf(one).count('k', 'l')).toBe(51);
  expect(await callerOf(fresh).count('k', 'l')).toBe(52);
  expect((await clusterOf(fresh)).cluster_id).toBe(after.cluster_id);
  expect([one, two, alone, fresh].map(({ running }) => running)).toEqual([true, true, true, true]);
});
