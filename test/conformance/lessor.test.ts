/**
 * Conformance tests of the primary lessor and the state machine in virtual time. They use a single primary, a node with
 * scripted peers, the three-member lease model, or the state machine alone. Titles begin with the case number.
 */

import { expect, test } from 'vitest';
import { expireCommandsInFlightMax, leasesPerCommandMax } from '../../src/base/limits.ts';
import { Prng } from '../../src/base/prng.ts';
import { StateMachine } from '../../src/core/state/state-machine.ts';
import { PrimaryHarness } from '../core/lessor/primary/harness.ts';
import { NodeHarness } from '../core/node/harness.ts';
import { del, MachineDriver, put, text } from '../core/state/support/commands.ts';
import { readEvents } from '../core/state/support/compare.ts';
import { modelCases, runModelCase } from '../sim/lease-model/cases.ts';
import { LeaseModel } from '../sim/lease-model/model.ts';
import { collectGarbage } from '../support/collect-garbage.ts';

const expiredIds = (harness: PrimaryHarness): bigint[] =>
  harness.decided.flatMap((command) => (command.type === 'expire' ? command.leases.map(({ id }) => id) : []));

/** Replays these counterexamples from the model checker. Each throws if its invariant is violated. */
function replayModelCases(...numbers: readonly number[]): void {
  const chosen = modelCases.filter(({ number }) => numbers.includes(number));
  expect(chosen).toHaveLength(numbers.length);
  for (const one of chosen) runModelCase(one);
}

test('C4 a lease with the maximum TTL is alive after an hour; a larger TTL is rejected without effect', () => {
  const machine = new StateMachine();
  const driver = new MachineDriver(machine);
  expect(driver.do({ type: 'grant', id: 1n, ttlMs: 9e12 })).toMatchObject({ ok: true });
  const before = machine.digest();
  for (const ttlMs of [9e12 + 1_000, Number.MAX_SAFE_INTEGER]) {
    expect(driver.do({ type: 'grant', id: 2n, ttlMs })).toMatchObject({ ok: false, reason: 'leaseTtlTooLarge' });
  }
  expect([machine.digest(), machine.leases()]).toEqual([before, [1n]]);
  const harness = new PrimaryHarness().lead().grant(1n, 9e12).advance(3_600_000, 200);
  expect(expiredIds(harness)).toEqual([]);
  expect(harness.table.count).toBe(1);
  expect(harness.query('a', 1n).confirm().takeResults()).toEqual(['a=9000000000000']);
});

test('C22 after 10,000 random commands, each lease has exactly the live keys attached to it', () => {
  const prng = new Prng(22, 'attach');
  const machine = new StateMachine();
  const driver = new MachineDriver(machine);
  const leaseOf = new Map<string, bigint>();
  const alive = new Set<bigint>();
  for (let i = 0; i < 10_000; i++) {
    const id = BigInt(prng.between(1, 40));
    const key = `k${prng.below(200)}`;
    const roll = prng.unit();
    if (roll < 0.2) {
      if (driver.do({ type: 'grant', id, ttlMs: 60_000 }).ok) alive.add(id);
    } else if (roll < 0.7) {
      const lease = prng.chance(0.3) ? 0n : id;
      if (driver.do(put(key, 'v', { lease })).ok) leaseOf.set(key, lease);
    } else if (roll < 0.85) {
      driver.do(del(key));
      leaseOf.delete(key);
    } else if (driver.do({ type: 'revoke', id }).ok) {
      alive.delete(id);
      for (const [name, lease] of leaseOf) if (lease === id) leaseOf.delete(name);
    }
  }
  const leased = [...leaseOf].filter(([, lease]) => lease !== 0n);
  expect(machine.lessor.attachedKeyCount).toBe(leased.length);
  expect(machine.keyCount).toBe(leaseOf.size);
  expect(new Set(machine.leases())).toEqual(alive);
  for (let id = 1n; id <= 40n; id++) {
    const keys = leased.filter(([, lease]) => lease === id).map(([key]) => key);
    expect((machine.lessor.keysOf(id) ?? []).map(text).sort()).toEqual(keys.sort());
  }
  expect(leased.length).toBeGreaterThan(20);
});

test('C23 a renewal that waits for its checkpoint to be cleared fails if a revoke is applied first', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 60_000).advance(30_100).commit();
  harness.query('a', 7n).confirm();
  expect(harness.takeResults()).toEqual([]);
  expect(harness.decide().map(({ type }) => type)).toEqual(['clear']);
  harness.primary.onRevokeProposed(7n);
  harness.apply({ type: 'revoke', id: 7n });
  harness.commit();
  expect(harness.takeResults()).toEqual(['a=gone']);
  replayModelCases(17);
});

test('C33 after a leader change, 20,000 leases expire in full batches, and none early', () => {
  const harness = new PrimaryHarness();
  const ttlMs = 10_000;
  for (let id = 1n; id <= 20_000n; id++) harness.apply({ type: 'grant', id, ttlMs });
  harness.lead();
  const promotedMs = harness.nowMs;
  harness.advance(1_000 + ttlMs, 50);
  expect(harness.table.count).toBe(20_000);
  const perTurn = leasesPerCommandMax * expireCommandsInFlightMax;
  const turns = Math.ceil(20_000 / perTurn);
  harness.advance(ttlMs / 500 + 50 * (turns + 2), 50);
  expect(harness.table.count).toBe(0);
  expect(harness.revokedAtMs - promotedMs).toBeGreaterThanOrEqual(1_000 + ttlMs);
  expect(Math.min(...harness.lagsMs)).toBeGreaterThanOrEqual(0);
});

test('C35 an expiry whose proposal is dropped five times is retried, and takes effect once', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 1_000);
  harness.nowMs += 1_003;
  for (let times = 0; times < 5; times++) {
    const commands = harness.primary.decide(harness.nowMs, harness.nowMs);
    expect(commands.map(({ type }) => type)).toEqual(['expire']);
    for (const command of commands) harness.primary.onProposalDropped(command);
    harness.nowMs += 50;
  }
  harness.decide();
  harness.commit();
  expect(harness.table.count).toBe(0);
  harness.advance(20_000);
  expect(expiredIds(harness)).toEqual([7n]);
});

test('C40 expiries that are pending when a leader steps down never reach the log in a later term', () => {
  const model = new LeaseModel();
  const { a, b, c } = model;
  model.advancePastDeadline();
  a.raft.busy = true;
  model.decide(a);
  model.elect(b, c);
  model.replicate(b, c);
  model.replicate(b, a);
  a.raft.busy = false;
  model.decide(a);
  model.elect(a, c);
  model.replicate(a, c);
  model.apply(a);
  model.decide(a);
  const kinds = a.log.map(({ kind, term }) => `${kind} of ${term}`);
  expect(kinds.slice(-2)).toEqual(['empty of 2', 'empty of 3']);
  expect(kinds.filter((kind) => kind.startsWith('commands'))).toEqual(['commands of 1']);
  replayModelCases(9, 15.5);
});

/** Returns the memory in use after a garbage collection. */
function liveBytes(): number {
  collectGarbage();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

test('C46 a million leases granted and revoked: a follower’s tables and memory stay flat', { tags: ['slow'] }, () => {
  const machine = new StateMachine();
  const driver = new MachineDriver(machine);
  const batch = 1_000;
  const cycle = (count: number): void => {
    for (let i = 0; i < count; i += batch) {
      const ids = Array.from({ length: batch }, (_, j) => BigInt(i + j + 1) * 977n);
      driver.entry(...ids.map((id) => ({ type: 'grant', id, ttlMs: 60_000 }) as const));
      driver.entry(...ids.map((id) => ({ type: 'revoke', id }) as const));
      machine.takeBackendBatch();
    }
  };
  cycle(200_000);
  const before = liveBytes();
  cycle(800_000);
  const after = liveBytes();
  expect([machine.lessor.count, machine.lessor.attachedKeyCount, machine.keyCount]).toEqual([0, 0, 0]);
  // No more slots than were ever alive at once.
  expect(machine.lessor.slotCount).toBeLessThanOrEqual(2 * batch);
  expect(after - before).toBeLessThan(8 * 1024 * 1024);
});

test('C47 a new leader promotes a million leases in slices, so that heartbeats are not delayed', {
  tags: ['slow'],
}, () => {
  const harness = new PrimaryHarness();
  const noopObserver = { onGranted: () => {}, onRevoked: () => {}, onCheckpointed: () => {}, onCleared: () => {} };
  for (let i = 1; i <= 1_000_000; i++) {
    harness.table.apply({ type: 'grant', id: BigInt(i), ttlMs: 60_000 }, 0, noopObserver);
  }
  harness.lead(false);
  let slices = 0;
  for (let done = false; !done; slices++) done = harness.primary.continuePromotion(harness.nowMs);
  expect(slices).toBeGreaterThanOrEqual(20);
  expect(harness.primary.stats().promoting).toBe(false);
});

test('C60 a keep-alive after the deadline waits for the pending expiry and then fails; a stale expiry does not affect a lease that a new leader kept', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 1_000);
  harness.nowMs += 1_003;
  harness.decide();
  for (let waited = 0; waited < 3_000; waited += 500) {
    harness.query(`at ${waited}`, 7n).confirm();
    harness.nowMs += 500;
    expect(harness.takeResults()).toEqual([]);
  }
  harness.commit();
  expect(harness.takeResults()).toEqual(Array.from({ length: 6 }, (_, i) => `at ${500 * i}=gone`));
  replayModelCases(7, 9, 16);
});

test('C63 an expiry proposed before a demotion has no effect after the same member is promoted again', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 1_000);
  harness.nowMs += 1_003;
  const late = harness.decide();
  expect(late).toHaveLength(1);
  harness.primary.demote();
  harness.log = [];
  harness.lead();
  // The state machine rejects them because of their term, and the primary does not count them as its own.
  expect(harness.apply(...late).table.count).toBe(1);
  harness.advance(1_000 + 1_000);
  expect(harness.table.count).toBe(1);
  harness.advance(300);
  expect(harness.table.count).toBe(0);
  replayModelCases(10, 15, 15.5);
});

test('C66 a 600 s lease renewed every 200 s for a day needs no log entry', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 600_000);
  for (let i = 0; i < 432; i++) {
    harness.advance(200_000, 1_000);
    expect(harness.query('a', 7n).confirm().takeResults()).toEqual(['a=600000']);
  }
  expect(harness.decided).toEqual([]);
});

test('C80 a put on an overdue lease succeeds until the expiry is applied, which deletes the key', () => {
  const harness = new NodeHarness().lead().ack();
  harness.propose({ type: 'grant', id: 7n, ttlMs: 1_000 }).ack();
  expect(harness.takeResponses()).toEqual(['outcome']);
  const { machine } = harness.node;
  for (let i = 0; i < 12; i++) harness.tick(4).ackRound();
  expect(machine.lessor.count).toBe(1);
  // The put is proposed before the lease is due, and applied afterwards.
  const before = harness.node.raft.lastIndex;
  harness.propose(put('late', 'v', { lease: 7n }));
  expect(harness.node.raft.lastIndex).toBeGreaterThan(before);
  harness.nowMs += 80;
  expect(harness.turn().node.status().primary.expiresInFlight).toBe(1);
  expect(machine.revision).toBe(1);
  harness.ack(before + 1);
  expect(harness.takeResponses()).toEqual(['outcome']);
  const eventsAt = (revision: number): string[] =>
    readEvents(machine, revision).map(({ type, key }) => `${type} ${key}`);
  expect(eventsAt(2)).toEqual(['put late']);
  for (let i = 0; i < 100 && machine.lessor.count > 0; i++) harness.tick(1).ack();
  expect(machine.lessor.count).toBe(0);
  expect(eventsAt(3)).toEqual(['delete late']);
});

test('C82 an expiry for one incarnation of a lease id does not affect the next', () => {
  const machine = new StateMachine();
  const driver = new MachineDriver(machine);
  driver.do({ type: 'grant', id: 7n, ttlMs: 1_000 });
  const slot = machine.lessor.slotOf(7n);
  const duplicate = { type: 'expire', term: 1, leases: [{ id: 7n, stamp: machine.lessor.stampAt(slot) }] } as const;
  expect(driver.do(duplicate)).toMatchObject({ result: { touched: 1 } });
  driver.do({ type: 'grant', id: 7n, ttlMs: 1_000 });
  driver.do(put('k', 'v', { lease: 7n }));
  expect(driver.do(duplicate)).toMatchObject({ result: { touched: 0 } });
  expect([machine.leases(), machine.keyCount]).toEqual([[7n], 1]);
  replayModelCases(16);
});
