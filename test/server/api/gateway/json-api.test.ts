/**
 * Tests the JSON gateway's routes, errors, deadlines and limits over sockets. The responses were compared with etcd
 * 3.4.23.
 */
import { createHash } from 'node:crypto';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { jsonResponseCharsMax } from '../../../../src/base/limits.ts';
import { buildRoutes } from '../../../../src/server/api/gateway/routes.ts';
import { declaredMethods } from '../../../../src/server/api/wire/codec.ts';
import { rpcError } from '../../../../src/server/api/wire/errors.ts';
import { put as putCommand } from '../../../core/state/support/commands.ts';
import { Fixture, type FixtureOptions, until } from '../wire-client.ts';
import { base64, type HttpOptions, HttpStream, httpRequest } from './http-client.ts';

let fixture: Fixture;
const start = async (options: FixtureOptions = {}): Promise<void> => {
  await fixture.stop();
  fixture = await Fixture.start(options);
};
beforeEach(async () => {
  fixture = await Fixture.start();
});
afterEach(() => fixture.stop());

const post = async (path: string, body: unknown, options: HttpOptions = {}): Promise<[number, unknown]> => {
  const text = typeof body === 'string' || Buffer.isBuffer(body) ? body : JSON.stringify(body);
  const result = await httpRequest(fixture.port, path, text, options);
  return [result.status, result.headers['content-type'] === 'application/json' ? JSON.parse(result.body) : result.body];
};
const errorBody = (code: number, text: string) => ({ error: text, message: text, code });

describe('routes', () => {
  test('come from the proto files and cover every etcd method', () => {
    const routes = buildRoutes({});
    const reached = new Set([...routes.values()].map((route) => route.name));
    // etcd has RangeStream over gRPC alone, too. A batch holds encoded messages.
    const etcd = [...declaredMethods().keys()].filter((name) => !/^\/grpc\.|RangeStream$|Batch\/Call$/.test(name));
    expect([...reached].sort()).toEqual(etcd.sort());
    expect(routes.size).toBe(etcd.length + 3);
    expect(routes.get('/v3/kv/lease/revoke')).toBe(routes.get('/v3/lease/revoke'));
    expect(routes.get('/v3/maintenance/transfer-leadership')?.name).toBe('/etcdserverpb.Maintenance/MoveLeader');
  });

  test('/v3beta is an alias of /v3, and other versions are not found', async () => {
    const range = { key: base64('a') };
    expect((await post('/v3beta/kv/range', range))[0]).toBe(200);
    expect((await post('/v3/kv%2Frange?x=y', range))[0]).toBe(200);
    expect(await post('/v3alpha/kv/range', range)).toEqual([404, '404 page not found\n']);
    for (const path of ['/v3/v3/kv/range', '/v3/kv/range/', '/v3/kv/%zz']) {
      expect(await post(path, range)).toEqual([404, errorBody(5, 'Not Found')]);
    }
  });

  test.each(['GET', 'PUT', 'DELETE', 'PATCH'])('%s is not allowed', async (method) => {
    expect(await post('/v3/kv/range', '', { method })).toEqual([501, errorBody(12, 'Method Not Allowed')]);
    expect(await post('/v3/nope', '', { method })).toEqual([404, errorBody(5, 'Not Found')]);
  });

  test('a CORS preflight succeeds for every path', async () => {
    for (const path of ['/v3/kv/range', '/v3/watch', '/health', '/nope']) {
      const result = await httpRequest(fixture.port, path, '', { method: 'OPTIONS' });
      expect([result.status, result.body, result.headers['content-length']]).toEqual([200, '', '0']);
      expect(result.headers['access-control-allow-methods']).toBe('POST, GET, OPTIONS, PUT, DELETE');
      expect(result.headers['access-control-allow-headers']).toBe('accept, content-type, authorization');
    }
  });

  test('Content-Type and Accept are ignored', async () => {
    for (const headers of [{ 'content-type': 'text/plain' }, { accept: 'text/html' }]) {
      expect((await post('/v3/lease/leases', '', { headers }))[0]).toBe(200);
    }
  });
});

describe('calls', () => {
  test('the lease lifecycle works with ids above 2^53, as numbers and as strings', async () => {
    const id = '7587861231231231231';
    const [, granted] = await post('/v3/lease/grant', `{"TTL":60,"ID":${id}}`);
    expect(granted).toMatchObject({ ID: id, TTL: '60' });
    await post('/v3/kv/put', { key: base64('k'), value: base64('v'), lease: id });
    const ttl = await post('/v3/kv/lease/timetolive', `{"ID":${id},"keys":true}`);
    expect(ttl[1]).toMatchObject({ ID: id, TTL: '60', grantedTTL: '60', keys: [base64('k')] });
    expect((await post('/v3/lease/leases', {}))[1]).toMatchObject({ leases: [{ ID: id }] });
    expect((await post('/v3/kv/lease/revoke', { ID: id }))[0]).toBe(200);
    expect((await post('/v3/kv/range', { key: base64('k') }))[1]).not.toHaveProperty('kvs');
  });

  test('accepts both field spellings, enum names and numbers, and unknown fields', async () => {
    await post('/v3/kv/put', { key: base64('a'), value: base64('1') });
    await post('/v3/kv/put', { key: base64('b'), value: base64('2') });
    for (const sort of [
      { sort_order: 'DESCEND' },
      { sortOrder: 2 },
      { sort_order: 'NONE', sortOrder: 'DESCEND', x: [{}] },
    ]) {
      const [, result] = await post('/v3/kv/range', { key: 'AA==', range_end: 'AA==', ...sort });
      expect(result).toMatchObject({ kvs: [{ key: base64('b') }, { key: base64('a') }], count: '2' });
    }
  });

  test('a snapshot is streamed as base64 lines, and a failure as an error line', async () => {
    fixture.member.snapshotData = { pieces: [Buffer.from('abc')] };
    const hash = createHash('sha256').update('abc').digest('base64');
    expect(await httpRequest(fixture.port, '/v3/maintenance/snapshot', '{}', {})).toMatchObject({
      status: 200,
      body: `{"result":{"blob":"YWJj","version":"3.7.0"}}\n{"result":{"blob":"${hash}","version":"3.7.0"}}\n`,
    });
    fixture.member.snapshotData = { pieces: [], failure: rpcError('backendUnreadable') };
    expect((await post('/v3/maintenance/snapshot', {}))[1]).toMatchObject({
      error: { grpc_code: 14, code: 14, http_code: 503, http_status: 'Service Unavailable' },
    });
  });

  test('Grpc-Metadata-Hasleader requires a leader', async () => {
    fixture.member.leader = 0n;
    const headers = { 'grpc-metadata-hasleader': 'true' };
    const noLeader = errorBody(14, 'etcdserver: no leader');
    expect(await post('/v3/kv/range', { key: base64('a') }, { headers })).toEqual([503, noLeader]);
    const [status, body] = await post('/v3/watch', { create_request: { key: base64('a') } }, { headers });
    expect([status, body]).toMatchObject([503, { error: { grpc_code: 14, message: 'etcdserver: no leader' } }]);
  });

  test('are counted in the gRPC metrics', async () => {
    await post('/v3/lease/revoke', { ID: 5 });
    const { body } = await httpRequest(fixture.port, '/metrics', '', { method: 'GET' });
    expect(body).toMatch(/grpc_server_handled_total\{[^}]*"NotFound"[^}]*"LeaseRevoke"[^}]*\} 1/);
  });
});

describe('errors', () => {
  const table: readonly [string, string, number, number][] = [
    ['noLeader', 'etcdserver: no leader', 14, 503],
    ['timedOut', 'etcdserver: request timed out', 14, 503],
    ['overloaded', 'etcdserver: too many requests', 8, 429],
    ['noSpace', 'etcdserver: mvcc: database space exceeded', 8, 429],
  ];
  test.each(table)('%s', async (reason, text, code, status) => {
    fixture.member.failWith = reason as 'noLeader';
    expect(await post('/v3/kv/put', { key: base64('a') })).toEqual([status, errorBody(code, text)]);
  });

  test('a failed precondition is 400, as upstream', async () => {
    await post('/v3/lease/grant', { TTL: 60, ID: 7 });
    expect(await post('/v3/lease/grant', { TTL: 60, ID: 7 })).toEqual([
      400,
      errorBody(9, 'etcdserver: lease already exists'),
    ]);
  });

  test('null in a list of messages is rejected', async () => {
    expect((await post('/v3/kv/txn', { success: [null] }))[0]).toBe(400);
  });

  test('deeply nested txns are rejected', async () => {
    const nested = (depth: number) => `${'{"success":[{"request_txn":'.repeat(depth)}{}${'}]}'.repeat(depth)}`;
    expect((await post('/v3/kv/txn', nested(128)))[0]).toBe(200);
    const [status, body] = await post('/v3/kv/txn', nested(200));
    expect([status, body]).toEqual([400, errorBody(3, 'etcdserver: too many operations in txn request')]);
    expect((await post('/v3/kv/txn', '['.repeat(10_001)))[1]).toEqual(
      errorBody(3, "invalid character '[' exceeded max depth"),
    );
  });
});

describe('deadlines', () => {
  test('handles invalid, expired and valid Grpc-Timeout values', async () => {
    const postWithTimeout = (timeout: string) => post('/v3/lease/leases', {}, { headers: { 'grpc-timeout': timeout } });
    for (const bad of ['5', '5x', 'S', '1.5S']) {
      expect(await postWithTimeout(bad)).toEqual([400, errorBody(3, `invalid grpc-timeout: ${bad}`)]);
    }
    for (const expired of ['1n', '-1S', '0H']) {
      expect(await postWithTimeout(expired)).toEqual([504, errorBody(4, 'context deadline exceeded')]);
    }
    for (const good of ['10S', '99999999H']) expect((await postWithTimeout(good))[0]).toBe(200);
  });

  test('a stream reports its deadline as an error response, or as its last line', async () => {
    fixture.member.held.set(7n, []);
    const headers = { 'grpc-timeout': '30m' };
    expect(await post('/v3/lease/keepalive', { ID: 7 }, { headers })).toEqual([
      504,
      errorBody(4, 'context deadline exceeded'),
    ]);
    const watch = await httpRequest(fixture.port, '/v3/watch', '{"create_request":{"key":"YQ=="}}', { headers });
    const [created = '', last = ''] = watch.body.split('\n');
    expect(JSON.parse(created)).toMatchObject({ result: { created: true } });
    expect(last).toBe(
      '{"error":{"grpc_code":4,"http_code":504,"message":"context deadline exceeded","http_status":"Gateway Timeout","code":4}}',
    );
    await until(() => fixture.member.hub.count === 0, 'the watcher is gone');
  });
});

describe('limits', () => {
  const put = (bytes: number): string => `{"key":"YQ==","value":"${'A'.repeat((bytes / 3) * 4)}"}`;

  test('enforces the size limits of a log entry, a message and a body', { tags: ['slow'] }, async () => {
    const member = fixture.member.options.maxRequestBytes;
    expect((await post('/v3/kv/put', put(member - 1_500)))[0]).toBe(200);
    expect(await post('/v3/kv/put', put(member + 3_000))).toEqual([
      400,
      errorBody(3, 'etcdserver: request is too large'),
    ]);
    const text = 'grpc: received message larger than max (3000008 vs. 2097152)';
    expect(await post('/v3/kv/put', put(3_000_000))).toEqual([429, errorBody(8, text)]);
    const unread = 'grpc: received message larger than max';
    expect(await post('/v3/kv/put', put(6_000_000))).toEqual([429, errorBody(8, unread)]);
  });

  test('a long list of lease keys is complete and sent incrementally', async () => {
    const keys = Array.from({ length: 3_000 }, (_, i) => `of/a/lease/with/very/many/keys/${10_000 + i}`);
    fixture.member.apply({ type: 'grant', id: 77n, ttlMs: 60_000 });
    for (const key of keys) fixture.member.apply(putCommand(key, 'v', { lease: 77n }));
    const result = await fetch(`http://127.0.0.1:${fixture.port}/v3/lease/timetolive`, {
      method: 'POST',
      body: '{"ID":77,"keys":true}',
    });
    expect(result.headers.get('transfer-encoding')).toBe('chunked');
    expect(await result.json()).toMatchObject({ ID: '77', keys: keys.map((key) => base64(key)) });
  });

  test('a stream message above the JSON size limit becomes an error', { tags: ['slow'], timeout: 60_000 }, async () => {
    const values = 4;
    const value = 'x'.repeat((jsonResponseCharsMax / values / 4) * 3);
    for (let i = 0; i < values; i++) fixture.member.put(`long/${i}`, value);
    const all = { key: base64('long/'), range_end: base64('long0') };
    const text = rpcError('responseTooLarge').message;
    const stream = HttpStream.open(fixture.port, '/v3/watch');
    stream.send(JSON.stringify({ create_request: { ...all, prev_kv: true } }));
    await stream.waitForChunks(1);
    const fields = { rangeEnd: Buffer.from('long0'), prevKv: false };
    fixture.member.apply({ type: 'deleteRange', key: Buffer.from('long/'), ...fields });
    expect((await stream.waitForChunks(2))[1]).toContain(text);
    stream.destroy();
  });

  test('an incomplete body times out, but a long-running RPC does not', { tags: ['slow'] }, async () => {
    await start({ accept: { firstRequestMs: 400 }, http: { requestMs: 200 } });
    fixture.member.held.set(7n, []);
    const slow = HttpStream.open(fixture.port, '/v3/kv/put');
    slow.send('{"key":');
    const watch = HttpStream.post(fixture.port, '/v3/watch', '{"create_request":{"key":"YQ=="}}');
    const renewal = HttpStream.post(fixture.port, '/v3/lease/keepalive', '{"ID":7}');
    await slow.end();
    // Deadlines are checked every 100 ms, and all three connections started with the same one.
    await new Promise((resolve) => setTimeout(resolve, 500));
    expect([watch.closed, renewal.closed]).toEqual([false, false]);
    watch.destroy();
    renewal.destroy();
    await until(() => fixture.listener.count === 0, 'all connections are gone');
  });
});

test('a large range is chunked and has the same JSON as a small one', async () => {
  for (let i = 0; i < 400; i++) fixture.member.put(`long/${String(i).padStart(3, '0')}`, 'v'.repeat(1_000));
  const [key, rangeEnd] = ['long/', 'long0'].map((text) => Buffer.from(text).toString('base64'));
  const response = await fetch(`http://127.0.0.1:${fixture.port}/v3/kv/range`, {
    method: 'POST',
    body: JSON.stringify({ key, range_end: rangeEnd }),
  });
  expect([response.status, response.headers.get('content-length')]).toEqual([200, null]);
  const result = (await response.json()) as { readonly kvs: readonly Record<string, string>[]; readonly count: string };
  expect(result.count).toBe('400');
  const few = await fetch(`http://127.0.0.1:${fixture.port}/v3/kv/range`, {
    method: 'POST',
    body: JSON.stringify({ key, range_end: rangeEnd, limit: 2 }),
  });
  expect(few.headers.get('content-length')).not.toBeNull();
  expect(result.kvs.slice(0, 2)).toEqual(((await few.json()) as typeof result).kvs);
});
