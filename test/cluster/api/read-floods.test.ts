/**
 * V6: floods of reads within the stated limits do not exhaust a small heap.
 * @module-tag slow
 */
import { connect } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { Client } from '../../../src/client/client.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';

const method = '/etcdserverpb.KV/Range';

async function startWithKeys(count: number) {
  const env = { ...process.env, NODE_OPTIONS: '--max-old-space-size=256' };
  const cluster = await ProcessCluster.start({ members: 1, proxied: false, env });
  onTestFinished(() => cluster.stop());
  const [member] = cluster.members;
  const client = new Client({ endpoints: [member.endpoint], timeout: '60s' });
  onTestFinished(() => client.close());
  await Promise.all(Array.from({ length: count }, (_, i) => client.put(`k/${i}`, 'x'.repeat(100))));
  const session = connect(`http://${member.endpoint}`, { maxSessionMemory: 1_000 }).on('error', () => {});
  onTestFinished(() => session.destroy());
  const send = (path: string, message: Uint8Array) => {
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(message.length, 1);
    const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
    return stream.on('error', () => {}).end(Buffer.concat([prefix, message]));
  };
  const expectAlive = async () => {
    await sleep(20_000);
    expect(member.exits).toEqual([]);
    session.destroy();
    expect(await client.count({ prefix: 'k/' })).toBe(count);
  };
  return { send, expectAlive };
}

const request = wire.RangeRequest.encode({ key: Buffer.from('k/'), rangeEnd: Buffer.from('k0') });

test('batches whose results are not read', { timeout: 120_000 }, async () => {
  const { send, expectAlive } = await startWithKeys(700);
  const batch = wire.BatchRequest.encode({ calls: Array(128).fill({ method, request }) });
  for (let i = 0; i < 128; i++) send('/leasehold.v1.Batch/Call', batch).pause();
  await expectAlive();
});

test('10,000 concurrent reads of a large prefix', { timeout: 120_000 }, async () => {
  const { send, expectAlive } = await startWithKeys(5_000);
  for (let i = 0; i < 10_000; i++) send(method, request).resume();
  await expectAlive();
});
