/**
 * Everyday accidents around real members: a wrong clock, a logout and a deleted directory. Also the log of planned
 * work.
 * @module-tag slow
 * @module-tag linux
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { until } from '../../../cluster/launcher/poll.ts';
import { postJson } from '../../../scripts/compat/gateway.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { storagePaths } from '../support/helpers.ts';
import { restore } from '../support/restored-cluster.ts';

async function start(members) {
  const cluster = await ProcessCluster.start({ proxied: false, members });
  onTestFinished(() => cluster.stop());
  await cluster.ready(60_000);
  return cluster;
}

async function restart(cluster, member, signal, env) {
  await member.stop(signal);
  member.start(env);
  await cluster.ready(30_000);
}

const leasectl = ({ endpoint }, ...words) => runLeasectl([...words, `--endpoints=${endpoint}`]);

test('simple tokens are valid on all members although their clocks are ten minutes apart', async () => {
  const cluster = await start(3);
  const shift = `const { now } = Date; Date.now = () => now() + 600_000;
    Object.defineProperty(performance, 'timeOrigin', { value: performance.timeOrigin + 600_000 });`;
  const [ahead, other] = cluster.members;
  await restart(cluster, ahead, 'SIGTERM', {
    NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(shift)}`,
  });
  for (const line of ['user add root:secret', 'auth enable']) {
    expect((await leasectl(other, ...line.split(' '))).code).toBe(0);
  }
  for (const [issuer, verifier] of [
    [other, ahead],
    [ahead, other],
  ]) {
    const { token } = await postJson([issuer.endpoint], 'auth/authenticate', { name: 'root', password: 'secret' });
    const request = { method: 'POST', headers: { authorization: token }, body: '{"key":"aw=="}' };
    expect((await fetch(`http://${verifier.endpoint}/v3/kv/put`, request)).status).toBe(200);
  }
});

test.each([
  ['the shell names nohup', 'bash', 'nohup "$@"'],
  ['nohup has replaced the terminal', 'sh', 'exec nohup "$@" 0>/dev/null'],
])('a member and a locked job survive a hangup if %s', async (_, shell, line) => {
  const cluster = await start(1);
  const [member] = cluster.members;
  const program = [process.execPath, join(dirname(defaultProgram), 'leasectl.js'), `--endpoints=${member.endpoint}`];
  const command = [...program, 'lock', 'job', '--', 'sh', '-c', 'echo started; sleep 1; touch finished'];
  const job = spawn(shell, ['-c', line, shell, ...command], { cwd: cluster.directory, detached: true });
  await once(job.stdout, 'data');
  process.kill(-job.pid, 'SIGHUP');
  member.signal('SIGHUP');
  expect(await once(job, 'exit')).toEqual([0, null]);
  expect([existsSync(join(cluster.directory, 'finished')), member.running]).toEqual([true, true]);
});

test.each([
  ['data directory', (member) => member.dataDir, 'SIGKILL'],
  ['WAL', (member) => storagePaths(member).wal, 'SIGKILL'],
  ['member directory', (member) => join(member.dataDir, 'member'), 'SIGTERM'],
])('S10: an idle member rewrites its deleted %s', async (_, pathOf, signal) => {
  const cluster = await start(1);
  const [member] = cluster.members;
  await leasectl(member, 'put', 'k', 'v');
  await pause(1_500);
  rmSync(pathOf(member), { recursive: true, maxRetries: 3 });
  if (signal === 'SIGKILL') {
    await until(
      () => existsSync(join(member.dataDir, 'member/gen-2')) && !existsSync(join(member.dataDir, 'member/gen-1')),
      'it is rewritten',
      10_000,
    );
    expect(restore(member.dataDir, `--data-dir=${join(cluster.directory, 'other')}`).err).toContain('is in use');
  }
  await restart(cluster, member, signal);
  expect((await leasectl(member, 'get', 'k')).out).toBe('k\nv\n');
});

test('a rolling restart causes no warning about links or leaders', { timeout: 120_000 }, async () => {
  const cluster = await start(3);
  for (const member of cluster.members) {
    await member.stop('SIGTERM');
    await pause(2_500);
    member.start();
    await cluster.ready(30_000);
  }
  const lines = cluster.members.flatMap((member) => member.logTail(1_000).split('\n'));
  expect(lines.filter((line) => /"warn".*(one-way link|no messages arrive|lost leader)/.test(line))).toEqual([]);
  expect(lines.join()).toContain('it transferred leadership');
});
