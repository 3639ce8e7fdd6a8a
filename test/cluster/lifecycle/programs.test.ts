/**
 * The metrics port, a repeated SIGTERM, and `npm start` when npm is terminated, with real processes.
 * @module-tag slow
 */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { checkPortsFree, layout } from '../../../cluster/launcher/layout.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { tempDir } from '../../support/temp.ts';
import { type GrpcConnection, openConnection, TestClient } from '../support/helpers.ts';

const open: ProcessCluster[] = [];
const connections: GrpcConnection[] = [];
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const cluster of open.splice(0)) await cluster.stop();
});

test('--listen-metrics-urls serves metrics and health checks, but not the API', async () => {
  const [port = 0] = await freePorts(1);
  const flags = [`--listen-metrics-urls=http://127.0.0.1:${port}`];
  const cluster = await ProcessCluster.start({ members: 1, proxied: false, flags });
  open.push(cluster);
  await cluster.ready(60_000);
  for (const path of ['metrics', 'health', 'readyz']) {
    expect((await fetch(`http://127.0.0.1:${port}/${path}`)).status).toBe(200);
  }
  const connection = openConnection(`127.0.0.1:${port}`);
  connections.push(connection);
  await expect(new TestClient(connection.client).put('seen')).rejects.toMatchObject({ code: 14 });
});

test('a second SIGTERM does not interrupt the leadership transfer', async () => {
  const cluster = await ProcessCluster.start({ proxied: false });
  open.push(cluster);
  await cluster.ready(60_000);
  const leader = await cluster.leader();
  const others = cluster.members.filter((member) => member !== leader);
  const connection = openConnection(leader.endpoint);
  connections.push(connection);
  await retry(() => new TestClient(connection.client).put('settled'));
  for (const member of others) member.signal('SIGSTOP');
  leader.signal('SIGTERM');
  await pause(100);
  const ended = leader.stop('SIGTERM');
  await pause(100);
  for (const member of others) member.signal('SIGCONT');
  await ended;
  expect(leader.exits).toEqual(['0']);
  expect(leader.logTail()).toContain('transferred leadership');
});

test('npm start exits when npm is terminated', async () => {
  const home = tempDir('leasehold-npm-');
  let basePort = 0;
  do {
    [basePort = 0] = await freePorts(1);
  } while (basePort > 65_000 || (await checkPortsFree(layout({ members: 1, basePort, dataDir: home }))) !== undefined);
  const root = fileURLToPath(new URL('../../..', import.meta.url));
  const flags = ['--members=1', `--base-port=${basePort}`, `--data-dir=${join(home, 'data')}`];
  // Use a process group, so that a failed test can stop all of its processes.
  const npm = spawn('npm', ['start', '--', ...flags], {
    cwd: root,
    stdio: ['ignore', 'pipe', 'inherit'],
    detached: true,
  });
  let output = '';
  npm.stdout.setEncoding('utf8');
  npm.stdout.on('data', (text: string) => {
    output += text;
  });
  const closed = new Promise<string>((resolve) => npm.stdout.once('close', () => resolve('stdout closed')));
  try {
    while (!output.includes('Ctrl-C stops everything')) await pause(50);
    npm.kill('SIGTERM');
    expect(await Promise.race([closed, pause(10_000)])).toBe('stdout closed');
    expect(output).toContain('stopped; data is kept in');
    expect(await checkPortsFree(layout({ members: 1, basePort, dataDir: home }))).toBeUndefined();
  } finally {
    if (!npm.stdout.closed) process.kill(-(npm.pid as number), 'SIGTERM');
    await closed;
  }
}, 60_000);
