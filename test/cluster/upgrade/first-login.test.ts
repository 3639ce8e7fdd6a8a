/**
 * A restore removes the key for auth tokens, and the first login adds one. It may come during a rolling upgrade.
 * @module-tag slow
 */
import { execFileSync } from 'node:child_process';
import { renameSync } from 'node:fs';
import { expect, test } from 'vitest';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { buildTimeoutMs } from '../../support/build-release.ts';
import { createCluster } from '../cluster-file/fixture.ts';
import { historyMissing, previousProgram } from './previous-release.ts';

test('the first login after a restore works on an upgraded member beside those of the previous release', {
  timeout: buildTimeoutMs + 120_000,
}, async ({ skip }) => {
  skip(historyMissing !== undefined, historyMissing);
  const cluster = await createCluster();
  cluster.program = previousProgram();
  await cluster.startAll();
  for (const command of [
    'user add root:secret',
    'user grant-role root root',
    'user add client --no-password',
    'user grant-role client root',
    'auth enable',
  ]) {
    cluster.leasectl(...command.split(' '));
  }
  const backup = `${cluster.folder}/backup.db`;
  expect(cluster.leasectl('snapshot', 'save', backup).status).toBe(0);
  await cluster.kill('a', 'b', 'c');
  for (const name of ['a', 'b', 'c']) {
    renameSync(cluster.dataDir(name), cluster.dataDir(`${name}-old`));
    const flags = [`--cluster-file=${cluster.memberFile}`, `--name=${name}`, `--data-dir=${cluster.dataDir(name)}`];
    execFileSync(process.execPath, [previousProgram(), 'restore', backup, ...flags]);
  }
  await cluster.startAll(['--recovery-wait=0']);

  await cluster.kill('a');
  cluster.program = defaultProgram;
  cluster.start('a');
  await cluster.complete();
  const upgraded = `--endpoints=https://${cluster.addresses.a}`;
  expect(cluster.leasectl(upgraded, 'auth', 'status').stdout).toContain('true');
  expect(cluster.leasectl(upgraded, '--user=root:wrong', 'put', 'key', 'value').stderr).toContain(
    'authentication failed',
  );
  expect(cluster.leasectl(upgraded, '--user=root:secret', 'put', 'key', 'value')).toMatchObject({ status: 0 });
});
