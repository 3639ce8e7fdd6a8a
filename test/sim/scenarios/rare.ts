/**
 * Scenarios that need several rare events to coincide, involving snapshots, compaction sweeps, watches, lock queues and
 * memory corruption.
 */

import {
  type Candidate,
  joinCommand,
  leaveCommand,
  parseJoinResult,
  queuePrefix,
} from '../../../src/core/state/lock/queue.ts';
import type { Command, LeaseId } from '../../../src/core/store/commands/command.ts';
import { queueName } from '../clients/lock-client.ts';
import { LockWait, type LockWaitResult } from '../clients/lock-wait.ts';
import { openWatch } from '../clients/watch-client.ts';
import { keyBytes } from '../clients/workload.ts';
import type { SimMember } from '../cluster/member.ts';
import type { ClientOp } from '../fault-plan/fault-plan.ts';
import type { CallRecord, ClientCall, WatchRecord } from '../history.ts';
import { awaitConvergence, checkCorruptionRepaired } from '../liveness.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import { callAndWait, cutPeers, grant, put, startWithLeader } from './steps.ts';

const watchedKey = keyBytes(0);

function othersThan(sim: Simulation, member: SimMember): [SimMember, SimMember] {
  return sim.members.filter((each) => each !== member) as [SimMember, SimMember];
}

function mustSucceed(sim: Simulation, member: SimMember, call: ClientCall): CallRecord {
  const record = callAndWait(sim, member, call);
  if (record.outcome !== 'ok') throw new Violation('V1', `a ${call.type} fails despite a healthy quorum`);
  return record;
}

/** Puts the watched key slowly enough for backend writes and log truncation to happen in between. */
function putSlowly(sim: Simulation, member: SimMember, times: number): void {
  for (let i = 0; i < times; i++) {
    mustSucceed(sim, member, put(watchedKey.toString()));
    sim.run(300);
  }
}

/**
 * While a leader sends a snapshot, the receiver crashes and leadership moves, so the transfer is never retried. The
 * sender must stop retaining its log for it (V6, checked by `checkLogTruncated`).
 */
export function abandonedSnapshot(seed: number): void {
  const { sim, leader } = startWithLeader(seed, 3, { logTailEntriesMax: 2 });
  const [behind, next] = othersThan(sim, leader);
  behind.crash();
  putSlowly(sim, leader, 12);
  behind.start();
  if (!sim.runUntil(() => sim.streams.size > 0, 5_000)) throw new Error('invalid scenario: no member needs a snapshot');
  behind.staysDown = true;
  behind.crash();
  leader.enqueue({ type: 'transfer', target: next.id, reply: () => undefined });
  if (!sim.runUntil(() => sim.leader === next && next.node?.raft.ownTermCommitted === true, 10_000)) {
    throw new Violation('V1', 'leadership was not transferred');
  }
  if (behind.installs > 0) throw new Error('invalid scenario: the snapshot has arrived');
  putSlowly(sim, next, 20);
}

/**
 * A bit flips in the leader's memory, so its snapshots fail verification, and two of the four running members need one.
 * No quorum can compare digests. The leader must detect the corruption itself and yield to the healthy member (V2).
 */
export function corruptSnapshotSender(seed: number): void {
  // Use an odd seed, because with an even one, members recompute their digest every two seconds anyway.
  const { sim, leader } = startWithLeader(2 * seed + 1, 5, { logTailEntriesMax: 2 });
  const [gone, healthy, ...behind] = sim.members.filter((each) => each !== leader) as [
    SimMember,
    SimMember,
    ...SimMember[],
  ];
  for (const member of behind) member.crash();
  putSlowly(sim, leader, 12);
  for (const member of behind) sim.network.cutOff(member.index);
  for (const member of behind) member.start();
  sim.faults.inject({ atMs: sim.nowMs, kind: 'stateFlip', target: { member: leader.index }, forMs: 0, params: {} });
  putSlowly(sim, leader, 4);
  if (!leader.isMemoryCorrupt || sim.leader !== leader) {
    throw new Error('invalid scenario: the flip is known too early');
  }
  gone.crash();
  sim.network.heal();
  // Digests are compared at the last entry, and this one cannot be committed.
  sim.clients.call(0, leader, put('k'), 7_000);
  const core = [leader, healthy, ...behind];
  sim.run(5_000);
  awaitConvergence(sim, core);
  checkCorruptionRepaired(core);
  if (behind.some(({ installs }) => installs === 0)) throw new Error('invalid scenario: no snapshot was needed');
}

/**
 * A leader is partitioned with an unreplicated sweep, and its successor immediately transfers leadership back. The
 * leader must not wait for the sweep from its earlier term (V6).
 */
export function sweepFromLostTerm(seed: number): void {
  const { sim, leader } = startWithLeader(seed, 3, { diskMsMin: 20, diskMsMax: 30 });
  for (let i = 0; i < 3; i++) mustSucceed(sim, leader, put('k'));
  const raft = leader.node?.raft;
  const isSweepPending = (): boolean => leader.node?.machine.compaction.position !== undefined;
  const revision = leader.node?.machine.revision ?? 0;
  sim.clients.call(0, leader, { type: 'command', command: { type: 'compact', revision }, serverId: false }, 7_000);
  for (let i = 0; i < 5_000 && !isSweepPending(); i++) sim.run(0.1);
  cutPeers(sim, leader);
  const [one, two] = othersThan(sim, leader);
  const hasSuccessor = (): boolean => one.node?.raft.role === 'leader' || two.node?.raft.role === 'leader';
  for (let i = 0; i < 10_000 && !hasSuccessor(); i++) sim.run(1);
  if (!hasSuccessor() || !hasUncommittedEntries(leader)) throw new Error('invalid scenario: no sweep, or no successor');
  // Keep the successor's first entry from being synced before the transfer.
  for (const member of [one, two]) member.diskStalledUntilMs = sim.nowMs + 400;
  sim.network.heal();
  const successor = one.node?.raft.role === 'leader' ? one : two;
  successor.enqueue({ type: 'transfer', target: leader.id, reply: () => undefined });
  if (!sim.runUntil(() => sim.leader === leader && raft?.ownTermCommitted === true, 10_000) || !isSweepPending()) {
    throw new Error('invalid scenario: another member leads, or has swept');
  }
  sim.run(3_000);
  for (const { name, node } of sim.members) {
    if (node?.machine.compaction.position !== undefined) {
      throw new Violation('V6', `${name} retains compacted versions for 3 s, with a leader`);
    }
  }
}

function hasUncommittedEntries({ node }: SimMember): boolean {
  return node !== undefined && node.raft.lastIndex > node.raft.commit;
}

/**
 * A member with one fast and one lagging watch installs a snapshot. Both must receive all the events that it skipped
 * (W3, W11) or, with an odd seed, a compaction error (W9).
 */
export function snapshotUnderWatches(seed: number): void {
  const { sim, leader } = startWithLeader(seed, 3, { logTailEntriesMax: 2 });
  const [overtaken] = othersThan(sim, leader);
  mustSucceed(sim, leader, put(watchedKey.toString()));
  for (const slowMs of [0, 9_000]) openWatch(sim, 0, overtaken, watchOp(slowMs));
  // The slow watch reads once, and then waits for a notification.
  sim.run(10_000);
  mustSucceed(sim, leader, put(watchedKey.toString()));
  sim.run(100);
  cutPeers(sim, overtaken);
  putSlowly(sim, leader, 10);
  const revision = leader.node?.machine.revision ?? 0;
  if (seed % 2 === 1) {
    mustSucceed(sim, leader, { type: 'command', command: { type: 'compact', revision }, serverId: false });
  }
  sim.run(1_500);
  sim.network.heal();
  sim.run(2_000);
  if (overtaken.installs === 0) throw new Error('invalid scenario: no snapshot overtook the member');
  sim.run(20_000);
  if (seed % 2 === 0) {
    sim.observer.watchesDue(sim.clients.watches, revision);
  } else if (!sim.clients.watches.every(endedByCompaction)) {
    throw new Violation('W9', 'a watch on a compacted revision was not cancelled');
  }
}

function watchOp(slowMs: number): ClientOp & { readonly type: 'watch' } {
  const filter = { key: 0, keyTo: -1, back: 0, prevKv: false, noPut: false, noDelete: false };
  return { type: 'watch', ...filter, slowMs, moveMs: 0, forMs: 600_000 };
}

function endedByCompaction({ compactRevision, endedMs }: WatchRecord): boolean {
  return compactRevision > 0 && endedMs !== undefined;
}

/**
 * A candidate waits on a partitioned member. Through another member, its client leaves the queue and rejoins with the
 * same lease, and the holder releases the lock. The old wait must detect that its key now belongs to a new candidate
 * (F3).
 */
export function rejoinWhileWaiting(seed: number): void {
  const { sim, leader } = startWithLeader(seed);
  const [cutOff] = othersThan(sim, leader);
  const prefix = queuePrefix(queueName(1));
  const join = (lease: LeaseId): Candidate => {
    const { result } = mustSucceed(sim, leader, command(joinCommand(prefix, lease, Buffer.from(`${lease}`))));
    if (result?.type !== 'outcome' || !result.outcome.ok || result.outcome.result.type !== 'txn') {
      throw new Violation('V3', 'joining a lock queue failed');
    }
    return parseJoinResult(prefix, lease, result.outcome.result, result.outcome.revision).candidate;
  };
  const leave = ({ key, createRevision }: Candidate): void => {
    mustSucceed(sim, leader, command(leaveCommand(key, createRevision)));
  };
  for (const lease of [7n, 8n]) grant(sim, leader, lease, 600_000);
  const holder = join(7n);
  const waiting = join(8n);
  sim.run(1_000);
  const getResult = waitAt(sim, cutOff, waiting);
  cutPeers(sim, cutOff);
  leave(waiting);
  const rejoined = join(8n);
  leave(holder);
  sim.run((seed % 10) * 100);
  sim.network.heal();
  sim.run(8_000);
  const { createRevision: token, key } = waiting;
  const waitResult = getResult();
  if (waitResult?.type === 'first') {
    const { foundRevision, barrierRevision } = waitResult;
    sim.observer.lockAcquired({
      queue: 1,
      client: 0,
      prefix,
      key,
      lease: 8n,
      token,
      foundRevision,
      barrierRevision,
      atMs: sim.nowMs,
    });
  }
  if (waitResult?.type !== 'gone') {
    throw new Violation('F3', `the wait for a key that is deleted ends ${waitResult?.type}`);
  }
  const getNewResult = waitAt(sim, cutOff, rejoined);
  sim.run(1_000);
  if (getNewResult()?.type !== 'first') {
    throw new Violation('V3', `the only candidate of a queue is ${getNewResult()?.type}`);
  }
}

/** Starts a wait on the member. The returned function gives its result, once there is one. */
function waitAt(sim: Simulation, member: SimMember, candidate: Candidate): () => LockWaitResult | undefined {
  let waitResult: LockWaitResult | undefined;
  const { node } = member;
  if (node === undefined) throw new Error('invalid scenario: the member is down');
  new LockWait(member, node, candidate, 60_000, (response) => {
    waitResult = response;
  });
  sim.run(10);
  return () => waitResult;
}

function command(txn: Extract<Command, { type: 'txn' }>): ClientCall {
  return { type: 'command', command: txn, serverId: false };
}
