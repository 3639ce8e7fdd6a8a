/**
 * Members of an old release become members of this one, one by one, and go back again, while clients work. Old releases are the commits
 * of `test/support/old-releases.ts`, compiled from this repository's history; `npm run upgrades` tries every one that is listed.
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { addMember, ChangingCluster, insist, listMembers } from '../../cluster/changing-cluster.ts';
import { freePorts, peerUrl } from '../../cluster/layout.ts';
import { type MemberProcess, ourProgram } from '../../cluster/member-process.ts';
import { release as ourRelease } from '../../src/base/data-format.ts';
import { historyMissing, programOf, thorough } from '../support/old-release.ts';
import { formatCommits, oldReleases } from '../support/old-releases.ts';
import { bytesOf, refusal } from './kept-data.ts';
import { changeProgram, changePrograms } from './upgrade.ts';

const load = thorough ? 500 : 50;

describe.skipIf(historyMissing !== undefined)('old releases', () => {
  const beside = oldReleases.filter(({ besideOurs }) => besideOurs);
  test.each(beside)('$release, one by one up to ours and back, under load', { timeout: 300_000 }, async (old) => {
    const theirs = programOf(old);
    const report = await changePrograms({
      programs: [theirs, ourProgram, theirs],
      keptLeases: load,
      silentLeases: load,
    });
    expect(report.violations).toEqual([]);
    expect(report.releases).toEqual([old.release, ourRelease, old.release]);
    expect(report.putsAcknowledged).toBeGreaterThan(100);
    expect(report.renewals).toBeGreaterThan(50);
    expect(report.silentEnded).toBeGreaterThan(10);
    process.stdout.write(`${old.release}: writes paused for ${report.pausesMs.map(Math.round).join(', ')} ms\n`);
  });

  test.each(thorough ? formatCommits : [])(
    'data format $data, one by one up to ours, under load',
    { timeout: 300_000 },
    async (old) => {
      const report = await changePrograms({
        programs: [programOf(old), ourProgram],
        keptLeases: load,
        silentLeases: load,
      });
      expect(report.violations).toEqual([]);
      expect(report.putsAcknowledged).toBeGreaterThan(100);
    },
  );

  test.each(beside.filter(({ data }) => data === 1))(
    'while one runs $release, members are not changed; after a change it refuses the data',
    {
      timeout: 180_000,
    },
    async (old) => {
      const cluster = await ChangingCluster.start({ program: programOf(old) });
      try {
        const [one, two, last] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
        const [peerPort = 0] = await freePorts(1);
        const add = () => addMember(one, peerUrl({ peerPort }), true);
        for (const member of [one, two]) await changeProgram(cluster.first, member, ourProgram);
        await expect(add()).rejects.toThrow('a member runs a release that cannot read this change; upgrade it first');
        await changeProgram(cluster.first, last, ourProgram);
        await insist(add);
        // A majority is enough for the change, and the data of a member that lacks it are still of the old format.
        expect(await listMembers(last)).toHaveLength(4);
        await last.stop('SIGTERM');
        const data = join(last.dataDir, 'member');
        const before = bytesOf(data);
        expect(await refusal(last, programOf(old))).toMatch(/^exit 1: .*start the leasehold that wrote it/);
        expect(bytesOf(data)).toEqual(before);
      } finally {
        await cluster.stop();
      }
    },
  );
});

test('the manual has a row for every release that is listed, and for this one', () => {
  const manual = readFileSync(new URL('../../docs/UPGRADING.md', import.meta.url), 'utf8');
  for (const { release, commit, data } of oldReleases.filter(({ release }) => /^\d/.test(release)))
    expect(manual).toContain(`\n| ${release} | ${commit.slice(0, 7)} | ${data} |`);
  expect(manual).toContain(`\n| ${ourRelease} |`);
});
