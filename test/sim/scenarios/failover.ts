/**
 * Scenarios in which leaders or their connections fail (V11). `seed` varies delays and the cluster size. Each throws a
 * `Violation` if an invariant is broken.
 */
import type { SimMember } from '../cluster/member.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import { callAndWait, put, startWithLeader } from './steps.ts';

/**
 * The failover limit in election timeouts, by cluster size. Two survivors never split the vote, but four occasionally
 * do.
 */
const failoverTimeoutsMax = { 3: 0.1, 5: 0.9 } as const;
const deaths = 4;

/**
 * Kills successive leaders. The followers all notice at once, because their connections break. Depending on the seed,
 * the leader restarts immediately, or keeps running and only loses its connections.
 */
export function leaderDies(seed: number): void {
  const count = seed % 3 === 0 ? 5 : 3;
  const { sim } = startWithLeader(seed, count, { inOrder: true });
  for (let death = 0; death < deaths; death++) {
    const leader = sim.leader as SimMember;
    const others = sim.members.filter((member) => member !== leader);
    const term = leader.node?.raft.term as number;
    const brokenMs = sim.nowMs;
    if (seed % 4 === 0) breakLinks(sim, leader, others);
    else {
      leader.crash();
      if (seed % 4 === 1) leader.start();
    }
    const limitMs = failoverTimeoutsMax[count] * sim.electionTimeoutMs;
    const served = (): boolean =>
      others.some(({ node }) => node !== undefined && node.raft.term > term && node.raft.ownTermCommitted);
    if (!sim.runUntil(served, limitMs)) {
      throw new Violation('V11', `no leader serves ${limitMs} ms after the connections of a leader broke`);
    }
    const record = callAndWait(sim, others[death % others.length] as SimMember, put(`death${death}`));
    const tookMs = sim.nowMs - brokenMs;
    if (record.outcome !== 'ok' || tookMs > limitMs + sim.tickMs) {
      throw new Violation('V11', `a put completed ${tookMs.toFixed(0)} ms after the connections of a leader broke`);
    }
    if (!leader.up) leader.start();
    expectStableLeader(sim);
  }
}

/**
 * The connection from a healthy leader to one follower breaks several times per tick. The leader must keep its term,
 * and the follower must not campaign more than once per tick.
 */
export function linkFlaps(seed: number): void {
  const { sim, leader } = startWithLeader(seed, seed % 3 === 0 ? 5 : 3, { inOrder: true });
  expectStableLeader(sim);
  const term = leader.node?.raft.term as number;
  const followers = sim.members.filter((member) => member !== leader);
  const follower = followers[seed % followers.length] as SimMember;
  const before = follower.messageRate.preVotes;
  const startMs = sim.nowMs;
  for (let i = 0; i < 200; i++) {
    // The put reaches the follower before the next break, so that it has a leader to lose.
    sim.clients.call(0, leader, put(`flap${i}`), 500);
    sim.run(4 + ((seed + i) % 5));
    breakLinks(sim, leader, [follower]);
    if (sim.leader !== leader || leader.node?.raft.term !== term) {
      throw new Violation('R10', 'a flapping connection deposed a leader that all other members could reach');
    }
  }
  const ticks = (sim.nowMs - startMs) / (sim.tickMs * sim.ticksPerRaftTick);
  const campaigns = (follower.messageRate.preVotes - before) / followers.length;
  if (campaigns > ticks + 2 + ticks / sim.electionTicks) {
    throw new Violation('V11', `a flapping connection made ${campaigns} campaigns in ${ticks} ticks`);
  }
  if (campaigns < 2) throw new Error('invalid scenario: the follower did not react to the broken connection');
  sim.run(2 * sim.electionTimeoutMs);
  if (sim.leader !== leader || leader.node?.raft.term !== term) {
    throw new Violation('R10', 'the leader was deposed after a connection stopped flapping');
  }
}

/** Notifies `members` that their connection from `leader` broke, without dropping messages in flight. */
function breakLinks(sim: Simulation, leader: SimMember, members: readonly SimMember[]): void {
  for (const member of members) {
    sim.network.transmit(sim.network.link(leader.index, member.index), () =>
      member.enqueue({ type: 'linkLost', member: leader.id }),
    );
  }
}

/** Checks that there is a leader after two election timeouts, and that its term did not change during the second. */
function expectStableLeader(sim: Simulation): void {
  sim.run(sim.electionTimeoutMs);
  const term = sim.leader?.node?.raft.term;
  sim.run(sim.electionTimeoutMs);
  if (sim.leader?.node?.raft.ownTermCommitted !== true || sim.leader.node.raft.term !== term) {
    throw new Violation('V1', 'a healthy cluster has no stable leader');
  }
}
