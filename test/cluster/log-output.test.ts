/**
 * Members whose log cannot be written: on a disk that is full they serve on, take over from each other and stop in time, and say later
 * what is missing. Real processes, on a real small file system where the test may mount one.
 * @module-tag slow
 */
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import type { MemberProcess } from '../../cluster/member-process.ts';
import { tempDir } from '../support/temp.ts';
import { Alone } from './alone.ts';
import { Caller, insist, type Line, lineTo, residentBytes } from './wire.ts';

const mebibyte = 1024 * 1024;
let home = '';
let mounted: string | undefined;
const open: ProcessCluster[] = [];
const alone: Alone[] = [];
const lines: Line[] = [];
beforeEach(() => {
  home = tempDir('leasehold-log-');
});
afterEach(async () => {
  for (const line of lines.splice(0)) line.close();
  for (const cluster of open.splice(0)) await cluster.stop();
  for (const member of alone.splice(0)) await member.remove();
  if (mounted !== undefined) execFileSync('umount', [mounted]);
  mounted = undefined;
});

function callerOf(member: MemberProcess): Caller {
  const line = lineTo(member.endpoint);
  lines.push(line);
  return new Caller(line.client);
}

test('three members that log to a full disk: the leader is killed, the others serve on, and stop when told', {
  timeout: 180_000,
}, async ({ skip }) => {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return skip('only root may mount a small disk');
  const disk = join(home, 'logs');
  mkdirSync(disk);
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', disk], { stdio: 'pipe' });
  } catch (error) {
    return skip(`no small disk can be mounted here: ${String(error).split('\n')[0]}`);
  }
  mounted = disk;
  for (const name of ['n1', 'n2', 'n3']) symlinkSync(join(disk, name), join(home, `${name}.log`));
  const cluster = await ProcessCluster.start({ proxied: false, dataDirs: home });
  open.push(cluster);
  await cluster.ready(60_000);
  const leader = await cluster.leader();
  const left = cluster.members.filter((member) => member !== leader);
  const caller = callerOf(left[0] as MemberProcess);
  await insist(() => caller.put('before'));
  const ballast = join(disk, 'ballast');
  // The last page of each log has room for a few lines more.
  for (const path of [ballast, ...left.map(({ logFile }) => logFile)])
    for (let size = mebibyte; size >= 1; size /= 4) fillBy(path, size);

  // Both have something to say now, and cannot.
  await leader.stop('SIGKILL');
  await insist(() => caller.put('after'));
  await pause(1_500);
  await insist(() => caller.put('later'));
  for (const member of left) expect(residentBytes(member.pid)).toBeLessThan(400 * mebibyte);

  // One is told to stop on the full disk; the other one finds room again, and says how much is missing.
  const [first, second] = left as [MemberProcess, MemberProcess];
  await first.stop('SIGTERM');
  expect(first.exits).toEqual(['0']);
  rmSync(ballast);
  await insist(async () => expect(second.logTail(100)).toContain('"error":"ENOSPC","msg":"log lines are missing here'));
  expect(Number(/"lines":(\d+)/.exec(second.logTail(100))?.[1])).toBeGreaterThan(0);
  await second.stop('SIGTERM');
  expect(second.exits).toEqual(['0']);
  expect(second.logTail(1)).toContain('"stopped"');
});

test('a log that cannot be written keeps no member from its end: told to stop, or with a disk that fails', async () => {
  const full = ['sh', '-c', 'exec "$@" 2>/dev/full', 'sh'];
  const told = await Alone.start({ command: full });
  alone.push(told);
  await told.ready();
  expect(await told.stop('SIGTERM')).toMatchObject({ end: '0' });

  const disk = join(home, 'disk');
  const strange = new URL('../../cluster/strange-machine.mjs', import.meta.url).href;
  const failing = await Alone.start({
    command: full,
    env: { STRANGE_DISK: disk, NODE_OPTIONS: `--import=${strange}` },
  });
  alone.push(failing);
  await failing.ready();
  const line = lineTo(failing.endpoint);
  lines.push(line);
  for (const what of ['hang', 'fail']) writeFileSync(`${disk}.${what}`, '');
  await new Caller(line.client).put('lost').catch(() => undefined);
  for (let i = 0; failing.running && i < 100; i++) await pause(50);
  expect(failing.process.exitCode).toBe(1);
});

/** Appends blocks of that size until none fits. */
function fillBy(path: string, size: number): void {
  try {
    for (;;) appendFileSync(path, Buffer.alloc(size, 1));
  } catch {
    // Smaller ones may fit.
  }
}

test('once it serves it says so in the words that launchers of etcd wait for, and every line names its part', async () => {
  const alone = await Alone.start();
  try {
    await alone.ready();
    await vi.waitFor(() => expect(alone.said).toContain('"msg":"ready to serve client requests"'), 10_000);
    const lines = alone.said.trimEnd().split('\n');
    for (const line of lines) {
      const { level, ts, caller, msg } = JSON.parse(line) as Record<string, string>;
      expect(
        [level, ts, caller, msg].every((field) => typeof field === 'string' && field !== ''),
        line,
      ).toBe(true);
    }
  } finally {
    await alone.remove();
  }
});
