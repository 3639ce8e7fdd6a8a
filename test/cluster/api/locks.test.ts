/**
 * Locks and elections on three real members, with expiring sessions, canceled requests, and killed or partitioned
 * members (C56, C58, C70, C71; F1–F5).
 * @module-tag slow
 */
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { type Fields, observe, type Plain, plainCall } from '../../server/api/plain-call.ts';
import { bytes, type Status, type WireClient } from '../../server/api/wire-client.ts';
import { type GrpcConnection, openConnection, settledDigests } from '../support/helpers.ts';

const waiters = Number(process.env['WAITERS'] ?? 50);

let cluster: ProcessCluster;
const connections: GrpcConnection[] = [];

beforeAll(async () => {
  cluster = await ProcessCluster.start();
  await cluster.ready(60_000);
}, 90_000);
afterAll(async () => {
  await cluster.stop();
});
afterEach(() => {
  for (const connection of connections.splice(0)) connection.close();
});

function connectTo(member: MemberProcess | undefined): WireClient {
  if (member === undefined) throw new Error('no such member');
  const connection = openConnection(member.endpoint);
  connections.push(connection);
  return connection.client;
}

/** Returns the response, or throws the status if it is not OK. */
async function callOk(client: WireClient, method: string, fields: Fields, timeoutMs = 30_000): Promise<Plain> {
  const response = await plainCall(client, method, fields, timeoutMs);
  if ('code' in response) throw response;
  return response;
}

let lastLease = 0x1000;
async function session(client: WireClient, ttlSeconds = 600): Promise<number> {
  const lease = ++lastLease;
  await retry(() => callOk(client, 'Lease/LeaseGrant', { ID: lease, TTL: ttlSeconds }, 5_000));
  return lease;
}

const lockKey = (name: string, lease: number): string => `${name}/${lease.toString(16)}`;
const keysUnder = async (client: WireClient, name: string): Promise<readonly Plain[]> =>
  (await callOk(client, 'KV/Range', { key: `${name}/`, rangeEnd: `${name}0` }))['kvs'] as readonly Plain[];
const countUnder = async (client: WireClient, name: string): Promise<number> => (await keysUnder(client, name)).length;
const revisionOf = (response: Plain): number => (response['header'] as { revision: number }).revision;

async function waitForQueueLength(client: WireClient, name: string, count: number): Promise<void> {
  await retry(async () => expect(await countUnder(client, name)).toBe(count));
}

describe('F1, F3, C70: a queue', () => {
  test(`${waiters} waiters on three members acquire the lock in order, one at a time`, async () => {
    const clients = cluster.members.map((member) => connectTo(member));
    const [first] = clients as [WireClient];
    const order: number[] = [];
    const tokens: number[] = [];
    let holders = 0;
    const work = async (client: WireClient, position: number, lease: number): Promise<void> => {
      await callOk(client, 'Lock/Lock', { name: 'hall', lease }, 60_000);
      expect(++holders).toBe(1);
      order.push(position);
      const key = lockKey('hall', lease);
      const [own] = (await callOk(client, 'KV/Range', { key }))['kvs'] as readonly Plain[];
      const token = Number(own?.['createRevision']);
      tokens.push(token);
      // F2, F4: a write with the fencing token succeeds only while the lock is held.
      const guarded = {
        compare: [{ key, target: 1, result: 0, createRevision: token }],
        success: [{ requestPut: { key: 'guarded', value: String(token) } }],
      };
      expect((await callOk(client, 'KV/Txn', guarded))['succeeded']).toBe(true);
      holders--;
      await callOk(client, 'Lock/Unlock', { key });
      expect((await callOk(client, 'KV/Txn', guarded))['succeeded']).not.toBe(true);
    };
    const gate = await session(first);
    await callOk(first, 'Lock/Lock', { name: 'hall', lease: gate });
    const workers: Promise<void>[] = [];
    for (let position = 0; position < waiters; position++) {
      const client = clients[position % clients.length] as WireClient;
      workers.push(work(client, position, await session(client)));
      await waitForQueueLength(first, 'hall', position + 2);
    }
    await callOk(first, 'Lock/Unlock', { key: lockKey('hall', gate) });
    await Promise.all(workers);
    expect(order).toEqual([...order.keys()]);
    expect(tokens).toEqual([...tokens].sort((a, b) => a - b));
    expect(new Set(tokens).size).toBe(waiters);
    expect(await countUnder(first, 'hall')).toBe(0);
  }, 120_000);

  test('the lock passes to the next waiter when the holder’s lease expires', async () => {
    const [one, two] = cluster.members.map((member) => connectTo(member)) as [WireClient, WireClient];
    const holder = await session(one, 2);
    const waiter = await session(two);
    await callOk(one, 'Lock/Lock', { name: 'room', lease: holder });
    const response = await callOk(two, 'Lock/Lock', { name: 'room', lease: waiter });
    expect(response['key']).toBe(lockKey('room', waiter));
    expect(await countUnder(two, 'room')).toBe(1);
    await callOk(two, 'Lock/Unlock', { key: lockKey('room', waiter) });
  });
});

describe('C56, C58: on every member', () => {
  test('a waiter whose lease expires gets an error, and the holder keeps the lock', async () => {
    for (const member of cluster.members) {
      const client = connectTo(member);
      const [holder, waiter] = [await session(client), await session(client, 2)];
      await callOk(client, 'Lock/Lock', { name: 'desk', lease: holder });
      const response = await plainCall(client, 'Lock/Lock', { name: 'desk', lease: waiter }, 30_000);
      expect(response).toEqual({ code: 2, text: 'mutex: session is expired' });
      expect(await countUnder(client, 'desk')).toBe(1);
      await callOk(client, 'Lock/Unlock', { key: lockKey('desk', holder) });
    }
  });

  test('a canceled or timed-out request leaves no key', async () => {
    for (const member of cluster.members) {
      const client = connectTo(member);
      const [holder, waiter] = [await session(client), await session(client)];
      await callOk(client, 'Lock/Lock', { name: 'seat', lease: holder });
      const late = await plainCall(client, 'Lock/Lock', { name: 'seat', lease: waiter }, 300);
      expect(late).toMatchObject({ code: 4 });
      await waitForQueueLength(client, 'seat', 1);
      const stream = client.serverStream(
        '/v3electionpb.Election/Campaign',
        wire.CampaignRequest.encode({ name: bytes('seat'), lease: waiter }),
      );
      await waitForQueueLength(client, 'seat', 2);
      stream.cancel();
      await waitForQueueLength(client, 'seat', 1);
      await callOk(client, 'Lock/Unlock', { key: lockKey('seat', holder) });
    }
  });

  test('F3: a partitioned member does not grant the lock to a session that was revoked meanwhile', async () => {
    const leader = await cluster.leader();
    const partitioned = cluster.members.find((member) => member !== leader) as MemberProcess;
    const [leaderClient, followerClient] = [connectTo(leader), connectTo(partitioned)];
    const [holder, waiter] = [await session(leaderClient), await session(leaderClient)];
    await callOk(leaderClient, 'Lock/Lock', { name: 'gate', lease: holder });
    const waiting = plainCall(followerClient, 'Lock/Lock', { name: 'gate', lease: waiter }, 60_000);
    await waitForQueueLength(leaderClient, 'gate', 2);
    cluster.cutPeers(partitioned.name, true);
    try {
      await retry(() => callOk(leaderClient, 'Lease/LeaseRevoke', { ID: holder }));
      await retry(() => callOk(leaderClient, 'Lease/LeaseRevoke', { ID: waiter }));
    } finally {
      cluster.heal();
    }
    expect(await waiting).toEqual({ code: 2, text: 'mutex: session is expired' });
  }, 90_000);
});

test('after a graceful shutdown, a waiter retries on another member and keeps its position', async () => {
  const leader = await cluster.leader();
  const leaving = cluster.members.find((member) => member !== leader) as MemberProcess;
  const [leaderClient, followerClient] = [connectTo(leader), connectTo(leaving)];
  const [holder, first, second] = [
    await session(leaderClient),
    await session(leaderClient),
    await session(leaderClient),
  ];
  await callOk(leaderClient, 'Lock/Lock', { name: 'port', lease: holder });
  const interrupted = plainCall(followerClient, 'Lock/Lock', { name: 'port', lease: first }, 60_000);
  await waitForQueueLength(leaderClient, 'port', 2);
  const behind = plainCall(leaderClient, 'Lock/Lock', { name: 'port', lease: second }, 60_000);
  await waitForQueueLength(leaderClient, 'port', 3);
  const watching = followerClient.watch();
  watching.send({ createRequest: { key: bytes('port/') } });
  await watching.next();
  await leaving.stop('SIGTERM');
  // Not Canceled, which etcd's clients treat as their own cancellation and do not retry.
  expect(await interrupted).toMatchObject({ code: 14 });
  expect(await watching.raw.status).toMatchObject({ code: 14 });
  const retried = plainCall(leaderClient, 'Lock/Lock', { name: 'port', lease: first }, 60_000);
  await callOk(leaderClient, 'Lock/Unlock', { key: lockKey('port', holder) });
  expect(await retried).toMatchObject({ key: lockKey('port', first) });
  await callOk(leaderClient, 'Lock/Unlock', { key: lockKey('port', first) });
  expect(await behind).toMatchObject({ key: lockKey('port', second) });
  leaving.start();
  await cluster.ready(60_000);
}, 90_000);

describe('F5, C71: a leader dies', () => {
  test('all candidates keep their position, and observers miss no leader', async () => {
    const killed = await cluster.leader();
    const others = cluster.members.filter((member) => member !== killed);
    const [one, two] = others.map((member) => connectTo(member)) as [WireClient, WireClient];
    const orphan = connectTo(killed);
    const campaign = (client: WireClient, lease: number, value: string): Promise<Plain | Status> =>
      plainCall(client, 'Election/Campaign', { name: 'chair', lease, value }, 60_000);
    const seen: string[] = [];
    const observer = observe(one, 'chair');
    const observing = (async () => {
      while (seen.length < 3) {
        const leaderValue = (await observer.next()).split(' ')[0] as string;
        // The retry writes its key again, possibly after it has become the leader.
        if (leaderValue !== seen.at(-1)) seen.push(leaderValue);
      }
    })();
    const leases = [await session(one), await session(orphan), await session(two)] as const;
    const won = await campaign(one, leases[0], 'A');
    expect(won).toMatchObject({ leader: { key: lockKey('chair', leases[0]) } });
    const interrupted = campaign(orphan, leases[1], 'B');
    await waitForQueueLength(one, 'chair', 2);
    const waiting = campaign(two, leases[2], 'C');
    await waitForQueueLength(one, 'chair', 3);

    await killed.stop('SIGKILL');
    expect(await interrupted).toMatchObject({ code: 14 });
    // Its key still exists, so the retry keeps its position in the queue.
    const retried = campaign(two, leases[1], 'B');
    const { leader } = won as { leader: Fields };
    await retry(() => callOk(one, 'Election/Resign', { leader }, 5_000));
    expect(await retried).toMatchObject({ leader: { key: lockKey('chair', leases[1]) } });
    const stale = await plainCall(one, 'Election/Proclaim', { leader, value: 'late' });
    expect(stale).toEqual({ code: 2, text: 'election: not leader' });
    await retry(() => callOk(two, 'Lease/LeaseRevoke', { ID: leases[1] }, 5_000));
    const last = (await waiting) as Plain;
    expect(last).toMatchObject({ leader: { key: lockKey('chair', leases[2]) } });
    expect(revisionOf(last)).toBeGreaterThan(0);
    await observing;
    expect(seen).toEqual([leases[0], leases[1], leases[2]].map((lease, i) => `${lockKey('chair', lease)}=${'ABC'[i]}`));

    killed.start();
    await cluster.ready(60_000);
    expect((await settledDigests(cluster)).size).toBe(1);
  }, 120_000);
});
