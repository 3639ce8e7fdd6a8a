/**
 * After bootstrap, a real member takes its identity and member list from its data directory. The --initial-* flags may
 * be missing or wrong, and its address and name may change. S6, R10.
 * @module-tag slow
 */
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { findMemberId, retryChange, updateMember } from '../../../cluster/launcher/dynamic-cluster.ts';
import { createMemberSpec } from '../../../cluster/launcher/layout.ts';
import { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { freePorts } from '../../../src/platform/free-ports.ts';
import { tempDir } from '../../support/temp.ts';
import {
  type GrpcConnection,
  openConnection,
  runProgram,
  settledDigests,
  storagePaths,
  TestClient,
} from '../support/helpers.ts';

// A test starts up to a dozen processes, possibly on a busy machine.
vi.setConfig({ testTimeout: 180_000 });

let home = '';
const open: { stop(): Promise<void> }[] = [];
const connections: GrpcConnection[] = [];
beforeEach(() => {
  home = tempDir('leasehold-later-');
});
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  // A later member may run in the folder that an earlier cluster removes.
  for (const one of open.splice(0).reverse()) await one.stop();
});

function connectTo(member: MemberProcess): TestClient {
  const connection = openConnection(member.endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

/** Starts a member with only its data directory, listen URLs and `flags`. */
function start(dataDir: string, clientPort: number, peerPort: number, flags: readonly string[]): MemberProcess {
  const member = new MemberProcess(createMemberSpec('n1', clientPort, peerPort, dataDir), [
    `--data-dir=${dataDir}`,
    `--listen-client-urls=http://127.0.0.1:${clientPort}`,
    `--listen-peer-urls=http://127.0.0.1:${peerPort}`,
    ...flags,
  ]);
  member.start();
  open.push({ stop: () => member.stop('SIGKILL') });
  return member;
}

async function waitUntilReady(member: MemberProcess, limitMs = 40_000): Promise<void> {
  await member.until(() => isHealthy(member), 'readiness', limitMs);
}

/** Returns the warnings about flags since the last start. */
function flagWarnings(member: MemberProcess): readonly string[] {
  const log = member.logTail(100_000).split('\n');
  const sinceStart = log.slice(log.findLastIndex((line) => line.includes('"stopped"')) + 1);
  const warnings = sinceStart.filter((line) => line.includes('"level":"warn"'));
  return warnings.map((line) => JSON.parse(line).msg as string).filter((text) => text.startsWith('--'));
}

async function isHealthy({ endpoint }: MemberProcess): Promise<boolean> {
  try {
    return (await fetch(`http://${endpoint}/readyz`, { signal: AbortSignal.timeout(1_000) })).ok;
  } catch {
    return false;
  }
}

async function listNames(member: MemberProcess): Promise<string> {
  const response = await fetch(`http://${member.endpoint}/v3/cluster/member/list`, { method: 'POST', body: '{}' });
  const { members } = (await response.json()) as { members: { name: string }[] };
  return members.map(({ name }) => name).join();
}

test('a single member serves its data after its initial flags, name and peer address change', async () => {
  const [client = 0, peer = 0, moved = 0] = await freePorts(3);
  const data = join(home, 'data');
  const first = start(data, client, peer, ['--name=a', `--initial-cluster=a=http://127.0.0.1:${peer}`]);
  await waitUntilReady(first);
  await connectTo(first).put('kept');
  const restarts: readonly (readonly [number, readonly string[], readonly RegExp[]])[] = [
    [peer, ['--name=a'], []],
    // A new address in all flags.
    [moved, ['--name=a', `--initial-cluster=a=http://127.0.0.1:${moved}`], [/^--initial-cluster: ignored/]],
    // Another name and another cluster, with an even list that lacks this member.
    [
      peer,
      ['--name=b', '--initial-cluster-token=other', '--initial-cluster=c=http://h:1,d=http://h:2'],
      [
        /^--initial-cluster and --initial-cluster-token: ignored.* a=http:/,
        /^--name: this member was renamed from a to/,
      ],
    ],
    [peer, ['--name=b', '--initial-cluster=nonsense', '--initial-cluster-state=existing'], [/^--initial-cluster: /]],
  ];
  let before = first;
  for (const [port, flags, expectedWarnings] of restarts) {
    await before.stop('SIGTERM');
    before = start(data, client, port, flags);
    await waitUntilReady(before);
    expect(await retry(() => connectTo(before).count('kept'))).toBe(1);
    // The rename is logged only after it has been published.
    const endMs = performance.now() + 10_000;
    while (flagWarnings(before).length < expectedWarnings.length && performance.now() < endMs) await pause(50);
    expect(flagWarnings(before), flags.join(' ')).toEqual(expectedWarnings.map((text) => expect.stringMatching(text)));
  }
  expect(await listNames(before)).toBe('b');
});

test('one of three members restarts without initial flags, and then at a new address', async () => {
  const cluster = await ProcessCluster.start({ proxied: false });
  open.push(cluster);
  await cluster.ready(60_000);
  const [n1, n2, n3] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  const [moved = 0] = await freePorts(1);
  for (const peerPort of [n1.peerPort, moved]) {
    const before = open.length;
    await n1.stop('SIGTERM');
    if (before > 1) await open.pop()?.stop();
    await retry(() => connectTo(n2).put(`without n1 ${peerPort}`));
    const restarted = start(n1.dataDir, n1.clientPort, peerPort, ['--name=n1']);
    await waitUntilReady(restarted);
    expect(await retry(() => connectTo(restarted).count('without n1 ', 'without n2'))).toBe(peerPort === moved ? 2 : 1);
    // The member counts toward the quorum: writes continue when another one stops.
    await n3.stop('SIGTERM');
    await retry(() => connectTo(restarted).put('with two'));
    n3.start();
  }
  expect((await settledDigests(cluster)).size).toBe(1);
});

test('if locking fails and a second process takes over a directory, the first exits without changing it', async () => {
  const cluster = await ProcessCluster.start({ proxied: false });
  open.push(cluster);
  await cluster.ready(60_000);
  const first = cluster.members[2] as MemberProcess;
  const [client = 0, peer = 0] = await freePorts(2);
  const [other] = cluster.members as [MemberProcess];
  const id = await findMemberId(other, first);
  await retryChange(() => updateMember(other, id, `http://127.0.0.1:${peer}`));
  // Simulate a network file system that drops the locks of an unreachable host.
  rmSync(join(first.dataDir, 'LOCK'), { recursive: true });
  rmSync(join(storagePaths(first).backend, 'LOCK'));
  first.signal('SIGSTOP');
  const second = start(first.dataDir, client, peer, ['--name=n3']);
  await waitUntilReady(second);
  first.signal('SIGCONT');
  const endMs = performance.now() + 60_000;
  while (first.running && performance.now() < endMs) await pause(50);
  expect(first.exits).toEqual(['1']);
  // A log line that was in flight during SIGSTOP may follow the error.
  expect(first.logTail(5)).toMatch(/^leasehold: --data-dir: another process has taken .* over/m);
  await second.stop('SIGTERM');
  second.start();
  await waitUntilReady(second);
});

test('a member whose listed and advertised URLs are spelled differently becomes the leader', async () => {
  const [client = 0, peer = 0] = await freePorts(2);
  for (const [i, [advertised, listed]] of [
    ['127.0.0.1', 'localhost'],
    ['localhost', 'LOCALHOST'],
  ].entries()) {
    const member = start(join(home, `${i}`), client, peer, [
      `--initial-advertise-peer-urls=http://${advertised}:${peer}/`,
      `--initial-cluster=default=http://${listed}:${peer}`,
    ]);
    await waitUntilReady(member);
    await connectTo(member).put('kept');
    await member.stop('SIGTERM');
  }
});

test('an etcd data directory is rejected and left unchanged', async () => {
  mkdirSync(join(home, 'member', 'snap'), { recursive: true });
  writeFileSync(join(home, 'member', 'snap', 'db'), 'etcd');
  const result = await runProgram(['--listen-client-urls=http://127.0.0.1:0', `--data-dir=${home}`]);
  expect(result.lines).toHaveLength(1);
  expect(result.lines[0]).toMatch(/member: this is a data directory of etcd/);
  expect(result.code).toBe(1);
  expect(readdirSync(home, { recursive: true }).sort()).toEqual(['member', 'member/snap', 'member/snap/db']);
});

test('quotes and carriage returns from an environment file do not create a second, empty member', async () => {
  const [client = 0, peer = 0] = await freePorts(2);
  const data = join(home, 'data');
  const listenFlags = [
    `--listen-client-urls=http://127.0.0.1:${client}`,
    `--listen-peer-urls=http://127.0.0.1:${peer}`,
  ];
  // Quotes in flags are rejected instead of stripped.
  const quoted = await runProgram([...listenFlags, `--data-dir="${data}"`], { cwd: home });
  expect(quoted.lines[0]).toMatch(/--data-dir: .*; remove it/);
  expect(readdirSync(home)).toEqual([]);
  // Such directories exist in data format 1. They still work, and are detected after the environment file is fixed.
  const member = start(data, client, peer, []);
  await waitUntilReady(member);
  await connectTo(member).put('kept');
  await member.stop('SIGTERM');
  renameSync(data, `${data}\r`);
  const result = await runProgram([...listenFlags, `--data-dir=${data}`]);
  expect(result.lines[0]).toMatch(/contains no member, but ".*data\\r" does/);
  expect(existsSync(data)).toBe(false);
  const misnamed = start(`${data}\r`, client, peer, []);
  await waitUntilReady(misnamed);
  expect(await retry(() => connectTo(misnamed).count('kept'))).toBe(1);
});

test.each([
  ['HOME/data\r', 'HOME/data'],
  ['"HOME/data"\r', 'HOME/data'],
  [" 'data/' \t", 'data/'],
  ['\t../data', '../data'],
])('a member in %j, as an environment file has named it, is not replaced by an empty one', async (...names) => {
  const [raw, clean] = names.map((name) => name.replace('HOME', home));
  const cwd = join(home, 'cwd');
  mkdirSync(cwd);
  mkdirSync(resolve(cwd, raw, 'member'), { recursive: true });
  const result = await runProgram(
    ['--listen-client-urls=http://127.0.0.1:0', '--listen-peer-urls=http://127.0.0.1:0'],
    { cwd, env: { ETCD_DATA_DIR: raw } },
  );
  const remedy = 'whose name has stray quotes or whitespace; rename that directory';
  expect(result.lines).toEqual([expect.stringContaining(`${JSON.stringify(resolve(cwd, raw))} does, ${remedy}`)]);
  expect([result.code, existsSync(resolve(cwd, clean))]).toEqual([1, false]);
});
