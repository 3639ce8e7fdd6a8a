/**
 * Rolling upgrades and downgrades under load. `npm run upgrades` adds the format commits of
 * `test/support/old-releases.ts`.
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { addMember, DynamicCluster, listMembers, retryChange } from '../../../cluster/launcher/dynamic-cluster.ts';
import { peerUrl } from '../../../cluster/launcher/layout.ts';
import { defaultProgram, type MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { release as ourRelease } from '../../../src/base/data-format.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { buildBeforeAll, historyMissing, releaseProgram, thorough } from '../../support/build-release.ts';
import { formatCommits, oldReleases } from '../../support/old-releases.ts';
import { restartWithProgram, rollingUpgrade } from './rolling-upgrade.ts';
import { hashFiles, startExpectingFailure } from './stored-data.ts';

const load = thorough ? 500 : 50;

describe.skipIf(historyMissing !== undefined)('old releases', () => {
  const compatible = oldReleases.filter(({ supportsRollingUpgrade }) => supportsRollingUpgrade);
  buildBeforeAll(thorough ? [...compatible, ...formatCommits] : compatible);

  test.each(compatible)('rolling upgrade from $release and back, under load', { timeout: 300_000 }, async (old) => {
    const oldProgram = releaseProgram(old);
    const report = await rollingUpgrade({
      programs: [oldProgram, defaultProgram, oldProgram],
      renewedLeases: load,
      abandonedLeases: load,
    });
    expect(report.violations).toEqual([]);
    expect(report.releases).toEqual([old.release, ourRelease, old.release]);
    expect(report.putsAcknowledged).toBeGreaterThan(100);
    expect(report.linearizableReads).toBeGreaterThan(100);
    expect(report.renewals).toBeGreaterThan(50);
    expect(report.abandonedExpired).toBeGreaterThan(10);
    process.stdout.write(`${old.release}: writes paused for ${report.pausesMs.map(Math.round).join(', ')} ms\n`);
  });

  test.each(thorough ? formatCommits : [])(
    'rolling upgrade from data format $data, under load',
    { timeout: 300_000 },
    async (old) => {
      const report = await rollingUpgrade({
        programs: [releaseProgram(old), defaultProgram],
        renewedLeases: load,
        abandonedLeases: load,
      });
      expect(report.violations).toEqual([]);
      expect(report.putsAcknowledged).toBeGreaterThan(100);
    },
  );

  test.each(compatible.filter(({ data }) => data === 1))(
    'a member on $release blocks membership changes, and rejects the data after one',
    {
      timeout: 180_000,
    },
    async (old) => {
      const cluster = await DynamicCluster.start({ program: releaseProgram(old) });
      try {
        const [one, two, last] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
        const [peerPort = 0] = await freePorts(1);
        const add = () => addMember(one, peerUrl({ peerPort }), true);
        for (const member of [one, two]) await restartWithProgram(cluster.initial, member, defaultProgram);
        await expect(add()).rejects.toThrow('a member runs a release that cannot read this change; upgrade it first');
        await restartWithProgram(cluster.initial, last, defaultProgram);
        await retryChange(add);
        // Wait until this member has applied the change. Until then, its data is in the old format.
        expect(await listMembers(last)).toHaveLength(4);
        await last.stop('SIGTERM');
        const data = join(last.dataDir, 'member');
        const before = hashFiles(data);
        expect(await startExpectingFailure(last, releaseProgram(old))).toMatch(
          /^exit 1: .*start the leasehold that wrote it/,
        );
        expect(hashFiles(data)).toEqual(before);
      } finally {
        await cluster.stop();
      }
    },
  );
});

test('the manual has a row for every release that is listed, and for this one', () => {
  const manual = readFileSync(new URL('../../../docs/UPGRADING.md', import.meta.url), 'utf8');
  for (const { release, commit, data } of oldReleases.filter(({ release }) => /^\d/.test(release))) {
    expect(manual).toContain(`\n| ${release} | ${commit.slice(0, 7)} | ${data} |`);
  }
  expect(manual).toContain(`\n| ${ourRelease} |`);
});
