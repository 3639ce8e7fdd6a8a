/** Scenarios with one faulty member, or with all of them slow (V13). Each throws a `Violation` if the cluster reacts wrongly. */
import type { FaultKind } from './fault-kinds.ts';
import type { SimMember } from './member.ts';
import { ledWorld, put } from './script-steps.ts';
import { Violation } from './violation.ts';
import type { World } from './world.ts';

/** A cluster in which a client writes four times a second. */
export function writingWorld(seed: number): { world: World; leader: SimMember; followers: SimMember[] } {
  const { world, leader } = ledWorld(seed, 3, { inOrder: true });
  const followers = world.members.filter((member) => member !== leader);
  const write = (): void => {
    world.clients.call(0, followers[1] as SimMember, put('key'), 7_000);
    world.timeline.after(250, write);
  };
  write();
  world.run(1_000);
  return { world, leader, followers };
}

export function inject(world: World, kind: FaultKind, { index }: SimMember, params = {}, forMs = 600_000): void {
  world.faults.strike({ atMs: world.nowMs, kind, target: { member: index }, forMs, params });
}

export function slowDisk(world: World, member: SimMember, syncMs: number, forMs?: number): void {
  inject(world, 'slowDisk', member, { atLeastMs: syncMs, upToMs: syncMs / 10 }, forMs);
}

/** Runs `step`, and checks the number of elections during it. */
export function expectElections(world: World, expected: number, step: () => void): void {
  const term = (): number => Math.max(...world.members.map(({ node }) => node?.raft.term ?? 0));
  const before = term();
  step();
  if (term() - before !== expected) throw new Violation('V13', `${term() - before} elections instead of ${expected}`);
}

export function slowLeaderHandsOver(seed: number): void {
  const { world, leader } = writingWorld(seed);
  slowDisk(world, leader, 800);
  expectElections(world, 1, () => world.run(2_500));
  expectElections(world, 0, () => world.run(15_000));
}

/** The leader is the slowest, but not by much. */
export function leaderStaysIfAllAreSlow(seed: number): void {
  for (const syncMs of [400, 800]) {
    const { world, leader } = writingWorld(seed);
    for (const member of world.members) slowDisk(world, member, member === leader ? 2 * syncMs : syncMs);
    expectElections(world, 0, () => world.run(15_000));
  }
}

/** Whichever member leads is slow, as under a client load that follows the leader. */
export function slownessFollowsTheLeader(seed: number): void {
  const { world } = writingWorld(seed);
  expectElections(world, 1, () => {
    for (let second = 0; second < 30; second++) {
      if (world.leader !== undefined) slowDisk(world, world.leader, 200, 999);
      world.run(1_000);
    }
  });
}
