/**
 * Three members with much more state than heap: they refuse growth at the quota, and say why; all start again, and compacting brings them
 * back. Real processes.
 * @module-tag slow
 */
import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/cluster.ts';
import { type MemberProcess, metric } from '../../cluster/member-process.ts';
import { numberOf } from '../../src/wire/int64.ts';
import { wire } from '../../src/wire/messages.ts';
import { tool } from '../cli/run-tool.ts';
import { bytes } from '../services/wire-client.ts';
import { Caller, insist, type Line, lineTo, settledDigests } from './wire.ts';

const quotaBytes = 120 * 2 ** 20;
const heap = { NODE_OPTIONS: '--max-old-space-size=64' };
const value = Buffer.alloc(30_000, 'v');
let cluster: ProcessCluster | undefined;
const lines: Line[] = [];
afterEach(async () => {
  for (const line of lines.splice(0)) line.close();
  await cluster?.stop();
  cluster = undefined;
});

function callerOf(member: MemberProcess): Caller {
  const line = lineTo(member.endpoint);
  lines.push(line);
  return new Caller(line.client);
}

/** Puts to the same thirty keys, thirty at a time. */
async function fill(caller: Caller): Promise<void> {
  const success = Array.from({ length: 30 }, (_, i) => ({ requestPut: { key: bytes(`k/${i}`), value } }));
  await caller.client.call('/etcdserverpb.KV/Txn', wire.TxnRequest, wire.TxnResponse, { success });
}

async function revisionOf(caller: Caller): Promise<number> {
  const request = { key: bytes('k/0') };
  const { header } = await caller.client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, request);
  return numberOf(header?.revision ?? 0);
}

test('a small heap holds a large state: refused at the quota, restarted, compacted, served', {
  timeout: 240_000,
}, async () => {
  cluster = await ProcessCluster.start({
    proxied: false,
    strange: heap,
    flags: [`--quota-backend-bytes=${quotaBytes}`],
  });
  await cluster.ready(90_000);
  const [member] = cluster.members as [MemberProcess];
  expect(await metric(member, 'etcd_server_quota_backend_bytes')).toBe(quotaBytes);

  const caller = callerOf(member);
  let refusal: unknown;
  for (let i = 0; i < 200 && refusal === undefined; i++)
    refusal = await fill(caller).then(
      () => undefined,
      (error: unknown) => error,
    );
  expect(refusal).toMatchObject({ code: 8, text: 'etcdserver: mvcc: database space exceeded' });
  await pause(2_500);
  for (const one of cluster.members) {
    const log = readFileSync(one.logFile, 'utf8');
    expect(log.match(/growth is refused: .*leasectl alarm disarm/g)).toHaveLength(1);
  }

  await Promise.all(cluster.members.map((one) => one.stop('SIGKILL')));
  for (const one of cluster.members) one.start(heap);
  await cluster.ready(90_000);

  const again = callerOf(member);
  await insist(() => again.delete('k/0'));
  const revision = String(await revisionOf(again));
  const all = ['--endpoints', cluster.endpoints.join(',')];
  // Both rewrite the image, which takes as long as the disk does.
  const patient = '--command-timeout=1m';
  const done = { code: 0, err: '' };
  expect(await tool(['--endpoints', member.endpoint, patient, 'compaction', '--physical', revision])).toMatchObject(
    done,
  );
  expect(await tool([...all, patient, 'defrag'])).toMatchObject(done);
  expect(await tool([...all, 'alarm', 'disarm'])).toMatchObject({ code: 0 });
  for (const one of cluster.members) await callerOf(one).put('again');
  const lastNews = (one: MemberProcess): string | undefined =>
    one
      .logTail(100)
      .match(/growth is (refused|taken again)/g)
      ?.at(-1);
  for (const one of cluster.members) await insist(async () => expect(lastNews(one)).toBe('growth is taken again'));
  expect((await settledDigests(cluster)).size).toBe(1);
});
