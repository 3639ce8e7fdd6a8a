/**
 * Runs the programs of docs/develop/other-languages.md as a team on a secure cluster, and the examples that they use.
 * @module-tag extended
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { jetcdProgram } from '../../scripts/compat/clients/languages.ts';
import { newestRelease } from '../../scripts/compat/clients/releases.ts';
import { goPrograms } from '../../scripts/compat/go-module.ts';
import { root } from '../../scripts/steps.ts';
import { startCluster } from '../cluster/cluster-file/fixture.ts';

vi.setConfig({ testTimeout: 600_000 });

const page = readFileSync(join(root, 'docs/develop/other-languages.md'), 'utf8');
const sampleOf = (heading) => /```\w+\n(.*?)```/s.exec(page.split(`\n## ${heading}\n`)[1])[1];
const isMissing = (program) => spawnSync(program, ['--version']).error !== undefined;
const patiently = { timeout: 60_000 };

async function startTeam() {
  const cluster = await startCluster();
  const { folder } = cluster;
  const leasectl = (file, ...args) => {
    const { status, stdout, stderr } = cluster.leasectl(`--cluster-file=${file}`, ...args);
    expect(status, stderr).toBe(0);
    return stdout;
  };
  leasectl(cluster.memberFile, 'team', 'add', 'shop', '--out=shop');
  const asTeam = (...args) => leasectl('shop/client.json', ...args);
  asTeam('cert');
  for (const file of ['lock.py', 'curl-lock.sh']) cpSync(join(root, 'examples', file), join(folder, file));
  const run = ([command, ...args], env = {}) => {
    const child = spawn(command, args, { cwd: folder, env: { ...process.env, no_proxy: '*', ...env } });
    onTestFinished(() => void child.kill());
    const program = { output: '', exited: once(child, 'close').then(([code]) => code) };
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (program.output += text));
    return program;
  };
  const client = cluster.client({ clusterFile: join(folder, 'shop/client.json') });
  const waiters = async () => (await Array.fromAsync(client.scanLocks()))[0]?.waiters.length;
  return { cluster, folder, client, asTeam, run, waiters };
}

async function buildGo(file) {
  const requires = [`go.etcd.io/etcd/client/v3@v${newestRelease.version}`];
  return [join(await goPrograms('sample', { requires, sources: [file], programs: { sample: '.' } }), 'sample')];
}

test.for([
  ['Python', 'python3', 'sample.py', (file) => ['python3', file]],
  ['Shell', 'curl', 'sample.sh', (file) => ['sh', file]],
  ['Go', 'go', 'sample.go', buildGo],
  ['Java', 'mvn', 'Sample.java', async (file) => (await jetcdProgram(file)).command],
])(
  "the %s program waits for the team's lock while a member is down",
  async ([heading, tool, name, build], { skip }) => {
    if (isMissing(tool)) skip(`${tool} is not installed`);
    const { cluster, folder, client, run, waiters } = await startTeam();
    writeFileSync(join(folder, name), sampleOf(heading));
    const command = await build(join(folder, name));
    await cluster.kill('a');
    const ours = await client.lock('billing');
    const program = run(command);
    await expect.poll(async () => (await waiters()) || program.output, patiently).toBe(1);
    await ours.release();
    expect(await program.exited, program.output).toBe(0);
    expect(BigInt(/token (\d+)/.exec(program.output)[1])).toBeGreaterThan(ours.token);
    expect(await waiters()).toBeUndefined();
  },
);

test('the Go program notices an unlock', async ({ skip }) => {
  if (isMissing('go')) skip('go is not installed');
  const { folder, asTeam, run } = await startTeam();
  const file = join(folder, 'sample.go');
  writeFileSync(file, sampleOf('Go').replace(/\/\/ work here, and stop when (\S+) is closed/, '; <-$1'));
  const program = run(await buildGo(file));
  await expect.poll(() => program.output, patiently).toContain('token');
  expect(asTeam('unlock', 'billing')).toContain('released');
  expect(await Promise.race([program.exited, sleep(10_000, 'still working')])).toBe(0);
});

const examples = [
  ['lock.py', 'python3', ['600']],
  ['curl-lock.sh', 'curl', ['sh', '-c', 'echo "locked with token $LEASEHOLD_LOCK_TOKEN"; exec sleep 600']],
];

test.for(examples)(
  '%s outlasts the loss of its member, and notices an unlock',
  async ([file, tool, args], { skip }) => {
    if (isMissing(tool)) skip(`${tool} is not installed`);
    const { cluster, client, asTeam, run, waiters } = await startTeam();
    const start = () => run([`./${file}`, 'billing', ...args], { CERTS: 'certs/client', TTL: '8' });
    const holder = start();
    await expect.poll(() => holder.output, patiently).toContain('locked with token');
    const waiter = start();
    await expect.poll(waiters, patiently).toBe(1);
    await cluster.kill('a');
    await sleep(12_000);
    expect([holder.output, waiter.output]).toEqual([expect.stringMatching(/^locked with token \d+\n$/), '']);
    const identity = new RegExp(`127\\.[\\d.]+ \\(${file} pid \\d+\\)`);
    for (const command of [['locks'], ['why', 'billing'], ['unlock', 'billing']]) {
      expect(asTeam(...command)).toMatch(identity);
    }
    expect([await holder.exited, holder.output]).toEqual([1, expect.stringMatching(/unlocked.*the lock was lost/s)]);
    await expect.poll(() => waiter.output, patiently).toContain('locked with token');
    expect(await client.tryLock('billing')).toBeUndefined();
  },
);

test.for(examples)(
  '%s gives up within its TTL when the cluster has no majority',
  async ([file, tool, args], { skip }) => {
    if (isMissing(tool)) skip(`${tool} is not installed`);
    const { cluster, run } = await startTeam();
    const holder = run([`./${file}`, 'billing', ...args], { CERTS: 'certs/client', TTL: '4' });
    await expect.poll(() => holder.output, patiently).toContain('locked');
    await cluster.kill('b', 'c');
    await expect.poll(() => holder.output, { timeout: 5_000 }).toMatch(/the lock was lost/);
    expect(await holder.exited).toBe(1);
  },
);
