/**
 * A rolling upgrade from the previous release, under load and in real time.
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { Client } from '../../../src/client/client.ts';
import { buildTimeoutMs, previousRelease } from '../../support/build-release.ts';
import { historyMissing, previousClient, previousProgram } from './previous-release.ts';
import { rollingUpgrade } from './rolling-upgrade.ts';

const { version } = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'));

test('a rolling upgrade from the previous release and back loses no lock, lease, write or event', {
  timeout: buildTimeoutMs + 300_000,
}, async ({ skip }) => {
  skip(historyMissing !== undefined, historyMissing);
  const report = await rollingUpgrade({
    programs: [previousProgram(), defaultProgram, previousProgram()],
    libraries: [previousClient(), Client],
    renewedLeases: 500,
    abandonedLeases: 500,
  });
  expect(report.violations).toEqual([]);
  expect(report.releases).toEqual([previousRelease.release, version, previousRelease.release]);
  expect(Math.min(...report.acquisitions)).toBeGreaterThan(0);
  expect(report.putsAcknowledged).toBeGreaterThan(100);
  expect(report.linearizableReads).toBeGreaterThan(100);
  expect(report.renewals).toBeGreaterThan(50);
  expect(report.abandonedExpired).toBeGreaterThan(10);
  const pauses = report.pausesMs.map(Math.round).join(', ');
  process.stdout.write(
    `per restart, writes paused for ${pauses} ms; locks acquired: ${report.acquisitions.join(', ')}\n`,
  );
});
