/** Scripted runs in which members apply slowly while clients renew leases: L19, without a breach of L1 or L2. */
import { withLeases } from '../../../src/state/commands/command.ts';
import { del, put, txn } from '../../state/support/commands.ts';
import type { SimMember } from '../cluster/member.ts';
import type { CallRecord, ClientCall } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import { callAndWait, grant, isAlive, renewal, startWithLeader } from './steps.ts';

type Command = Extract<ClientCall, { type: 'command' }>['command'];

const ttlMs = 5_000;
const renewalMsMax = 250;
const bulkLease = 99n;
const bulkDelete = del('bulk/', 'bulk0');

/** A cluster with 120 keys under `bulk/`, all on one lease. */
class Cluster {
  readonly sim: Simulation;
  readonly leader: SimMember;
  readonly follower: SimMember;

  constructor(seed: number) {
    // With a seed that is a multiple of 4, members apply in small steps.
    ({ sim: this.sim, leader: this.leader } = startWithLeader(4 * seed));
    this.follower = this.sim.members.find((each) => each !== this.leader) as SimMember;
    grant(this.sim, this.leader, bulkLease, 600_000);
    const puts = Array.from({ length: 120 }, (_, n) => put(`bulk/${n}`, 'v', { lease: bulkLease }));
    this.write(txn([], puts));
  }

  send(command: Command): CallRecord {
    return this.sim.clients.call(1, this.follower, { type: 'command', command, serverId: false }, 60_000);
  }

  write(command: Command): void {
    if (callAndWait(this.sim, this.follower, { type: 'command', command, serverId: false }).outcome !== 'ok')
      throw new Violation('V3', `a ${command.type} fails in a healthy cluster`);
    this.sim.run(50);
  }

  /** Creates a lease that ends with its key. */
  putWithTtl(key: string, id: bigint): void {
    this.write(withLeases(txn([], [put(key, 'v', { lease: id })]), [{ id, ttlMs }]));
  }

  slowDown(target: 'all' | { readonly role: 'leader' }, forMs: number): void {
    this.sim.faults.inject({ atMs: this.sim.nowMs, kind: 'slowApply', target, forMs, params: { stepMs: 500 } });
  }

  /** Renews the leases through every member for longer than their TTL, while the leader applies one entry. */
  keepRenewing(ids: readonly bigint[]): void {
    const { sim } = this;
    for (const member of [this.leader, ...sim.members]) {
      const renewals = ids.map((id) => sim.clients.call(0, member, renewal(id), 7_000));
      sim.run(renewalMsMax);
      const late = ids.filter((_, at) => !isAlive(renewals[at] as CallRecord));
      if (late.length > 0) throw new Violation('L19', `${member.name} does not renew lease ${late.join(', ')} in time`);
      sim.run(ttlMs / 3 - renewalMsMax);
    }
    if (this.leader.node?.machine.isBetweenEntries !== false)
      throw new Error('invalid scenario: the long command has ended');
  }

  hasCheckpoint(id: bigint): boolean {
    const lessor = this.leader.node?.machine.lessor;
    return lessor !== undefined && lessor.remainingMsAt(lessor.slotOf(id)) > 0;
  }
}

/** A lease with a checkpoint, a plain one and one that ends with its key are renewed during a long delete or revoke. */
export function renewedDuringLongCommand(seed: number): void {
  const cluster = new Cluster(seed);
  const { sim, leader } = cluster;
  grant(sim, leader, 1n, ttlMs);
  if (!sim.runUntil(() => cluster.hasCheckpoint(1n), ttlMs)) throw new Error('invalid scenario: no checkpoint');
  grant(sim, leader, 2n, ttlMs);
  cluster.putWithTtl('own', 3n);
  cluster.slowDown('all', 7_500);
  cluster.send(seed % 2 === 0 ? bulkDelete : { type: 'revoke', id: bulkLease });
  sim.run(100);
  cluster.keepRenewing([1n, 2n, 3n]);
  // The next leader must honor these renewals (L1).
  leader.crash();
  sim.run(2 * ttlMs);
}

/** The checkpoint of a lease is in the log behind a long delete when the lease is renewed. */
export function renewedBehindCheckpoint(seed: number): void {
  const cluster = new Cluster(seed);
  const { sim, leader } = cluster;
  grant(sim, leader, 1n, ttlMs);
  sim.run(ttlMs / 2 - 100);
  for (const member of sim.members) member.diskStalledUntilMs = sim.nowMs + 300;
  const before = leader.node?.raft.lastIndex ?? 0;
  cluster.slowDown('all', 8_000);
  cluster.send(bulkDelete);
  sim.run(500);
  if (leader.node?.raft.commit !== before + 2 || cluster.hasCheckpoint(1n))
    throw new Error('invalid scenario: no checkpoint waits behind the delete');
  cluster.keepRenewing([1n]);
  sim.run(2 * ttlMs);
}

/** A follower has applied the revocation or grant of a lease, and the leader has not. The L2 checks verify the responses. */
export function followerAppliesFirst(seed: number): void {
  const cluster = new Cluster(seed);
  const { sim, leader } = cluster;
  grant(sim, leader, 1n, ttlMs);
  cluster.putWithTtl('bulk/z', 2n);
  cluster.putWithTtl('replaced', 3n);
  // No entry is committed before all are proposed.
  for (const member of sim.members) member.diskStalledUntilMs = sim.nowMs + 100;
  cluster.slowDown({ role: 'leader' }, 2_000);
  cluster.send(bulkDelete);
  sim.run(20);
  const writes = [
    cluster.send({ type: 'revoke', id: 1n }),
    cluster.send(txn([], [txn([], [put('replaced', 'w')])])),
    cluster.send({ type: 'grant', id: 4n, ttlMs }),
  ];
  if (!sim.runUntil(() => writes.every(({ outcome }) => outcome === 'ok'), 1_000))
    throw new Error('invalid scenario: the follower has not applied the writes');
  const renewals = [1n, 2n, 3n, 4n].map((id) => sim.clients.call(0, leader, renewal(id), 7_000));
  if (!sim.runUntil(() => renewals.every(({ result }) => result?.type === 'lease'), 3_000))
    throw new Violation('V3', 'a renewal that waited for an entry gets no response');
}
