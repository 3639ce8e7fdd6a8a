/** The JSON gateway and the HTTP endpoints over HTTP/2, with Node's HTTP/2 client. */
import { once } from 'node:events';
import { connect, constants } from 'node:http2';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { serveConsoleAsset } from '../../../../src/server/api/gateway/console-assets.ts';
import { Http2Request } from '../../../../src/server/api/gateway/http2-request.ts';
import { JsonBody } from '../../../../src/server/api/gateway/json/body.ts';
import { SendBudget } from '../../../../src/transport/grpc/listener/send-budget.ts';
import { Fixture, until } from '../wire-client.ts';

async function start(options = {}, settings = {}) {
  const fixture = await Fixture.start(options);
  const session = connect(`http://127.0.0.1:${fixture.port}`, { settings });
  onTestFinished(async () => {
    session.destroy();
    await fixture.stop();
  });
  const post = (path, headers = {}) => session.request({ ':method': 'POST', ':path': path, ...headers });
  const call = async (path, body?, headers = {}) => {
    const stream = body === undefined ? session.request({ ':path': path, ...headers }) : post(path, headers).end(body);
    const [received] = await once(stream, 'response');
    return { status: received[':status'], headers: received, body: await text(stream) };
  };
  return { member: fixture.member, metrics: fixture.metrics, post, call };
}

const key = btoa('a');
const createWatch = JSON.stringify({ create_request: { key } });

test('one connection carries gRPC, JSON and pages', async () => {
  const { call } = await start();
  const grpc = await call('/etcdserverpb.KV/Put', Buffer.of(0, 0, 0, 0, 3, 0x0a, 1, 97), {
    'content-type': 'application/grpc',
  });
  expect(grpc.headers['content-type']).toBe('application/grpc');
  expect(JSON.parse((await call('/v3/kv/range', JSON.stringify({ key }))).body).count).toBe('1');
  expect(await call('/livez')).toMatchObject({ status: 200, body: 'ok\n' });
  expect(await call('/version', undefined, { ':method': 'HEAD' })).toMatchObject({ status: 200, body: '' });
  expect((await call('/missing')).status).toBe(404);
  expect((await call('/v3/kv/range', '{')).status).toBe(400);
});

test('a request and a response may exceed the flow-control windows', async () => {
  const { call } = await start();
  const value = btoa('0123456789'.repeat(100_000));
  expect((await call('/v3/kv/put', JSON.stringify({ key, value }))).status).toBe(200);
  expect(JSON.parse((await call('/v3/kv/range', JSON.stringify({ key }))).body).kvs[0].value).toBe(value);
});

test('response headers may exceed one frame', async () => {
  const { call } = await start();
  // All responses for the console share this object.
  const { headers } = await serveConsoleAsset(undefined);
  headers['X-Large'] = '~'.repeat(20_000);
  onTestFinished(() => void delete headers['X-Large']);
  expect((await call('/console')).headers['x-large']).toHaveLength(20_000);
});

test('a keep-alive stream that is paused repeatedly answers every request in order', async () => {
  const { call } = await start({ keepAlivesPerStream: 2, streamBufferBytes: 512 });
  const ids = Array.from({ length: 100 }, (_, i) => String(i + 1));
  const { body } = await call('/v3/lease/keepalive', ids.map((ID) => JSON.stringify({ ID }).padEnd(4_000)).join(''));
  expect(
    body
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).result.ID),
  ).toEqual(ids);
});

test('an incomplete request times out, and an idle watch on the same connection does not', async () => {
  const { post, member } = await start({ http: { requestMs: 500 } });
  const lines = createInterface({ input: post('/v3/watch').end(createWatch) })[Symbol.asyncIterator]();
  expect((await lines.next()).value).toContain('"created":true');
  for (let round = 0; round < 2; round++) {
    const stalled = post('/v3/kv/put')
      .on('error', () => {})
      .resume();
    stalled.write('{');
    await until(() => stalled.rstCode === constants.NGHTTP2_CANCEL, 'the stream is reset');
  }
  member.put('a', 'later');
  expect((await lines.next()).value).toContain(btoa('later'));
});

test('a response that is never read times out', async () => {
  const { post } = await start({ http: { requestMs: 100 } }, { initialWindowSize: 0 });
  const stream = post('/v3/kv/range')
    .on('error', () => {})
    .end(JSON.stringify({ key }));
  await until(() => stream.closed, 'the stream is closed');
  expect(stream.rstCode).toBe(constants.NGHTTP2_CANCEL);
});

test('a waiting lock request buffers no surplus body, and leaves the queue when it is reset', async () => {
  const { call, post } = await start();
  for (const ID of [1, 2]) await call('/v3/lease/grant', JSON.stringify({ ID, TTL: 60 }));
  await call('/v3/lock/lock', JSON.stringify({ name: key, lease: 1 }));
  const queued = async () =>
    JSON.parse((await call('/v3/kv/range', JSON.stringify({ key, range_end: btoa('b') }))).body).count;
  const push = vi.spyOn(JsonBody.prototype, 'push');
  onTestFinished(() => push.mockRestore());
  const waiter = post('/v3/lock/lock')
    .on('error', () => {})
    .end(`${JSON.stringify({ name: key, lease: 2 })}{"surplus":1}`);
  await until(() => push.mock.calls.length > 0, 'the request arrives');
  await expect.poll(queued, { timeout: 20_000 }).toBe('2');
  expect(push.mock.contexts[0].next(true)).toEqual({ type: 'empty' });
  waiter.close(constants.NGHTTP2_CANCEL);
  await expect.poll(queued, { timeout: 20_000 }).toBe('1');
});

test('a burst of /metrics requests shares its work, and a later request gets a new page', async () => {
  const { call, metrics } = await start();
  const page = vi.spyOn(metrics, 'page').mockResolvedValue({ type: 'text/plain', text: 'first' });
  await Promise.all(Array.from({ length: 20 }, () => call('/metrics')));
  expect(page.mock.calls.length).toBeLessThan(20);
  page.mockResolvedValue({ type: 'text/plain', text: 'second' });
  expect((await call('/metrics')).body).toBe('second');
});

test('requests for a console file share one read', async () => {
  const [first, second] = await Promise.all([serveConsoleAsset('page.js', []), serveConsoleAsset('page.js', [])]);
  expect(first.body).toBe(second.body);
});

test('Expect: 100-continue gets an interim response', async () => {
  const { post } = await start();
  const stream = post('/v3/kv/put', { expect: '100-continue' });
  await once(stream, 'continue');
  expect(await text(stream.end(JSON.stringify({ key })))).toContain('"revision":"2"');
});

test('--host-whitelist and --cors apply', async () => {
  const { call } = await start({ accessRules: { hosts: new Set(['127.0.0.1']), origins: new Set(['http://good']) } });
  const get = (headers) => call('/version', undefined, headers);
  expect((await get({ ':authority': 'other', host: '127.0.0.1' })).status).toBe(421);
  expect((await get({ origin: 'http://good' })).headers).toHaveProperty('access-control-allow-origin');
  expect((await get({ origin: 'http://bad' })).headers).not.toHaveProperty('access-control-allow-origin');
});

test.each([
  [{ only: 'grpc' }, 415],
  [{ gateway: false }, 404],
])('a port with %j does not serve JSON', async (options, status) => {
  const { call } = await start(options);
  expect((await call('/v3/kv/put', JSON.stringify({ key }))).status).toBe(status);
});

test('an incomplete body is copied, so that tiny chunks cost no more than their bytes', () => {
  const body = new JsonBody(100);
  const reused = Buffer.alloc(1);
  const results = [...'{"a":1}'].map((character) => {
    body.push(reused.fill(character));
    return body.next(false);
  });
  expect(String(results.at(-1).json)).toBe('{"a":1}');
});

test('a chunk that pauses the request returns its window credit once, on resume', async () => {
  const credits = [];
  const request = new Http2Request({ consume: (bytes) => credits.push(bytes) }, { fields: [] }, undefined);
  request.on('data', () => request.pause());
  request.receive(Buffer.alloc(10), 0, 10);
  request.receive(Buffer.alloc(20), 0, 20);
  expect(credits).toEqual([]);
  for (const expected of [[10], [10, 20], [10, 20]]) {
    request.resume();
    await setImmediate();
    expect(credits).toEqual(expected);
  }
  request.removeAllListeners('data').receive(Buffer.alloc(30), 0, 30);
  expect(credits).toEqual([10, 20, 30]);
});

test('a page that exceeds the send budget resets only its stream', async () => {
  const { call, post } = await start();
  const tryReserve = vi.spyOn(SendBudget.prototype, 'tryReserve').mockReturnValueOnce(false);
  onTestFinished(() => tryReserve.mockRestore());
  const stream = post('/version', { ':method': 'GET' }).on('error', () => {});
  await until(() => stream.closed, 'the stream is closed');
  expect(stream.rstCode).toBe(constants.NGHTTP2_CANCEL);
  expect((await call('/version')).status).toBe(200);
});
