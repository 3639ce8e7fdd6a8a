/**
 * Backups and reads right after a restart, while a real member is still replaying its WAL.
 * @module-tag slow
 */
import { rmSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { etcdRevisions } from '../../../cluster/launcher/layout.ts';
import type { MemberProcess } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { EtcdFile } from '../../../src/storage/format/bbolt/reader.ts';
import { EtcdState } from '../../../src/storage/format/bbolt/state.ts';
import { fileBytes } from '../../storage/format/bbolt/build-file.ts';
import { openConnection, storagePaths, TestClient } from '../support/helpers.ts';

const puts = 2_000;
const open: ProcessCluster[] = [];
afterEach(async () => {
  for (const cluster of open.splice(0)) await cluster.stop();
});

/** Fills a cluster, kills it, and deletes one member's backend so that it must replay its whole WAL. */
async function fillAndKill(members: number): Promise<[ProcessCluster, MemberProcess]> {
  const cluster = await ProcessCluster.start({ members, proxied: false, flags: [etcdRevisions] });
  open.push(cluster);
  await cluster.ready(60_000);
  const connection = openConnection((await cluster.leader()).endpoint);
  const client = new TestClient(connection.client);
  await retry(() => client.put('first'));
  for (let i = 1; i < puts; i += 50) {
    const batch = Array.from({ length: Math.min(50, puts - i) }, (_, j) => client.put(`k/${i + j}`, 'x'.repeat(500)));
    await Promise.all(batch);
  }
  connection.close();
  await Promise.all(cluster.members.map((member) => member.stop('SIGKILL')));
  const [first] = cluster.members as [MemberProcess];
  rmSync(storagePaths(first).backend, { recursive: true });
  return [cluster, first];
}

/** Requests a snapshot as soon as the port opens. Returns its revision or the error. */
async function revisionOfBackup(member: MemberProcess): Promise<number | string> {
  for (let tries = 0; tries < 10_000; tries++) {
    const url = `http://${member.endpoint}/v3/maintenance/snapshot`;
    const response = await fetch(url, { method: 'POST', body: '{}' }).catch(() => undefined);
    if (response === undefined) {
      await pause(2);
      continue;
    }
    const lines = (await response.text()).trimEnd().split('\n');
    const responses = lines.map((line) => JSON.parse(line) as { result?: { blob: string } });
    if (responses[0]?.result === undefined) return lines[0] ?? '';
    const file = Buffer.concat(responses.map(({ result }) => Buffer.from(result?.blob ?? '', 'base64')));
    return new EtcdState(new EtcdFile(fileBytes(file))).revision;
  }
  return 'it never listened';
}

test('a backup right after a restart contains all acknowledged writes', async () => {
  const [, member] = await fillAndKill(1);
  member.start();
  expect(await revisionOfBackup(member)).toBe(puts + 1);
});

test('K5: a serializable read right after a restart sees all acknowledged writes', async () => {
  const [, member] = await fillAndKill(1);
  member.start();
  const body = JSON.stringify({ key: btoa('first'), serializable: true });
  const read = () => fetch(`http://${member.endpoint}/v3/kv/range`, { method: 'POST', body }).catch(() => undefined);
  let response = await read();
  for (let tries = 0; response === undefined && tries < 10_000; tries++) response = await pause(2).then(read);
  expect(await response?.json()).toMatchObject({ header: { revision: String(puts + 1) } });
});

test('without a quorum, a backup contains what the member knows to be committed', async () => {
  const [, member] = await fillAndKill(3);
  member.start();
  const revision = await revisionOfBackup(member);
  // Only the old leader may know that the last writes were committed.
  expect(revision).toBeGreaterThan(puts - 200);
  expect(revision).toBeLessThanOrEqual(puts + 1);
});

test('the only voter leads without waiting for a heartbeat', async () => {
  const flags = ['--heartbeat-interval=10000', '--election-timeout=50000'];
  const fromMs = performance.now();
  const cluster = await ProcessCluster.start({ members: 1, proxied: false, flags });
  open.push(cluster);
  await cluster.ready(60_000);
  expect(performance.now() - fromMs).toBeLessThan(10_000);
});
