/**
 * Membership changes during a partition, a crash or a disk loss, by two operators at once, and with mistyped addresses.
 * @module-tag slow
 */
import { rmSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import type { ClusterSettings } from '../../../cluster/launcher/cluster.ts';
import {
  addMember,
  DynamicCluster,
  findMemberId,
  listMembers,
  promoteMember,
  removeMember,
  retryChange,
  updateMember,
  waitForExit,
} from '../../../cluster/launcher/dynamic-cluster.ts';
import { peerUrl } from '../../../cluster/launcher/layout.ts';
import { isReady, type MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { type GrpcConnection, openConnection, TestClient } from '../support/helpers.ts';

const open: DynamicCluster[] = [];
const connections: GrpcConnection[] = [];
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const cluster of open.splice(0)) await cluster.stop();
});

async function startCluster(settings?: ClusterSettings): Promise<DynamicCluster> {
  const cluster = await DynamicCluster.start(settings);
  open.push(cluster);
  return cluster;
}

function connectTo(member: MemberProcess): TestClient {
  const connection = openConnection(member.endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

/** Returns the sorted outcomes of two concurrent requests: true or the error message. */
async function outcomes(one: Promise<unknown>, other: Promise<unknown>): Promise<(string | true)[]> {
  const results = await Promise.allSettled([one, other]);
  return results.map((result) => (result.status === 'fulfilled' ? true : (result.reason as Error).message)).sort();
}

test('a partitioned, removed leader renews no lease, and exits when it reconnects', {
  timeout: 120_000,
}, async () => {
  const cluster = await startCluster({ proxied: true });
  const leader = await cluster.leader();
  const other = cluster.members.find((member) => member !== leader) as MemberProcess;
  const id = await findMemberId(other, leader);
  const lease = await connectTo(other).grant(60);
  cluster.initial.cutPeers(leader.name, true);
  await retryChange(() => removeMember(other, id));
  const renewal = await fetch(`http://${leader.endpoint}/v3/lease/keepalive`, {
    method: 'POST',
    body: JSON.stringify({ ID: String(lease) }),
  });
  expect(await renewal.text()).not.toContain('"TTL"');
  expect(leader.running).toBe(true);
  cluster.initial.heal();
  await waitForExit(leader);
  expect(leader.logTail()).toContain('this member was removed from its cluster');
  expect((await connectTo(other).timeToLive(lease)).ttl).toBeGreaterThan(0);
});

test('when two operators replace the same member, each step succeeds once and fails once', {
  timeout: 120_000,
}, async () => {
  const cluster = await startCluster();
  const [one, two, dead] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  const id = await findMemberId(one, dead);
  await dead.stop('SIGKILL');
  await cluster.leader();
  await retryChange(() => connectTo(one).put('a'));
  expect(await outcomes(removeMember(one, id), removeMember(two, id))).toEqual(['etcdserver: member not found', true]);
  const url = peerUrl(dead);
  expect(await outcomes(addMember(one, url), addMember(two, url))).toEqual([
    'etcdserver: Peer URLs already exists',
    true,
  ]);
});

test('K3: the leader dies while a member is added: it is added once or not at all', { timeout: 120_000 }, async () => {
  const cluster = await startCluster();
  for (let round = 0; round < 3; round++) {
    const leader = await cluster.leader();
    const other = cluster.members.find((member) => member !== leader) as MemberProcess;
    const [peerPort = 0] = await freePorts(1);
    const url = peerUrl({ peerPort });
    const request = addMember(other, url, true).then(
      () => true,
      () => undefined,
    );
    await pause(round);
    await leader.stop('SIGKILL');
    const added = await request;
    const found = (await retryChange(() => listMembers(other))).filter(({ peerUrls }) => peerUrls.includes(url));
    expect(found.length).toBeLessThanOrEqual(1);
    if (added) expect(found).toHaveLength(1);
    for (const { id } of found) await retryChange(() => removeMember(other, id));
    leader.start();
    await cluster.initial.ready(60_000);
  }
});

test('a newly started cluster rejects the removal of a healthy member', { timeout: 60_000 }, async () => {
  const cluster = await startCluster({ flags: ['--strict-reconfig-check=true'] });
  const leader = await cluster.leader();
  const other = cluster.members.find((member) => member !== leader) as MemberProcess;
  await expect(removeMember(leader, await findMemberId(leader, other))).rejects.toThrow(
    'etcdserver: unhealthy cluster',
  );
});

test('a promoted voter that lost its disk waits for a leader and is then rejected', {
  timeout: 180_000,
}, async () => {
  const cluster = await startCluster();
  const [one, two, three] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  await cluster.shrink(one, three);
  const leader = await cluster.leader();
  const lagging = leader === one ? two : one;
  const added = await retryChange(() => addMember(leader, peerUrl(three), true));
  const { id = '' } = added.find(({ isLearner }) => isLearner) ?? {};
  const fresh = await cluster.join(three);
  // Only the leader and the new voter learn of the promotion. It is rejected until the learner has caught up.
  await retryChange(async () => {
    lagging.signal('SIGSTOP');
    await promoteMember(leader, id).catch(async (error: Error) => {
      lagging.signal('SIGCONT');
      await pause(500);
      throw error;
    });
  });
  await connectTo(leader).put('stored by two members');
  await Promise.all([leader.stop('SIGKILL'), fresh.stop('SIGKILL')]);
  rmSync(fresh.dataDir, { recursive: true });
  lagging.signal('SIGCONT');
  fresh.start();
  await retryChange(async () => expect(fresh.logTail()).toContain('joining: no response yet'));
  await pause(2_000);
  expect([fresh.running, await isReady(lagging)]).toEqual([true, false]);
  leader.start();
  await waitForExit(fresh);
  expect(fresh.logTail(3)).toContain('is already a voter');
  expect(await retryChange(() => connectTo(lagging).count('a', 'z'))).toBe(1);
});

test('the cluster keeps serving after two peer URLs are mistyped, and they can be corrected', {
  timeout: 120_000,
}, async () => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const others = cluster.members.filter((member) => member !== leader);
  const wrong = await freePorts(2);
  for (const [i, member] of others.entries()) {
    const id = await findMemberId(leader, member);
    await retryChange(() => updateMember(leader, id, peerUrl({ peerPort: wrong[i] ?? 0 })));
  }
  await retryChange(() => connectTo(leader).put('a'));
  // After a restart, it knows only the member list and the addresses that its peers announce.
  await leader.stop('SIGKILL');
  leader.start();
  await retryChange(() => connectTo(leader).put('b'));
  for (const member of others) {
    const id = await findMemberId(leader, member);
    await retryChange(() => updateMember(leader, id, peerUrl(member)));
  }
  const urls = (await listMembers(leader)).flatMap(({ peerUrls }) => peerUrls);
  expect(urls.sort()).toEqual(cluster.members.map((member) => peerUrl(member)).sort());
  await cluster.initial.ready(30_000);
});
