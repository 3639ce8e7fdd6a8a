/**
 * What a backup or a read holds that is taken in the first moments of a member, which serves while it still applies its log. Real processes.
 * @module-tag slow
 */
import { rmSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import type { MemberProcess } from '../../cluster/member-process.ts';
import { EtcdFile } from '../../src/etcd-file/reader.ts';
import { EtcdState } from '../../src/etcd-file/state.ts';
import { fileBytes } from '../etcd-file/file-of.ts';
import { Caller, disksOf, insist, lineTo } from './wire.ts';

const puts = 2_000;
const open: ProcessCluster[] = [];
afterEach(async () => {
  for (const cluster of open.splice(0)) await cluster.stop();
});

/** A cluster with so many keys, all of it killed, and one member whose image is lost: it must apply its whole log again. */
async function killed(members: number): Promise<[ProcessCluster, MemberProcess]> {
  const cluster = await ProcessCluster.start({ members, proxied: false });
  open.push(cluster);
  await cluster.ready(60_000);
  const line = lineTo((await cluster.leader()).endpoint);
  const caller = new Caller(line.client);
  await insist(() => caller.put('first'));
  for (let i = 1; i < puts; i += 50) {
    const batch = Array.from({ length: Math.min(50, puts - i) }, (_, j) => caller.put(`k/${i + j}`, 'x'.repeat(500)));
    await Promise.all(batch);
  }
  line.close();
  await Promise.all(cluster.members.map((member) => member.stop('SIGKILL')));
  const [first] = cluster.members as [MemberProcess];
  rmSync(disksOf(first).image, { recursive: true });
  return [cluster, first];
}

/** Asks as soon as the port opens; the revision of the snapshot, or the refusal. */
async function revisionOfBackup(member: MemberProcess): Promise<number | string> {
  for (let tries = 0; tries < 10_000; tries++) {
    const url = `http://${member.endpoint}/v3/maintenance/snapshot`;
    const answer = await fetch(url, { method: 'POST', body: '{}' }).catch(() => undefined);
    if (answer === undefined) {
      await pause(2);
      continue;
    }
    const lines = (await answer.text()).trimEnd().split('\n');
    const answers = lines.map((line) => JSON.parse(line) as { result?: { blob: string } });
    if (answers[0]?.result === undefined) return lines[0] ?? '';
    const file = Buffer.concat(answers.map(({ result }) => Buffer.from(result?.blob ?? '', 'base64')));
    return new EtcdState(new EtcdFile(fileBytes(file))).revision;
  }
  return 'it never listened';
}

test('a backup asked for in the first moment after a start holds all that was acknowledged', async () => {
  const [, member] = await killed(1);
  member.start();
  expect(await revisionOfBackup(member)).toBe(puts + 1);
});

test('K5: a serializable read in the first moment after a start shows all that was acknowledged', async () => {
  const [, member] = await killed(1);
  member.start();
  const body = JSON.stringify({ key: btoa('first'), serializable: true });
  const ask = () => fetch(`http://${member.endpoint}/v3/kv/range`, { method: 'POST', body }).catch(() => undefined);
  let answer = await ask();
  for (let tries = 0; answer === undefined && tries < 10_000; tries++) answer = await pause(2).then(ask);
  expect(await answer?.json()).toMatchObject({ header: { revision: String(puts + 1) } });
});

test('without a quorum a member gives a backup of what it knows to be committed', async () => {
  const [, member] = await killed(3);
  member.start();
  const revision = await revisionOfBackup(member);
  // The last writes may be known as committed only to who led.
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
