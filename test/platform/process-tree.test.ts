/** Which processes belong to a tree. */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, realpathSync } from 'node:fs';
import { expect, test } from 'vitest';
import { readPs } from '../../src/platform/process-table.ts';
import { UnixProcessTree } from '../../src/platform/process-tree-unix.ts';
import { WindowsProcessTree } from '../../src/platform/process-tree-windows.ts';

const row = (pid, parent, session, env = '', started = pid) => ({
  pid,
  parent,
  session,
  group: session,
  started,
  environment: () => env,
});
const scanPids = (tree) => tree.scan().map(({ pid }) => pid);

/** Scans each table in turn. The owner is 10 in session 5, and the command is 20. */
function scanTables(...tables) {
  const remaining = [...tables];
  const tree = new UnixProcessTree({ name: 'tree', owner: 10, root: 20 }, () => [row(10, 5, 5), ...remaining.shift()]);
  return tables.map(() => scanPids(tree));
}

test("descendants are members, and other processes in the owner's session are not", () => {
  expect(
    scanTables([row(22, 21, 5), row(21, 20, 5), row(20, 10, 5), row(23, 5, 5), row(24, 1, 5), row(25, 10, 25)]),
  ).toEqual([[20, 21, 22]]);
});

test('orphans are found by their session or their environment', () => {
  expect(
    scanTables([row(21, 1, 20), row(22, 1, 22, 'X=outer tree'), row(23, 1, 22), row(24, 1, 24, 'X=other')]),
  ).toEqual([[21, 22, 23]]);
});

test('a member stays one when it is orphaned, but a reused PID is not a member', () => {
  const reused = [row(20, 1, 20, '', 98), row(21, 1, 5, '', 99)];
  expect(scanTables([row(20, 10, 5), row(21, 20, 5)], [row(21, 1, 5)], reused)).toEqual([[20, 21], [21], []]);
});

test("a process that reuses the ID of a member's session is not a member", () => {
  const [command, reused] = [row(20, 10, 5), [row(21, 1, 21, '', 99), row(22, 21, 21, '', 100)]];
  expect(scanTables([command, row(21, 20, 21)], [command, ...reused])).toEqual([[20, 21], [20]]);
});

test('known members remain if the process table cannot be read', () => {
  const tree = new UnixProcessTree({ name: 'tree', owner: process.ppid, root: process.pid }, () => {
    throw new Error('EAGAIN');
  });
  expect(scanPids(tree)).toEqual([process.pid]);
});

test('on Windows, orphans of the command are members, but children of other users of its PID are not', () => {
  // No process has this PID, so the command counts as exited.
  const root = 2 ** 30;
  const table = [
    { pid: 4, parent: root, started: 500 },
    { pid: 8, parent: 12, started: 1_200 },
    { pid: 12, parent: root, started: 1_100 },
    { pid: 16, parent: 12, started: 1_050 },
    { pid: root, parent: 4, started: 2_000 },
    { pid: 20, parent: root, started: 2_100 },
  ];
  expect(scanPids(new WindowsProcessTree({ root, startedMs: 1_000 }, () => table))).toEqual([12, 8]);
});

test('on Windows, a member remains if the table is unavailable, but not if its PID is reused', () => {
  const [root, pid] = [2 ** 30, process.pid];
  const member = { pid, parent: root, started: 1_100 };
  const reused = [
    { pid, parent: 4, started: 2_000 },
    { pid: 8, parent: pid, started: 1_500 },
    { pid: 12, parent: pid, started: 2_100 },
  ];
  const tables = [[member], [member], [], reused];
  const tree = new WindowsProcessTree({ root, startedMs: 1_000 }, () => tables.shift());
  expect([...tables].map(() => scanPids(tree))).toEqual([[pid], [pid], [pid], [8]]);
});

test('a session that the command creates between scans belongs to the tree', () => {
  expect(scanTables([row(20, 10, 5)], [row(21, 1, 20)])).toEqual([[20], [21]]);
});

test('ps, as used on macOS, finds a detached process by its environment', async (ctx) => {
  if (process.platform === 'win32' || !existsSync('/bin/ps') || realpathSync('/bin/ps').endsWith('busybox')) {
    ctx.skip('needs the ps of macOS, BSD or procps');
  }
  const name = randomUUID();
  const options = { detached: true, env: { ...process.env, TREE: name } };
  const child = spawn(process.execPath, ['-e', 'console.log(); process.stdin.resume()'], options);
  await once(child.stdout, 'data');
  const tree = new UnixProcessTree({ name, owner: process.pid }, readPs);
  expect(scanPids(tree)).toEqual([child.pid]);
  tree.terminate();
  expect(await once(child, 'exit')).toEqual([null, 'SIGTERM']);
  expect(scanPids(tree)).toEqual([]);
});

test('a session is forgotten after two empty scans, but not after one', () => {
  expect(scanTables([], [row(21, 1, 20)], [], [], [row(22, 1, 20)])).toEqual([[], [21], [], [], []]);
});
