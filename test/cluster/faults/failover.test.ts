/**
 * Leader failure in a real cluster: failover without an election timeout (V11), leadership transfer, and no needless
 * election (R10).
 * @module-tag slow
 */
import { setTimeout as pause } from 'node:timers/promises';
import { status as codes } from '@grpc/grpc-js';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { clientTarget } from '../../../cluster/launcher/layout.ts';
import { type MemberProcess, metric } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { Client } from '../../../src/client/client.ts';
import { type GrpcConnection, openConnection, TestClient } from '../support/helpers.ts';

/** Long enough to tell, even on a busy machine, whether the members waited for it. */
const electionTimeoutMs = 10_000;

const open: ProcessCluster[] = [];
const connections: GrpcConnection[] = [];
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const cluster of open.splice(0)) await cluster.stop();
});

async function startCluster(proxied: boolean, timeoutMs = electionTimeoutMs): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({ proxied, flags: [`--election-timeout=${timeoutMs}`] });
  open.push(cluster);
  await cluster.ready(60_000);
  return cluster;
}

function connectTo(member: MemberProcess): TestClient {
  const connection = openConnection(member.endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

/** Returns the leader, and connected clients for the followers. */
async function connectToFollowers(
  cluster: ProcessCluster,
): Promise<{ leader: MemberProcess; others: readonly TestClient[] }> {
  const leader = await cluster.leader();
  const others = cluster.members.filter((member) => member !== leader).map(connectTo);
  for (const other of others) await retry(() => other.grant(60));
  return { leader, others };
}

/** The first lease that one of the members grants; undefined if they wait for the election timeout. */
function firstGrant(clients: readonly TestClient[]): Promise<bigint | undefined> {
  const granted = Promise.any(clients.map((client) => retry(() => client.grant(600), electionTimeoutMs)));
  return Promise.race([granted, pause(0.9 * electionTimeoutMs, undefined)]);
}

/** Waits until all members are in the same term. */
async function agreedTerm(cluster: ProcessCluster): Promise<number> {
  for (let tries = 0; tries < 100; tries++) {
    const terms = await Promise.all(cluster.members.map((member) => metric(member, 'raft_term')));
    const [term] = terms;
    if (term !== undefined && terms.every((each) => each === term)) return term;
    await pause(50);
  }
  throw new Error('members stay in different terms');
}

test('V11: leaders are killed one after the other, and the others do not wait for an election timeout', async () => {
  const cluster = await startCluster(false);
  for (let round = 0; round < 3; round++) {
    const { leader, others } = await connectToFollowers(cluster);
    leader.signal('SIGKILL');
    expect(await firstGrant(others)).toBeDefined();
    await leader.stop('SIGKILL');
    leader.start();
    await cluster.ready(60_000);
  }
}, 120_000);

test('a leader transfers leadership on SIGTERM, and all of its requests complete', {
  timeout: 120_000,
}, async () => {
  const cluster = await startCluster(false);
  for (let round = 0; round < 2; round++) {
    const { leader, others } = await connectToFollowers(cluster);
    const leaderClient = connectTo(leader);
    await retry(() => leaderClient.grant(60));
    const outcomes = new Set<string>();
    let isRunning = true;
    const calling = Promise.all(
      Array.from({ length: 8 }, async () => {
        while (isRunning) {
          await leaderClient.grant(60).then(
            () => outcomes.add('OK'),
            (error: { code?: number }) => {
              outcomes.add(codes[error.code ?? codes.UNKNOWN] as string);
              isRunning = false;
            },
          );
        }
      }),
    );
    const before = await agreedTerm(cluster);
    const stopped = leader.stop('SIGTERM');
    expect(await firstGrant(others)).toBeDefined();
    await stopped;
    await calling;
    expect(leader.exits.at(-1)).toBe('0');
    expect([...outcomes].filter((end) => end !== 'OK' && end !== 'UNAVAILABLE')).toEqual([]);
    leader.start();
    await cluster.ready(60_000);
    // The transfer was the only election.
    expect(await agreedTerm(cluster)).toBe(before + 1);
  }
});

test('the consecutive writes of Node.js clients all succeed while their member shuts down', async () => {
  const cluster = await startCluster(false);
  const { leader } = await connectToFollowers(cluster);
  const endpoints = cluster.members.map(clientTarget);
  for (const member of cluster.members.filter((each) => each !== leader)) {
    const clients = Array.from({ length: 12 }, () => new Client({ endpoints }));
    const failures: string[] = [];
    let isRunning = true;
    const writing = clients.map(async (client) => {
      while (isRunning) await client.put('key', '').catch((error) => failures.push(error.message));
    });
    await pause(2_000);
    await member.stop('SIGTERM');
    isRunning = false;
    await Promise.all(writing);
    await Promise.all(clients.map((client) => client.close()));
    expect(failures).toEqual([]);
    member.start();
    await cluster.ready(60_000);
  }
}, 120_000);

test('L7: a leadership transfer does not restart the TTL of a lease', { timeout: 120_000 }, async () => {
  const cluster = await startCluster(false);
  const lease = await firstGrant((await connectToFollowers(cluster)).others);
  await pause(5_000);
  for (let round = 0; round < 2; round++) {
    const { leader, others } = await connectToFollowers(cluster);
    await leader.stop('SIGTERM');
    const { ttl } = await retry(() => others[0].timeToLive(lease));
    expect(ttl).toBeGreaterThan(0);
    expect(ttl).toBeLessThan(598);
    leader.start();
    await cluster.ready(60_000);
  }
});

test('R10: flapping connections and brief pauses do not depose a leader', {
  timeout: 120_000,
}, async () => {
  const cluster = await startCluster(true, 1_000);
  const { leader, others } = await connectToFollowers(cluster);
  const follower = cluster.members.find((member) => member !== leader) as MemberProcess;
  const term = await agreedTerm(cluster);
  for (let cut = 0; cut < 8; cut++) {
    cluster.cutPeers(follower.name, false);
    await pause(20);
    cluster.heal();
    await pause(cut % 2 === 0 ? 30 : 250);
  }
  for (const member of [follower, leader]) {
    member.signal('SIGSTOP');
    await pause(300);
    member.signal('SIGCONT');
    await Promise.all(others.map((other) => retry(() => other.grant(60))));
  }
  expect(await agreedTerm(cluster)).toBe(term);
  expect((await cluster.leader()).name).toBe(leader.name);
});
