/** Tests the NOSPACE alarm, the rejection of growth (S5), and the suspension of expiry during a CORRUPT alarm (C50). */
import { describe, expect, test } from 'vitest';
import { diskLowMsMax } from '../../../src/base/limits.ts';
import type { ClientLeaseResponse, ProposalResponse } from '../../../src/node/requests/response.ts';
import type { AlarmKind, Command } from '../../../src/state/commands/command.ts';
import type { SimMember } from '../../sim/cluster/member.ts';
import { allChecks } from '../../sim/run.ts';
import { emptySchedule } from '../../sim/scenarios/fault-free.ts';
import { Simulation } from '../../sim/simulation.ts';
import { put } from '../../state/support/commands.ts';

function startCluster(members: number, quotaBytes?: number): Simulation {
  const sim = new Simulation(emptySchedule(5n, members), { observe: allChecks, quotaBytes });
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

const alarms = (member: SimMember): string[] =>
  (member.node?.machine.alarms.list() ?? []).map((raised) => `${raised.member}/${raised.kind}`);

const disarm = (member: SimMember, kind: AlarmKind = 'noSpace'): Command => {
  return { type: 'alarm', action: 'deactivate', member: member.id, kind };
};

const followersOf = (sim: Simulation): readonly SimMember[] => sim.members.filter((member) => member !== sim.leader);

const low = { type: 'diskSpace', freeBytes: 10, reserveBytes: 11 } as const;
const veryLow = { ...low, freeBytes: 5 };
const enough = { ...low, freeBytes: 11 };

describe('the quota', () => {
  test('raises the alarm before the first rejection, after which every member rejects growth', () => {
    const sim = startCluster(3, 4_300);
    const [follower] = followersOf(sim) as [SimMember];
    let accepted = 0;
    while (propose(sim, follower, put(`k${accepted}`, 'v'.repeat(100))) === 'ok') accepted++;
    // Each stored version counts 64 bytes besides key and value, and a new one 256. A put that would reach the quota is rejected.
    expect(accepted).toBe(Math.ceil((4_300 - 358) / 166));
    expect(alarms(follower)).toEqual([`${follower.id}/noSpace`]);
    sim.run(200);
    for (const member of sim.members) {
      expect(alarms(member)).toEqual([`${follower.id}/noSpace`]);
      expect(propose(sim, member, put('k', ''))).toBe('noSpace');
      expect(propose(sim, member, { type: 'grant', id: 9n, ttlMs: 60_000 })).toBe('noSpace');
    }
    // A small put fits the quota, so it succeeds once the alarm is disarmed.
    expect(propose(sim, follower, disarm(follower))).toBe('ok');
    expect(propose(sim, follower, put('k', ''))).toBe('ok');
    expect(alarms(follower)).toEqual([]);
  });

  test('counts existing values that a put with ignoreValue writes again', () => {
    const sim = startCluster(3, 4_000);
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

  test('raises the alarm at apply if concurrent commands exceed it together', () => {
    const sim = startCluster(3, 500);
    const responses: ProposalResponse[] = [];
    for (let i = 0; i < 10; i++) {
      const [command, reply] = [put(`k${i}`, ''), (response: ProposalResponse) => void responses.push(response)];
      (sim.leader as SimMember).enqueue({ type: 'propose', command, timeoutMs: 5_000, reply });
    }
    expect(sim.runUntil(() => responses.length === 10, 6_000)).toBe(true);
    for (const response of responses) expect(response).toMatchObject({ outcome: { ok: true } });
    sim.run(500);
    for (const member of sim.members) expect(alarms(member).length).toBeGreaterThan(0);
  });

  test('still allows deletes, revokes and expiry, which stay below twice the quota', () => {
    const quotaBytes = 20_000;
    const sim = startCluster(1, quotaBytes);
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
    expect(alarms(member)).toEqual([`${member.id}/noSpace`]);
  });
});

describe('a disk down to its reserve', () => {
  test('on a follower stops growth on all members without adding log entries', () => {
    const sim = startCluster(3);
    const leader = sim.leader as SimMember;
    const [follower, other] = followersOf(sim) as [SimMember, SimMember];
    expect(propose(sim, other, { type: 'grant', id: 1n, ttlMs: 60_000 })).toBe('ok');
    follower.enqueue(veryLow);
    expect(propose(sim, follower, put('b', ''))).toBe('noSpace');
    sim.run(500);
    const entries = leader.node?.raft.lastIndex;
    for (const member of sim.members) {
      expect(alarms(member)).toEqual([`${follower.id}/noSpace`]);
      expect(propose(sim, member, put('b', ''))).toBe('noSpace');
      expect(propose(sim, member, { type: 'grant', id: 2n, ttlMs: 60_000 })).toBe('noSpace');
      expect(keepAlive(sim, member, 1n)).toMatchObject({ type: 'alive' });
    }
    expect(leader.node?.raft.lastIndex).toBe(entries);
    expect(propose(sim, other, { type: 'revoke', id: 1n })).toBe('ok');
  });

  test('raises a disarmed alarm again until space is freed', () => {
    const sim = startCluster(3);
    const [follower] = followersOf(sim) as [SimMember];
    follower.enqueue(veryLow);
    sim.run(500);
    expect(propose(sim, sim.leader as SimMember, disarm(follower))).toBe('ok');
    expect(alarms(sim.leader as SimMember)).toEqual([]);
    follower.enqueue(veryLow);
    sim.run(500);
    expect(alarms(sim.leader as SimMember)).toEqual([`${follower.id}/noSpace`]);
    follower.enqueue(enough);
    sim.run(500);
    expect(propose(sim, follower, put('b', ''))).toBe('noSpace');
    expect(propose(sim, follower, disarm(follower))).toBe('ok');
    for (const member of sim.members) expect(propose(sim, member, put('b', ''))).toBe('ok');
  });

  test('raises no alarm if it lasts less than a second', () => {
    const sim = startCluster(3);
    const [follower, other] = followersOf(sim) as [SimMember, SimMember];
    follower.enqueue(low);
    sim.run(diskLowMsMax / 2);
    follower.enqueue(low);
    expect(propose(sim, other, put('b', ''))).toBe('ok');
    follower.enqueue(enough);
    expect(propose(sim, follower, put('b', ''))).toBe('ok');
    sim.run(diskLowMsMax);
    follower.enqueue(low);
    sim.run(diskLowMsMax / 2);
    expect(alarms(other)).toEqual([]);
    sim.run(diskLowMsMax);
    follower.enqueue(low);
    sim.run(200);
    expect(alarms(other)).toEqual([`${follower.id}/noSpace`]);
    expect(propose(sim, other, put('b', ''))).toBe('noSpace');
  });

  test('on the leader rejects forwarded commands even before the alarm is raised', () => {
    const sim = startCluster(3);
    const [follower] = followersOf(sim) as [SimMember];
    (sim.leader as SimMember).enqueue(low);
    expect(propose(sim, follower, put('b', ''))).toBe('noSpace');
  });
});

test('low memory rejects growth on every member but allows deletes, until it is freed', () => {
  const sim = startCluster(3);
  const [follower, other] = followersOf(sim) as [SimMember, SimMember];
  expect(propose(sim, other, put('a', ''))).toBe('ok');
  follower.enqueue({ ...enough, memoryLow: true });
  sim.run(200);
  expect(alarms(other)).toEqual([`${follower.id}/noSpace`]);
  for (const member of sim.members) expect(propose(sim, member, put('b', ''))).toBe('noSpace');
  const key = Buffer.from('a');
  expect(propose(sim, follower, { type: 'deleteRange', key, rangeEnd: Buffer.alloc(0), prevKv: false })).toBe('ok');
  follower.enqueue(enough);
  expect(propose(sim, other, disarm(follower))).toBe('ok');
  for (const member of sim.members) expect(propose(sim, member, put('b', ''))).toBe('ok');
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
