/** Tests pipelined HTTP/1.1 requests: the send budget, timeouts and shutdown. */

import { connect, type Socket } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import { Fixture, type FixtureOptions, until } from '../wire-client.ts';
import { base64, httpRequest } from './http-client.ts';

let fixture: Fixture;
const start = async (options: FixtureOptions = {}): Promise<void> => {
  fixture = await Fixture.start(options);
};
const open: Socket[] = [];
afterEach(async () => {
  for (const socket of open.splice(0)) socket.destroy();
  await fixture.stop();
});

/** A connection that starts paused. */
class Client {
  readonly socket: Socket;
  received = '';
  closed = false;

  constructor(port: number) {
    this.socket = connect(port, '127.0.0.1').pause();
    open.push(this.socket);
    this.socket.on('data', (chunk: Buffer) => {
      // Drops the large values, which would slow down every search.
      this.received += chunk.toString('latin1').replace(/(?:eHh4)+/g, '');
    });
    this.socket.on('error', () => {});
    this.socket.on('close', () => {
      this.closed = true;
    });
  }

  post(path: string, body: object): void {
    const json = JSON.stringify(body);
    this.socket.write(`POST ${path} HTTP/1.1\r\nHost: m\r\nContent-Length: ${json.length}\r\n\r\n${json}`);
  }

  count(text: string): number {
    return this.received.split(text).length - 1;
  }
}

const calls = 60;
const valueBytes = 512 * 1024;
const requestLargeValues = (client: Client): void => {
  fixture.member.put('big', 'x'.repeat(valueBytes));
  for (let i = 0; i < calls; i++) client.post('/v3/kv/range', { key: base64('big') });
};

test('unread responses are delayed and arrive once the client reads', async () => {
  await start({ accept: { unreadBytesPerConnectionMax: 2 * valueBytes } });
  const client = new Client(fixture.port);
  requestLargeValues(client);
  await until(() => fixture.member.barriers > 10, 'they are read');
  client.socket.resume();
  await until(() => client.count('HTTP/1.1 ') === calls, 'every one is answered');
  expect(client.count('HTTP/1.1 200 ')).toBe(calls);
  client.post('/v3/kv/range', { key: base64('none') });
  await until(() => client.count('HTTP/1.1 ') === calls + 1, 'it is served again');
  expect(client.received.slice(client.received.lastIndexOf('HTTP/1.1 '))).toMatch(/^HTTP.1.1 200 /);
});

test('exceeding the total send budget closes the connection', async () => {
  await start({ accept: { unreadBytesMax: 10 * valueBytes } });
  const client = new Client(fixture.port);
  requestLargeValues(client);
  await until(() => fixture.member.barriers > 0, 'the first read starts');
  await until(() => fixture.listener.count === 0, 'the connection is closed');
});

test('a client that requests pages without reading them is disconnected', { tags: ['slow'] }, async () => {
  await start({ accept: { unreadBytesPerConnectionMax: 1024 * 1024 } });
  const client = new Client(fixture.port);
  for (let i = 0; i < 150; i++) client.socket.write('GET /metrics HTTP/1.1\r\nHost: m\r\n\r\n');
  const other = new Client(fixture.port);
  other.socket.resume().write('GET /version HTTP/1.1\r\nHost: m\r\n\r\n');
  await until(() => other.count('HTTP/1.1 200 ') === 1, 'the other is served');
  other.socket.destroy();
  await until(() => fixture.listener.count === 0, 'the connection is closed');
});

test('other pipelined requests do not make a pending RPC time out', async () => {
  await start({ accept: { firstRequestMs: 400 }, http: { requestMs: 200, idleMs: 200 } });
  const { member } = fixture;
  member.apply({ type: 'grant', id: 7n, ttlMs: 60_000 });
  member.held.set(7n, []);
  const client = new Client(fixture.port);
  client.socket.resume();
  client.post('/v3/kv/range', { key: base64('before') });
  client.post('/v3/lease/keepalive', { ID: 7 });
  client.socket.write('GET /version HTTP/1.1\r\nHost: m\r\n\r\n');
  await until(() => member.held.get(7n)?.length === 1 && client.count('HTTP/1.1 200 ') === 1, 'the first is answered');
  // Connections are swept every tenth of a second.
  await new Promise((resolve) => setTimeout(resolve, 600));
  expect(client.closed).toBe(false);
  member.held.get(7n)?.[0]?.();
  await until(() => client.received.includes('"leasehold"'), 'all are answered');
  await until(() => client.closed, 'it idles and is closed');
});

const watch = { create_request: { key: base64('k') } };

test('pipelined RPCs end with their connection', async () => {
  await start();
  const client = new Client(fixture.port);
  for (let i = 0; i < 3; i++) client.post('/v3/watch', watch);
  await until(() => fixture.member.hub.count === 3, 'all watch');
  client.socket.resetAndDestroy();
  await until(() => fixture.member.hub.count === 0, 'no watcher is left');
});

test('a pipelined partial body releases its budget when the connection closes', async () => {
  await start({ accept: { uploads: { unreservedBytesMax: 15_000 } }, http: { requestMs: 600_000 } });
  const { member } = fixture;
  const put = JSON.stringify({ key: base64('large'), value: 'A'.repeat(10_000) });
  /** Sends a watch and most of the put in one write. Two such bodies do not fit. */
  const sendPartialPut = async (): Promise<Socket> => {
    const client = new Client(fixture.port);
    client.socket.cork();
    client.post('/v3/watch', watch);
    client.socket.write(
      `POST /v3/kv/put HTTP/1.1\r\nHost: m\r\nContent-Length: ${put.length}\r\n\r\n${put.slice(0, -1)}`,
    );
    client.socket.uncork();
    await until(() => member.hub.count === 1, 'it watches');
    return client.socket;
  };
  (await sendPartialPut()).resetAndDestroy();
  await until(() => member.hub.count === 0, 'no watcher is left');
  (await sendPartialPut()).write(put.slice(-1));
  await until(() => member.state.keyCount === 1, 'the second put is applied');
  expect((await fixture.metrics.page(new Scheduler())).text).toContain(
    'client_limit_refused_total{limit="json_bytes"} 0',
  );
});

test('a response queued behind a watch does not extend the half-close timeout', async () => {
  await start({ http: { halfClosedMs: 200, requestMs: 600_000 } });
  const client = new Client(fixture.port);
  client.post('/v3/watch', watch);
  client.post('/v3/kv/range', { key: base64('k') });
  await until(() => fixture.member.hub.count === 1, 'it watches');
  client.socket.end();
  await until(() => fixture.member.hub.count === 0, 'no watcher is left');
});

test.each(['resetAndDestroy', 'end'] as const)(
  'a lock behind another call leaves no key after %s',
  async (disconnect) => {
    await start({ http: { halfClosedMs: 600_000 } });
    const { member } = fixture;
    for (const id of [1n, 2n]) member.apply({ type: 'grant', id, ttlMs: 60_000 });
    await httpRequest(fixture.port, '/v3/lock/lock', JSON.stringify({ name: base64('m'), lease: 1 }));
    const client = new Client(fixture.port);
    client.post('/v3/watch', watch);
    client.post('/v3/lock/lock', { name: base64('m'), lease: 2 });
    await until(() => member.state.keyCount === 2 && member.hub.count > 1, 'it waits');
    client.socket[disconnect]();
    await until(() => member.state.keyCount === 1, 'its key is gone');
  },
);

test('a body that arrives after its deadline does not disable the idle timeout', async () => {
  await start({ http: { idleMs: 200 } });
  const client = new Client(fixture.port);
  client.socket.resume().write('POST /v3/kv/put HTTP/1.1\r\nHost: m\r\nGrpc-Timeout: 2m\r\nContent-Length: 2\r\n\r\n');
  await until(() => client.count('HTTP/1.1 ') === 1, 'the deadline expires');
  client.socket.write('{}');
  await until(() => client.closed, 'it idles and is closed');
});

test('shutdown closes idle connections at once, and busy ones after their response', async () => {
  await start();
  const { member } = fixture;
  member.apply({ type: 'grant', id: 7n, ttlMs: 60_000 });
  member.held.set(7n, []);
  const [idle, busy] = [new Client(fixture.port), new Client(fixture.port)];
  for (const { socket } of [idle, busy]) socket.resume();
  idle.socket.write('GET /version HTTP/1.1\r\nHost: m\r\n\r\n');
  busy.post('/v3/lease/keepalive', { ID: 7 });
  await until(
    () => idle.count('HTTP/1.1 200 ') === 1 && member.held.get(7n)?.length === 1,
    'one is idle and one is busy',
  );
  // The test times out if closing waits for the grace period.
  const graceMs = 3_600_000;
  const closing = fixture.listener.close(graceMs);
  await until(() => idle.closed, 'the idle one is closed');
  expect(busy.closed).toBe(false);
  member.held.get(7n)?.[0]?.();
  await closing;
  expect(busy.received).toContain('"TTL":"60"');
});
