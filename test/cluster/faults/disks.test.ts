/**
 * Disks that fill up or fail under real members. Puts are rejected before the disk is full, deletes continue, and a
 * member recovers by itself without data loss. Uses a small file system if the test may mount one. S1, S4, S5, V4.
 * @module-tag slow
 */

import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type ClusterSettings, ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry, until } from '../../../cluster/launcher/poll.ts';
import { Client } from '../../../src/client/client.ts';
import { startMember } from '../../../src/embed/embed.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { tempDir } from '../../support/temp.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { type GrpcConnection, openConnection, settledDigests, storagePaths, TestClient } from '../support/helpers.ts';

const mebibyte = 1024 * 1024;
const noSpace = { code: 8, text: 'etcdserver: mvcc: database space exceeded' };

let home = '';
const open: ProcessCluster[] = [];
const connections: GrpcConnection[] = [];
const mounts: string[] = [];
beforeEach(() => {
  home = tempDir('leasehold-disks-');
});
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const cluster of open.splice(0)) await cluster.stop();
  for (const mount of mounts.splice(0)) execFileSync('umount', [mount]);
});

async function start(settings: ClusterSettings): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({ proxied: false, ...settings });
  open.push(cluster);
  await cluster.ready(60_000);
  return cluster;
}

function connectTo(member: MemberProcess): TestClient {
  const connection = openConnection(member.endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

/** Puts 256 KiB values under distinct keys, and counts those that are acknowledged. */
class DiskFiller {
  readonly #client: TestClient;
  readonly prefix: string;
  readonly #value = Buffer.alloc(mebibyte / 4, 'fill');
  #tries = 0;
  count = 0;

  constructor(client: TestClient, prefix: string) {
    this.#client = client;
    this.prefix = prefix;
  }

  /** Returns the error, or undefined if the put is acknowledged. */
  async put(): Promise<unknown> {
    const key = `${this.prefix}${this.#tries++}`;
    const rejection = await this.#client.put(key, this.#value).then(
      () => undefined,
      (error: unknown) => error,
    );
    if (rejection === undefined) this.count++;
    return rejection;
  }

  /** Puts until the rejection persists, because truncating the WAL frees some space at first. */
  async untilRejected(): Promise<void> {
    for (let rejections = 0; rejections < 20;) {
      const rejection = await this.put();
      if (rejection === undefined) rejections = 0;
      else {
        expect(rejection).toEqual(noSpace);
        rejections++;
        await this.#client.disarm();
        await pause(100);
      }
      expect(this.count).toBeLessThan(1_000);
    }
  }

  async expectStored(client: TestClient, deleted = 0): Promise<void> {
    const found = await retry(() => client.count(this.prefix, `${this.prefix}~`));
    expect(found).toBe(this.count - deleted);
  }
}

/** Mounts a small file system for a member's data directory, or returns the reason why it cannot. */
function mountSmall(mebibytes: number, name = 'n1'): string | Error {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return new Error('only root may mount a small disk');
  const mount = join(home, name);
  mkdirSync(mount);
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${mebibytes}m`, 'tmpfs', mount], { stdio: 'pipe' });
  } catch (error) {
    return new Error(`no small disk can be mounted here: ${String(error).split('\n')[0]}`);
  }
  mounts.push(mount);
  return mount;
}

function fillUp(file: string): void {
  expect(() => {
    for (;;) appendFileSync(file, Buffer.alloc(mebibyte, 1));
  }).toThrow('ENOSPC');
}

function resize(mount: string, mebibytes: number): void {
  execFileSync('mount', ['-o', `remount,size=${mebibytes}m`, mount]);
}

test('S5: on a small disk, puts are rejected before it is full, other requests continue, and freed space is reused', {
  timeout: 240_000,
}, async ({ skip }) => {
  const mount = mountSmall(48);
  if (mount instanceof Error) return skip(mount.message);
  const cluster = await start({ members: 1, dataDirs: home });
  const member = cluster.members[0] as MemberProcess;
  const client = connectTo(member);
  // 1. Two WAL segments leave less than the reserve, so even the first put is rejected.
  await expect(client.put('a')).rejects.toEqual(noSpace);
  await expect(client.grant(60)).rejects.toEqual(noSpace);
  expect(await client.delete('a')).toBe(0);

  // 2. After enlarging the disk, the member serves without a restart. Fill the disk.
  resize(mount, 256);
  await until(async () => {
    return (
      (await client.put('room').then(
        () => true,
        () => false,
      )) && (await client.delete('room')) === 1
    );
  }, 'the alarm clears');
  writeFileSync(join(mount, 'ballast'), Buffer.alloc(64 * mebibyte, 1));
  const kept = await retry(() => client.grant(3_600));
  const revoked = await retry(() => client.grant(3_600));
  const short = await retry(() => client.grant(15));
  for (const [key, lease] of [['kept', kept] as const, ['revoked', revoked] as const, ['short', short] as const]) {
    await retry(() => client.put(`lease/${key}`, 'x', lease));
  }
  const fill = new DiskFiller(client, 'fill/');
  await fill.untilRejected();
  expect(fill.count).toBeGreaterThan(40);

  // 3. Deletes, revokes and expiry use the reserve, even if they total more bytes than it has.
  expect(await client.delete('fill/0')).toBe(1);
  await client.revoke(revoked);
  expect(await client.count('lease/revoked')).toBe(0);
  for (let i = 0; i < 80; i++) expect(await client.delete(`${i}`.padEnd(mebibyte, 'x'))).toBe(0);
  await until(async () => (await client.count('lease/short')) === 0, 'the short lease expires', 60_000);
  expect((await client.leases()).sort()).toEqual([kept]);

  // 4. The member restarts on the full disk with all its data.
  await fill.untilRejected();
  await member.stop('SIGKILL');
  member.start();
  await cluster.ready(60_000);
  const restarted = connectTo(member);
  await fill.expectStored(restarted, 1);
  await expect(restarted.put('b')).rejects.toEqual(noSpace);

  // 5. Free some space and disarm the alarm.
  rmSync(join(mount, 'ballast'));
  const more = new DiskFiller(restarted, 'more/');
  await until(
    async () => {
      await restarted.disarm();
      return (await more.put()) === undefined;
    },
    'puts are accepted again',
    10_000,
  );

  // 6. Another program uses up the reserve. The member keeps running, stops when it is asked to, and loses nothing.
  let deleted = 0;
  await until(async () => {
    // Refill each time, because the member frees WAL segments when the disk is full.
    fillUp(join(mount, 'ballast'));
    deleted += await restarted.delete(`fill/${deleted + 1}`);
    return member.logTail().includes('the disk is full');
  }, 'a write fails');
  deleted += await restarted.delete(`fill/${deleted + 1}`);
  await member.stop('SIGTERM');
  expect(member.exits.at(-1)).toBe('0');
  rmSync(join(mount, 'ballast'));
  member.start();
  await cluster.ready(60_000);
  const last = connectTo(member);
  expect((await last.leases()).sort()).toEqual([kept]);
  await fill.expectStored(last, 1 + deleted);
  await more.expectStored(last);
});

test('S5: puts are rejected as soon as a WAL segment cannot be created, whatever free space is reported', async () => {
  const full = join(home, 'disk');
  const cluster = await start({ members: 1, faultEnv: { FAULT_DISK_FULL: full } });
  const member = cluster.members[0] as MemberProcess;
  const client = connectTo(member);
  writeFileSync(`${full}.log`, '');
  const fill = new DiskFiller(client, 'fill/');
  // 64 puts fill a segment. The next one is preallocated, and the one after it cannot be created.
  await fill.untilRejected();
  expect(fill.count).toBeLessThan(100);
  expect(await client.delete('fill/0')).toBe(1);
  rmSync(`${full}.log`);
  await until(
    async () => {
      await client.disarm();
      return (await fill.put()) === undefined;
    },
    'puts are accepted again',
    10_000,
  );
  expect(member.exits).toEqual([]);
  await fill.expectStored(client, 1);
});

test('S5: one full disk fails no new library lock, three lose nothing, and all recover by themselves', {
  timeout: 240_000,
}, async ({ skip, onTestFinished }) => {
  for (const name of ['n1', 'n2', 'n3']) {
    const mount = mountSmall(400, name);
    if (mount instanceof Error) return skip(mount.message);
  }
  const cluster = await start({ dataDirs: home });
  const ballast = ({ name }) => join(home, name, 'ballast');
  const post = (member, path, body) =>
    fetch(`http://${member.endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) }).then((response) =>
      response.text(),
    );
  const sick = await cluster.leader();
  const others = cluster.members.filter((member) => member !== sick);
  const client = new Client({ endpoints: [sick, ...others].map(({ endpoint }) => endpoint) });
  onTestFinished(() => client.close());
  const healthy = connectTo(others[0]);
  await post(sick, 'lock/lock', { name: btoa('held') });
  const waits = [
    post(sick, 'lock/lock', { name: btoa('held') }),
    post(sick, 'watch', { create_request: { key: btoa('k') } }),
  ];
  await until(async () => (await healthy.count('held/', 'held0')) === 2, 'the second call waits');

  // 1. The leader's disk fills. Its waiting clients are told, and the others store more than its WAL could.
  await client.lock('job', () => fillUp(ballast(sick)));
  for (const endMs = performance.now() + 4_000; performance.now() < endMs;) await client.lock('job', () => pause(10));
  for (const response of await Promise.all(waits)) expect(response).toContain('short of disk space or memory');
  expect(JSON.parse(await waits[0]).code).toBe(14);
  expect(await post(sick, 'lease/keepalive', { ID: String(await healthy.grant(60)) })).toContain('"TTL":"60"');
  expect(await post(sick, 'maintenance/snapshot', {})).toContain('short of disk space');
  expect(await cluster.leader()).not.toBe(sick);
  expect((await fetch(`http://${sick.endpoint}/readyz`)).status).toBe(503);
  expect((await runLeasectl(['--endpoints', sick.endpoint, 'doctor'])).out).toContain(
    `${sick.name} has an almost full disk`,
  );
  const fill = new DiskFiller(healthy, 'fill/');
  for (let i = 0; i < 200; i++) expect(await fill.put()).toBeUndefined();
  expect(await healthy.alarms()).toEqual([]);
  rmSync(ballast(sick));
  await cluster.ready(60_000);
  await fill.expectStored(connectTo(sick));

  // 2. All disks fill. Writes continue until the members notice.
  for (const member of cluster.members) fillUp(ballast(member));
  await until(async () => (await fill.put())?.code === noSpace.code, 'puts are rejected');
  await until(async () => (await healthy.alarms().catch(() => [])).length === 3, 'all members have an alarm');
  expect(await retry(() => healthy.delete('fill/0'))).toBe(1);
  for (const member of cluster.members) rmSync(ballast(member));
  await until(async () => (await fill.put()) === undefined, 'puts are accepted again', 30_000);
  await cluster.ready(60_000);
  expect(cluster.members.flatMap(({ exits }) => exits)).toEqual([]);
  expect(cluster.members.map((member) => member.logTail(1_000)).join()).not.toContain('damaged');
  for (const member of cluster.members) await member.stop('SIGKILL');
  for (const member of cluster.members) member.start();
  await cluster.ready(60_000);
  await fill.expectStored(connectTo(sick), 1);
  expect((await settledDigests(cluster)).size).toBe(1);
});

test.each(['before', 'after'])(
  'S4: ENOSPC in the backend loses no write if the member is killed %s it has recovered',
  async (when) => {
    const full = join(home, 'disk');
    const cluster = await start({ members: 1, faultEnv: { FAULT_DISK_FULL: full } });
    const member = cluster.members[0] as MemberProcess;
    const client = connectTo(member);
    let count = 0;
    const putUntilLogged = (text) =>
      until(() => client.put(`key/${count++}`).then(() => member.logTail().includes(text)), text);
    writeFileSync(`${full}.backend`, '');
    await putUntilLogged('cannot rewrite the data directory yet');
    expect((await runLeasectl(['--endpoints', member.endpoint, 'doctor'])).out).toContain('after a full disk');
    if (when === 'after') {
      rmSync(`${full}.backend`);
      await putUntilLogged('rewrote the data directory');
    }
    await member.stop('SIGKILL');
    rmSync(`${full}.backend`, { force: true });
    member.start();
    await cluster.ready(60_000);
    expect(await connectTo(member).count('key/', 'key0')).toBe(count);
  },
);

test('S10: files that are deleted after ENOSPC count as damage, and are written again before a shutdown', async () => {
  const full = join(home, 'disk');
  const cluster = await start({ members: 1, faultEnv: { FAULT_DISK_FULL: full } });
  const [member] = cluster.members;
  writeFileSync(`${full}.backend`, '');
  await connectTo(member).put('k');
  await until(() => member.logTail().includes('cannot rewrite'), 'a rewrite fails');
  rmSync(storagePaths(member).wal, { recursive: true });
  member.signal('SIGTERM');
  await until(() => member.logTail().includes('shutdown is postponed'), 'it waits');
  rmSync(`${full}.backend`);
  await member.exited;
  member.start();
  await cluster.ready(60_000);
  expect(await connectTo(member).count('k')).toBe(1);
});

test('V4: a leader repairs its damaged backend and sends a snapshot to a follower', {
  timeout: 240_000,
}, async () => {
  const cluster = await start({});
  const leader = await cluster.leader();
  const lagging = cluster.members.find((member) => member !== leader) as MemberProcess;
  await lagging.stop('SIGTERM');
  // Write more than the leader's log retains (`logTrailingBytesMax`), so that the follower needs a snapshot.
  const client = connectTo(leader);
  const value = Buffer.alloc(mebibyte, 'large');
  for (let i = 0; i < 100; i += 4) {
    await Promise.all([0, 1, 2, 3].map((j) => retry(() => client.put(`large/${i + j}`, value))));
  }
  await pause(1_500);
  expect(damageBackend(storagePaths(leader).backend)).toBeGreaterThan(0);

  lagging.start();
  await until(
    () => leader.logTail(1_000).includes('repaired the data directory'),
    'the leader has repaired it',
    60_000,
  );
  await cluster.ready(120_000);
  expect(lagging.logTail(1_000)).toContain('receiving a snapshot');
  expect(leader.exits).toEqual([]);

  await leader.stop('SIGKILL');
  leader.start();
  await cluster.ready(120_000);
  expect(leader.logTail(1_000)).not.toContain('is lost');
  expect((await settledDigests(cluster)).size).toBe(1);
  const restarted = connectTo(leader);
  expect(await retry(() => restarted.count('large/', 'large/~'))).toBe(100);
});

/** Changes a few bytes in the middle of every table and version file. Returns their number. */
function damageBackend(directory: string): number {
  const names = readdirSync(directory).filter((name) => /\.(ldb|versions)$/.test(name));
  for (const name of names) {
    const path = join(directory, name);
    const file = openSync(path, 'r+');
    writeSync(file, Buffer.from('damage'), 0, 6, Math.floor(statSync(path).size / 2));
    closeSync(file);
  }
  return names.length;
}

test('V14: an embedded member with a full disk passes on releases, ends the waits of leasectl, and starts again', {
  timeout: 120_000,
}, async ({ skip }) => {
  const mount = mountSmall(300, 'c');
  if (mount instanceof Error) return skip(mount.message);
  const [portA, portB, portC] = await freePorts(3);
  const peers = { a: `127.0.0.1:${portA}`, b: `127.0.0.1:${portB}`, c: `127.0.0.1:${portC}` };
  const startOne = (name) => startMember({ name, peers, dataDir: join(home, name), timeout: '30s', log: () => {} });
  const members = await Promise.all(['a', 'b', 'c'].map(startOne));
  try {
    const [healthy, sick] = [members[0].client(), members[2].client()];
    const [url] = members[2].endpoints;
    const [released, kept] = [await sick.lock('released'), await sick.lock('kept')];
    await healthy.lock('awaited');
    const waits = [
      runLeasectl(['--endpoints', url, 'lock', '--ttl=3', 'awaited']),
      runLeasectl(['--endpoints', url, 'elect', '--ttl=3', 'awaited', 'proposal']),
    ];
    await until(
      async () => (await healthy.count({ prefix: 'awaited/' }, { withLocks: true })) === 3,
      'both commands wait',
    );
    const interrupt = new AbortController();
    const holders = [
      ['lock', 'long/a'],
      ['elect', 'long/b', 'proposal'],
    ].map((args) => runLeasectl(['--endpoints', url, ...args, '--ttl=600'], {}, '', interrupt.signal));
    await until(
      async () => (await healthy.count({ prefix: 'long/' }, { withLocks: true })) === 2,
      'both commands hold their keys',
    );

    const { bavail, bsize } = statfsSync(mount);
    writeFileSync(join(mount, 'ballast'), Buffer.alloc(bavail * bsize - 40 * mebibyte));
    await until(async () => (await fetch(`${url}/readyz`)).status === 503, 'the member has noticed its disk');
    await released.release({ timeout: '20s' });
    expect(await healthy.tryLock('released', () => 'free')).toBe('free');
    for (const { code, err } of await Promise.all(waits)) expect([code, err]).toEqual([1, 'Error: session expired\n']);
    await until(
      async () => (await healthy.count({ prefix: 'awaited/' }, { withLocks: true })) === 1,
      'their keys are gone',
    );
    interrupt.abort();
    await Promise.all(holders);
    await until(
      async () => (await healthy.count({ prefix: 'long/' }, { withLocks: true })) === 0,
      'the commands have released their keys',
    );
    await expect(sick.put('key', 'value')).rejects.toThrow('this member is short of disk space or memory');
    expect(kept.held()).toBe(true);

    // A member may also catch up, and so become ready, just before it notices its disk.
    for (let restarts = 0; restarts < 2; restarts++) {
      await members[2].close();
      members[2] = await startOne('c');
      await until(async () => (await fetch(`${members[2].endpoints[0]}/readyz`)).status === 503, 'it refuses requests');
    }
  } finally {
    await Promise.all(members.map((member) => member.close()));
  }
});
