/**
 * What `leasectl doctor` reports during a rolling upgrade.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { release } from '../../../src/base/release.ts';
import { buildTimeoutMs, previousRelease } from '../../support/build-release.ts';
import { createCluster } from '../cluster-file/fixture.ts';
import { historyMissing, previousProgram } from './previous-release.ts';

test('doctor accepts an upgraded member beside those of the previous release, and shows both releases', {
  timeout: buildTimeoutMs + 120_000,
}, async ({ skip }) => {
  skip(historyMissing !== undefined, historyMissing);
  const cluster = await createCluster();
  cluster.program = previousProgram();
  await cluster.startAll();
  await cluster.kill('a');
  cluster.program = defaultProgram;
  cluster.start('a');
  await cluster.complete();
  expect(JSON.parse(cluster.leasectl('doctor', '-w', 'json').stdout)).toContainEqual(
    expect.objectContaining({ check: 'versions', ok: true, says: `${previousRelease.release}, ${release}` }),
  );
});
