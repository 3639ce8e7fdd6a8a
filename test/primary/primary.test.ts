import { expect, test, vi } from 'vitest';
import { checkpointEveryMs, promotionSliceLeasesMax } from '../../src/base/limits.ts';
import { Prng } from '../../src/base/prng.ts';
import { idleMs, spacingMs } from '../../src/primary/checkpoints.ts';
import type { Command, Expire } from '../../src/state/command.ts';
import { Bench } from './bench.ts';

const expired = (commands: readonly Command[]): bigint[] =>
  commands.flatMap((command) => (command.type === 'expire' ? command.leases.map((lease) => lease.id) : []));
const kinds = (commands: readonly Command[]): string[] => commands.map((command) => command.type);

// ── the ack rule ─────────────────────────────────────────────────────────────────────────────────────────────────────

test('(ii) a renewal is answered only after a round asked for after it arrived (M22)', () => {
  const bench = new Bench().lead().grant(7n, 10_000);
  bench.round(0).ask('a', 7n);
  expect(bench.said()).toEqual([]);
  bench.round(0);
  expect(bench.said()).toEqual([]);
  bench.round();
  expect(bench.said()).toEqual(['a=10000']);
  expect(bench.said()).toEqual([]);
});

test('(i) and "gone" wait for all that was committed when the round began (M47)', () => {
  const bench = new Bench().lead();
  bench.ask('a', 7n).round(bench.ticket, bench.index + 1);
  expect(bench.said()).toEqual([]);
  bench.grant(7n, 10_000);
  expect(bench.said()).toEqual(['a=10000']);
  bench.ask('b', 8n).ask('c', 8n, 'timeToLive').round();
  expect(bench.said()).toEqual(['b=gone', 'c=gone']);
});

test('(i) nothing is answered before promotion', () => {
  const bench = new Bench();
  bench.apply({ type: 'grant', id: 7n, ttlMs: 10_000 });
  bench.ask('a', 7n).round();
  expect(bench.said()).toEqual([]);
  bench.lead();
  expect(bench.said()).toEqual(['a=10000']);
});

test('(iii) a renewal waits for an expire in flight, then is told "gone"', () => {
  const bench = new Bench().lead().grant(7n, 1_000);
  bench.nowMs += 1_003;
  expect(expired(bench.decide())).toEqual([7n]);
  bench.ask('a', 7n).round();
  expect(bench.said()).toEqual([]);
  bench.commit();
  expect(bench.said()).toEqual(['a=gone']);
});

test('(iii) an expire that was dropped for its stamp lets the renewal go on, and the lease can still expire later', () => {
  const bench = new Bench().lead().grant(7n, 1_000);
  bench.nowMs += 1_003;
  const [command] = bench.decide() as [Expire];
  bench.ask('a', 7n).round();
  bench.log = [{ ...command, leases: command.leases.map((lease) => ({ ...lease, stamp: lease.stamp })) }];
  // Another life of the id is what the entry finds: revoked and granted again in front of it.
  bench.apply({ type: 'revoke', id: 7n }, { type: 'grant', id: 7n, ttlMs: 1_000 });
  bench.commit();
  expect(bench.said()).toEqual(['a=1000']);
  bench.pass(2_000);
  expect(bench.table.count).toBe(0);
});

test('(iii) an expire decided but not proposed counts until it is handed back (M44)', () => {
  const bench = new Bench().lead().grant(7n, 1_000);
  bench.nowMs += 1_003;
  const commands = bench.primary.decide(bench.nowMs, bench.limits);
  bench.ask('a', 7n).round();
  expect(bench.said()).toEqual([]);
  for (const command of commands) bench.primary.undecided(command);
  expect(bench.said()).toEqual(['a=1000']);
  expect(bench.decide()).toEqual([]);
});

test('(iii) a user revoke in flight makes a renewal wait', () => {
  const bench = new Bench().lead().grant(7n, 10_000);
  bench.primary.revokeProposed(7n);
  bench.primary.revokeProposed(7n);
  bench.ask('a', 7n).round();
  expect(bench.said()).toEqual([]);
  bench.primary.revokeSettled(7n);
  expect(bench.said()).toEqual([]);
  bench.primary.revokeSettled(7n);
  expect(bench.said()).toEqual(['a=10000']);
  bench.primary.revokeProposed(7n);
  bench.ask('b', 7n).round();
  expect(bench.said()).toEqual([]);
  bench.apply({ type: 'revoke', id: 7n });
  expect(bench.said()).toEqual(['b=gone']);
});

test('a revoke proposed before promotion counts in its own term and in no other', () => {
  const bench = new Bench();
  bench.apply({ type: 'grant', id: 7n, ttlMs: 10_000 });
  bench.primary.revokeProposed(7n, 1);
  bench.primary.revokeProposed(7n);
  bench.lead();
  bench.ask('a', 7n).round();
  expect(bench.said()).toEqual([]);
  bench.primary.demote();
  bench.lead().ask('b', 7n).round();
  expect(bench.said()).toEqual(['b=10000']);
});

test('(iii) a checkpoint in flight, then recorded: a clear is committed, and only then the renewal is answered (M35)', () => {
  const bench = new Bench().lead().grant(7n, 60_000).pass(30_000);
  expect(kinds(bench.log)).toEqual(['checkpoint']);
  bench.ask('a', 7n).round();
  expect(bench.said()).toEqual([]);
  bench.commit();
  expect(bench.table.remainingMsAt(bench.table.slotOf(7n))).toBeGreaterThan(0);
  expect(bench.said()).toEqual([]);
  expect(kinds(bench.decide())).toEqual(['clear']);
  expect(bench.said()).toEqual([]);
  bench.commit();
  expect(bench.said()).toEqual(['a=60000']);
});

test('(iii) is read again after the clear: what was decided meanwhile makes it wait (M41)', () => {
  const bench = new Bench().lead().grant(7n, 60_000).pass(30_100).commit();
  bench.ask('a', 7n).round();
  expect(bench.said()).toEqual([]);
  expect(kinds(bench.decide())).toEqual(['clear']);
  bench.commit();
  // The clear is applied; before the response, the leader decides an expire.
  bench.nowMs += 60_200;
  expect(expired(bench.decide())).toEqual([7n]);
  expect(bench.said()).toEqual([]);
  bench.commit();
  expect(bench.said()).toEqual(['a=gone']);
});

test('(iii) a clear that did not take is tried again', () => {
  const bench = new Bench().lead().grant(7n, 60_000).pass(30_100).commit();
  bench.ask('a', 7n).round();
  bench.said();
  const [clear] = bench.decide() as [Extract<Command, { type: 'clear' }>];
  // Something put another checkpoint in front: recorded again, with the stamp it has now.
  bench.log = [];
  bench.apply({ ...clear, term: 99 });
  bench.primary.settled(clear);
  expect(bench.said()).toEqual([]);
  expect(kinds(bench.decide())).toEqual(['clear']);
  bench.commit();
  expect(bench.said()).toEqual(['a=60000']);
});

test('a renewal that waits raises the deadline at once, so expiry passes over it', () => {
  const bench = new Bench().lead().grant(7n, 1_000);
  bench.nowMs += 1_001;
  bench.ask('a', 7n);
  bench.nowMs += 900;
  expect(expired(bench.decide())).toEqual([]);
  bench.commit();
  bench.nowMs += 200;
  expect(expired(bench.decide())).toEqual([7n]);
});

test('a lease whose deadline has passed may be renewed while nothing is decided', () => {
  const bench = new Bench().lead().grant(7n, 1_000);
  bench.nowMs += 5_000;
  bench.ask('a', 7n).round();
  expect(bench.said()).toEqual(['a=1000']);
  expect(bench.decide()).toEqual([]);
});

test('a later answer with an older receipt never lowers the deadline (M40)', () => {
  const bench = new Bench().lead().grant(7n, 1_000);
  bench.primary.ask({ key: 'new', kind: 'keepAlive', id: 7n, ticket: 1, receiptMs: bench.nowMs + 5_000 });
  bench.primary.ask({ key: 'old', kind: 'keepAlive', id: 7n, ticket: 2, receiptMs: bench.nowMs });
  bench.ticket = 2;
  bench.nowMs += 5_000;
  bench.round();
  expect(bench.said()).toEqual(['new=1000', 'old=1000']);
  bench.nowMs += 1_001;
  expect(expired(bench.decide())).toEqual([]);
});

test('answers of a round leave in arrival order; one that waits delays no other lease, and keeps the order of its own', () => {
  const bench = new Bench().lead().grant(1n, 10_000).grant(2n, 10_000);
  bench.primary.revokeProposed(1n);
  bench.ask('a1', 1n).ask('b1', 2n).ask('a2', 1n, 'timeToLive').ask('b2', 2n).ask('x', 9n).round();
  expect(bench.said()).toEqual(['b1=10000', 'b2=10000', 'x=gone']);
  bench.ask('a3', 1n).ask('b3', 2n).round();
  expect(bench.said()).toEqual(['b3=10000']);
  bench.primary.revokeSettled(1n);
  bench.ask('b4', 2n).round();
  expect(bench.said()).toEqual(['a1=10000', 'a2=10000', 'a3=10000', 'b4=10000']);
});

test('a round covers only what was asked before it, each with its own index', () => {
  const bench = new Bench().lead().grant(1n, 10_000);
  bench.ask('a', 1n, 'timeToLive').ask('b', 1n, 'timeToLive').ask('c', 1n);
  bench.round(1).round(2, bench.index + 1);
  expect(bench.said()).toEqual(['a=10000']);
  bench.apply();
  expect(bench.said()).toEqual(['b=10000']);
  bench.round(2);
  expect(bench.said()).toEqual([]);
  bench.round();
  expect(bench.said()).toEqual(['c=10000']);
});

test('time to live: what is left of the deadline, below zero when due; it renews nothing', () => {
  const bench = new Bench().lead().grant(1n, 10_000);
  bench.nowMs += 4_008;
  bench.ask('a', 1n, 'timeToLive').round();
  expect(bench.said()).toEqual(['a=6000']);
  bench.nowMs += 7_014;
  bench.ask('b', 1n, 'timeToLive').round();
  expect(bench.said()).toEqual(['b=-1000']);
  expect(expired(bench.decide())).toEqual([1n]);
});

// ── promotion, demotion ──────────────────────────────────────────────────────────────────────────────────────────────

test('a leader died: what has no record begins anew, what has one goes on from when it was applied here; all have a grace (M24, M42)', () => {
  const bench = new Bench().grant(1n, 10_000).grant(2n, 10_000).grant(3n, 10_000);
  const leases = [500, 5_000].map((remainingMs, i) => ({ id: BigInt(i + 2), stamp: i + 2, remainingMs }));
  bench.apply({ type: 'checkpoint', term: 0, leases });
  bench.nowMs += 2_000;
  const ledMs = bench.lead().nowMs;
  const endedAt = new Map<bigint, number>();
  while (bench.table.count > 0) {
    for (const id of expired(bench.decide())) endedAt.set(id, bench.nowMs - ledMs);
    bench.commit().nowMs += 1;
  }
  expect([...endedAt]).toEqual([
    [2n, 1_000],
    [3n, 3_010],
    [1n, 11_020],
  ]);
});

test('a leader gave way: what is left of each lease goes on, if the log ends where it said, for the lease that it meant', () => {
  const end = { index: 7, term: 3 };
  for (const [before, heeded] of [
    [end, true],
    [{ index: 8, term: 3 }, false],
    [{ index: 7, term: 4 }, false],
  ] as const) {
    const bench = new Bench({}, 0).grant(1n, 10_000).grant(2n, 10_000).grant(3n, 10_000);
    const told = [
      { slot: 0, stamp: 1, leftMs: 400 },
      { slot: 1, stamp: 99, leftMs: 400 },
    ];
    bench.primary.timeLeft.told(end, told, bench.nowMs);
    bench.nowMs += 100;
    bench.term = 9;
    bench.primary.promote(9, before, bench.nowMs);
    expect(bench.primary.promotionSlice(bench.nowMs)).toBe(true);
    bench.nowMs += 301;
    expect(expired(bench.decide())).toEqual(heeded ? [1n] : []);
    bench.commit().nowMs += 9_000;
    expect(expired(bench.decide())).toEqual([]);
  }
});

test('demotion forgets deadlines, decisions and questions and says who asked (M26, M45)', () => {
  const bench = new Bench().lead().grant(1n, 1_000).grant(2n, 1_000);
  bench.nowMs += 1_003;
  expect(expired(bench.decide())).toEqual([1n, 2n]);
  bench.ask('a', 1n).ask('b', 2n).round();
  expect(bench.said()).toEqual([]);
  bench.ask('c', 2n);
  expect(bench.primary.demote().map((asker) => asker.key)).toEqual(['a', 'b', 'c']);
  expect(bench.primary.demote()).toEqual([]);
  expect(bench.primary.term).toBeUndefined();
  expect(() => bench.primary.decide(bench.nowMs)).toThrow('L3');
  expect(bench.said()).toEqual([]);
  const late = bench.log;
  bench.log = [];
  bench.lead();
  // The old term's decision is none of this term's: it neither ends what it renewed nor settles anything.
  for (const command of late) bench.primary.settled(command as Expire);
  expect(bench.decide()).toEqual([]);
  bench.nowMs += 1_000 + 1_001;
  expect(expired(bench.decide())).toEqual([]);
  bench.commit();
  bench.nowMs += 1;
  expect(expired(bench.decide())).toEqual([1n, 2n]);
});

test('promotion in slices: nothing ends before the last one, an early renewal is kept, a new grant needs no slice', () => {
  const bench = new Bench();
  const leases = promotionSliceLeasesMax + 10;
  for (let i = 1; i <= leases; i++) bench.table.apply({ type: 'grant', id: BigInt(i), ttlMs: 100 }, 0, silent);
  bench.lead(false);
  expect(bench.primary.promotionSlice(bench.nowMs)).toBe(false);
  bench.grant(BigInt(leases + 1), 100);
  const last = BigInt(leases);
  bench.ask('a', last).ask('b', last, 'timeToLive').round();
  // Reached before its slice: promoted on the spot, with the election timeout.
  expect(bench.said()).toEqual(['a=100', 'b=1098']);
  bench.nowMs += 5_000;
  bench.ask('c', last - 1n).round();
  expect(bench.said()).toEqual(['c=100']);
  expect(bench.decide()).toEqual([]);
  expect(bench.primary.stats().promoting).toBe(true);
  expect(bench.primary.promotionSlice(bench.nowMs)).toBe(true);
  bench.limits = { ...bench.limits, leasesPerCommandMax: 1e6, expireCommandsInFlightMax: 1e6 };
  // Two turns, as one moves a bounded number of slots in the wheel.
  const first = [...expired(bench.decide()), ...expired(bench.decide())];
  expect(first).toHaveLength(promotionSliceLeasesMax + 1);
  expect(first).not.toContain(last);
  bench.commit().nowMs += 1_100;
  expect(expired(bench.decide())).toEqual([]);
  bench.commit().nowMs += 1;
  expect(expired(bench.decide())).toHaveLength(10);
});

const silent = { granted: () => {}, ended: () => {}, checkpointed: () => {}, cleared: () => {} };

// ── expiry ───────────────────────────────────────────────────────────────────────────────────────────────────────────

test('expires go in deadline order, in batches, a few in flight; the rest follows', () => {
  const bench = new Bench({ leasesPerCommandMax: 3, expireCommandsInFlightMax: 2 }).lead();
  for (let i = 1n; i <= 9n; i++) bench.grant(i, 1_000 + Number((i * 7n) % 10n) * 10);
  bench.nowMs += 5_000;
  const byDeadline = [3n, 6n, 9n, 2n, 5n, 8n, 1n, 4n, 7n];
  expect(expired(bench.decide())).toEqual(byDeadline.slice(0, 6));
  expect(bench.log).toHaveLength(2);
  expect(bench.decide()).toEqual([]);
  expect(bench.primary.stats()).toMatchObject({ backlog: 9, expiresInFlight: 2 });
  expect(bench.primary.stats().oldestOverdueMs).toBeCloseTo(5_000 - 1_013, 5);
  bench.commit();
  expect(expired(bench.decide())).toEqual(byDeadline.slice(6));
  bench.commit();
  expect(bench.primary.stats()).toMatchObject({ backlog: 0, expiresInFlight: 0, oldestOverdueMs: 0 });
  expect(bench.lagsMs).toHaveLength(9);
  expect(Math.min(...bench.lagsMs)).toBeGreaterThan(3_000);
});

test('a command deletes a bounded number of keys; a lease with more goes alone', () => {
  const bench = new Bench({ expireKeysPerCommandMax: 10 }).lead();
  const keys = [4, 6, 1, 50, 0, 9];
  keys.forEach((count, i) => {
    bench.grant(BigInt(i + 1), 1_000 + i * 10);
    bench.table.setKeys(BigInt(i + 1), count);
  });
  bench.nowMs += 5_000;
  const commands = bench.decide() as Expire[];
  expect(commands.map((command) => command.leases.map((lease) => Number(lease.id)))).toEqual([
    [1, 2],
    [3],
    [4],
    [5, 6],
  ]);
});

test('what could not be proposed is decided again, in the same order', () => {
  const bench = new Bench({ leasesPerCommandMax: 2 }).lead();
  for (let i = 1n; i <= 5n; i++) bench.grant(i, 1_000 + Number(i));
  bench.nowMs += 2_000;
  const commands = bench.primary.decide(bench.nowMs, bench.limits);
  for (const command of commands.slice(1)) bench.primary.undecided(command);
  expect(expired(commands.slice(0, 1))).toEqual([1n, 2n]);
  expect(expired(bench.decide())).toEqual([3n, 4n, 5n]);
});

test('a lease that ended and whose slot lives on is not confused with the new one', () => {
  const bench = new Bench().lead().grant(1n, 1_000);
  bench.nowMs += 500;
  bench.apply({ type: 'revoke', id: 1n });
  bench.grant(2n, 1_000);
  bench.nowMs += 700;
  expect(expired(bench.decide())).toEqual([]);
  bench.commit().nowMs += 400;
  expect(expired(bench.decide())).toEqual([2n]);
});

test('a slot taken over from a lease with a far deadline gets the deadline of its new lease', () => {
  const bench = new Bench().lead().grant(1n, 1_000_000);
  bench.apply({ type: 'revoke', id: 1n });
  bench.grant(2n, 1_000);
  bench.nowMs += 1_003;
  expect(expired(bench.decide())).toEqual([2n]);
});

test('L8: an expire of an earlier life that is dropped lifts nothing decided about the present one', () => {
  const bench = new Bench().lead().grant(7n, 1_000);
  bench.nowMs += 1_003;
  const [first] = bench.decide() as [Expire];
  bench.apply({ type: 'revoke', id: 7n }, { type: 'grant', id: 7n, ttlMs: 1 });
  bench.nowMs += 5;
  expect(expired(bench.decide())).toEqual([7n]);
  bench.log = bench.log.slice(1);
  bench.apply(first);
  bench.ask('a', 7n).round();
  expect(bench.said()).toEqual([]);
  bench.commit();
  expect(bench.said()).toEqual(['a=gone']);
  expect(bench.primary.stats()).toMatchObject({ backlog: 0, expiresInFlight: 0 });
});

test('the largest TTL lives (M25)', () => {
  const bench = new Bench().lead().grant(1n, 9e12);
  bench.nowMs += 2 ** 31;
  expect(expired(bench.decide())).toEqual([]);
  bench.commit();
  bench.nowMs += 9e12 * 1.002 - 2 ** 31 - 1;
  expect(expired(bench.decide())).toEqual([]);
  bench.commit();
  bench.nowMs += 1;
  expect(expired(bench.decide())).toEqual([1n]);
});

// ── checkpoints ──────────────────────────────────────────────────────────────────────────────────────────────────────

const records = (bench: Bench): number[] =>
  bench.decided.flatMap((command) => (command.type === 'checkpoint' ? command.leases.map((l) => l.remainingMs) : []));

test('a lease renewed or granted under this leader is recorded θ after, then every c, down to its end', () => {
  const bench = new Bench().lead().grant(1n, 60_000).pass(29_900);
  expect(records(bench)).toEqual([]);
  bench.pass(200);
  expect(records(bench)).toHaveLength(1);
  expect(records(bench)[0]).toBeLessThanOrEqual(30_120);
  expect(records(bench)[0]).toBeGreaterThan(29_800);
  bench.pass(26_000);
  const all = records(bench);
  expect(all).toHaveLength(6);
  for (let i = 1; i < all.length; i++) expect(all[i - 1]).toBeGreaterThan((all[i] as number) + 4_800);
  bench.pass(10_000);
  expect(bench.table.count).toBe(0);
  expect(records(bench).length).toBe(7);
});

test('a lease taken over and not renewed is recorded c after the promotion; a renewal puts it off to θ', () => {
  const bench = new Bench().grant(1n, 200_000).grant(2n, 200_000);
  bench.lead().pass(4_000);
  bench.ask('a', 2n).round();
  expect(bench.said()).toEqual(['a=200000']);
  bench.pass(6_200);
  expect(bench.decided).toMatchObject([{ type: 'checkpoint', leases: [{ id: 1n }] }]);
  bench.primary.recordAgain(bench.nowMs);
  bench.pass(200);
  expect(bench.decided.slice(1)).toMatchObject([{ type: 'checkpoint', leases: [{ id: 1n }] }]);
});

test('many leases are recorded again in slices, whose turns follow at once', () => {
  const count = 3 * promotionSliceLeasesMax + 1;
  const bench = new Bench({ checkpointLeasesPerSecondMax: 100 * count });
  for (let id = 1; id <= count; id++) bench.grant(BigInt(id), 200_000);
  const recorded = () => bench.decided.splice(0).flatMap((each) => (each.type === 'checkpoint' ? each.leases : []));
  bench.lead().pass(12_000);
  expect(recorded().length).toBe(count);
  const looks = vi.spyOn(bench.table, 'isLive');
  bench.primary.recordAgain(bench.nowMs);
  expect(looks.mock.calls.length).toBe(promotionSliceLeasesMax);
  expect(bench.primary.pressed).toBe(true);
  bench.pass(2_000);
  expect(recorded().length).toBe(count);
  expect(bench.primary.pressed).toBe(false);
});

test('a lease handed over is recorded when half of its time is left', () => {
  const bench = new Bench().grant(1n, 200_000);
  bench.primary.timeLeft.told({ index: 1, term: 0 }, [{ slot: 0, stamp: 1, leftMs: 130_000 }], bench.nowMs);
  bench.lead().pass(30_000);
  expect(bench.decided).toEqual([]);
  bench.pass(500);
  expect(bench.decided).toMatchObject([{ type: 'checkpoint', leases: [{ id: 1n }] }]);
});

test('a renewal after a record has the next one made when half of the TTL is over, not a spacing after the last', () => {
  const bench = new Bench().lead().grant(1n, 6_000).pass(3_200);
  expect(records(bench)).toHaveLength(1);
  bench.ask('a', 1n).round();
  bench.said();
  bench.pass(200).commit();
  expect(bench.said()).toEqual(['a=6000']);
  bench.pass(3_200);
  expect(records(bench)).toHaveLength(2);
});

test('a healthy lease costs no entry', () => {
  const bench = new Bench().lead().grant(1n, 60_000).grant(2n, 5_000);
  for (let i = 0; i < 60; i++) {
    bench.ask('a', 1n).ask('b', 2n).round();
    expect(bench.said()).toHaveLength(2);
    bench.pass(i % 12 === 11 ? 2_400 : 1_700);
  }
  expect(bench.decided).toEqual([]);
  bench.pass(5_100);
  expect(kinds(bench.decided)).toEqual(['checkpoint', 'expire']);
});

test('scheduling neither dies out nor multiplies, also where a record would not be worth it (M38)', () => {
  // The election timeout is so long that c after the promotion more than the granted TTL is left: skipped, but due again.
  const bench = new Bench({}, 20_000).grant(1n, 60_000);
  bench.lead().pass(15_000);
  expect(records(bench)).toEqual([]);
  bench.pass(60_000);
  const all = records(bench);
  expect(all.length).toBeGreaterThanOrEqual(10);
  for (let i = 1; i < all.length; i++) expect(all[i - 1]).toBeGreaterThan((all[i] as number) + 4_800);
});

test('L7: leader changes give a lease that nobody renews no fresh life beyond max(θ, c) and the election timeout each', () => {
  for (let seed = 1; seed <= 40; seed++) {
    const prng = new Prng(seed, 'afterlife');
    const ttlMs = prng.pick([8_000, 12_000, 60_000, 300_000]);
    const bench = new Bench().lead().grant(1n, ttlMs);
    const bornMs = bench.nowMs;
    let changes = 0;
    while (bench.table.count > 0 && changes < 200) {
      // The adversary likes to strike just before a record would be made.
      const beforeMs = prng.pick([0, 100, 200, 1_000]);
      bench.pass(Math.max(100, (changes === 0 ? idleMs(ttlMs) : spacingMs(ttlMs)) + prng.pick([-1, 1]) * beforeMs));
      if (bench.table.count === 0) break;
      bench.primary.demote();
      // What was proposed and not committed may survive or not.
      if (prng.chance(0.5)) bench.log = [];
      bench.commit().lead();
      changes++;
    }
    bench.pass(ttlMs * 1.002 + 1_200);
    const boundMs = ttlMs * 1.002 + changes * (1_000 + Math.max(idleMs(ttlMs), spacingMs(ttlMs)) + 300) + 300;
    expect(bench.table.count, `seed ${seed}`).toBe(0);
    expect(bench.endedMs - bornMs, `seed ${seed}, ${changes} changes`).toBeLessThanOrEqual(boundMs);
    expect(bench.endedMs - bornMs, `seed ${seed}`).toBeGreaterThanOrEqual(ttlMs);
    // Leaders that live a little longer than c end it in the end, whatever the adversary does.
    expect(changes, `seed ${seed}`).toBeLessThan(200);
  }
});

test('never more than one record pending per lease, however slow the log', () => {
  const bench = new Bench().lead().grant(1n, 60_000);
  bench.nowMs += 30_100;
  for (let i = 0; i < 200; i++) {
    bench.nowMs += 100;
    bench.decide();
  }
  expect(kinds(bench.log)).toEqual(['checkpoint']);
});

test('at most so many leases a second are recorded, and all of them in the end', () => {
  const bench = new Bench({ checkpointLeasesPerSecondMax: 100, leasesPerCommandMax: 7 });
  for (let i = 1n; i <= 500n; i++) bench.grant(i, 600_000);
  bench.lead();
  const times: number[] = [];
  for (let turn = 0; turn < 450; turn++) {
    bench.nowMs += 100;
    bench.commit();
    for (const command of bench.decide()) {
      if (command.type !== 'checkpoint') continue;
      expect(command.leases.length).toBeLessThanOrEqual(7);
      for (const _ of command.leases) times.push(bench.nowMs);
    }
  }
  expect(times).toHaveLength(500);
  for (let i = 100; i < times.length; i++) {
    expect((times[i] as number) - (times[i - 100] as number)).toBeGreaterThanOrEqual(1_000);
  }
});

test('checkpoints are decided a bounded number of times a second, and each takes what the rate allows by then', () => {
  const bench = new Bench();
  for (let i = 1n; i <= 2_000n; i++) bench.grant(i, 600_000);
  bench.lead();
  bench.nowMs += 30_000;
  const decidedAtMs: number[] = [];
  const sizes: number[] = [];
  for (let turn = 0; turn < 3 * checkpointEveryMs; turn++) {
    bench.nowMs += 1;
    const records = bench.decide().filter((command) => command.type === 'checkpoint');
    bench.commit();
    if (records.length === 0) continue;
    decidedAtMs.push(bench.nowMs);
    sizes.push(records.reduce((sum, { leases }) => sum + leases.length, 0));
  }
  expect(sizes).toEqual([1_000, 900, 100]);
  const first = decidedAtMs[0] as number;
  expect(decidedAtMs.map((ms) => ms - first)).toEqual([0, checkpointEveryMs, 2 * checkpointEveryMs]);
});

test('clears come in batches, a bounded number in flight, none for a question that is gone', () => {
  const bench = new Bench({ leasesPerCommandMax: 2, clearCommandsInFlightMax: 2 });
  for (let i = 1n; i <= 7n; i++) bench.grant(i, 600_000);
  bench.apply({
    type: 'checkpoint',
    term: 0,
    leases: Array.from({ length: 7 }, (_, i) => ({ id: BigInt(i + 1), stamp: i + 1, remainingMs: 300_000 })),
  });
  bench.lead();
  for (let i = 1n; i <= 7n; i++) bench.ask(`k${i}`, i);
  bench.round();
  expect(bench.said()).toEqual([]);
  const first = bench.decide();
  expect(first.map((command) => command.type === 'clear' && command.leases.length)).toEqual([2, 2]);
  expect(bench.decide()).toEqual([]);
  bench.apply({ type: 'revoke', id: 7n });
  bench.commit();
  expect(bench.said()).toEqual(['k7=gone', 'k1=600000', 'k2=600000', 'k3=600000', 'k4=600000']);
  expect(bench.decide().map((command) => command.type === 'clear' && command.leases.length)).toEqual([2]);
  bench.commit();
  expect(bench.said()).toEqual(['k5=600000', 'k6=600000']);
  expect(bench.primary.stats()).toMatchObject({ clearsInFlight: 0, leasesAside: 0, questionsWaiting: 0 });
});

test('decisions of a turn come as clears, checkpoints, expires last', () => {
  const bench = new Bench().grant(1n, 600_000).grant(2n, 600_000).grant(3n, 28_000);
  bench.apply({ type: 'checkpoint', term: 0, leases: [{ id: 1n, stamp: 1, remainingMs: 300_000 }] });
  bench.lead();
  bench.nowMs += 30_100;
  bench.ask('a', 1n).round();
  expect(bench.said()).toEqual([]);
  expect(kinds(bench.decide())).toEqual(['clear', 'checkpoint', 'expire']);
});

test('only decisions of the primary can be handed back', () => {
  const bench = new Bench().lead();
  expect(() => bench.primary.undecided({ type: 'revoke', id: 1n })).toThrow('L13');
  expect(() => bench.primary.promote(2, { index: 0, term: 0 }, 0)).toThrow('L3');
});
