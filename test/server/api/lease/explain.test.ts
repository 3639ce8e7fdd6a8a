/** Tests Lease/Explain and the diagnosis of clients whose leases expired. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { LeaseHistory, revocationsMax } from '../../../../src/core/node/lease-history.ts';
import { authChange } from '../../../../src/core/store/commands/auth-change.ts';
import { internalCaller } from '../../../../src/core/store/commands/caller.ts';
import { LeaseCallers } from '../../../../src/server/api/lease/callers.ts';
import { clientStateOf, LostLeases } from '../../../../src/server/api/lease/lost-leases.ts';
import { UnavailableError } from '../../../../src/server/api/wire/errors.ts';
import { toNumber } from '../../../../src/server/api/wire/int64.ts';
import { wire } from '../../../../src/server/api/wire/messages.ts';
import { type ConnectionLiveness, callUnary, type Unary } from '../../../../src/transport/rpc/service.ts';
import { put } from '../../../core/state/support/commands.ts';
import { fakeApi } from '../fake-api.ts';
import { FakeMember } from '../fake-member.ts';
import { Fixture, text, type WireClient } from '../wire-client.ts';

let fixture: Fixture;
let client: WireClient;
beforeEach(async () => {
  fixture = await Fixture.start();
  client = fixture.client();
});
afterEach(() => fixture.stop());

const { ExplainRequest, ExplainResponse } = wire;
const explain = (id: number) => client.call('/leasehold.v1.Lease/Explain', ExplainRequest, ExplainResponse, { id });
const renew = async (id: number): Promise<void> => {
  const stream = client.bidi('/etcdserverpb.Lease/LeaseKeepAlive');
  stream.write(wire.LeaseKeepAliveRequest.encode({ ID: id }));
  await stream.next();
};
const expire = (member: FakeMember, id: bigint): void => {
  const { lessor } = member.state;
  member.leaseHistory.observe(1n, { hostMs: member.leaseHistory.hostMs + 100, stalledMs: 0 });
  const stamp = lessor.stampAt(lessor.slotOf(id));
  member.apply({
    type: 'expire',
    term: member.term,
    leases: [
      { id, stamp },
      { id, stamp: stamp + 1 },
    ],
  });
};

test('reports the keys and client of a live lease, and whether a removed lease expired or was revoked', async () => {
  const { member } = fixture;
  for (const id of [5n, 6n, 7n]) member.apply({ type: 'grant', id, ttlMs: 9_000 });
  member.apply(put('a', 'v', { lease: 5n }));
  member.apply(put('b', 'v', { lease: 5n }));
  await renew(5);
  const alive = await explain(5);
  expect([toNumber(alive.life.grantedMs), toNumber(alive.life.keyCount), text(alive.life.key)]).toEqual([
    9_000,
    2,
    'b',
  ]);
  expect(alive.renewals.address).toMatch(/^127\.0\.0\.1:\d+$/);
  expect(alive.end).toBeNull();
  expire(member, 5n);
  const { end, life, renewals } = await explain(5);
  expect(life).toBeNull();
  expect([end.cause, toNumber(end.revision), toNumber(end.keyCount), text(end.key)]).toEqual([1, 4, 2, 'a']);
  // The client responds to the ping immediately, so it merely stopped renewing.
  expect([renewals.address, renewals.client]).toEqual([alive.renewals.address, 1]);
  expect(toNumber(renewals.backAgoMs)).toBe(0);
  await renew(5);
  // A minute has passed since the expiry.
  member.leaseHistory.observe(1n, { hostMs: member.leaseHistory.hostMs + 60_000, stalledMs: 0 });
  const late = (await explain(5)).renewals;
  expect([toNumber(late.backAgoMs) > 0, toNumber(late.lastAgoMs) > toNumber(late.backAgoMs)]).toEqual([true, true]);
  await client.call('/etcdserverpb.Lease/LeaseRevoke', wire.LeaseRevokeRequest, wire.LeaseRevokeResponse, { ID: 6 });
  const revoked = await explain(6);
  expect([revoked.end.cause, revoked.end.revokedBy, revoked.renewals]).toEqual([2, alive.renewals.address, null]);
  expect(await explain(8)).toMatchObject({ life: null, end: null, renewals: null });
});

test('reports the end of a lease whose expiry the leader has applied before this member', async () => {
  const { member } = fixture;
  member.apply({ type: 'grant', id: 5n, ttlMs: 9_000 });
  vi.spyOn(member, 'timeToLive').mockResolvedValue({ type: 'gone' });
  vi.spyOn(member, 'barrier')
    .mockRejectedValueOnce(new UnavailableError('timedOut'))
    .mockImplementationOnce(async () => expire(member, 5n));
  expect(await explain(5)).toMatchObject({ life: null, end: null });
  expect(await explain(5)).toMatchObject({ life: null, end: { cause: 1 } });
});

test('with authentication, omits other clients’ identities and keys that the caller may not read', async () => {
  const { member } = fixture;
  const change = (...[action, fields]: Parameters<typeof authChange>): void =>
    void member.apply(authChange(action, fields), internalCaller);
  member.apply({ type: 'grant', id: 5n, ttlMs: 9_000 });
  member.apply(put('a', 'v', { lease: 5n }));
  await renew(5);
  expire(member, 5n);
  for (const user of ['root', 'ann']) change('addUser', { user });
  change('grantRole', { user: 'root', role: 'root' });
  change('enable', { secret: Buffer.from('key') });
  const { call } = (await import('../../../../src/server/api/lease/explain.ts')).explainService(fakeApi(member))[
    '/leasehold.v1.Lease/Explain'
  ] as { call: Unary };
  const explainAs = async (user: string) => {
    const caller = { user, since: member.state.users.user(user)?.since ?? 0 };
    const { signal } = new AbortController();
    const ctx = { peer: 'x', caller, signal, metadata: new Map<string, string>(), timeoutMs: undefined };
    return ExplainResponse.decode((await callUnary(call, ExplainRequest.encode({ id: 5 }), ctx)) as Uint8Array);
  };
  const [root, ann] = [await explainAs('root'), await explainAs('ann')];
  expect([text(root.end.key), root.renewals.address === '']).toEqual(['a', false]);
  expect([text(ann.end.key), ann.renewals.address, toNumber(ann.end.keyCount)]).toEqual(['', '', 1]);
});

/** A client connection that the test controls. */
class FakeConnection implements ConnectionLiveness {
  lastReceivedMs = 0;
  closedAtMs: number | undefined;
  pings = 0;
  readonly ports = { local: 1, remote: 2 };
  ping(): void {
    this.pings++;
  }
}

test('the client of an expired lease is pinged, and classified by its TCP state if it does not respond', async () => {
  let nowMs = 50_000;
  const member = new FakeMember();
  const callers = new LeaseCallers();
  const clock = { ...member.clock, nowMs: () => nowMs };
  let isAcknowledged: boolean | undefined;
  const lost = new LostLeases(
    member.leaseHistory,
    callers,
    clock,
    async () => isAcknowledged,
    () => false,
  );
  const advance = async (ms: number): Promise<void> => {
    nowMs += ms;
    lost.poll();
    await undefined;
    await undefined;
  };
  const expireLease = async (id: bigint, liveness: FakeConnection): Promise<void> => {
    member.apply({ type: 'grant', id, ttlMs: 2_000 });
    callers.recordRenewal(0, Number(id), { address: 'c:1', user: '', liveness, isGrant: false }, nowMs);
    expire(member, id);
    await advance(100);
  };
  const stateOf = (id: bigint) => lost.get(id)?.ping.state;
  const connections = Array.from({ length: 5 }, () => new FakeConnection());
  const [first, second, third, fourth, fifth] = connections as [
    FakeConnection,
    FakeConnection,
    FakeConnection,
    FakeConnection,
    FakeConnection,
  ];
  await expireLease(1n, first);
  await expireLease(2n, first);
  expect([first.pings, stateOf(1n)]).toEqual([1, 'unknown']);
  isAcknowledged = true;
  await advance(1_000);
  expect([stateOf(1n), stateOf(2n)]).toEqual(['paused', 'paused']);
  first.lastReceivedMs = nowMs + 5_000;
  await advance(6_000);
  expect(lost.get(2n)?.ping).toMatchObject({ state: 'paused', returnedMs: first.lastReceivedMs });
  for (const [id, liveness, acknowledged, state] of [
    [3n, second, false, 'unreachable'],
    [4n, third, undefined, 'silent'],
  ] as const) {
    isAcknowledged = acknowledged;
    await expireLease(id, liveness);
    await advance(1_000);
    expect(stateOf(id)).toBe(state);
  }
  await expireLease(5n, fourth);
  fourth.lastReceivedMs = nowMs + 1;
  fifth.closedAtMs = nowMs;
  await expireLease(6n, fifth);
  expect([stateOf(5n), stateOf(6n), fifth.pings]).toEqual(['responsive', 'closed', 0]);
});

test.each([
  ['responsive', 'refused'],
  ['closed', 'closedOrRefused'],
  ['paused', 'paused'],
])('a %s client whose user was removed counts as %s', async (kind, expected) => {
  let nowMs = 50_000;
  const [member, liveness] = [new FakeMember(), new FakeConnection()];
  const clock = { ...member.clock, nowMs: () => nowMs };
  const lost = new LostLeases(
    member.leaseHistory,
    member.leaseCallers,
    clock,
    async () => true,
    () => true,
  );
  const caller = { address: 'c:1', user: 'gone', liveness, isGrant: false, isRefused: false };
  member.apply({ type: 'grant', id: 1n, ttlMs: 2_000 });
  member.leaseCallers.recordRenewal(0, 1, caller, nowMs);
  liveness.lastReceivedMs = 48_000;
  if (kind === 'closed') liveness.closedAtMs = 49_000;
  expire(member, 1n);
  lost.poll();
  nowMs += 1_000;
  if (kind === 'responsive') liveness.lastReceivedMs = nowMs;
  lost.poll();
  await vi.waitFor(() => expect(clientStateOf(caller, lost.get(1n)?.ping)).toBe(expected));
  expect(lost.get(1n)?.ping.heardMs).toBe(48_000);
});

test('a client that responds during the TCP check stays responsive', async () => {
  let nowMs = 50_000;
  const [member, liveness] = [new FakeMember(), new FakeConnection()];
  const clock = { ...member.clock, nowMs: () => nowMs };
  const check = Promise.withResolvers<boolean>();
  const lost = new LostLeases(
    member.leaseHistory,
    member.leaseCallers,
    clock,
    () => check.promise,
    () => false,
  );
  member.apply({ type: 'grant', id: 1n, ttlMs: 2_000 });
  member.leaseCallers.recordRenewal(0, 1, { address: 'c:1', user: '', liveness, isGrant: false }, nowMs);
  expire(member, 1n);
  lost.poll();
  nowMs += 1_000;
  lost.poll();
  liveness.lastReceivedMs = nowMs;
  lost.poll();
  check.resolve(true);
  await new Promise(setImmediate);
  expect(lost.get(1n)?.ping.state).toBe('responsive');
});

test('in a mass expiry, the most recent leases are retained, and each renewed one is reported or counted', () => {
  const { clock } = new FakeMember();
  const [history, callers] = [new LeaseHistory(), new LeaseCallers()];
  const lost = new LostLeases(
    history,
    callers,
    clock,
    async () => undefined,
    () => false,
  );
  history.observe(1n, { hostMs: 1_000, stalledMs: 0 });
  const count = revocationsMax + 5_000;
  let reported = 0;
  for (let id = 1; id <= count; id++) {
    callers.recordRenewal(0, id, { address: `c:${id}`, user: '', liveness: undefined, isGrant: id % 2 === 0 }, 1);
    history.recordRevocation(BigInt(id), 2_000, { cause: 'expired', keyCount: 0, revision: 0 }, id, 0);
    if (id % 1_000 !== 0 && id < count) continue;
    lost.poll();
    const taken = lost.takeDiagnosed(3);
    reported += taken.leases.length + taken.omitted;
  }
  expect(reported).toBe(count / 2);
  const addressOf = (id: number) => lost.get(BigInt(id))?.renewal.caller.address;
  expect([5_000, 5_001, revocationsMax, count].map(addressOf)).toEqual([
    undefined,
    'c:5001',
    `c:${revocationsMax}`,
    `c:${count}`,
  ]);
  // A new incarnation of the id has been revoked, but not polled yet.
  history.recordRevocation(BigInt(count), 2_000, { cause: 'revoked', keyCount: 0, revision: 0 }, count + 1, 0);
  expect(addressOf(count)).toBeUndefined();
});

test('a txn that only reads does not count as the grant of an existing lease', async () => {
  fixture.member.apply({ type: 'grant', id: 5n, ttlMs: 9_000 });
  const recordGrant = vi.spyOn(fixture.member.leaseCallers, 'recordGrant');
  const request = wire.LeasedTxnRequest.encode({ txn: {}, leases: [{ id: 5, ttlMs: 9_000 }], shortcut: true });
  expect(await client.raw('/leasehold.v1.KV/Txn', request)).toBeInstanceOf(Uint8Array);
  expect(recordGrant).not.toHaveBeenCalled();
});
