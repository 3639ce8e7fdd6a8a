/**
 * Scenarios with one faulty member, or with all of them slow (V13). Each throws a `Violation` if the cluster reacts
 * wrongly.
 */

import type { Node } from '../../../src/core/node/node.ts';
import type { SimMember } from '../cluster/member.ts';
import type { FaultKind } from '../faults/kinds.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import { callAndWait, grant, isAlive, put, renewal, startWithLeader } from './steps.ts';

/** A cluster in which a client writes four times a second. */
export function startWithWriter(seed: number): { sim: Simulation; leader: SimMember; followers: SimMember[] } {
  const { sim, leader } = startWithLeader(seed, 3, { inOrder: true });
  const followers = sim.members.filter((member) => member !== leader);
  const write = (): void => {
    sim.clients.call(0, followers[1] as SimMember, put('key'), 7_000);
    sim.timeline.after(250, write);
  };
  write();
  sim.run(1_000);
  return { sim, leader, followers };
}

export function inject(sim: Simulation, kind: FaultKind, { index }: SimMember, params = {}, forMs = 600_000): void {
  sim.faults.inject({ atMs: sim.nowMs, kind, target: { member: index }, forMs, params });
}

export function slowDisk(sim: Simulation, member: SimMember, syncMs: number, forMs?: number): void {
  inject(sim, 'slowDisk', member, { atLeastMs: syncMs, upToMs: syncMs / 10 }, forMs);
}

/** Runs `step`, and checks the number of elections during it. */
export function expectElections(sim: Simulation, expected: number, step: () => void): void {
  const term = (): number => Math.max(...sim.members.map(({ node }) => node?.raft.term ?? 0));
  const before = term();
  step();
  if (term() - before !== expected) throw new Violation('V13', `${term() - before} elections instead of ${expected}`);
}

export function slowLeaderTransfers(seed: number): void {
  const { sim, leader } = startWithWriter(seed);
  slowDisk(sim, leader, 800);
  expectElections(sim, 1, () => sim.run(2_500));
  expectElections(sim, 0, () => sim.run(15_000));
}

/** The leader is the slowest, but not by much. */
export function leaderStaysIfAllAreSlow(seed: number): void {
  for (const syncMs of [400, 800]) {
    const { sim, leader } = startWithWriter(seed);
    for (const member of sim.members) slowDisk(sim, member, member === leader ? 2 * syncMs : syncMs);
    expectElections(sim, 0, () => sim.run(15_000));
  }
}

/** Whichever member leads is slow, as under a client load that follows the leader. */
export function slownessFollowsTheLeader(seed: number): void {
  const { sim } = startWithWriter(seed);
  expectElections(sim, 1, () => {
    for (let second = 0; second < 30; second++) {
      if (sim.leader !== undefined) slowDisk(sim, sim.leader, 200, 999);
      sim.run(1_000);
    }
  });
}

/**
 * Delays the leader's messages as a congested link does: appends by `appendMs`, and the messages that overtake them by
 * `urgentMs`.
 */
export function congest(
  sim: Simulation,
  leader: SimMember,
  appendMs: number,
  urgentMs: number,
  to = sim.members,
): void {
  const leaderId = (leader.node as Node).raft.id;
  for (const node of to.map((member) => member.node as Node)) {
    const enqueue = node.enqueue.bind(node);
    node.enqueue = (input) => {
      if (input.type !== 'message' || input.message.from !== leaderId) enqueue(input);
      else sim.timeline.after(input.message.type === 'append' ? appendMs : urgentMs, () => enqueue(input));
    };
  }
}

/** A renewal after half of the TTL would wait for a checkpoint and its clear, each behind the backlog. */
export function lateRenewalBesideBacklog(seed: number): void {
  const { sim, leader } = startWithLeader(seed, 3, { inOrder: true });
  grant(sim, leader, 1n, 5_000);
  congest(sim, leader, 2_000, 20);
  for (let n = 0; n < 3; n++) {
    sim.clients.call(0, leader, put(String(n).repeat(20_000)), 7_000);
    sim.run(1_000);
  }
  const startMs = sim.nowMs;
  if (!isAlive(callAndWait(sim, leader, renewal(1n))) || sim.nowMs - startMs > 500) {
    throw new Violation('V13', `a renewal waited ${Math.round(sim.nowMs - startMs)} ms for replication`);
  }
}

/**
 * Whichever member leads has a saturated link, as when all links are slow. No follower can catch up for a transfer, and
 * the round trips are too short for the followers to replace the leader.
 */
export function congestedLeaderStepsDown(seed: number): void {
  const { sim, leader } = startWithLeader(seed, 3, { inOrder: true });
  const congestAndWrite = (member: SimMember, seconds: number): void => {
    congest(sim, member, 4_000, 150);
    for (let n = 0; n < seconds; n++) {
      sim.clients.call(0, member, put(String(n % 10).repeat(20_000)), 7_000);
      sim.run(1_000);
    }
  };
  expectElections(sim, 1, () => congestAndWrite(leader, 6));
  if (sim.leader === leader) throw new Violation('V13', 'the congested leader was elected again');
  expectElections(sim, 0, () => congestAndWrite(sim.leader as SimMember, 12));
}
