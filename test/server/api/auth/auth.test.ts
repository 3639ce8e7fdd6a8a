/** Tests logins and the effect of auth changes on open streams. `permissions.test.ts` covers every method. */

import { createSecretKey } from 'node:crypto';
import { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { authChange } from '../../../../src/core/store/commands/auth-change.ts';
import { internalCaller } from '../../../../src/core/store/commands/caller.ts';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import { Logins } from '../../../../src/server/api/auth/logins.ts';
import type { CallContext } from '../../../../src/server/api/call-context.ts';
import { encodeLocalReport } from '../../../../src/server/api/cluster/look.ts';
import { createHttpHandler } from '../../../../src/server/api/gateway/handler.ts';
import { authenticate as authenticateCall } from '../../../../src/server/api/interceptors/auth.ts';
import { wireType } from '../../../../src/server/api/wire/codec.ts';
import { UnavailableError } from '../../../../src/server/api/wire/errors.ts';
import { type Int, toNumber } from '../../../../src/server/api/wire/int64.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { put as putCommand } from '../../../core/state/support/commands.ts';
import { Probe, probeOnce } from '../../../support/rpc-probe.ts';
import { FakeMember, otherMember } from '../fake-member.ts';
import { bytes, Fixture, until, type WireClient } from '../wire-client.ts';
import { authReenabled, passwordChanged, permissionRevoked } from './revocation-scenarios.ts';

let fixture: Fixture;
let client: WireClient;
let logins: Logins;

beforeEach(async () => {
  const member = new FakeMember();
  logins = new Logins(member, { tokenTtlMs: 300_000, bcryptCost: 4 });
  fixture = await Fixture.start({ member, logins });
  client = fixture.client();
  const hash = await logins.passwords.hash('pw', { address: '', user: '' });
  for (const user of ['root', 'ann']) change('addUser', { user, secret: hash });
  change('grantRole', { user: 'root', role: 'root' });
  change('addRole', { role: 'r' });
  change('grantRole', { user: 'ann', role: 'r' });
  change('grantPermission', { role: 'r', key: bytes('a'), rangeEnd: bytes('b'), access: 'readWrite' });
  change('enable', { secret: bytes('key') });
});
afterEach(async () => {
  vi.restoreAllMocks();
  await fixture.stop();
});

function change(...[action, fields]: Parameters<typeof authChange>): void {
  expect(fixture.member.apply(authChange(action, fields), internalCaller)).toMatchObject({ ok: true });
}

async function authenticate(name: string, password = 'pw'): Promise<{ token: string }> {
  const path = '/etcdserverpb.Auth/Authenticate';
  const request = { name, password };
  const { token } = await client.call(path, wire.AuthenticateRequest, wire.AuthenticateResponse, request);
  return { token };
}

// Go's client recognizes etcd's errors by their exact text.
test("without a cluster file, a certificate for the unknown user `client` gets etcd's error", () => {
  const ctx = { certificateName: 'client', metadata: { get: () => undefined } };
  expect(authenticateCall(fixture.member, logins, ctx, 'user')).toBe('permissionDenied');
});

describe('the first login after a restore, which removes the token key,', () => {
  beforeEach(() => {
    change('disable');
    change('enable');
  });

  test('creates a key that a simultaneous login keeps', async () => {
    const tokens = await Promise.all([authenticate('ann'), authenticate('root')]);
    expect(fixture.member.state.users.settings.tokenKey).toHaveLength(32);
    const callers = tokens.map(({ token }) => logins.identifyCaller({ metadata: { get: () => token } }));
    expect(callers).toMatchObject([{ user: 'ann' }, { user: 'root' }]);
  });

  test('does not undo an `auth disable` that commits before its key', async () => {
    const { member } = fixture;
    const propose = member.propose.bind(member);
    vi.spyOn(member, 'propose').mockImplementationOnce((command, ctx) => {
      change('disable');
      return propose(command, ctx);
    });
    const outcome = await authenticate('ann').catch(({ text }) => text);
    expect(member.state.users.enabled).toBe(false);
    expect(outcome).toContain('authentication is not enabled');
  });
});

describe('a watch', () => {
  const put = (key: string) => {
    const base = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
    fixture.member.apply({ type: 'put', key: bytes(key), value: bytes('v'), ...base }, internalCaller);
  };

  test('is rejected with etcd’s cancel reason', async () => {
    const watch = client.watch(await authenticate('ann'));
    watch.send({ createRequest: { key: bytes('k') } });
    const cancelReason = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied';
    expect(await watch.next()).toMatchObject({ created: true, canceled: true, cancelReason });
    watch.send({ createRequest: { key: bytes('a'), rangeEnd: bytes('b') } });
    expect(await watch.next()).toMatchObject({ created: true, canceled: false });
    put('a1');
    expect((await watch.next()).events).toHaveLength(1);
  });

  test('ends with Unavailable instead of being canceled when an event follows a password change at once', async () => {
    const watch = client.watch(await authenticate('ann'));
    watch.send({ createRequest: { key: bytes('a') } });
    await watch.next();
    change('changePassword', { user: 'ann' });
    put('a');
    await expect(watch.next()).rejects.toMatchObject({ code: 14 });
  });

  test('with an invalid token rejects every watcher, and must be reopened once authentication is disabled', async () => {
    const watch = client.watch({ token: 'invalid' });
    const cancelReason = 'rpc error: code = Unauthenticated desc = etcdserver: invalid auth token';
    put('a');
    watch.send({ progressRequest: {} });
    for (let i = 0; i < 3; i++) watch.send({ createRequest: { key: bytes('a'), startRevision: 1 } });
    for (let i = 0; i < 3; i++) {
      expect(await watch.next()).toMatchObject({ created: true, canceled: true, cancelReason, events: [] });
    }
    change('disable');
    watch.send({ createRequest: { key: bytes('a') } });
    await expect(watch.next()).rejects.toMatchObject({ code: 14 });
  });

  // etcd let it watch all later keys as well (GHSA-xg4h-6gfc-h4m8).
  test('by a user that may read one key is limited to that key', async () => {
    change('revokePermission', { role: 'r', key: bytes('a'), rangeEnd: bytes('b') });
    change('grantPermission', { role: 'r', key: bytes('a') });
    const watch = client.watch(await authenticate('ann'));
    for (const [rangeEnd, canceled] of [
      ['', false],
      ['\0', true],
      ['a\0\0', true],
    ] as const) {
      watch.send({ createRequest: { key: bytes('a'), rangeEnd: bytes(rangeEnd) } });
      expect(await watch.next()).toMatchObject({ created: true, canceled });
    }
  });
});

test.each([permissionRevoked, passwordChanged, authReenabled])('%o', (script) => script());

test('a keep-alive requires write permission for all attached keys, and List omits leases with unreadable keys', async () => {
  const { member } = fixture;
  for (const [id, key] of [
    [5n, 'a'],
    [6n, 'k'],
  ] as const) {
    const base = { lease: id, prevKv: false, ignoreValue: false, ignoreLease: false };
    member.apply({ type: 'grant', id, ttlMs: 60_000 }, internalCaller);
    member.apply({ type: 'put', key: bytes(key), value: bytes('v'), ...base }, internalCaller);
  }
  const listed = async (name: string) => {
    const response = wireType<{ leases: readonly { id: Int }[] }>('leasehold.v1.ListResponse');
    const path = '/leasehold.v1.Lease/List';
    const { leases } = await client.call(path, wire.ListRequest, response, {}, await authenticate(name));
    return leases.map(({ id }) => toNumber(id));
  };
  expect([await listed('ann'), await listed('root')]).toEqual([[5], [5, 6]]);
  const stream = client.keepAlive(await authenticate('ann'));
  stream.send({ ID: 5 });
  expect(toNumber((await stream.next()).TTL)).toBe(60);
  stream.send({ ID: 6 });
  expect(await stream.raw.status).toEqual({ code: 7, text: 'etcdserver: permission denied' });
});

const overGrpc = ({ port }: Fixture) => ({ transport: 'gRPC', endpoint: `127.0.0.1:${port}` }) as const;

test('renewals keep a simple token valid, on this member and on one that reads its report', async () => {
  const { member, metrics } = fixture;
  const otherLogins = new Logins(member);
  const other = await Fixture.start({ member, logins: otherLogins });
  onTestFinished(() => other.stop());
  const [used, unused] = [await authenticate('ann'), await authenticate('ann')];
  const now = vi.spyOn(Date, 'now');
  const stream = client.keepAlive(used);
  for (let i = 0; i < 3; i++) {
    now.mockReturnValue(Date.now() + 200_000);
    stream.send({ ID: 5 });
    await stream.next();
  }
  const renew = async (at: Fixture, token: object) =>
    (await probeOnce('/etcdserverpb.Lease/LeaseKeepAlive', { ID: 5 }, { ...overGrpc(at), ...token })).outcome;
  const invalid = 'UNAUTHENTICATED: etcdserver: invalid auth token';
  expect([await renew(fixture, used), await renew(fixture, unused), await renew(other, used)]).toEqual([
    'ok',
    invalid,
    invalid,
  ]);
  const report = await encodeLocalReport(member, metrics, logins.tokenActivity());
  vi.spyOn(member, 'fetchReport').mockImplementation(async (id) => (id === otherMember ? report : undefined));
  await otherLogins.syncTokenActivity();
  expect([await renew(other, used), await renew(other, unused)]).toEqual(['ok', invalid]);
  const look = await client.call('/leasehold.v1.Cluster/Look', wire.LookRequest, wire.LookResponse, {}, used);
  expect(look.members.flatMap((each) => each.report?.tokenActivity.length ?? [])).toEqual([0, 0]);
});

test('a token that was signed out is refused in any spelling, also by a member that reads the report', async () => {
  const { member, metrics, port } = fixture;
  const otherLogins = new Logins(member);
  const other = await Fixture.start({ member, logins: otherLogins });
  onTestFinished(() => other.stop());
  const [ended, kept] = [await authenticate('ann'), await authenticate('ann')];
  const look = async (at: Fixture, token: object) =>
    (await probeOnce('/leasehold.v1.Cluster/Look', {}, { ...overGrpc(at), ...token })).outcome;
  await fetch(`http://127.0.0.1:${port}/console/sign-out`, { method: 'POST', headers: { Authorization: ended.token } });
  const invalid = 'UNAUTHENTICATED: etcdserver: invalid auth token';
  expect([await look(fixture, ended), await look(fixture, { token: `${ended.token}=` })]).toEqual([invalid, invalid]);
  expect(await look(fixture, { token: `${ended.token}.` })).toBe(invalid);
  const now = vi.spyOn(Date, 'now');
  now.mockReturnValue(Date.now() + 50_000);
  expect([await look(other, ended), await look(fixture, kept)]).toEqual(['ok', 'ok']);
  const report = await encodeLocalReport(member, metrics, logins.tokenActivity());
  vi.spyOn(member, 'fetchReport').mockImplementation(async (id) => (id === otherMember ? report : undefined));
  await otherLogins.syncTokenActivity();
  // The other member has restarted the token's TTL.
  now.mockReturnValue(Date.now() + 290_000);
  expect([await look(other, ended), await look(fixture, kept)]).toEqual([invalid, 'ok']);
});

test('a JWT that was signed out is refused', async () => {
  const key = createSecretKey(Buffer.alloc(32, 1));
  const tokenKeys = { signMethod: 'HS256', signing: key, verifying: key, ttlMs: 60_000 } as const;
  const jwtLogins = new Logins(fixture.member, { tokenKeys, tokenTtlMs: 1_000, bcryptCost: 4 });
  const call = (token?: string) =>
    ({ peer: 'a:1', metadata: { get: () => token }, signal: new AbortController().signal }) as CallContext;
  const token = await jwtLogins.authenticate('ann', 'pw', call());
  expect(jwtLogins.identifyCaller(call(token))).toMatchObject({ user: 'ann' });
  jwtLogins.signOut(call(token));
  vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 50_000);
  expect(jwtLogins.identifyCaller(call(token))).toBe('badAuthToken');
});

test.each([
  ['/v3lockpb.Lock/Lock', 'read'],
  ['/v3electionpb.Election/Campaign', 'write'],
] as const)('a waiting %s is denied and leaves the queue if its user keeps only %s access', async (method, access) => {
  const { member } = fixture;
  for (const id of [5n, 6n]) member.apply({ type: 'grant', id, ttlMs: 60_000 }, internalCaller);
  const { revision } = member.apply(putCommand('a/5', '', { lease: 5n }), internalCaller);
  const waiter = new Probe(method, { ...overGrpc(fixture), ...(await authenticate('ann')) }).send({
    name: btoa('a'),
    lease: 6,
  });
  onTestFinished(() => waiter.close());
  await until(() => member.state.revision === revision + 1, 'the waiter is queued');
  change('grantPermission', { role: 'r', key: bytes('a'), rangeEnd: bytes('b'), access });
  member.apply({ type: 'revoke', id: 5n }, internalCaller);
  expect((await waiter.next()).outcome).toBe('UNKNOWN: etcdserver: permission denied');
  await until(() => member.state.revision === revision + 3, 'its key is deleted');
});

describe('a login', () => {
  test.each([
    ['pw', 'fulfilled'],
    ['other', 'rejected'],
  ])('during which the password is set to %s is %s', async (password, status) => {
    const secret = await logins.passwords.hash(password, { address: '', user: 'ann' });
    vi.spyOn(logins.passwords, 'matches').mockImplementationOnce(async () => {
      change('changePassword', { user: 'ann', secret });
      return true;
    });
    expect(await Promise.allSettled([authenticate('ann')])).toMatchObject([{ status }]);
  });

  test('without a deadline waits through an election, and then fails with a text that clientv3 retries', async () => {
    const logIn = () =>
      probeOnce('/etcdserverpb.Auth/Authenticate', { name: 'ann', password: 'pw' }, overGrpc(fixture));
    const noLeader = new UnavailableError('noLeader');
    vi.spyOn(fixture.member, 'barrier').mockRejectedValueOnce(noLeader).mockRejectedValueOnce(noLeader);
    expect((await logIn()).outcome).toBe('ok');
    fixture.member.failWith = 'noLeader';
    expect((await logIn()).outcome).toBe('UNAVAILABLE: etcdserver: no leader; retry the login');
    await expect(authenticate('ann')).rejects.toEqual({ code: 14, text: 'etcdserver: no leader' });
  });

  test('succeeds for each of 50 users that log in at once from one address', async () => {
    const secret = await logins.passwords.hash('pw', { address: '', user: '' });
    const users = Array.from({ length: 50 }, (_, i) => `service-${i}`);
    for (const user of users) change('addUser', { user, secret });
    const tokens = await Promise.all(users.map((user) => authenticate(user)));
    expect(new Set(tokens.map(({ token }) => token)).size).toBe(50);
  });

  test('fails identically for a wrong password, an unknown user and a user without a password', async () => {
    change('addUserWithoutPassword', { user: 'bare' });
    for (const [name, password] of [
      ['ann', 'no'],
      ['zoe', 'pw'],
      ['bare', 'pw'],
      ['ann', 'p'.repeat(73)],
    ] as const) {
      await expect(authenticate(name, password)).rejects.toEqual({
        code: 3,
        text: 'etcdserver: authentication failed, invalid user ID or password',
      });
    }
  });

  test('through the gateway takes the token as Authorization, and never a certificate', async () => {
    const at = `http://127.0.0.1:${fixture.port}`;
    const send = async (headers: Record<string, string>, path = '/v3/kv/range', body: object = { key: 'YQ==' }) => {
      const response = await fetch(`${at}${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
      return [response.status, ((await response.json()) as { message?: string }).message];
    };
    const { token } = await authenticate('ann');
    expect(await send({})).toEqual([400, 'etcdserver: user name is empty']);
    expect(await send({ Authorization: token })).toEqual([200, undefined]);
    expect(await send({ Authorization: `Bearer ${token}` })).toEqual([200, undefined]);
    expect(await send({ Authorization: token }, '/v3/kv/range', { key: 'aw==' })).toEqual([
      403,
      'etcdserver: permission denied',
    ]);
    const state = (headers: Record<string, string>) => fetch(`${at}/state`, { headers }).then(({ status }) => status);
    expect([await state({}), await state({ Authorization: token })]).toEqual([400, 403]);
    expect(await state({ Authorization: (await authenticate('root')).token })).toBe(200);
  });
});

test.each([
  ['root', 200],
  ['ann', 403],
])('/state identifies %s by a trusted certificate', async (name, status) => {
  const { member, metrics } = fixture;
  const accessRules = { hosts: undefined, origins: undefined, trustsCertificates: true };
  const handle = createHttpHandler({ member, metrics, logins, accessRules, onBug: () => {} });
  const certificate = { authorized: true, encrypted: true, getPeerCertificate: () => ({ subject: { CN: name } }) };
  const socket = Object.assign(new TLSSocket(new Socket()), certificate);
  const response = { writeHead: vi.fn(), end: () => {} };
  handle({ method: 'GET', url: '/state', headers: {}, socket, resume: () => {} }, response, { tryReserve: () => true });
  await expect.poll(() => response.writeHead.mock.lastCall?.[0]).toBe(status);
});

describe('the metrics', () => {
  const metricLines = async (name: string): Promise<readonly string[]> =>
    (await fixture.metrics.page(new Scheduler())).text.split('\n').filter((line) => line.startsWith(`${name}{`));
  const get = (key: string, headers: Record<string, string> = {}) =>
    client.raw('/etcdserverpb.KV/Range', wire.RangeRequest.encode({ key: bytes(key) }), headers);

  test('count rejected requests by reason, including watchers and locks', async () => {
    const ann = await authenticate('ann');
    await get('a', ann);
    await get('k', ann);
    await get('a');
    await get('a', { token: 'none' });
    await authenticate('ann', 'no').catch(() => undefined);
    await client.raw('/v3lockpb.Lock/Lock', wireType<object>('v3lockpb.LockRequest').encode({ name: bytes('k') }), ann);
    const watch = client.watch(ann);
    watch.send({ createRequest: { key: bytes('k') } });
    await watch.next();
    expect(await metricLines('auth_refused_total')).toEqual([
      'auth_refused_total{reason="no_user"} 1',
      'auth_refused_total{reason="bad_token"} 1',
      'auth_refused_total{reason="wrong_password"} 1',
      'auth_refused_total{reason="not_permitted"} 3',
    ]);
  });

  test('count, by address, the requests that would be rejected if authentication were enabled', async () => {
    change('disable');
    await get('a');
    await get('a', { token: 'any' });
    await client.raw('/etcdserverpb.Auth/AuthStatus', new Uint8Array(0));
    const anonymous = ['auth_calls_without_user_total{address="127.0.0.1"} 1'];
    expect(await metricLines('auth_calls_without_user_total')).toEqual(anonymous);
    // While authentication is disabled, a client with a password sends no token.
    await authenticate('ann').catch(() => undefined);
    await get('a');
    expect(await metricLines('auth_calls_without_user_total')).toEqual(anonymous);
  });

  test('count each renewal on an anonymous stream', async () => {
    change('disable');
    const stream = client.keepAlive();
    for (let count = 0; count < 3; count++) {
      stream.send({ ID: 1 });
      await stream.next();
    }
    const anonymous = ['auth_calls_without_user_total{address="127.0.0.1"} 4'];
    expect(await metricLines('auth_calls_without_user_total')).toEqual(anonymous);
  });
});

describe('the checks', () => {
  const range = wire.RangeRequest.encode({ key: bytes('a'), serializable: true });
  const send = (metadata: Record<string, string>) => client.raw('/etcdserverpb.KV/Range', range, metadata);

  test('check credentials first, then the client, the leader and the state', async () => {
    const { member } = fixture;
    const hasLeader = { hasleader: 'true' };
    const root = { ...(await authenticate('root')), ...hasLeader };
    const put = (metadata: Record<string, string>) => client.raw('/etcdserverpb.KV/Put', range, metadata);
    Object.assign(member, { isLearner: true, leader: 0n, suspendReason: 'corrupt' });
    expect(await put(hasLeader)).toMatchObject({ text: 'etcdserver: user name is empty' });
    expect(await put(root)).toMatchObject({ text: 'etcdserver: rpc not supported for learner' });
    member.isLearner = false;
    expect(await put(root)).toMatchObject({ text: 'etcdserver: no leader' });
    member.leader = 1n;
    expect(await put(root)).toMatchObject({ text: 'etcdserver: corrupt cluster' });
  });

  test('make a request wait for a barrier if its token is newer than this member’s auth state', async () => {
    const root = await authenticate('root');
    const { barriers } = fixture.member;
    vi.spyOn(logins, 'isTokenAhead').mockImplementation(() => fixture.member.barriers === barriers);
    expect(await send(root)).toBeInstanceOf(Uint8Array);
    expect(await send(root)).toBeInstanceOf(Uint8Array);
    expect(fixture.member.barriers).toBe(barriers + 1);
  });

  test('identify anonymous callers by their own addresses, in whatever order they call', () => {
    const from = (peer: string): CallContext => ({
      peer,
      metadata: new Map<string, string>(),
      signal: new AbortController().signal,
      timeoutMs: undefined,
    });
    const addresses = ['a:1', 'a:1', 'b:1', 'a:2', 'b:1'].map((peer) => logins.anonymousAddress(from(peer)));
    expect(addresses).toEqual(['a', 'a', 'b', 'a', 'b']);
  });
});
