/**
 * What an ordinary user receives does not depend on the keys that it may not read (A1). Members that differ only in
 * such keys get the same requests, on every route, and must give the same responses.
 */

import { expect, onTestFinished, test } from 'vitest';
import { authChange } from '../../../../src/core/store/commands/auth-change.ts';
import { internalCaller } from '../../../../src/core/store/commands/caller.ts';
import { Logins } from '../../../../src/server/api/auth/logins.ts';
import { Tokens } from '../../../../src/server/api/auth/tokens.ts';
import { declaredMethods, httpPaths } from '../../../../src/server/api/wire/codec.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { put } from '../../../core/state/support/commands.ts';
import { probeOnce, transports } from '../../../support/rpc-probe.ts';
import { FakeMember } from '../fake-member.ts';
import { bytes, Fixture } from '../wire-client.ts';

/** The user may read and write the keys that begin with `k`. */
const bounds = ['\0', 'a', 'b/', 'c', 'k', 'k/', 'l', 'x', 'y/', 'z'];
/** Of the user, of others, without keys, and of both. Leases 8 and 9 have been revoked, and 10 never existed. */
const leases = { own: [2, 5], hidden: [1, 3, 7, 8], empty: [4], mixed: [6, 9] };

async function startMember(
  hiddenPrefix,
  { ownLeases = leases.own, hiddenLeases = leases.hidden, keysPerLease = 1 } = {},
) {
  const member = new FakeMember();
  const apply = (command) => member.apply(command, internalCaller);
  for (const id of [...ownLeases, ...hiddenLeases, ...leases.empty, ...leases.mixed]) {
    apply({ type: 'grant', id: BigInt(id), ttlMs: 60_000 + id });
  }
  const attach = (prefix, id, value) => {
    for (let n = 0; n < keysPerLease; n++) apply(put(`${prefix}/${id}${'.'.repeat(n)}`, value, { lease: BigInt(id) }));
  };
  for (const id of [...ownLeases, ...leases.mixed]) attach('k', id, 'own');
  for (const id of [...hiddenLeases, ...leases.mixed]) attach(hiddenPrefix, id, hiddenPrefix);
  for (const id of [8n, 9n]) apply({ type: 'revoke', id });
  const change = (...args) => apply(authChange(...args));
  for (const user of ['root', 'ann']) change('addUser', { user });
  change('addRole', { role: 'ann' });
  change('grantPermission', { role: 'ann', key: bytes('k'), rangeEnd: bytes('l'), access: 'readWrite' });
  for (const user of ['root', 'ann']) change('grantRole', { user, role: user });
  change('enable', { secret: bytes('key') });
  const fixture = await Fixture.start({ member, logins: new Logins(member, { tokenTtlMs: 300_000, bcryptCost: 4 }) });
  onTestFinished(() => fixture.stop());
  const { users } = member.state;
  const tokens = new Tokens(member.header().clusterId, 300_000);
  return (method, request, { transport = 'gRPC', user = 'ann' } = {}) =>
    probeOnce(method, request, {
      endpoint: `127.0.0.1:${fixture.port}`,
      transport,
      token: tokens.issue(users.settings, users.user(user)),
    });
}

const ranges = bounds.flatMap((from, index) =>
  [...bounds.slice(index + 1), '\0'].map((to) => ({ key: btoa(from), range_end: btoa(to) })),
);
const ids = Array.from({ length: 10 }, (_, index) => index + 1);
const pages = [{}, { without_keys: true }, ...ranges].flatMap((range) => [
  range,
  ...[0, 2, 4].map((after) => ({ ...range, after, limit: 1 })),
]);

/** Requests that name the keys of one member or the other, their ranges, or their leases. */
function requestsFor(method) {
  if (method.endsWith('Lease/List')) return pages;
  if (method.endsWith('Soonest')) return [{}, { limit: 1 }, { limit: 2 }];
  if (method.endsWith('HoldTimes')) {
    const holders = ['b/1', 'y/1'].flatMap((key) => [2, 3, 4, 5, 6, 7].map((token) => ({ key: btoa(key), token })));
    return holders.map((holder) => ({ holders: [holder] }));
  }
  if (method.endsWith('Acquire')) return [{ name: 'b' }, { name: 'y' }];
  if (/Lock\/Re(new|lease)/.test(method)) {
    return ['b/1', 'y/1', 'k/1', 'k/8'].flatMap((key) => [2, 7, 999].map((token) => ({ id: `${btoa(key)}.${token}` })));
  }
  if (/Lease\/.*(Revoke|KeepAlive|TimeToLive|Explain)/.test(method)) {
    return ids.map((id) => ({ ID: id, id, ids: [id], keys: true }));
  }
  const keys = [{ key: btoa('b/1') }, { key: btoa('y/1') }, ...ranges.filter((_, index) => index % 4 === 0)];
  if (/Watch\/Watch/.test(method)) return keys.map((range) => ({ create_request: { ...range, start_revision: 1 } }));
  if (method.endsWith('/Txn')) {
    const txns = keys.flatMap((range) => [{ compare: [range] }, { failure: [{ request_range: range }] }]);
    return txns.map((txn) => ({ ...txn, txn }));
  }
  if (method.includes('.Batch/')) {
    return keys.map(({ key, range_end = '' }) => {
      const request = wire.RangeRequest.encode({ key: bytes(atob(key)), rangeEnd: bytes(atob(range_end)) });
      return { calls: [{ method: '/etcdserverpb.KV/Range', request: Buffer.from(request).toString('base64') }] };
    });
  }
  if (method.includes('.KV/')) return keys.map((range) => ({ ...range, count_only: true, prev_kv: true }));
  if (!method.startsWith('/v3')) return [{}];
  return ['b', 'y'].map((name) => {
    const key = btoa(`${name}/1`);
    return { name: btoa(name), key, lease: 2, leader: { key, lease: 2, rev: 6 } };
  });
}

/** Times are masked. Revisions and sizes need not be, because both members have the same history. */
const mask = (response) =>
  JSON.stringify(response, (name, value) => (/(ago|up|remembers)_ms$|^history$/.test(name) ? 'time' : value));

test.each(transports)('over %s, no response depends on the names or values of hidden keys', async (transport) => {
  const members = [await startMember('b'), await startMember('y')];
  // Writes come last, so that the reads find the keys.
  const isWrite = (method) => /Revoke|Delete|Put/.test(method);
  const methods = [...declaredMethods().keys()].sort((a, b) => isWrite(a) - isWrite(b));
  for (const method of methods.filter((each) => transport === 'gRPC' || httpPaths(each).length > 0)) {
    const requests = method.includes('Reflection') ? [{ list_services: '*' }] : requestsFor(method);
    for (const request of requests) {
      const [first, second] = await Promise.all(members.map((call) => call(method, request, { transport })));
      expect.soft(mask(first), `${method} ${JSON.stringify(request)}`).toBe(mask(second));
    }
  }
});

test.each([1, 20])('with %i keys per lease, lists have exactly the readable leases', async (keysPerLease) => {
  const call = await startMember('b', { keysPerLease });
  const withoutHidden = await startMember('b', { keysPerLease, hiddenLeases: [] });
  const withoutHeader = ({ message }) => ({ ...message, header: undefined });
  for (const request of pages) {
    const [first, second] = await Promise.all(
      [call, withoutHidden].map((each) => each('/leasehold.v1.Lease/List', request)),
    );
    expect.soft(withoutHeader(first), JSON.stringify(request)).toEqual(withoutHeader(second));
  }
  for (const method of ['List', 'Soonest']) {
    const { message } = await call(`/leasehold.v1.Lease/${method}`, {});
    expect(message.leases.map(({ id }) => id)).toEqual(['2', '4', '5']);
  }
  expect((await call('/leasehold.v1.Lease/Soonest', { limit: 1 })).message).toMatchObject({
    leases: [{ id: '2' }],
    count: '3',
    exact: true,
  });
});

test('a refused renewal is not recorded as the last one', async () => {
  const call = await startMember('b');
  const lastRenewer = async () =>
    (await call('/leasehold.v1.Lease/Explain', { id: 1 }, { user: 'root' })).message.renewals?.user;
  await call('/etcdserverpb.Lease/LeaseKeepAlive', { ID: 1 }, { user: 'root' });
  expect((await call('/etcdserverpb.Lease/LeaseKeepAlive', { ID: 1 })).outcome).toMatch('permission denied');
  expect(await lastRenewer()).toBe('root');
});

test('a user with more leases than can be queried gets the first ones, marked as inexact if others precede them', async () => {
  const ownLeases = Array.from({ length: 1_200 }, (_, index) => 100 + index);
  const soonest = async (call) => (await call('/leasehold.v1.Lease/Soonest', { limit: 3 })).message;
  const first = [{ id: '4' }, { id: '100' }, { id: '101' }];
  expect(await soonest(await startMember('b', { ownLeases }))).toMatchObject({ leases: first, exact: true });
  const hiddenLeases = Array.from({ length: 200 }, (_, index) => -1 - index);
  const behindOthers = await soonest(await startMember('b', { ownLeases, hiddenLeases }));
  expect([behindOthers.leases, behindOthers.exact]).toMatchObject([first, undefined]);
});
