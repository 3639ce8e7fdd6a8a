/**
 * Real members whose log output is on a full disk keep serving, fail over, shut down, and later report the dropped
 * lines.
 * @module-tag slow
 */
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { tempDir } from '../../support/temp.ts';
import { type GrpcConnection, openConnection, residentBytes, TestClient } from '../support/helpers.ts';
import { startStandalone } from '../support/standalone-member.ts';

const mebibyte = 1024 * 1024;
let home = '';
let mounted: string | undefined;
const open: ProcessCluster[] = [];
const connections: GrpcConnection[] = [];
beforeEach(() => {
  home = tempDir('leasehold-log-');
});
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  for (const cluster of open.splice(0)) await cluster.stop();
  if (mounted !== undefined) execFileSync('umount', [mounted]);
  mounted = undefined;
});

function connectTo(member: MemberProcess): TestClient {
  const connection = openConnection(member.endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

test('members that log to a full disk fail over and shut down cleanly', {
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
  const survivors = cluster.members.filter((member) => member !== leader);
  const client = connectTo(survivors[0] as MemberProcess);
  await retry(() => client.put('before'));
  const ballast = join(disk, 'ballast');
  // Also fill the last page of each log file.
  for (const path of [ballast, ...survivors.map(({ logFile }) => logFile)]) {
    for (let size = mebibyte; size >= 1; size /= 4) fillBy(path, size);
  }

  // The election makes both survivors log.
  await leader.stop('SIGKILL');
  await retry(() => client.put('after'));
  await pause(1_500);
  await retry(() => client.put('later'));
  for (const member of survivors) expect(residentBytes(member.pid)).toBeLessThan(400 * mebibyte);

  // One stops while the disk is full. The other reports the dropped lines once there is space.
  const [first, second] = survivors as [MemberProcess, MemberProcess];
  await first.stop('SIGTERM');
  expect(first.exits).toEqual(['0']);
  rmSync(ballast);
  await retry(async () => expect(second.logTail(100)).toContain('"error":"ENOSPC","msg":"dropped log lines'));
  expect(Number(/"lines":(\d+)/.exec(second.logTail(100))?.[1])).toBeGreaterThan(0);
  await second.stop('SIGTERM');
  expect(second.exits).toEqual(['0']);
  expect(second.logTail(1)).toContain('"stopped"');
});

test('an unwritable log does not prevent an exit after SIGTERM or a disk failure', async () => {
  const full = ['sh', '-c', 'exec "$@" 2>/dev/full', 'sh'];
  const terminated = await startStandalone({ command: full });
  await terminated.stop('SIGTERM');
  expect(terminated.exits).toEqual(['0']);

  const disk = join(home, 'disk');
  const faultHook = new URL('../../../cluster/launcher/fault-injection.mjs', import.meta.url).href;
  const failing = await startStandalone({
    command: full,
    env: { FAULT_WAL_HANG: disk, NODE_OPTIONS: `--import=${faultHook}` },
  });
  const connection = openConnection(failing.endpoint);
  connections.push(connection);
  for (const what of ['hang', 'fail']) writeFileSync(`${disk}.${what}`, '');
  await new TestClient(connection.client).put('lost').catch(() => undefined);
  for (let i = 0; failing.running && i < 100; i++) await pause(50);
  expect(failing.exits).toEqual(['1']);
});

/** Appends blocks of that size until none fits. */
function fillBy(path: string, size: number): void {
  try {
    for (;;) appendFileSync(path, Buffer.alloc(size, 1));
  } catch {
    // Smaller ones may fit.
  }
}

test('a member logs etcd’s readiness message, and every line has the standard fields', async () => {
  const standalone = await startStandalone();
  await vi.waitFor(
    () => expect(standalone.logTail(Infinity)).toContain('"msg":"ready to serve client requests"'),
    10_000,
  );
  const lines = standalone.logTail(Infinity).split('\n');
  for (const line of lines) {
    const { level, ts, caller, msg } = JSON.parse(line) as Record<string, string>;
    expect(
      [level, ts, caller, msg].every((field) => typeof field === 'string' && field !== ''),
      line,
    ).toBe(true);
  }
});
