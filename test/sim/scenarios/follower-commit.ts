/**
 * Scenarios in which a follower commits before its leader, or confirms it by forwarding a renewal
 * (docs/internals/follower-commit.md).
 */
import type { Command } from '../../../src/core/store/commands/command.ts';
import type { SimMember } from '../cluster/member.ts';
import type { ClientCall } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import { callAndWait, grant, isAlive, keyRange, put, renewal, startWithLeader } from './steps.ts';

const roundTripMs = 40;
const read: ClientCall = { type: 'range', range: keyRange('key'), serializable: false };

export function start(seed: number): { sim: Simulation; leader: SimMember; follower: SimMember; other: SimMember } {
  const memberDelays = [0, 1, 2].map(() => ({ linkMs: roundTripMs / 4, diskMs: 0 }));
  const { sim, leader } = startWithLeader(seed, 3, { inOrder: true, memberDelays });
  sim.run(1_000);
  const [follower, other] = sim.members.filter((member) => member !== leader) as [SimMember, SimMember];
  return { sim, leader, follower, other };
}

export function oneRoundTrip(seed: number): void {
  const { sim, leader } = start(seed);
  grant(sim, leader, 1n, 60_000);
  for (const member of sim.members) {
    for (const call of [put('key'), read, renewal(1n)]) {
      sim.run(100);
      const { outcome, sentMs } = callAndWait(sim, member, call);
      // A simulated read also pauses between its steps.
      const roundTripsMax = call === read ? 1.9 : 1.4;
      if (outcome !== 'ok' || sim.nowMs - sentMs > roundTripsMax * roundTripMs) {
        throw new Violation('V2', `${call.type} on member ${member.id}: ${outcome} after ${sim.nowMs - sentMs} ms`);
      }
    }
  }
}

/** One follower's acknowledgement is held up, and the other confirms rounds while its disk hangs. */
export function leaderLearnsLast(seed: number): void {
  const { sim, leader, follower, other } = start(seed);
  other.diskStalledUntilMs = sim.nowMs + 300;
  sim.timeline.after(0.75 * roundTripMs, () => sim.network.clog(follower.index, leader.index));
  const commit = leader.node?.raft.commit;
  grant(sim, follower, 1n, 60_000);
  if (leader.node?.raft.commit !== commit) throw new Error('invalid scenario: the leader committed first');
  const renewals = [leader, other].map((member) => sim.clients.call(0, member, renewal(1n), 7_000));
  sim.clients.call(0, other, read, 7_000);
  sim.run(500);
  if (!renewals.every(isAlive)) throw new Violation('L2', 'a lease that a follower has granted is not renewed');
}

/** A read index names entries that no follower receives, and the next leader's log stays shorter. */
export function readIndexIsReplaced(seed: number): void {
  const { sim, leader, follower, other } = start(seed);
  for (const member of [follower, other]) member.diskStalledUntilMs = sim.nowMs + 500;
  for (let n = 0; n < 8; n++) {
    sim.clients.call(0, leader, put('key'), 200);
    sim.run(5);
  }
  const waiting = sim.clients.call(0, leader, read, 7_000);
  sim.run(2 * roundTripMs);
  sim.network.isolate(leader.index);
  for (const member of [follower, other]) member.crash();
  for (const member of [follower, other]) member.start();
  sim.runUntil(() => [follower, other].some(({ node }) => node?.raft.role === 'leader'), 5_000);
  sim.network.heal();
  sim.run(1_000);
  if (waiting.outcome === 'open') throw new Violation('V3', 'a read waits for an index that the log no longer reaches');
}

/** The leader checks alarms before it proposes a command, so it must not learn of a disarm after the client does. */
export function disarmThroughFollower(seed: number): void {
  const { sim, leader, follower } = start(seed);
  const propose = (command: Command): void => {
    let isDone = false;
    follower.enqueue({ type: 'propose', command, timeoutMs: 5_000, reply: () => (isDone = true) });
    sim.runUntil(() => isDone, 5_000);
  };
  for (const action of ['activate', 'deactivate'] as const) {
    propose({ type: 'alarm', action, member: leader.id, kind: 'noSpace' });
  }
  const { result } = callAndWait(sim, leader, put('key'));
  if (result?.type !== 'outcome' || !result.outcome.ok) {
    throw new Violation('S5', 'a put fails after the alarm was disarmed');
  }
}

/** A renewal is forwarded by the only follower that the leader still reaches. */
export function forwardedInMinority(seed: number): void {
  const { sim, leader } = startWithLeader(seed, 5);
  grant(sim, leader, 1n, 60_000);
  const [follower, ...majority] = sim.members.filter((member) => member !== leader) as [SimMember, ...SimMember[]];
  for (const { index } of majority) sim.network.cut(leader.index, index);
  const record = sim.clients.call(0, follower, renewal(1n), 7_000);
  sim.run(200);
  if (isAlive(record)) throw new Violation('R12', 'two of five members acknowledge a renewal');
}

/** A renewal that names another term says nothing about the leader's. */
export function forwardedInOtherTerm(seed: number): void {
  const { sim, leader, follower } = start(seed);
  grant(sim, leader, 1n, 60_000);
  const term = (leader.node?.raft.term ?? 0) + 1;
  const queries = [{ seq: 1, kind: 'keepAlive', id: 1n }] as const;
  sim.send(follower, leader, { type: 'forwardQueries', from: follower.id, to: leader.id, term, boot: 1, queries });
  sim.run(200);
}
