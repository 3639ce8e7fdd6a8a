/**
 * S6: a copy of a member's data directory starts at another address, before, beside or after the original.
 * @module-tag slow
 * @module-tag linux
 */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { DynamicCluster, retryChange, waitForExit } from '../../../cluster/launcher/dynamic-cluster.ts';
import { freeLayout } from '../../../cluster/launcher/layout.ts';
import { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { postJson } from '../../../scripts/compat/gateway.ts';

vi.setConfig({ testTimeout: 120_000 });

async function start() {
  const cluster = await DynamicCluster.start();
  onTestFinished(() => cluster.stop());
  const [original, peer] = cluster.members as [MemberProcess, MemberProcess];
  return { cluster, original, peer };
}

/** Copies the member's directory and flags. The clone listens at other ports unless `isAtSameAddress`. */
async function cloneOf(cluster: DynamicCluster, original: MemberProcess, { isAtSameAddress = false } = {}) {
  const [spec] = await freeLayout(1, join(cluster.initial.directory, `clone-${original.name}`));
  if (spec === undefined) throw new Error('no layout');
  original.signal('SIGSTOP');
  cpSync(original.dataDir, spec.dataDir, { recursive: true });
  original.signal('SIGCONT');
  const clone = new MemberProcess(spec, [
    ...original.flags,
    `--data-dir=${spec.dataDir}`,
    `--listen-client-urls=http://127.0.0.1:${spec.clientPort}`,
    ...(isAtSameAddress ? [] : [`--listen-peer-urls=http://127.0.0.1:${spec.peerPort}`]),
  ]);
  onTestFinished(() => clone.stop('SIGKILL'));
  return clone;
}

const key = Buffer.from('written after the copy').toString('base64');
const put = (via: MemberProcess) => retryChange(() => postJson([via.endpoint], 'kv/put', { key }));

async function expectWrite(members: readonly MemberProcess[]): Promise<void> {
  for (const member of members) {
    await member.ready(30_000);
    expect(await retryChange(() => postJson([member.endpoint], 'kv/range', { key }))).toMatchObject({ count: '1' });
  }
}

const waitForLog = (member: MemberProcess, text: string) =>
  member.until(() => member.logTail(1_000).includes(text), `the log says "${text}"`, 30_000);
const cloneWarning = 'if it is a clone, stop it';

test('a clone of a running member stops for good, and the original can restart', async () => {
  const { cluster, original } = await start();
  const clone = await cloneOf(cluster, original);
  await put(original);
  clone.start();
  await waitForExit(clone);
  expect(clone.logTail()).toContain('delete the copy');
  await original.stop('SIGTERM');
  clone.start();
  await clone.exited;
  original.start();
  await expectWrite([original]);
  expect([clone.exits, original.exits]).toEqual([['1', '1'], ['0']]);
});

test.each(['before', 'just after'])(
  'a member that stops %s its clone starts returns, and the clone exits',
  async (when) => {
    const { cluster, original, peer } = await start();
    const clone = await cloneOf(cluster, original);
    await put(original);
    if (when === 'before') await original.stop('SIGKILL');
    clone.start();
    if (when === 'just after') await waitForLog(peer, 'two processes run on copies of one data directory');
    await original.stop('SIGKILL');
    await waitForLog(peer, cloneWarning);
    original.start();
    await expectWrite([original]);
    await waitForExit(clone);
    expect([clone.exits, original.exits]).toEqual([['1'], ['SIGKILL']]);
  },
);

test('a member that is paused while its clone starts carries on, and the clone exits', async () => {
  const { cluster, original, peer } = await start();
  const clone = await cloneOf(cluster, original);
  await put(original);
  original.signal('SIGSTOP');
  clone.start();
  await waitForLog(peer, cloneWarning);
  original.signal('SIGCONT');
  await expectWrite([original]);
  await waitForExit(clone);
  expect([clone.exits, original.exits]).toEqual([['1'], []]);
});

test('all members return one after another, although their clones started first', async () => {
  const { cluster, original } = await start();
  await put(original);
  await Promise.all(cluster.members.map((member) => member.stop('SIGTERM')));
  const clones: MemberProcess[] = [];
  for (const member of cluster.members) clones.push(await cloneOf(cluster, member));
  for (const member of [...clones, original]) member.start();
  await waitForLog(original, cloneWarning);
  for (const member of cluster.members) if (!member.running) member.start();
  await expectWrite(cluster.members);
  expect(cluster.members.map(({ exits }) => exits)).toEqual([['0'], ['0'], ['0']]);
});

test('after a clone has served at its address, the original is rejected with a remedy that loses no data', async () => {
  const { cluster, original, peer } = await start();
  const clone = await cloneOf(cluster, original, { isAtSameAddress: true });
  await put(original);
  await expectWrite(cluster.members);
  await original.stop('SIGTERM');
  clone.start();
  await clone.ready(30_000);
  await clone.stop('SIGTERM');
  // A peer rejects the first start, and the file DISOWNED prevents the second.
  for (const source of ['a peer rejected this member', 'DISOWNED']) {
    original.start();
    await waitForExit(original);
    const message = original
      .logTail(5)
      .split('\n')
      .findLast((line) => line.includes(source));
    expect(message).toMatch(/or a clone has run in its place.*remove this member, and add a new one; never switch to/);
    expect(message).not.toMatch(/restore|put back/);
  }
  await cluster.shrink(peer, original);
  await expectWrite([await cluster.grow(peer, original)]);
});
