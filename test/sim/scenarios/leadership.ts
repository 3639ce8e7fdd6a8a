/**
 * Scenarios about partitions and leader changes. Each is the shortest path to a kind of bug that random search rarely
 * finds. `seed` varies delays and elections. Each throws a `Violation` if an invariant is broken.
 */
import { NO_MEMBER } from '../../../src/core/raft/entry.ts';
import type { SimMember } from '../cluster/member.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import { callAndWait, cutPeers, grant, isAlive, keyRange, put, renewal, startWithLeader } from './steps.ts';

/** The TTL with which etcd expires a lease early in `peersCut`. */
const longTtlMs = 900_000;

/** Returns the remaining TTL that the member reports, or undefined if it reports none. */
function remainingMs(sim: Simulation, member: SimMember, id: bigint): number | undefined {
  const { result } = callAndWait(sim, member, { type: 'timeToLive', id });
  return result?.type === 'lease' && result.response.type === 'alive' ? result.response.remainingMs : undefined;
}

/** Checks that the majority honours an acknowledged renewal that was sent at `sentMs`. */
function checkRenewalHonoured(sim: Simulation, cutOff: SimMember, sentMs: number, ttlMs: number, id: bigint): void {
  const majority = sim.members.find((member) => member !== cutOff) as SimMember;
  const remaining = remainingMs(sim, majority, id);
  if (remaining === undefined) {
    throw new Violation('L1', 'the majority lost a lease that the partitioned leader renewed');
  }
  const early = sentMs + ttlMs - (sim.nowMs + remaining);
  if (early > 1) {
    throw new Violation('L1', `the cut off leader acknowledged ${early.toFixed(0)} ms more than others keep`);
  }
}

/** Starts a cluster and grants lease 7. */
function freshLease(seed: number): { sim: Simulation; leader: SimMember } {
  const { sim, leader } = startWithLeader(seed);
  grant(sim, leader, 7n, longTtlMs);
  return { sim, leader };
}

/** Like `freshLease`, but then runs for 460 s of the 900 s TTL, so that the lease has a checkpoint. */
function checkpointedLease(seed: number): { sim: Simulation; leader: SimMember } {
  const { sim, leader } = freshLease(seed);
  sim.run(460_000);
  const machine = leader.node?.machine;
  if (sim.leader !== leader || !((machine?.lessor.remainingMsAt(machine.lessor.slotOf(7n)) ?? 0) > 0)) {
    throw new Violation('L7', 'a long lease that nobody renews has no checkpoint after half its time');
  }
  return { sim, leader };
}

/**
 * Cuts the leader's peer links, and renews through it. With an even seed the lease is checkpointed. With an odd seed it
 * is fresh, and the leader is paused until the others have elected a new one.
 */
export function peersCut(seed: number): { readonly acknowledged: number } {
  const { sim, leader } = seed % 2 === 0 ? checkpointedLease(seed) : freshLease(seed);
  cutPeers(sim, leader);
  if (seed % 2 === 1) {
    leader.pause(6_000, seed % 4 === 1, (seed % 3) as 0 | 1 | 2);
    sim.run(6_000);
  }
  let acknowledged = 0;
  for (let i = 0; i < 5; i++) {
    const sentMs = sim.nowMs;
    const record = sim.clients.call(0, leader, renewal(7n), 7_000);
    sim.run(i < 4 ? 300 : 8_000);
    if (!isAlive(record)) continue;
    acknowledged++;
    checkRenewalHonoured(sim, leader, sentMs, longTtlMs, 7n);
  }
  return { acknowledged };
}

/**
 * Like `peersCut`, but the seed selects the stage of the renewal: before the round, during the clear, or just after the
 * response.
 */
export function cutAtEveryStage(seed: number): { readonly acknowledged: number } {
  const { sim, leader } = checkpointedLease(seed);
  const sentMs = sim.nowMs;
  const record = sim.clients.call(0, leader, renewal(7n), 7_000);
  sim.run((seed % 40) / 8);
  cutPeers(sim, leader);
  sim.run(8_000);
  if (!isAlive(record)) return { acknowledged: 0 };
  checkRenewalHonoured(sim, leader, sentMs, longTtlMs, 7n);
  return { acknowledged: 1 };
}

/**
 * The leader steps down while a renewal waits for a clear that no follower has synced. It must not acknowledge that
 * renewal (L6).
 */
export function demotedDuringClear(seed: number): void {
  const { sim, leader } = checkpointedLease(seed);
  for (const member of sim.members) member.diskStalledUntilMs = sim.nowMs + 500;
  const record = sim.clients.call(0, leader, renewal(7n), 7_000);
  sim.run(100);
  if (record.outcome !== 'open') throw new Violation('L6', 'a renewal does not wait for its clear');
  leader.node?.raft.stepDown();
  sim.run(300);
  if (isAlive(record)) {
    throw new Violation('L6', 'a demoted leader acknowledges a renewal whose clear is not committed');
  }
  sim.run(5_000);
}

/** A follower returns from a partition. Thanks to pre-vote, the leader keeps its term. */
export function cutOffFollowerReturns(seed: number): void {
  const { sim, leader } = startWithLeader(seed);
  const term = leader.node?.raft.term;
  const follower = sim.members.find((member) => member !== leader) as SimMember;
  cutPeers(sim, follower);
  sim.run(8_000);
  sim.network.heal();
  sim.run(3_000);
  if (sim.leader !== leader || leader.node?.raft.term !== term) {
    throw new Violation('R10', 'a member that came back from a cut deposed a healthy leader');
  }
}

/**
 * A leader is partitioned with a long unreplicated tail, and the others continue in a newer term with a shorter log.
 * When the new leader crashes, the longer log must not win the election (R4).
 */
export function longerOldLog(seed: number): void {
  const { sim, leader } = startWithLeader(seed);
  cutPeers(sim, leader);
  for (let i = 0; i < 30; i++) {
    sim.clients.call(0, leader, put(`old${i}`), 500);
    sim.run(5);
  }
  const others = sim.members.filter((member) => member !== leader);
  const hasLeader = (): boolean =>
    others.some(({ node }) => node?.raft.role === 'leader' && node.raft.ownTermCommitted);
  if (!sim.runUntil(hasLeader, 10_000)) throw new Violation('V1', 'two of three elect no leader');
  const newer = others.find(({ node }) => node?.raft.role === 'leader') as SimMember;
  if (callAndWait(sim, newer, put('new')).outcome !== 'ok') throw new Violation('V1', 'two of three commit nothing');
  newer.crash();
  sim.network.heal();
  sim.run(8_000);
  const found = sim.leader?.node?.machine.range(keyRange('new'));
  if (found?.type !== 'range' || found.count !== 1) throw new Violation('S1', 'a put that was acknowledged is gone');
}

/**
 * A leader is partitioned with a long unreplicated tail, while the others continue and truncate their logs. The
 * snapshot that it then receives ends before its tail does, and must discard that whole tail (R3, R6).
 */
export function overtakenBySnapshot(seed: number): void {
  const { sim, leader } = startWithLeader(seed, 3, { logTailEntriesMax: 2 });
  cutPeers(sim, leader);
  for (let i = 0; i < 60; i++) {
    sim.clients.call(0, leader, put(`old${i}`), 500);
    sim.run(5);
  }
  const others = sim.members.filter((member) => member !== leader);
  const hasLeader = (): boolean =>
    others.some(({ node }) => node?.raft.role === 'leader' && node.raft.ownTermCommitted);
  if (!sim.runUntil(hasLeader, 10_000)) throw new Violation('V1', 'two of three elect no leader');
  const newer = others.find(({ node }) => node?.raft.role === 'leader') as SimMember;
  for (let i = 0; i < 8; i++) {
    if (callAndWait(sim, newer, put(`new${i}`)).outcome !== 'ok') {
      throw new Violation('V1', 'two of three commit nothing');
    }
    sim.run(500);
  }
  sim.network.heal();
  sim.run(3_000);
  if (leader.installs === 0) throw new Error('invalid scenario: no snapshot overtook the leader that was cut off');
  if (callAndWait(sim, leader, put('last')).outcome !== 'ok') {
    throw new Violation('V1', 'three of three commit nothing');
  }
}

/** A single member is paused for 30 s while its clients keep renewing. None of their leases may expire (L12). */
export function stalledLeader(seed: number): void {
  const { sim, leader } = startWithLeader(seed, 1);
  const ids = Array.from({ length: 10 }, (_, i) => BigInt(i + 1));
  for (const id of ids) grant(sim, leader, id, 2_000);
  leader.pause(30_000, seed % 2 === 0, (seed % 3) as 0 | 1 | 2);
  for (let at = 0; at < 34_000; at += 600) {
    for (const id of ids) sim.clients.call(0, leader, renewal(id), 5_000);
    sim.run(600);
  }
  const remaining = leader.node?.machine.lessor.count;
  if (remaining !== ids.length) {
    throw new Violation('L12', `of 10 leases that were renewed all the time ${remaining} outlived a stall`);
  }
}

/** Leadership moves every 20 s. A 60 s lease that is never renewed must still expire (L7). */
export function frequentLeaderChanges(seed: number): void {
  const { sim, leader } = startWithLeader(seed);
  grant(sim, leader, 7n, 60_000);
  for (let atMs = 0; atMs < 150_000; atMs += 20_000) {
    sim.leader?.enqueue({ type: 'transfer', target: NO_MEMBER, reply: () => undefined });
    sim.run(20_000);
  }
  if (sim.leader?.node?.machine.lessor.count !== 0) {
    throw new Violation('L7', 'a lease of 60 s lives on after 160 s and 8 leaders');
  }
}

/**
 * A lease is renewed for the last time just before its checkpoint is due. The next leader must still know its age (L7).
 */
export function renewedInTheLastSecond(seed: number): void {
  const { sim, leader } = startWithLeader(seed);
  const grantedMs = sim.nowMs;
  grant(sim, leader, 7n, 60_000);
  sim.run(grantedMs + 29_960 - sim.nowMs);
  if (!isAlive(callAndWait(sim, leader, renewal(7n)))) {
    throw new Violation('V3', 'a renewal fails in a healthy cluster');
  }
  sim.run(45_000);
  // A transfer would send the remaining TTL, with or without a checkpoint.
  leader.crash();
  sim.run(grantedMs + 125_000 - sim.nowMs);
  if (sim.leader?.node?.machine.lessor.count !== 0) {
    throw new Violation('L7', 'a lease renewed at 30 s with a TTL of 60 s lives at 125 s, after one change of leader');
  }
}

/**
 * A lease is renewed while the followers are still syncing its checkpoint, and then the leader crashes. The next leader
 * has the checkpoint, so the renewal must not have been acknowledged.
 */
export function checkpointInFlight(seed: number): void {
  const ttlMs = 20_000;
  const { sim, leader } = startWithLeader(seed);
  const grantedMs = sim.nowMs;
  grant(sim, leader, 7n, ttlMs);
  sim.run(grantedMs + 9_900 - sim.nowMs);
  const followers = sim.members.filter((member) => member !== leader);
  for (const follower of followers) follower.diskStalledUntilMs = sim.nowMs + 600;
  sim.run(250);
  sim.clients.call(0, leader, renewal(7n), 5_000);
  sim.run(150 + (seed % 10) * 5);
  leader.crash();
  sim.run(ttlMs + 10_000);
}

/**
 * A leader that receives no peer messages transfers leadership while clients keep renewing. Its successor cannot know
 * of those renewals.
 */
export function transferWhilePartitioned(seed: number): void {
  const { sim, leader } = startWithLeader(seed);
  grant(sim, leader, 7n, 3_000);
  for (const member of sim.members) if (member !== leader) sim.network.cut(member.index, leader.index);
  leader.enqueue({ type: 'transfer', target: NO_MEMBER, reply: () => undefined });
  for (let i = 0; i < 30; i++) {
    sim.clients.call(0, leader, renewal(7n), 2_000);
    sim.run(50);
  }
  sim.run(6_000);
}

/**
 * A renewal arrives while the remaining TTLs are on their way to the successor. It must not be acknowledged and then
 * forgotten (L1, L7).
 */
export function renewedDuringTransfer(seed: number): void {
  const { sim, leader } = startWithLeader(seed);
  const successor = sim.members.find((member) => member !== leader) as SimMember;
  grant(sim, leader, 7n, 5_000);
  sim.run(2_000);
  sim.network.clog(leader.index, successor.index);
  leader.enqueue({ type: 'transfer', target: successor.id, reply: () => undefined });
  sim.run(20);
  sim.clients.call(0, leader, renewal(7n), 2_000);
  sim.run(150);
  sim.network.unclog(leader.index, successor.index);
  sim.run(6_000);
  if (sim.leader !== successor) throw new Error('invalid scenario: leadership was not transferred');
}

/**
 * A follower forwards a renewal for a missing lease, restarts, and forwards one for a live lease with the same sequence
 * number. The response to the first arrives while the second is pending, and must not complete it.
 */
export function requestsFromTwoBoots(seed: number): void {
  const { sim, leader } = startWithLeader(seed);
  grant(sim, leader, 7n, 60_000);
  const follower = sim.members.find((member) => member !== leader) as SimMember;
  // The leader receives the first renewal, but cannot confirm its leadership and respond until after the restart.
  const followers = sim.members.filter((member) => member !== leader);
  for (const { index } of followers) sim.network.clog(leader.index, index);
  sim.clients.call(0, follower, renewal(8n), 5_000);
  sim.run(50 + (seed % 10) * 10);
  follower.crash();
  follower.start();
  sim.timeline.after(50, () => {
    for (const { index } of followers) sim.network.unclog(leader.index, index);
  });
  const record = callAndWait(sim, follower, renewal(7n));
  if (!isAlive(record)) throw new Violation('L2-mirror', 'a live lease was reported as not found');
}
