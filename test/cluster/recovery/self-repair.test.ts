/**
 * Real members find and repair damage to their files. `npm run damage` runs more rounds. S10, S11.
 * @module-tag slow
 */
import { execFile } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readGeneration, waitFor } from '../../../cluster/chaos/damage/observe.ts';
import { runDamage } from '../../../cluster/chaos/damage/scenario.ts';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { fetchPage, metric } from '../../../cluster/launcher/member-process.ts';

const options = { timeout: 180_000, tags: ['posix'] };

async function start(members) {
  const cluster = await ProcessCluster.start({ members, proxied: false });
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);
  return cluster;
}

function leasectl(member, ...args) {
  const argv = ['dist/bin/leasectl.js', `--endpoints=${member.endpoint}`, '--command-timeout=60s', ...args];
  return new Promise((resolve) =>
    execFile(process.execPath, argv, (error, out) => resolve({ code: error?.code ?? 0, out })),
  );
}

const untilLogged = (member, text) => waitFor(member, text, () => member.logTail(200).includes(text));

test('no acknowledged write is lost to random damage, or to a kill during a repair', options, async () => {
  const report = await runDamage({ rounds: 2, kills: 1, seed: 1n, log: () => undefined });
  expect(report.violations).toEqual([]);
  expect(report.repairs).toBeGreaterThan(0);
});

test('members scrub as soon as another one reports damage, and repair before they stop', options, async () => {
  const { members } = await start(3);
  for (const member of members) rmSync(join((await readGeneration(member)).backend, 'CURRENT'));
  expect(await leasectl(members[0], 'defrag')).toMatchObject({ code: 0 });
  for (const member of members.slice(1)) await untilLogged(member, 'another member found damage');
  await Promise.all(members.map((member) => member.stop('SIGTERM')));
  for (const member of members) expect(member.logTail(200)).toContain('repaired the data directory');
});

test(
  'a single member that cannot repair its data reports that, keeps serving, and postpones its shutdown',
  options,
  async () => {
    const cluster = await start(1);
    const [member] = cluster.members;
    const peers = join(member.dataDir, 'member', 'PEERS');
    rmSync(peers);
    mkdirSync(peers);
    rmSync((await readGeneration(member)).backend, { recursive: true });
    expect(await leasectl(member, 'snapshot', 'save', join(cluster.directory, 'backup'))).toMatchObject({ code: 0 });
    await untilLogged(member, 'cannot repair the data directory');
    const poll = (read) => expect.poll(read, { timeout: 30_000 });
    await poll(async () => (await fetchPage(member, 'health'))?.json()).toEqual({
      health: 'false',
      reason: 'DISK_DAMAGED',
    });
    for (const probe of ['livez', 'readyz', 'health?serializable=true', 'health?exclude=DISK_DAMAGED']) {
      await poll(async () => (await fetchPage(member, probe))?.status).toBe(200);
    }
    await poll(() => metric(member, 'leasehold_disk_damaged')).toBe(1);
    expect((await leasectl(member, 'doctor')).out).toContain('the data directory of n1 is damaged');
    expect((await leasectl(member, 'endpoint', 'status')).out).toContain('cannot repair it: EISDIR');

    member.signal('SIGTERM');
    await untilLogged(member, 'shutdown is postponed');
    expect(await leasectl(member, 'put', 'key', 'value')).toMatchObject({ code: 0 });
    rmSync(peers, { recursive: true });
    await member.exited;
    expect(member.exits).toEqual(['0']);
    member.start();
    await cluster.ready(60_000);
    expect((await leasectl(member, 'get', 'key')).out).toBe('key\nvalue\n');
  },
);
