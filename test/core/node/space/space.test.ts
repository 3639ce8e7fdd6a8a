/**
 * Tests the quota and shortages (S5), the limit on history (S12), and the suspension of expiry during a CORRUPT alarm
 * (C50).
 */
import { describe, expect, test } from 'vitest';
import type { ClientLeaseResponse, ProposalResponse } from '../../../../src/core/node/requests/response.ts';
import type { AlarmKind, Command } from '../../../../src/core/store/commands/command.ts';
import type { SimMember } from '../../../sim/cluster/member.ts';
import { generateFaultPlan } from '../../../sim/fault-plan/generate.ts';
import { allChecks, runFaultPlan } from '../../../sim/run.ts';
import { emptyFaultPlan } from '../../../sim/scenarios/fault-free.ts';
import { Simulation } from '../../../sim/simulation.ts';
import { setUp } from '../../state/auth/fixture.ts';
import { put } from '../../state/support/commands.ts';

function startCluster(members: number, quotaBytes?: number, limitsHistory = true): Simulation {
  const sim = new Simulation(emptyFaultPlan(5n, members), { observe: allChecks, quotaBytes, limitsHistory });
  expect(sim.runUntil(() => sim.leader?.node?.status().isPrimary === true, 10_000)).toBe(true);
  sim.run(200);
  return sim;
}

function propose(sim: Simulation, member: SimMember, command: Command): string {
  let response: ProposalResponse | undefined;
  member.enqueue({ type: 'propose', command, timeoutMs: 5_000, reply: (received) => (response = received) });
  expect(sim.runUntil(() => response !== undefined, 6_000)).toBe(true);
  const result = response as ProposalResponse;
  if (result.type === 'unavailable') return result.reason;
  return result.outcome.ok ? 'ok' : `rejected: ${result.outcome.reason}`;
}

function keepAlive(sim: Simulation, member: SimMember, id: bigint): ClientLeaseResponse {
  let response: ClientLeaseResponse | undefined;
  member.enqueue({
    type: 'leaseQuery',
    kind: 'keepAlive',
    id,
    timeoutMs: 5_000,
    reply: (received) => (response = received),
  });
  expect(sim.runUntil(() => response !== undefined, 6_000)).toBe(true);
  return response as ClientLeaseResponse;
}

const alarms = (member: SimMember) => member.node.space.alarmMembers;

const del = (key, rangeEnd = '') => ({
  type: 'deleteRange',
  key: Buffer.from(key),
  rangeEnd: Buffer.from(rangeEnd),
  prevKv: false,
});

/** Puts distinct keys of 166 bytes each until one is rejected, and returns their number. */
function fill(sim, member) {
  let accepted = 0;
  while (accepted < 100 && propose(sim, member, put(`${accepted}`.padStart(2, '0'), 'v'.repeat(100))) === 'ok') {
    accepted++;
  }
  return accepted;
}

function transfer(sim, successor = followersOf(sim)[0]) {
  sim.leader.enqueue({ type: 'transfer', target: successor.id, reply: () => undefined });
  expect(sim.runUntil(() => successor.node.status().isPrimary, 3_000)).toBe(true);
}

const disarm = (member: SimMember, kind: AlarmKind = 'noSpace'): Command => {
  return { type: 'alarm', action: 'deactivate', member: member.id, kind };
};

const followersOf = (sim: Simulation): readonly SimMember[] => sim.members.filter((member) => member !== sim.leader);

const mebibyte = 2 ** 20;
const low = { type: 'diskSpace', freeBytes: 700, reserveBytes: 800 } as const;
const enough = { ...low, freeBytes: 2 ** 40 };
const lowMemory = { ...enough, memoryLow: true, memorySpareBytes: -100 };

describe('the quota', () => {
  test('raises the alarm at the first rejection, after which every member rejects growth', () => {
    const sim = startCluster(3, 4_300);
    const [follower] = followersOf(sim) as [SimMember];
    const accepted = fill(sim, follower);
    // Each stored version counts 64 bytes besides key and value, and a new one 256. A put that would reach the quota is
    // rejected.
    expect(accepted).toBe(Math.ceil((4_300 - 358) / 166));
    sim.run(200);
    for (const member of sim.members) {
      expect(alarms(member)).toEqual([sim.leader.id]);
      expect(propose(sim, member, put('k', ''))).toBe('noSpace');
      expect(propose(sim, member, { type: 'grant', id: 9n, ttlMs: 60_000 })).toBe('noSpace');
    }
    // A small put fits the quota, so it succeeds once the alarm is disarmed.
    expect(propose(sim, follower, disarm(follower))).toBe('ok');
    expect(propose(sim, follower, put('k', ''))).toBe('ok');
    expect(alarms(follower)).toEqual([]);
  });

  test('counts existing values that a put with ignoreValue writes again', () => {
    const sim = startCluster(3, 4_000, false);
    const [follower] = followersOf(sim) as [SimMember];
    expect(propose(sim, follower, put('k', 'v'.repeat(1_500)))).toBe('ok');
    const rewrite = put('k', '', { ignoreValue: true });
    expect(propose(sim, follower, rewrite)).toBe('ok');
    const inner: Command = { type: 'txn', compares: [], success: [], failure: [rewrite] };
    expect(propose(sim, follower, { ...inner, failure: [], success: [inner] })).toBe('noSpace');
    expect(propose(sim, follower, disarm(follower))).toBe('ok');
    expect(propose(sim, follower, put('small', ''))).toBe('ok');
    expect(propose(sim, follower, rewrite)).toBe('noSpace');
  });

  test('keeps its alarm through a leader change, and clears it when enough is deleted', () => {
    const sim = startCluster(3, 8_000);
    fill(sim, sim.leader);
    sim.run(200);
    transfer(sim);
    // One more put would fit, and then raise the alarm again.
    expect(propose(sim, sim.leader, del('00'))).toBe('ok');
    sim.run(10_000);
    expect(sim.members.map(alarms)).toEqual(Array(3).fill([sim.leader.id]));
    expect(propose(sim, sim.leader, del('00', '05'))).toBe('ok');
    sim.run(4_000);
    expect(alarms(sim.leader)).toEqual([sim.leader.id]);
    sim.run(1_500);
    expect(sim.members.flatMap(alarms)).toEqual([]);
    expect(fill(sim, sim.leader)).toBe(5);
  });

  test('rejects a command that a member accepted just before its election', () => {
    const sim = startCluster(3, 4_300);
    const [successor] = followersOf(sim);
    fill(sim, successor);
    sim.run(200);
    sim.leader.enqueue({ type: 'transfer', target: successor.id, reply: () => undefined });
    for (let ms = 0; ms < 1_000 && successor.node.raft.role === 'follower'; ms++) sim.run(1);
    expect(successor.node.raft.role).toBe('candidate');
    expect(propose(sim, successor, put('k', 'v'.repeat(10_000)))).toBe('noSpace');
  });

  test('rejects one oversized command without stopping the others', () => {
    const sim = startCluster(1, 8_000);
    expect(propose(sim, sim.leader, put('k', 'v'.repeat(9_000)))).toBe('noSpace');
    expect(propose(sim, sim.leader, put('k', ''))).toBe('ok');
  });

  test('clears the alarm a minute after the last command that did not fit, if small ones do', () => {
    const sim = startCluster(1, 8_000);
    const large = put('k', 'v'.repeat(5_000));
    expect(propose(sim, sim.leader, large)).toBe('ok');
    for (let i = 0; i < 2; i++) {
      expect(propose(sim, sim.leader, large)).toBe('noSpace');
      sim.run(50_000);
      expect(propose(sim, sim.leader, put('small', ''))).toBe('noSpace');
    }
    sim.run(20_000);
    expect(propose(sim, sim.leader, put('small', ''))).toBe('ok');
  });

  test('does not clear an alarm that an operator raised', () => {
    const sim = startCluster(3, 8_000);
    fill(sim, sim.leader);
    expect(propose(sim, sim.leader, { ...disarm(sim.leader), action: 'activate' })).toBe('ok');
    expect(propose(sim, sim.leader, del('0', '9'))).toBe('ok');
    sim.run(20_000);
    expect(propose(sim, sim.leader, put('k', ''))).toBe('noSpace');
    expect(propose(sim, sim.leader, disarm(sim.leader))).toBe('ok');
    expect(propose(sim, sim.leader, put('k', ''))).toBe('ok');
  });

  test('is that of the majority, while history is limited to the smallest one', () => {
    const sim = startCluster(3, 100_000);
    sim.leader.node.options.quotaBytes = 5_000;
    sim.run(500);
    for (let i = 0; i < 100; i++) propose(sim, sim.leader, put('k', 'v'.repeat(100)));
    expect(sim.leader.node.machine.sizeBytes).toBeLessThan(5_200);
    expect(fill(sim, sim.leader)).toBe(100);
  });

  test('still allows deletes, revokes and expiry, which stay below twice the quota', () => {
    const quotaBytes = 20_000;
    const sim = startCluster(1, quotaBytes, false);
    const member = sim.members[0] as SimMember;
    expect(propose(sim, member, { type: 'grant', id: 1n, ttlMs: 60_000 })).toBe('ok');
    expect(propose(sim, member, { type: 'grant', id: 2n, ttlMs: 3_000 })).toBe('ok');
    let keys = 0;
    while (propose(sim, member, put(`${keys}`, '', { lease: BigInt(keys % 3) })) === 'ok') keys++;
    expect(keys).toBeGreaterThan(60);
    expect(keepAlive(sim, member, 1n)).toMatchObject({ type: 'alive' });
    expect(propose(sim, member, { type: 'revoke', id: 1n })).toBe('ok');
    sim.run(4_000);
    expect(member.node?.machine.leases()).toEqual([]);
    const all = Buffer.from('\0');
    expect(propose(sim, member, { type: 'deleteRange', key: all, rangeEnd: all, prevKv: false })).toBe('ok');
    expect(member.node?.machine.keyCount).toBe(0);
    expect(member.node?.machine.sizeBytes).toBeGreaterThan(1.9 * quotaBytes);
    expect(member.node?.machine.sizeBytes).toBeLessThan(2 * quotaBytes);
    // If the alarm is disarmed while the quota is exceeded, the next put raises it again.
    expect(propose(sim, member, disarm(member))).toBe('ok');
    sim.run(500);
    expect(alarms(member)).toEqual([]);
    expect(propose(sim, member, put('k', ''))).toBe('noSpace');
    expect(alarms(member)).toEqual([member.id]);
  });
});

describe('S12: history', () => {
  const value = 'v'.repeat(935);

  test('is kept up to 90 % of the quota, and then stays above 75 % of it, through leader changes', () => {
    const sim = startCluster(3, 100_000);
    for (let puts = 1; puts <= 1_000; puts++) {
      expect(propose(sim, sim.members[puts % 3], put('k', value))).toBe('ok');
      if (puts % 91 === 0) transfer(sim);
      const { sizeBytes, compactRevision } = sim.leader.node.machine;
      if (puts <= 90) expect(compactRevision).toBe(-1);
      else expect(sizeBytes).toSatisfy((bytes) => bytes > 75_000 && bytes <= 101_000);
    }
  });

  test('slows down writers that are faster than its removal, and rejects none', () => {
    const sim = startCluster(1, 16 * mebibyte);
    const { machine } = sim.leader.node;
    let [sent, succeeded, sizeBytesMax] = [0, 0, 0];
    const command = put('k', 'v'.repeat(mebibyte / 2));
    const reply = ({ outcome }) => {
      if (outcome?.ok) succeeded++;
      sizeBytesMax = Math.max(sizeBytesMax, machine.sizeBytes);
      if (sent < 120) send();
    };
    const send = () => {
      sent++;
      sim.leader.enqueue({ type: 'propose', command, timeoutMs: 5_000, reply });
    };
    for (let i = 0; i < 8; i++) send();
    expect(sim.runUntil(() => succeeded === 120, 10_000)).toBe(true);
    expect(sizeBytesMax).toBeLessThanOrEqual(21 * mebibyte);
  });

  test('leaves the current revision for an operator to compact', () => {
    const sim = startCluster(1, 8_000);
    fill(sim, sim.leader);
    expect(propose(sim, sim.leader, del('0', '9'))).toBe('ok');
    sim.run(10_000);
    expect(propose(sim, sim.leader, { type: 'compact', revision: sim.leader.node.machine.revision })).toBe('ok');
  });

  test('is compacted for a lasting lack of memory on a majority, but not on one member or for a moment', () => {
    const sim = startCluster(3);
    const { machine } = sim.leader.node;
    for (let i = 0; i < 24; i++) propose(sim, sim.leader, put('k', 'v'.repeat(mebibyte)));
    const [one, other] = followersOf(sim);
    const tight = { ...enough, memorySpareBytes: mebibyte };
    one.enqueue(tight);
    sim.run(15_000);
    other.enqueue(tight);
    sim.run(3_000);
    other.enqueue(enough);
    sim.run(15_000);
    expect(machine.compactRevision).toBe(-1);
    other.enqueue(tight);
    sim.run(15_000);
    expect(Math.round(machine.sizeBytes / mebibyte)).toBe(13);
  });

  test('is not compacted for the free space of a leader that has never heard from a stopped voter', () => {
    const sim = startCluster(3);
    for (let i = 0; i < 18; i++) propose(sim, sim.leader, put('k', 'v'.repeat(mebibyte)));
    const [stopped, restarted] = followersOf(sim);
    stopped.crash();
    restarted.restart(100);
    sim.run(2_000);
    const tight = { ...enough, freeBytes: 70 * mebibyte };
    restarted.enqueue(tight);
    transfer(sim, restarted);
    sim.run(15_000);
    expect(restarted.node.machine.compactRevision).toBe(-1);
    // Two voters are a majority, whatever the third has.
    followersOf(sim)
      .find((member) => member !== stopped)
      .enqueue(tight);
    sim.run(15_000);
    expect(Math.round(restarted.node.machine.sizeBytes / mebibyte)).toBe(13);
  });

  test.each([1n, 2n, 3n])(
    'is compacted under random faults without breaking an invariant, seed %s',
    { tags: ['slow'] },
    (seed) => {
      let compactions = 0;
      const trace = (_atMs, _member, text) => (compactions += Number(text.includes('historyLimit')));
      runFaultPlan(generateFaultPlan(seed, 'disks'), { quotaBytes: 8_000, trace });
      expect(compactions).toBeGreaterThan(0);
    },
  );

  test.each([
    ['the smallest disk', 1, { totalBytes: 150 * mebibyte }],
    ['the free space of a majority', 2, { freeBytes: 70 * mebibyte }],
  ])('leaves room for a second copy of the state in %s', (_, count, disk) => {
    const sim = startCluster(3);
    for (let i = 0; i < 18; i++) propose(sim, sim.leader, put('k', 'v'.repeat(mebibyte)));
    sim.run(200);
    for (const follower of followersOf(sim).slice(0, count)) follower.enqueue({ ...enough, ...disk });
    sim.run(15_000);
    expect(Math.round(sim.leader.node.machine.sizeBytes / mebibyte)).toBe(13);
  });

  test('fills the quota if the limit is off', () => {
    const sim = startCluster(1, 10_000, false);
    const outcomes = Array.from({ length: 10 }, () => propose(sim, sim.leader, put('k', value)));
    expect(outcomes).toEqual([...Array(9).fill('ok'), 'noSpace']);
    expect(propose(sim, sim.leader, { type: 'compact', revision: 10 })).toBe('ok');
    sim.run(6_000);
    expect(propose(sim, sim.leader, put('k', value))).toBe('ok');
  });
});

describe.each([
  ['disk space', low],
  ['memory', lowMemory],
])('a shortage of %s', (_, shortage) => {
  test.each(['leader', 'follower'])('on the %s stops only that member, until it ends', (role) => {
    const sim = startCluster(3);
    const sick = role === 'leader' ? sim.leader : followersOf(sim)[0];
    const healthy = sim.members.find((member) => member !== sick);
    sick.enqueue(shortage);
    expect(propose(sim, healthy, { type: 'grant', id: 1n, ttlMs: 60_000 })).toBe('ok');
    sim.run(1_500);
    expect([sick.node.raft.role, sick.node.space.redirectsClients]).toEqual(['follower', true]);
    const { term } = sick.node.raft;
    expect(fill(sim, healthy)).toBe(100);
    sim.run(10_000);
    expect([sick.node.machine.keyCount, sick.node.raft.term, sim.members.flatMap(alarms)]).toEqual([0, term, []]);
    expect(keepAlive(sim, sick, 1n)).toMatchObject({ type: 'alive' });
    sick.enqueue(enough);
    sim.run(7_000);
    expect([sick.node.machine.keyCount, sick.node.space.redirectsClients]).toEqual([100, false]);
  });

  test('A1: ends the renewals through a member that has missed that authentication was enabled', () => {
    const sim = startCluster(3);
    const { leader } = sim;
    const [sick, healthy] = followersOf(sim);
    sick.enqueue(shortage);
    expect(propose(sim, leader, { type: 'grant', id: 1n, ttlMs: 60_000 })).toBe('ok');
    fill(sim, leader);
    sim.run(2_000);
    for (const change of setUp()) expect(propose(sim, leader, change)).toBe('ok');
    expect(keepAlive(sim, sick, 1n)).toEqual({ type: 'unavailable', reason: 'timedOut' });
    expect(keepAlive(sim, healthy, 1n)).toMatchObject({ type: 'alive' });
    expect(propose(sim, sick, del('00'))).toBe('timedOut');
    expect([sick.node.machine.users.enabled, leader.node.machine.keyCount]).toEqual([false, 100]);
  });

  test.each([
    ['has one too', (member) => member.enqueue(shortage)],
    ['is down', (member) => member.crash()],
  ])('stops growth, but not deletes or expiry, while another member %s', (_, harm) => {
    const sim = startCluster(3);
    const { leader } = sim;
    const [sick, other] = followersOf(sim);
    sick.enqueue(shortage);
    sim.run(1_500);
    fill(sim, leader);
    expect(propose(sim, leader, { type: 'grant', id: 1n, ttlMs: 4_000 })).toBe('ok');
    harm(other);
    sim.run(2_000);
    expect(sick.node.space.redirectsClients).toBe(false);
    for (const member of [leader, sick]) {
      expect(alarms(member)).toContain(sick.id);
      expect(propose(sim, member, put('b', ''))).toBe('noSpace');
      expect(propose(sim, member, del('00'))).toBe('ok');
    }
    sim.run(3_000);
    expect(sick.node.machine.leases()).toEqual([]);
    sick.enqueue(enough);
    sim.run(6_000);
    expect([alarms(leader), propose(sim, sick, put('b', ''))]).toEqual([[], 'ok']);
  });

  test('does not pause replication to a member if the other follower sends reports but acknowledges nothing', () => {
    const sim = startCluster(3);
    const { leader } = sim;
    const [sick, other] = followersOf(sim);
    sick.enqueue(shortage);
    sim.run(1_500);
    fill(sim, leader);
    other.node.raft.step = () => undefined;
    expect(propose(sim, leader, del('00'))).toBe('ok');
    expect(propose(sim, leader, put('b', ''))).toBe('noSpace');
  });

  test('on a leader that finds no successor does not block commands', () => {
    const sim = startCluster(3);
    for (const { node } of followersOf(sim)) {
      const step = node.raft.step.bind(node.raft);
      node.raft.step = (message) => message.type === 'timeoutNow' || step(message);
    }
    sim.leader.enqueue(shortage);
    sim.run(500);
    expect(propose(sim, sim.leader, del('k'))).toBe('ok');
  });

  test('does not end for a brief or marginal relief, unless the alarm is disarmed', () => {
    const sim = startCluster(1);
    const { leader } = sim;
    for (const [report, ms] of [
      [enough, 3_000],
      [enough, 3_000],
      [{ ...low, freeBytes: 810 }, 20_000],
    ]) {
      leader.enqueue(shortage);
      expect(propose(sim, leader, disarm(leader))).toBe('ok');
      leader.enqueue(report);
      sim.run(ms);
      expect(propose(sim, leader, put('b', ''))).toBe('noSpace');
    }
    expect(propose(sim, leader, disarm(leader))).toBe('ok');
    expect(propose(sim, leader, put('b', ''))).toBe('ok');
  });
});

test('C50: no expiry is proposed during a CORRUPT alarm, and overdue leases expire once it is disarmed', () => {
  const sim = startCluster(3);
  const leader = sim.leader as SimMember;
  expect(propose(sim, leader, { type: 'grant', id: 1n, ttlMs: 3_000 })).toBe('ok');
  expect(propose(sim, leader, { type: 'grant', id: 2n, ttlMs: 60_000 })).toBe('ok');
  expect(propose(sim, leader, { ...disarm(leader, 'corrupt'), action: 'activate' } as Command)).toBe('ok');
  const entries = leader.node?.raft.lastIndex;
  sim.run(10_000);
  expect(leader.node?.machine.leases()).toEqual([1n, 2n]);
  expect((leader.node?.raft.lastIndex as number) - (entries as number)).toBeLessThan(5);
  expect(propose(sim, leader, put('b', ''))).toBe('rejected: corrupt');
  expect(propose(sim, leader, { type: 'revoke', id: 2n })).toBe('rejected: corrupt');
  expect(keepAlive(sim, leader, 2n)).toMatchObject({ type: 'alive' });
  expect(propose(sim, leader, disarm(leader, 'corrupt'))).toBe('ok');
  sim.run(200);
  expect(leader.node?.machine.leases()).toEqual([2n]);
});
