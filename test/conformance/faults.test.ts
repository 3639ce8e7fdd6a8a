/**
 * Conformance tests under faults. They run the real node in the simulator with all invariant checks enabled, including
 * L1: no acknowledged lease expires early. Titles begin with the case number.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import type { ProposalResponse } from '../../src/core/node/requests/response.ts';
import type { SimMember } from '../sim/cluster/member.ts';
import type { CallRecord } from '../sim/history.ts';
import { transferWhilePartitioned } from '../sim/scenarios/leadership.ts';
import { isGone, putCommand, remainingTtlMs, Scenario } from './scenario.ts';

/**
 * The latest acceptable expiry. It allows for a clock drift of 1/500, the deadline margin, a tick, two commits and the
 * test's step size.
 */
const latestExpiryMs = (ttlMs: number): number => ttlMs * 1.006 + 150;

test('C12 during a leader change, a reported TTL never exceeds the granted TTL plus an election timeout', () => {
  let successes = 0;
  for (let seed = 1; seed <= 9; seed++) {
    const scenario = new Scenario(seed);
    scenario.grant(7n, 10_000);
    const { sim, leader } = scenario;
    const calls: CallRecord[] = [];
    for (let step = 0; step < 200; step++) {
      if (step === 30 && seed % 3 === 0) leader.crash();
      if (step === 30 && seed % 3 === 1) sim.network.isolate(leader.index);
      if (step === 30 && seed % 3 === 2) scenario.transfer();
      for (const member of sim.members) calls.push(scenario.send(member, { type: 'timeToLive', id: 7n }, 3_000));
      sim.run(20);
    }
    for (const record of calls) {
      expect(isGone(record)).toBe(false);
      const remainingMs = remainingTtlMs(record);
      if (remainingMs === undefined) continue;
      successes++;
      expect(remainingMs).toBeLessThanOrEqual(latestExpiryMs(10_000) + scenario.electionTimeoutMs);
    }
  }
  expect(successes).toBeGreaterThan(2_000);
});

test('C13 polled every 100 ms, the remaining TTL never rises and the granted TTL stays constant', () => {
  const scenario = new Scenario(13);
  scenario.grant(7n, 10_000);
  const seen: number[] = [];
  for (let step = 0; step < 130; step++) {
    const record = scenario.timeToLive(scenario.sim.members[step % 3] as SimMember, 7n);
    if (isGone(record)) break;
    const { result } = record;
    if (result?.type === 'lease' && result.response.type === 'alive') {
      expect(result.response.grantedMs).toBe(10_000);
      seen.push(Math.trunc(result.response.remainingMs / 1_000));
    }
    scenario.sim.run(95);
  }
  expect(seen.length).toBeGreaterThan(90);
  expect(seen).toEqual([...seen].sort((a, b) => b - a));
  expect(new Set(seen)).toEqual(new Set([10, 9, 8, 7, 6, 5, 4, 3, 2, 1, 0].filter((s) => seen.includes(s))));
  expect(seen.slice(-5)).toEqual([0, 0, 0, 0, 0]);
  expect(isGone(scenario.timeToLive(scenario.leader, 7n))).toBe(true);
});

test('C14 a lease granted through a follower is immediately visible on all members, even one that lags', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const scenario = new Scenario(seed);
    const [first, second] = scenario.followers as [SimMember, SimMember];
    second.diskStalledUntilMs = scenario.nowMs + 500;
    scenario.grant(7n, 10_000, first);
    for (const member of [second, scenario.leader]) {
      for (const type of ['keepAlive', 'timeToLive'] as const) {
        const remainingMs = remainingTtlMs(scenario.call(member, { type, id: 7n }));
        expect(remainingMs).toBeGreaterThan(9_000);
      }
    }
  }
});

test('C15 keep-alives succeed while the leader’s disk stalls for 3 s', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const scenario = new Scenario(seed);
    scenario.grant(7n, 10_000);
    const { leader, sim } = scenario;
    leader.diskStalledUntilMs = scenario.nowMs + 3_000;
    for (const member of sim.members) {
      scenario.send(member, { type: 'command', command: putCommand('k'), serverId: false });
    }
    const calls = sim.members.map((member) => scenario.send(member, { type: 'keepAlive', id: 7n }, 7_000));
    sim.run(7_500);
    for (const record of calls) expect(remainingTtlMs(record)).toBe(10_000);
    expect(scenario.hasLease(7n)).toBe(true);
  }
});

test('C31 nothing expires during a minute without a leader; the lease expires after a grace period', () => {
  const scenario = new Scenario(31);
  scenario.grant(7n, 2_000);
  scenario.put('k', 7n);
  const { leader, followers, sim } = scenario;
  for (const member of followers) member.crash();
  sim.run(60_000);
  expect([scenario.hasLease(7n, leader), scenario.keyCount(leader)]).toEqual([true, 1]);
  for (const member of followers) member.start();
  const electedMs = scenario.waitForPrimary();
  expect(scenario.hasLease(7n)).toBe(true);
  const endedMs = scenario.until('the lease expires', () => !scenario.hasLease(7n), 10_000);
  expect(endedMs - electedMs).toBeGreaterThanOrEqual(scenario.electionTimeoutMs / 2);
  expect(endedMs - electedMs).toBeLessThanOrEqual(latestExpiryMs(2_000 + scenario.electionTimeoutMs / 2));
  scenario.settle();
  expect(sim.members.map((member) => scenario.keyCount(member))).toEqual([0, 0, 0]);
});

test('C32 with a leader change every 3 s, an unrenewed lease still expires within the documented bound', () => {
  const scenario = new Scenario(32);
  const ttlMs = 10_000;
  scenario.grant(7n, ttlMs);
  const grantedAtMs = scenario.nowMs;
  let leaderlessMs = 0;
  let changes = 0;
  while (scenario.hasLease(7n) && changes < 20) {
    scenario.sim.run(3_000);
    const { leader } = scenario;
    leader.crash();
    const fromMs = scenario.nowMs;
    leaderlessMs += scenario.waitForPrimary(leader) - fromMs;
    leader.start();
    changes++;
  }
  const endedMs = scenario.until('the lease expires', () => !scenario.hasLease(7n), 30_000);
  // Each change adds at most the time without a leader, an election timeout, and the age of the last checkpoint.
  const perChangeMs = scenario.electionTimeoutMs + Math.min(ttlMs, 5_000);
  expect(endedMs - grantedAtMs).toBeLessThanOrEqual(latestExpiryMs(ttlMs) + leaderlessMs + changes * perChangeMs);
  expect(endedMs - grantedAtMs).toBeGreaterThanOrEqual(ttlMs);
});

test('C34 a half-elapsed one-hour TTL is not reset by three leader changes and a full restart', () => {
  const scenario = new Scenario(34);
  const ttlMs = 3_600_000;
  scenario.grant(7n, ttlMs);
  const grantedAtMs = scenario.nowMs;
  scenario.sim.run(1_800_000 + 185_000);
  const spacingMs = ttlMs / 20;
  const check = (): void => {
    const remainingMs = remainingTtlMs(scenario.timeToLive(scenario.leader, 7n));
    const trueRemainingMs = grantedAtMs + ttlMs - scenario.nowMs;
    expect(remainingMs).toBeGreaterThanOrEqual(trueRemainingMs - 1);
    expect(remainingMs).toBeLessThanOrEqual(trueRemainingMs * 1.006 + spacingMs + 5_000);
  };
  for (let changes = 0; changes < 3; changes++) {
    scenario.transfer();
    check();
  }
  for (const member of scenario.sim.members) member.crash();
  for (const member of scenario.sim.members) member.start();
  scenario.waitForPrimary();
  check();
});

test('C35 an expiry delayed by five partitions is applied once, soon after the network heals', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const scenario = new Scenario(seed);
    const { leader, sim } = scenario;
    scenario.grant(7n, 5_000);
    scenario.put('k', 7n);
    const before = leader.node?.machine.revision ?? 0;
    sim.run(4_900);
    for (let times = 0; times < 5; times++) {
      for (const other of scenario.followers) {
        sim.network.cut(leader.index, other.index);
        sim.network.cut(other.index, leader.index);
      }
      // The total is too short for the followers to elect another leader.
      sim.run(150);
      expect(scenario.hasLease(7n, leader)).toBe(true);
      sim.network.heal();
      // Too short for the proposal to be resent and acknowledged.
      sim.run(0.3);
    }
    scenario.until('the lease expires', () => !scenario.hasLease(7n), 2_000 + 5_000 + scenario.electionTimeoutMs);
    scenario.settle();
    for (const { node } of sim.members) {
      expect([node?.machine.revision, node?.machine.keyCount]).toEqual([before + 1, 0]);
    }
  }
});

test('C36 one-hour jumps of the wall clocks do not move the deadline', () => {
  for (const byMs of [3_600_000, -3_600_000]) {
    const scenario = new Scenario(36);
    const fromMs = scenario.nowMs;
    scenario.grant(7n, 60_000);
    scenario.sim.run(20_000);
    for (const [i, member] of scenario.sim.members.entries()) member.clock.jumpWall(i === 1 ? -byMs : byMs);
    const endedMs = scenario.until('the lease expires', () => !scenario.hasLease(7n), 60_000);
    expect(endedMs - fromMs).toBeGreaterThanOrEqual(60_000);
    expect(endedMs - fromMs).toBeLessThanOrEqual(latestExpiryMs(60_000));
  }
});

test.each([3, 5])(
  'C37 with %i members, leases renewed through followers survive a 30 s stall of the leader’s disk',
  (members) => {
    const scenario = new Scenario(37, members);
    for (let id = 1n; id <= 10n; id++) scenario.grant(id, 20_000);
    const stalled = scenario.leader;
    stalled.diskStalledUntilMs = scenario.nowMs + 30_000;
    const others = scenario.followers;
    for (let step = 0; step < 45; step++) {
      for (let id = 1n; id <= 10n; id++) {
        scenario.send(others[step % others.length] as SimMember, { type: 'keepAlive', id }, 4_000);
      }
      scenario.sim.run(1_000);
    }
    expect(scenario.leader.node?.machine.lessor.count).toBe(10);
    scenario.settle();
  },
);

test('C38 renewals acknowledged by a stalled leader are honored, and another member renews within the TTL', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const scenario = new Scenario(seed);
    scenario.grant(7n, 20_000);
    const stalled = scenario.leader;
    const stalledAtMs = scenario.nowMs;
    stalled.diskStalledUntilMs = stalledAtMs + 30_000;
    scenario.put('k', 0n, scenario.followers[0]);
    let failed: CallRecord | undefined;
    while (failed === undefined && scenario.nowMs < stalledAtMs + 15_000) {
      const record = scenario.keepAlive(stalled, 7n, 1_500);
      if (remainingTtlMs(record) === undefined) failed = record;
      scenario.sim.run(300);
    }
    const elsewhere = scenario.sim.members.find((member) => member !== stalled) as SimMember;
    expect(remainingTtlMs(scenario.keepAlive(elsewhere, 7n))).toBe(20_000);
    expect(scenario.nowMs - stalledAtMs).toBeLessThan(20_000);
    // Run until the lease expires, so that the invariant checks see the expiry time.
    scenario.sim.run(45_000);
    expect(scenario.hasLease(7n)).toBe(false);
  }
});

test('C39 a full restart preserves ids, TTLs and keys, and nothing expires before a primary is promoted', () => {
  const scenario = new Scenario(39);
  const leases = [
    [1n, 3_000],
    [-1n, 60_000],
    [2n ** 62n, 600_000],
  ] as const;
  for (const [id, ttlMs] of leases) {
    scenario.grant(id, ttlMs);
    scenario.put(`k${id}`, id);
  }
  scenario.sim.run(1_000);
  for (const member of scenario.sim.members) member.crash();
  scenario.sim.run(20_000);
  for (const member of scenario.sim.members) member.start();
  scenario.waitForPrimary();
  for (const [id, ttlMs] of leases) {
    const { result } = scenario.timeToLive(scenario.leader, id);
    if (result?.type !== 'lease' || result.response.type !== 'alive') throw new Error(`${id} is gone`);
    expect(result.response.grantedMs).toBe(ttlMs);
    expect(result.response.remainingMs).toBeGreaterThanOrEqual(ttlMs - 500);
    expect(result.response.remainingMs).toBeLessThanOrEqual(latestExpiryMs(ttlMs) + scenario.electionTimeoutMs);
    expect(scenario.leaseKeys(id)).toEqual([`k${id}`]);
  }
});

test('C41 a grant, put or revoke is atomic across a crash at any point, and durable if acknowledged', () => {
  const points = [
    'crashInWrite',
    'crashAfterSync',
    'crashBeforeTurn',
    'crashInTurn',
    'crashAfterTurn',
    'crashInImage',
  ] as const;
  const crashPoints: (readonly [string, (member: SimMember, scenario: Scenario) => void])[] = [
    ...points.map(
      (point) =>
        [point, (member: SimMember) => member.armFailpoint(point, 1, 5_000, () => member.restart(300))] as const,
    ),
    ...Array.from(
      { length: 24 },
      (_, i) =>
        [
          `after ${i / 8} ms`,
          (member: SimMember, { sim }: Scenario) => sim.timeline.after(i / 8, () => member.restart(300)),
        ] as const,
    ),
  ];
  let appliedCount = 0;
  let lostCount = 0;
  for (const [when, crash] of crashPoints) {
    for (const what of ['grant', 'put', 'revoke'] as const) {
      const scenario = new Scenario(41, 1);
      const member = scenario.leader;
      scenario.grant(1n, 600_000);
      for (const key of ['a', 'b', 'c']) scenario.put(key, 1n);
      const command =
        what === 'grant'
          ? { type: what, id: 2n, ttlMs: 600_000 }
          : what === 'put'
            ? putCommand('d', 1n)
            : { type: what, id: 1n };
      crash(member, scenario);
      const record = scenario.send(member, { type: 'command', command, serverId: false }, 1_500);
      scenario.sim.run(2_500);
      scenario.waitForPrimary();
      const state = [scenario.hasLease(1n), scenario.hasLease(2n), scenario.keyCount()];
      const before = [true, false, 3];
      const after = { grant: [true, true, 3], put: [true, false, 4], revoke: [false, false, 0] }[what];
      const happened = JSON.stringify(state) === JSON.stringify(after);
      expect(happened || JSON.stringify(state) === JSON.stringify(before), `${what}, ${when}: ${state}`).toBe(true);
      if (record.outcome === 'ok') expect(happened, `${what}, ${when}`).toBe(true);
      if (happened) appliedCount++;
      else lostCount++;
    }
  }
  expect(appliedCount).toBeGreaterThan(10);
  expect(lostCount).toBeGreaterThan(10);
});

test('C42 an isolated leader stops renewing within 2 election timeouts; the majority keeps renewed leases and expires the others', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const scenario = new Scenario(seed);
    const { leader: isolated, followers, sim } = scenario;
    scenario.grant(1n, 5_000);
    scenario.grant(2n, 5_000);
    const cutMs = scenario.nowMs;
    for (const other of followers) {
      sim.network.cut(isolated.index, other.index);
      sim.network.cut(other.index, isolated.index);
    }
    const minority: CallRecord[] = [];
    let electedMs = 0;
    while (scenario.nowMs < cutMs + 12_000) {
      minority.push(scenario.send(isolated, { type: 'keepAlive', id: 1n }, 1_000));
      scenario.send(followers[0] as SimMember, { type: 'keepAlive', id: 1n }, 1_000);
      sim.run(200);
      const primary = followers.find(({ node }) => node?.status().isPrimary === true);
      if (primary !== undefined && electedMs === 0) electedMs = scenario.nowMs;
      if (primary !== undefined) expect(scenario.hasLease(1n, primary)).toBe(true);
      if (
        primary !== undefined &&
        scenario.nowMs > electedMs + latestExpiryMs(5_000 + scenario.electionTimeoutMs) + 200
      ) {
        expect(scenario.hasLease(2n, primary)).toBe(false);
      }
    }
    for (const record of minority.filter((each) => remainingTtlMs(each) !== undefined)) {
      expect((record.endedMs ?? 0) - cutMs).toBeLessThanOrEqual(2 * scenario.electionTimeoutMs);
    }
    expect(electedMs).toBeGreaterThan(0);
  }
});

test.each([
  ['clock running', false],
  ['clock stopped', true],
] as const)('C43 renewed 5 s leases survive a 10 s pause of the leader (%s)', (_, frozen) => {
  for (let seed = 1; seed <= 3; seed++) {
    const scenario = new Scenario(seed);
    for (let id = 1n; id <= 20n; id++) scenario.grant(id, 5_000);
    const { leader, sim } = scenario;
    for (let step = 0; step < 40; step++) {
      if (step === 4) leader.pause(10_000, frozen, (seed % 3) as 0 | 1 | 2);
      for (let id = 1n; id <= 20n; id++) {
        scenario.send(sim.members[(step + Number(id)) % 3] as SimMember, { type: 'keepAlive', id }, 2_000);
      }
      sim.run(500);
    }
    scenario.waitForPrimary();
    expect(scenario.leader.node?.machine.lessor.count).toBe(20);
  }
});

test('C43 after all members pause, the leader processes queued renewals before it expires anything', () => {
  for (let seed = 1; seed <= 3; seed++) {
    const scenario = new Scenario(seed);
    for (let id = 1n; id <= 20n; id++) scenario.grant(id, 5_000);
    const { sim } = scenario;
    for (let step = 0; step < 40; step++) {
      if (step === 4) for (const member of sim.members) member.pause(10_000, false, (seed % 3) as 0 | 1 | 2);
      for (let id = 1n; id <= 20n; id++) {
        scenario.send(sim.members[(step + Number(id)) % 3] as SimMember, { type: 'keepAlive', id }, 12_000);
      }
      sim.run(500);
    }
    scenario.waitForPrimary();
    expect(scenario.leader.node?.machine.lessor.count).toBe(20);
  }
});

test('C45 a thousand leases expire on time while the leader is overloaded with writes', () => {
  const scenario = new Scenario(45);
  const { leader, sim } = scenario;
  const ids = Array.from({ length: 1_000 }, (_, i) => BigInt(i + 1));
  for (const id of ids) {
    scenario.send(leader, { type: 'command', command: { type: 'grant', id, ttlMs: 5_000 }, serverId: false });
  }
  sim.run(200);
  expect(leader.node?.machine.lessor.count).toBe(1_000);
  const grantedAtMs = scenario.nowMs;
  const responses: ProposalResponse[] = [];
  const large = putCommand('large', 0n, 1_000_000);
  for (const member of sim.members) member.diskSlowMs = 40;
  sim.run(4_950);
  for (let i = 0; i < 90; i++) {
    leader.enqueue({
      type: 'propose',
      command: large,
      timeoutMs: 5_000,
      reply: (response) => responses.push(response),
    });
  }
  const endedMs = scenario.until('all leases have expired', () => leader.node?.machine.lessor.count === 0, 5_000);
  expect(endedMs - grantedAtMs).toBeLessThan(latestExpiryMs(5_000) + 1_000);
  sim.run(2_000);
  const rejected = responses.filter(
    (response) => response.type === 'unavailable' && response.reason === 'overloaded',
  ).length;
  expect([rejected > 20, responses.length]).toEqual([true, 90]);
});

test('C48 on an idle cluster, a thousand leases of 2 to 60 s expire at most a tick and a commit late, and never early', () => {
  const scenario = new Scenario(48);
  const { sim, leader } = scenario;
  const open = new Map<bigint, { readonly sentMs: number; readonly ttlMs: number; record: CallRecord }>();
  for (let i = 0; i < 1_000; i++) {
    const [id, ttlMs] = [BigInt(i + 1), 2_000 + 58 * i];
    const record = scenario.send(leader, { type: 'command', command: { type: 'grant', id, ttlMs }, serverId: false });
    open.set(id, { sentMs: scenario.nowMs, ttlMs, record });
    if (i % 10 === 0) sim.run(20);
  }
  sim.run(100);
  const lagsMs: number[] = [];
  while (open.size > 0 && scenario.nowMs < 90_000) {
    sim.run(10);
    for (const [id, { sentMs, ttlMs, record }] of open) {
      // The leases were granted in order of ascending TTL, so no later one is due yet.
      if (scenario.nowMs < sentMs + ttlMs - 1_000) break;
      if (scenario.hasLease(id, leader)) continue;
      open.delete(id);
      const livedMs = scenario.nowMs - sentMs;
      expect(livedMs).toBeGreaterThanOrEqual(ttlMs);
      lagsMs.push(scenario.nowMs - (record.endedMs ?? 0) - ttlMs * 1.006);
    }
  }
  expect(lagsMs).toHaveLength(1_000);
  expect(Math.max(...lagsMs)).toBeLessThan(150);
});

test('C62 across transfers and crashes, only a leader that has committed in its own term is primary', () => {
  for (let seed = 1; seed <= 3; seed++) {
    const scenario = new Scenario(seed);
    const { sim } = scenario;
    scenario.grant(7n, 600_000);
    for (let step = 0; step < 3_000; step++) {
      const { leader } = sim;
      if (step % 250 === 0 && leader !== undefined) {
        leader.enqueue({ type: 'transfer', target: 0n, reply: () => undefined });
      }
      if (step % 700 === 699 && leader !== undefined) leader.restart(200);
      sim.run(10);
      for (const { node } of sim.members) {
        if (node?.status().isPrimary !== true) continue;
        expect(node.raft.role).toBe('leader');
        expect(node.raft.ownTermCommitted).toBe(true);
      }
    }
  }
});

test('C64 no acknowledged lease expires early if the old leader is partitioned during a leadership transfer', () => {
  for (let seed = 1; seed <= 10; seed++) transferWhilePartitioned(seed);
});

test('C67 while one lease waits for its expiry to commit, other leases are renewed within 100 ms', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const scenario = new Scenario(seed);
    const { leader, sim } = scenario;
    scenario.grant(1n, 3_000);
    const grantedAtMs = scenario.nowMs;
    for (let id = 2n; id <= 11n; id++) scenario.grant(id, 60_000);
    sim.run(grantedAtMs + 2_990 - scenario.nowMs);
    // Followers still respond but cannot write, so quorum rounds succeed and nothing commits.
    for (const member of scenario.followers) member.diskStalledUntilMs = scenario.nowMs + 800;
    sim.run(200);
    const renew = (id: bigint): CallRecord => scenario.send(leader, { type: 'keepAlive', id });
    const late = [renew(1n)];
    const others: CallRecord[] = [];
    for (let id = 2n; id <= 11n; id++) others.push(renew(id));
    late.push(renew(1n));
    sim.run(100);
    for (const record of others) expect(remainingTtlMs(record)).toBe(60_000);
    expect(late.map(({ outcome }) => outcome)).toEqual(['open', 'open']);
    sim.run(2_000);
    expect(late.map(isGone)).toEqual([true, true]);
  }
});

test('C69 a follower that installs a snapshot and becomes leader has exactly the cluster’s leases', () => {
  const scenario = new Scenario(69, 3, { logTailEntriesMax: 2 });
  const { sim } = scenario;
  for (const id of [1n, 2n, 3n]) {
    scenario.grant(id, 100_000 * Number(id));
    scenario.put(`k${id}`, id);
  }
  const late = scenario.followers[0] as SimMember;
  const fromMs = scenario.nowMs;
  sim.run(2_000);
  late.crash();
  scenario.execute(scenario.leader, { type: 'revoke', id: 2n });
  scenario.grant(4n, 400_000);
  scenario.put('k4', 4n);
  scenario.put('k1', 4n);
  for (let i = 0; i < 30; i++) {
    scenario.put(`other${i}`);
    sim.run(200);
  }
  late.start();
  scenario.until('a snapshot is installed', () => late.installs > 0, 20_000);
  scenario.settle();
  scenario.transfer(late);
  expect(scenario.leader).toBe(late);
  expect([1n, 3n, 4n].map((id) => scenario.leaseKeys(id))).toEqual([[], ['k3'], ['k1', 'k4']]);
  expect(isGone(scenario.timeToLive(late, 2n))).toBe(true);
  for (const id of [1n, 3n, 4n]) {
    const remainingMs = remainingTtlMs(scenario.timeToLive(late, id)) ?? 0;
    const livedMs = scenario.nowMs - fromMs;
    expect(remainingMs).toBeGreaterThan(100_000 * Number(id) - livedMs - 500);
    // The last one was granted two seconds later.
    expect(remainingMs).toBeLessThanOrEqual(latestExpiryMs(100_000 * Number(id)) - livedMs + 3_000);
  }
});

test.each(['its followers', 'all members'] as const)(
  'C79 500 leases fall due while the leader has no quorum (%s down): all expire soon after recovery, none before',
  (what) => {
    const scenario = new Scenario(79);
    const { leader, followers, sim } = scenario;
    for (let id = 1n; id <= 500n; id++) {
      scenario.send(leader, { type: 'command', command: { type: 'grant', id, ttlMs: 8_000 }, serverId: false });
    }
    // No checkpoint is committed before half of the TTL, so the next leader grants more than its grace period.
    sim.run(3_000);
    // The leader must step down before they are due, because an expiry that it has proposed may still commit.
    const down = what === 'all members' ? sim.members : followers;
    for (const member of down) member.crash();
    sim.run(60_000);
    if (leader.up) expect(leader.node?.machine.lessor.count).toBe(500);
    for (const member of down) member.start();
    const electedMs = scenario.waitForPrimary();
    sim.run(scenario.electionTimeoutMs - 100);
    expect(scenario.leader.node?.machine.lessor.count).toBe(500);
    const endedMs = scenario.until(
      'all leases have expired',
      () => scenario.leader.node?.machine.lessor.count === 0,
      20_000,
    );
    expect(endedMs - electedMs).toBeGreaterThanOrEqual(scenario.electionTimeoutMs);
    expect(endedMs - electedMs).toBeLessThanOrEqual(latestExpiryMs(8_000 + scenario.electionTimeoutMs) + 500);
  },
);

test('C81 no lease expires early if a restarted voter elects a partitioned member while the old leader still renews', () => {
  let changed = 0;
  for (let seed = 1; seed <= 20; seed++) {
    const scenario = new Scenario(seed);
    const { leader: a, sim } = scenario;
    const [b, c] = scenario.followers as [SimMember, SimMember];
    scenario.grant(7n, 3_000);
    for (const [from, to] of [
      [a, c],
      [c, a],
    ] as const) {
      sim.network.cut(from.index, to.index);
    }
    sim.run(1_500);
    b.restart(50);
    for (let step = 0; step < 80; step++) {
      scenario.send(a, { type: 'keepAlive', id: 7n }, 1_000);
      sim.run(50);
    }
    if (sim.leader === c) changed++;
    sim.run(15_000);
    expect(scenario.hasLease(7n)).toBe(false);
  }
  expect(changed).toBeGreaterThan(0);
});
