/**
 * Foreign peers cannot stop a real member, whether they belong to another cluster or claim a member's identity. S6.
 * @module-tag slow
 */
import { existsSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { createMemberSpec } from '../../../cluster/launcher/layout.ts';
import { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry, until } from '../../../cluster/launcher/poll.ts';
import { computeMemberId, initialMembership } from '../../../src/core/raft/confchange/bootstrap.ts';
import { localPeerInfo, writeHello } from '../../../src/transport/peer/handshake/hello.ts';
import { newRejection, writeRejection } from '../../../src/transport/peer/handshake/rejection.ts';
import { encodeFrame } from '../../transport/peer/raw.ts';
import { type GrpcConnection, openConnection, RawSocket, TestClient } from '../support/helpers.ts';

const open: ProcessCluster[] = [];
const others: MemberProcess[] = [];
const connections: GrpcConnection[] = [];
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const other of others.splice(0)) await other.stop('SIGKILL');
  for (const cluster of open.splice(0)) await cluster.stop();
});

/** Three members without proxies, and their ids. */
async function startCluster() {
  const cluster = await ProcessCluster.start({ proxied: false });
  open.push(cluster);
  await cluster.ready(60_000);
  const [first, second, third] = cluster.members as readonly [MemberProcess, MemberProcess, MemberProcess];
  const members = cluster.members.map(({ name, peerPort }) => {
    const peerUrls = [`http://127.0.0.1:${peerPort}`];
    return { id: computeMemberId(cluster.directory, name, peerUrls), name, peerUrls };
  });
  const ids = members.map(({ id }) => id) as [bigint, bigint, bigint];
  const { clusterId } = initialMembership(cluster.directory, members);
  const connectTo = (member: MemberProcess): TestClient => {
    const connection = openConnection(member.endpoint);
    connections.push(connection);
    return new TestClient(connection.client);
  };
  return { cluster, first, second, third, ids, clusterId, connectTo };
}

/** A member of another cluster on the ports of `third`, which is down. */
function startForeignMember(dataDir: string, third: MemberProcess, initialCluster: string): MemberProcess {
  const peer = `http://127.0.0.1:${third.peerPort}`;
  const client = `http://127.0.0.1:${third.clientPort}`;
  const member = new MemberProcess(createMemberSpec('n3', third.clientPort, third.peerPort, dataDir), [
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

test('a member of another cluster at a dead member’s address does not disturb the cluster', {
  timeout: 180_000,
}, async () => {
  const { cluster, first, second, third, clusterId, connectTo } = await startCluster();
  await third.stop('SIGKILL');
  const foreign = startForeignMember(
    join(cluster.directory, 'foreign'),
    third,
    `n3=http://127.0.0.1:${third.peerPort}`,
  );
  await until(
    () => [first, second].every((member) => /cluster id mismatch/.test(member.logTail(200))),
    'both members log the mismatch',
  );
  // Long enough for many attempts.
  await pause(3_000);
  await retry(() => connectTo(first).put('after'));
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

  // A new member with the wrong token logs a warning and waits without creating any data.
  const list = cluster.members.map(({ name, peerPort }) => `${name}=http://127.0.0.1:${peerPort}`).join(',');
  const misconfigured = startForeignMember(join(cluster.directory, 'mistaken'), third, list);
  const rejection =
    /"warn".*another --initial-cluster or --initial-cluster-token \(cluster id mismatch: .*\); use identical values/;
  await until(() => rejection.test(misconfigured.logTail(50)), 'it logs the rejection');
  await misconfigured.stop('SIGTERM');
  expect(misconfigured.exits).toEqual(['0']);
  expect(existsSync(join(misconfigured.dataDir, 'member'))).toBe(false);

  third.start();
  await cluster.ready(60_000);
  expect([...first.exits, ...second.exits]).toEqual([]);
});

test('impersonating a running member has no effect on it', { timeout: 180_000 }, async () => {
  const { cluster, first, third, ids, clusterId, connectTo } = await startCluster();
  const [target, , member] = ids;
  const hello = { clusterId, member, target, boot: 1_000_000, token: 7n, purpose: 'messages' } as const;
  const impostor = await RawSocket.connected(first.peerPort);
  impostor.send(encodeFrame('hello', (writer) => writeHello(writer, { ...hello, ...localPeerInfo() })));
  expect(await impostor.closedWithin(5_000)).toBe(true);
  expect(impostor.received.toString('latin1')).toMatch(/two processes run on copies of one data directory/);
  await retry(() => connectTo(third).put('still here'));
  // Its next boot only needs to be newer than its own last one.
  await third.stop('SIGKILL');
  third.start();
  await cluster.ready(60_000);
  await retry(() => connectTo(third).put('here again'));
  expect(third.exits).toEqual(['SIGKILL']);
});

test('impersonating a stopped member affects neither that member nor its peers', {
  timeout: 180_000,
}, async () => {
  const { cluster, first, third, ids, clusterId, connectTo } = await startCluster();
  const [target, , member] = ids;
  await third.stop('SIGKILL');
  // Tells every peer that it was removed. The impostor announces this address for the stopped member.
  let dials = 0;
  const rejection = encodeFrame('refusal', (writer) =>
    writeRejection(writer, newRejection('removed', 'you were removed')),
  );
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.once('data', () => socket.end(rejection, () => dials++));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const hello = { clusterId, member, target, boot: 1_000_000, token: 7n, purpose: 'messages' } as const;
  for (const challenge of [undefined, 1n]) {
    const impostor = await RawSocket.connected(first.peerPort);
    impostor.send(encodeFrame('hello', (writer) => writeHello(writer, { ...hello, challenge, ...localPeerInfo(url) })));
    await impostor.closedWithin(3_000);
    impostor.destroy();
  }
  third.start();
  await cluster.ready(60_000);
  await retry(() => connectTo(third).put('here again'));
  expect(third.exits).toEqual(['SIGKILL']);
  expect(dials).toBe(0);
  server.close();
});
