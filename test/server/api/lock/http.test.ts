/** Tests HTTP locks through the JSON gateway of one member. test/sim/api/http-locks adds a cluster and faults. */
import { expect, onTestFinished, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { decodeIdentity, formatIdentity } from '../../../../src/client/listing/identity.ts';
import { AuditLog } from '../../../../src/server/api/audit/log.ts';
import { validMs } from '../../../../src/server/api/lock/http/renewal.ts';
import type { TestMember } from '../../../../src/testing/member.ts';
import { put } from '../../../core/state/support/commands.ts';
import { Cluster } from '../../../sim/api/cluster.ts';
import { HttpLock } from '../../../sim/api/http-locks/http-lock.ts';
import { Stub } from '../../../sim/api/stub.ts';
import { HttpStream, httpRequest } from '../gateway/http-client.ts';
import { bytes, Fixture } from '../wire-client.ts';

async function start() {
  const auditLines = [];
  const fixture = await Fixture.start({ audit: new AuditLog({ info: (msg) => auditLines.push(msg) }, () => 0) });
  onTestFinished(async () => {
    await fixture.stop();
    expect(fixture.bugs).toEqual([]);
  });
  const { member } = fixture;
  const post = async (path, request) => {
    const text = typeof request === 'string' ? request : JSON.stringify(request);
    const { status, body } = await httpRequest(fixture.port, path, text);
    return { status, ...JSON.parse(body) };
  };
  const call = (verb, request) => post(`/v1/locks/${verb}`, request);
  const keys = async () => (await post('/v3/kv/range', { key: btoa('\0'), range_end: btoa('\0') })).kvs ?? [];
  return { fixture, member, post, call, keys, auditLines };
}

test('a lock takes two writes, has the key of the Lock RPC, and leaves no lease and no audit line', async () => {
  const { member, call, keys, auditLines } = await start();
  const lock = await call('acquire', { name: 'invoice/42', label: 'py-1' });
  expect(lock).toMatchObject({ status: 200, id: expect.stringMatching(/^[\w.-]+$/), ttl_ms: 15_000 });
  const [kv] = await keys();
  expect([atob(kv.key), kv.create_revision]).toEqual([`invoice/42/${BigInt(kv.lease).toString(16)}`, lock.token]);
  expect(formatIdentity(decodeIdentity(Buffer.from(kv.value, 'base64')))).toBe('127.0.0.1 (py-1)');
  expect(await call('renew', { id: lock.id })).toEqual({ status: 200, valid_ms: 14_890, ttl_ms: 15_000 });
  expect(await call('release', { id: lock.id })).toEqual({ status: 200, released: true });
  expect([member.proposed.length, member.state.lessor.count, auditLines]).toEqual([2, 0, []]);
});

test('a lock that is held is refused without a write, and the message names its holder', async () => {
  const { member, call } = await start();
  const { token } = await call('acquire', { name: 'x', label: 'py-1' });
  const message = `leasehold: the lock is held: the holder is 127.0.0.1 (py-1), with the token ${token}`;
  expect(await call('acquire', { name: 'x' })).toMatchObject({ status: 409, message });
  expect(member.proposed).toHaveLength(1);
  expect(await call('acquire', { name: 'x', wait: '20ms' })).toMatchObject({ status: 409, message });
  await expect.poll(() => member.state.lessor.count).toBe(1);
});

test('data and longer names under a name do not hold its lock', async () => {
  const { member, call } = await start();
  member.put('x/total', '1');
  for (const name of ['x/y', 'x']) expect(await call('acquire', { name })).toMatchObject({ status: 200 });
});

test('a waiter follows the holder with two writes too, and a repeated release does not end it', async () => {
  const { member, call } = await start();
  const first = await call('acquire', { name: 'x' });
  const waiting = call('acquire', { name: 'x', wait: '1m' });
  await expect.poll(() => member.hub.count).toBe(2);
  await call('release', { id: first.id });
  const second = await waiting;
  expect([Number(second.token) > Number(first.token), member.proposed.length]).toEqual([true, 3]);
  expect(await call('release', { id: first.id })).toEqual({ status: 200, released: false });
  expect(await call('renew', { id: second.id })).toMatchObject({ status: 200 });
});

test('a waiter that hangs up leaves no key and no lease', async () => {
  const { fixture, member, call } = await start();
  await call('acquire', { name: 'x' });
  const waiter = HttpStream.post(fixture.port, '/v1/locks/acquire', '{"name":"x","wait":"1m"}');
  await expect.poll(() => member.hub.count).toBe(2);
  waiter.socket.end();
  await expect.poll(() => [member.state.keyCount, member.state.lessor.count, member.hub.count]).toEqual([1, 1, 0]);
});

test('a failed renewal suggests a command with the name of the lock', async () => {
  const { call } = await start();
  const { id } = await call('acquire', { name: 'café/order 7' });
  await call('release', { id });
  expect((await call('renew', { id })).message).toContain("`leasectl why 'café/order 7'`");
});

test('a method other than POST gets 405', async () => {
  const { fixture } = await start();
  const { status, headers } = await httpRequest(fixture.port, '/v1/locks/acquire', '', { method: 'GET' });
  expect([status, headers.allow]).toEqual([405, 'POST']);
});

test('a waiter whose key is deleted is told to try again', async () => {
  const { member, post, call, keys } = await start();
  await call('acquire', { name: 'x' });
  const waiting = call('acquire', { name: 'x', wait: '1m' });
  await expect.poll(() => member.hub.count).toBe(2);
  await post('/v3/kv/deleterange', { key: (await keys())[1].key });
  expect(await waiting).toMatchObject({ status: 503, message: expect.stringContaining('lost its place') });
});

test.each([
  ['its key is deleted', 'released or unlocked', ({ post }, { key }) => post('/v3/kv/deleterange', { key })],
  ['its lease is revoked', 'revoked', ({ post }, { lease }) => post('/v3/lease/revoke', { ID: lease })],
  [
    'its key is deleted while its lease has another',
    'it has ended',
    ({ member, post }, { key, lease }) => {
      member.apply(put('other', '', { lease: BigInt(lease) }));
      return post('/v3/kv/deleterange', { key });
    },
  ],
])('a renewal fails with the cause after %s', async (_what, cause, end) => {
  const started = await start();
  const { id } = await started.call('acquire', { name: 'x' });
  await end(started, (await started.keys())[0]);
  expect(await started.call('renew', { id })).toMatchObject({ status: 404, message: expect.stringContaining(cause) });
});

test.each([
  ['acquire', '', '"name" must be text'],
  ['acquire', { name: 'x'.repeat(1_025) }, '1 to 1024 bytes'],
  ['acquire', 'name=x', 'the form is {"name":"invoice/42","ttl":"15s","wait":"30s","label":"worker-1"}'],
  ['acquire', '["x"]', 'not a JSON object'],
  ['acquire', { name: 'x', timeout: '5s' }, 'there is no field "timeout"; the form is {"name"'],
  ['acquire', { name: 'x', ttl: 15 }, '"ttl" is not a string; the form is'],
  ['acquire', { name: 'x', ttl: '15' }, '"ttl" must be a duration with a unit, from "2s" to "24h"'],
  ['acquire', { name: 'x', ttl: '1s' }, '"ttl" must be'],
  ['acquire', { name: 'x', ttl: '25h' }, '"ttl" must be'],
  ['acquire', { name: 'x', wait: '-1s' }, '"wait" must be a duration with a unit, from "0s" to "1h"'],
  ['renew', {}, '"id" must be'],
  ['renew', { name: 'x' }, 'the form is {"id":"ID"}'],
  ['release', { id: '1234' }, '"id" must be'],
  ['release', { id: `${btoa('data/x')}.2` }, '"id" must be'],
])('%s refuses %j with 400', async (verb, request, text) => {
  const { member, call } = await start();
  expect(await call(verb, request)).toMatchObject({ status: 400, message: expect.stringContaining(text) });
  expect(member.proposed).toEqual([]);
});

test('a renewal just after the expiry is not reported as the last one before it', async () => {
  const { member, post, call, keys } = await start();
  const { id } = await call('acquire', { name: 'x' });
  const [{ lease }] = await keys();
  const { lessor } = member.state;
  Object.assign(member.leaseHistory, { hostMs: 1, monoMs: performance.now() });
  const expired = { id: BigInt(lease), stamp: lessor.stampAt(lessor.slotOf(BigInt(lease))) };
  member.apply({ type: 'expire', term: member.term, leases: [expired] });
  expect(await call('renew', { id })).toMatchObject({ status: 404, message: expect.stringContaining('it expired') });
  expect((await post('/v1/lease/explain', { id: lease })).renewals).toMatchObject({ only_granted: true });
});

test('the ID of the longest name is accepted', async () => {
  const { call } = await start();
  const { id } = await call('acquire', { name: 'ü'.repeat(512) });
  expect(await call('release', { id })).toEqual({ status: 200, released: true });
});

test('after a recovery, a call waits if its wait is long enough, and is otherwise told why and how long', async () => {
  const { member, call } = await start();
  member.apply({ type: 'beginWait', locksMs: 40_000, leasedKeysMs: 0, isExact: true, timeMs: 1 });
  member.recoveryWait = { locksMs: 40_000, leasedKeysMs: 0 };
  const message = expect.stringMatching(/locks wait after a recovery.*40 s are left/);
  for (const wait of ['0s', '30s']) {
    expect(await call('acquire', { name: 'x', wait })).toMatchObject({ status: 503, message });
  }
  const waiting = call('acquire', { name: 'x', wait: '1m' });
  await expect.poll(() => member.proposed.length).toBe(4);
  member.apply({ type: 'shortenWait', leftMs: 0 });
  member.recoveryWait = { locksMs: 0, leasedKeysMs: 0 };
  expect(await waiting).toMatchObject({ status: 200 });
});

test('a member that is cut off refuses all three calls at once', async () => {
  const { member, call } = await start();
  const { id } = await call('acquire', { name: 'x' });
  member.isCutOff = true;
  const responses = [call('acquire', { name: 'y' }), call('renew', { id }), call('release', { id })];
  expect((await Promise.all(responses)).map(({ status }) => status)).toEqual([503, 503, 503]);
});

test.each([0, 60_000, 3_600_000])('F6: after a wait of %i ms, the validity allows for both clocks', (waitedMs) => {
  const [memberRate, callerRate] = [1.002, 0.998];
  expect(validMs(waitedMs, 15_000) / callerRate).toBeLessThan((waitedMs + 15_000) / memberRate);
});

function startCluster() {
  const cluster = new Cluster(1n, 3);
  onTestFinished(() => cluster.stop());
  const stub = new Stub(cluster, new Prng(1n));
  const until = (work) => cluster.driver.until(work, 600_000);
  return { cluster, stub, until, ready: until(stub.callUntilDone('put', { key: bytes('k') })) };
}

test('a waiter keeps its place for many TTLs and through the loss of the leader, and starts with its TTL', async () => {
  const { cluster, stub, until, ready } = startCluster();
  await ready;
  const leader = cluster.primary as TestMember;
  const member = cluster.members.indexOf(cluster.others(leader)[0]);
  const acquire = (ttlMs) => HttpLock.acquire(stub, { name: 'x', ttlMs, waitMs: 120_000 }, { member });
  const first = await until(acquire(100_000));
  const waiting = acquire(5_000);
  await until(cluster.sleep(10_000));
  cluster.kill(leader);
  await until(cluster.sleep(21_000));
  await until(stub.call('release', { id: first.id }, { member }));
  const second = await until(waiting);
  expect(second.token).toBe(first.token + 1);
  await until(cluster.sleep(4_200));
  expect(second.held()).toBe(true);
  await until(cluster.sleep(1_000));
  expect(second.held()).toBe(false);
  const { error } = await until(stub.call('renew', { id: second.id }, { member }));
  expect(error).toContain('it expired');
});
