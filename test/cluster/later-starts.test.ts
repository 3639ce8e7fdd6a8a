/**
 * After its first start a member takes from its data directory who it is and who the others are: the --initial-* flags may be missing,
 * stale or wrong, and its address and name may change. Real processes. S6, R10.
 * @module-tag slow
 */
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import { freePorts, placeOf } from '../../cluster/layout.ts';
import { MemberProcess } from '../../cluster/member-process.ts';
import { tempDir } from '../support/temp.ts';
import { Caller, disksOf, insist, type Line, lineTo, runProgram, settledDigests } from './wire.ts';

// Up to a dozen starts in a test, on a machine that may have much else to do.
vi.setConfig({ testTimeout: 180_000 });

let home = '';
const open: { stop(): Promise<void> }[] = [];
const lines: Line[] = [];
beforeEach(() => {
  home = tempDir('leasehold-later-');
});
afterEach(async () => {
  for (const line of lines.splice(0)) line.close();
  // A later member may run in the folder that an earlier cluster removes.
  for (const one of open.splice(0).reverse()) await one.stop();
});

function callerOf(member: MemberProcess): Caller {
  const line = lineTo(member.endpoint);
  lines.push(line);
  return new Caller(line.client);
}

/** A member that is started with nothing but its places and `flags`. */
function start(dataDir: string, clientPort: number, peerPort: number, flags: readonly string[]): MemberProcess {
  const member = new MemberProcess(placeOf('n1', clientPort, peerPort, dataDir), [
    `--data-dir=${dataDir}`,
    `--listen-client-urls=http://127.0.0.1:${clientPort}`,
    `--listen-peer-urls=http://127.0.0.1:${peerPort}`,
    ...flags,
  ]);
  member.start();
  open.push({ stop: () => member.stop('SIGKILL') });
  return member;
}

async function served(member: MemberProcess, limitMs = 40_000): Promise<void> {
  const endMs = performance.now() + limitMs;
  while (!(await isHealthy(member))) {
    if (!member.running || performance.now() > endMs) throw new Error(`it does not serve:\n${member.logTail()}`);
    await pause(50);
  }
}

/** What it warned of since its last start, as far as flags go. */
function warningsOf(member: MemberProcess): readonly string[] {
  const log = member.logTail(100_000).split('\n');
  const said = log.slice(log.findLastIndex((line) => line.includes('"stopped"')) + 1);
  const warnings = said.filter((line) => line.includes('"level":"warn"'));
  return warnings.map((line) => JSON.parse(line).msg as string).filter((text) => text.startsWith('--'));
}

async function isHealthy({ endpoint }: MemberProcess): Promise<boolean> {
  try {
    return (await fetch(`http://${endpoint}/readyz`, { signal: AbortSignal.timeout(1_000) })).ok;
  } catch {
    return false;
  }
}

async function nameOf(member: MemberProcess): Promise<string> {
  const answer = await fetch(`http://${member.endpoint}/v3/cluster/member/list`, { method: 'POST', body: '{}' });
  const { members } = (await answer.json()) as { members: { name: string }[] };
  return members.map(({ name }) => name).join();
}

test('one member: whatever the initial flags, its name and its peer address become, it serves its data', async () => {
  const [client = 0, peer = 0, moved = 0] = await freePorts(3);
  const data = join(home, 'data');
  const first = start(data, client, peer, ['--name=a', `--initial-cluster=a=http://127.0.0.1:${peer}`]);
  await served(first);
  await callerOf(first).put('kept');
  const later: readonly (readonly [number, readonly string[], readonly RegExp[]])[] = [
    [peer, ['--name=a'], []],
    // Another address, which its flags name everywhere.
    [moved, ['--name=a', `--initial-cluster=a=http://127.0.0.1:${moved}`], [/^--initial-cluster: passed over/]],
    // Another name and another cluster, with an even list that lacks this member.
    [
      peer,
      ['--name=b', '--initial-cluster-token=other', '--initial-cluster=c=http://h:1,d=http://h:2'],
      [
        /^--initial-cluster and --initial-cluster-token: passed over.* a=http:/,
        /^--name: this member was called a and/,
      ],
    ],
    [peer, ['--name=b', '--initial-cluster=nonsense', '--initial-cluster-state=existing'], [/^--initial-cluster: /]],
  ];
  let before = first;
  for (const [port, flags, warned] of later) {
    await before.stop('SIGTERM');
    before = start(data, client, port, flags);
    await served(before);
    expect(await insist(() => callerOf(before).count('kept'))).toBe(1);
    // It is called by its new name once the cluster has heard of it.
    const endMs = performance.now() + 10_000;
    while (warningsOf(before).length < warned.length && performance.now() < endMs) await pause(50);
    expect(warningsOf(before), flags.join(' ')).toEqual(warned.map((text) => expect.stringMatching(text)));
  }
  expect(await nameOf(before)).toBe('b');
});

test('three members: one comes back without initial flags, and one at another address', async () => {
  const cluster = await ProcessCluster.start({ proxied: false });
  open.push(cluster);
  await cluster.ready(60_000);
  const [n1, n2, n3] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  const [moved = 0] = await freePorts(1);
  for (const peerPort of [n1.peerPort, moved]) {
    const before = open.length;
    await n1.stop('SIGTERM');
    if (before > 1) await open.pop()?.stop();
    await insist(() => callerOf(n2).put(`without n1 ${peerPort}`));
    const again = start(n1.dataDir, n1.clientPort, peerPort, ['--name=n1']);
    await served(again);
    expect(await insist(() => callerOf(again).count('without n1 ', 'without n2'))).toBe(peerPort === moved ? 2 : 1);
    // It counts: with one of the others gone the two go on.
    await n3.stop('SIGTERM');
    await insist(() => callerOf(again).put('with two'));
    n3.start();
  }
  expect((await settledDigests(cluster)).size).toBe(1);
});

test('a second process takes a directory over where locks do not hold: the first one leaves it as it is', async () => {
  const cluster = await ProcessCluster.start({ proxied: false });
  open.push(cluster);
  await cluster.ready(60_000);
  const first = cluster.members[2] as MemberProcess;
  const [client = 0, peer = 0] = await freePorts(2);
  // As a network file system does that forgets the locks of a machine it lost sight of.
  rmSync(join(first.dataDir, 'LOCK'), { recursive: true });
  rmSync(join(disksOf(first).image, 'LOCK'));
  first.signal('SIGSTOP');
  const second = start(first.dataDir, client, peer, ['--name=n3']);
  await served(second);
  first.signal('SIGCONT');
  const endMs = performance.now() + 60_000;
  while (first.running && performance.now() < endMs) await pause(50);
  expect(first.exits).toEqual(['1']);
  // A line of its log that was being written when it was stopped may come behind.
  expect(first.logTail(5)).toMatch(/^leasehold: --data-dir: another process has taken .* over/m);
  await second.stop('SIGTERM');
  second.start();
  await served(second);
});

test('two spellings of one address are one member, which leads', async () => {
  const [client = 0, peer = 0] = await freePorts(2);
  for (const [i, [told, listed]] of [
    ['127.0.0.1', 'localhost'],
    ['localhost', 'LOCALHOST'],
  ].entries()) {
    const member = start(join(home, `${i}`), client, peer, [
      `--initial-advertise-peer-urls=http://${told}:${peer}/`,
      `--initial-cluster=default=http://${listed}:${peer}`,
    ]);
    await served(member);
    await callerOf(member).put('kept');
    await member.stop('SIGTERM');
  }
});

test('a data directory of etcd is refused, and nothing in it changes', async () => {
  mkdirSync(join(home, 'member', 'snap'), { recursive: true });
  writeFileSync(join(home, 'member', 'snap', 'db'), 'etcd');
  const ended = await runProgram(['--listen-client-urls=http://127.0.0.1:0', `--data-dir=${home}`]);
  expect(ended.lines).toHaveLength(1);
  expect(ended.lines[0]).toMatch(/member: this is a data directory of etcd/);
  expect(ended.code).toBe(1);
  expect(readdirSync(home, { recursive: true }).sort()).toEqual(['member', 'member/snap', 'member/snap/db']);
});

test('quotes and line ends of a file of variables make no second, empty member', async () => {
  const [client = 0, peer = 0] = await freePorts(2);
  const data = join(home, 'data');
  const places = [`--listen-client-urls=http://127.0.0.1:${client}`, `--listen-peer-urls=http://127.0.0.1:${peer}`];
  // In flags nobody takes them off: a manifest's quotes are meant, or a mistake.
  const quoted = await runProgram([...places, `--data-dir="${data}"`], { cwd: home });
  expect(quoted.lines[0]).toMatch(/--data-dir: .*; write it without/);
  expect(readdirSync(home)).toEqual([]);
  // Release 0.1.0 made such directories: one goes on, and is not forgotten once the file is mended.
  const member = start(data, client, peer, []);
  await served(member);
  await callerOf(member).put('kept');
  await member.stop('SIGTERM');
  renameSync(data, `${data}\r`);
  const ended = await runProgram([...places, `--data-dir=${data}`]);
  expect(ended.lines[0]).toMatch(/holds no member, but ".*data\\r" does/);
  expect(existsSync(data)).toBe(false);
  const marked = start(`${data}\r`, client, peer, []);
  await served(marked);
  expect(await insist(() => callerOf(marked).count('kept'))).toBe(1);
});
