/**
 * Scripted runs in which members apply slowly while clients renew or abandon leases: L4, L12 and L19, without a breach
 * of L1 or L2.
 */
import { NO_SLOT } from '../../../src/base/collections/id-table.ts';
import { withLeases } from '../../../src/core/store/commands/command.ts';
import { del, put, txn } from '../../core/state/support/commands.ts';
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
    if (callAndWait(this.sim, this.follower, { type: 'command', command, serverId: false }).outcome !== 'ok') {
      throw new Violation('V3', `a ${command.type} fails in a healthy cluster`);
    }
    this.sim.run(50);
  }

  /** Creates a lease that ends with its key. */
  putWithTtl(key: string, id: bigint): void {
    this.write(withLeases(txn([], [put(key, 'v', { lease: id })]), [{ id, ttlMs }]));
  }

  slowDown(target: 'all' | { readonly role: 'leader' }, forMs: number, stepMs = 500): void {
    this.sim.faults.inject({ atMs: this.sim.nowMs, kind: 'slowApply', target, forMs, params: { stepMs } });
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
    if (this.leader.node?.machine.isBetweenEntries !== false) {
      throw new Error('invalid scenario: the long command has ended');
    }
  }

  hasLease(id: bigint): boolean {
    return (this.leader.node?.machine.lessor.slotOf(id) ?? NO_SLOT) !== NO_SLOT;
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
  if (leader.node?.raft.commit !== before + 2 || cluster.hasCheckpoint(1n)) {
    throw new Error('invalid scenario: no checkpoint waits behind the delete');
  }
  cluster.keepRenewing([1n]);
  sim.run(2 * ttlMs);
}

/**
 * A follower has applied the revocation or grant of a lease, and the leader has not. The L2 checks verify the
 * responses.
 */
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
  if (!sim.runUntil(() => writes.every(({ outcome }) => outcome === 'ok'), 1_000)) {
    throw new Error('invalid scenario: the follower has not applied the writes');
  }
  const renewals = [1n, 2n, 3n, 4n].map((id) => sim.clients.call(0, leader, renewal(id), 7_000));
  if (!sim.runUntil(() => renewals.every(({ result }) => result?.type === 'lease'), 3_000)) {
    throw new Violation('V3', 'a renewal that waited for an entry gets no response');
  }
}

/**
 * A client keeps three long transactions in flight. An abandoned lease waits only for those, and a renewed one
 * survives.
 */
export function abandonedUnderLoad(seed: number): void {
  const cluster = new Cluster(seed);
  const { sim, leader, follower } = cluster;
  const rewrite = txn(
    [],
    Array.from({ length: 60 }, (_, n) => put(`bulk/${n}`, 'w')),
  );
  grant(sim, leader, 1n, ttlMs);
  const deadlineMs = sim.nowMs + ttlMs;
  grant(sim, leader, 2n, ttlMs);
  cluster.slowDown('all', 4 * ttlMs, 10);
  let writes = [0, 1, 2].map(() => cluster.send(rewrite));
  let slowestMs = 0;
  for (let step = 0; cluster.hasLease(1n); step++) {
    if (step % 100 === 0) sim.clients.call(0, follower, renewal(2n), 7_000);
    sim.run(10);
    for (const { sentMs } of writes) slowestMs = Math.max(slowestMs, sim.nowMs - sentMs);
    writes = writes.map((write) => (write.outcome === 'open' ? write : cluster.send(rewrite)));
    if (sim.nowMs > deadlineMs + slowestMs + 100) {
      throw new Violation('L4', `a lease is ${sim.nowMs - deadlineMs} ms late, but no write took over ${slowestMs} ms`);
    }
  }
  if (slowestMs < 500) throw new Error('invalid scenario: the transactions are short');
  if (!isAlive(callAndWait(sim, follower, renewal(2n)))) {
    throw new Violation('L12', 'a renewed lease expires under load');
  }
}

/**
 * A long transaction may remove the key of a lease that ends with it, so a renewal waits for longer than the TTL. The
 * holder has time to renew again after the response.
 */
export function renewalOutwaitsTtl(seed: number): void {
  const cluster = new Cluster(seed);
  const { sim, leader, follower } = cluster;
  const member = seed % 2 === 0 ? leader : follower;
  cluster.putWithTtl('own', 1n);
  cluster.slowDown('all', 2 * ttlMs);
  // The second branches are not taken. The renewal waits for both entries, and between them the leader has a turn in
  // which to decide.
  for (const each of sim.members) each.diskStalledUntilMs = sim.nowMs + 100;
  cluster.send(txn([], [bulkDelete], [del('own')]));
  sim.run(20);
  cluster.send(txn([], [put('large', 'v'.repeat(20_000))], [del('own')]));
  sim.run(200);
  const first = sim.clients.call(0, member, renewal(1n), 60_000);
  sim.runUntil(() => first.outcome !== 'open', 3 * ttlMs);
  if (sim.nowMs - first.sentMs < 1.5 * ttlMs) throw new Error('invalid scenario: the renewal does not wait');
  sim.run(ttlMs / 2);
  if (!isAlive(first) || !isAlive(callAndWait(sim, member, renewal(1n)))) {
    throw new Violation('L12', `a lease expires because its renewal through ${member.name} had to wait`);
  }
  if (!sim.runUntil(() => !cluster.hasLease(1n), ttlMs + 100)) throw new Violation('L4', 'the lease no longer expires');
}

/**
 * A late renewal is acknowledged before its clear is applied. The next renewal is late too, and needs a clear of its
 * own, or the next leader would continue from the second checkpoint (L6, L1).
 */
export function renewedAfterEachCheckpoint(seed: number): void {
  const cluster = new Cluster(seed);
  const { sim, leader } = cluster;
  const waitForCheckpoint = (exists: boolean): void => {
    if (!sim.runUntil(() => cluster.hasCheckpoint(1n) === exists, ttlMs)) {
      throw new Error(`invalid scenario: no ${exists ? 'checkpoint' : 'clear'}`);
    }
  };
  const renew = (): void => {
    if (!isAlive(callAndWait(sim, leader, renewal(1n)))) throw new Violation('L1', 'a renewal within the TTL fails');
  };
  grant(sim, leader, 1n, ttlMs);
  waitForCheckpoint(true);
  cluster.slowDown('all', 1_000);
  cluster.send(bulkDelete);
  sim.run(100);
  renew();
  if (!cluster.hasCheckpoint(1n)) throw new Violation('L19', 'a renewal waits until its clear is applied');
  waitForCheckpoint(false);
  waitForCheckpoint(true);
  renew();
  leader.crash();
  sim.run(2 * ttlMs);
}

/**
 * A follower has committed a grant and a long command after it. The renewal reaches the leader before it knows the
 * lease.
 */
export function renewedBeforeLeaderGrants(seed: number): void {
  const cluster = new Cluster(seed);
  const { sim, leader } = cluster;
  const [follower, other] = sim.members.filter((member) => member !== leader) as [SimMember, SimMember];
  follower.diskStalledUntilMs = sim.nowMs + 50;
  other.diskStalledUntilMs = sim.nowMs + 200;
  const granted = cluster.send({ type: 'grant', id: 1n, ttlMs });
  sim.run(10);
  cluster.send(bulkDelete);
  sim.run(10);
  sim.network.clog(follower.index, leader.index);
  sim.runUntil(() => granted.outcome === 'ok', 100);
  const record = sim.clients.call(0, leader, renewal(1n), 7_000);
  cluster.slowDown({ role: 'leader' }, 5_000, 50);
  sim.runUntil(() => cluster.hasLease(1n), 1_000);
  sim.run(renewalMsMax);
  if (leader.node?.machine.isBetweenEntries !== false) throw new Error('invalid scenario: the delete is short');
  if (!isAlive(record)) throw new Violation('L19', 'the renewal of a new lease waits for an unrelated command');
}
