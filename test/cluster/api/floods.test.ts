/**
 * V6: a flood of any RPC waits or is refused, whether or not its responses are read. It never exhausts a small heap.
 * @module-tag extended
 */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { streamsMax, streamsPerConnectionMax } from '../../../src/base/limits.ts';
import { Client } from '../../../src/client/client.ts';
import { methods } from '../../../src/proto/generated/methods.ts';
import { wire } from '../../../src/server/api/wire/messages.ts';
import { data, headers, literals, ping, preface, settings, windowUpdate } from '../../transport/http2/client.ts';

const keyCount = 5_000;
/** So many keys are read without waiting for admission. */
const smallKeyCount = 700;
const leaseId = 7;
const initialWindowSetting = 4;
const windowMax = 2 ** 31 - 1;

/** Has the fields of every request, with the values that make it costly. A message ignores the fields of others. */
function costlyRequest(count: number, firstRevision: number) {
  const range = { key: Buffer.from('k/'), rangeEnd: Buffer.from(`k/${String(count).padStart(4, '0')}`) };
  const txn = { success: [{ requestRange: range }, { requestPut: { key: Buffer.from('other') } }] };
  const call = { method: '/etcdserverpb.KV/Range', request: wire.RangeRequest.encode(range) };
  return {
    ...range,
    ...txn,
    txn,
    calls: Array(128).fill(call),
    createRequest: { ...range, startRevision: firstRevision },
    ID: leaseId,
    id: leaseId,
    ids: Array(100).fill(leaseId),
    lease: leaseId,
    TTL: 600,
    ttlMs: 600_000,
    keys: true,
    history: true,
    prevKv: true,
    fileContainingSymbol: 'etcdserverpb.KV',
  };
}

async function startMember() {
  const env = { ...process.env, NODE_OPTIONS: '--max-old-space-size=256' };
  const cluster = await ProcessCluster.start({ members: 1, proxied: false, env });
  onTestFinished(() => cluster.stop());
  const [member] = cluster.members;
  await member.ready(30_000);
  const client = new Client({ endpoints: [member.endpoint], timeout: '120s' });
  onTestFinished(() => client.close());
  const post = (path: string, body: object) =>
    fetch(`http://${member.endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) }).then((r) => r.json());
  const { header } = await post('lease/grant', { ID: leaseId, TTL: 600 });
  for (let first = 0; first < keyCount; first += 100) {
    const keys = Array.from({ length: 100 }, (_, n) => btoa(`k/${String(first + n).padStart(4, '0')}`));
    const value = btoa('x'.repeat(100));
    await post('kv/txn', { success: keys.map((key) => ({ requestPut: { key, value, lease: leaseId } })) });
  }
  await Promise.all(Array.from({ length: 1_000 }, () => post('lease/grant', { TTL: 600 })));
  // Calls of Lock, Campaign and Acquire wait behind this one.
  await client.lock('name');
  const acquired = await fetch(`http://${member.endpoint}/v1/locks/acquire`, {
    method: 'POST',
    body: '{"name":"own","ttl":"10m"}',
  });
  return { member, client, lockId: (await acquired.json()).id, firstRevision: Number(header.revision) };
}

/** Opens as many streams as one connection may have. Resolves when the member has parsed them, or has hung up. */
function flood(port: number, path: string, messages: Buffer, isOpen: boolean, isRead: boolean) {
  const block = literals([
    [':method', 'POST'],
    [':scheme', 'http'],
    [':path', path],
    ['content-type', 'application/grpc'],
  ]);
  const socket = connect(port, '127.0.0.1').on('error', () => {});
  const frames = [preface, settings([initialWindowSetting, isRead ? windowMax : 0]), windowUpdate(0, windowMax >> 1)];
  // The requests must fit the connection's window.
  const count = Math.min(streamsPerConnectionMax, Math.floor(4_000_000 / messages.length));
  for (let id = 1; id < 2 * count; id += 2) frames.push(headers(id, false, block), data(id, messages, !isOpen));
  socket.write(Buffer.concat([...frames, ping('the last')]));
  const parsed = new Promise((resolve) => {
    socket.on('close', resolve).on('data', (chunk) => chunk.includes('the last') && resolve(undefined));
  });
  return { socket, parsed };
}

function frame(message: Uint8Array): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

test.for(Object.entries(methods))('%s', { timeout: 300_000 }, async ([path, { kind, request }]) => {
  const { member, client, lockId, firstRevision } = await startMember();
  const name = path.startsWith('/v3') ? Buffer.from('name') : 'name';
  const id = /Renew|Release/.test(path) ? lockId : leaseId;
  const isOpen = kind === 'bidi_stream';
  for (const isRead of [false, true]) {
    const floods = Array.from({ length: streamsMax / streamsPerConnectionMax }, (_, n) => {
      const fields = {
        ...costlyRequest(n % 2 === 0 ? smallKeyCount : keyCount, firstRevision),
        name,
        id,
        wait: n % 2 === 0 ? '10m' : '',
      };
      const message = frame(wire[request].encode(fields));
      // A stream may have only one batch in progress.
      const repeats = isOpen && request !== 'BatchRequest' ? 3 : 1;
      return flood(member.clientPort, path, Buffer.concat(Array(repeats).fill(message)), isOpen, isRead);
    });
    await Promise.all(floods.map(({ parsed }) => parsed));
    await sleep(/Range|Txn|Batch|Watch/.test(path) ? 10_000 : 1_000);
    for (const { socket } of floods) socket.destroy();
    expect(member.exits, `${isRead ? 'read' : 'unread'}\n${member.logTail(40)}`).toEqual([]);
    await expect.poll(() => client.put('after', 'flood').then(() => member.exits), { timeout: 120_000 }).toEqual([]);
  }
});
