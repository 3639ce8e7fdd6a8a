/**
 * R17 with real processes: a member is reverted to a copy taken while it ran, which its peers cannot detect by counting
 * starts.
 * @module-tag slow
 */
import { cpSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DynamicCluster, waitForExit } from '../../../cluster/launcher/dynamic-cluster.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { tempDir } from '../../support/temp.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { runProgram } from '../support/helpers.ts';

const leasectl = ({ endpoint }: MemberProcess, ...args: string[]) => runLeasectl([...args, `--endpoints=${endpoint}`]);
const succeed = (member: MemberProcess, ...args: string[]): Promise<string> =>
  retry(async () => {
    const { code, out, err } = await leasectl(member, ...args);
    expect(code, err).toBe(0);
    return out;
  }, 60_000);
const get = ({ endpoint }: MemberProcess, path: string): Promise<Response> => fetch(`http://${endpoint}${path}`);
const logs = (member: MemberProcess, text: string): Promise<void> =>
  retry(async () => expect(member.logTail(100)).toContain(text), 60_000);

/** Returns the revision and the number of keys in the snapshot. */
async function saveSnapshot(member: MemberProcess, path: string): Promise<readonly number[]> {
  await succeed(member, 'snapshot', 'save', path);
  const { revision, totalKey } = JSON.parse(await succeed(member, 'snapshot', 'status', path, '-w', 'json'));
  expect(revision).toBeGreaterThanOrEqual(5);
  return [revision, totalKey];
}

/**
 * Starts three members, and copies the directory of the last one. `revert` kills that member and puts the copy back.
 */
async function startWithCopy() {
  const cluster = await DynamicCluster.start();
  onTestFinished(() => cluster.stop());
  const leader = await cluster.leader();
  const [lagging, reverted] = cluster.members.filter((each) => each !== leader) as [MemberProcess, MemberProcess];
  await succeed(leader, 'put', 'shared', 'x');
  await succeed(reverted, 'get', 'shared');
  const copy = `${reverted.dataDir}.copy`;
  reverted.signal('SIGSTOP');
  await retry(async () => cpSync(reverted.dataDir, copy, { recursive: true }));
  reverted.signal('SIGCONT');
  const revert = async (): Promise<void> => {
    await reverted.stop('SIGKILL');
    rmSync(reverted.dataDir, { recursive: true });
    renameSync(copy, reverted.dataDir);
  };
  return { cluster, leader, lagging, reverted, revert };
}

test('R17: the only member with lost writes stops serving, keeps them across a restart, and can be replaced', {
  timeout: 240_000,
  tags: ['posix'],
}, async () => {
  const { cluster, leader: survivor, lagging, reverted, revert } = await startWithCopy();
  await lagging.stop('SIGKILL');
  for (const key of ['lost1', 'lost2', 'lost3']) await succeed(survivor, 'put', key, 'A');
  // A snapshot flushes the backend, so that the member remembers after the kill that the writes are committed.
  const home = tempDir('leasehold-diverged-');
  const before = await saveSnapshot(survivor, join(home, 'before.db'));
  await survivor.stop('SIGKILL');
  await revert();
  for (const member of [lagging, reverted]) member.start();
  await succeed(lagging, 'put', 'other', 'B');

  survivor.start();
  await logs(survivor, 'the history of this member has diverged');
  const expectSuspended = async (): Promise<void> => {
    await retry(async () =>
      expect(await (await get(survivor, '/metrics')).text()).toContain('leasehold_history_diverged 1'),
    );
    const paths = ['/health', '/readyz?exclude=data_corruption', '/livez', '/health?serializable=true'];
    expect(await Promise.all(paths.map(async (path) => (await get(survivor, path)).ok))).toEqual([
      false,
      false,
      true,
      true,
    ]);
    expect((await leasectl(survivor, 'get', 'lost1', '--consistency=s')).err).toContain('corrupt cluster');
  };
  await expectSuspended();
  const { out } = await leasectl(lagging, 'doctor');
  expect(out).toContain(`the history of ${survivor.name} has diverged`);
  expect(out).toMatch(/fix: save its data .* replace the member/);
  expect(out).not.toContain('alarm disarm');
  await succeed(lagging, 'put', 'other', 'C');

  // Without a leader, only the data directory can tell the member that it has diverged.
  for (const member of [survivor, lagging, reverted]) await member.stop('SIGKILL');
  survivor.start();
  await expectSuspended();
  expect(await saveSnapshot(survivor, join(home, 'after.db'))).toEqual(before);

  for (const member of [lagging, reverted]) member.start();
  await succeed(lagging, 'put', 'other', 'D');
  await cluster.shrink(lagging, survivor);
  await waitForExit(survivor);
  const restored = await runProgram(['restore', survivor.dataDir, `--data-dir=${join(home, 'restored')}`]);
  expect(restored.code, restored.lines.join('\n')).toBe(0);
});

test('R17: a member that is reverted under a running leader logs that, and is repaired', {
  timeout: 240_000,
  tags: ['posix'],
}, async () => {
  const { leader, reverted, revert } = await startWithCopy();
  await succeed(leader, 'put', 'later', 'A');
  await succeed(reverted, 'get', 'later');
  await revert();
  reverted.start();
  await logs(reverted, 'this member has lost entries that it acknowledged');
  expect(await succeed(reverted, 'get', 'later', '--print-value-only')).toBe('A\n');
});
