/** Tests what the client port serves while the member catches up with the leader, and while it has no state (K5). */
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { toNumber } from '../../../../src/server/api/wire/int64.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { http2Preface, RawSocket } from '../../../cluster/support/helpers.ts';
import { setUp } from '../../../core/state/auth/fixture.ts';
import { FakeMember } from '../fake-member.ts';
import { bytes, Fixture, framed, text, until, type WireClient } from '../wire-client.ts';

let fixture: Fixture;
let client: WireClient;
/** Completes the barrier that the member waits for. */
let reachBarrier: () => void;
let nowMs: number;
/** The member's pending one-shot timers. They never fire by themselves. */
let timers: Set<() => void>;

beforeEach(async () => {
  fixture = await Fixture.start({ member: new FakeMember() });
  client = fixture.client({ 'grpc.enable_retries': 0 });
  const { member } = fixture;
  member.leader = 7n;
  member.put('k', 'old');
  await status();
  [nowMs, timers] = [0, new Set()];
  vi.spyOn(member.clock, 'nowMs').mockImplementation(() => nowMs);
  vi.spyOn(member.clock, 'after').mockImplementation((_, callback) => {
    timers.add(callback);
    return { cancel: () => timers.delete(callback) };
  });
});
afterEach(async () => {
  vi.restoreAllMocks();
  await fixture.stop();
});

function beginCatchUp(): void {
  vi.spyOn(fixture.member, 'barrier').mockReturnValueOnce(new Promise((resolve) => (reachBarrier = resolve)));
  fixture.member.catchUp.begin();
}

/** Lets `ms` pass between two updates. */
function pass(ms: number): void {
  fixture.member.catchUp.update();
  nowMs += ms;
  fixture.member.catchUp.update();
}

/** Once it returns, the earlier requests of `client` have arrived. */
const status = () => client.call('/etcdserverpb.Maintenance/Status', wire.StatusRequest, wire.StatusResponse, {});
const rangeRequest = { key: bytes('k'), serializable: true };
const putRequest = wire.PutRequest.encode({ key: bytes('k'), value: bytes('put') });
const get = () => client.raw('/etcdserverpb.KV/Range', wire.RangeRequest.encode(rangeRequest));
const put = (headers = {}) => client.raw('/etcdserverpb.KV/Put', putRequest, headers);
const refused = { code: 14, text: 'Stream refused by server' };
const url = (path: string): string => `http://127.0.0.1:${fixture.port}${path}`;

describe('a member that does not know yet how far behind it is', () => {
  beforeEach(beginCatchUp);

  test.each([
    ['Range', () => wire.RangeRequest.encode(rangeRequest)],
    ['Txn', () => wire.TxnRequest.encode({ success: [{ requestRange: rangeRequest }] })],
  ])('serves a serializable %s once it has caught up', async (method, request) => {
    const response = client.raw(`/etcdserverpb.KV/${method}`, request());
    await status();
    fixture.member.put('k', 'new');
    reachBarrier();
    expect(text((await response) as Uint8Array)).toContain('new');
  });

  test('V14: serves a waiting release of a lock when it turns out to be behind', async () => {
    const key = 'job/694d7a1b-1';
    fixture.member.put(key, '');
    const request = wire.TxnRequest.encode({ success: [{ requestDeleteRange: { key: bytes(key) } }] });
    const response = client.raw('/etcdserverpb.KV/Txn', request);
    await status();
    pass(fixture.member.options.electionTimeoutMs);
    expect(fixture.member.catchUp.phase).toBe('behind');
    expect(await response).toBeInstanceOf(Uint8Array);
  });

  test('A1: authenticates a waiting request against the state that it has caught up to', async () => {
    const response = get();
    await status();
    for (const change of setUp()) fixture.member.apply(change);
    reachBarrier();
    expect(await response).toMatchObject({ text: 'etcdserver: user name is empty' });
  });

  test('starts a watch at the revision it has caught up to', async () => {
    const watch = client.watch();
    watch.send({ createRequest: { key: bytes('k') } });
    await status();
    fixture.member.put('k', 'missed while it was down');
    reachBarrier();
    expect(toNumber((await watch.next()).header?.revision ?? 0)).toBe(3);
    fixture.member.put('k', 'new');
    expect((await watch.next()).events.map(({ kv }) => text(kv?.value ?? bytes('')))).toEqual(['new']);
    watch.send({ cancelRequest: { watchId: 0 } });
    expect((await watch.next()).canceled).toBe(true);
  });

  test('keeps the first request of a JSON watch', async () => {
    const started = vi.spyOn(fixture.member.catchUp, 'isInProgress', 'get');
    const response = fetch(url('/v3/watch'), { method: 'POST', body: '{"create_request":{"key":"aw=="}}' });
    await until(() => started.mock.calls.length > 0, 'the request arrives');
    fixture.member.put('k', 'missed while it was down');
    reachBarrier();
    const reader = (await response).body?.getReader();
    const { result } = JSON.parse(text((await reader?.read())?.value));
    expect(result).toMatchObject({ created: true, header: { revision: '3' } });
    await reader?.cancel();
  });

  test('ends a waiting watch whose request is malformed', async () => {
    const watch = client.bidi('/etcdserverpb.Watch/Watch');
    watch.write(bytes('\x0a\x7f'));
    await status();
    reachBarrier();
    expect(await watch.status).toMatchObject({ code: 13 });
  });

  test('renews leases without waiting', async () => {
    const stream = client.keepAlive();
    stream.send({ ID: 5 });
    expect(toNumber((await stream.next()).ID)).toBe(5);
  });

  test('never proposes a write whose deadline passed while it waited', async () => {
    const { proposed } = fixture.member;
    proposed.length = 0;
    const abandoned = await client.raw('/etcdserverpb.KV/Put', putRequest, {}, 20);
    const late = put();
    await status();
    nowMs += 60_000;
    reachBarrier();
    expect([abandoned, await late, proposed]).toMatchObject([{ code: 4 }, { code: 4 }, []]);
  });

  test('serves waiting reads from its own state if it finds no leader', async () => {
    fixture.member.leader = 0n;
    const response = get();
    await status();
    pass(3_000);
    expect(text((await response) as Uint8Array)).toContain('old');
  });

  test('refuses all waiting requests when it turns out to be behind, and proposes none', async () => {
    fixture.member.proposed.length = 0;
    const responses = [put(), put(), get(), client.watch().raw.status];
    await status();
    pass(1_000);
    expect(await Promise.all(responses)).toEqual([refused, refused, refused, refused]);
    expect(fixture.member.proposed).toEqual([]);
  });

  test('V6: refuses requests beyond 64 MiB instead of holding them', { tags: ['slow'] }, async () => {
    const request = wire.RangeRequest.encode({ key: new Uint8Array(1024 * 1024), serializable: true });
    const responses: ReturnType<typeof get>[] = [];
    for (let count = 0; count < 63; count++) {
      const arrived = vi.spyOn(fixture.member.catchUp, 'isInProgress', 'get').mockClear();
      responses.push(client.raw('/etcdserverpb.KV/Range', request, {}, 600_000));
      await until(() => arrived.mock.calls.length > 0, 'the request arrives');
    }
    expect(await client.raw('/etcdserverpb.KV/Range', request)).toEqual(refused);
    reachBarrier();
    expect((await Promise.all(responses)).filter((response) => 'code' in response)).toEqual([]);
  });
});

describe('a member that is behind', () => {
  beforeEach(() => {
    beginCatchUp();
    pass(1_000);
  });

  test('sends GOAWAY before it refuses a stream, so that the retry cannot use the same connection', async () => {
    const session = connectHttp2(url(''));
    const events: string[] = [];
    session.on('goaway', () => events.push('goaway'));
    const stream = session.request({
      ':method': 'POST',
      ':path': '/etcdserverpb.KV/Put',
      'content-type': 'application/grpc',
    });
    stream.on('error', () => {});
    stream.end(framed([putRequest]));
    await new Promise((resolve) => stream.on('close', resolve));
    expect([events[0], stream.rstCode]).toEqual(['goaway', 7]);
    session.destroy();
  });

  test('gives clientv3 the error after which it repeats a write', async () => {
    expect(await put({ 'client-api-version': '3.7' })).toEqual({ code: 14, text: 'there is no connection available' });
  });

  const txn = (request, headers = {}) => client.raw('/etcdserverpb.KV/Txn', wire.TxnRequest.encode(request), headers);
  const del = (key, rangeEnd = '') => ({ requestDeleteRange: { key: bytes(key), rangeEnd: bytes(rangeEnd) } });
  const release = del('job/694d7a1b-1');

  test('V14: serves the release of a lock, except to clientv3', async () => {
    for (const key of ['job/694d7a1b-1', 'job/shared:5-1f', 'job/limit:3:5-2', 'job/694d7a1b2c3d4e5f']) {
      fixture.member.put(key, '');
      const { responses } = wire.TxnResponse.decode((await txn({ success: [del(key)] })) as Uint8Array);
      expect(toNumber(responses[0]?.responseDeleteRange?.deleted ?? 0)).toBe(1);
    }
    expect(await txn({ success: [release] }, { 'client-api-version': '3.7' })).toMatchObject({ code: 14 });
  });

  test.each([
    ['is empty', {}],
    ['deletes another key', { success: [del('orders/42')] }],
    ['deletes a range', { success: [del('job/694d7a1b-1', 'job0')] }],
    ['releases a lock and reads', { success: [release, { requestRange: rangeRequest }] }],
    ['releases a lock or reads', { success: [release], failure: [{ requestRange: rangeRequest }] }],
  ])('refuses a txn that %s', async (_, request) => {
    expect(await txn(request)).toEqual(refused);
  });

  test('refuses keep-alive streams', async () => {
    expect(await client.keepAlive().raw.status).toEqual(refused);
  });

  test('tells JSON clients the reason', async () => {
    const response = await fetch(url('/v3/kv/put'), { method: 'POST', body: '{"key":"aw=="}' });
    const message = 'leasehold: this member is catching up with the leader';
    expect([response.status, await response.json()]).toMatchObject([503, { code: 14, message }]);
  });

  test('is alive but not ready, and serves what operators need', async () => {
    const paths = ['/livez', '/health?serializable=true', '/metrics', '/version', '/readyz', '/health'];
    const codes = await Promise.all(paths.map(async (path) => (await fetch(url(path))).status));
    expect(codes).toEqual([200, 200, 200, 200, 503, 503]);
    expect((await status()).errors).toEqual(['leasehold: this member is catching up with the leader']);
    for (const method of [
      'etcdserverpb.Cluster/MemberList',
      'etcdserverpb.Maintenance/HashKV',
      'leasehold.v1.Cluster/Look',
    ]) {
      expect(await client.raw(`/${method}`, bytes(''))).toBeInstanceOf(Uint8Array);
    }
    const health = await client.raw('/grpc.health.v1.Health/Check', bytes(''));
    expect(wire.HealthCheckResponse.decode(health as Uint8Array).status).toBe(2);
    const linearizable = wire.MemberListRequest.encode({ linearizable: true });
    expect(await client.raw('/etcdserverpb.Cluster/MemberList', linearizable)).toEqual(refused);
  });

  test('responds at once to an HTTP/2 client that does not wait for its preface', async () => {
    const session = connectHttp2(url(''));
    const stream = session.request({ ':path': '/livez' });
    expect(await new Promise((resolve) => stream.on('response', resolve))).toMatchObject({ ':status': 200 });
    session.destroy();
  });

  test.each([
    ['it has caught up', () => reachBarrier()],
    ['the delay has passed', () => [...timers].map((fire) => fire())],
  ])('sends its preface only when %s', async (_, release) => {
    const raw = await RawSocket.connected(fixture.port);
    raw.send(http2Preface);
    await until(() => timers.size > 0, 'the connection is accepted');
    await status();
    expect(raw.received).toHaveLength(0);
    release();
    await until(() => raw.received.length > 0, 'the preface arrives');
    raw.destroy();
  });
});

test('A1: a member without a state cannot authenticate, so it serves only its status', async () => {
  // This member sends GOAWAY, so gRPC must be allowed to repeat a call that crosses one.
  client = fixture.client();
  fixture.member.suspendReason = 'noLeader';
  for (const method of ['Cluster/MemberList', 'Maintenance/HashKV', 'Maintenance/Defragment', 'KV/Range']) {
    expect(await client.raw(`/etcdserverpb.${method}`, bytes(''))).toEqual({ code: 14, text: 'etcdserver: no leader' });
  }
  expect(await client.raw('/leasehold.v1.Cluster/Look', bytes(''))).toMatchObject({ code: 14 });
  const status = await client.raw('/etcdserverpb.Maintenance/Status', bytes(''));
  expect(wire.StatusResponse.decode(status as Uint8Array).errors).toEqual([
    expect.stringContaining('waits for the state'),
  ]);
  const health = await client.call(
    '/grpc.health.v1.Health/Check',
    wire.HealthCheckRequest,
    wire.HealthCheckResponse,
    {},
  );
  expect(health.status).toBe(2);
});

describe('the preface of a member that catches up', () => {
  async function expectDelay(ms: number): Promise<void> {
    const raw = await RawSocket.connected(fixture.port);
    raw.send(http2Preface);
    await until(() => timers.size > 0, 'the connection is accepted');
    expect(vi.mocked(fixture.member.clock.after).mock.lastCall?.[0]).toBe(ms);
    raw.destroy();
  }

  test('is 1 s late after a start', async () => {
    beginCatchUp();
    await expectDelay(1_000);
  });

  test.each([
    [0, 50],
    [1_200, 300],
    [60_000, 1_000],
  ])(
    'V13: %i ms after it last served is %i ms late, so that its holders can try other members',
    async (ms, delayMs) => {
      beginCatchUp();
      reachBarrier();
      await fixture.member.catchUp.whenCurrent();
      nowMs += 100_000;
      beginCatchUp();
      pass(ms);
      await expectDelay(delayMs);
    },
  );

  test('V13: is 50 ms late once the member is cut off, however long it has been behind', async () => {
    beginCatchUp();
    reachBarrier();
    await fixture.member.catchUp.whenCurrent();
    beginCatchUp();
    pass(60_000);
    fixture.member.isCutOff = true;
    pass(100);
    await expectDelay(50);
  });
});

describe('a member that is out of space', () => {
  /** Whether a connection without requests gets a GOAWAY. */
  async function isSentAway(): Promise<boolean> {
    const session = connectHttp2(url(''));
    await once(session, 'remoteSettings');
    fixture.member.lacksSpace = true;
    pass(0);
    const isSent = await Promise.race([once(session, 'goaway').then(() => true), sleep(500, false)]);
    session.destroy();
    return isSent;
  }

  test('keeps idle connections while it forwards renewals', async () => {
    expect(await isSentAway()).toBe(false);
  });

  test('V13: shuts idle connections down if it refuses renewals, so that holders do not pick them', async () => {
    for (const change of setUp()) fixture.member.apply(change);
    expect(await isSentAway()).toBe(true);
  });
});
