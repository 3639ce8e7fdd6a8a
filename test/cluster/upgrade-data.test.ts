/**
 * What is stored opens again: in later releases whole, in earlier ones whole or not at all, and then it is left as it is. Old releases
 * are the commits of `test/support/old-releases.ts`, compiled from this repository's history; `npm run upgrades` tries every one that is
 * listed, with three members.
 * @module-tag slow
 */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import { ourProgram } from '../../cluster/member-process.ts';
import { tool } from '../cli/run-tool.ts';
import { historyMissing, programOf, thorough } from '../support/old-release.ts';
import { formatCommits, oldReleases } from '../support/old-releases.ts';
import { bytesOf, contentsOf, fill, refusal } from './kept-data.ts';
import { newerFormat, newerFormats, raiseMembers, writeNewerSnapshot } from './newer-formats.ts';
import { disksOf } from './wire.ts';

const timeout = thorough ? 900_000 : 240_000;

const open: ProcessCluster[] = [];
const folders: string[] = [];
afterEach(async () => {
  for (const cluster of open.splice(0)) await cluster.stop();
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

async function started(program: string, members = 1): Promise<ProcessCluster> {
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
  const theirs = thorough ? known : oldReleases.filter(({ besideOurs }) => !besideOurs);
  test.each(theirs)(
    'data of $release, format $data, with a cut log: whole in ours, again at the next start',
    { timeout },
    async (old) => {
      const cluster = await started(programOf(old), thorough ? 3 : 1);
      if (old.data >= 6) await bumpRevision(cluster);
      await fill(cluster.endpoints, 110);
      const before = await contentsOf(cluster.endpoints);
      expect(before.keys.length).toBeGreaterThan(30);
      expect(before.leases).toHaveLength(6);
      await Promise.all(cluster.members.map((member) => member.stop('SIGTERM')));
      for (const member of cluster.members) expect(readdirSync(disksOf(member).log)).not.toContain('000000000001.wal');
      // Releases between theirs and ours take such an image for lost, and put it aside: ours finds it there.
      const folder = mkdtempSync(join(tmpdir(), 'leasehold-kept-'));
      folders.push(folder);
      for (const { name, dataDir } of cluster.members) cpSync(dataDir, join(folder, name), { recursive: true });
      for (const between of oldReleases.filter(({ image, data }) => image > old.image && data === 1)) {
        await Promise.all(cluster.members.map((member) => refusal(member, programOf(between), 15_000)));
        await restart(cluster, ourProgram);
        expect(await contentsOf(cluster.endpoints), `${between.release} was tried first`).toEqual(before);
        await Promise.all(cluster.members.map((member) => member.stop('SIGTERM')));
        for (const { name, dataDir } of cluster.members) {
          rmSync(dataDir, { recursive: true });
          cpSync(join(folder, name), dataDir, { recursive: true });
        }
      }
      for (const start of ['first start', 'second start']) {
        await restart(cluster, ourProgram);
        expect(await contentsOf(cluster.endpoints), start).toEqual(before);
      }
      // Who does not know the data format that they have now leaves them as they are.
      const [member] = cluster.members;
      if (member === undefined) throw new Error('there is no member');
      await Promise.all(cluster.members.map((each) => each.stop('SIGTERM')));
      const home = join(member.dataDir, 'member');
      const format = Number(/format (\d+)/.exec(readFileSync(join(home, 'IDENTITY'), 'latin1'))?.[1]);
      const stored = bytesOf(home);
      for (const older of known.filter(({ data }) => data < format)) {
        const said = await refusal(member, programOf(older));
        expect(said, older.release).toMatch(new RegExp(`^exit [1-9].*written in data format ${format}`));
        expect(bytesOf(home), older.release).toEqual(stored);
      }
      await restart(cluster, ourProgram);
      expect(await contentsOf(cluster.endpoints), 'after the refusals').toEqual(before);
    },
  );

  // A member by itself: nobody is there from whom it could get again what one of the programs does not find in its log.
  const beside = oldReleases.filter(({ besideOurs }) => besideOurs);
  test.each(beside)(
    "$release and ours read each other's log to its end, after a kill too",
    { timeout },
    async (old) => {
      const cluster = await started(programOf(old));
      const [member] = cluster.members;
      if (member === undefined) throw new Error('there is no member');
      await fill(cluster.endpoints, 3);
      for (const program of [ourProgram, programOf(old), ourProgram, programOf(old)]) {
        const before = await contentsOf(cluster.endpoints);
        await member.stop('SIGKILL');
        member.program = program;
        member.start();
        await cluster.ready(60_000);
        expect(await contentsOf(cluster.endpoints), program).toEqual(before);
        await fill(cluster.endpoints, 3);
      }
    },
  );
});

test('what a later program wrote is refused, and left byte for byte', { timeout }, async () => {
  const cluster = await started(ourProgram);
  const [member] = cluster.members;
  if (member === undefined) throw new Error('there is no member');
  await fill(cluster.endpoints, 1);
  const before = await contentsOf(cluster.endpoints);
  const folder = mkdtempSync(join(tmpdir(), 'leasehold-newer-'));
  folders.push(folder);
  const snapshot = join(folder, 'snapshot');
  expect(await tool([`--endpoints=${member.endpoint}`, 'snapshot', 'save', snapshot])).toMatchObject({ code: 0 });
  expect(await tool(['snapshot', 'status', snapshot])).toMatchObject({ code: 0 });
  writeNewerSnapshot(snapshot);
  const file = readFileSync(snapshot);
  const status = await tool(['snapshot', 'status', snapshot]);
  expect(status.code).toBeGreaterThan(0);
  expect(status.err).toContain(`format ${newerFormat}`);
  expect(readFileSync(snapshot).equals(file)).toBe(true);
  await member.stop('SIGTERM');
  cpSync(member.dataDir, join(folder, 'kept'), { recursive: true });
  for (const [what, raise] of Object.entries(newerFormats)) {
    await raise(member);
    const stored = bytesOf(join(member.dataDir, 'member'));
    expect(await refusal(member, ourProgram), what).toMatch(/^exit [1-9].*start the leasehold that wrote it/);
    expect(bytesOf(join(member.dataDir, 'member')), what).toEqual(stored);
    rmSync(member.dataDir, { recursive: true });
    cpSync(join(folder, 'kept'), member.dataDir, { recursive: true });
  }
  raiseMembers(member);
  await restart(cluster, ourProgram);
  expect(await contentsOf(cluster.endpoints), 'an address book alone refuses nobody').toEqual(before);
});
