/**
 * Three real members whose state is much larger than their heap reach the quota, restart, and recover through
 * compaction.
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { type MemberProcess, metric } from '../../../cluster/launcher/member-process.ts';
import { retry } from '../../../cluster/launcher/poll.ts';
import { toNumber } from '../../../src/server/api/wire/int64.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { bytes } from '../../server/api/wire-client.ts';
import { runLeasectl } from '../../tools/cli/run-leasectl.ts';
import { type GrpcConnection, openConnection, settledDigests, TestClient } from '../support/helpers.ts';

const quotaBytes = 120 * 2 ** 20;
const heap = { NODE_OPTIONS: '--max-old-space-size=64' };
const value = Buffer.alloc(30_000, 'v');
let cluster: ProcessCluster | undefined;
const connections: GrpcConnection[] = [];
afterEach(async () => {
  for (const connection of connections.splice(0)) connection.close();
  await cluster?.stop();
  cluster = undefined;
});

function connectTo(member: MemberProcess): TestClient {
  const connection = openConnection(member.endpoint);
  connections.push(connection);
  return new TestClient(connection.client);
}

/** Puts to the same thirty keys, thirty at a time. */
async function fill(client: TestClient): Promise<void> {
  const success = Array.from({ length: 30 }, (_, i) => ({ requestPut: { key: bytes(`k/${i}`), value } }));
  await client.client.call('/etcdserverpb.KV/Txn', wire.TxnRequest, wire.TxnResponse, { success });
}

async function readRevision(client: TestClient): Promise<number> {
  const request = { key: bytes('k/0') };
  const { header } = await client.client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, request);
  return toNumber(header?.revision ?? 0);
}

test('a state larger than the heap reaches the quota, survives a restart, and can be compacted', {
  timeout: 240_000,
}, async () => {
  cluster = await ProcessCluster.start({
    proxied: false,
    faultEnv: heap,
    flags: [`--quota-backend-bytes=${quotaBytes}`, '--auto-compaction-retention=0'],
  });
  await cluster.ready(90_000);
  const [member] = cluster.members as [MemberProcess];
  await expect.poll(() => metric(member, 'etcd_server_quota_backend_bytes')).toBe(quotaBytes);

  const client = connectTo(member);
  let rejection: unknown;
  for (let i = 0; i < 200 && rejection === undefined; i++) {
    rejection = await fill(client).then(
      () => undefined,
      (error: unknown) => error,
    );
  }
  expect(rejection).toMatchObject({ code: 8, text: 'etcdserver: mvcc: database space exceeded' });
  await pause(2_500);
  for (const one of cluster.members) {
    const log = readFileSync(one.logFile, 'utf8');
    expect(log.match(/rejecting puts and grants: .*leasectl compaction/g)).toHaveLength(1);
  }

  await Promise.all(cluster.members.map((one) => one.stop('SIGKILL')));
  for (const one of cluster.members) one.start(heap);
  await cluster.ready(90_000);

  const restarted = connectTo(member);
  await retry(() => restarted.delete('k/0'));
  await expect(fill(restarted)).rejects.toMatchObject({ code: 8 });
  await pause(2_500);
  const revision = String(await readRevision(restarted));
  const all = ['--endpoints', cluster.endpoints.join(',')];
  // Both commands rewrite the backend, which can be slow.
  const longTimeout = '--command-timeout=1m';
  const done = { code: 0, err: '' };
  expect(
    await runLeasectl(['--endpoints', member.endpoint, longTimeout, 'compaction', '--physical', revision]),
  ).toMatchObject(done);
  expect(await runLeasectl([...all, longTimeout, 'defrag'])).toMatchObject(done);
  expect(await runLeasectl([...all, 'alarm', 'disarm'])).toMatchObject({ code: 0 });
  for (const one of cluster.members) await connectTo(one).put('again');
  const lastSpaceMessage = (one: MemberProcess): string | undefined =>
    one
      .logTail(100)
      .match(/rejecting puts and grants|accepting puts and grants again/g)
      ?.at(-1);
  for (const one of cluster.members) {
    await retry(async () => expect(lastSpaceMessage(one)).toBe('accepting puts and grants again'));
  }
  expect((await settledDigests(cluster)).size).toBe(1);
});
