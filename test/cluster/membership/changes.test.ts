/**
 * Adding, removing and replacing real members.
 * @module-tag slow
 */
import { readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import {
  addMember,
  DynamicCluster,
  findMemberId,
  listMembers,
  promoteMember,
  retryChange,
  waitForExit,
} from '../../../cluster/launcher/dynamic-cluster.ts';
import { createMemberSpec, peerUrl } from '../../../cluster/launcher/layout.ts';
import { fetchPage, isReady, MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry, until } from '../../../cluster/launcher/poll.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { type GrpcConnection, openConnection, TestClient } from '../support/helpers.ts';

const open: DynamicCluster[] = [];
const connections: GrpcConnection[] = [];
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const cluster of open.splice(0)) await cluster.stop();
});

async function startCluster(): Promise<DynamicCluster> {
  const cluster = await DynamicCluster.start();
  open.push(cluster);
  return cluster;
}

function connectTo(member: MemberProcess): TestClient {
  const connection = openConnection(member.endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

const listNames = async (member: MemberProcess) => (await listMembers(member)).map(({ name }) => name).sort();
const readFormatLine = ({ dataDir }: MemberProcess): string =>
  readFileSync(join(dataDir, 'member', 'IDENTITY'), 'latin1').split('\n')[0] ?? '';

test('a removed follower and a removed leader stop permanently, and the last member serves', {
  timeout: 120_000,
}, async () => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const [one, two] = cluster.members.filter((member) => member !== leader) as [MemberProcess, MemberProcess];
  await connectTo(leader).put('before');
  // A new cluster upgrades its data format once all members are connected.
  await vi.waitFor(() => expect(readFormatLine(leader)).toBe('leasehold identity format 8'), 5_000);

  await cluster.shrink(two, one);
  expect(await listNames(two)).toEqual([leader.name, two.name].sort());
  expect(one.logTail(50)).toContain('this member was removed from its cluster');
  await retryChange(() => connectTo(two).put('between'));

  await cluster.shrink(two, leader);
  await retryChange(() => connectTo(two).put('after'));
  expect(await connectTo(two).count('a', 'z')).toBe(3);

  one.start();
  expect(await one.exited).toBe('exit code 1');
  expect(one.logTail(5)).toContain('was removed from cluster');
});

test('a replaced member that restarts at another address exits and keeps its data', {
  timeout: 120_000,
}, async () => {
  const cluster = await startCluster();
  const [one, two, dead] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  await retryChange(() => connectTo(one).put('before'));
  await dead.stop('SIGKILL');
  await cluster.shrink(one, dead);
  const fresh = await cluster.grow(two, dead);

  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const moved = dead.flags.map((flag) =>
    flag.startsWith('--initial-cluster=')
      ? flag
      : flag.replace(`:${dead.clientPort}`, `:${clientPort}`).replace(`:${dead.peerPort}`, `:${peerPort}`),
  );
  const old = new MemberProcess(createMemberSpec(dead.name, clientPort, peerPort, dead.dataDir), moved);
  old.start();
  await waitForExit(old).finally(() => old.stop('SIGKILL'));
  expect(old.exits).toEqual(['0']);
  expect(old.logTail()).toContain(`removed from its cluster; its data remains in ${dead.dataDir}`);
  expect(readFormatLine(dead)).toContain('identity format');

  await two.stop('SIGKILL');
  await retryChange(() => connectTo(fresh).put('with two of three'));
  expect(await retryChange(() => connectTo(fresh).count('a', 'z'))).toBe(2);
});

test('leasectl replaces a member by its name, but not while it runs', { timeout: 120_000 }, async () => {
  const cluster = await startCluster();
  const [one, two, lost] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  const leasectl = (...argv: string[]) => runLeasectl([`--endpoints=${one.endpoint},${two.endpoint}`, ...argv]);
  await retryChange(() => connectTo(one).put('before'));
  const idOf = async ({ name }: MemberProcess) => (await listMembers(one)).find((each) => each.name === name)?.id;
  const oldId = await idOf(lost);
  expect(await leasectl('member', 'replace', lost.name)).toMatchObject({
    code: 1,
    err: expect.stringContaining('is running; stop it'),
  });
  expect(await leasectl('member', 'replace', 'other')).toMatchObject({
    code: 128,
    err: expect.stringContaining('no member has the name'),
  });
  await lost.stop('SIGKILL');
  for (const url of ['10.0.0.2:2380', `http://127.0.0.1:${one.peerPort}`]) {
    expect(await leasectl('member', 'replace', lost.name, `--peer-urls=${url}`)).toMatchObject({ code: 128 });
  }
  expect(await idOf(lost)).toBe(oldId);
  rmSync(lost.dataDir, { recursive: true });
  // A change needs the other members to have been connected for 5 s.
  await vi.waitFor(async () => expect(await leasectl('member', 'replace', lost.name)).toMatchObject({ code: 0 }), {
    timeout: 30_000,
    interval: 1_000,
  });
  lost.start({ LEASEHOLD_INITIAL_CLUSTER_STATE: 'existing' });
  await until(() => isReady(lost));
  expect(await retryChange(() => connectTo(lost).count('a', 'z'))).toBe(1);
  expect([undefined, oldId]).not.toContain(await idOf(lost));

  const follower = (await cluster.leader()) === one ? two : one;
  const all = `--endpoints=${cluster.members.map(({ endpoint }) => endpoint).join()}`;
  expect(await runLeasectl([all, 'move-leader', follower.name])).toMatchObject({ code: 0 });
  expect(await cluster.leader()).toBe(follower);
  await vi.waitFor(async () => expect((await leasectl('member', 'remove', lost.name)).code).toBe(0), 30_000);
  expect(await listNames(follower)).toEqual([one.name, two.name]);
});

test('a cluster grown from one member to two recovers after both are killed', {
  timeout: 120_000,
}, async () => {
  const cluster = await startCluster();
  const [one, two, three] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  await cluster.shrink(one, three);
  await cluster.shrink(one, two);
  const fresh = await cluster.grow(one, two);
  await Promise.all([one.stop('SIGKILL'), fresh.stop('SIGKILL')]);
  one.start();
  fresh.start();
  await retryChange(() => connectTo(fresh).put('after'));
  expect(await retryChange(() => connectTo(one).count('a', 'z'))).toBe(1);
});

/** Asserts that the member does not start without its data directory, then restores the directory. */
async function expectNoStartWithoutData(member: MemberProcess): Promise<void> {
  await member.stop('SIGKILL');
  renameSync(member.dataDir, `${member.dataDir}.away`);
  member.start();
  expect(await member.exited).toBe('exit code 1');
  expect(member.logTail(20)).toContain('its data directory is new');
  rmSync(member.dataDir, { recursive: true, force: true });
  renameSync(`${member.dataDir}.away`, member.dataDir);
  member.start();
}

test('a member that was down while all others were replaced catches up, and can add a new member', {
  timeout: 180_000,
}, async () => {
  const cluster = await startCluster();
  const [one, two, absent] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  await absent.stop('SIGKILL');
  const ports = await freePorts(6);
  const portsAt = (i: number) => ({ clientPort: ports[i] ?? 0, peerPort: ports[i + 3] ?? 0 });
  const three = await cluster.grow(two, portsAt(0));
  await cluster.shrink(two, one);
  const four = await cluster.grow(three, portsAt(1));
  await cluster.shrink(four, two);
  absent.start();
  await retryChange(async () => expect(await isReady(absent)).toBe(true));
  await cluster.grow(absent, portsAt(2));
  await three.stop('SIGKILL');
  await retryChange(() => connectTo(absent).put('a'));
});

test('a learner is promoted by retrying until it is in sync, as kubeadm does', { timeout: 120_000 }, async () => {
  const cluster = await startCluster();
  const [one, two] = cluster.members as [MemberProcess, MemberProcess];
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const added = await retryChange(() => addMember(one, peerUrl({ peerPort }), true));
  const { id = '' } = added.find(({ isLearner }) => isLearner) ?? {};
  await expect(promoteMember(two, id)).rejects.toThrow(
    'can only promote a learner member which is in sync with leader',
  );
  const fresh = await cluster.join({ clientPort, peerPort });
  await retryChange(async () => expect((await listMembers(one)).map(({ name }) => name)).toContain(fresh.name));
  await expectNoStartWithoutData(fresh);
  const all = await retryChange(() => promoteMember(two, id));
  expect(all.filter(({ isLearner }) => isLearner)).toEqual([]);
  await cluster.waitUntilVoter(one, fresh);
});

test('no metric of the remaining members names a removed member', async () => {
  const cluster = await startCluster();
  const [one, two, removed] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  const label = `"${BigInt(await findMemberId(one, removed)).toString(16)}"`;
  const readSeries = async (member: MemberProcess): Promise<string[]> => {
    const page = await until(() => fetchPage(member, 'metrics'));
    return (await page.text()).split('\n').filter((line) => line.includes(label));
  };
  for (const member of [one, two]) {
    await until(async () => (await readSeries(member)).some((line) => line.includes('round_trip')));
  }
  await cluster.shrink(one, removed);
  for (const member of [one, two]) await retry(async () => expect(await readSeries(member)).toEqual([]), 10_000);
});
