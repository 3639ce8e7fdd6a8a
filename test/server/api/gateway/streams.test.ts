/** Tests watch and keep-alive streams over HTTP/1.1: one line and one chunk per message, termination, and cleanup. */
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { receiveSlackBytes } from '../../../../src/base/limits.ts';
import { JsonBody } from '../../../../src/server/api/gateway/json/body.ts';
import { Fixture, type FixtureOptions, until } from '../wire-client.ts';
import { base64, HttpStream, httpRequest } from './http-client.ts';

let fixture: Fixture;
const start = async (options: FixtureOptions = {}): Promise<void> => {
  await fixture.stop();
  fixture = await Fixture.start(options);
};
beforeEach(async () => {
  fixture = await Fixture.start();
});
afterEach(() => fixture.stop());

const ids = '"cluster_id":"12101053776118486841","member_id":"15985099378392235387"';
const header = (revision: number): string => `{${ids},"revision":"${revision}","raft_term":"2"}`;
const put = (key: string, value: string, lease = 0n): unknown =>
  fixture.member.apply({
    type: 'put',
    key: Buffer.from(key),
    value: Buffer.from(value),
    lease,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  } as Parameters<typeof fixture.member.apply>[0]);
const watchBody = (extraFields = ''): string =>
  `{"create_request":{"key":"${base64('/service/')}","range_end":"MA=="${extraFields}}}`;

test('a watch sends one chunk per line and stays open after the request body ends', async () => {
  fixture.member.apply({ type: 'grant', id: 9_041_998_819_061_072_648n, ttlMs: 5_000 });
  put('/service/', 'hi', 9_041_998_819_061_072_648n);
  const watch = HttpStream.post(fixture.port, '/v3/watch', watchBody(',"start_revision":"2","filters":[]'));
  await watch.waitForChunks(2);
  fixture.member.apply({ type: 'revoke', id: 9_041_998_819_061_072_648n });
  expect(await watch.waitForChunks(3)).toEqual([
    // etcd reports the newest revision here. Leasehold never reports one beyond a pending event.
    `{"result":{"header":${header(1)},"created":true}}\n`,
    `{"result":{"header":${header(2)},"events":[{"kv":{"key":"L3NlcnZpY2Uv","create_revision":"2","mod_revision":"2","version":"1","value":"aGk=","lease":"9041998819061072648"}}]}}\n`,
    `{"result":{"header":${header(3)},"events":[{"type":"DELETE","kv":{"key":"L3NlcnZpY2Uv","mod_revision":"3"}}]}}\n`,
  ]);
  expect(watch.received).toMatch(/^HTTP\/1.1 200 OK\r\n/);
  for (const line of [
    'Access-Control-Allow-Origin: *',
    'Content-Type: application/json',
    'Grpc-Metadata-Content-Type: application/grpc',
    'Transfer-Encoding: chunked',
  ]) {
    expect(watch.received).toContain(`\r\n${line}\r\n`);
  }
  expect(watch.closed).toBe(false);
  watch.destroy();
  await until(() => fixture.member.hub.count === 0, 'the watcher is gone');
});

test('a request that exceeds the limit on messages fails its stream', async () => {
  const key = Buffer.alloc(fixture.member.options.maxRequestBytes + receiveSlackBytes).toString('base64');
  const watch = HttpStream.post(fixture.port, '/v3/watch', `{"create_request":{"key":"${key}"}}`);
  onTestFinished(() => watch.destroy());
  await expect.poll(() => watch.received).toContain('larger than max');
});

test('one body may hold many requests, and invalid JSON after them is ignored', async () => {
  const body = `${watchBody(',"watch_id":7')}${watchBody(',"watch_id":7')} {"progress_request":{}}\n{"cancel_request":{"watch_id":"7"}} nonsense`;
  const watch = HttpStream.post(fixture.port, '/v3/watch', body);
  const duplicate = 'mvcc: duplicate watch ID provided on the WatchStream';
  expect(await watch.waitForChunks(4)).toEqual([
    `{"result":{"header":${header(1)},"watch_id":"7","created":true}}\n`,
    `{"result":{"header":${header(1)},"watch_id":"-1","created":true,"canceled":true,"cancel_reason":"${duplicate}"}}\n`,
    `{"result":{"header":${header(1)},"watch_id":"-1"}}\n`,
    `{"result":{"header":${header(1)},"watch_id":"7","canceled":true}}\n`,
  ]);
  watch.destroy();
});

test('a large message is still one chunk', async () => {
  put('/service/a', 'x'.repeat(300_000));
  const watch = HttpStream.post(fixture.port, '/v3/watch', watchBody(',"start_revision":1'));
  const [, events = ''] = await watch.waitForChunks(2);
  expect(JSON.parse(events)).toMatchObject({ result: { events: [{ kv: { value: base64('x'.repeat(300_000)) } }] } });
  watch.destroy();
});

test('an unread watch is paused and loses no events', { tags: ['slow'] }, async () => {
  await start({ streamBufferBytes: 64 * 1024 });
  const watch = HttpStream.post(fixture.port, '/v3/watch', watchBody());
  await watch.waitForChunks(1);
  watch.socket.pause();
  for (let i = 0; i < 200; i++) put(`/service/${i}`, 'x'.repeat(60_000));
  await new Promise((resolve) => setTimeout(resolve, 50));
  watch.socket.resume();
  let seen = 0;
  for (let chunks = 2; seen < 200; chunks++) {
    const line = (await watch.waitForChunks(chunks))[chunks - 1] ?? '';
    seen += JSON.parse(line).result.events.length;
  }
  expect(seen).toBe(200);
  watch.destroy();
});

test('a body with many requests is read no faster than they are processed', async () => {
  const pushes = vi.spyOn(JsonBody.prototype, 'push');
  onTestFinished(() => pushes.mockRestore());
  const request = '{"progress_request":{}}';
  const watch = HttpStream.post(fixture.port, '/v3/watch', request.repeat(200_000));
  await until(() => watch.received.length > 300_000, 'some thousand are answered');
  const readBytes = pushes.mock.calls.reduce((sum, [chunk]) => sum + chunk.length, 0);
  expect(readBytes - watch.chunks.length * request.length).toBeLessThan(256 * 1024);
  watch.destroy();
});

test('a keep-alive stream responds to each request and ends with the body', async () => {
  fixture.member.apply({ type: 'grant', id: 5n, ttlMs: 60_000 });
  const stream = HttpStream.open(fixture.port, '/v3/lease/keepalive');
  stream.send('{"ID":5}');
  expect(await stream.waitForChunks(1)).toEqual([`{"result":{"header":${header(1)},"ID":"5","TTL":"60"}}\n`]);
  stream.send('{"ID":');
  stream.send('"6"}{"ID":5}');
  expect((await stream.waitForChunks(3)).slice(1).map((line) => JSON.parse(line).result)).toMatchObject([
    { ID: '6' },
    { ID: '5', TTL: '60' },
  ]);
  stream.endBody();
  expect((await stream.waitForChunks(4))[3]).toBe('');
  stream.destroy();
});

test('a keep-alive for a missing lease omits the TTL, because "0" is truthy in Python', async () => {
  const { status, body } = await httpRequest(fixture.port, '/v3/lease/keepalive', '{"ID":"1234"}');
  expect([status, body]).toEqual([200, `{"result":{"header":${header(1)},"ID":"1234"}}\n`]);
});

test('/v1/lease/keepalive renews many leases in one request', async () => {
  fixture.member.apply({ type: 'grant', id: 5n, ttlMs: 1_500 });
  const { status, body } = await httpRequest(fixture.port, '/v1/lease/keepalive', '{"ids":["5",6]}');
  const result = `{"header":${header(1)},"ids":["5","6"],"ttl_ms":["1500","0"]}`;
  expect([status, body]).toEqual([200, `{"result":${result}}\n`]);
  expect((await httpRequest(fixture.port, '/v1/lease/keepalive', '', { method: 'GET' })).status).toBe(405);
  expect((await httpRequest(fixture.port, '/v1/lease/other', '{}')).status).toBe(404);
});

test('a keep-alive fails with 503 without a leader', async () => {
  fixture.member.failWith = 'noLeader';
  const { status, body } = await httpRequest(fixture.port, '/v3/lease/keepalive', '{"ID":"1234"}');
  expect([status, body]).toEqual([
    503,
    '{"error":{"grpc_code":14,"http_code":503,"message":"etcdserver: no leader","http_status":"Service Unavailable","code":14}}',
  ]);
});

test('a burst of keep-alives above the in-flight limit gets all responses', async () => {
  await start({ keepAlivesPerStream: 10 });
  const body = Array.from({ length: 1_000 }, (_, i) => `{"ID":${i + 1}}`).join('');
  const response = await httpRequest(fixture.port, '/v3/lease/keepalive', body);
  expect(response.body.trimEnd().split('\n')).toHaveLength(1_000);
});

test.each([
  ['', 200, ''],
  ['  ', 200, ''],
  ['garbage', 500, "invalid character 'g' looking for beginning of value"],
  ['{"ID":', 500, 'unexpected EOF'],
  ['[]', 500, 'proto: syntax error (line 1:1): unexpected token ['],
])('keep-alive of %j', async (body, status, text) => {
  const response = await httpRequest(fixture.port, '/v3/lease/keepalive', body);
  expect(response.status).toBe(status);
  expect(response.body).toBe(text && JSON.stringify({ error: text, message: text, code: 2 }));
});

test('disconnected clients leave no watchers, keep-alives or connections behind', {
  tags: ['slow'],
}, async () => {
  fixture.member.held.set(7n, []);
  const streams = Array.from({ length: 30 }, (_, i) => {
    if (i % 3 === 0) return HttpStream.post(fixture.port, '/v3/watch', watchBody());
    const stream = HttpStream.open(fixture.port, i % 3 === 1 ? '/v3/lease/keepalive' : '/v3/kv/put');
    stream.send(i % 3 === 1 ? '{"ID":7}' : '{"key":"');
    return stream;
  });
  await until(
    () => fixture.member.hub.count === 10 && fixture.member.held.get(7n)?.length === 10,
    'all streams are open',
  );
  for (const stream of streams) stream.destroy();
  await until(() => fixture.member.hub.count === 0 && fixture.listener.count === 0, 'all are gone');
  // Responses to disconnected clients are discarded.
  for (const release of fixture.member.held.get(7n) ?? []) release();
  const { body } = await httpRequest(fixture.port, '/metrics', '', { method: 'GET' });
  expect(body).toMatch(/grpc_server_handled_total\{[^}]*"Canceled"[^}]*"Watch"[^}]*\} 10/);
  expect(body).toMatch(/grpc_server_handled_total\{[^}]*"Canceled"[^}]*"LeaseKeepAlive"[^}]*\} 10/);
});

test('a stream that times out is counted as DeadlineExceeded', async () => {
  const headers = { 'Grpc-Timeout': '20m' };
  await httpRequest(fixture.port, '/v3/watch', watchBody(), { headers });
  const { body } = await httpRequest(fixture.port, '/metrics', '', { method: 'GET' });
  expect(body).toMatch(/grpc_server_handled_total\{[^}]*"DeadlineExceeded"[^}]*"Watch"[^}]*\} 1/);
});
