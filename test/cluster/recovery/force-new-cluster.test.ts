/**
 * `--force-new-cluster` with real members: two of three are lost, and the survivor continues with all data.
 * @module-tag slow
 */
import { afterEach, expect, test } from 'vitest';
import { DynamicCluster, listMembers, retryChange } from '../../../cluster/launcher/dynamic-cluster.ts';
import { createMemberSpec } from '../../../cluster/launcher/layout.ts';
import { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { type GrpcConnection, openConnection, TestClient } from '../support/helpers.ts';

const open: DynamicCluster[] = [];
const connections: GrpcConnection[] = [];
const forced: MemberProcess[] = [];
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const member of forced.splice(0)) await member.stop('SIGKILL');
  for (const cluster of open.splice(0)) await cluster.stop();
});

function connectTo({ endpoint }: MemberProcess): TestClient {
  const connection = openConnection(endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

/** Calls the JSON API and returns the response body. */
async function post({ endpoint }: MemberProcess, path: string, request: object = {}): Promise<string> {
  const response = await fetch(`http://${endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(request) });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return text;
}

async function readHeader(member: MemberProcess): Promise<{ cluster_id: string; revision: string }> {
  return JSON.parse(await retryChange(() => post(member, 'kv/range', { key: 'AA==' }))).header;
}

function withFlag({ name, clientPort, peerPort, dataDir, flags }: MemberProcess): MemberProcess {
  const member = new MemberProcess(createMemberSpec(name, clientPort, peerPort, dataDir), [
    ...flags,
    '--force-new-cluster',
  ]);
  forced.push(member);
  return member;
}

test('the survivor forms a new cluster and grows; the flag applies once, and the old members are stopped', {
  timeout: 180_000,
}, async () => {
  const cluster = await DynamicCluster.start();
  open.push(cluster);
  const [one, two, last] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  const client = connectTo(last);
  await retryChange(() => client.grant(5_000, 77n));
  for (let i = 0; i < 50; i++) await client.put(`k${i}`, 'x', i % 2 === 0 ? 77n : 0n);
  await post(last, 'auth/user/add', { name: 'ada', password: 'secret' });
  const before = await readHeader(last);
  await Promise.all(cluster.members.map((member) => member.stop('SIGKILL')));

  const survivor = withFlag(last);
  survivor.start();
  cluster.members = [survivor];
  const after = await readHeader(survivor);
  expect(Number(after.revision)).toBeGreaterThan(Number(before.revision));
  expect(after.cluster_id).not.toBe(before.cluster_id);
  expect((await listMembers(survivor)).map(({ name }) => name)).toEqual([last.name]);
  expect(survivor.logTail(100)).toMatch(/created a new one-member cluster without n\d, n\d; it stops them/);
  const { ttl, granted, keys } = await connectTo(survivor).timeToLive(77n);
  expect([granted, keys.length, ttl > 4_900]).toEqual([5_000, 25, true]);
  expect(await post(survivor, 'auth/user/list')).toContain('ada');
  await connectTo(survivor).put('k after');

  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const fresh = await cluster.grow(survivor, { clientPort, peerPort });
  await survivor.stop('SIGKILL');
  survivor.start();
  await retryChange(() => connectTo(survivor).put('k again'));
  expect(survivor.logTail(100)).toContain('ignored, because the previous start had it too');
  expect(await listMembers(survivor)).toHaveLength(2);

  // The two that were lost are a majority of the old cluster.
  one.start();
  two.start();
  await Promise.all([one.exited, two.exited]);
  expect(one.logTail(200)).toContain('has taken its place, by --force-new-cluster');
  expect(await connectTo(fresh).count('k', 'l')).toBe(52);
  expect((await readHeader(fresh)).cluster_id).toBe(after.cluster_id);
  expect([one, two, survivor, fresh].map(({ running }) => running)).toEqual([false, false, true, true]);
});

test.each([1, 2])('the flag is refused while %i of the other members run', { timeout: 180_000 }, async (count) => {
  const cluster = await DynamicCluster.start();
  open.push(cluster);
  const stopped = cluster.members.slice(count);
  await Promise.all(stopped.map((member) => member.stop('SIGKILL')));
  const member = withFlag(stopped[0]);
  member.start();
  expect(await member.exited).toBe('exit code 1');
  expect(member.logTail()).toContain('the cluster has a majority');
});
