/**
 * Scenarios in which members lose their data directory around a membership change (R16). A member that returns with an
 * empty log must never count as a voter. `seed` varies delays.
 */

import type { MemberChange } from '../../../src/core/raft/confchange/member-change.ts';
import { type MemberId, NO_MEMBER } from '../../../src/core/raft/entry.ts';
import type { SimMember } from '../cluster/member.ts';
import { allChecks } from '../run.ts';
import { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import { emptyFaultPlan } from './fault-free.ts';
import { callAndWait, put } from './steps.ts';

/** Starts three voters and one spare machine, and waits for a leader. */
function startWithSpare(seed: number): {
  sim: Simulation;
  leader: SimMember;
  others: [SimMember, SimMember];
  added: SimMember;
} {
  const sim = new Simulation({ ...emptyFaultPlan(BigInt(seed), 4), voters: 3 }, { observe: allChecks });
  if (!sim.runUntil(() => sim.leader?.node?.raft.ownTermCommitted === true, 10_000)) {
    throw new Violation('V1', 'no leader in a healthy cluster');
  }
  const leader = sim.leader as SimMember;
  const others = sim.members.filter(({ hasJoined }) => hasJoined).filter((member) => member !== leader);
  return { sim, leader, others: others as [SimMember, SimMember], added: sim.members[3] as SimMember };
}

/** Requests a membership change from the leader, and waits until `done`. */
function change(sim: Simulation, action: MemberChange['action'], member: SimMember, done: () => boolean): void {
  sim.membership?.requestChange(sim.leader as SimMember, action, member);
  if (!sim.runUntil(done, 10_000)) {
    throw new Violation('V12', `${action} ${member.name} has no effect in a healthy cluster`);
  }
}

function isVoter({ node }: SimMember, id: MemberId): boolean {
  return node?.raft.configuration.voters.includes(id) === true && node.raft.status().canChangeConfiguration;
}

function isCaughtUp(sim: Simulation, member: SimMember): boolean {
  return member.node?.machine.appliedIndex === sim.appliedIndex;
}

/** A caught-up learner loses its directory, and an operator then tries to promote it. */
export function emptyLearner(seed: number): void {
  const { sim, leader, added } = startWithSpare(seed);
  change(sim, 'addLearner', added, () => isCaughtUp(sim, added));
  callAndWait(sim, leader, put('k'));
  sim.run(3_000);
  added.loseDirectory();
  sim.run(5_000);
  sim.membership?.requestChange(leader, 'promote', added);
  sim.run(2_000);
  // If it had become a voter, this election would need its vote.
  leader.crash();
  sim.run(5_000);
  leader.start();
  sim.membership?.awaitStable();
}

/** A voter returns with an empty directory. It is rejected, removed and replaced. */
export function emptyVoter(seed: number): void {
  const { sim, leader, others, added } = startWithSpare(seed);
  const [lost] = others;
  callAndWait(sim, leader, put('k'));
  lost.loseDirectory();
  change(sim, 'add', added, () => isVoter(leader, added.id));
  if (!sim.runUntil(() => !isVoter(leader, lost.id), 10_000)) throw new Violation('V12', `${lost.name} is not removed`);
  sim.membership?.awaitStable();
}

/**
 * A new voter loses its directory, and reaches only a stale member that still lists it as a learner. It must wait for a
 * quorum.
 */
export function joinThroughStaleMember(seed: number): void {
  const { sim, leader, others, added } = startWithSpare(seed);
  const [stale, third] = others;
  change(sim, 'addLearner', added, () => isCaughtUp(sim, added) && isCaughtUp(sim, stale));
  sim.network.isolate(stale.index);
  sim.run(3_000);
  change(sim, 'promote', added, () => isVoter(leader, added.id));
  callAndWait(sim, leader, put('k'));
  sim.network.heal();
  for (const member of [leader, third]) sim.network.isolate(member.index);
  added.loseDirectory();
  sim.run(10_000);
  if (added.hasJoined) throw new Violation('R16', `${added.name} rejoined based on one stale member`);
  sim.network.heal();
  if (!sim.runUntil(() => added.isUnrecoverable, 10_000)) {
    throw new Violation('R16', `${added.name} did not detect that it is a voter`);
  }
  sim.membership?.awaitStable();
}

/**
 * One voter is down, and a new leader is immediately asked to remove the other healthy one. It must first find out
 * which members are up, or the cluster would lose its quorum for good.
 */
export function removalRightAfterElection(seed: number): void {
  const { sim, leader, others } = startWithSpare(seed);
  others[1].crash();
  leader.enqueue({ type: 'transfer', target: NO_MEMBER, reply: () => undefined });
  const next = others[0];
  if (!sim.runUntil(() => next.node?.raft.status().canChangeConfiguration === true, 10_000)) {
    throw new Violation('V1', 'a healthy cluster does not transfer leadership');
  }
  sim.membership?.requestChange(next, 'remove', leader);
  sim.run(3_000);
  if (callAndWait(sim, next, put('k')).outcome !== 'ok') {
    throw new Violation('V1', 'two of three members cannot commit');
  }
}
