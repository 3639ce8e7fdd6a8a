/**
 * Selects the core, which is the set of members that are healed after the faults, and checks its liveness (V1, V2, V3,
 * V6, W11). The observer checks the contents of responses.
 */

import type { SimMember } from './cluster/member.ts';
import type { WatchRecord } from './history.ts';
import type { Simulation } from './simulation.ts';
import { Violation } from './violation.ts';

const electionTimeoutsMax = 10;
const convergeMsMax = 30_000;
/**
 * Allows one 4 KiB page for each of up to 10,000 retained entries, plus a few segments. The backend is written every
 * second.
 */
const walBytesMax = 48 * 1024 * 1024;

/**
 * Returns the fault plan's core without unrecoverable members, extended to a healthy quorum. Returns undefined if there
 * is no such quorum, which only the `scorched` profile allows.
 */
export function selectCore({ plan, members, isDamageUnlimited }: Simulation): readonly SimMember[] | undefined {
  const healthy = members.filter((member) => !member.damaged);
  const core = members.filter((member) => plan.core.includes(member.index) && !member.isUnrecoverable);
  const quorum = Math.floor(members.length / 2) + 1;
  for (const member of healthy) {
    if (core.filter((each) => healthy.includes(each)).length >= quorum) break;
    if (!core.includes(member)) core.push(member);
  }
  if (core.filter((each) => healthy.includes(each)).length >= quorum) return core;
  if (!isDamageUnlimited) throw new Error('no healthy quorum remains despite the damage limit');
  return undefined;
}

/** V1: a leader serves within ten election timeouts. A leader with a stale term does not count. */
export function awaitLeader(sim: Simulation, core: readonly SimMember[]): void {
  const hasLeader = (): boolean => {
    const term = Math.max(...core.map(({ node }) => node?.raft.term ?? 0));
    return core.some(
      ({ node }) => node?.raft.role === 'leader' && node.raft.term === term && node.raft.ownTermCommitted,
    );
  };
  if (!sim.runUntil(hasLeader, electionTimeoutsMax * sim.electionTimeoutMs)) {
    throw new Violation('V1', `no leader of the core within ${electionTimeoutsMax} election timeouts`);
  }
}

/** The members that must respond from `fromMs` on. `boots` maps each member's index to its boot. */
export interface ServingMembers {
  readonly fromMs: number;
  readonly boots: ReadonlyMap<number, number>;
}

/** Call once there is a leader and the links are healed. Members that need a snapshot to recover are exempt. */
export function findServingMembers(sim: Simulation, core: readonly SimMember[]): ServingMembers {
  const healthy = core.filter(({ up, backendLost }) => up && !backendLost);
  return {
    fromMs: sim.nowMs + 2 * sim.electionTimeoutMs,
    boots: new Map(healthy.map(({ index, boot }) => [index, boot])),
  };
}

/** V1: no call that such a member received has timed out. */
export function checkCallsServed({ clients, members }: Simulation, { fromMs, boots }: ServingMembers): void {
  for (const { number, member: index, call, sentMs, receivedMs, outcome, result } of clients.calls) {
    const member = members[index];
    if (sentMs < fromMs || receivedMs === undefined || member?.boot !== boots.get(index) || !member?.up) continue;
    const timedOut = result === undefined || (result.type === 'unavailable' && result.reason === 'timedOut');
    if (outcome === 'unknown' && timedOut) {
      throw new Violation(
        'V1',
        `${member.name}, although healthy, left call #${number} of ${sentMs}, a ${call.type}, unanswered`,
      );
    }
  }
}

/** V2: all recoverable members reach the same applied index within 30 s. The observer compares their states. */
export function awaitConvergence(sim: Simulation, core: readonly SimMember[]): void {
  const hasConverged = (): boolean => {
    const recoverable = core.filter(({ isUnrecoverable }) => !isUnrecoverable);
    const [first] = recoverable;
    return recoverable.every(
      ({ node, backendLost }) =>
        node !== undefined && !backendLost && node.machine.appliedIndex === first?.node?.machine.appliedIndex,
    );
  };
  if (!sim.runUntil(hasConverged, convergeMsMax)) {
    const positions = core.map(({ name, node }) => `${name} ${node?.machine.appliedIndex ?? 'down'}`);
    throw new Violation('V2', `the core did not reach one applied index: ${positions.join(', ')}`);
  }
}

/**
 * D6: a reachable member detects memory corruption within two digest comparisons, and then installs a snapshot. The
 * core has had more time than that.
 */
export function checkCorruptionRepaired(core: readonly SimMember[]): void {
  for (const { name, isMemoryCorrupt, isUnrecoverable } of core) {
    if (isMemoryCorrupt && !isUnrecoverable) {
      throw new Violation('D6', `${name} still has a state that differs from the others'`);
    }
  }
}

/** W11: the maximum delay between applying an event and delivering it to a watcher. */
export const catchUpMsMax = 5_000;
/** Clients that read more slowly than this are expected to lag. */
const readDelayMsMax = 20;

/**
 * Returns the revision that the whole core has applied, or 0 for an empty core. Later revisions keep appearing as
 * leases expire.
 */
export function appliedByAll(core: readonly SimMember[]): number {
  return core.length === 0 ? 0 : Math.min(...core.map(({ node }) => node?.machine.revision ?? 0));
}

/** W11: the open watches of fast clients on the core have received `revision`, which was applied `catchUpMsMax` ago. */
export function checkWatchesCaughtUp(
  { clients, observer }: Simulation,
  core: readonly SimMember[],
  revision: number,
): void {
  const isDue = ({ endedMs, slowMs, connections }: WatchRecord): boolean => {
    const last = connections.at(-1);
    if (endedMs !== undefined || slowMs > readDelayMsMax || last === undefined) return false;
    return core.some(({ index }) => index === last.member);
  };
  observer.watchesDue(clients.watches.filter(isDue), revision);
}

/** The backend index of each member that is not sending a snapshot, by member index. */
export type BackendIndexes = ReadonlyMap<number, number>;

export function sampleBackendIndexes({ members, streams }: Simulation): BackendIndexes {
  const sending = new Set([...streams].map(({ from }) => from));
  const idle = members.filter(({ up, index }) => up && !sending.has(index));
  return new Map(idle.map(({ index, node }) => [index, node?.status().backendIndex ?? 0]));
}

/** V6: a member that has written its backend since `backends` was sampled retains no more log than configured. */
export function checkLogsTruncated({ plan }: Simulation, core: readonly SimMember[], backends: BackendIndexes): void {
  for (const { index, name, node } of core) {
    const before = backends.get(index);
    if (node === undefined || before === undefined) continue;
    const { backendIndex, raft } = node.status();
    const baseIndexMin = before - plan.noise.logTailEntriesMax;
    if (backendIndex > before && raft.base.index < baseIndexMin) {
      throw new Violation(
        'V6',
        `${name} keeps its log from ${raft.base.index} on, its backend was at ${before} long ago`,
      );
    }
  }
}

/** V3, V6: running members have responded to every request and have leaked no resources. */
export function checkQuiescent(sim: Simulation, core: readonly SimMember[]): void {
  const { open, watches } = sim.clients;
  if (open > 0) throw new Violation('V3', `${open} calls never ended`);
  const watching = watches.filter(({ endedMs }) => endedMs === undefined).length;
  for (const { name, pendingReplies, node, disks } of core) {
    if (node === undefined) continue;
    const waits = [...sim.waits].filter(({ member }) => member.name === name).length;
    if (waits > 0) throw new Violation('V3', `${waits} clients wait in a queue at ${name} for ever`);
    if (pendingReplies > 0) throw new Violation('V3', `${name} never responded to ${pendingReplies} calls`);
    if (node.status().waiting > 0) throw new Violation('V6', `${name} still holds ${node.status().waiting} requests`);
    if (node.watchHub.count > watching) {
      throw new Violation('V6', `${name} keeps ${node.watchHub.count} of ${watching} watchers`);
    }
    const { position } = node.machine.compaction;
    if (position !== undefined) {
      throw new Violation('V6', `${name} retains compacted versions, from ${position.revision} on`);
    }
    const { pendingMessages, invalidMessages, lastInvalidReason, uncommittedBytes } = node.raft.status();
    // A write and an expiry may still be in flight.
    if (pendingMessages > 64 || uncommittedBytes > 64 * 1024) {
      throw new Violation('V6', `${name} holds ${pendingMessages} messages`);
    }
    // A member that lost an acknowledged group legitimately rejects messages that refer to it.
    if (invalidMessages > 0 && !sim.faults.counts.has('walFlipLast')) {
      throw new Violation('R1', `${name} rejected an invalid peer message: ${lastInvalidReason}`);
    }
    if (disks.wal.sizeBytes > walBytesMax) {
      throw new Violation('V6', `the log of ${name} has ${disks.wal.sizeBytes} bytes`);
    }
  }
}
