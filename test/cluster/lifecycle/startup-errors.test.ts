/**
 * Each configuration error stops a real process with one line that names the flag or file and the fix, and creates
 * nothing. Also tests a member that exceeds its quota.
 * @module-tag slow
 */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { tempDir } from '../../support/temp.ts';
import {
  type GrpcConnection,
  openConnection,
  type ProgramResult,
  residentBytes,
  runProgram,
  TestClient,
} from '../support/helpers.ts';

let home = '';
let taken: Server;
let takenUrl = '';
beforeAll(async () => {
  home = tempDir('leasehold-start-');
  taken = createServer();
  await new Promise<void>((resolve) => taken.listen(0, '127.0.0.1', resolve));
  takenUrl = `http://127.0.0.1:${(taken.address() as { port: number }).port}`;
});
afterAll(async () => {
  await new Promise((resolve) => taken.close(resolve));
});

const open: ProcessCluster[] = [];
const connections: GrpcConnection[] = [];
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const cluster of open.splice(0)) await cluster.stop();
});

const anyClient = '--listen-client-urls=http://127.0.0.1:0';
const somePeer = 'http://127.0.0.1:23801';
const anyPeer = [`--listen-peer-urls=http://127.0.0.1:0`, `--initial-advertise-peer-urls=${somePeer}`];
const initialCluster = (names: readonly string[]): string =>
  `--initial-cluster=${names.map((name, i) => `${name}=http://127.0.0.1:${23_801 + i}`).join(',')}`;

/** Asserts a non-zero exit code and a single error line that matches `pattern`. */
function expectStartupError(result: ProgramResult, pattern: RegExp): void {
  expect(result.lines, `exit ${result.code}: ${result.log.join('\n')}`).toHaveLength(1);
  expect(result.lines[0]).toMatch(/^leasehold: /);
  expect(result.lines[0]).toMatch(pattern);
  expect(result.code).toBeGreaterThan(0);
}

describe('a configuration error is reported in one line, and nothing is created', () => {
  const rows: readonly (readonly [string, () => readonly string[], RegExp, Record<string, string>?])[] = [
    ['unknown flag', () => ['--nmae=x'], /unknown flag --nmae \(did you mean --name\?\)/],
    ['missing value', () => ['--name'], /--name needs a value/],
    ['a positional argument', () => ['start'], /"start" is not a flag/],
    [
      'a URL without scheme',
      () => ['--listen-client-urls=localhost:2379'],
      /--listen-client-urls: .*http:\/\/host:port/,
    ],
    [
      'https without a certificate',
      () => ['--listen-client-urls=https://127.0.0.1:2379'],
      /--cert-file: is needed for https:/,
    ],
    ['a certificate without a key', () => ['--cert-file=/a'], /--key-file: is required with --cert-file/],
    ['a bad duration', () => ['--request-timeout=7 parsecs'], /--request-timeout: .*write it as 7s or 500ms/],
    ['a non-numeric quota', () => ['--quota-backend-bytes=1k'], /--quota-backend-bytes: .*whole number of bytes/],
    [
      'an election timeout of one heartbeat',
      () => ['--heartbeat-interval=100', '--election-timeout=100'],
      /--election-timeout: 100 ms is less than five heartbeats .*--election-timeout=500/,
    ],
    [
      'a heartbeat interval of 0',
      () => ['--heartbeat-interval=0'],
      /--heartbeat-interval: "0" is not a whole number from 1 /,
    ],
    [
      'from the environment',
      () => [],
      /--election-timeout \(from ETCD_ELECTION_TIMEOUT\)/,
      { ETCD_ELECTION_TIMEOUT: '7' },
    ],
    [
      'a member with two listed URLs that advertises one',
      () => ['--name=n1', ...anyPeer, initialCluster(['n1', 'n1', 'n3'])],
      /--initial-cluster: says n1 is at .*:23801,.*:23802, but this member advertises .*:23801; make it and/,
    ],
    [
      'a missing configuration file',
      () => ['--config-file=etcd.yml'],
      /--config-file: etcd.yml does not exist; specify a YAML configuration file/,
    ],
    ['not in the list', () => ['--name=n9', ...anyPeer, initialCluster(['n1', 'n2', 'n3'])], /--initial-cluster: .*n9/],
    [
      'joining without other members',
      () => ['--initial-cluster-state=existing', anyClient, ...anyPeer],
      /--initial-cluster: lists no other member to join/,
    ],
    [
      'client port in use',
      () => [`--listen-client-urls=${takenUrl}`, ...anyPeer],
      /--listen-client-urls: .* is in use.*another port/,
    ],
    [
      'peer port in use',
      () => [anyClient, `--listen-peer-urls=${takenUrl}`],
      /--listen-peer-urls: .* is in use.*another port/,
    ],
    [
      'metrics port in use',
      () => [anyClient, ...anyPeer, `--listen-metrics-urls=${takenUrl}`],
      /--listen-metrics-urls: .* is in use/,
    ],
    [
      'a non-local address',
      () => ['--listen-client-urls=http://192.0.2.1:1', '--advertise-client-urls=http://192.0.2.1:1', ...anyPeer],
      /--listen-client-urls: .* is not an address of this machine/,
    ],
  ];
  for (const [name, flags, pattern, env] of rows) {
    test(name, async () => {
      const cwd = mkdtempSync(join(home, 'cwd-'));
      const result = await runProgram(flags(), { cwd, ...(env === undefined ? {} : { env }) });
      expectStartupError(result, pattern);
      expect(readdirSync(cwd)).toEqual([]);
    });
  }

  test('the data directory or one of its parents is a file', async () => {
    const file = join(home, 'file');
    writeFileSync(file, 'mine');
    expectStartupError(
      await runProgram([anyClient, ...anyPeer, `--data-dir=${file}`]),
      /--data-dir: .* is not a directory; choose another path/,
    );
    expectStartupError(
      await runProgram([anyClient, ...anyPeer, `--data-dir=${file}/below`]),
      /--data-dir: .* is not a directory/,
    );
    expect(readFileSync(file, 'utf8')).toBe('mine');
  });

  test('the data directory cannot be created', async () => {
    expectStartupError(
      await runProgram([anyClient, ...anyPeer, '--data-dir=/proc/x']),
      /--data-dir: .*\(ENOENT\); choose another path/,
    );
  });

  test('the data directory cannot be written', async ({ skip }) => {
    if (process.getuid?.() === 0) skip('root may write everywhere');
    const closed = join(home, 'closed');
    mkdirSync(closed, { mode: 0o500 });
    expectStartupError(
      await runProgram([anyClient, ...anyPeer, `--data-dir=${closed}`]),
      /--data-dir: .* cannot be written/,
    );
  });
});

test('a data directory in use', async () => {
  const cluster = await ProcessCluster.start({ members: 1, proxied: false });
  open.push(cluster);
  await cluster.ready(60_000);
  const [member] = cluster.members;
  if (member === undefined) throw new Error('a cluster of one has one member');
  const flags = ['--name=n1', anyClient, '--listen-peer-urls=http://127.0.0.1:0', `--data-dir=${member.dataDir}`];
  expectStartupError(await runProgram(flags), new RegExp(`in use by process ${member.pid} on \\S+; stop it`));
  const connection = openConnection(member.endpoint);
  connections.push(connection);
  await retry(() => new TestClient(connection.client).put('still'));
  await member.stop('SIGTERM');
  // The failed start changed nothing, so the original member still starts.
  member.start();
  await cluster.ready(60_000);
  expect(await retry(() => new TestClient(connection.client).count('still'))).toBe(1);
});

test('a full quota rejects puts and grants with etcd’s error, allows deletes, and fails the health check', async () => {
  const cluster = await ProcessCluster.start({
    members: 1,
    proxied: false,
    flags: [`--quota-backend-bytes=${1024 * 1024}`],
  });
  open.push(cluster);
  await cluster.ready(60_000);
  const [member] = cluster.members;
  if (member === undefined) throw new Error('a cluster of one has one member');
  const connection = openConnection(member.endpoint);
  connections.push(connection);
  const client = new TestClient(connection.client);
  const health = async (): Promise<unknown> => (await fetch(`http://${member.endpoint}/health`)).json();
  expect(await health()).toEqual({ health: 'true', reason: '' });
  const short = await client.grant(2);
  const long = await client.grant(3_600);
  await client.put('short', 'x', short);
  await client.put('long', 'x', long);
  const value = Buffer.alloc(100_000, 1);
  let puts = 0;
  let rejection: unknown;
  for (; puts < 20 && rejection === undefined; puts++) {
    rejection = await client.put(`fill/${puts}`, value).then(
      () => undefined,
      (error: unknown) => error,
    );
  }
  const noSpace = { code: 8, text: 'etcdserver: mvcc: database space exceeded' };
  expect(rejection).toEqual(noSpace);
  expect(puts).toBeGreaterThan(8);
  expect(await health()).toEqual({ health: 'false', reason: 'ALARM NOSPACE' });
  expect((await fetch(`http://${member.endpoint}/livez`)).status).toBe(200);
  await expect(client.grant(60)).rejects.toEqual(noSpace);

  // Reads, deletes, revokes and expiry continue.
  expect(await client.count('fill/', 'fill0')).toBe(puts - 1);
  expect(await client.delete('fill/0')).toBe(1);
  await client.revoke(long);
  expect(await client.count('long')).toBe(0);
  const endMs = performance.now() + 15_000;
  while ((await client.count('short')) > 0 && performance.now() < endMs) await pause(50);
  expect(await client.count('short')).toBe(0);
  expect(await client.leases()).toEqual([]);

  // Deleting the keys is enough to clear the alarm.
  expect(await client.delete('fill/', 'fill0')).toBe(puts - 2);
  await expect.poll(health).toEqual({ health: 'true', reason: '' });
  for (let i = 0; i < 8; i++) await client.put(`again/${i}`, value);
  expect(residentBytes(member.pid)).toBeLessThan(600 * 1024 * 1024);
});
