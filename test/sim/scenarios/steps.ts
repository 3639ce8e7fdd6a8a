/** Building blocks for scenarios: starting a cluster, making calls, and common requests. */
import type { Range } from '../../../src/core/store/commands/command.ts';
import { defaultRange as plainRange } from '../../../src/core/store/mvcc/range.ts';
import type { SimMember } from '../cluster/member.ts';
import type { Noise } from '../fault-plan/fault-plan.ts';
import type { CallRecord, ClientCall } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import { createFaultFreeSim } from './fault-free.ts';

/** Starts a fault-free cluster and waits for a leader. */
export function startWithLeader(
  seed: number,
  members = 3,
  noise: Partial<Noise> = {},
): { sim: Simulation; leader: SimMember } {
  const sim = createFaultFreeSim(BigInt(seed), members, noise);
  if (!sim.runUntil(() => sim.leader?.node?.raft.ownTermCommitted === true, 10_000)) {
    throw new Violation('V1', 'no leader in a healthy cluster');
  }
  return { sim, leader: sim.leader as SimMember };
}

/** Sends a call from the first client, and runs the simulation until it ends. */
export function callAndWait(sim: Simulation, member: SimMember, call: ClientCall): CallRecord {
  const record = sim.clients.call(0, member, call, 7_000);
  sim.runUntil(() => record.outcome !== 'open', 10_000);
  return record;
}

export function grant(sim: Simulation, member: SimMember, id: bigint, ttlMs: number): void {
  const call: ClientCall = { type: 'command', command: { type: 'grant', id, ttlMs }, serverId: false };
  if (callAndWait(sim, member, call).outcome !== 'ok') throw new Violation('V3', 'a grant fails in a healthy cluster');
}

export function isAlive({ result }: CallRecord): boolean {
  return result?.type === 'lease' && result.response.type === 'alive';
}

export function keyRange(name: string): Range {
  return { ...plainRange(Buffer.from(name)), keysOnly: true };
}

export function put(name: string): ClientCall {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
  const command = { type: 'put' as const, key: Buffer.from(name), value: Buffer.from(name), lease: 0n, ...flags };
  return { type: 'command', command, serverId: false };
}

/** Cuts the member's peer links. Clients still reach it. */
export function cutPeers(sim: Simulation, member: SimMember): void {
  sim.network.isolate(member.index);
}

export function renewal(id: bigint): ClientCall {
  return { type: 'keepAlive', id };
}
