/** Tests HTTP/1.1 clients that read slowly or half-close their connection. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { Fixture, type FixtureOptions, until } from '../wire-client.ts';
import { base64 } from './http-client.ts';

let fixture: Fixture;
const open: Socket[] = [];
afterEach(async () => {
  for (const socket of open.splice(0)) socket.destroy();
  await fixture.stop();
});

async function startAndConnect(options: FixtureOptions): Promise<Socket> {
  fixture = await Fixture.start(options);
  const socket = connect({ port: fixture.port, host: '127.0.0.1', allowHalfOpen: true });
  open.push(socket);
  socket.on('error', () => {});
  return socket;
}

function post(path: string, body: object): string {
  const json = JSON.stringify(body);
  return `POST ${path} HTTP/1.1\r\nHost: m\r\nContent-Length: ${json.length}\r\n\r\n${json}`;
}

const requestMs = 1_000;
/** Larger than the kernel's socket buffers. */
const valueBytes = 20 * 1024 * 1024;

test('a slow reader stays connected, and a stalled one is disconnected', {
  tags: ['slow'],
  timeout: 120_000,
}, async () => {
  const socket = await startAndConnect({ http: { requestMs } });
  fixture.member.put('big', 'x'.repeat(valueBytes));
  const startMs = performance.now();
  socket.write(post('/v3/kv/range', { key: base64('big') }));
  const expectedBytes = (valueBytes * 4) / 3;
  let readBytes = 0;
  for await (const piece of socket.iterator({ destroyOnReturn: false })) {
    const before = readBytes;
    readBytes += (piece as Buffer).length;
    if (readBytes >= expectedBytes) break;
    if (Math.floor(readBytes / 2 ** 20) > Math.floor(before / 2 ** 20)) await pause(100);
  }
  expect(readBytes).toBeGreaterThan(expectedBytes);
  expect(performance.now() - startMs).toBeGreaterThan(2 * requestMs);
  socket.write(post('/v3/kv/range', { key: base64('big') }));
  await until(() => fixture.listener.count === 0, 'the stalled client is disconnected');
});

test('a half-closed client gets its responses before the connection closes', async () => {
  const socket = await startAndConnect({ http: { halfClosedMs: 500 } });
  let received = '';
  socket.on('data', (chunk: Buffer) => {
    received += chunk.toString();
  });
  socket.end(`GET /health HTTP/1.1\r\nHost: m\r\n\r\n${post('/v3/kv/put', { key: base64('a'), value: base64('1') })}`);
  await once(socket, 'end');
  await until(() => fixture.listener.count === 0, 'the connection is closed');
  expect(received.match(/HTTP\/1.1 \d+/g)).toEqual(['HTTP/1.1 200', 'HTTP/1.1 200']);
  expect(received).toContain('"revision":"2"');
});

test('a watch is cancelled after its client half-closes', async () => {
  const socket = await startAndConnect({ http: { halfClosedMs: 100 } });
  socket.write(post('/v3/watch', { create_request: { key: base64('a') } }));
  await until(() => fixture.member.hub.count === 1, 'it watches');
  socket.end();
  await until(() => fixture.member.hub.count === 0, 'the watcher is removed');
});

test('a lock waiter leaves the queue when its client half-closes', async () => {
  const socket = await startAndConnect({});
  const rest = { name: base64('job') };
  const lease = (id: bigint): void => void fixture.member.apply({ type: 'grant', id, ttlMs: 60_000 });
  lease(1n);
  lease(2n);
  const holder = connect(fixture.port, '127.0.0.1');
  holder.write(post('/v3/lock/lock', { ...rest, lease: '1' }));
  await once(holder, 'data');
  socket.write(post('/v3/lock/lock', { ...rest, lease: '2' }));
  const keys = (): number => fixture.member.state.keyCount;
  await until(() => keys() === 2, 'it waits');
  socket.end();
  await until(() => keys() === 1, 'its key is deleted', 2_000);
  holder.destroy();
});
