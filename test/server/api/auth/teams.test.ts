/**
 * Teams are isolated (A3). The team `shop` makes random calls of every method, which name the keys and leases of both
 * teams. Its responses must be those of a member without the team `billing`, whose own responses must not change.
 */
import protobuf from 'protobufjs';
import { expect, onTestFinished, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.ts';
import { authChange } from '../../../../src/core/store/commands/auth-change.ts';
import { internalCaller } from '../../../../src/core/store/commands/caller.ts';
import { AuditLog } from '../../../../src/server/api/audit/log.ts';
import { Logins } from '../../../../src/server/api/auth/logins.ts';
import { Tokens } from '../../../../src/server/api/auth/tokens.ts';
import { declaredMethods, lookupType, methodTypes } from '../../../../src/server/api/wire/codec.ts';
import { put } from '../../../core/state/support/commands.ts';
import { probeOnce } from '../../../support/rpc-probe.ts';
import { FakeMember } from '../fake-member.ts';
import { bytes, Fixture } from '../wire-client.ts';

const users = { shop: 'shop@team-7801-1-00000000000a', billing: 'billing@team-7802-1-00000000000b', root: 'root' };
const firstIds = { shop: 0x7801_0000_0000_0000n, billing: 0x7802_0000_0000_0000n };
/** Of a lock, without keys, revoked, and never granted. */
const leasesOf = (team) => [1n, 2n, 3n, 4n].map((serial) => firstIds[team] + serial);
const lockKeyOf = (team) => `${team}/lock/${leasesOf(team)[0].toString(16)}`;

async function startMember(teams, audit) {
  const member = new FakeMember();
  const apply = (command) => member.apply(command, internalCaller);
  const change = (...args) => apply(authChange(...args));
  change('addUser', { user: 'root' });
  change('grantRole', { user: 'root', role: 'root' });
  for (const team of ['shop', 'billing']) {
    change('addUser', { user: users[team] });
    change('addRole', { role: team });
    change('grantPermission', { role: team, key: bytes(`${team}/`), rangeEnd: bytes(`${team}0`), access: 'readWrite' });
    change('grantRole', { user: users[team], role: team });
  }
  change('enable', { secret: bytes('key') });
  for (const team of teams) {
    const [locking, idle, revoked] = leasesOf(team);
    for (const id of [locking, idle, revoked]) apply({ type: 'grant', id, ttlMs: 60_000 });
    apply(put(lockKeyOf(team), '', { lease: locking }));
    apply(put(`${team}/data`, team));
    apply({ type: 'revoke', id: revoked });
  }
  const fixture = await Fixture.start({
    member,
    audit,
    logins: new Logins(member, { tokenTtlMs: 300_000, bcryptCost: 4 }),
  });
  onTestFinished(() => fixture.stop());
  const tokens = new Tokens(member.header().clusterId, 300_000);
  const { users: store } = member.state;
  return (team, method, request, transport = 'gRPC') =>
    probeOnce(method, request, {
      endpoint: `127.0.0.1:${fixture.port}`,
      transport,
      token: tokens.issue(store.settings, store.user(users[team])),
    });
}

const keys = [
  '\0',
  ...['shop', 'billing'].flatMap((team) => [`${team}/`, `${team}0`, `${team}/data`, lockKeyOf(team)]),
];
const leaseIds = ['shop', 'billing'].flatMap(leasesOf).map(String);
/** IDs of HTTP locks, with either team's name and lease. No lock has the token, so only the lease can refuse them. */
const lockIds = ['shop', 'billing'].flatMap((team) =>
  leaseIds.map((id) => `${Buffer.from(`${team}/lock/${BigInt(id).toString(16)}`).toString('base64url')}.999999`),
);

/** A request in JSON. `name` is that of any lock in it, and the team's own are free, so that no call waits. */
function randomMessage(type, random, name, depth = 0) {
  const value = (field) => {
    if (field.resolvedType instanceof protobuf.Type) return randomMessage(field.resolvedType, random, name, depth + 1);
    if (field.type === 'bool') return random.chance(0.2);
    if (type.name === 'AcquireRequest') return field.name === 'name' ? name : field.name === 'ttl' ? '60s' : '';
    if (field.name === 'id' && field.type === 'string') return random.pick(lockIds);
    if (field.name === 'name') return field.type === 'bytes' ? btoa(name) : 'billing';
    if (field.type === 'bytes') return btoa(random.chance(0.5) ? 'shop/data' : random.pick(keys));
    if (field.type === 'string') return random.pick(['billing', users.billing]);
    return /^(ids?|lease|after)$/i.test(field.name) ? random.pick(leaseIds) : /ttl/i.test(field.name) ? 60_000 : 0;
  };
  const isRequired = ({ name: field }) => /^(ids?|name|key|createRequest)$/i.test(field);
  const chosenOneofs = new Set();
  const fields = type.fieldsArray.filter((field) => {
    field.resolve();
    const isChosen = isRequired(field) || random.chance(depth > 3 ? 0 : 0.5);
    if (!isChosen || chosenOneofs.has(field.partOf)) return false;
    if (field.partOf) chosenOneofs.add(field.partOf);
    return true;
  });
  return Object.fromEntries(fields.map((field) => [field.name, field.repeated ? [value(field)] : value(field)]));
}

/** All teams share the cluster's revision, its status and its clock. */
const mask = (response) =>
  JSON.stringify(response, (name, value) =>
    /^(header|members|rev|token)$|(revision|_ms)$/.test(name)
      ? undefined
      : typeof value === 'string'
        ? value.replace(/(\.|token )\d+$/, '')
        : value,
  );

function observeBilling(call) {
  const ofLeases = ['/etcdserverpb.Lease/LeaseTimeToLive', '/leasehold.v1.Lease/Explain'].flatMap((method) =>
    leasesOf('billing').map((id) => [method, { ID: String(id), id: String(id), keys: true }]),
  );
  const requests = [
    ['/etcdserverpb.KV/Range', { key: btoa('billing/'), range_end: btoa('billing0') }],
    ['/etcdserverpb.Lease/LeaseLeases', {}],
    ['/leasehold.v1.Lease/List', {}],
    ['/leasehold.v1.Lease/Soonest', {}],
    ...ofLeases,
  ];
  return Promise.all(requests.map(async (args) => mask(await call('billing', ...args))));
}

test("A3: whatever a team calls, another team's locks, leases and responses are unaffected and unseen", async () => {
  const seed = Number(process.env.PROPERTY_SEED ?? 1);
  const random = new Prng(BigInt(seed));
  const [shared, alone] = [await startMember(['shop', 'billing']), await startMember(['shop'])];
  const before = await observeBilling(shared);
  // A batch's calls pass through their own methods. The status has the size of all data.
  const methods = [...declaredMethods().keys()].filter(
    (name) => !/Batch|Reflection|Health|Status|Authenticate/.test(name),
  );
  const ofState = methods.filter((name) => /KV|Lease|Watch|Lock|Election/.test(name));
  const outcomes = new Set();
  // Each lease is revoked, renewed and attached to at least once.
  const aimed = leaseIds.toReversed().flatMap((id) => [
    ['/etcdserverpb.KV/Put', { key: btoa(`shop/${id}`), lease: id }],
    ['/etcdserverpb.Lease/LeaseKeepAlive', { ID: id }],
    ['/etcdserverpb.Lease/LeaseRevoke', { ID: id }],
  ]);
  const drawn = [...methods, ...Array.from({ length: 400 }, () => random.pick(ofState))].map((method, round) => {
    const name = method.endsWith('Observe') || random.chance(0.5) ? 'billing/lock' : `shop/free-${round}`;
    return [method, randomMessage(lookupType(methodTypes(method).request), random, name)];
  });
  for (const [method, request] of [...drawn, ...lockIds.map((id) => ['/leasehold.v1.Lock/Renew', { id }]), ...aimed]) {
    const [first, second] = await Promise.all([shared, alone].map((call) => call('shop', method, request)));
    expect(mask(first), `seed ${seed}: ${method} ${JSON.stringify(request)}`).toBe(mask(second));
    outcomes.add(`${method.split('/').at(-1)} ${first.outcome}`);
  }
  expect(await observeBilling(shared)).toEqual(before);
  expect([...outcomes]).toEqual(expect.arrayContaining(['List ok', 'LeaseLeases ok', 'Put ok', 'Acquire ok']));
});

test('A3: the name of an HTTP lock is relative to the team, and its ID is of no use to another team', async () => {
  const call = await startMember([]);
  const lock = (team, verb, request) => call(team, `/leasehold.v1.Lock/${verb}`, request);
  const { id } = (await lock('billing', 'Acquire', { name: 'x' })).message;
  expect((await lock('shop', 'Acquire', { name: 'x' })).outcome).toBe('ok');
  expect((await lock('root', 'Acquire', { name: 'billing/x' })).outcome).toContain('the lock is held');
  for (const verb of ['Renew', 'Release']) {
    expect((await lock('shop', verb, { id })).outcome).toBe('PERMISSION_DENIED: etcdserver: permission denied');
  }
  expect((await lock('billing', 'Renew', { id })).outcome).toBe('ok');
});

test("the release of a team's HTTP lock is audited only if another user asks for it", async () => {
  const lines = [];
  const call = await startMember([], new AuditLog({ info: (msg, { lock }) => lines.push([msg, lock]) }, () => 0));
  for (const user of ['shop', 'root']) {
    const { id } = (await call('shop', '/leasehold.v1.Lock/Acquire', { name: `by-${user}` })).message;
    await call(user, '/leasehold.v1.Lock/Release', { id });
  }
  expect(lines).toEqual([['unlock', 'shop/by-root']]);
});

test.each([
  ['/v3lockpb.Lock/Lock', 'JSON', { name: btoa('x') }],
  ['/v3lockpb.Lock/Lock', 'gRPC', { name: btoa('x') }],
  ['/v3electionpb.Election/Campaign', 'JSON', { name: btoa('x') }],
  ['/etcdserverpb.KV/Put', 'JSON', { key: btoa('x') }],
])(
  "%s over %s without the team's prefix is denied with a message that names it",
  async (method, transport, request) => {
    const { outcome, httpStatus } = await (await startMember([]))('shop', method, request, transport);
    expect(outcome).toMatch(/^PERMISSION_DENIED: etcdserver: permission denied: .* begin with shop\/$/);
    expect(httpStatus).toBe(transport === 'JSON' ? 403 : undefined);
  },
);

test("a team's leases have its number, and root's have none and are hidden while they have no keys", async () => {
  const call = await startMember([]);
  const grant = async (user) => BigInt((await call(user, '/etcdserverpb.Lease/LeaseGrant', { TTL: 60 })).message.ID);
  const [own, roots] = [await grant('shop'), await grant('root')];
  expect([own >> 48n, roots >> 48n < 0x7800n]).toEqual([0x7801n, true]);
  const list = async () => (await call('shop', '/etcdserverpb.Lease/LeaseLeases', {})).message.leases.length;
  const revoke = async () => (await call('shop', '/etcdserverpb.Lease/LeaseRevoke', { ID: String(roots) })).outcome;
  expect([await list(), await revoke()]).toEqual([1, 'PERMISSION_DENIED: etcdserver: permission denied']);
  await call('root', '/etcdserverpb.KV/Put', { key: btoa('shop/old'), lease: String(roots) });
  expect([await list(), await revoke()]).toEqual([2, 'ok']);
  const chosen = await call('shop', '/etcdserverpb.Lease/LeaseGrant', { TTL: 60, ID: 42 });
  expect(chosen.outcome).toContain('a team cannot choose the ID of a lease');
});
