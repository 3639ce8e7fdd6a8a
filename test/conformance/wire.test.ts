/**
 * Conformance tests from a client's point of view, against three member processes. Status codes and error texts are
 * etcd's. Titles begin with the case number.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ProcessCluster } from '../../cluster/launcher/cluster.ts';
import type { MemberProcess } from '../../cluster/launcher/member-process.ts';
import { retry } from '../../cluster/launcher/poll.ts';
import { TcpProxy } from '../../src/platform/tcp-proxy.ts';
import type { Sparse } from '../../src/server/api/wire/codec.ts';
import { toBigInt, toInt64, toNumber } from '../../src/server/api/wire/int64.ts';
import {
  type RequestOp,
  type TxnRequest,
  type WatchCreateRequest,
  type WatchResponse,
  wire,
} from '../../src/server/api/wire/messages.ts';
import {
  type GrpcConnection,
  openConnection,
  RawSocket,
  residentBytes,
  settledDigests,
  TestClient,
} from '../cluster/support/helpers.ts';
import { type Fields, observe, plainCall } from '../server/api/plain-call.ts';
import { bytes, text, type WireClient } from '../server/api/wire-client.ts';

let cluster: ProcessCluster;
let connections: GrpcConnection[] = [];
let callers: TestClient[] = [];

beforeAll(async () => {
  cluster = await ProcessCluster.start({ proxied: false });
  await cluster.ready(60_000);
  connections = cluster.members.map((member) => openConnection(member.endpoint));
  callers = connections.map(({ client }) => new TestClient(client));
});
afterAll(async () => {
  for (const connection of connections) connection.close();
  await cluster.stop();
});

const callerAt = (i: number): TestClient => callers[i % 3] as TestClient;
const firstCaller = (): TestClient => callerAt(0);
const notFound = { code: 5, text: 'etcdserver: requested lease not found' };
const int64Min = -(2n ** 63n);
const int64Max = 2n ** 63n - 1n;

// ── RPC helpers that return more response fields ──

async function grant(caller: TestClient, ttl: bigint, id = 0n): Promise<{ id: bigint; ttl: number; revision: number }> {
  const request = { TTL: toInt64(ttl), ID: toInt64(id) };
  const path = '/etcdserverpb.Lease/LeaseGrant';
  const response = await caller.client.call(path, wire.LeaseGrantRequest, wire.LeaseGrantResponse, request);
  return { id: toBigInt(response.ID), ttl: toNumber(response.TTL), revision: toNumber(response.header?.revision ?? 0) };
}

async function revoke(caller: TestClient, id: bigint): Promise<number> {
  const path = '/etcdserverpb.Lease/LeaseRevoke';
  const request = { ID: toInt64(id) };
  const response = await caller.client.call(path, wire.LeaseRevokeRequest, wire.LeaseRevokeResponse, request);
  return toNumber(response.header?.revision ?? 0);
}

async function put(caller: TestClient, message: Parameters<typeof wire.PutRequest.encode>[0]): Promise<number> {
  const response = await caller.client.call('/etcdserverpb.KV/Put', wire.PutRequest, wire.PutResponse, message);
  return toNumber(response.header?.revision ?? 0);
}

function range(caller: TestClient, message: Parameters<typeof wire.RangeRequest.encode>[0]) {
  return caller.client.call('/etcdserverpb.KV/Range', wire.RangeRequest, wire.RangeResponse, message);
}

function txn(caller: TestClient, message: Sparse<TxnRequest>) {
  return caller.client.call('/etcdserverpb.KV/Txn', wire.TxnRequest, wire.TxnResponse, message);
}

const revision = async (caller = firstCaller()): Promise<number> =>
  toNumber((await range(caller, { key: bytes('none') })).header?.revision ?? 0);

/** Reads a key linearizably. Returns undefined if it does not exist. */
async function keyOf(
  caller: TestClient,
  key: string,
): Promise<{ value: string; lease: bigint; version: number } | undefined> {
  const kv = (await range(caller, { key: bytes(key) })).kvs[0];
  return kv && { value: text(kv.value), lease: toBigInt(kv.lease), version: toNumber(kv.version) };
}

/** Creates a watcher and returns a function that awaits its next response. */
async function startWatch(
  caller: TestClient,
  create: Sparse<WatchCreateRequest>,
): Promise<() => Promise<WatchResponse>> {
  const stream = caller.client.watch();
  stream.send({ createRequest: create });
  expect((await stream.next()).created).toBe(true);
  return () => stream.next();
}

const putOp = (key: string, more: object = {}): Sparse<RequestOp> => ({
  requestPut: { key: bytes(key), value: bytes('v'), ...more },
});

/** Attaches `count` keys to a lease, 128 per txn. */
async function attachKeys(
  caller: TestClient,
  prefix: string,
  count: number,
  valueBytes: number,
  lease: bigint,
): Promise<void> {
  const value = Buffer.alloc(valueBytes, 'x');
  const nameOf = (i: number): string => `${prefix}${String(i).padStart(6, '0')}`;
  const batches = Array.from({ length: Math.ceil(count / 128) }, (_, batch) =>
    Array.from({ length: Math.min(128, count - 128 * batch) }, (_, i) =>
      putOp(nameOf(128 * batch + i), { value, lease: toInt64(lease) }),
    ),
  );
  for (let i = 0; i < batches.length; i += 8) {
    await Promise.all(batches.slice(i, i + 8).map((success) => txn(caller, { success })));
  }
}

// ── grant, revoke, time to live ──────────────────────────────────────────────────────────────────────────────────────

test('C1 TTLs below 2 seconds are raised to 2, and others are unchanged', async () => {
  for (const caller of callers) {
    const ttls = await Promise.all([0n, -5n, 1n, int64Min, 2n, 60n].map((ttl) => grant(caller, ttl)));
    expect(ttls.map(({ ttl }) => ttl)).toEqual([2, 2, 2, 2, 2, 60]);
  }
});

test('C2 id 0 gets a unique positive id on every member, without a new revision', async () => {
  const before = await revision();
  const granted = await Promise.all(Array.from({ length: 60 }, (_, i) => grant(callerAt(i), 60n)));
  expect(new Set(granted.map(({ id }) => id)).size).toBe(60);
  for (const { id, revision: header } of granted) {
    expect(id > 0n).toBe(true);
    expect(header).toBe(before);
  }
  for (const caller of callers) expect(await revision(caller)).toBe(before);
  await Promise.all(granted.map(({ id }) => firstCaller().revoke(id)));
});

test('C3 a duplicate id is rejected, and the existing lease is unchanged', async () => {
  await grant(firstCaller(), 40n, 73n);
  await firstCaller().put('c3/k', 'x', 73n);
  for (const caller of callers) {
    await expect(grant(caller, 100n, 73n)).rejects.toEqual({ code: 9, text: 'etcdserver: lease already exists' });
  }
  const { ttl, granted, keys } = await firstCaller().timeToLive(73n);
  expect([granted, keys]).toEqual([40, ['c3/k']]);
  expect(ttl).toBeLessThanOrEqual(40);
  expect(ttl).toBeGreaterThan(30);
});

test('C6 revoking an unknown or zero id returns NotFound and creates no revision', async () => {
  const before = await revision();
  for (const caller of callers) {
    for (const id of [66_666n, 0n]) await expect(revoke(caller, id)).rejects.toEqual(notFound);
  }
  expect(await revision()).toBe(before);
});

test('C7 revoking a lease without keys creates no revision and no event', async () => {
  const before = await revision();
  const next = await startWatch(callerAt(1), { key: bytes('\0'), rangeEnd: bytes('\0'), startRevision: before + 1 });
  const { id } = await grant(firstCaller(), 60n);
  expect(await revoke(callerAt(2), id)).toBe(before);
  const marked = await put(firstCaller(), { key: bytes('c7/mark') });
  expect(marked).toBe(before + 1);
  const { events } = await next();
  expect(events.map(({ kv }) => text(kv?.key ?? bytes('')))).toEqual(['c7/mark']);
});

/**
 * Attaches the keys c, a and b to a lease, lets it expire or be revoked, and returns the watch events in a comparable
 * form.
 */
async function leaseEndEvents(prefix: string, end: (id: bigint) => Promise<void>): Promise<unknown> {
  const caller = callerAt(1);
  const { id } = await grant(caller, 2n);
  for (const name of ['c', 'a', 'b']) await caller.put(prefix + name, name, id);
  const before = await revision(caller);
  const create = { key: bytes(prefix), rangeEnd: bytes(`${prefix}~`), startRevision: before + 1, prevKv: true };
  const responses = await Promise.all(callers.map(async (each) => startWatch(each, create)));
  const ended = end(id);
  const seen = await Promise.all(responses.map((next) => next()));
  await ended;
  for (const response of seen) {
    expect(toNumber(response.header?.revision ?? 0)).toBeGreaterThanOrEqual(before + 1);
    for (const event of response.events) {
      expect(toNumber(event.kv?.modRevision ?? 0)).toBe(before + 1);
      expect(toBigInt(event.prevKv?.lease ?? 0)).toBe(id);
    }
  }
  expect(await revision(caller)).toBe(before + 1);
  // Encode each event without the fields that must differ.
  const shapes = seen.map(({ events }) =>
    events.map((event) => {
      const normalized = {
        ...event,
        kv: { ...event.kv, key: event.kv?.key.slice(prefix.length), modRevision: 0 },
        prevKv: undefined,
      };
      const encoded = wire.WatchResponse.encode({ events: [normalized as never] });
      return `${text(event.kv?.key ?? bytes('')).slice(prefix.length)} ${text(event.prevKv?.value ?? bytes(''))} ${Buffer.from(encoded).toString('hex')}`;
    }),
  );
  expect(new Set(shapes.map((shape) => shape.join())).size).toBe(1);
  return shapes[0];
}

test('C8 a revoke deletes keys in byte order, in one revision and one watch response, with the lease in prev_kv', async () => {
  const shape = (await leaseEndEvents('c8/', async (id) => void (await revoke(callerAt(2), id)))) as string[];
  expect(shape.map((line) => line.slice(0, 3))).toEqual(['a a', 'b b', 'c c']);
  // Type DELETE, and a key of one byte with nothing else in it.
  for (const line of shape) expect(line).toMatch(/^\w \w 5a07080112030a01\w\w$/);
});

test('C9 an expiry produces the same events as a revoke, byte for byte', async () => {
  const byRevoke = await leaseEndEvents('c9r/', async (id) => void (await revoke(callerAt(2), id)));
  expect(await leaseEndEvents('c9e/', async () => {})).toEqual(byRevoke);
});

test('C10 TimeToLive of an unknown, revoked or zero id returns TTL -1, granted TTL 0 and no keys', async () => {
  const { id } = await grant(firstCaller(), 60n);
  await firstCaller().put('c10/k', 'x', id);
  await firstCaller().revoke(id);
  for (const gone of [id, 0n, 987_654n, int64Max]) {
    for (const caller of callers) expect(await caller.timeToLive(gone)).toEqual({ ttl: -1, granted: 0, keys: [] });
  }
});

test('C11 TimeToLive of a missing lease does not crash a follower', async () => {
  const leader = await cluster.leader();
  for (const [i, member] of cluster.members.entries()) {
    if (member === leader) continue;
    for (let times = 0; times < 5; times++) expect((await callerAt(i).timeToLive(4_711n)).granted).toBe(0);
    expect(member.running).toBe(true);
  }
});

// ── keys on leases ───────────────────────────────────────────────────────────────────────────────────────────────────

test('C17 a put with an unknown lease returns NotFound, changes nothing and crashes no member', async () => {
  const before = await revision();
  for (const caller of callers) await expect(caller.put('c17/k', 'x', 171_717n)).rejects.toEqual(notFound);
  expect(await keyOf(firstCaller(), 'c17/k')).toBeUndefined();
  expect(await revision()).toBe(before);
  expect(cluster.members.every(({ running }) => running)).toBe(true);
});

test('C18 a key put on another lease belongs to that one alone', async () => {
  const [first, second] = [await grant(firstCaller(), 60n), await grant(firstCaller(), 60n)];
  await callerAt(0).put('c18/k', 'x', first.id);
  await callerAt(1).put('c18/k', 'x', second.id);
  for (const caller of callers) {
    expect((await caller.timeToLive(first.id)).keys).toEqual([]);
    expect((await caller.timeToLive(second.id)).keys).toEqual(['c18/k']);
  }
  await firstCaller().revoke(first.id);
  expect((await keyOf(firstCaller(), 'c18/k'))?.lease).toBe(second.id);
  await firstCaller().revoke(second.id);
  expect(await keyOf(firstCaller(), 'c18/k')).toBeUndefined();
});

test('C19 a put without a lease detaches the key from its lease', async () => {
  const { id } = await grant(firstCaller(), 60n);
  await firstCaller().put('c19/k', 'x', id);
  await callerAt(1).put('c19/k', 'y');
  await callerAt(2).revoke(id);
  expect(await keyOf(firstCaller(), 'c19/k')).toEqual({ value: 'y', lease: 0n, version: 2 });
});

test('C20 plain, keys-only, historical and serializable reads all return a key’s lease', async () => {
  const { id } = await grant(firstCaller(), 60n);
  const at = await put(firstCaller(), { key: bytes('c20/k'), value: bytes('x'), lease: toInt64(id) });
  const request = { key: bytes('c20/k') };
  for (const caller of callers) {
    for (const more of [{}, { keysOnly: true }, { revision: at }, { serializable: true }]) {
      const { kvs } = await range(caller, { ...request, ...more });
      expect(kvs.map(({ lease }) => toBigInt(lease))).toEqual([id]);
    }
  }
  const counted = await range(firstCaller(), { ...request, countOnly: true });
  expect([toNumber(counted.count), counted.kvs]).toEqual([1, []]);
  await firstCaller().revoke(id);
  expect(toBigInt((await range(firstCaller(), { ...request, revision: at })).kvs[0]?.lease ?? 0)).toBe(id);
});

test('C21 ignore_lease keeps the lease, ignore_value moves the key to another, and invalid uses are rejected', async () => {
  const [first, second] = [await grant(firstCaller(), 60n), await grant(firstCaller(), 60n)];
  const key = bytes('c21/k');
  await put(firstCaller(), { key, value: bytes('v'), lease: toInt64(first.id) });
  await put(callerAt(1), { key, value: bytes('w'), ignoreLease: true });
  expect(await keyOf(callerAt(2), 'c21/k')).toEqual({ value: 'w', lease: first.id, version: 2 });
  const expectRejected = async (message: object, errorText: string): Promise<void> =>
    expect(put(firstCaller(), { key, ...message })).rejects.toEqual({ code: 3, text: `etcdserver: ${errorText}` });
  await expectRejected({ value: bytes('x'), ignoreLease: true, lease: toInt64(second.id) }, 'lease is provided');
  await expectRejected({ key: bytes('c21/missing'), ignoreLease: true }, 'key not found');
  await expectRejected({ value: bytes('x'), ignoreValue: true }, 'value is provided');
  const before = await revision();
  expect(await put(firstCaller(), { key, ignoreValue: true, lease: toInt64(second.id) })).toBe(before + 1);
  expect(await keyOf(firstCaller(), 'c21/k')).toEqual({ value: 'w', lease: second.id, version: 3 });
  expect((await firstCaller().timeToLive(first.id)).keys).toEqual([]);
});

test('C24 a keep-alive concurrent with a 10,000-key revoke returns TTL 0 or a revision before the revoke', {
  tags: ['slow'],
}, async () => {
  const { id } = await grant(firstCaller(), 120n);
  await attachKeys(firstCaller(), 'c24/', 10_000, 10, id);
  const responses = await renewWhile(id, () => revoke(callerAt(1), id));
  expect(responses.ended).toBeGreaterThan(0);
  for (const at of responses.alive) expect(at).toBeLessThan(responses.revision);
  expect(await firstCaller().count('c24/', 'c240')).toBe(0);
  expect((await keepAlive(callerAt(2).client, [id]))[0]).toBe(0);
});

test('C25 a key that is deleted and recreated without its lease outlives the lease', async () => {
  const { id } = await grant(firstCaller(), 60n);
  await firstCaller().put('c25/k', 'x', id);
  expect(await callerAt(1).delete('c25/k')).toBe(1);
  await callerAt(2).put('c25/k', 'y');
  await firstCaller().revoke(id);
  expect(await keyOf(firstCaller(), 'c25/k')).toEqual({ value: 'y', lease: 0n, version: 1 });
});

test('C26 a txn fails without effect if its chosen branch uses an unknown lease; the other branch is not checked', async () => {
  const before = await revision();
  const unknown = putOp('c26/b', { lease: 262_626 });
  for (const caller of callers) {
    await expect(txn(caller, { success: [putOp('c26/a'), unknown] })).rejects.toEqual(notFound);
    const never = [{ key: bytes('c26/a'), target: 0, result: 0, version: 77 }];
    await expect(txn(caller, { compare: never, failure: [putOp('c26/a'), unknown] })).rejects.toEqual(notFound);
  }
  const inside = { requestTxn: { success: [putOp('c26/c'), unknown], failure: [] } };
  await expect(txn(firstCaller(), { success: [putOp('c26/a'), inside] })).rejects.toEqual(notFound);
  expect([await revision(), await firstCaller().count('c26/', 'c260')]).toEqual([before, 0]);
  expect((await txn(firstCaller(), { success: [putOp('c26/a')], failure: [unknown] })).succeeded).toBe(true);
  expect(await revision()).toBe(before + 1);
});

test('C27 duplicate keys are rejected; lease compares treat missing keys as 0 and cover all keys of a range', async () => {
  const twice = { code: 3, text: 'etcdserver: duplicate key given in txn request' };
  for (const caller of callers) {
    await expect(txn(caller, { success: [putOp('c27/x'), putOp('c27/x')] })).rejects.toEqual(twice);
  }
  const { id } = await grant(firstCaller(), 60n, 2_727n);
  await firstCaller().put('c27/k', 'x', id);
  await firstCaller().put('c27/l', 'x', id);
  const [equal, greater, less, notEqual] = [0, 1, 2, 3];
  const holds = async (key: string, result: number | undefined, lease: number, rangeEnd = ''): Promise<boolean> => {
    const compare = [{ key: bytes(key), rangeEnd: bytes(rangeEnd), target: 4, result: result ?? 0, lease }];
    return (await txn(firstCaller(), { compare })).succeeded;
  };
  expect(
    await Promise.all([
      holds('c27/k', equal, 2_727),
      holds('c27/k', notEqual, 2_727),
      holds('c27/k', greater, 2_726),
      holds('c27/k', less, 2_728),
      holds('c27/none', equal, 0),
      holds('c27/none', notEqual, 0),
      holds('c27/', equal, 2_727, 'c270'),
    ]),
  ).toEqual([true, false, true, true, true, false, true]);
  await callerAt(1).put('c27/m', 'x');
  expect(await holds('c27/', equal, 2_727, 'c270')).toBe(false);
});

test('C29 after a linearizable read, every member lists exactly the existing leases and their keys', async () => {
  const before = new Set(await firstCaller().leases());
  const ids = await Promise.all(Array.from({ length: 40 }, (_, i) => callerAt(i).grant(600)));
  for (const caller of callers) {
    await caller.count('c29');
    expect(new Set(await caller.leases())).toEqual(new Set([...before, ...ids]));
  }
  const id = ids[0] as bigint;
  await Promise.all(['z', 'y', 'x'].map((name, i) => callerAt(i).put(`c29/${name}`, 'v', id)));
  for (const caller of callers) {
    expect(new Set((await caller.timeToLive(id)).keys)).toEqual(new Set(['c29/x', 'c29/y', 'c29/z']));
  }
  await Promise.all(ids.map((each) => firstCaller().revoke(each)));
});

// ── keep-alive ───────────────────────────────────────────────────────────────────────────────────────────────────────

/** Renews the leases on one stream, which must end with OK, and returns the TTLs. */
async function keepAlive(client: WireClient, ids: readonly bigint[]): Promise<number[]> {
  const stream = client.keepAlive();
  for (const id of ids) stream.send({ ID: toInt64(id) });
  stream.raw.end();
  const ttls: number[] = [];
  for (const id of ids) {
    const response = await stream.next();
    expect(toBigInt(response.ID)).toBe(id);
    ttls.push(toNumber(response.TTL));
  }
  expect(await stream.raw.status).toMatchObject({ code: 0 });
  return ttls;
}

/**
 * Renews `id` continuously through every member while `end` revokes it. Returns the header revisions of the successful
 * renewals.
 */
async function renewWhile(
  id: bigint,
  end: () => Promise<number>,
): Promise<{ readonly alive: readonly number[]; readonly ended: number; readonly revision: number }> {
  const alive: number[] = [];
  let ended = 0;
  const renewers = callers.map(async ({ client }) => {
    const stream = client.keepAlive();
    for (let ttl = 1; ttl > 0;) {
      stream.send({ ID: toInt64(id) });
      const response = await stream.next();
      ttl = toNumber(response.TTL);
      if (ttl > 0) alive.push(toNumber(response.header?.revision ?? 0));
    }
    ended++;
    stream.raw.end();
  });
  const at = await end();
  await Promise.all(renewers);
  return { alive, ended, revision: at };
}

test('C30 unknown, zero and live ids get TTL 0, 0 and the full TTL, in order, and the stream stays open', async () => {
  const { id } = await grant(firstCaller(), 30n);
  for (const { client } of callers) {
    const stream = client.keepAlive();
    for (let round = 0; round < 2; round++) {
      for (const each of [303_030n, 0n, id]) stream.send({ ID: toInt64(each) });
      const responses = [await stream.next(), await stream.next(), await stream.next()];
      expect(responses.map((response) => [toBigInt(response.ID), toNumber(response.TTL)])).toEqual([
        [303_030n, 0],
        [0n, 0],
        [id, 30],
      ]);
    }
    stream.raw.end();
    expect(await stream.raw.status).toMatchObject({ code: 0 });
  }
});

test('C61 under load, a successful keep-alive has a revision before the revoke of its lease', async () => {
  let loading = true;
  const load = Promise.all(
    callers.map(async (caller) => {
      for (let i = 0; loading; i++) await caller.put(`c61/load/${i % 50}`);
    }),
  );
  let seen = 0;
  await Promise.all(
    Array.from({ length: 12 }, async (_, i) => {
      const { id } = await grant(callerAt(i), 60n);
      await callerAt(i).put(`c61/k/${i}`, 'x', id);
      const { alive, revision: at } = await renewWhile(id, async () => {
        await pause(100 + 30 * i);
        return revoke(callerAt(i + 1), id);
      });
      for (const header of alive) expect(header).toBeLessThan(at);
      seen += alive.length;
    }),
  );
  loading = false;
  await load;
  expect(seen).toBeGreaterThan(50);
});

test('C75 a retried revoke returns NotFound, and a retried grant with an explicit id is rejected', async () => {
  await grant(firstCaller(), 60n, 7_575n);
  await expect(grant(callerAt(1), 60n, 7_575n)).rejects.toMatchObject({ code: 9 });
  await revoke(callerAt(2), 7_575n);
  await expect(revoke(firstCaller(), 7_575n)).rejects.toEqual(notFound);
  expect(await grant(firstCaller(), 60n, 7_575n)).toMatchObject({ id: 7_575n });
  await firstCaller().revoke(7_575n);
});

test('C76 after compacting at a revoke’s revision, earlier watches are canceled and earlier reads are rejected', {
  tags: ['slow'],
}, async () => {
  const { id } = await grant(firstCaller(), 60n);
  await callerAt(1).put('c76/a', 'x', id);
  await callerAt(2).put('c76/b', 'x', id);
  const at = await revoke(firstCaller(), id);
  const path = '/etcdserverpb.KV/Compact';
  await callerAt(1).client.call(path, wire.CompactionRequest, wire.CompactionResponse, {
    revision: at,
    physical: true,
  });
  const keys = { key: bytes('c76/'), rangeEnd: bytes('c760') };
  for (const caller of callers) {
    await caller.count('c76');
    const watch = caller.client.watch();
    watch.send({ createRequest: { ...keys, startRevision: at - 1 } });
    expect((await watch.next()).created).toBe(true);
    const ended = await watch.next();
    expect([ended.canceled, toNumber(ended.compactRevision), ended.events]).toEqual([true, at, []]);
    watch.raw.cancel();
    await expect(range(caller, { ...keys, revision: at - 1 })).rejects.toEqual({
      code: 11,
      text: 'etcdserver: mvcc: required revision has been compacted',
    });
    expect(toNumber((await range(caller, { ...keys, revision: at })).count)).toBe(0);
  }
});

test('C77 revoking 20,000 keys sends fragments of one revision, and reads see all keys or none', {
  tags: ['slow'],
}, async () => {
  const count = 20_000;
  const { id } = await grant(firstCaller(), 300n);
  await attachKeys(firstCaller(), 'c77/', count, 200, id);
  const before = await revision();
  const keys = { key: bytes('c77/'), rangeEnd: bytes('c770') };
  const next = await startWatch(callerAt(1), { ...keys, startRevision: before + 1, prevKv: true, fragment: true });
  const counts = new Set<number>();
  let reading = true;
  const readers = Promise.all(
    callers.map(async (caller) => {
      while (reading) counts.add(await caller.count('c77/', 'c770'));
    }),
  );
  await revoke(firstCaller(), id);
  const names: string[] = [];
  let fragments = 0;
  for (let more = true; more; fragments++) {
    const { events, fragment } = await next();
    for (const { kv } of events) {
      expect(toNumber(kv?.modRevision ?? 0)).toBe(before + 1);
      names.push(text(kv?.key ?? bytes('')));
    }
    more = fragment;
  }
  reading = false;
  await readers;
  expect(fragments).toBeGreaterThan(1);
  expect(names).toHaveLength(count);
  expect(names).toEqual([...names].sort());
  expect([...counts].every((seen) => seen === 0 || seen === count)).toBe(true);
});

// ── locks, elections, alarms ─────────────────────────────────────────────────────────────────────────────────────────

/** Counts the keys in the queue of a lock or election. */
const queued = (name: string): Promise<number> => firstCaller().count(`${name}/`, `${name}0`);

async function untilQueued(name: string, count: number): Promise<void> {
  for (let tries = 0; (await queued(name)) !== count; tries++) {
    if (tries > 500) throw new Error(`${name} has ${await queued(name)} keys, not ${count}`);
    await pause(10);
  }
}

test('C70 Lock: key format, FIFO order, reentry, unlocking a missing key, lease 0 and an unknown lease', async () => {
  const call = (caller: TestClient, method: string, fields: Fields) =>
    plainCall(caller.client, `Lock/${method}`, fields);
  const leases = [];
  for (let i = 0; i < 4; i++) leases.push(await firstCaller().grant(60, 0x7000n + BigInt(i)));
  const keyOf = (lease: bigint): string => `c70/${lease.toString(16)}`;
  const [holder, ...others] = leases as [bigint, ...bigint[]];
  for (const caller of callers) {
    expect(await call(caller, 'Lock', { name: 'c70', lease: Number(holder) })).toMatchObject({ key: keyOf(holder) });
  }
  const order: string[] = [];
  const waiting: Promise<void>[] = [];
  for (const [i, lease] of others.entries()) {
    const locked = call(callerAt(i), 'Lock', { name: 'c70', lease: Number(lease) });
    waiting.push(
      locked.then(async (response) => {
        order.push((response as { key: string }).key);
        await call(callerAt(i + 1), 'Unlock', { key: keyOf(lease) });
      }),
    );
    await untilQueued('c70', i + 2);
  }
  expect(order).toEqual([]);
  expect(await call(callerAt(2), 'Unlock', { key: keyOf(holder) })).toMatchObject({ header: {} });
  await Promise.all(waiting);
  expect(order).toEqual(others.map(keyOf));
  expect(await call(firstCaller(), 'Unlock', { key: 'c70/none' })).toMatchObject({ header: {} });
  expect(await call(firstCaller(), 'Lock', { name: 'c70', lease: 70_707 })).toEqual({ code: 2, text: notFound.text });
  const { key } = (await call(callerAt(1), 'Lock', { name: 'c70z', lease: 0 })) as { key: string };
  const own = BigInt(`0x${key.split('/')[1]}`);
  expect((await firstCaller().timeToLive(own)).granted).toBe(60);
  await firstCaller().revoke(own);
});

test('C56, C58 a waiter fails as soon as its lease is revoked, and an abandoned call leaves no key', async () => {
  const [holder, dying, late] = [
    await firstCaller().grant(60),
    await firstCaller().grant(60),
    await firstCaller().grant(60),
  ] as const;
  const lock = (caller: TestClient, lease: bigint, timeoutMs?: number) =>
    plainCall(caller.client, 'Lock/Lock', { name: 'c56', lease: toInt64(lease) }, timeoutMs);
  await lock(firstCaller(), holder);
  const waiting = lock(callerAt(1), dying);
  await untilQueued('c56', 2);
  await revoke(callerAt(2), dying);
  expect(await waiting).toEqual({ code: 2, text: 'mutex: session is expired' });
  expect(await lock(callerAt(2), late, 300)).toMatchObject({ code: 4 });
  await untilQueued('c56', 1);
  const campaign = { name: 'c58', lease: toInt64(late), value: 'v' };
  await plainCall(firstCaller().client, 'Election/Campaign', { ...campaign, lease: toInt64(holder) });
  expect(await plainCall(callerAt(1).client, 'Election/Campaign', campaign, 300)).toMatchObject({ code: 4 });
  await untilQueued('c58', 1);
  for (const lease of [holder, late]) await firstCaller().revoke(lease);
});

test('C71 candidates are elected in order, former leaders have no effect, and Observe reports every change', async () => {
  const call = (caller: TestClient, method: string, fields: Fields) =>
    plainCall(caller.client, `Election/${method}`, fields);
  const [first, second] = [await firstCaller().grant(60), await firstCaller().grant(60)] as const;
  const now = (caller: TestClient) => call(caller, 'Leader', { name: 'c71' });
  expect(await now(firstCaller())).toEqual({ code: 2, text: 'election: no leader' });
  const observer = observe(callerAt(2).client, 'c71');
  const seen = async (): Promise<string> => (await observer.next()).replace(/^.*=(.*) c.*$/, '$1');
  const campaign = async (caller: TestClient, lease: bigint, value: string) =>
    (await call(caller, 'Campaign', { name: 'c71', lease: toInt64(lease), value })) as { leader: Fields };
  const { leader } = await campaign(firstCaller(), first, 'one');
  const held: Fields = { ...leader, lease: toInt64(first) };
  expect(await seen()).toBe('one');
  const waiting = campaign(callerAt(1), second, 'two');
  await untilQueued('c71', 2);
  await call(callerAt(1), 'Proclaim', { leader: held, value: 'again' });
  expect(await seen()).toBe('again');
  expect(await call(callerAt(2), 'Resign', { leader: held })).toMatchObject({ header: {} });
  await waiting;
  expect(await seen()).toBe('two');
  expect(await call(firstCaller(), 'Proclaim', { leader: held, value: 'late' })).toEqual({
    code: 2,
    text: 'election: not leader',
  });
  expect(await call(firstCaller(), 'Resign', { leader: held })).toMatchObject({ header: {} });
  for (const caller of callers) expect(await now(caller)).toMatchObject({ kv: { value: 'two' } });
  observer.raw.cancel();
  for (const lease of [first, second]) await firstCaller().revoke(lease);
});

test('C50 NOSPACE rejects grants and puts but allows deletes, revokes and keep-alives; CORRUPT rejects all writes', {
  tags: ['slow'],
}, async () => {
  const alarm = (action: number, kind: number) =>
    firstCaller().client.call('/etcdserverpb.Maintenance/Alarm', wire.AlarmRequest, wire.AlarmResponse, {
      action,
      memberID: 1,
      alarm: kind,
    });
  const [activate, deactivate, noSpace, corrupt] = [1, 2, 1, 2] as const;
  const [kept, revoked, expiring] = [
    await firstCaller().grant(60),
    await firstCaller().grant(60),
    await firstCaller().grant(2),
  ] as const;
  await firstCaller().put('c50/kept', 'x', kept);
  await firstCaller().put('c50/expiring', 'x', expiring);
  await alarm(activate, noSpace);
  const full = { code: 8, text: 'etcdserver: mvcc: database space exceeded' };
  for (const caller of callers) {
    await expect(caller.grant(60)).rejects.toEqual(full);
    await expect(caller.put('c50/more')).rejects.toEqual(full);
    await expect(txn(caller, { success: [putOp('c50/more')] })).rejects.toEqual(full);
  }
  expect(await keepAlive(callerAt(1).client, [kept])).toEqual([60]);
  await callerAt(2).revoke(revoked);
  for (let tries = 0; (await firstCaller().count('c50/expiring')) > 0 && tries < 300; tries++) await pause(20);
  expect((await firstCaller().timeToLive(expiring)).granted).toBe(0);
  expect(await callerAt(1).delete('c50/kept')).toBe(1);
  await alarm(deactivate, noSpace);
  await firstCaller().put('c50/more', 'x', kept);
  await alarm(activate, corrupt);
  const damaged = { code: 15, text: 'etcdserver: corrupt cluster' };
  for (const caller of callers) {
    await expect(caller.put('c50/more')).rejects.toEqual(damaged);
    await expect(caller.revoke(kept)).rejects.toEqual(damaged);
  }
  expect(await keepAlive(callerAt(1).client, [kept])).toEqual([60]);
  await alarm(deactivate, corrupt);
  await callerAt(2).revoke(kept);
});

// ── faults and overload ──

test('C16 during leader changes, each keep-alive succeeds or fails with a retryable code', {
  tags: ['slow'],
}, async () => {
  const { id } = await grant(firstCaller(), 20n);
  const outcomes: string[] = [];
  let moving = true;
  const renewers = callers.map(async ({ client }) => {
    while (moving) {
      const stream = client.keepAlive();
      try {
        while (moving) {
          stream.send({ ID: toInt64(id) });
          outcomes.push(`TTL ${toNumber((await stream.next()).TTL)}`);
          await pause(2);
        }
        stream.raw.end();
      } catch (status) {
        outcomes.push(`code ${(status as { code: number }).code}`);
        await pause(20);
      }
    }
  });
  for (let moves = 0; moves < 3; moves++) {
    const leader = await cluster.leader();
    await moveLeader(leader);
    await retry(async () => expect(await keepAlive(firstCaller().client, [id])).toEqual([20]));
  }
  moving = false;
  await Promise.all(renewers);
  expect(new Set(outcomes.map((outcome) => outcome.replace('code 14', 'TTL 20')))).toEqual(new Set(['TTL 20']));
});

/** Transfers leadership to the next member. */
async function moveLeader(leader: MemberProcess): Promise<void> {
  const path = '/etcdserverpb.Cluster/MemberList';
  const { members } = await firstCaller().client.call(path, wire.MemberListRequest, wire.MemberListResponse, {});
  const from = cluster.members.indexOf(leader);
  const target = members.find(({ name }) => name === cluster.members[(from + 1) % 3]?.name);
  const request = { targetID: target?.ID ?? 0 };
  const move = '/etcdserverpb.Maintenance/MoveLeader';
  await callerAt(from).client.call(move, wire.MoveLeaderRequest, wire.MoveLeaderResponse, request);
}

test('C49 a 1 MiB POST to /leases on the peer port closes the connection without leaking memory', {
  tags: ['slow'],
}, async () => {
  const member = cluster.members[0] as MemberProcess;
  const before = residentBytes(member.pid);
  for (let times = 0; times < 20; times++) {
    const socket = await RawSocket.connected(member.peerPort);
    socket.send(`POST /leases HTTP/1.1\r\nHost: x\r\nContent-Length: 1048576\r\n\r\n${'x'.repeat(1_048_576)}`);
    expect(await socket.closedWithin(5_000)).toBe(true);
    expect(socket.received.toString()).not.toMatch(/^HTTP\/1.1 200/);
  }
  expect(residentBytes(member.pid) - before).toBeLessThan(64 * 1024 * 1024);
  await firstCaller().put('c49/k');
});

test('C52 the member releases 10,000 keep-alive streams within a minute of losing their connections', {
  tags: ['slow'],
  timeout: 120_000,
}, async () => {
  const member = cluster.members[1] as MemberProcess;
  const openStreams = async (): Promise<number> => {
    const page = await (await fetch(`http://${member.endpoint}/metrics`)).text();
    const sum = (name: string): number =>
      page
        .split('\n')
        .filter((row) => row.startsWith(`${name}{`) && row.includes('grpc_method="LeaseKeepAlive"'))
        .reduce((total, row) => total + Number(row.split(' ').at(-1)), 0);
    return sum('grpc_server_started_total') - sum('grpc_server_handled_total');
  };
  const openFiles = async (): Promise<number> => {
    const page = await (await fetch(`http://${member.endpoint}/metrics`)).text();
    return Number(/^process_open_fds (\d+)/m.exec(page)?.[1]);
  };
  const before = { streams: await openStreams(), files: await openFiles() };
  const id = await firstCaller().grant(120);
  const proxy = new TcpProxy({ host: '127.0.0.1', port: member.clientPort });
  await proxy.listen();
  const many = Array.from({ length: 50 }, () => openConnection(`127.0.0.1:${proxy.port}`));
  const streams = many.flatMap(({ client }) => Array.from({ length: 200 }, () => client.keepAlive()));
  for (const stream of streams) stream.send({ ID: toInt64(id) });
  await Promise.all(streams.map(async (stream) => expect(toNumber((await stream.next()).TTL)).toBe(120)));
  expect(await openStreams()).toBeGreaterThanOrEqual(before.streams + 10_000);
  proxy.cut();
  const endMs = performance.now() + 60_000;
  while ((await openStreams()) > before.streams || (await openFiles()) > before.files + 5) {
    if (performance.now() > endMs) throw new Error(`${await openStreams()} streams, ${await openFiles()} files`);
    await pause(50);
  }
  for (const connection of many) connection.close();
  await proxy.close();
});

test('C68 after the preceding tests, all members have the same state, also after a log replay', async () => {
  const [digest, ...others] = await settledDigests(cluster);
  expect(others).toEqual([]);
  const member = cluster.members[2] as MemberProcess;
  await member.stop('SIGKILL');
  member.start();
  await cluster.ready(60_000);
  expect((await settledDigests(cluster)).size).toBe(1);
  expect(digest).toMatch(/^[0-9a-f]+$/);
}, 120_000);

test('C5 leases with negative ids survive a full restart with their keys, and can be revoked', {
  tags: ['slow'],
  timeout: 120_000,
}, async () => {
  for (const id of [-1n, int64Min]) {
    await retry(() => firstCaller().grant(600, id));
    await retry(() => firstCaller().put(`c5/${id}`, 'x', id));
  }
  await Promise.all(cluster.members.map((member) => member.stop('SIGKILL')));
  for (const member of cluster.members) member.start();
  await cluster.ready(60_000);
  expect((await settledDigests(cluster)).size).toBe(1);
  for (const caller of callers) {
    await retry(() => caller.count('c5'));
    const listed = await caller.leases();
    for (const id of [-1n, int64Min]) {
      expect(listed).toContain(id);
      expect((await retry(() => caller.timeToLive(id))).keys).toEqual([`c5/${id}`]);
    }
  }
  for (const id of [-1n, int64Min]) await retry(() => callerAt(1).revoke(id));
  expect(await retry(() => firstCaller().count('c5/', 'c50'))).toBe(0);
});

test('C59 without a leader, hasleader streams fail with "no leader" after 3 election timeouts, and others stay open', {
  tags: ['slow'],
  timeout: 120_000,
}, async () => {
  const hasLeader = { hasleader: 'true' };
  const [survivor, ...others] = cluster.members as [MemberProcess, MemberProcess, MemberProcess];
  const { client } = firstCaller();
  const { id } = await grant(firstCaller(), 600n);
  const create = { createRequest: { key: bytes('c59') } };
  const requiringLeader = { renewals: client.keepAlive(hasLeader), watch: client.watch(hasLeader) };
  const ordinary = { renewals: client.keepAlive(), watch: client.watch() };
  for (const { renewals, watch } of [requiringLeader, ordinary]) {
    renewals.send({ ID: toInt64(id) });
    watch.send(create);
    await renewals.next();
    await watch.next();
  }
  await Promise.all(others.map((member) => member.stop('SIGKILL')));
  const fromMs = performance.now();
  const ended = await Promise.all([requiringLeader.renewals.raw.status, requiringLeader.watch.raw.status]);
  for (const status of ended) expect(status).toEqual({ code: 14, text: 'etcdserver: no leader' });
  // The leader may need up to two election timeouts to step down.
  expect(performance.now() - fromMs).toBeLessThan(6_000);
  const open = Symbol('open');
  const stillOpen = (status: Promise<unknown>): Promise<unknown> => Promise.race([status, pause(500).then(() => open)]);
  expect(await stillOpen(ordinary.renewals.raw.status)).toBe(open);
  expect(await stillOpen(ordinary.watch.raw.status)).toBe(open);
  for (const member of others) member.start();
  await cluster.ready(60_000);
  expect(survivor.running).toBe(true);
  await retry(() => callerAt(1).put('c59', 'x'));
  expect((await ordinary.watch.next()).events).toHaveLength(1);
});
