/**
 * Batched keep-alives on real members, compared with etcd's keep-alive stream.
 * @module-tag slow
 */
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { toBigInt, toInt64, toNumber } from '../../../src/server/api/wire/int64.ts';
import type { WireClient } from '../../server/api/wire-client.ts';
import { type GrpcConnection, openConnection, TestClient } from '../support/helpers.ts';

let cluster: ProcessCluster;
let connections: GrpcConnection[] = [];

beforeAll(async () => {
  cluster = await ProcessCluster.start({ proxied: false });
  await cluster.ready(60_000);
  connections = cluster.members.map((member) => openConnection(member.endpoint));
}, 90_000);
afterAll(async () => {
  for (const connection of connections) connection.close();
  await cluster.stop();
});

const testClients = (): TestClient[] => connections.map((connection) => new TestClient(connection.client));

/** Renews distinct leases, and returns their TTLs in milliseconds in the order of `ids`. */
async function renew(client: WireClient, ids: readonly bigint[]): Promise<number[]> {
  const stream = client.keepAliveBatches();
  stream.send({ ids: ids.map(toInt64) });
  stream.raw.end();
  const found = new Map<bigint, number>();
  while (found.size < ids.length) {
    const { ids: renewedIds, ttlMs } = await stream.next();
    for (const [at, id] of renewedIds.entries()) found.set(toBigInt(id), toNumber(ttlMs[at] ?? -1));
  }
  expect(await stream.raw.status).toMatchObject({ code: 0 });
  return ids.map((id) => found.get(id) ?? -1);
}

test('every member renews live leases, and returns TTL 0 for unknown and revoked ones', async () => {
  const [testClient] = testClients() as [TestClient];
  const live = await Promise.all(Array.from({ length: 500 }, () => testClient.grant(60)));
  const revoked = await testClient.grant(60);
  await testClient.revoke(revoked);
  for (const { client } of connections) {
    const ttls = await renew(client, [...live, 99n, revoked]);
    expect(ttls).toEqual([...live.map(() => 60_000), 0, 0]);
  }
});

test('a lease renewed through each member in turn outlives its TTL, and expires when renewals stop', async () => {
  const [testClient] = testClients() as [TestClient];
  const id = await testClient.grant(3);
  const fromMs = performance.now();
  for (let at = 0; performance.now() - fromMs < 5_000; at++) {
    expect(await renew((connections[at % 3] as GrpcConnection).client, [id])).toEqual([3_000]);
    await pause(200);
  }
  await retry(async () => expect(await testClient.leases()).not.toContain(id), 10_000);
  for (const { client } of connections) expect(await renew(client, [id])).toEqual([0]);
}, 60_000);

test('without a quorum, both kinds of stream fail alike and acknowledge no renewal', async () => {
  const [survivor, ...others] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  const [testClient] = testClients() as [TestClient];
  const { client } = connections[0] as GrpcConnection;
  const id = await testClient.grant(600);
  const requireLeader = { hasleader: 'true' };
  const requiringLeader = [client.keepAlive(requireLeader), client.keepAliveBatches(requireLeader)] as const;
  requiringLeader[0].send({ ID: toInt64(id) });
  requiringLeader[1].send({ ids: [toInt64(id)] });
  await Promise.all(requiringLeader.map((stream) => stream.next()));
  await Promise.all(others.map((member) => member.stop('SIGKILL')));
  const [single, batches] = [client.keepAlive(), client.keepAliveBatches()];
  single.send({ ID: toInt64(id) });
  batches.send({ ids: [toInt64(id)] });
  const noLeader = { code: 14, text: 'etcdserver: no leader' };
  const statuses = await Promise.all([single, batches, ...requiringLeader].map((stream) => stream.raw.status));
  expect(statuses).toEqual([noLeader, noLeader, noLeader, noLeader]);
  expect([single, batches].map((stream) => stream.raw.messages.length)).toEqual([0, 0]);
  expect(survivor.running).toBe(true);
  for (const member of others) member.start();
  await cluster.ready(60_000);
  expect(await retry(() => renew(client, [id]))).toEqual([600_000]);
}, 120_000);
