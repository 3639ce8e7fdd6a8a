/** Tests forwarding, responses, limits and shutdown on a small simulated cluster with reliable links. */
import { expect, test } from 'vitest';
import type { ClientLeaseResponse, ProposalResponse } from '../../../src/core/node/requests/response.ts';
import type { Command } from '../../../src/core/store/commands/command.ts';
import type { SimMember } from '../../sim/cluster/member.ts';
import { createFaultFreeSim } from '../../sim/scenarios/fault-free.ts';
import type { Simulation } from '../../sim/simulation.ts';

function startCluster(members = 3): Simulation {
  const sim = createFaultFreeSim(5n, members);
  expect(sim.runUntil(() => sim.leader !== undefined && sim.leader.node?.status().isPrimary === true, 10_000)).toBe(
    true,
  );
  sim.run(200);
  return sim;
}

function propose(sim: Simulation, member: SimMember, command: Command, timeoutMs = 5_000): ProposalResponse {
  let response: ProposalResponse | undefined;
  member.enqueue({ type: 'propose', command, timeoutMs, reply: (received) => (response = received) });
  expect(sim.runUntil(() => response !== undefined, timeoutMs + 1_000)).toBe(true);
  return response as ProposalResponse;
}

function query(sim: Simulation, member: SimMember, kind: 'keepAlive' | 'timeToLive', id: bigint): ClientLeaseResponse {
  let response: ClientLeaseResponse | undefined;
  member.enqueue({ type: 'leaseQuery', kind, id, timeoutMs: 5_000, reply: (received) => (response = received) });
  expect(sim.runUntil(() => response !== undefined, 6_000)).toBe(true);
  return response as ClientLeaseResponse;
}

const put = (key: string, lease: bigint, valueBytes = 1): Command => {
  return {
    type: 'put',
    key: Buffer.from(key),
    value: Buffer.alloc(valueBytes, 7),
    lease,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  };
};

test.each([1, 3, 5])('with %i members, each serves grants, puts, renewals and time-to-live queries', (count) => {
  const sim = startCluster(count);
  for (const [i, member] of sim.members.entries()) {
    const id = BigInt(i + 1);
    expect(propose(sim, member, { type: 'grant', id, ttlMs: 10_000 })).toMatchObject({ outcome: { ok: true } });
    expect(propose(sim, member, { type: 'grant', id, ttlMs: 10_000 })).toMatchObject({
      outcome: { reason: 'leaseExists' },
    });
    expect(propose(sim, member, put(`k${i}`, id))).toMatchObject({ outcome: { ok: true, revision: i + 2 } });
    expect(query(sim, member, 'keepAlive', id)).toEqual({ type: 'alive', grantedMs: 10_000, remainingMs: 10_000 });
    expect(query(sim, member, 'timeToLive', id)).toMatchObject({ type: 'alive', grantedMs: 10_000 });
    expect(query(sim, member, 'keepAlive', 99n)).toEqual({ type: 'gone' });
  }
  sim.run(10_500);
  for (const member of sim.members) {
    expect(member.node?.machine.lessor.count).toBe(0);
    expect(member.node?.machine.keyCount).toBe(0);
  }
});

test('L4: without faults, a lease expires within 100 ms of its deadline and never before its TTL', () => {
  const sim = startCluster();
  for (let i = 1; i <= 50; i++) {
    const sentMs = sim.timeline.nowMs;
    const id = BigInt(i);
    propose(sim, sim.members[i % 3] as SimMember, { type: 'grant', id, ttlMs: 1_000 + 37 * i });
    const alive = (): boolean => (sim.leader?.node?.machine.lessor.slotOf(id) ?? -1) >= 0;
    expect(sim.runUntil(() => !alive(), 20_000)).toBe(true);
    const livedMs = sim.timeline.nowMs - sentMs;
    expect(livedMs).toBeGreaterThanOrEqual(1_000 + 37 * i);
    // TTL · 1.002, two clocks within 1/500, a tick, two rounds through the log, and the 10 ms steps of this loop.
    expect(livedMs).toBeLessThan((1_000 + 37 * i) * 1.006 + 100);
  }
});

test('commands of one turn that exceed the entry size are split over several entries', { tags: ['slow'] }, () => {
  const sim = startCluster();
  const follower = sim.members.find((member) => member !== sim.leader) as SimMember;
  const responses: ProposalResponse[] = [];
  for (let i = 0; i < 40; i++) {
    follower.enqueue({
      type: 'propose',
      command: put(`big${i}`, 0n, 300_000),
      timeoutMs: 5_000,
      reply: (received) => responses.push(received),
    });
  }
  expect(sim.runUntil(() => responses.length === 40, 6_000)).toBe(true);
  for (const response of responses) expect(response).toMatchObject({ type: 'outcome', outcome: { ok: true } });
});

test('V3: without a quorum, every request fails with noLeader or timedOut', () => {
  const sim = startCluster();
  const leader = sim.leader as SimMember;
  sim.network.isolate(leader.index);
  const responses: unknown[] = [];
  leader.enqueue({
    type: 'propose',
    command: put('x', 0n),
    timeoutMs: 3_000,
    reply: (received) => responses.push(received),
  });
  leader.enqueue({ type: 'barrier', timeoutMs: 3_000, reply: (received) => responses.push(received) });
  leader.enqueue({
    type: 'leaseQuery',
    kind: 'keepAlive',
    id: 1n,
    timeoutMs: 3_000,
    reply: (received) => responses.push(received),
  });
  sim.run(3_500);
  expect(responses).toHaveLength(3);
  expect(responses).toContainEqual({ type: 'unavailable', reason: 'timedOut' });
  expect(responses).toContainEqual({ type: 'unavailable', reason: 'noLeader' });
});

test('stop fails pending requests and rejects new ones', () => {
  const sim = startCluster();
  const member = sim.members[0] as SimMember;
  const responses: unknown[] = [];
  member.enqueue({
    type: 'propose',
    command: put('x', 0n),
    timeoutMs: 3_000,
    reply: (received) => responses.push(received),
  });
  member.enqueue({ type: 'stop' });
  member.enqueue({ type: 'barrier', timeoutMs: 3_000, reply: (received) => responses.push(received) });
  sim.run(10);
  expect(responses).toEqual([
    { type: 'unavailable', reason: 'stopped' },
    { type: 'unavailable', reason: 'stopped' },
  ]);
});

test('L12: a leader that stalls for 30 s expires no lease whose renewals are queued', () => {
  for (const frozen of [false, true]) {
    const sim = startCluster(1);
    const member = sim.members[0] as SimMember;
    propose(sim, member, { type: 'grant', id: 1n, ttlMs: 5_000 });
    let last: ClientLeaseResponse | undefined;
    const renew = (): void => {
      member.enqueue({
        type: 'leaseQuery',
        kind: 'keepAlive',
        id: 1n,
        timeoutMs: 60_000,
        reply: (received) => (last = received),
      });
    };
    member.pause(30_000, frozen);
    for (let i = 0; i < 18; i++) {
      renew();
      sim.run(1_700);
    }
    sim.run(1_000);
    expect(last).toMatchObject({ type: 'alive' });
    expect(member.node?.machine.lessor.count).toBe(1);
  }
});

test('L7: an unrenewed lease expires even if leaders change faster than its TTL', () => {
  const sim = startCluster();
  propose(sim, sim.leader as SimMember, { type: 'grant', id: 1n, ttlMs: 60_000 });
  const startMs = sim.timeline.nowMs;
  let changes = 0;
  const gone = (): boolean => sim.members.every((member) => (member.node?.machine.lessor.slotOf(1n) ?? -1) < 0);
  while (!gone() && changes < 60) {
    sim.run(8_000);
    const leader = sim.leader;
    if (leader === undefined) continue;
    leader.crash();
    changes++;
    sim.run(3_000);
    leader.start();
    sim.run(1_000);
  }
  expect(gone()).toBe(true);
  const livedMs = sim.timeline.nowMs - startMs;
  // If each change restarted the TTL, as in etcd, the lease would never expire, because the leader changes every 12 s.
  expect(changes).toBeGreaterThan(4);
  expect(livedMs).toBeLessThan(60_000 * 1.002 + 30_000 + changes * (5_000 + 1_000 + 3_500));
});
