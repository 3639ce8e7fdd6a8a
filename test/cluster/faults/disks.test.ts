/**
 * Disks that fill up or fail under real members. Puts are rejected before the disk is full, deletes continue, and a failed write stops the
 * member without data loss. Uses a small file system if the test may mount one. S1, S4, S5, V4.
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
import { tempDir } from '../../support/temp.ts';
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
    for (let rejections = 0; rejections < 20; ) {
      const rejection = await this.put();
      if (rejection === undefined) rejections = 0;
      else {
        expect(rejection).toEqual(noSpace);
        rejections++;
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

/** Mounts a small file system for n1's data directory, or returns the reason why it cannot. */
function mountSmall(mebibytes: number): string | Error {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return new Error('only root may mount a small disk');
  const mount = join(home, 'n1');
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

  // 2. After enlarging the disk and disarming the alarm, the member serves without a restart. Fill the disk.
  resize(mount, 256);
  await until(async () => {
    await client.disarm();
    return (
      (await client.put('room').then(
        () => true,
        () => false,
      )) && (await client.delete('room')) === 1
    );
  }, 'the alarm stays disarmed');
  writeFileSync(join(mount, 'ballast'), Buffer.alloc(64 * mebibyte, 1));
  const kept = await retry(() => client.grant(3_600));
  const revoked = await retry(() => client.grant(3_600));
  const short = await retry(() => client.grant(15));
  for (const [key, lease] of [['kept', kept] as const, ['revoked', revoked] as const, ['short', short] as const])
    await retry(() => client.put(`lease/${key}`, 'x', lease));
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

  // 6. Another program uses up the reserve. ENOSPC stops the member, but acknowledged writes survive.
  let deleted = 0;
  await until(async () => {
    // Refill each time, because the member frees WAL segments when the disk is full.
    fillUp(join(mount, 'ballast'));
    const key = `fill/${deleted + 1}`;
    deleted += await restarted.delete(key).catch(() => 0);
    return !member.running;
  }, 'the disk is full');
  expect(member.exits.at(-1)).toBe('1');
  expect(member.logTail()).toMatch(/leasehold: .*(no space|ENOSPC)/i);
  rmSync(join(mount, 'ballast'));
  member.start();
  await cluster.ready(60_000);
  const last = connectTo(member);
  expect((await last.leases()).sort()).toEqual([kept]);
  const left = await last.count('fill/', 'fill/~');
  // The last delete may have been applied without being acknowledged.
  expect([fill.count - 1 - deleted, fill.count - 2 - deleted]).toContain(left);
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

test('S4: ENOSPC in the backend exits with code 1 and loses no acknowledged write', async () => {
  const full = join(home, 'disk');
  const cluster = await start({ members: 1, faultEnv: { FAULT_DISK_FULL: full } });
  const member = cluster.members[0] as MemberProcess;
  const client = connectTo(member);
  const acknowledged: string[] = [];
  const put = async (key: string): Promise<boolean> => {
    const ok = await client.put(key).then(
      () => true,
      () => false,
    );
    if (ok) acknowledged.push(key);
    return ok;
  };
  for (let i = 0; i < 20; i++) await put(`key/${i}`);
  writeFileSync(`${full}.backend`, '');
  for (let i = 20; member.running && i < 10_000; i++) if (!(await put(`key/${i}`))) break;
  await until(() => !member.running, 'the member exits');
  expect(member.exits).toEqual(['1']);
  expect(member.logTail()).toMatch(/\nleasehold: .*No space left on device/);
  rmSync(`${full}.backend`);
  member.start();
  await cluster.ready(60_000);
  const restarted = connectTo(member);
  for (const key of acknowledged) expect(await restarted.count(key)).toBe(1);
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
  for (let i = 0; i < 100; i += 4)
    await Promise.all([0, 1, 2, 3].map((j) => retry(() => client.put(`large/${i + j}`, value))));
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
