/**
 * Shutdown of real members during startup, disk failures and snapshot transfers, and independence from the wall clock.
 * S1, S4, S6, R11, L1.
 * @module-tag slow
 */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, beforeAll, expect, test } from 'vitest';
import { type ClusterSettings, ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry, until } from '../../../cluster/launcher/poll.ts';
import { Client } from '../../../src/client/client.ts';
import { tempDir } from '../../support/temp.ts';
import { type GrpcConnection, openConnection, settledDigests, TestClient } from '../support/helpers.ts';

const mebibyte = 1024 * 1024;

let home = '';
beforeAll(() => {
  home = tempDir('leasehold-ends-');
});

const open: ProcessCluster[] = [];
const connections: GrpcConnection[] = [];
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const cluster of open.splice(0)) await cluster.stop();
});

async function start(settings: ClusterSettings): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({ proxied: false, ...settings });
  open.push(cluster);
  return cluster;
}

async function startOne(): Promise<[ProcessCluster, MemberProcess]> {
  const cluster = await start({ members: 1 });
  await cluster.ready(60_000);
  return [cluster, cluster.members[0] as MemberProcess];
}

function connectTo(member: MemberProcess): TestClient {
  const connection = openConnection(member.endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

async function waitUntil(condition: () => boolean, description: string): Promise<void> {
  await until(condition, description, 30_000, 2);
}

/** Sends SIGTERM and returns the exit status. */
async function terminate(member: MemberProcess): Promise<string | undefined> {
  await member.stop('SIGTERM');
  return member.exits.at(-1);
}

const countLogged = (member: MemberProcess, text: string): number => member.logTail(100_000).split(text).length - 1;

test('no write of a busy client fails while the followers stop and start in turn', async () => {
  const cluster = await start({});
  await cluster.ready(60_000);
  const endpoints = cluster.members.map(({ endpoint }) => endpoint);
  const clients = Array.from({ length: 12 }, () => new Client({ endpoints, timeout: '30s' }));
  const leader = await cluster.leader();
  const errors: string[] = [];
  let isDone = false;
  const writers = clients.map(async (client, index) => {
    for (; !isDone; await pause(20)) await client.put(`k${index}`, '').catch(({ message }) => errors.push(message));
    await client.close();
  });
  for (const member of cluster.members.filter((each) => each !== leader)) {
    await pause(1_500);
    await terminate(member);
    member.start();
    await cluster.ready(60_000);
  }
  isDone = true;
  await Promise.all(writers);
  expect(errors).toEqual([]);
}, 180_000);

/** Returns a follower of a cluster whose syncs take as many milliseconds as `delaySyncs` is given. */
async function startWithSlowDisks() {
  const cluster = await start({ faultEnv: { FAULT_WAL_DELAY: '1' }, flags: ['--election-timeout=4000'] });
  await cluster.ready(60_000);
  const leader = await cluster.leader();
  const follower = cluster.members.find((member) => member !== leader) as MemberProcess;
  const delaySyncs = (ms: number): void => {
    for (const { dataDir } of cluster.members) writeFileSync(`${dataDir}.sync`, String(ms));
  };
  return { follower, others: cluster.members.filter((member) => member !== follower), delaySyncs };
}

const outcomeOf = (put: Promise<unknown>): Promise<string> =>
  put.then(
    () => 'acknowledged',
    (error) => JSON.stringify(error),
  );

test.each([500, 1_600])('SIGTERM finishes a pending write that takes %i ms', async (syncMs) => {
  const { follower, delaySyncs } = await startWithSlowDisks();
  const client = connectTo(follower);
  await retry(() => client.put('before'));
  delaySyncs(syncMs);
  const put = outcomeOf(client.put('pending'));
  await pause(200);
  delaySyncs(0);
  expect(await terminate(follower)).toBe('0');
  expect(await put).toBe('acknowledged');
});

test('SIGTERM does not wait for a pending write once the quorum is lost', async () => {
  const { follower, others } = await startWithSlowDisks();
  const client = connectTo(follower);
  await retry(() => client.put('before'));
  for (const member of others) member.signal('SIGSTOP');
  const put = outcomeOf(client.put('pending'));
  await pause(200);
  await Promise.all(others.map((member) => member.stop('SIGKILL')));
  const startMs = performance.now();
  follower.signal('SIGTERM');
  expect(await put).toContain('server stopped');
  expect(performance.now() - startMs).toBeLessThan(3_000);
  await waitUntil(() => !follower.running, 'it exits');
  expect(follower.exits.at(-1)).toBe('0');
});

test('SIGTERM while querying peers at bootstrap exits with 0 and creates no member', async () => {
  const cluster = await start({});
  const [bootstrapping, ...others] = cluster.members as [MemberProcess, ...MemberProcess[]];
  for (const member of cluster.members) await member.stop('SIGKILL');
  for (const { dataDir } of cluster.members) rmSync(dataDir, { recursive: true, force: true });
  const before = countLogged(bootstrapping, 'waiting for a response');
  bootstrapping.start();
  await waitUntil(() => countLogged(bootstrapping, 'waiting for a response') > before, 'it queries its peers');
  expect(await terminate(bootstrapping)).toBe('0');
  expect(existsSync(join(bootstrapping.dataDir, 'member'))).toBe(false);
  for (const member of [bootstrapping, ...others]) member.start();
  await cluster.ready(60_000);
});

test('SIGTERM at any point during startup exits with 0, and the next start succeeds', async () => {
  const [cluster, member] = await startOne();
  await connectTo(member).put('kept');
  for (const fresh of [true, false]) {
    await member.stop('SIGKILL');
    if (fresh) rmSync(member.dataDir, { recursive: true });
    for (let afterMs = 100; afterMs <= 900; afterMs += 160) {
      const logLengthBefore = member.logTail(100_000).length;
      member.start();
      await pause(afterMs);
      const end = await terminate(member);
      // The signal may arrive before the handler is installed, when nothing has happened yet.
      if (end === 'SIGTERM') expect(member.logTail(100_000).length).toBe(logLengthBefore);
      else expect(end).toBe('0');
    }
    member.start();
    await cluster.ready(60_000);
    await retry(() => connectTo(member).put('kept'));
  }
});

test('SIGTERM while the disk hangs during startup exits with 0, and the next start succeeds', async () => {
  const [cluster, member] = await startOne();
  await connectTo(member).put('kept');
  await member.stop('SIGKILL');
  const identity = readdirSync(join(member.dataDir, 'member')).filter((name) => name.startsWith('IDENTITY'));
  member.start({ FAULT_BOOT_HANG: '1' });
  const isTempFile = (name: string): boolean => name.startsWith('IDENTITY.new');
  await waitUntil(() => readdirSync(join(member.dataDir, 'member')).some(isTempFile), 'it increments its boot counter');
  expect(identity).toEqual(['IDENTITY']);
  expect(await terminate(member)).toBe('0');
  member.start();
  await cluster.ready(60_000);
  expect(await retry(() => connectTo(member).count('kept'))).toBe(1);
});

test('S4: a disk failure during shutdown exits with 1', async () => {
  const [cluster, member] = await startOne();
  await member.stop('SIGTERM');
  const disk = join(home, 'disk');
  member.start({ FAULT_WAL_HANG: disk });
  await cluster.ready(60_000);
  const client = connectTo(member);
  await retry(() => client.put('before'));
  writeFileSync(`${disk}.hang`, '');
  const put = client.put('after').then(
    () => 'acknowledged',
    () => 'unknown',
  );
  await pause(100);
  member.signal('SIGTERM');
  await waitUntil(() => countLogged(member, '"stopping"') === 2, 'it stops');
  writeFileSync(`${disk}.fail`, '');
  await waitUntil(() => !member.running, 'it exits');
  expect(member.exits.at(-1)).toBe('1');
  expect(await put).toBe('unknown');
  expect(member.logTail()).toContain('leasehold: EIO');
});

test.each(['hang', 'stuck'])(
  'if the disk hangs during shutdown (%s), the member exits at the deadline and names the step',
  async (how) => {
    const [cluster, member] = await startOne();
    await member.stop('SIGTERM');
    const disk = join(home, `${how}-disk`);
    member.start({ FAULT_WAL_HANG: disk });
    await cluster.ready(60_000);
    const client = connectTo(member);
    await retry(() => client.put('before'));
    if (how === 'hang') writeFileSync(`${disk}.hang`, '');
    else execFileSync('mkfifo', [`${disk}.stuck`]);
    const put = client.put('after').catch(() => 'unknown');
    await pause(100);
    await member.stop('SIGTERM');
    // With a thread stuck in the kernel, the process must be killed.
    expect(member.exits.at(-1)).toBe(how === 'hang' ? '1' : 'SIGKILL');
    expect(member.logTail(1)).toBe(
      'leasehold: graceful shutdown timed out after 5 s while waiting for the disk of --data-dir',
    );
    expect(await put).toBe('unknown');
    member.start();
    await cluster.ready(60_000);
    expect(await retry(() => connectTo(member).count('before'))).toBe(1);
  },
);

test('SIGTERM exits with 0 while many large reads of disconnected clients are queued', async () => {
  const [, member] = await startOne();
  const client = connectTo(member);
  await client.put('big', new Uint8Array(mebibyte));
  const body = JSON.stringify({ key: Buffer.from('big').toString('base64') });
  const request = `POST /v3/kv/range HTTP/1.1\r\nhost: x\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
  const [host, port] = member.endpoint.split(':');
  const sockets = Array.from({ length: 6 }, () => connect(Number(port), host));
  for (const socket of sockets) {
    socket.on('error', () => {});
    socket.write(request.repeat(600));
    socket.once('data', () => socket.pause());
  }
  await Promise.all(sockets.map((socket) => once(socket, 'data')));
  for (const socket of sockets) socket.destroy();
  expect(await terminate(member)).toBe('0');
});

test('SIGTERM while sending or receiving a snapshot exits with 0, and the transfer is retried', async () => {
  const cluster = await start({});
  await cluster.ready(60_000);
  const leader = await cluster.leader();
  const lagging = cluster.members.find((member) => member !== leader) as MemberProcess;
  await lagging.stop('SIGTERM');
  // More than the leader's log retains (`logTrailingBytesMax`).
  const client = connectTo(leader);
  const value = Buffer.alloc(mebibyte, 'large');
  for (let i = 0; i < 100; i += 4) {
    await Promise.all([0, 1, 2, 3].map((j) => retry(() => client.put(`large/${i + j}`, value))));
  }

  const transfersBefore = countLogged(lagging, 'receiving a snapshot');
  lagging.start();
  await waitUntil(() => countLogged(lagging, 'receiving a snapshot') > transfersBefore, 'the transfer starts');
  expect(await terminate(lagging)).toBe('0');
  expect(countLogged(leader, '"sent a snapshot"'), 'the transfer was still in flight').toBe(0);

  lagging.start();
  await waitUntil(() => countLogged(lagging, 'receiving a snapshot') > transfersBefore + 1, 'the transfer restarts');
  expect(await terminate(leader)).toBe('0');
  leader.start();
  await cluster.ready(60_000);
  expect((await settledDigests(cluster)).size).toBe(1);
});

test('leases expire on time with wall clocks that differ by decades and change at each restart', async () => {
  const cluster = await start({});
  const years = ['0', String(Date.UTC(2100, 0)), String(Date.now())];
  const startAt = async (round: number): Promise<void> => {
    await Promise.all(cluster.members.map((member) => member.stop('SIGKILL')));
    for (const [i, member] of cluster.members.entries()) {
      member.start({ FAULT_WALL_CLOCK_MS: years[(i + round) % 3] as string });
    }
    await cluster.ready(60_000);
  };
  const kept: bigint[] = [];
  for (let round = 0; round < 2; round++) {
    await startAt(round);
    const expiries = cluster.members.map(async (member) => {
      const client = connectTo(member);
      const long = await retry(() => client.grant(600));
      kept.push(long);
      await retry(() => client.put(`long/${long}`, 'x', long));
      const fromMs = performance.now();
      const short = await retry(() => client.grant(2));
      await retry(() => client.put(`short/${member.name}`, 'x', short));
      while ((await retry(() => client.count(`short/${member.name}`))) > 0) await pause(20);
      return performance.now() - fromMs;
    });
    for (const tookMs of await Promise.all(expiries)) {
      expect(tookMs).toBeGreaterThan(2_000);
    }
  }
  expect(cluster.members.filter((member) => countLogged(member, '"ts":"1970-01-01T') > 0)).toHaveLength(2);
  const client = connectTo(cluster.members[0] as MemberProcess);
  for (const id of kept) {
    const { ttl, keys } = await retry(() => client.timeToLive(id));
    expect(keys).toEqual([`long/${id}`]);
    expect(ttl).toBeGreaterThan(400);
  }
});
