/** A simulated cluster with helpers for the conformance tests. All invariant checks of the simulator are enabled. */

import { NO_MEMBER } from '../../src/core/raft/entry.ts';
import type { Command } from '../../src/core/store/commands/command.ts';
import type { SimMember } from '../sim/cluster/member.ts';
import type { Noise } from '../sim/fault-plan/fault-plan.ts';
import type { CallRecord, ClientCall } from '../sim/history.ts';
import { createFaultFreeSim } from '../sim/scenarios/fault-free.ts';
import type { Simulation } from '../sim/simulation.ts';

export class Scenario {
  readonly sim: Simulation;

  /** Runs the simulation until a leader has been promoted to primary. */
  constructor(seed: number, members = 3, noise: Partial<Noise> = {}) {
    this.sim = createFaultFreeSim(BigInt(seed), members, noise);
    this.waitForPrimary();
    this.sim.run(200);
  }

  get nowMs(): number {
    return this.sim.nowMs;
  }

  get electionTimeoutMs(): number {
    return this.sim.electionTimeoutMs;
  }

  get leader(): SimMember {
    const { leader } = this.sim;
    if (leader === undefined) throw new Error('there is no leader');
    return leader;
  }

  get followers(): SimMember[] {
    return this.sim.members.filter((member) => member !== this.sim.leader);
  }

  /** Runs until a leader other than `excluded` is primary, and returns the time. */
  waitForPrimary(excluded?: SimMember, timeoutMs = 30_000): number {
    const hasPrimary = (): boolean => {
      const { leader } = this.sim;
      return leader !== undefined && leader !== excluded && leader.node?.status().isPrimary === true;
    };
    if (!this.sim.runUntil(hasPrimary, timeoutMs)) throw new Error('there is no primary');
    return this.nowMs;
  }

  until(what: string, done: () => boolean, timeoutMs: number): number {
    if (!this.sim.runUntil(done, timeoutMs)) throw new Error(`timed out waiting until ${what}`);
    return this.nowMs;
  }

  /** Sends a request without advancing time. */
  send(member: SimMember, call: ClientCall, timeoutMs = 5_000): CallRecord {
    return this.sim.clients.call(0, member, call, timeoutMs);
  }

  /** Sends a request and runs until it completes. */
  call(member: SimMember, call: ClientCall, timeoutMs = 5_000): CallRecord {
    const record = this.send(member, call, timeoutMs);
    this.until('a call ends', () => record.outcome !== 'open', timeoutMs + 1_000);
    return record;
  }

  /** Runs a command that must succeed. */
  execute(member: SimMember, command: Extract<ClientCall, { type: 'command' }>['command']): void {
    const { outcome } = this.call(member, { type: 'command', command, serverId: false });
    if (outcome !== 'ok') throw new Error(`${command.type} failed: ${outcome}`);
  }

  grant(id: bigint, ttlMs: number, member = this.leader): void {
    this.execute(member, { type: 'grant', id, ttlMs });
  }

  put(key: string, lease = 0n, member = this.leader): void {
    this.execute(member, putCommand(key, lease));
  }

  keepAlive(member: SimMember, id: bigint, timeoutMs = 5_000): CallRecord {
    return this.call(member, { type: 'keepAlive', id }, timeoutMs);
  }

  timeToLive(member: SimMember, id: bigint): CallRecord {
    return this.call(member, { type: 'timeToLive', id });
  }

  /** Transfers leadership to `to`, or to a member that the leader chooses. */
  transfer(to?: SimMember): void {
    const before = this.leader;
    before.enqueue({ type: 'transfer', target: to?.id ?? NO_MEMBER, reply: () => undefined });
    this.waitForPrimary(before);
  }

  /** Whether the lease exists in the applied state of `member`, by default the leader. */
  hasLease(id: bigint, member: SimMember | undefined = this.sim.leader): boolean {
    return (member?.node?.machine.lessor.slotOf(id) ?? -1) >= 0;
  }

  /** The keys of a lease, as the leader has applied them. */
  leaseKeys(id: bigint): string[] {
    return (this.leader.node?.machine.lessor.keysOf(id) ?? []).map((key) => Buffer.from(key).toString());
  }

  keyCount(member = this.leader): number {
    return member.node?.machine.keyCount ?? -1;
  }

  /** Runs until all members have the same applied index and digest. */
  settle(): void {
    const states = (): Set<string> =>
      new Set(this.sim.members.map(({ node }) => `${node?.machine.appliedIndex} ${node?.machine.digest()}`));
    this.until('all members have one state', () => states().size === 1, 20_000);
  }
}

export function putCommand(key: string, lease = 0n, valueBytes = 1): Extract<Command, { type: 'put' }> {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
  return { type: 'put', key: Buffer.from(key), value: Buffer.alloc(valueBytes, 7), lease, ...flags };
}

/** Returns the remaining TTL in a response, or undefined if the request failed or the lease does not exist. */
export function remainingTtlMs({ result }: CallRecord): number | undefined {
  return result?.type === 'lease' && result.response.type === 'alive' ? result.response.remainingMs : undefined;
}

export function isGone({ result }: CallRecord): boolean {
  return result?.type === 'lease' && result.response.type === 'gone';
}
