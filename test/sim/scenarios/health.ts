/** Scenarios with one faulty member, or with all of them slow (V13). Each throws a `Violation` if the cluster reacts wrongly. */

import type { SimMember } from '../cluster/member.ts';
import type { FaultKind } from '../faults/kinds.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import { put, startWithLeader } from './steps.ts';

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
