/**
 * The member list changes while something goes wrong: a cut, a crash, a lost disk, two operators, mistyped addresses.
 * @module-tag slow
 */
import { rmSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import {
  addMember,
  ChangingCluster,
  ended,
  idOf,
  insist,
  listMembers,
  promoteMember,
  removeMember,
  updateMember,
} from '../../cluster/changing-cluster.ts';
import type { ClusterSettings } from '../../cluster/cluster.ts';
import { freePorts, peerUrl } from '../../cluster/layout.ts';
import { isReady, type MemberProcess } from '../../cluster/member-process.ts';
import { Caller, type Line, lineTo } from './wire.ts';

const open: ChangingCluster[] = [];
const lines: Line[] = [];
afterEach(async () => {
  for (const line of lines.splice(0)) line.close();
  for (const cluster of open.splice(0)) await cluster.stop();
});

async function started(settings?: ClusterSettings): Promise<ChangingCluster> {
  const cluster = await ChangingCluster.start(settings);
  open.push(cluster);
  return cluster;
}

function callerOf(member: MemberProcess): Caller {
  const line = lineTo(member.endpoint);
  lines.push(line);
  return new Caller(line.client);
}

/** What became of two calls at the same time: how many were done, and the other's text. */
async function both(one: Promise<unknown>, other: Promise<unknown>): Promise<(string | true)[]> {
  const results = await Promise.allSettled([one, other]);
  return results.map((result) => (result.status === 'fulfilled' ? true : (result.reason as Error).message)).sort();
}

test('a leader that is cut off and removed renews no lease, and hears of it when it is back', {
  timeout: 120_000,
}, async () => {
  const cluster = await started({ proxied: true });
  const leader = await cluster.leader();
  const other = cluster.members.find((member) => member !== leader) as MemberProcess;
  const id = await idOf(other, leader);
  const lease = await callerOf(other).grant(60);
  cluster.first.cutPeers(leader.name, true);
  await insist(() => removeMember(other, id));
  const renewal = await fetch(`http://${leader.endpoint}/v3/lease/keepalive`, {
    method: 'POST',
    body: JSON.stringify({ ID: String(lease) }),
  });
  expect(await renewal.text()).not.toContain('"TTL"');
  expect(leader.running).toBe(true);
  cluster.first.heal();
  await ended(leader);
  expect(leader.logTail()).toContain('this member was removed from its cluster');
  expect((await callerOf(other).timeToLive(lease)).ttl).toBeGreaterThan(0);
});

test('two operators replace the same dead member: each step is done once, and the second hears why not', {
  timeout: 120_000,
}, async () => {
  const cluster = await started();
  const [one, two, dead] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  const id = await idOf(one, dead);
  await dead.stop('SIGKILL');
  await cluster.leader();
  await insist(() => callerOf(one).put('a'));
  expect(await both(removeMember(one, id), removeMember(two, id))).toEqual(['etcdserver: member not found', true]);
  const url = peerUrl(dead);
  expect(await both(addMember(one, url), addMember(two, url))).toEqual(['etcdserver: Peer URLs already exists', true]);
});

test('K3: the leader dies while a member is added: it is added once or not at all', { timeout: 120_000 }, async () => {
  const cluster = await started();
  for (let round = 0; round < 3; round++) {
    const leader = await cluster.leader();
    const other = cluster.members.find((member) => member !== leader) as MemberProcess;
    const [peerPort = 0] = await freePorts(1);
    const url = peerUrl({ peerPort });
    const asked = addMember(other, url, true).then(
      () => true,
      () => undefined,
    );
    await pause(round);
    await leader.stop('SIGKILL');
    const added = await asked;
    const found = (await insist(() => listMembers(other))).filter(({ peerUrls }) => peerUrls.includes(url));
    expect(found.length).toBeLessThanOrEqual(1);
    if (added) expect(found).toHaveLength(1);
    for (const { id } of found) await insist(() => removeMember(other, id));
    leader.start();
    await cluster.first.ready(60_000);
  }
});

test('members that started a moment ago remove no working one', { timeout: 60_000 }, async () => {
  const cluster = await started({ flags: ['--strict-reconfig-check=true'] });
  const leader = await cluster.leader();
  const other = cluster.members.find((member) => member !== leader) as MemberProcess;
  await expect(removeMember(leader, await idOf(leader, other))).rejects.toThrow('etcdserver: unhealthy cluster');
});

test('a voter that lost its disk waits for a leader, however few know that it voted, and is refused then', {
  timeout: 180_000,
}, async () => {
  const cluster = await started();
  const [one, two, three] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  await cluster.shrink(one, three);
  const leader = await cluster.leader();
  const lagging = leader === one ? two : one;
  const added = await insist(() => addMember(leader, peerUrl(three), true));
  const { id = '' } = added.find(({ isLearner }) => isLearner) ?? {};
  const fresh = await cluster.join(three);
  // The promotion is known to the leader and the new voter alone. Until that is in sync, it is refused.
  await insist(async () => {
    lagging.signal('SIGSTOP');
    await promoteMember(leader, id).catch(async (error: Error) => {
      lagging.signal('SIGCONT');
      await pause(500);
      throw error;
    });
  });
  await callerOf(leader).put('told by two, of whom one loses its disk');
  await Promise.all([leader.stop('SIGKILL'), fresh.stop('SIGKILL')]);
  rmSync(fresh.dataDir, { recursive: true });
  lagging.signal('SIGCONT');
  fresh.start();
  await insist(async () => expect(fresh.logTail()).toContain('joining: no answer yet'));
  await pause(2_000);
  expect([fresh.running, await isReady(lagging)]).toEqual([true, false]);
  leader.start();
  await ended(fresh);
  expect(fresh.logTail(3)).toContain('votes already');
  expect(await insist(() => callerOf(lagging).count('a', 'z'))).toBe(1);
});

test('two addresses are mistyped in a row: members that still reach one another go on, and a third change corrects it', {
  timeout: 120_000,
}, async () => {
  const cluster = await started();
  const leader = await cluster.leader();
  const others = cluster.members.filter((member) => member !== leader);
  const wrong = await freePorts(2);
  for (const [i, member] of others.entries()) {
    const id = await idOf(leader, member);
    await insist(() => updateMember(leader, id, peerUrl({ peerPort: wrong[i] ?? 0 })));
  }
  await insist(() => callerOf(leader).put('a'));
  // A restart has nothing but the list and what the others say of themselves.
  await leader.stop('SIGKILL');
  leader.start();
  await insist(() => callerOf(leader).put('b'));
  for (const member of others) {
    const id = await idOf(leader, member);
    await insist(() => updateMember(leader, id, peerUrl(member)));
  }
  const urls = (await listMembers(leader)).flatMap(({ peerUrls }) => peerUrls);
  expect(urls.sort()).toEqual(cluster.members.map(peerUrl).sort());
  await cluster.first.ready(30_000);
});
