/** Logging of leases that expire after having been renewed. */
import { expect, test } from 'vitest';
import { LostLeases } from '../../../src/server/api/lease/lost-leases.ts';
import { createLostLeaseLog } from '../../../src/server/monitoring/lost-lease-log.ts';
import { put } from '../../core/state/support/commands.ts';
import { FakeMember } from '../api/fake-member.ts';

test('only renewed leases are logged, at most ten per second and then as a count', () => {
  const member = new FakeMember();
  let nowMs = 10_000;
  const clock = { ...member.clock, nowMs: () => nowMs };
  const lostLeases = new LostLeases(
    member.leaseHistory,
    member.leaseCallers,
    clock,
    async () => undefined,
    () => false,
  );
  const lines: unknown[] = [];
  const poll = createLostLeaseLog(
    { state: member.state, leaseHistory: member.leaseHistory, lostLeases, clock },
    {
      info: (message, fields) => void lines.push([message, fields]),
    },
  );
  const expire = (from: number, to: number): void => {
    member.leaseHistory.observe(1n, { hostMs: nowMs, stalledMs: 0 });
    const ids = Array.from({ length: to - from }, (_, at) => BigInt(from + at));
    const stampOf = (id: bigint): number => member.state.lessor.stampAt(member.state.lessor.slotOf(id));
    member.apply({ type: 'expire', term: 2, leases: ids.map((id) => ({ id, stamp: stampOf(id) })) });
  };
  member.leaseHistory.observe(1n, { hostMs: 0, stalledMs: 0 });
  const caller = { address: '10.0.0.7:43210', user: 'svc', liveness: undefined, isGrant: false };
  for (let id = 1; id <= 201; id++) {
    member.apply({ type: 'grant', id: BigInt(id), ttlMs: 2_000 });
    if (id > 1) member.leaseCallers.recordRenewal(0, id, caller, nowMs - 2_000);
  }
  member.apply(put('lock/a', 'v', { lease: 2n }));
  expire(1, 3);
  poll();
  const fields = { lease: 2n, ttlMs: 2_000, key: 'lock/a', keys: 1, renewedBy: '10.0.0.7:43210', user: 'svc' };
  const expected = { ...fields, silentMs: 2_000, client: 'unknown' };
  expect(lines.splice(0)).toEqual([['a previously renewed lease expired', expected]]);
  expire(3, 201);
  poll();
  expect(lines.splice(0)).toHaveLength(9);
  nowMs += 1_000;
  poll();
  expect(lines.splice(0)).toEqual([['more previously renewed leases expired', { count: 189 }]]);
  member.leaseHistory.observe(0n, { hostMs: nowMs - 500, stalledMs: 0 });
  expire(201, 202);
  poll();
  expect(lines).toMatchObject([[expect.anything(), { meanwhile: expect.stringContaining('the leader changed') }]]);

  // After the older renewal, the client must have renewed through another member.
  for (const [id, agoMs] of [
    [300, 2_100],
    [301, 9_000],
  ]) {
    member.apply({ type: 'grant', id: BigInt(id), ttlMs: 2_000 });
    member.leaseCallers.recordRenewal(0, id, { ...caller, isRefused: true }, nowMs - agoMs);
  }
  expire(300, 302);
  poll();
  expect(lines.slice(1).map(([, { client }]) => client)).toEqual(['refused for lack of permission', 'unknown']);
});
