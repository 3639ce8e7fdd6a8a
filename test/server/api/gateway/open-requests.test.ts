/** V6: the limits on the open requests of HTTP/1.1 connections, and on their share of an event loop iteration. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import {
  httpHeaderFieldsMax,
  httpOpenRequestsPerConnectionMax,
  httpPipelinedRequestsMax,
  httpReadAheadBytes,
} from '../../../../src/base/limits.ts';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import type { HttpHandler, HttpRequest, HttpResponse } from '../../../../src/server/api/gateway/exchange.ts';
import { Http1Server, type HttpTimeouts } from '../../../../src/server/api/gateway/http1-server.ts';
import { createCountingScheduler, tasksPerIterationMax } from '../../../../src/testing/scheduler.ts';
import { ClientListener, type ListenerOptions } from '../../../../src/transport/grpc/listener/client-listener.ts';
import { Fixture, until } from '../wire-client.ts';
import { base64, httpRequest } from './http-client.ts';

const get = (path = '/', headers = ''): string => `GET ${path} HTTP/1.1\r\nHost: m\r\n${headers}\r\n`;
const post = (path: string, body: string): string =>
  `POST ${path} HTTP/1.1\r\nHost: m\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
const chunkedHead = 'POST / HTTP/1.1\r\nHost: m\r\nTransfer-Encoding: chunked\r\n\r\n';
/** More than a member reads ahead. */
const backlog = get('/version').repeat(httpReadAheadBytes / 8);

function send(port: number, text: string): Socket {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true }).on('error', () => {});
  onTestFinished(() => void socket.destroy());
  socket.write(text);
  return socket;
}

/** Gives the server enough iterations to parse more than it may. */
async function settle(): Promise<void> {
  for (let i = 0; i < 500; i++) await nextIteration();
}

interface ServerOptions extends Partial<ListenerOptions> {
  readonly handler?: HttpHandler;
  readonly timeouts?: HttpTimeouts;
}

/** Starts a server that records its requests. By default it reads their bodies, and does not respond. */
async function startServer({
  handler = (request) => request.resume(),
  scheduler = new Scheduler(),
  timeouts,
  ...options
}: ServerOptions = {}) {
  const calls: { request: HttpRequest; response: HttpResponse }[] = [];
  const record: HttpHandler = (request, response, connections) => {
    calls.push({ request, response });
    handler(request, response, connections);
  };
  const http1 = new Http1Server(record, scheduler, timeouts);
  const listener = new ClientListener({ ...options, scheduler, servers: { http1, http2: http1 } });
  onTestFinished(() => listener.close(0));
  return { calls, listener, port: (await listener.listen('127.0.0.1', 0)).port };
}

test.each([
  ['no body', get()],
  ['a body', post('/', '{}')],
  ['empty lines in a long body', post('/', '\r\n\r\n{}'.repeat(200))],
  ['a chunked body', `${chunkedHead}2\r\n{}\r\n0\r\n\r\n`],
  ['trailers', `${chunkedHead}2\r\n{}\r\n0\r\nA: b\r\n\r\n`],
  ['an expectation', get('/', 'Expect: 100-continue\r\n')],
])('a request with %s waits unparsed while its connection has too many open ones', async (_, request) => {
  const { calls, port } = await startServer();
  send(port, request.repeat(100));
  await until(() => calls.length >= httpOpenRequestsPerConnectionMax, 'the limit is reached');
  await settle();
  expect(calls).toHaveLength(httpOpenRequestsPerConnectionMax);
  calls[0]?.response.end();
  await until(() => calls.length > httpOpenRequestsPerConnectionMax, 'the next is parsed');
  await settle();
  expect(calls).toHaveLength(httpOpenRequestsPerConnectionMax + 1);
});

test.each([1, 2, 3])('the limit holds if a packet ends %i bytes before the end of the headers', async (bytes) => {
  const { calls, port } = await startServer();
  const socket = send(port, get().repeat(httpOpenRequestsPerConnectionMax).slice(0, -bytes));
  await until(() => calls.length === httpOpenRequestsPerConnectionMax - 1, 'the others are parsed');
  await settle();
  socket.write(get().slice(-bytes) + get());
  await until(() => calls.length >= httpOpenRequestsPerConnectionMax, 'the limit is reached');
  await settle();
  expect(calls).toHaveLength(httpOpenRequestsPerConnectionMax);
});

test.each([
  ['no Host', 'GET / HTTP/1.1\r\n\r\n'],
  ['an unknown expectation', get('/', 'Expect: more\r\n')],
])('requests with %s, which Node refuses by itself, count as open', async (_, request) => {
  const { calls, port } = await startServer();
  send(port, get() + request.repeat(httpOpenRequestsPerConnectionMax) + get());
  await until(() => calls.length > 0, 'the first is parsed');
  await settle();
  expect(calls).toHaveLength(1);
});

test('an aborted response counts as open, and closes its connection after the earlier ones', async () => {
  const { calls, port } = await startServer({
    handler: ({ url }, response) => url === '/abort' && response.destroy(),
  });
  const socket = send(port, get() + get('/abort').repeat(100));
  await until(() => calls.length >= httpOpenRequestsPerConnectionMax, 'the limit is reached');
  await settle();
  expect(calls).toHaveLength(httpOpenRequestsPerConnectionMax);
  calls[0]?.response.end('first');
  expect(Buffer.concat(await socket.toArray()).toString()).toMatch(/first$/);
});

test('connections share a limit on pipelined requests, but each may have one open request', async () => {
  const { calls, listener, port } = await startServer();
  const count = Math.ceil((2 * httpPipelinedRequestsMax) / httpOpenRequestsPerConnectionMax);
  const requests = get().repeat(httpOpenRequestsPerConnectionMax);
  const sockets = Array.from({ length: count }, () => send(port, requests));
  await until(() => new Set(calls.map(({ request }) => request.socket)).size === count, 'each has a request');
  await settle();
  expect(calls.length).toBeLessThanOrEqual(httpPipelinedRequestsMax + count);
  for (const socket of sockets) socket.resetAndDestroy();
  await until(() => listener.count === 0, 'all are closed');
  calls.length = 0;
  send(port, requests);
  await until(() => calls.length === httpOpenRequestsPerConnectionMax, 'the limit is free again');
});

test('unparsed requests count against the send budget', async () => {
  const { listener, calls, port } = await startServer({ unreadBytesMax: httpReadAheadBytes / 2 });
  send(port, backlog);
  await until(() => calls.length > 0 && listener.count === 0, 'the connection is closed');
});

test('pipelining connections get few requests per iteration, and another request passes them', async () => {
  const { calls, port } = await startServer({
    scheduler: createCountingScheduler(),
    handler: (_, response) => response.end(),
  });
  const other = send(port, get());
  await once(other, 'data');
  const count = 20;
  for (let i = 0; i < count; i++) send(port, backlog).resume();
  await until(() => new Set(calls.map(({ request }) => request.socket)).size > count, 'all have begun');
  other.write(post('/other', '{}'));
  const before = calls.length;
  for (let i = 0; i < 10; i++) await nextIteration();
  expect(calls.slice(before).some(({ request }) => request.url === '/other')).toBe(true);
  expect(calls.length - before).toBeGreaterThan(10);
  // Each request reads the scheduler's clock, and a few may exceed its budget.
  expect(calls.length - before).toBeLessThan(10 * (tasksPerIterationMax + 8));
});

test('the chunks of a paused request wait unparsed, and arrive when it resumes', async () => {
  const { calls, port } = await startServer({ handler: (request) => request.pause() });
  const chunks = 5_000;
  send(port, `${chunkedHead}${'1\r\nx\r\n'.repeat(chunks)}0\r\n\r\n`);
  await until(() => calls.length === 1, 'it has begun');
  await settle();
  const request = calls[0]?.request as HttpRequest & { readableLength: number };
  // One slice of 1 KiB holds 171 of these chunks.
  expect(request.readableLength).toBeLessThanOrEqual(171);
  let bytes = 0;
  request.on('data', (chunk) => (bytes += chunk.length));
  request.resume();
  await until(() => bytes === chunks, 'the body has arrived');
});

test('a request with too many header fields is refused', async () => {
  const { port } = await startServer({ handler: (_, response) => response.end() });
  const respond = async (fields: number) =>
    String(await once(send(port, get('/', 'a: b\r\n'.repeat(fields - 1))), 'data'));
  expect(await respond(httpHeaderFieldsMax)).toMatch(/^HTTP.1.1 200 /);
  expect(await respond(httpHeaderFieldsMax + 1)).toMatch(/^HTTP.1.1 400 /);
});

test.each([0, 50_000])(
  'a client that pipelines and half-closes gets all responses of %i bytes in order',
  async (bytes) => {
    const { port } = await startServer({
      timeouts: { halfClosedMs: 600_000 },
      handler: (request, response) => {
        request.resume();
        // Later requests often finish first.
        const respond = () => response.end(`<${request.url}>${'x'.repeat(bytes)}`);
        request.on('end', () => (request.url?.endsWith('0') ? setTimeout(respond, 1) : respond()));
      },
    });
    const paths = Array.from({ length: bytes === 0 ? 3_000 : 300 }, (_, n) => `/${n}`);
    const socket = send(port, paths.map((path) => post(path, 'y'.repeat(50))).join('')).end();
    await settle();
    const received = Buffer.concat(await socket.toArray()).toString();
    expect(received.match(/(?<=<)\/\d+/g)).toEqual(paths);
  },
);

/** Starts a member on which the lock `m` is held. */
async function startWithLock(http: HttpTimeouts) {
  const fixture = await Fixture.start({ http, accept: { firstRequestMs: 1_000 } });
  onTestFinished(() => fixture.stop());
  for (const id of [1n, 2n]) fixture.member.apply({ type: 'grant', id, ttlMs: 60_000 });
  const body = (lease: number): string => JSON.stringify({ name: base64('m'), lease });
  await httpRequest(fixture.port, '/v3/lock/lock', body(1));
  return { fixture, state: fixture.member.state, port: fixture.port, lock: post('/v3/lock/lock', body(2)) };
}

test.each(['resetAndDestroy', 'end'] as const)(
  'a lock before unparsed requests leaves no key after %s',
  async (disconnect) => {
    const { state, port, lock } = await startWithLock({ halfClosedMs: 600_000 });
    const socket = send(port, lock + get('/version').repeat(500));
    await until(() => state.keyCount === 2, 'it waits');
    socket.write(get('/version'));
    await settle();
    socket[disconnect]();
    await until(() => state.keyCount === 1, 'its key is gone');
  },
);

test('a lock that is parsed after its client has half-closed does not wait', async () => {
  const { state, port, lock } = await startWithLock({ halfClosedMs: 600_000 });
  const socket = send(port, get('/version').repeat(500) + lock).end();
  await once(socket.resume(), 'close');
  await until(() => state.keyCount === 1, 'no key is left');
});

test('a lock stops waiting if so much follows it that a disconnection would go unnoticed', async () => {
  const { state, port, lock } = await startWithLock({ halfClosedMs: 200 });
  const socket = send(port, lock + get('/version').repeat(500));
  await until(() => state.keyCount === 2, 'it waits');
  const sinceMs = performance.now();
  await until(() => performance.now() - sinceMs > 700, 'it has been checked twice');
  expect(state.keyCount).toBe(2);
  socket.write(backlog);
  await until(() => state.keyCount === 1, 'its key is gone');
});

test('a silent watch ends if so much follows it that a disconnection would go unnoticed', async () => {
  const { fixture, port } = await startWithLock({ halfClosedMs: 100, requestMs: 200 });
  const socket = send(port, post('/v3/watch', JSON.stringify({ create_request: { key: base64('k') } })));
  await until(() => fixture.member.hub.count === 1, 'it watches');
  socket.write(backlog);
  await until(() => fixture.member.hub.count === 0, 'no watcher is left');
});
