/** Tests that the services queue or reject a heavy client, keep serving the others, and report it (V6). */

import { setImmediate as nextIteration } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { defaultRange } from '../../../../src/core/store/mvcc/range.ts';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import { Admission } from '../../../../src/server/api/admission/admission.ts';
import { hostClock } from '../../../../src/server/api/host-clock.ts';
import { createServices } from '../../../../src/server/api/services.ts';
import { methodTypes, wireType } from '../../../../src/server/api/wire/codec.ts';
import { UnavailableError } from '../../../../src/server/api/wire/errors.ts';
import { Metrics } from '../../../../src/server/metrics/metrics.ts';
import { callUnary } from '../../../../src/transport/rpc/service.ts';
import { FakeMember } from '../fake-member.ts';
import { until } from '../wire-client.ts';

const [heavy, light] = ['127.0.0.1:1', '127.0.0.1:2'];
const [put, txn, range] = ['Put', 'Txn', 'Range'].map((name) => `/etcdserverpb.KV/${name}`);
const [watch, lock] = ['/etcdserverpb.Watch/Watch', '/v3lockpb.Lock/Lock'];
const key = Buffer.from('k');
const refused = 'etcdserver: too many requests';
const times = (count, make) => Array.from({ length: count }, (_, n) => make(n));

/** Proposals and barriers wait until `resume` is called. The clock advances only manually. */
class StalledMember extends FakeMember {
  entered = 0;
  timers = [];
  clock = { ...hostClock, nowMs: () => this.nowMs, busyMs: () => 0, after: (_, step) => this.timers.push(step) };
  resume;
  quorum = new Promise((resolve) => (this.resume = resolve));

  async propose(command, ctx) {
    this.entered++;
    await this.quorum;
    return super.propose(command, ctx);
  }

  async barrier() {
    if ((await this.quorum) === 'fail') throw new UnavailableError('noLeader');
  }
}

function start(capacities = {}) {
  const [member, metrics, warnings] = [new StalledMember(), new Metrics(), []];
  metrics.clients.log = { warn: (_, fields) => warnings.push(fields) };
  const admission = new Admission(member, metrics.clients, capacities);
  const table = createServices(member, { metrics, admission, onBug: (error) => expect.unreachable(String(error)) });
  const encode = (path, fields) => wireType(methodTypes(path).request).encode(fields);
  const decode = (path, bytes) => wireType(methodTypes(path).response).decode(bytes);
  const context = (peer, more) => ({ peer, signal: new AbortController().signal, metadata: new Map(), ...more });
  const invoke = async (path, fields, peer, more) =>
    decode(path, await callUnary(table[path].call, encode(path, fields), context(peer, more)));
  const call = (...args) =>
    invoke(...args).then(
      () => 'ok',
      ({ message }) => message,
    );
  const open = (path, peer, request, overrides) => {
    const abort = new AbortController();
    const stream = { responses: [], paused: false, close: () => abort.abort() };
    const end = (error) => {
      stream.status = error?.message ?? 'ok';
      abort.abort();
    };
    const incoming = {
      listen: (sink) => {
        stream.send = (fields) => sink.message(encode(path, fields));
        stream.end = () => sink.end();
      },
      pause: () => (stream.paused = true),
      resume: () => (stream.paused = false),
    };
    const outgoing = { write: (bytes) => stream.responses.push(decode(path, bytes)) > 0, end, fail: end, ...overrides };
    table[path].call(request ? encode(path, request) : incoming, outgoing, context(peer, { signal: abort.signal }));
    return stream;
  };
  const sample = () => {
    for (const step of member.timers.splice(0)) step();
    return metrics.clients.heaviest;
  };
  return { member, metrics, warnings, invoke, call, open, sample };
}

test.each([
  [put, { key }],
  [txn, { success: [{ requestPut: { key } }] }],
  ['/etcdserverpb.Lease/LeaseGrant', { TTL: 5 }],
  [lock, {}],
])('a flood of %s is queued, delays no other connection, and succeeds', async (path, fields) => {
  const { member, call } = start();
  const flood = times(400, (n) => call(path, { name: Buffer.from(`${n}`), ...fields }, heavy));
  await nextIteration();
  const { entered } = member;
  expect(entered).toBeLessThanOrEqual(300);
  const other = call(put, { key }, light);
  expect(member.entered).toBe(entered + 1);
  member.resume();
  expect(new Set(await Promise.all([...flood, other]))).toEqual(new Set(['ok']));
});

describe('a flood of batches', () => {
  const batch = '/leasehold.v1.Batch/Call';
  const batchOf = (method, fields, more = {}) => ({
    calls: times(128, () => ({ method, request: wireType(methodTypes(method).request).encode(fields), ...more })),
  });
  const sendBatch = (open, request) => {
    const stream = open(batch, heavy);
    stream.send(request);
    stream.end();
    return stream;
  };
  const resultsOf = (streams) => streams.flatMap(({ responses }) => responses.flatMap(({ results }) => results));

  test('gets the same share of the writes as single calls, and succeeds', async () => {
    const { member, call, open } = start();
    const flood = times(20, () => sendBatch(open, batchOf(put, { key })));
    const others = times(1_000, () => call(put, { key }, light));
    for (let i = 0; i < 50; i++) await nextIteration();
    // These have filled the first window.
    const { entered } = member;
    member.resume();
    expect(new Set(await Promise.all(others))).toEqual(new Set(['ok']));
    expect(resultsOf(flood).length).toBeLessThan(1_000 + entered);
    expect(entered).toBeLessThan(500);
    await until(() => flood.every(({ status }) => status === 'ok'));
    expect(resultsOf(flood).filter(({ code }) => code === 0)).toHaveLength(20 * 128);
  });

  test('has at most 1,024 calls in progress on a connection, and the others follow', async () => {
    const { member, open } = start();
    const barrier = vi.spyOn(member, 'barrier');
    const flood = times(20, () => sendBatch(open, batchOf(range, { key })));
    for (let i = 0; i < 50; i++) await nextIteration();
    expect(barrier).toHaveBeenCalledTimes(1_024);
    member.resume();
    await until(() => flood.every(({ status }) => status === 'ok'));
    expect(resultsOf(flood).filter(({ code }) => code === 0)).toHaveLength(20 * 128);
  });

  test('is refused call by call at the shared limit, and another connection is not', async () => {
    const { member, call, open } = start({ request_bytes: 1_000_000 });
    const flood = times(5, () => sendBatch(open, batchOf(range, { key })));
    await until(() => resultsOf(flood).length > 0);
    const other = call(range, { key }, light);
    member.resume();
    expect(await other).toBe('ok');
    await until(() => flood.every(({ status }) => status === 'ok'));
    expect(new Set(resultsOf(flood).map(({ error }) => error))).toEqual(new Set(['', refused]));
  });

  test.each(['is canceled', 'times out'])('leaves its queued writes unapplied if it %s', async (reason) => {
    const { member, open } = start();
    const flood = times(5, () => sendBatch(open, batchOf(put, { key }, { timeoutMs: 50 })));
    for (let i = 0; i < 50; i++) await nextIteration();
    const { entered } = member;
    if (reason === 'times out') member.nowMs += 100;
    else for (const stream of flood) stream.close();
    member.resume();
    for (let i = 0; i < 50; i++) await nextIteration();
    expect([member.entered, entered < 5 * 128]).toEqual([entered, true]);
  });
});

test('a queued write counts as backlog, and is dropped if it is canceled or its deadline passes', async () => {
  const { member, call } = start();
  const abort = new AbortController();
  let backlog = 0;
  const hooks = { onQueued: (bytes) => (backlog += bytes), onDequeued: (bytes) => (backlog -= bytes) };
  const outcomes = [
    call(put, { key, value: Buffer.alloc(1_000_000) }, heavy, hooks),
    ...[{ signal: abort.signal }, { timeoutMs: 50 }, { timeoutMs: 500 }].map((more) =>
      call(put, { key }, heavy, { ...hooks, ...more }),
    ),
  ];
  expect(backlog).toBe(3 * 3);
  abort.abort();
  member.nowMs += 100;
  member.resume();
  expect(await Promise.all(outcomes)).toEqual(['ok', 'context canceled', expect.stringMatching(/deadline/i), 'ok']);
  expect([member.entered, backlog]).toEqual([2, 0]);
});

test('read-only transactions that wait do not hold up writes', async () => {
  const { member, call } = start();
  times(400, () => call(txn, { success: [{ requestRange: { key } }] }, heavy));
  void call(put, { key }, heavy);
  await expect.poll(() => member.entered).toBe(1);
});

test.each([
  [range, { key, rangeEnd: Buffer.of(0), keysOnly: true }],
  ['/etcdserverpb.Lease/LeaseLeases', {}],
  ['/etcdserverpb.Lease/LeaseTimeToLive', { ID: 1, keys: true }],
])(
  'large reads by %s wait until earlier responses are sent, except those of another connection',
  async (path, fields) => {
    const { member, metrics, call } = start();
    member.resume();
    member.apply({ type: 'grant', id: 1n, ttlMs: 60_000 });
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
    times(path === range ? 1_500 : 300, (n) =>
      member.apply({ type: 'put', key: Buffer.from(`k${n}`), value: key, lease: 1n, ...flags }),
    );
    const calls = times(30, () => new AbortController());
    const outcomes = calls.map(({ signal }) => call(path, fields, heavy, { signal }));
    await Promise.all(outcomes.slice(0, 26));
    expect(await call(path, fields, light)).toBe('ok');
    expect(metrics.clients.queued()).toBe(4);
    for (const each of calls.slice(0, 27)) each.abort();
    expect(await Promise.all(outcomes.slice(26))).toEqual(['context canceled', 'ok', 'ok', 'ok']);
  },
);

const large = Buffer.alloc(100_000, 1);

test.each([
  [range, { key: large }, 'ok'],
  [range, { key: large }, 'fail'],
  [put, { key, value: large }, 'ok'],
  [txn, { success: [{ requestRange: { key: large } }] }, 'ok'],
])('pending bytes of %s are limited for the heaviest connection only (%#)', async (path, fields, outcome) => {
  const { member, call } = start({ request_bytes: 2_000_000 });
  const end = outcome === 'ok' ? 'ok' : 'etcdserver: no leader';
  for (let round = 0; round < 2; round++) {
    const outcomes = [...times(17, () => call(path, fields, heavy)), call(path, fields, light)];
    member.resume(outcome);
    expect(await Promise.all(outcomes)).toEqual([...times(16, () => end), refused, end]);
  }
});

test('the request of a server stream counts until the stream ends, and an invalid request not at all', async () => {
  const { call, open } = start({ request_bytes: 150_000 });
  const stream = () => open('/etcdserverpb.KV/RangeStream', heavy, { key: large });
  expect(await call(put, { value: large }, heavy)).toBe('etcdserver: key is not provided');
  const first = stream();
  expect([first.status, stream().status]).toEqual([undefined, refused]);
  first.close();
  expect(stream().status).toBeUndefined();
});

test.each([
  ['/etcdserverpb.Lease/LeaseKeepAlive', { ID: 1 }, 1],
  ['/leasehold.v1.Lease/KeepAlive', { ids: times(500, () => 1) }, 500],
])('the streams of a flood of %s pause, and another connection renews', async (path, fields, count) => {
  const { member, open } = start();
  const held = [];
  member.held.set(1n, held);
  const streams = times(20, () => open(path, heavy));
  let sent = 0;
  for (let iteration = 0; iteration < 30; iteration++) {
    for (const stream of streams) for (; !stream.paused && sent < 30_000; sent += count) stream.send(fields);
    await nextIteration();
  }
  expect(held.length).toBeLessThan(11_000);
  const other = open('/etcdserverpb.Lease/LeaseKeepAlive', light);
  other.send({ ID: 2 });
  await until(() => other.responses.length === 1, 'the other connection has its response');
  member.held.clear();
  for (const response of held) response();
  const countResponses = () => streams.flatMap(({ responses }) => responses.flatMap(({ ids }) => ids ?? 1)).length;
  await expect.poll(countResponses, { timeout: 10_000 }).toBe(sent);
});

test('a connection that leaks watchers is rejected and reported, and others can still watch', async () => {
  const { member, metrics, warnings, invoke, open, sample } = start({ watchers: 100 });
  const [leak, other] = [open(watch, heavy), open(watch, light)];
  leak.send({ createRequest: { key: Buffer.alloc(9 * 1_024, 1) } });
  times(75, () => leak.send({ createRequest: { key } }));
  other.send({ createRequest: { key } });
  expect(leak.responses.slice(70, 72).map(({ cancelReason }) => cancelReason)).toEqual([
    '',
    'etcdserver: too many watchers',
  ]);
  expect(other.responses).toMatchObject([{ created: true, canceled: false }]);
  expect(warnings).toEqual([{ limit: 'watchers', client: '127.0.0.1' }]);
  expect(sample()).toMatchObject([{ address: heavy, streams: 1, watchers: 80, refused: 5 }, { address: light }]);
  const { text } = await metrics.page(new Scheduler());
  expect(text).toContain('client_limit_refused_total{limit="watchers"} 5\n');
  expect(text).toContain('client_heaviest_watchers{host="127.0.0.1"} 81\n');
  const { members } = await invoke('/leasehold.v1.Cluster/Look', {}, light);
  expect(members.find(({ report }) => report).report.heaviestClients[0].address).toBe(heavy);
  for (const stream of [leak, other]) stream.close();
  await until(() => member.hub.count === 0, 'the watchers are removed');
  sample();
  expect([sample(), member.timers]).toEqual([[], []]);
});

test('a connection with too many lock waiters is rejected, and another one gets its lock', async () => {
  const { member, call } = start({ lock_waiters: 10 });
  const outcomes = times(10, (n) => call(lock, { name: Buffer.from(`${n}`) }, n < 9 ? heavy : light));
  member.resume();
  expect(await Promise.all(outcomes)).toEqual([...times(8, () => 'ok'), refused, 'ok']);
});

test.each(['before', 'after'])(
  'F3: a lock retried on another connection %s its first call is canceled keeps its key',
  async (when) => {
    const { member, metrics, call } = start();
    member.resume();
    for (const id of [1n, 2n]) member.apply({ type: 'grant', id, ttlMs: 60_000 });
    const names = times(100, (n) => Buffer.from(`${n}`));
    await Promise.all(names.map((name) => call(lock, { name, lease: 1 }, light)));
    const aborts = names.map(() => new AbortController());
    const abandoned = names.map((name, n) => call(lock, { name, lease: 2 }, heavy, { signal: aborts[n].signal }));
    await until(() => member.hub.count === 200, 'all wait');
    member.quorum = new Promise((resolve) => (member.resume = resolve));
    // After a pause the window is too small for all cleanups.
    member.nowMs += 2_000;
    const retry = () => call(lock, { name: names[99], lease: 2 }, light);
    const early = when === 'before' ? retry() : undefined;
    for (const each of aborts) each.abort();
    await Promise.all(abandoned);
    member.apply({ type: 'revoke', id: 1n });
    const retried = early ?? retry();
    member.resume();
    expect(await retried).toBe('ok');
    await until(() => metrics.clients.queued() === 0, 'all cleanups have started');
    await nextIteration();
    const { kvs } = member.state.range(defaultRange(Buffer.of(0), Buffer.of(0)));
    expect(kvs.map((kv) => Buffer.from(kv.key).toString())).toEqual(['99/2']);
  },
);

test('range streams that are not consumed do not block further ones', async () => {
  const { member, open } = start();
  member.resume();
  times(1_500, (n) => member.put(`k${n}`, ''));
  const unread = { whenWritable: () => new Promise(() => {}), write: () => ++started < 0 };
  let started = 0;
  times(30, () => open('/etcdserverpb.KV/RangeStream', heavy, { key, rangeEnd: Buffer.of(0) }, unread));
  await expect.poll(() => started, { timeout: 10_000 }).toBe(30);
});

test('the report has five clients at most, sums the connections of a user, and logs long delays', async () => {
  const { member, warnings, call, sample } = start();
  const outcomes = [heavy, light].flatMap((peer) =>
    times(200, () => call(put, { key }, peer, { caller: { user: 'batch', since: 1 } })),
  );
  outcomes.push(...times(20, (n) => call(put, { key }, `127.0.0.1:${100 + n}`)));
  member.nowMs += 700;
  member.resume();
  await Promise.all(outcomes);
  expect(sample().map(({ user }) => user)).toEqual(['batch', '', '', '', '']);
  expect(warnings).toMatchObject([{ user: 'batch', connections: 2, requestsPerSecond: 80, delayMs: 700 }]);
});

test('L12: renewals that wait for a long command do not keep others out of the window', async () => {
  const { member, metrics, open } = start();
  for (const id of [1n, 2n]) member.apply({ type: 'grant', id, ttlMs: 5_000 });
  member.held.set(1n, []);
  const streams = times(121, () => open('/etcdserverpb.Lease/LeaseKeepAlive', heavy));
  const other = streams.pop();
  for (const stream of streams) times(100, () => stream.send({ ID: 1 }));
  for (let n = 0; n < 100; n++) await nextIteration();
  other.send({ ID: 2 });
  for (let n = 0; n < 10; n++) await nextIteration();
  expect([metrics.clients.queued() > 0, other.responses]).toEqual([true, []]);
  vi.spyOn(member.state, 'isBetweenEntries', 'get').mockReturnValue(false);
  await until(() => other.responses.length > 0, 'the other lease is renewed');
  for (const stream of [...streams, other]) stream.close();
});
