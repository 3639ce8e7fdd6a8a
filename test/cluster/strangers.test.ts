/**
 * Who comes from elsewhere ends nobody: another cluster's member at a dead member's address, and a stranger that speaks in the name of a
 * living one. Real processes. S6, and decision "who is here stays".
 * @module-tag slow
 */
import { existsSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import { placeOf } from '../../cluster/layout.ts';
import { MemberProcess } from '../../cluster/member-process.ts';
import { until } from '../../cluster/poll.ts';
import { ownFacts, writeHello } from '../../src/peer/hello.ts';
import { refusal, writeRefusal } from '../../src/peer/refusal.ts';
import { initialMembership, memberIdOf } from '../../src/raft/membership.ts';
import { frameOf } from '../peer/raw.ts';
import { Caller, insist, type Line, lineTo, PlainSocket } from './wire.ts';

const open: ProcessCluster[] = [];
const others: MemberProcess[] = [];
const lines: Line[] = [];
afterEach(async () => {
  for (const line of lines.splice(0)) line.close();
  for (const other of others.splice(0)) await other.stop('SIGKILL');
  for (const cluster of open.splice(0)) await cluster.stop();
});

/** Three members without proxies, and their ids. */
async function threeMembers() {
  const cluster = await ProcessCluster.start({ proxied: false });
  open.push(cluster);
  await cluster.ready(60_000);
  const [first, second, third] = cluster.members as readonly [MemberProcess, MemberProcess, MemberProcess];
  const members = cluster.members.map(({ name, peerPort }) => {
    const peerUrls = [`http://127.0.0.1:${peerPort}`];
    return { id: memberIdOf(cluster.directory, name, peerUrls), name, peerUrls };
  });
  const ids = members.map(({ id }) => id) as [bigint, bigint, bigint];
  const { clusterId } = initialMembership(cluster.directory, members);
  const call = (member: MemberProcess): Caller => {
    const line = lineTo(member.endpoint);
    lines.push(line);
    return new Caller(line.client);
  };
  return { cluster, first, second, third, ids, clusterId, call };
}

/** A member of another cluster on the ports of `third`, which is down. */
function foreignMember(dataDir: string, third: MemberProcess, initialCluster: string): MemberProcess {
  const peer = `http://127.0.0.1:${third.peerPort}`;
  const client = `http://127.0.0.1:${third.clientPort}`;
  const member = new MemberProcess(placeOf('n3', third.clientPort, third.peerPort, dataDir), [
    '--name=n3',
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=${initialCluster}`,
    '--initial-cluster-token=another',
  ]);
  others.push(member);
  member.start();
  return member;
}

test('a member of another cluster on a dead member’s address ends nobody, and the cluster goes on', {
  timeout: 180_000,
}, async () => {
  const { cluster, first, second, third, clusterId, call } = await threeMembers();
  await third.stop('SIGKILL');
  const foreign = foreignMember(join(cluster.directory, 'foreign'), third, `n3=http://127.0.0.1:${third.peerPort}`);
  await until(() => [first, second].every((member) => /cluster id mismatch/.test(member.logTail(200))), 'both met it');
  // Long enough for many attempts.
  await pause(3_000);
  await insist(() => call(first).put('after'));
  for (const member of [first, second]) {
    expect(member.exits, member.logTail()).toEqual([]);
    const warnings = member
      .logTail(500)
      .split('\n')
      .filter((line) => line.includes('cluster id mismatch'));
    expect(warnings, warnings.join('\n')).toHaveLength(1);
    expect(warnings[0]).toMatch(/"level":"warn"/);
    expect(warnings[0]).toContain(`of cluster ${clusterId.toString(16)}`);
    expect(warnings[0]).toMatch(/is of cluster [0-9a-f]+, .* stop the one that does not belong there, or correct/);
  }
  expect(foreign.exits, foreign.logTail()).toEqual([]);
  await foreign.stop('SIGKILL');

  // One with an empty directory that wants to join with the wrong token hears so, and waits without having made anything.
  const list = cluster.members.map(({ name, peerPort }) => `${name}=http://127.0.0.1:${peerPort}`).join(',');
  const mistaken = foreignMember(join(cluster.directory, 'mistaken'), third, list);
  const told = /"warn".*another --initial-cluster or --initial-cluster-token \(cluster id mismatch: .*\); give all/;
  await until(() => told.test(mistaken.logTail(50)), 'it is told');
  await mistaken.stop('SIGTERM');
  expect(mistaken.exits).toEqual(['0']);
  expect(existsSync(mistaken.dataDir)).toBe(false);

  third.start();
  await cluster.ready(60_000);
  expect([...first.exits, ...second.exits]).toEqual([]);
});

test('a stranger that speaks in the name of a living member changes nothing for it', { timeout: 180_000 }, async () => {
  const { cluster, first, third, ids, clusterId, call } = await threeMembers();
  const [target, , member] = ids;
  const said = { protocol: 2, clusterId, member, target, boot: 1_000_000, token: 7n, purpose: 'messages' } as const;
  const stranger = await PlainSocket.connected(first.peerPort);
  stranger.send(frameOf('hello', (writer) => writeHello(writer, { ...said, ...ownFacts(1, '') })));
  expect(await stranger.closedWithin(5_000)).toBe(true);
  expect(stranger.received.toString('latin1')).toMatch(/two processes run on copies of one data directory/);
  await insist(() => call(third).put('still here'));
  // Its next start is a newer one than its last, and that is all that counts.
  await third.stop('SIGKILL');
  third.start();
  await cluster.ready(60_000);
  await insist(() => call(third).put('here again'));
  expect(third.exits).toEqual(['SIGKILL']);
});

test('a stranger that speaks in the name of an absent member ends neither its neighbour nor the member', {
  timeout: 180_000,
}, async () => {
  const { cluster, first, third, ids, clusterId, call } = await threeMembers();
  const [target, , member] = ids;
  await third.stop('SIGKILL');
  // Tells every caller that it was removed. The stranger names this address as the absent member's.
  let asked = 0;
  const told = frameOf('refusal', (writer) => writeRefusal(writer, refusal('removed', 'you were removed')));
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.once('data', () => socket.end(told, () => asked++));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const said = { clusterId, member, target, boot: 1_000_000, token: 7n, purpose: 'messages' } as const;
  for (const protocol of [1, 2] as const) {
    const stranger = await PlainSocket.connected(first.peerPort);
    stranger.send(frameOf('hello', (writer) => writeHello(writer, { ...said, protocol, ...ownFacts(1, url) })));
    await stranger.closedWithin(3_000);
    stranger.destroy();
  }
  third.start();
  await cluster.ready(60_000);
  await insist(() => call(third).put('here again'));
  expect(third.exits).toEqual(['SIGKILL']);
  expect(asked).toBe(0);
  server.close();
});
