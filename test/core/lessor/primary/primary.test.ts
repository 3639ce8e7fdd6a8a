import { expect, test, vi } from 'vitest';
import { checkpointEveryMs, promotionSliceLeasesMax } from '../../../../src/base/limits.ts';
import { Prng } from '../../../../src/base/prng.ts';
import { checkpointIntervalMs, firstCheckpointDelayMs } from '../../../../src/core/lessor/primary/checkpoints.ts';
import type { Command, Expire } from '../../../../src/core/store/commands/command.ts';
import { PrimaryHarness } from './harness.ts';

const expiredIds = (commands: readonly Command[]): bigint[] =>
  commands.flatMap((command) => (command.type === 'expire' ? command.leases.map((lease) => lease.id) : []));
const kinds = (commands: readonly Command[]): string[] => commands.map((command) => command.type);

// ── acknowledging renewals ──

test('a renewal is acknowledged only after a round requested after its arrival (M22)', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 10_000);
  harness.confirm(0).query('a', 7n);
  expect(harness.takeResults()).toEqual([]);
  harness.confirm(0);
  expect(harness.takeResults()).toEqual([]);
  harness.confirm();
  expect(harness.takeResults()).toEqual(['a=10000']);
  expect(harness.takeResults()).toEqual([]);
});

test('the renewal of an unknown lease waits for the read index (M47)', () => {
  const harness = new PrimaryHarness().lead();
  harness.query('a', 7n).confirm(harness.ticket, harness.index + 1);
  expect(harness.takeResults()).toEqual([]);
  harness.grant(7n, 10_000);
  expect(harness.takeResults()).toEqual(['a=10000']);
  harness.query('b', 8n).query('c', 8n, 'timeToLive').confirm();
  expect(harness.takeResults()).toEqual(['b=gone', 'c=gone']);
});

test('no response is sent before promotion', () => {
  const harness = new PrimaryHarness();
  harness.apply({ type: 'grant', id: 7n, ttlMs: 10_000 });
  harness.query('a', 7n).confirm();
  expect(harness.takeResults()).toEqual([]);
  harness.lead();
  expect(harness.takeResults()).toEqual(['a=10000']);
});

test('a renewal waits for an expire in flight and then fails', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 1_000);
  harness.nowMs += 1_003;
  expect(expiredIds(harness.decide())).toEqual([7n]);
  harness.query('a', 7n).confirm();
  expect(harness.takeResults()).toEqual([]);
  harness.commit();
  expect(harness.takeResults()).toEqual(['a=gone']);
});

test('an expire with a stale stamp unblocks the renewal, and the lease can still expire later', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 1_000);
  harness.nowMs += 1_003;
  const [command] = harness.decide() as [Expire];
  harness.query('a', 7n).confirm();
  harness.log = [{ ...command, leases: command.leases.map((lease) => ({ ...lease, stamp: lease.stamp })) }];
  // The lease is revoked and granted again before the expire is applied.
  harness.apply({ type: 'revoke', id: 7n }, { type: 'grant', id: 7n, ttlMs: 1_000 });
  harness.commit();
  expect(harness.takeResults()).toEqual(['a=1000']);
  harness.advance(2_000);
  expect(harness.table.count).toBe(0);
});

test('an expire that is not yet proposed blocks renewals until it is dropped (M44)', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 1_000);
  harness.nowMs += 1_003;
  const commands = harness.primary.decide(harness.nowMs, harness.nowMs, harness.limits);
  harness.query('a', 7n).confirm();
  expect(harness.takeResults()).toEqual([]);
  for (const command of commands) harness.primary.onProposalDropped(command);
  expect(harness.takeResults()).toEqual(['a=1000']);
  expect(harness.decide()).toEqual([]);
});

test('a revoke in flight blocks renewals', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 10_000);
  harness.primary.onRevokeProposed(7n);
  harness.primary.onRevokeProposed(7n);
  harness.query('a', 7n).confirm();
  expect(harness.takeResults()).toEqual([]);
  harness.primary.onRevokeApplied(7n);
  expect(harness.takeResults()).toEqual([]);
  harness.primary.onRevokeApplied(7n);
  expect(harness.takeResults()).toEqual(['a=10000']);
  harness.primary.onRevokeProposed(7n);
  harness.query('b', 7n).confirm();
  expect(harness.takeResults()).toEqual([]);
  harness.apply({ type: 'revoke', id: 7n });
  expect(harness.takeResults()).toEqual(['b=gone']);
});

test('a revoke proposed before promotion counts in its own term and in no other', () => {
  const harness = new PrimaryHarness();
  harness.apply({ type: 'grant', id: 7n, ttlMs: 10_000 });
  harness.primary.onRevokeProposed(7n, 1);
  harness.primary.onRevokeProposed(7n);
  harness.lead();
  harness.query('a', 7n).confirm();
  expect(harness.takeResults()).toEqual([]);
  harness.primary.demote();
  harness.lead().query('b', 7n).confirm();
  expect(harness.takeResults()).toEqual(['b=10000']);
});

test('the renewal of a checkpointed lease is acknowledged only after a clear is committed (M35)', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 60_000).advance(30_000);
  expect(kinds(harness.log)).toEqual(['checkpoint']);
  harness.query('a', 7n).confirm();
  expect(harness.takeResults()).toEqual([]);
  harness.commit();
  expect(harness.table.remainingMsAt(harness.table.slotOf(7n))).toBeGreaterThan(0);
  expect(harness.takeResults()).toEqual([]);
  expect(kinds(harness.decide())).toEqual(['clear']);
  expect(harness.takeResults()).toEqual([]);
  harness.commit();
  expect(harness.takeResults()).toEqual(['a=60000']);
});

test('the conditions for a renewal are checked again after its clear (M41)', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 60_000).advance(30_100).commit();
  harness.query('a', 7n).confirm();
  expect(harness.takeResults()).toEqual([]);
  expect(kinds(harness.decide())).toEqual(['clear']);
  harness.commit();
  // The clear is applied; before the response, the leader decides an expire.
  harness.nowMs += 60_200;
  expect(expiredIds(harness.decide())).toEqual([7n]);
  expect(harness.takeResults()).toEqual([]);
  harness.commit();
  expect(harness.takeResults()).toEqual(['a=gone']);
});

test('a clear without effect is retried', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 60_000).advance(30_100).commit();
  harness.query('a', 7n).confirm();
  harness.takeResults();
  const [clear] = harness.decide() as [Extract<Command, { type: 'clear' }>];
  // Applying the clear under another term leaves the checkpoint in place.
  harness.log = [];
  harness.apply({ ...clear, term: 99 });
  harness.primary.onCommandApplied(clear);
  expect(harness.takeResults()).toEqual([]);
  expect(kinds(harness.decide())).toEqual(['clear']);
  harness.commit();
  expect(harness.takeResults()).toEqual(['a=60000']);
});

test('a waiting renewal extends the deadline immediately', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 1_000);
  harness.nowMs += 1_001;
  harness.query('a', 7n);
  harness.nowMs += 900;
  expect(expiredIds(harness.decide())).toEqual([]);
  harness.commit();
  harness.nowMs += 200;
  expect(expiredIds(harness.decide())).toEqual([7n]);
});

test('a lease whose deadline has passed may be renewed while nothing is decided', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 1_000);
  harness.nowMs += 5_000;
  harness.query('a', 7n).confirm();
  expect(harness.takeResults()).toEqual(['a=1000']);
  expect(harness.decide()).toEqual([]);
});

test('a renewal with an older receipt time never shortens the deadline (M40)', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 1_000);
  harness.primary.renew({ key: 'new', kind: 'keepAlive', id: 7n, ticket: 1, receiptMs: harness.nowMs + 5_000 });
  harness.primary.renew({ key: 'old', kind: 'keepAlive', id: 7n, ticket: 2, receiptMs: harness.nowMs });
  harness.ticket = 2;
  harness.nowMs += 5_000;
  harness.confirm();
  expect(harness.takeResults()).toEqual(['new=1000', 'old=1000']);
  harness.nowMs += 1_001;
  expect(expiredIds(harness.decide())).toEqual([]);
});

test('responses keep arrival order per lease, and a blocked lease delays no other', () => {
  const harness = new PrimaryHarness().lead().grant(1n, 10_000).grant(2n, 10_000);
  harness.primary.onRevokeProposed(1n);
  harness.query('a1', 1n).query('b1', 2n).query('a2', 1n, 'timeToLive').query('b2', 2n).query('x', 9n).confirm();
  expect(harness.takeResults()).toEqual(['b1=10000', 'b2=10000', 'x=gone']);
  harness.query('a3', 1n).query('b3', 2n).confirm();
  expect(harness.takeResults()).toEqual(['b3=10000']);
  harness.primary.onRevokeApplied(1n);
  harness.query('b4', 2n).confirm();
  expect(harness.takeResults()).toEqual(['a1=10000', 'a2=10000', 'a3=10000', 'b4=10000']);
});

test('a round confirms only earlier queries, with its own read index', () => {
  const harness = new PrimaryHarness().lead().grant(1n, 10_000);
  harness.query('a', 1n, 'timeToLive').query('b', 1n, 'timeToLive').query('c', 1n);
  harness.confirm(1).confirm(2, harness.index + 1);
  expect(harness.takeResults()).toEqual(['a=10000']);
  harness.apply();
  expect(harness.takeResults()).toEqual(['b=10000']);
  harness.confirm(2);
  expect(harness.takeResults()).toEqual([]);
  harness.confirm();
  expect(harness.takeResults()).toEqual(['c=10000']);
});

test('a time-to-live query returns the remaining TTL, negative when overdue, and does not renew', () => {
  const harness = new PrimaryHarness().lead().grant(1n, 10_000);
  harness.nowMs += 4_008;
  harness.query('a', 1n, 'timeToLive').confirm();
  expect(harness.takeResults()).toEqual(['a=6000']);
  harness.nowMs += 7_014;
  harness.query('b', 1n, 'timeToLive').confirm();
  expect(harness.takeResults()).toEqual(['b=-1000']);
  expect(expiredIds(harness.decide())).toEqual([1n]);
});

// ── promotion, demotion ──────────────────────────────────────────────────────────────────────────────────────────────

test('after a leader failure, leases continue from their checkpoint or restart their TTL, with a grace period (M24, M42)', () => {
  const harness = new PrimaryHarness().grant(1n, 10_000).grant(2n, 10_000).grant(3n, 10_000);
  const leases = [500, 5_000].map((remainingMs, i) => ({ id: BigInt(i + 2), stamp: i + 2, remainingMs }));
  harness.apply({ type: 'checkpoint', term: 0, leases });
  harness.nowMs += 2_000;
  const promotedAtMs = harness.lead().nowMs;
  const expiredAt = new Map<bigint, number>();
  while (harness.table.count > 0) {
    for (const id of expiredIds(harness.decide())) expiredAt.set(id, harness.nowMs - promotedAtMs);
    harness.commit().nowMs += 1;
  }
  expect([...expiredAt]).toEqual([
    [2n, 1_000],
    [3n, 3_010],
    [1n, 11_020],
  ]);
});

test('a transferred TTL is used only if the last log entry and the stamp match', () => {
  const end = { index: 7, term: 3 };
  for (const [before, isUsed] of [
    [end, true],
    [{ index: 8, term: 3 }, false],
    [{ index: 7, term: 4 }, false],
  ] as const) {
    const harness = new PrimaryHarness({}, 0).grant(1n, 10_000).grant(2n, 10_000).grant(3n, 10_000);
    const ttls = [
      { slot: 0, stamp: 1, remainingMs: 400 },
      { slot: 1, stamp: 99, remainingMs: 400 },
    ];
    harness.primary.remainingTtls.receiveTransfer(end, ttls, harness.nowMs);
    harness.nowMs += 100;
    harness.term = 9;
    harness.primary.promote(9, before, harness.nowMs, harness.nowMs);
    expect(harness.primary.continuePromotion(harness.nowMs)).toBe(true);
    harness.nowMs += 301;
    expect(expiredIds(harness.decide())).toEqual(isUsed ? [1n] : []);
    harness.commit().nowMs += 9_000;
    expect(expiredIds(harness.decide())).toEqual([]);
  }
});

test('demotion discards deadlines and decisions, and returns the waiting queries (M26, M45)', () => {
  const harness = new PrimaryHarness().lead().grant(1n, 1_000).grant(2n, 1_000);
  harness.nowMs += 1_003;
  expect(expiredIds(harness.decide())).toEqual([1n, 2n]);
  harness.query('a', 1n).query('b', 2n).confirm();
  expect(harness.takeResults()).toEqual([]);
  harness.query('c', 2n);
  expect(harness.primary.demote()).toEqual(['a', 'b', 'c']);
  expect(harness.primary.demote()).toEqual([]);
  expect(harness.primary.term).toBeUndefined();
  expect(() => harness.primary.decide(harness.nowMs, harness.nowMs)).toThrow('L3');
  expect(harness.takeResults()).toEqual([]);
  const late = harness.log;
  harness.log = [];
  harness.lead();
  // Commands of the old term do not affect the new one.
  for (const command of late) harness.primary.onCommandApplied(command as Expire);
  expect(harness.decide()).toEqual([]);
  harness.nowMs += 1_000 + 1_001;
  expect(expiredIds(harness.decide())).toEqual([]);
  harness.commit();
  harness.nowMs += 1;
  expect(expiredIds(harness.decide())).toEqual([1n, 2n]);
});

test('a renewal reports no margin if the promotion has not yet set the deadline of its lease', () => {
  const harness = new PrimaryHarness().grant(1n, 10_000).lead(false);
  harness.query('a', 1n);
  expect(harness.marginsMs).toEqual([]);
  harness.query('b', 1n);
  expect(harness.marginsMs).toEqual([10_000]);
});

test('during a sliced promotion nothing expires, but renewals and grants take effect', () => {
  const harness = new PrimaryHarness();
  const leases = promotionSliceLeasesMax + 10;
  for (let i = 1; i <= leases; i++) harness.table.apply({ type: 'grant', id: BigInt(i), ttlMs: 100 }, 0, noopObserver);
  harness.lead(false);
  expect(harness.primary.continuePromotion(harness.nowMs)).toBe(false);
  harness.grant(BigInt(leases + 1), 100);
  const last = BigInt(leases);
  harness.query('a', last).query('b', last, 'timeToLive').confirm();
  // A lease queried before its slice gets its deadline immediately, including the grace period.
  expect(harness.takeResults()).toEqual(['a=100', 'b=1098']);
  harness.nowMs += 5_000;
  harness.query('c', last - 1n).confirm();
  expect(harness.takeResults()).toEqual(['c=100']);
  expect(harness.decide()).toEqual([]);
  expect(harness.primary.stats().promoting).toBe(true);
  expect(harness.primary.continuePromotion(harness.nowMs)).toBe(true);
  harness.limits = { ...harness.limits, leasesPerCommandMax: 1e6, expireCommandsInFlightMax: 1e6 };
  // This takes two turns, because each moves a bounded number of slots in the timer wheel.
  const first = [...expiredIds(harness.decide()), ...expiredIds(harness.decide())];
  expect(first).toHaveLength(promotionSliceLeasesMax + 1);
  expect(first).not.toContain(last);
  harness.commit().nowMs += 1_100;
  expect(expiredIds(harness.decide())).toEqual([]);
  harness.commit().nowMs += 1;
  expect(expiredIds(harness.decide())).toHaveLength(10);
});

const noopObserver = { onGranted: () => {}, onRevoked: () => {}, onCheckpointed: () => {}, onCleared: () => {} };

// ── expiry ───────────────────────────────────────────────────────────────────────────────────────────────────────────

test('leases expire in deadline order, with a bounded number of batches in flight', () => {
  const harness = new PrimaryHarness({ leasesPerCommandMax: 3, expireCommandsInFlightMax: 2 }).lead();
  for (let i = 1n; i <= 9n; i++) harness.grant(i, 1_000 + Number((i * 7n) % 10n) * 10);
  harness.nowMs += 5_000;
  const byDeadline = [3n, 6n, 9n, 2n, 5n, 8n, 1n, 4n, 7n];
  expect(expiredIds(harness.decide())).toEqual(byDeadline.slice(0, 6));
  expect(harness.log).toHaveLength(2);
  expect(harness.decide()).toEqual([]);
  expect(harness.primary.stats()).toMatchObject({ backlog: 9, expiresInFlight: 2 });
  harness.commit();
  expect(expiredIds(harness.decide())).toEqual(byDeadline.slice(6));
  harness.commit();
  expect(harness.primary.stats()).toMatchObject({ backlog: 0, expiresInFlight: 0 });
  expect(harness.lagsMs).toHaveLength(9);
  expect(Math.min(...harness.lagsMs)).toBeGreaterThan(3_000);
});

test('L4: small expires in flight do not delay the next', () => {
  const harness = new PrimaryHarness().lead();
  for (let i = 1n; i <= 30n; i++) harness.grant(i, 2_000 + 10 * Number(i));
  harness.nowMs += 2_005;
  for (let i = 1n; i <= 30n; i++) {
    harness.nowMs += 10;
    expect(expiredIds(harness.decide())).toEqual([i]);
  }
});

test('L4: expiry keeps up with clients that create more leases per commit than its limit allows', () => {
  const harness = new PrimaryHarness({ leasesPerCommandMax: 2, expireCommandsInFlightMax: 2 }).lead();
  let id = 0n;
  // Each commit takes half a second, in which clients are granted 30 leases.
  for (let commits = 0; commits < 100; commits++) {
    for (let turn = 0; turn < 10; turn++) {
      harness.nowMs += 50;
      for (let n = 0; n < 3; n++) harness.grant(++id, 1_000);
      expect(harness.decide().filter(({ type }) => type === 'expire').length).toBeLessThanOrEqual(2);
    }
    harness.commit();
  }
  expect(harness.lagsMs.length).toBeGreaterThan(2_500);
  expect(Math.max(...harness.lagsMs)).toBeLessThan(5_000);
});

test('L4: an expire does not wait for a pending checkpoint', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 4_000);
  harness.nowMs += 2_000;
  expect(harness.decide()).toMatchObject([{ type: 'checkpoint' }]);
  harness.nowMs += 2_008;
  expect(expiredIds(harness.decide())).toEqual([7n]);
  expect(harness.query('a', 7n).confirm().takeResults()).toEqual([]);
  expect([harness.commit().takeResults(), harness.lagsMs]).toEqual([['a=gone'], [0]]);
});

test('L12: a renewal that waits for a pending command keeps its lease, and gets a full TTL from the response', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 4_000);
  // The revoke will be rejected, for example because its user lacks permission.
  harness.primary.onRevokeProposed(7n);
  expect(harness.query('a', 7n).confirm().takeResults()).toEqual([]);
  harness.nowMs += 10_000;
  expect(harness.decide()).toEqual([]);
  harness.primary.onRevokeApplied(7n);
  expect(harness.takeResults()).toEqual(['a=4000']);
  const respondedMs = harness.nowMs;
  harness.advance(5_000, 1);
  expect(harness.revokedAtMs - respondedMs).toBe(4_009);
});

test('an expire deletes a bounded number of keys, and a larger lease gets its own command', () => {
  const harness = new PrimaryHarness({ expireKeysPerCommandMax: 10 }).lead();
  const keys = [4, 6, 1, 50, 0, 9];
  keys.forEach((count, i) => {
    harness.grant(BigInt(i + 1), 1_000 + i * 10);
    harness.table.setKeys(BigInt(i + 1), count);
  });
  harness.nowMs += 5_000;
  const commands = harness.decide() as Expire[];
  expect(commands.map((command) => command.leases.map((lease) => Number(lease.id)))).toEqual([
    [1, 2],
    [3],
    [4],
    [5, 6],
  ]);
});

test('dropped expires are decided again in the same order', () => {
  const harness = new PrimaryHarness({ leasesPerCommandMax: 2 }).lead();
  for (let i = 1n; i <= 5n; i++) harness.grant(i, 1_000 + Number(i));
  harness.nowMs += 2_000;
  const commands = harness.primary.decide(harness.nowMs, harness.nowMs, harness.limits);
  for (const command of commands.slice(1)) harness.primary.onProposalDropped(command);
  expect(expiredIds(commands.slice(0, 1))).toEqual([1n, 2n]);
  expect(expiredIds(harness.decide())).toEqual([3n, 4n, 5n]);
});

test('a reused slot does not inherit an earlier deadline', () => {
  const harness = new PrimaryHarness().lead().grant(1n, 1_000);
  harness.nowMs += 500;
  harness.apply({ type: 'revoke', id: 1n });
  harness.grant(2n, 1_000);
  harness.nowMs += 700;
  expect(expiredIds(harness.decide())).toEqual([]);
  harness.commit().nowMs += 400;
  expect(expiredIds(harness.decide())).toEqual([2n]);
});

test('a reused slot does not inherit a later deadline', () => {
  const harness = new PrimaryHarness().lead().grant(1n, 1_000_000);
  harness.apply({ type: 'revoke', id: 1n });
  harness.grant(2n, 1_000);
  harness.nowMs += 1_003;
  expect(expiredIds(harness.decide())).toEqual([2n]);
});

test('L8: an expire with a stale stamp does not remove the decision about the current incarnation', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 1_000);
  harness.nowMs += 1_003;
  const [first] = harness.decide() as [Expire];
  harness.apply({ type: 'revoke', id: 7n }, { type: 'grant', id: 7n, ttlMs: 1 });
  harness.nowMs += 5;
  expect(expiredIds(harness.decide())).toEqual([7n]);
  harness.log = harness.log.slice(1);
  harness.apply(first);
  harness.query('a', 7n).confirm();
  expect(harness.takeResults()).toEqual([]);
  harness.commit();
  expect(harness.takeResults()).toEqual(['a=gone']);
  expect(harness.primary.stats()).toMatchObject({ backlog: 0, expiresInFlight: 0 });
});

test('a lease with the largest TTL does not expire early (M25)', () => {
  const harness = new PrimaryHarness().lead().grant(1n, 9e12);
  harness.nowMs += 2 ** 31;
  expect(expiredIds(harness.decide())).toEqual([]);
  harness.commit();
  harness.nowMs += 9e12 * 1.002 - 2 ** 31 - 1;
  expect(expiredIds(harness.decide())).toEqual([]);
  harness.commit();
  harness.nowMs += 1;
  expect(expiredIds(harness.decide())).toEqual([1n]);
});

// ── checkpoints ──────────────────────────────────────────────────────────────────────────────────────────────────────

const checkpoints = (harness: PrimaryHarness): number[] =>
  harness.decided.flatMap((command) => (command.type === 'checkpoint' ? command.leases.map((l) => l.remainingMs) : []));

test('a lease is checkpointed at half its TTL, and then at every interval until it expires', () => {
  const harness = new PrimaryHarness().lead().grant(1n, 60_000).advance(29_900);
  expect(checkpoints(harness)).toEqual([]);
  harness.advance(200);
  expect(checkpoints(harness)).toHaveLength(1);
  expect(checkpoints(harness)[0]).toBeLessThanOrEqual(30_120);
  expect(checkpoints(harness)[0]).toBeGreaterThan(29_800);
  harness.advance(26_000);
  const all = checkpoints(harness);
  expect(all).toHaveLength(6);
  for (let i = 1; i < all.length; i++) expect(all[i - 1]).toBeGreaterThan((all[i] as number) + 4_800);
  harness.advance(10_000);
  expect(harness.table.count).toBe(0);
  expect(checkpoints(harness).length).toBe(7);
});

test('a lease is checkpointed one interval after a promotion, unless it is renewed', () => {
  const harness = new PrimaryHarness().grant(1n, 200_000).grant(2n, 200_000);
  harness.lead().advance(4_000);
  harness.query('a', 2n).confirm();
  expect(harness.takeResults()).toEqual(['a=200000']);
  harness.advance(6_200);
  expect(harness.decided).toMatchObject([{ type: 'checkpoint', leases: [{ id: 1n }] }]);
  harness.primary.repeatCheckpoints(harness.nowMs);
  harness.advance(200);
  expect(harness.decided.slice(1)).toMatchObject([{ type: 'checkpoint', leases: [{ id: 1n }] }]);
});

test('many checkpoints are repeated in slices, in consecutive turns', () => {
  const count = 3 * promotionSliceLeasesMax + 1;
  const harness = new PrimaryHarness({ checkpointLeasesPerSecondMax: 100 * count });
  for (let id = 1; id <= count; id++) harness.grant(BigInt(id), 200_000);
  const takeCheckpointed = () =>
    harness.decided.splice(0).flatMap((each) => (each.type === 'checkpoint' ? each.leases : []));
  harness.lead().advance(12_000);
  expect(takeCheckpointed().length).toBe(count);
  const isLive = vi.spyOn(harness.table, 'isLive');
  harness.primary.repeatCheckpoints(harness.nowMs);
  expect(isLive.mock.calls.length).toBe(promotionSliceLeasesMax);
  expect(harness.primary.hasPendingWork).toBe(true);
  harness.advance(2_000);
  expect(takeCheckpointed().length).toBe(count);
  expect(harness.primary.hasPendingWork).toBe(false);
});

test('a lease with a transferred TTL is checkpointed when half of its TTL remains', () => {
  const harness = new PrimaryHarness().grant(1n, 200_000);
  harness.primary.remainingTtls.receiveTransfer(
    { index: 1, term: 0 },
    [{ slot: 0, stamp: 1, remainingMs: 130_000 }],
    harness.nowMs,
  );
  harness.lead().advance(30_000);
  expect(harness.decided).toEqual([]);
  harness.advance(500);
  expect(harness.decided).toMatchObject([{ type: 'checkpoint', leases: [{ id: 1n }] }]);
});

test('a renewal moves the next checkpoint to half the TTL, even if that is earlier', () => {
  const harness = new PrimaryHarness().lead().grant(1n, 6_000).advance(3_200);
  expect(checkpoints(harness)).toHaveLength(1);
  harness.query('a', 1n).confirm();
  harness.takeResults();
  harness.advance(200).commit();
  expect(harness.takeResults()).toEqual(['a=6000']);
  harness.advance(3_200);
  expect(checkpoints(harness)).toHaveLength(2);
});

test('a lease that is renewed on time adds no log entry', () => {
  const harness = new PrimaryHarness().lead().grant(1n, 60_000).grant(2n, 5_000);
  for (let i = 0; i < 60; i++) {
    harness.query('a', 1n).query('b', 2n).confirm();
    expect(harness.takeResults()).toHaveLength(2);
    harness.advance(i % 12 === 11 ? 2_400 : 1_700);
  }
  expect(harness.decided).toEqual([]);
  harness.advance(5_100);
  expect(kinds(harness.decided)).toEqual(['checkpoint', 'expire']);
});

test('a lease stays scheduled exactly once, even when a checkpoint is skipped (M38)', () => {
  // With this long grace period, more than the granted TTL remains at the first checkpoint, so it is skipped and
  // rescheduled.
  const harness = new PrimaryHarness({}, 20_000).grant(1n, 60_000);
  harness.lead().advance(15_000);
  expect(checkpoints(harness)).toEqual([]);
  harness.advance(60_000);
  const all = checkpoints(harness);
  expect(all.length).toBeGreaterThanOrEqual(10);
  for (let i = 1; i < all.length; i++) expect(all[i - 1]).toBeGreaterThan((all[i] as number) + 4_800);
});

test('L7: each leader change extends an unrenewed lease by at most the checkpoint delay plus the grace period', () => {
  for (let seed = 1; seed <= 40; seed++) {
    const prng = new Prng(seed, 'afterlife');
    const ttlMs = prng.pick([8_000, 12_000, 60_000, 300_000]);
    const harness = new PrimaryHarness().lead().grant(1n, ttlMs);
    const grantedAtMs = harness.nowMs;
    let changes = 0;
    while (harness.table.count > 0 && changes < 200) {
      // Change the leader close to the time of a checkpoint, which is the worst case.
      const beforeMs = prng.pick([0, 100, 200, 1_000]);
      harness.advance(
        Math.max(
          100,
          (changes === 0 ? firstCheckpointDelayMs(ttlMs) : checkpointIntervalMs(ttlMs)) + prng.pick([-1, 1]) * beforeMs,
        ),
      );
      if (harness.table.count === 0) break;
      harness.primary.demote();
      // Uncommitted commands may or may not survive.
      if (prng.chance(0.5)) harness.log = [];
      harness.commit().lead();
      changes++;
    }
    harness.advance(ttlMs * 1.002 + 1_200);
    const boundMs =
      ttlMs * 1.002 +
      changes * (1_000 + Math.max(firstCheckpointDelayMs(ttlMs), checkpointIntervalMs(ttlMs)) + 300) +
      300;
    expect(harness.table.count, `seed ${seed}`).toBe(0);
    expect(harness.revokedAtMs - grantedAtMs, `seed ${seed}, ${changes} changes`).toBeLessThanOrEqual(boundMs);
    expect(harness.revokedAtMs - grantedAtMs, `seed ${seed}`).toBeGreaterThanOrEqual(ttlMs);
    // Leaders that outlast one checkpoint interval eventually expire the lease.
    expect(changes, `seed ${seed}`).toBeLessThan(200);
  }
});

test('at most one checkpoint is pending per lease, however slow the log', () => {
  const harness = new PrimaryHarness().lead().grant(1n, 60_000);
  harness.nowMs += 30_100;
  for (let i = 0; i < 200; i++) {
    harness.nowMs += 100;
    harness.decide();
  }
  expect(kinds(harness.log)).toEqual(['checkpoint']);
});

test('checkpoints are rate-limited, and every lease is eventually checkpointed', () => {
  const harness = new PrimaryHarness({ checkpointLeasesPerSecondMax: 100, leasesPerCommandMax: 7 });
  for (let i = 1n; i <= 500n; i++) harness.grant(i, 600_000);
  harness.lead();
  const times: number[] = [];
  for (let turn = 0; turn < 450; turn++) {
    harness.nowMs += 100;
    harness.commit();
    for (const command of harness.decide()) {
      if (command.type !== 'checkpoint') continue;
      expect(command.leases.length).toBeLessThanOrEqual(7);
      for (const _ of command.leases) times.push(harness.nowMs);
    }
  }
  expect(times).toHaveLength(500);
  for (let i = 100; i < times.length; i++) {
    expect((times[i] as number) - (times[i - 100] as number)).toBeGreaterThanOrEqual(1_000);
  }
});

test('checkpoint commands have a minimum interval, and each includes as many leases as the rate allows', () => {
  const harness = new PrimaryHarness();
  for (let i = 1n; i <= 2_000n; i++) harness.grant(i, 600_000);
  harness.lead();
  harness.nowMs += 30_000;
  const decidedAtMs: number[] = [];
  const sizes: number[] = [];
  for (let turn = 0; turn < 3 * checkpointEveryMs; turn++) {
    harness.nowMs += 1;
    const checkpoints = harness.decide().filter((command) => command.type === 'checkpoint');
    harness.commit();
    if (checkpoints.length === 0) continue;
    decidedAtMs.push(harness.nowMs);
    sizes.push(checkpoints.reduce((sum, { leases }) => sum + leases.length, 0));
  }
  expect(sizes).toEqual([1_000, 900, 100]);
  const first = decidedAtMs[0] as number;
  expect(decidedAtMs.map((ms) => ms - first)).toEqual([0, checkpointEveryMs, 2 * checkpointEveryMs]);
});

test('clears are batched, bounded in flight, and skipped for revoked leases', () => {
  const harness = new PrimaryHarness({ leasesPerCommandMax: 2, clearCommandsInFlightMax: 2 });
  for (let i = 1n; i <= 7n; i++) harness.grant(i, 600_000);
  harness.apply({
    type: 'checkpoint',
    term: 0,
    leases: Array.from({ length: 7 }, (_, i) => ({ id: BigInt(i + 1), stamp: i + 1, remainingMs: 300_000 })),
  });
  harness.lead();
  for (let i = 1n; i <= 7n; i++) harness.query(`k${i}`, i);
  harness.confirm();
  expect(harness.takeResults()).toEqual([]);
  const first = harness.decide();
  expect(first.map((command) => command.type === 'clear' && command.leases.length)).toEqual([2, 2]);
  expect(harness.decide()).toEqual([]);
  harness.apply({ type: 'revoke', id: 7n });
  harness.commit();
  expect(harness.takeResults()).toEqual(['k7=gone', 'k1=600000', 'k2=600000', 'k3=600000', 'k4=600000']);
  expect(harness.decide().map((command) => command.type === 'clear' && command.leases.length)).toEqual([2]);
  harness.commit();
  expect(harness.takeResults()).toEqual(['k5=600000', 'k6=600000']);
  expect(harness.primary.stats()).toMatchObject({ clearsInFlight: 0, blockedLeases: 0, queriesWaiting: 0 });
});

test('the commands of a turn are ordered as clears, checkpoints, expires', () => {
  const harness = new PrimaryHarness().grant(1n, 600_000).grant(2n, 600_000).grant(3n, 28_000);
  harness.apply({ type: 'checkpoint', term: 0, leases: [{ id: 1n, stamp: 1, remainingMs: 300_000 }] });
  harness.lead();
  harness.nowMs += 30_100;
  harness.query('a', 1n).confirm();
  expect(harness.takeResults()).toEqual([]);
  expect(kinds(harness.decide())).toEqual(['clear', 'checkpoint', 'expire']);
});

test('dropping a client command or promoting twice fails an assertion', () => {
  const harness = new PrimaryHarness().lead();
  expect(() => harness.primary.onProposalDropped({ type: 'revoke', id: 1n })).toThrow('L13');
  expect(() => harness.primary.promote(2, { index: 0, term: 0 }, 0, 0)).toThrow('L3');
});

test('L7: a checkpoint right after a stall gives the lease no extra time under the next leader', () => {
  const harness = new PrimaryHarness({}, 0).lead().grant(7n, 10_000);
  const { clock, primary, nowMs: grantedAtMs } = harness;
  harness.advance(4_900);
  for (let ms = 0; ms <= harness.nowMs; ms += 100) clock.advance(ms);
  harness.nowMs += 900;
  clock.advance(harness.nowMs);
  const commands = primary.decide(clock.leaseMs, clock.dueMs);
  expect(commands).toMatchObject([{ type: 'checkpoint' }]);
  const successor = new PrimaryHarness({}, 0).grant(7n, 10_000);
  successor.term = harness.term;
  successor.nowMs = harness.nowMs;
  successor
    .apply(...commands)
    .lead()
    .advance(6_000, 10);
  expect(successor.revokedAtMs - grantedAtMs).toBeGreaterThanOrEqual(10_000);
  expect(successor.revokedAtMs - grantedAtMs).toBeLessThanOrEqual(10_100);
});
