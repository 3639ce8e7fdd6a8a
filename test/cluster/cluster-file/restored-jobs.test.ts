/**
 * Jobs on a real member that is restored from a backup, which lacks their latest runs.
 * @module-tag slow
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { runProgram } from '../support/helpers.ts';
import { createCluster } from './fixture.ts';

test('F11, F14: after a restore, neither a new instance nor once repeats a time that ran after the backup', async () => {
  const cluster = await createCluster(['a']);
  await cluster.startAll();
  const due = new Date(Math.ceil(Date.now() / 1_000) * 1_000 + 15_000);
  const daily = { cron: `${due.getUTCSeconds()} ${due.getUTCMinutes()} ${due.getUTCHours()} * * *`, timeZone: 'UTC' };
  const [runs, reports] = [[], []];
  const onError = (_, failure) => reports.push(failure);
  const schedule = (client) => client.schedule('service', { ...daily, onError }, (job) => runs.push(job.occurrence));
  const call = (client) => client.once('command', daily, () => {});

  const before = cluster.client();
  await schedule(before);
  await (await before.schedule('command', daily, () => {})).close();
  const backup = join(cluster.folder, 'backup.db');
  expect(cluster.leasectl('snapshot', 'save', backup).stderr).not.toContain('Error');
  expect(Date.now()).toBeLessThan(due.getTime());
  await expect.poll(() => runs, { timeout: 30_000 }).toEqual([due.toISOString()]);
  expect(await call(before)).toMatchObject({ ran: true, occurrence: due.toISOString() });
  await before.close();

  await cluster.wipe('a');
  cluster.init('--start-over', '--found-within=0');
  const flags = [`--cluster-file=${cluster.memberFile}`, '--name=a', `--data-dir=${cluster.dataDir('a')}`];
  expect(await runProgram(['restore', backup, ...flags])).toMatchObject({ code: 0 });
  await cluster.startAll();
  const after = cluster.client();
  await schedule(after);
  expect(await call(after)).toMatchObject({ reason: 'unknown', occurrence: due.toISOString() });
  await expect.poll(() => reports, { timeout: 30_000 }).toEqual([{ kind: 'unknown', occurrence: due.toISOString() }]);
  await expect(after.job('service').run()).rejects.toThrow('may have run');
  await expect.poll(async () => (await after.job('service').show()).status, { timeout: 30_000 }).toBe('missed');
  expect(runs).toHaveLength(1);
}, 180_000);
