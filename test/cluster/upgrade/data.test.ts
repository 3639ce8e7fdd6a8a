/**
 * Later releases read stored data completely. Earlier releases either read it completely or reject it without changing
 * it. `npm run upgrades` adds the format commits of `test/support/old-releases.ts`, and uses three members.
 * @module-tag slow
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { buildBeforeAll, historyMissing, releaseProgram, thorough } from '../../support/build-release.ts';
import { formatCommits, oldReleases } from '../../support/old-releases.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { createCluster } from '../cluster-file/fixture.ts';
import { storagePaths } from '../support/helpers.ts';
import { newerFormat, newerFormats, raiseMembers, writeNewerSnapshot } from './newer-formats.ts';
import { fill, hashFiles, readContents, startExpectingFailure } from './stored-data.ts';

const timeout = thorough ? 900_000 : 240_000;

const open: ProcessCluster[] = [];
const folders: string[] = [];
afterEach(async () => {
  for (const cluster of open.splice(0)) await cluster.stop();
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

async function startCluster(program: string, members = 1): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({ program, members, proxied: false });
  open.push(cluster);
  await cluster.ready();
  return cluster;
}

/** Stops all members, and starts them again with `program`. */
async function restart(cluster: ProcessCluster, program: string): Promise<void> {
  await Promise.all(cluster.members.map((member) => member.stop('SIGTERM')));
  for (const member of cluster.members) {
    member.program = program;
    member.start();
  }
  await cluster.ready(60_000);
}

/** A cluster uses data format 6 only after a revision bump. */
async function bumpRevision(cluster: ProcessCluster): Promise<void> {
  const [member] = cluster.members;
  member.flags.push('--bump-revision-on-start');
  await restart(cluster, member.program);
  member.flags.pop();
  expect(readFileSync(join(member.dataDir, 'member', 'IDENTITY'), 'latin1')).toContain('format 6');
}

describe.skipIf(historyMissing !== undefined)('old releases', () => {
  const known = thorough ? [...oldReleases, ...formatCommits] : oldReleases;
  buildBeforeAll(known);

  test.each(known)(
    'data of $release in format $data with a truncated WAL is intact after two starts of this release',
    { timeout },
    async (old) => {
      const cluster = await startCluster(releaseProgram(old), thorough ? 3 : 1);
      if (old.data >= 6) await bumpRevision(cluster);
      await fill(cluster.endpoints, 110);
      const before = await readContents(cluster.endpoints);
      expect(before.keys.length).toBeGreaterThan(30);
      expect(before.leases).toHaveLength(6);
      await Promise.all(cluster.members.map((member) => member.stop('SIGTERM')));
      for (const member of cluster.members) {
        expect(readdirSync(storagePaths(member).wal)).not.toContain('000000000001.wal');
      }
      // Intermediate releases treat such a backend as lost and move it aside. This release recovers it from there.
      const folder = mkdtempSync(join(tmpdir(), 'leasehold-kept-'));
      folders.push(folder);
      for (const { name, dataDir } of cluster.members) cpSync(dataDir, join(folder, name), { recursive: true });
      for (const between of oldReleases.filter(({ backend, data }) => backend > old.backend && data === 1)) {
        await Promise.all(
          cluster.members.map((member) => startExpectingFailure(member, releaseProgram(between), 15_000)),
        );
        await restart(cluster, defaultProgram);
        expect(await readContents(cluster.endpoints), `${between.release} was tried first`).toEqual(before);
        await Promise.all(cluster.members.map((member) => member.stop('SIGTERM')));
        for (const { name, dataDir } of cluster.members) {
          rmSync(dataDir, { recursive: true });
          cpSync(join(folder, name), dataDir, { recursive: true });
        }
      }
      for (const start of ['first start', 'second start']) {
        await restart(cluster, defaultProgram);
        expect(await readContents(cluster.endpoints), start).toEqual(before);
      }
      // Releases that do not know the current data format must leave the data unchanged.
      const [member] = cluster.members;
      if (member === undefined) throw new Error('there is no member');
      await Promise.all(cluster.members.map((each) => each.stop('SIGTERM')));
      const home = join(member.dataDir, 'member');
      const format = Number(/format (\d+)/.exec(readFileSync(join(home, 'IDENTITY'), 'latin1'))?.[1]);
      const stored = hashFiles(home);
      for (const older of known.filter(({ data }) => data < format)) {
        const output = await startExpectingFailure(member, releaseProgram(older));
        expect(output, older.release).toMatch(new RegExp(`^exit [1-9].*written in data format ${format}`));
        expect(hashFiles(home), older.release).toEqual(stored);
      }
      await restart(cluster, defaultProgram);
      expect(await readContents(cluster.endpoints), 'after the failed starts').toEqual(before);
    },
  );

  const withRemovedNames = known.filter(({ data }) => data >= 7);
  test.each(['this release', ...withRemovedNames])(
    'removed names in format 7 are kept, and 0.4.0 leaves them unchanged (%#)',
    { timeout },
    async (writer) => {
      const cluster = await createCluster();
      if (typeof writer !== 'string') cluster.program = releaseProgram(writer);
      await cluster.startAll();
      await cluster.client().put('key', 'kept');
      await cluster.wipe('c');
      await expect.poll(() => cluster.leasectl('member', 'remove', 'c').status).toBe(0);
      await cluster.complete(['a', 'b']);
      await cluster.kill('a', 'b');

      const home = join(cluster.dataDir('a'), 'member');
      const stored = hashFiles(home);
      const old = releaseProgram(oldReleases.find(({ release }) => release === '0.4.0'));
      const { stderr } = spawnSync(process.execPath, [old, `--data-dir=${cluster.dataDir('a')}`], {
        encoding: 'utf8',
        timeout: 20_000,
      });
      expect(stderr).toContain('written in data format 7');
      expect(hashFiles(home)).toEqual(stored);

      cluster.program = defaultProgram;
      for (const name of ['a', 'b']) cluster.start(name);
      expect(await cluster.start('c').exited).toBe('exit code 1');
      expect((await cluster.client({ timeout: '20s' }).get('key')).text).toBe('kept');
    },
  );

  // A single member cannot recover unread WAL entries from a peer.
  const compatible = oldReleases.filter(({ supportsRollingUpgrade }) => supportsRollingUpgrade);
  test.each(compatible)(
    '$release and this release read each other’s WAL completely, even after a kill',
    { timeout },
    async (old) => {
      const cluster = await startCluster(releaseProgram(old));
      const [member] = cluster.members;
      if (member === undefined) throw new Error('there is no member');
      await fill(cluster.endpoints, 3);
      for (const program of [defaultProgram, releaseProgram(old), defaultProgram, releaseProgram(old)]) {
        const before = await readContents(cluster.endpoints);
        await member.stop('SIGKILL');
        member.program = program;
        member.start();
        await cluster.ready(60_000);
        expect(await readContents(cluster.endpoints), program).toEqual(before);
        await fill(cluster.endpoints, 3);
      }
    },
  );
});

test('data from a later release is rejected and left unchanged', { timeout }, async () => {
  const cluster = await startCluster(defaultProgram);
  const [member] = cluster.members;
  if (member === undefined) throw new Error('there is no member');
  await fill(cluster.endpoints, 1);
  const before = await readContents(cluster.endpoints);
  const folder = mkdtempSync(join(tmpdir(), 'leasehold-newer-'));
  folders.push(folder);
  const snapshot = join(folder, 'snapshot');
  expect(await runLeasectl([`--endpoints=${member.endpoint}`, 'snapshot', 'save', snapshot])).toMatchObject({
    code: 0,
  });
  expect(await runLeasectl(['snapshot', 'status', snapshot])).toMatchObject({ code: 0 });
  writeNewerSnapshot(snapshot);
  const file = readFileSync(snapshot);
  const status = await runLeasectl(['snapshot', 'status', snapshot]);
  expect(status.code).toBeGreaterThan(0);
  expect(status.err).toContain(`format ${newerFormat}`);
  expect(readFileSync(snapshot).equals(file)).toBe(true);
  await member.stop('SIGTERM');
  cpSync(member.dataDir, join(folder, 'kept'), { recursive: true });
  for (const [what, raise] of Object.entries(newerFormats)) {
    await raise(member);
    const stored = hashFiles(join(member.dataDir, 'member'));
    expect(await startExpectingFailure(member, defaultProgram), what).toMatch(
      /^exit [1-9].*start the leasehold that wrote it/,
    );
    expect(hashFiles(join(member.dataDir, 'member')), what).toEqual(stored);
    rmSync(member.dataDir, { recursive: true });
    cpSync(join(folder, 'kept'), member.dataDir, { recursive: true });
  }
  raiseMembers(member);
  await restart(cluster, defaultProgram);
  expect(await readContents(cluster.endpoints), 'a newer MEMBERS file does not prevent a start').toEqual(before);
});
