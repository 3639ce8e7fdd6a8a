/**
 * Cluster files in ordinary setups: pipes, mounted secrets, proxies, and the steps before authentication.
 * @module-tag slow
 * @module-tag linux
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, constants, copyFileSync, mkdirSync, openSync, readFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { createServer } from 'node:tls';
import { expect, onTestFinished, test, vi } from 'vitest';
import { defaultProgram } from '../../../cluster/launcher/member-process.ts';
import { createCluster } from './fixture.ts';

vi.setConfig({ testTimeout: 120_000 });

const leasectl = join(defaultProgram, '../leasectl.js');

async function startAlone() {
  const cluster = await createCluster(['a']);
  await cluster.startAll();
  return cluster;
}

async function readMetrics(cluster, credentials): Promise<string> {
  const [response] = await once(get(`https://${cluster.addresses.a}/metrics`, credentials), 'response');
  return await text(response);
}

test('leasectl reads its file from a pipe', async () => {
  const cluster = await startAlone();
  const script = '"$0" "$1" --cluster-file=<(cat "$2") put key value';
  const { stdout, stderr } = spawnSync('bash', ['-c', script, process.execPath, leasectl, cluster.clientFile]);
  expect([String(stdout), String(stderr)]).toEqual(['OK\n', '']);
});

test('a member reads a piped file only once', async () => {
  const cluster = await createCluster(['a']);
  const pipe = join(cluster.folder, 'pipe');
  execFileSync('mkfifo', [pipe]);
  spawn('cp', [cluster.memberFile, pipe]);
  await cluster.startAll([`--cluster-file=${pipe}`]);
  expect(() => openSync(pipe, constants.O_WRONLY | constants.O_NONBLOCK)).toThrow('ENXIO');
});

test('a file that everyone can read starts a member only from a read-only mount', async ({ skip }) => {
  if (process.getuid() !== 0) skip('only root may mount');
  const cluster = await createCluster(['a']);
  const secrets = join(cluster.folder, 'secrets');
  const flag = `--cluster-file=${secrets}/member.json`;
  mkdirSync(secrets);
  copyFileSync(cluster.memberFile, join(secrets, 'member.json'));
  chmodSync(join(secrets, 'member.json'), 0o644);
  expect(await cluster.start('a', [flag]).exited).toBe('exit code 1');
  execFileSync('mount', ['--bind', '-o', 'ro', secrets, secrets]);
  onTestFinished(() => void execFileSync('umount', ['--lazy', secrets]));
  await cluster.startAll([flag]);
});

test("a client sends the endpoint's host as the TLS server name, by which a proxy may route", async () => {
  const cluster = await createCluster(['a']);
  const names = new Set<string>();
  const proxy = createServer({
    SNICallback: (name, done) => {
      names.add(name);
      done(new Error('no route'));
    },
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void proxy.close());
  const client = cluster.client({ endpoints: [`localhost:${proxy.address().port}`], timeout: '3s' });
  await expect(client.get('key')).rejects.toMatchObject({ code: 'unavailable' });
  expect([...names]).toEqual(['localhost']);
});

test('a browser file from a rotation is accepted by a member that still has the old cluster file', async () => {
  const cluster = await startAlone();
  const { ca } = JSON.parse(readFileSync(cluster.clientFile, 'utf8')).client;
  cluster.init('--rotate');
  const { stdout } = cluster.leasectl('cert');
  const pfx = readFileSync(join(cluster.folder, 'certs/client/client.p12'));
  const [, passphrase] = /with the password (\w+)/.exec(stdout);
  expect(await readMetrics(cluster, { ca, pfx, passphrase })).toContain('etcd_server_has_leader 1');
});

test('the check before `auth enable` counts a certificate that names no user', async () => {
  const cluster = await startAlone();
  const { client } = JSON.parse(readFileSync(cluster.clientFile, 'utf8'));
  const count = async () => /auth_calls_without_user_total\{.*\} (\d+)/.exec(await readMetrics(cluster, client))?.[1];
  const before = Number((await count()) ?? 0);
  await cluster.client().put('key', 'value');
  expect(Number(await count())).toBeGreaterThan(before);
  cluster.leasectl('user', 'add', 'client', '--no-password');
  const withUser = await count();
  await cluster.client().put('key', 'value');
  expect(await count()).toBe(withUser);
});

test('a password leaves the process list', async () => {
  const cluster = await startAlone();
  const args = [leasectl, `--cluster-file=${cluster.clientFile}`, '--user=ann:hunter2', 'lock', 'job'];
  const holder = spawn(process.execPath, args);
  onTestFinished(() => void holder.kill('SIGKILL'));
  await once(holder.stdout, 'data');
  expect(readFileSync(`/proc/${holder.pid}/cmdline`, 'utf8')).not.toContain('hunter2');
});

test('a script that does not close its client ends after a failed call', async () => {
  const { clientFile } = await createCluster(['a']);
  const script = `new (require('leasehold/client').Client)({ clusterFile: process.argv[1], timeout: 500 })
    .get('key').catch(({ code }) => console.log(code))`;
  const { status, stdout } = spawnSync(process.execPath, ['-e', script, clientFile], { timeout: 30_000 });
  expect([status, String(stdout)]).toEqual([0, 'unavailable\n']);
});
