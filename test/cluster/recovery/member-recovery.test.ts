/**
 * Real members recover from a lost backend, missed entries and power loss while the others accept writes. A member that
 * lost all its data cannot rejoin under its old ID. S1, S2, S3, S6, R11, R13, D1, D3. Variables: MISSED (entries that a
 * member misses), POWER_ROUNDS and SEED.
 * @module-tag slow
 */
import {
  closeSync,
  cpSync,
  existsSync,
  openSync,
  readdirSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { createEtcd3Client, PutStream } from '../../../cluster/chaos/workload.ts';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { Prng } from '../../../src/base/prng.ts';
import { nextBoot, readIdentity, writeIdentity } from '../../../src/storage/datadir/identity.ts';
import { type GrpcConnection, openConnection, settledDigests, storagePaths, TestClient } from '../support/helpers.ts';

const missed = Number(process.env['MISSED'] ?? 3_000);
const powerRounds = Number(process.env['POWER_ROUNDS'] ?? 1);
const seed = Number(process.env['SEED'] ?? 20_261_122);
const mebibyte = 1024 * 1024;
/** More than the tail of the log that is kept for slow members (`logTrailingBytesMax`) and two segments. */
const beyondLogMebibytes = 100;

const open: { stop(): Promise<void> }[] = [];
const connections: GrpcConnection[] = [];
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const cluster of open.splice(0)) await cluster.stop();
});

async function startCluster(): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({ proxied: false });
  open.push(cluster);
  await cluster.ready(60_000);
  return cluster;
}

function connectTo(member: MemberProcess): TestClient {
  const connection = openConnection(member.endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

/** Grants long leases: one without keys, and the rest with two keys each. */
async function grantLeases(testClient: TestClient, count: number): Promise<ReadonlyMap<bigint, readonly string[]>> {
  const leases = new Map<bigint, readonly string[]>();
  for (let i = 0; i < count; i++) {
    const id = await retry(() => testClient.grant(3_600));
    const keys = i === 0 ? [] : [`lease/${i}/a`, `lease/${i}/b`];
    for (const key of keys) await retry(() => testClient.put(key, 'held', id));
    leases.set(id, keys);
  }
  return leases;
}

async function expectLeases(member: MemberProcess, leases: ReadonlyMap<bigint, readonly string[]>): Promise<void> {
  const testClient = connectTo(member);
  const stored = await retry(() => testClient.leases());
  expect(new Set(stored)).toEqual(new Set(leases.keys()));
  for (const [id, keys] of leases) {
    const found = await retry(() => testClient.timeToLive(id));
    expect(found.keys).toEqual(keys);
    expect(found.granted).toBe(3_600);
    expect(found.ttl).toBeGreaterThan(3_000);
  }
}

async function expectPuts(member: MemberProcess, puts: PutStream): Promise<void> {
  expect(puts.acknowledged.length).toBeGreaterThan(0);
  const client = createEtcd3Client([member.endpoint]);
  try {
    const stored = new Set(await retry(() => client.getAll().prefix('put/').keys()));
    expect(puts.acknowledged.filter((key) => !stored.has(key))).toEqual([]);
  } finally {
    client.close();
  }
}

/** Writes more bytes than the leader's log retains, and then `entries` small values. */
async function writeBeyondLog(testClient: TestClient, entries: number): Promise<void> {
  const large = Buffer.alloc(mebibyte, 'large');
  await runConcurrently(beyondLogMebibytes, 4, (i) => retry(() => testClient.put(`large/${i}`, large)));
  await runConcurrently(entries, 64, (i) => retry(() => testClient.put(`missed/${i}`, 'y')));
}

async function runConcurrently(count: number, concurrency: number, step: (i: number) => Promise<void>): Promise<void> {
  let next = 0;
  await Promise.all(
    Array.from({ length: concurrency }, async () => {
      while (next < count) await step(next++);
    }),
  );
}

async function pickFollower(cluster: ProcessCluster): Promise<MemberProcess> {
  const leader = await cluster.leader();
  return cluster.members.find((member) => member !== leader) as MemberProcess;
}

/** Returns the member's log from offset `from`. */
function logSince(member: MemberProcess, from: number): string {
  return member.logTail(100_000).slice(from);
}
const logLength = (member: MemberProcess): number => member.logTail(100_000).length;

/** Flips bits in the backend's tables, log and version files. Returns the number of files. */
function damage(directory: string, random: Prng): number {
  let files = 0;
  for (const name of readdirSync(directory)) {
    const path = join(directory, name);
    const { size } = statSync(path);
    if (!/\.(ldb|log|versions)$/.test(name) || size < 64) continue;
    const file = openSync(path, 'r+');
    for (let flips = 0; flips < 8; flips++) {
      const at = random.below(size);
      const byte = Buffer.alloc(1);
      readSync(file, byte, 0, 1, at);
      byte[0] = (byte[0] ?? 0) ^ (1 << random.below(8));
      writeSync(file, byte, 0, 1, at);
    }
    closeSync(file);
    files++;
  }
  return files;
}

async function restartAndWait(member: MemberProcess, cluster: ProcessCluster): Promise<void> {
  member.start();
  await cluster.ready(120_000);
}

test('members with a lost, damaged or outdated backend catch up while the others accept writes', {
  timeout: 240_000 + missed * 4,
}, async () => {
  const random = new Prng(seed, 'damage');
  const cluster = await startCluster();
  const leases = await grantLeases(connectTo(await cluster.leader()), 12);
  const client = createEtcd3Client(cluster.endpoints);
  const puts = new PutStream();
  puts.start(client, 2);
  try {
    // 1. A follower loses its backend. Its WAL starts at index 1, so it recovers locally.
    const first = await pickFollower(cluster);
    let logOffset = logLength(first);
    await first.stop('SIGKILL');
    rmSync(storagePaths(first).backend, { recursive: true });
    await restartAndWait(first, cluster);
    expect(logSince(first, logOffset)).toMatch(/backend is lost \(.*\); it is rebuilt from the log/);

    // 2. A follower misses more entries than the leader retains, so it needs a snapshot.
    const second = await pickFollower(cluster);
    logOffset = logLength(second);
    await second.stop('SIGKILL');
    const writer = connectTo(await cluster.leader());
    await writeBeyondLog(writer, missed);
    const acknowledged = puts.acknowledged.length;
    await restartAndWait(second, cluster);
    expect(logSince(second, logOffset)).toContain('receiving a snapshot');

    // 3. The leader loses its backend after its WAL was truncated. The new leader sends it a snapshot.
    const third = await cluster.leader();
    logOffset = logLength(third);
    await third.stop('SIGKILL');
    rmSync(storagePaths(third).backend, { recursive: true });
    await restartAndWait(third, cluster);
    expect(logSince(third, logOffset)).toMatch(/backend is lost \(.*\); it is rebuilt from another member/);
    expect(logSince(third, logOffset)).toContain('receiving a snapshot');

    // 4. Flipped bits in the backend are detected at startup and never served.
    const fourth = await pickFollower(cluster);
    logOffset = logLength(fourth);
    await fourth.stop('SIGKILL');
    expect(damage(storagePaths(fourth).backend, random)).toBeGreaterThan(0);
    await restartAndWait(fourth, cluster);
    expect(logSince(fourth, logOffset)).toMatch(/backend is lost \(.*\); it is rebuilt/);

    expect(puts.acknowledged.length).toBeGreaterThan(acknowledged);
    await puts.stop();
    expect((await settledDigests(cluster)).size).toBe(1);
    for (const member of cluster.members) await expectLeases(member, leases);
    await expectPuts(cluster.members[0] as MemberProcess, puts);
    const testClient = connectTo(cluster.members[1] as MemberProcess);
    expect(await retry(() => testClient.count('missed/', 'missed0'))).toBe(missed);
    expect(await retry(() => testClient.count('large/', 'large0'))).toBe(beyondLogMebibytes);
  } finally {
    await puts.stop();
    client.close();
  }
});

test('a member whose whole data directory is gone refuses to start under its old id', async () => {
  const cluster = await startCluster();
  const testClient = connectTo(cluster.members[0] as MemberProcess);
  await retry(() => testClient.put('a'));
  const lost = await pickFollower(cluster);
  const length = logLength(lost);
  await lost.stop('SIGTERM');
  rmSync(lost.dataDir, { recursive: true });
  lost.start();
  const endMs = performance.now() + 30_000;
  while (lost.running && performance.now() < endMs) await pause(20);
  expect(lost.exits).toEqual(['0', '1']);
  const message = logSince(lost, length)
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('{'));
  expect(message).toHaveLength(1);
  expect(message[0]).toMatch(
    /^leasehold: --data-dir: .*is known to member .* with data .*restore its data directory, or /,
  );
  expect(existsSync(join(lost.dataDir, 'member'))).toBe(false);
  // The other two keep serving.
  const other = cluster.members.find((member) => member.running) as MemberProcess;
  await retry(() => connectTo(other).put('b'));
});

test('a member started from an older copy of its data is rejected every time', async () => {
  const cluster = await startCluster();
  const copied = await pickFollower(cluster);
  const older = `${copied.dataDir}.older`;
  const restart = async (): Promise<void> => {
    await copied.stop('SIGTERM');
    copied.start();
    await cluster.ready(60_000);
  };
  const identity = `${copied.dataDir}/member/IDENTITY`;
  await expect.poll(async () => (await readIdentity(identity)).dataFormat, { timeout: 20_000 }).toBeGreaterThan(1);
  await copied.stop('SIGTERM');
  cpSync(copied.dataDir, older, { recursive: true });
  copied.start();
  await cluster.ready(60_000);
  await restart();
  await copied.stop('SIGTERM');
  rmSync(copied.dataDir, { recursive: true });
  renameSync(older, copied.dataDir);
  const before = copied.exits.length;
  // Simulate starts without peer contact, until the copy's boot counter exceeds the last one that the peers saw.
  for (let start = 0; start < 30; start++) await writeIdentity(identity, nextBoot(await readIdentity(identity)));
  for (let start = 0; start < 5; start++) {
    const length = logLength(copied);
    copied.start();
    const endMs = performance.now() + 20_000;
    while (copied.running && performance.now() < endMs) await pause(20);
    const message = start === 0 ? /its data directory is an older copy/ : /DISOWNED: this directory is stale/;
    expect(logSince(copied, length)).toMatch(message);
  }
  expect(copied.exits.slice(before)).toEqual(['1', '1', '1', '1', '1']);
});

test(`all leases and keys survive a full restart and ${powerRounds} simultaneous kills under load`, {
  timeout: 120_000 + powerRounds * 60_000,
}, async () => {
  const random = new Prng(seed, 'power');
  const cluster = await startCluster();
  const leases = await grantLeases(connectTo(await cluster.leader()), 30);

  await Promise.all(cluster.members.map((member) => member.stop('SIGTERM')));
  expect(cluster.members.map((member) => member.exits)).toEqual([['0'], ['0'], ['0']]);
  for (const member of cluster.members) member.start();
  await cluster.ready(60_000);
  expect((await settledDigests(cluster)).size).toBe(1);
  await expectLeases(cluster.members[2] as MemberProcess, leases);

  const client = createEtcd3Client(cluster.endpoints);
  const puts = new PutStream();
  puts.start(client, 8);
  try {
    for (let round = 0; round < powerRounds; round++) {
      const target = puts.acknowledged.length + 200;
      while (puts.acknowledged.length < target) await pause(10);
      await pause(random.below(1_000));
      await Promise.all(cluster.members.map((member) => member.stop('SIGKILL')));
      for (const member of cluster.members) member.start();
      await cluster.ready(60_000);
    }
    await puts.stop();
    expect((await settledDigests(cluster)).size, `seed ${seed}`).toBe(1);
    for (const member of cluster.members) await expectLeases(member, leases);
    await expectPuts(cluster.members[0] as MemberProcess, puts);
  } finally {
    await puts.stop();
    client.close();
  }
});
