/**
 * The permission table: every RPC for every kind of caller, over gRPC and JSON (A1, A2). The expectations are written
 * out here and use nothing of the server's own table. An allowed call must get its response; a denied one must get the
 * exact error and change nothing.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { hashSync } from 'bcryptjs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { authChange } from '../../../../src/core/store/commands/auth-change.ts';
import { internalCaller } from '../../../../src/core/store/commands/caller.ts';
import { Scheduler } from '../../../../src/platform/scheduler.ts';
import { Logins } from '../../../../src/server/api/auth/logins.ts';
import { Tokens } from '../../../../src/server/api/auth/tokens.ts';
import { declaredMethods, httpPaths } from '../../../../src/server/api/wire/codec.ts';
import { TlsAcceptor } from '../../../../src/transport/tls/acceptor.ts';
import { newAuthority, newCertificate } from '../../../../src/transport/tls/authority.ts';
import { put } from '../../../core/state/support/commands.ts';
import { probeOnce, type Transport, transports } from '../../../support/rpc-probe.ts';
import { tempDir } from '../../../support/temp.ts';
import { defaultTls } from '../../../support/tls-settings.ts';
import { FakeMember, otherMember } from '../fake-member.ts';
import { bytes, Fixture } from '../wire-client.ts';

const rootOnly = ['root'];
const readWriters = ['readWriter', 'root'];
const readers = ['reader', ...readWriters];
const writers = ['writer', ...readWriters];
const anyUser = ['withoutRole', 'otherKeys', 'reader', ...writers];
const everyone = ['anonymous', 'forged token', 'former password', ...anyUser];

/** Users with a role of the same name: its access and its key range. */
const roles = [
  ['reader', 'read', 'k', 'l'],
  ['writer', 'write', 'k', 'l'],
  ['readWriter', 'readWrite', 'k', 'l'],
  ['otherKeys', 'readWrite', 'l', 'm'],
] as const;

/** The key is attached to the lease, and holds the lock or leads the election of this name. */
const [name, key, lease] = [btoa('k'), btoa('k/5'), 5];
/** Its token is ahead of the revision, as on a member that has not applied the acquisition yet. */
const lockId = `${key}.1000000`;
const txn = { compare: [{ key }], success: [{ request_put: { key } }] };

/**
 * By method, optionally followed by a variant. `result` is what allowed callers get, if the request itself is in error.
 */
const table: Record<string, readonly [allowed: string[], request?: object, result?: RegExp]> = {
  '/etcdserverpb.KV/Range': [readers, { key }],
  '/etcdserverpb.KV/RangeStream': [readers, { key }],
  '/etcdserverpb.KV/Put': [writers, { key }],
  '/etcdserverpb.KV/DeleteRange': [writers, { key }],
  '/etcdserverpb.KV/Txn': [readWriters, txn],
  '/etcdserverpb.KV/Compact': [rootOnly, { revision: 1_000_000 }, /future revision/],
  '/leasehold.v1.KV/Txn': [readWriters, { txn }],
  '/etcdserverpb.Watch/Watch': [readers, { create_request: { key } }],
  '/leasehold.v1.Watch/Watch': [readers, { create_request: { key } }],
  '/etcdserverpb.Lease/LeaseGrant': [anyUser, { TTL: 60 }],
  '/etcdserverpb.Lease/LeaseRevoke': [writers, { ID: lease }],
  '/etcdserverpb.Lease/LeaseKeepAlive': [writers, { ID: lease }],
  '/etcdserverpb.Lease/LeaseTimeToLive': [anyUser, { ID: lease }],
  '/etcdserverpb.Lease/LeaseTimeToLive with keys': [readers, { ID: lease, keys: true }],
  '/etcdserverpb.Lease/LeaseLeases': [readers],
  '/leasehold.v1.Lease/KeepAlive': [writers, { ids: [lease] }],
  '/leasehold.v1.Lease/Grant': [anyUser, { ttl_ms: 60_000 }],
  '/leasehold.v1.Lease/Freeze': [rootOnly],
  '/leasehold.v1.Cluster/EndRecovery': [rootOnly],
  '/leasehold.v1.Lease/Soonest': [anyUser],
  '/leasehold.v1.Lease/List': [anyUser],
  '/leasehold.v1.Lease/Explain': [readers, { id: lease }],
  '/leasehold.v1.Lock/HoldTimes': [readers, { holders: [{ key, token: 2 }] }],
  '/leasehold.v1.Lock/Acquire': [readWriters, { name: 'k/free' }],
  '/leasehold.v1.Lock/Acquire of a held lock': [readWriters, { name: 'k', wait: '1ms' }, /is held/],
  '/leasehold.v1.Lock/Renew': [readWriters, { id: lockId }],
  '/leasehold.v1.Lock/Release': [readWriters, { id: lockId }],
  '/v3lockpb.Lock/Lock': [readWriters, { name, lease }],
  '/v3lockpb.Lock/Unlock': [writers, { key }],
  '/v3electionpb.Election/Campaign': [readWriters, { name, lease }],
  '/v3electionpb.Election/Proclaim': [readWriters, { leader: { key, lease } }, /not leader/],
  '/v3electionpb.Election/Leader': [readers, { name }],
  '/v3electionpb.Election/Observe': [readers, { name }],
  '/v3electionpb.Election/Resign': [readWriters, { leader: { key } }],
  '/etcdserverpb.Cluster/MemberList': [anyUser],
  '/etcdserverpb.Cluster/MemberAdd': [rootOnly],
  '/etcdserverpb.Cluster/MemberRemove': [rootOnly],
  '/etcdserverpb.Cluster/MemberUpdate': [rootOnly],
  '/etcdserverpb.Cluster/MemberPromote': [rootOnly],
  '/leasehold.v1.Cluster/Look': [anyUser],
  '/etcdserverpb.Maintenance/Status': [anyUser],
  '/etcdserverpb.Maintenance/Alarm': [anyUser],
  '/etcdserverpb.Maintenance/Alarm deactivate': [rootOnly, { action: 'DEACTIVATE', alarm: 'NOSPACE', memberID: 1 }],
  '/etcdserverpb.Maintenance/Defragment': [rootOnly],
  '/etcdserverpb.Maintenance/Hash': [rootOnly],
  '/etcdserverpb.Maintenance/HashKV': [rootOnly],
  '/etcdserverpb.Maintenance/Snapshot': [rootOnly],
  '/etcdserverpb.Maintenance/MoveLeader': [rootOnly, { targetID: Number(otherMember) }],
  '/etcdserverpb.Maintenance/Downgrade': [rootOnly, {}, /version/],
  '/etcdserverpb.Auth/Authenticate': [everyone, { name: 'root', password: 'pw' }],
  '/etcdserverpb.Auth/AuthStatus': [everyone],
  '/etcdserverpb.Auth/AuthEnable': [rootOnly],
  '/etcdserverpb.Auth/AuthDisable': [rootOnly],
  '/etcdserverpb.Auth/UserAdd': [rootOnly, { name: 'reader', password: 'pw' }, /already exists/],
  '/etcdserverpb.Auth/UserGet': [['reader', 'root'], { name: 'reader' }],
  '/etcdserverpb.Auth/UserList': [rootOnly],
  '/etcdserverpb.Auth/UserDelete': [rootOnly, { name: 'reader' }],
  '/etcdserverpb.Auth/UserChangePassword': [rootOnly, { name: 'reader', password: 'new' }],
  '/etcdserverpb.Auth/UserGrantRole': [rootOnly, { user: 'reader', role: 'reader' }],
  '/etcdserverpb.Auth/UserRevokeRole': [rootOnly, { name: 'reader', role: 'reader' }],
  '/etcdserverpb.Auth/RoleAdd': [rootOnly, { name: 'reader' }, /already exists/],
  '/etcdserverpb.Auth/RoleGet': [['reader', 'root'], { role: 'reader' }],
  '/etcdserverpb.Auth/RoleList': [rootOnly],
  '/etcdserverpb.Auth/RoleDelete': [rootOnly, { role: 'reader' }],
  '/etcdserverpb.Auth/RoleGrantPermission': [rootOnly, { name: 'reader', perm: { key } }],
  '/etcdserverpb.Auth/RoleRevokePermission': [rootOnly, { role: 'reader', key: name, range_end: btoa('l') }],
  // Its calls are checked one by one, which test/server/api/batch.test.ts covers.
  '/leasehold.v1.Batch/Call': [everyone, { calls: [{ method: '/etcdserverpb.KV/Range' }] }],
  '/grpc.health.v1.Health/Check': [everyone],
  '/grpc.health.v1.Health/Watch': [everyone],
  '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo': [everyone, { list_services: '*' }],
  '/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo': [everyone, { list_services: '*' }],
};

const ttlMs = 300_000;
const secret = bytes(hashSync('pw', 4));
const home = tempDir('leasehold-matrix-');
const ca = newAuthority('CA', 10, Date.now());
const host = newCertificate(ca, { purpose: 'host', name: 'n1', hosts: ['127.0.0.1', 'n1'], days: 60 }, Date.now());
const writerCert = newCertificate(ca, { purpose: 'client', name: 'writer', hosts: ['writer'], days: 60 }, Date.now());

const member = new FakeMember();
const tokens = new Tokens(member.header().clusterId, ttlMs);
let acceptor: TlsAcceptor;
let fixture: Fixture;

beforeAll(async () => {
  const file = (name: string, text: string): string => {
    writeFileSync(join(home, name), text);
    return join(home, name);
  };
  const ignoreLog = (): void => undefined;
  const files = { certFile: file('cert', host.cert), keyFile: file('key', host.key), caFile: file('ca', ca.cert) };
  acceptor = await TlsAcceptor.open(
    {
      ...files,
      ...defaultTls,
    },
    { info: ignoreLog, warn: ignoreLog },
    new Scheduler(),
  );
  const logins = new Logins(member, { tokenTtlMs: ttlMs, bcryptCost: 4 });
  fixture = await Fixture.start({
    member,
    logins,
    certificatesNameUsers: true,
    accept: { tls: { acceptor, only: false } },
  });
  member.snapshotData = { pieces: [bytes('snapshot')] };
});
afterAll(async () => {
  await fixture.stop();
  acceptor.close();
  expect(fixture.bugs).toEqual([]);
});

/** Restores what the previous call may have removed. */
function reset() {
  const change = (...args: Parameters<typeof authChange>) => member.apply(authChange(...args), internalCaller);
  for (const user of anyUser) change('addUser', { user, secret });
  change('grantRole', { user: 'root', role: 'root' });
  for (const [role, access, from, to] of roles) {
    change('addRole', { role });
    change('grantPermission', { role, key: bytes(from), rangeEnd: bytes(to), access });
    change('grantRole', { user: role, role });
  }
  change('enable', { secret: bytes('key') });
  for (const id of member.state.leases()) member.apply({ type: 'revoke', id }, internalCaller);
  member.apply({ type: 'grant', id: BigInt(lease), ttlMs: 60_000 }, internalCaller);
  member.apply(put(atob(key), 'v', { lease: BigInt(lease) }), internalCaller);
}

function credentialsOf(caller: string) {
  if (caller === 'anonymous') return {};
  if (caller === 'certificate') return { tls: { ...writerCert, ca: ca.cert, servername: 'n1' } };
  const { users } = member.state;
  const user = users.user(anyUser.includes(caller) ? caller : 'root');
  if (user === undefined) throw new Error(`there is no user for ${caller}`);
  const settings = caller === 'forged token' ? { ...users.settings, tokenKey: bytes('guess') } : users.settings;
  return { token: tokens.issue(settings, caller === 'former password' ? { ...user, since: user.since - 1 } : user) };
}

/** A browser presents its certificate for any page, so the gateway must ignore it. */
function identityOf(caller: string, transport: Transport) {
  if (caller !== 'certificate') return caller;
  return transport === 'gRPC' ? 'writer' : 'anonymous';
}

function expectedError(identity: string) {
  if (identity === 'anonymous') return ['INVALID_ARGUMENT', 'InvalidArgument', 400, 'user name is empty'];
  if (anyUser.includes(identity)) return ['PERMISSION_DENIED', 'PermissionDenied', 403, 'permission denied'];
  return ['UNAUTHENTICATED', 'Unauthenticated', 401, 'invalid auth token'];
}

/**
 * The outcome and the HTTP status. As in etcd, watchers are refused in a response, and locks and elections have the
 * code Unknown.
 */
function expectedDenial(method: string, identity: string) {
  const [code, goCode, httpStatus, text] = expectedError(identity);
  const failsAtOpen = !anyUser.includes(identity) && /leasehold.v1.Watch|Observe/.test(method);
  if (!failsAtOpen && method.endsWith('/Watch')) {
    return [`refused: rpc error: code = ${goCode} desc = etcdserver: ${text}`, 200];
  }
  if (!failsAtOpen && method.startsWith('/v3')) return [`UNKNOWN: etcdserver: ${text}`, 500];
  return [`${code}: etcdserver: ${text}`, httpStatus];
}

const methodOf = (row: string) => row.split(' ')[0] as string;

test('the table covers every declared method', () => {
  expect(new Set(Object.keys(table).map(methodOf))).toEqual(new Set(declaredMethods().keys()));
});

const columns = [...everyone, 'certificate'].flatMap((caller) =>
  transports.map((transport) => [caller, transport] as const),
);

test.each(columns)('%s over %s is allowed exactly the calls in the table', async (caller, transport) => {
  const identity = identityOf(caller, transport);
  const endpoint = `127.0.0.1:${fixture.port}`;
  const rows = Object.entries(table).filter(([row]) => transport === 'gRPC' || httpPaths(methodOf(row)).length > 0);
  reset();
  for (const [row, [allowed, request = {}, result = /^ok$/]] of rows) {
    const method = methodOf(row);
    const digest = member.state.digest();
    const { outcome, httpStatus } = await probeOnce(method, request, { endpoint, transport, ...credentialsOf(caller) });
    if (allowed.includes(identity)) {
      expect.soft(outcome, row).toMatch(result);
      if (member.state.digest() !== digest) reset();
    } else {
      const [error, status] = expectedDenial(method, identity);
      expect.soft([outcome, httpStatus], row).toEqual([error, transport === 'JSON' ? status : undefined]);
      expect.soft(member.state.digest(), row).toBe(digest);
    }
  }
});
