/** What a member tells of a lease: that it lives, how it ended, who renewed it, and what became of that client. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { endsMax, Notes } from '../../src/node/notes.ts';
import { explainWire } from '../../src/services/explain.ts';
import { LeaseCallers } from '../../src/services/lease-callers.ts';
import { LostLeases } from '../../src/services/lost-leases.ts';
import { memberItself } from '../../src/state/auth/caller.ts';
import { authChange } from '../../src/state/auth/change.ts';
import { numberOf } from '../../src/wire/int64.ts';
import { wire } from '../../src/wire/messages.ts';
import type { Line } from '../../src/wire/transport.ts';
import { answerOf, type Unary } from '../../src/wire/transport.ts';
import { put } from '../state/commands.ts';
import { FakeMember } from './fake-member.ts';
import { Fixture, text, type WireClient } from './wire-client.ts';

let fixture: Fixture;
let client: WireClient;
beforeEach(async () => {
  fixture = await Fixture.start();
  client = fixture.client();
});
afterEach(async () => {
  await fixture.stop();
  expect(fixture.bugs).toEqual([]);
});

const { ExplainRequest, ExplainResponse } = explainWire;
const explain = (id: number) => client.call('/leasehold.v1.Lease/Explain', ExplainRequest, ExplainResponse, { id });
const renew = async (id: number): Promise<void> => {
  const stream = client.bidi('/etcdserverpb.Lease/LeaseKeepAlive');
  stream.write(wire.LeaseKeepAliveRequest.encode({ ID: id }));
  await stream.next();
};
const expire = (member: FakeMember, id: bigint): void => {
  const { lessor } = member.state;
  member.notes.look(1n, { hostMs: member.notes.nowMs + 100, stalledMs: 0 });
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

test('a living lease is told with its keys and who renewed it, an ended one with its cause', async () => {
  const { member } = fixture;
  for (const id of [5n, 6n, 7n]) member.apply({ type: 'grant', id, ttlMs: 9_000 });
  member.apply(put('a', 'v', { lease: 5n }));
  member.apply(put('b', 'v', { lease: 5n }));
  await renew(5);
  const alive = await explain(5);
  expect([numberOf(alive.life.grantedMs), numberOf(alive.life.keyCount), text(alive.life.key)]).toEqual([
    9_000,
    2,
    'b',
  ]);
  expect(alive.renewals.address).toMatch(/^127\.0\.0\.1:\d+$/);
  expect(alive.end).toBeNull();
  expire(member, 5n);
  const { end, life, renewals } = await explain(5);
  expect(life).toBeNull();
  expect([end.cause, numberOf(end.revision), numberOf(end.keyCount), text(end.key)]).toEqual([1, 4, 2, 'a']);
  // The client answers the member's ping at once: it has only given up the lease.
  expect([renewals.address, renewals.client]).toEqual([alive.renewals.address, 1]);
  expect(numberOf(renewals.backAgoMs)).toBe(0);
  await renew(5);
  // A minute has passed since its end.
  member.notes.look(1n, { hostMs: member.notes.nowMs + 60_000, stalledMs: 0 });
  const late = (await explain(5)).renewals;
  expect([numberOf(late.backAgoMs) > 0, numberOf(late.lastAgoMs) > numberOf(late.backAgoMs)]).toEqual([true, true]);
  await client.call('/etcdserverpb.Lease/LeaseRevoke', wire.LeaseRevokeRequest, wire.LeaseRevokeResponse, { ID: 6 });
  const revoked = await explain(6);
  expect([revoked.end.cause, revoked.end.revokedBy, revoked.renewals]).toEqual([2, alive.renewals.address, null]);
  expect(await explain(8)).toMatchObject({ life: null, end: null, renewals: null });
});

test('with users, names of others and keys that the caller may not read are left out', async () => {
  const { member } = fixture;
  const change = (...[action, fields]: Parameters<typeof authChange>): void =>
    void member.apply(authChange(action, fields), memberItself);
  member.apply({ type: 'grant', id: 5n, ttlMs: 9_000 });
  member.apply(put('a', 'v', { lease: 5n }));
  await renew(5);
  expire(member, 5n);
  for (const user of ['root', 'ann']) change('addUser', { user });
  change('grantRole', { user: 'root', role: 'root' });
  change('enable', { secret: Buffer.from('key') });
  const { call } = (await import('../../src/services/explain.ts')).explainService(member)[
    '/leasehold.v1.Lease/Explain'
  ] as { call: Unary };
  const toldTo = async (user: string) => {
    const caller = { user, since: member.state.users.user(user)?.since ?? 0 };
    const { signal } = new AbortController();
    const ctx = { peer: 'x', caller, signal, metadata: new Map<string, string>(), timeoutMs: undefined };
    return ExplainResponse.decode((await answerOf(call, ExplainRequest.encode({ id: 5 }), ctx)) as Uint8Array);
  };
  const [root, ann] = [await toldTo('root'), await toldTo('ann')];
  expect([text(root.end.key), root.renewals.address === '']).toEqual(['a', false]);
  expect([text(ann.end.key), ann.renewals.address, numberOf(ann.end.keyCount)]).toEqual(['', '', 1]);
});

/** A client's connection in the hands of the test. */
class TestLine implements Line {
  heardMs = 0;
  closedMs: number | undefined;
  pings = 0;
  readonly ports = { here: 1, there: 2 };
  ping(): void {
    this.pings++;
  }
}

test('a client that ran out is asked for a sign of life, and the kernel whether that arrived', async () => {
  let nowMs = 50_000;
  const member = new FakeMember();
  const callers = new LeaseCallers();
  const clock = { ...member.clock, nowMs: () => nowMs };
  let arrives: boolean | undefined;
  const lost = new LostLeases(member.notes, callers, clock, async () => arrives);
  const wentOn = async (ms: number): Promise<void> => {
    nowMs += ms;
    lost.look();
    await undefined;
    await undefined;
  };
  const loses = async (id: bigint, line: TestLine): Promise<void> => {
    member.apply({ type: 'grant', id, ttlMs: 2_000 });
    callers.renews(0, Number(id), { address: 'c:1', user: '', line, grants: false }, nowMs);
    expire(member, id);
    await wentOn(100);
  };
  const stateOf = (id: bigint) => lost.of(id)?.sign.state;
  const lines = Array.from({ length: 5 }, () => new TestLine());
  const [first, second, third, fourth, fifth] = lines as [TestLine, TestLine, TestLine, TestLine, TestLine];
  await loses(1n, first);
  await loses(2n, first);
  expect([first.pings, stateOf(1n)]).toEqual([1, 'unknown']);
  arrives = true;
  await wentOn(1_000);
  expect([stateOf(1n), stateOf(2n)]).toEqual(['stopped', 'stopped']);
  first.heardMs = nowMs + 5_000;
  await wentOn(6_000);
  expect(lost.of(2n)?.sign).toMatchObject({ state: 'stopped', backMs: first.heardMs });
  for (const [id, line, says, state] of [
    [3n, second, false, 'cut'],
    [4n, third, undefined, 'silent'],
  ] as const) {
    arrives = says;
    await loses(id, line);
    await wentOn(1_000);
    expect(stateOf(id)).toBe(state);
  }
  await loses(5n, fourth);
  fourth.heardMs = nowMs + 1;
  fifth.closedMs = nowMs;
  await loses(6n, fifth);
  expect([stateOf(5n), stateOf(6n), fifth.pings]).toEqual(['there', 'closed', 0]);
});

test('of a mass of expired leases as many are known as are noted, and each is told or counted', () => {
  const { clock } = new FakeMember();
  const [notes, callers] = [new Notes(), new LeaseCallers()];
  const lost = new LostLeases(notes, callers, clock, async () => undefined);
  notes.look(1n, { hostMs: 1_000, stalledMs: 0 });
  const count = endsMax + 5_000;
  let told = 0;
  for (let id = 1; id <= count; id++) {
    callers.renews(0, id, { address: `c:${id}`, user: '', line: undefined, grants: id % 2 === 0 }, 1);
    notes.ended(BigInt(id), 2_000, { cause: 'expired', keyCount: 0, revision: 0 }, id, 0);
    if (id % 1_000 !== 0 && id < count) continue;
    lost.look();
    const taken = lost.takeTold(3);
    told += taken.told.length + taken.more;
  }
  expect(told).toBe(count / 2);
  const addressOf = (id: number) => lost.of(BigInt(id))?.renewal.caller.address;
  expect([5_000, 5_001, endsMax, count].map(addressOf)).toEqual([undefined, 'c:5001', `c:${endsMax}`, `c:${count}`]);
  // The id has another life, whose end is not looked at yet.
  notes.ended(BigInt(count), 2_000, { cause: 'revoked', keyCount: 0, revision: 0 }, count + 1, 0);
  expect(addressOf(count)).toBeUndefined();
});
