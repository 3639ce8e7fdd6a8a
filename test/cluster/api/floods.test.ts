/**
 * V6: a flood of any RPC waits or is refused, whether or not its responses are read. It never exhausts a small heap.
 * Nor do pipelined HTTP/1.1 requests, during which another client keeps its lock.
 * @module-tag extended
 */
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { type ClusterSettings, ProcessCluster } from '../../../cluster/launcher/cluster.ts';
import { freeLayout } from '../../../cluster/launcher/layout.ts';
import { streamsMax, streamsPerConnectionMax } from '../../../src/base/limits.ts';
import { Client } from '../../../src/client/client.ts';
import { methods } from '../../../src/proto/generated/methods.ts';
import { protobufToJson } from '../../../src/server/api/gateway/json/encode.ts';
import { buildRoutes } from '../../../src/server/api/gateway/routes.ts';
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

async function startMember(settings: ClusterSettings = {}) {
  const env = { ...process.env, NODE_OPTIONS: '--max-old-space-size=256' };
  const cluster = await ProcessCluster.start({ members: 1, proxied: false, env, ...settings });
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
  return { cluster, member, client, lockId: (await acquired.json()).id, firstRevision: Number(header.revision) };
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

const httpPost = (path: string, body: string, headers = '') =>
  `POST ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;
const httpGet = (path: string, headers = '') => `GET ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${headers}\r\n`;
/** The responses to later requests queue behind the response to this one. */
const waitingRequest = httpPost('/v1/locks/acquire', '{"name":"own","wait":"10m"}');

interface HttpFlood {
  /** What each connection sends. A function gets the connection's number. */
  readonly text: string | ((n: number) => string);
  readonly isRead?: boolean;
  readonly connections?: number;
}

/** About a megabyte of `request`: behind a waiting one, and alone with unread and with read responses. */
function pipelined(request: string): HttpFlood[] {
  const text = request.repeat(Math.ceil(1_000_000 / request.length));
  return [{ text: waitingRequest + text }, { text }, { text, isRead: true }];
}

/** Runs each flood for two seconds, while another client renews a lock with the shortest TTL that V13 covers. */
async function floodHttp(
  { member, client }: Awaited<ReturnType<typeof startMember>>,
  floods: readonly HttpFlood[],
  open: () => Socket = () => connect(member.clientPort, '127.0.0.1'),
) {
  const call = async (verb: string, body: object) => {
    const init = { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(5_000) };
    const response = await fetch(`http://${member.endpoint}/v1/locks/${verb}`, init).catch((error) =>
      expect.unreachable(`${verb}: ${error}\n${member.logTail(40)}`),
    );
    const result = await response.json();
    expect(response.status, JSON.stringify(result)).toBe(200);
    return result;
  };
  const { id } = await call('acquire', { name: 'bystander', ttl: '5s' });
  for (const { text, isRead = false, connections = 100 } of floods) {
    const input = typeof text === 'string' ? Buffer.from(text) : text;
    const sockets: Socket[] = [];
    onTestFinished(() => sockets.forEach((socket) => void socket.destroy()));
    while (sockets.length < connections) {
      const socket = open().on('error', () => {});
      socket.write(typeof input === 'function' ? input(sockets.length) : input);
      sockets.push(isRead ? socket.resume() : socket);
      // More at once would overflow the queue of connections to accept.
      if (sockets.length % 200 === 0) await call('renew', { id }).then(() => sleep(200));
    }
    for (let i = 0; i < 8; i++) await sleep(250).then(() => call('renew', { id }));
    for (const socket of sockets) socket.destroy();
  }
  await expect.poll(() => client.put('after', 'flood').then(() => member.exits), { timeout: 120_000 }).toEqual([]);
}

test.for([...buildRoutes({})])('HTTP/1.1 %s', { timeout: 300_000 }, async ([path, route]) => {
  const started = await startMember();
  const fields = {
    ...costlyRequest(smallKeyCount, started.firstRevision),
    name: route.name.startsWith('/v3') ? Buffer.from('name') : 'name',
    id: /Renew|Release/.test(route.name) ? started.lockId : leaseId,
    wait: '10m',
  };
  const body = protobufToJson(route.request, wire[methods[route.name].request].encode(fields));
  await floodHttp(started, pipelined(httpPost(path, body)));
});

const pages = ['/health', '/readyz', '/version', '/metrics', '/state', '/debug/vars', '/console', '/none'];

test.for(pages)('HTTP/1.1 page %s', { timeout: 300_000 }, async (path) => {
  await floodHttp(await startMember(), pipelined(httpGet(path)));
});

test('HTTP/1.1 with TLS', { timeout: 300_000 }, async () => {
  const started = await startMember({ tls: true });
  const options = { port: started.member.clientPort, host: '127.0.0.1', ...started.cluster.certificate?.pem };
  await floodHttp(started, [...pipelined(waitingRequest), ...pipelined(httpGet('/health'))], () => connectTls(options));
});

test('HTTP/1.1 on the metrics port', { timeout: 300_000 }, async () => {
  const [{ clientPort: port }] = await freeLayout(1, '');
  const started = await startMember({ flags: [`--listen-metrics-urls=http://127.0.0.1:${port}`] });
  const floods = ['/metrics', '/health'].flatMap((path) => pipelined(httpGet(path)));
  await floodHttp(started, floods, () => connect(port, '127.0.0.1'));
});

/** A watch with 15 KB of headers. Each connection has its own field names, so that the member cannot share them. */
const watchWithFields = (count: number) => (connection: number) => {
  const names = Array.from({ length: count }, (_, n) => `F${n}-${connection}`);
  const fields = names.map((name) => `${name}: ${'x'.repeat(15_000 / count - name.length)}\r\n`);
  return httpPost('/v3/watch', '{"create_request":{"key":"aw=="}}', fields.join(''));
};
const endlessBody = (path: string, chunks: string) =>
  `POST ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nTransfer-Encoding: chunked\r\n\r\n${chunks}`;

test.for<[string, HttpFlood]>([
  ['many connections', { text: waitingRequest.repeat(1_000), connections: 3_000 }],
  ['many connections with many headers', { text: watchWithFields(990), connections: 4_000 }],
  ['many connections with long headers', { text: watchWithFields(95), connections: 4_000 }],
  ['chunks of one byte', { text: endlessBody('/v3/kv/put', `1\r\n"\r\n${'1\r\nx\r\n'.repeat(200_000)}`) }],
  ['many values in a stream', { text: endlessBody('/v3/lease/keepalive', `fffff\r\n${'{}'.repeat(500_000)}`) }],
])('HTTP/1.1 %s', { timeout: 300_000 }, async ([, flood]) => {
  await floodHttp(await startMember(), [flood]);
});
