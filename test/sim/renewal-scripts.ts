/** Scripted runs in which members apply slowly while clients renew leases: L19, without a breach of L1 or L2. */
import { withLeases } from '../../src/state/command.ts';
import { del, put, txn } from '../state/commands.ts';
import type { CallRecord, ClientCall } from './history.ts';
import type { SimMember } from './member.ts';
import { ask, grant, isAlive, ledWorld, renewal } from './script-steps.ts';
import { Violation } from './violation.ts';
import type { World } from './world.ts';

type Command = Extract<ClientCall, { type: 'command' }>['command'];

const ttlMs = 5_000;
const renewalMsMax = 250;
const bulkLease = 99n;
const bulkDelete = del('bulk/', 'bulk0');

/** A cluster with 120 keys under `bulk/`, all on one lease. */
class Cluster {
  readonly world: World;
  readonly leader: SimMember;
  readonly follower: SimMember;

  constructor(seed: number) {
    // With a seed that is a multiple of 4, members apply in small steps.
    ({ world: this.world, leader: this.leader } = ledWorld(4 * seed));
    this.follower = this.world.members.find((each) => each !== this.leader) as SimMember;
    grant(this.world, this.leader, bulkLease, 600_000);
    const puts = Array.from({ length: 120 }, (_, n) => put(`bulk/${n}`, 'v', { lease: bulkLease }));
    this.write(txn([], puts));
  }

  send(command: Command): CallRecord {
    return this.world.clients.call(1, this.follower, { type: 'command', command, serverId: false }, 60_000);
  }

  write(command: Command): void {
    if (ask(this.world, this.follower, { type: 'command', command, serverId: false }).outcome !== 'ok')
      throw new Violation('V3', `a ${command.type} fails in a healthy cluster`);
    this.world.run(50);
  }

  /** Creates a lease that ends with its key. */
  putWithTtl(key: string, id: bigint): void {
    this.write(withLeases(txn([], [put(key, 'v', { lease: id })]), [{ id, ttlMs }]));
  }

  slowDown(target: 'all' | { readonly role: 'leader' }, forMs: number): void {
    this.world.faults.strike({ atMs: this.world.nowMs, kind: 'slowApply', target, forMs, params: { stepMs: 500 } });
  }

  /** Renews the leases through every member for longer than their TTL, while the leader applies one entry. */
  keepRenewing(ids: readonly bigint[]): void {
    const { world } = this;
    for (const member of [this.leader, ...world.members]) {
      const renewals = ids.map((id) => world.clients.call(0, member, renewal(id), 7_000));
      world.run(renewalMsMax);
      const late = ids.filter((_, at) => !isAlive(renewals[at] as CallRecord));
      if (late.length > 0) throw new Violation('L19', `${member.name} does not renew lease ${late.join(', ')} in time`);
      world.run(ttlMs / 3 - renewalMsMax);
    }
    if (this.leader.node?.machine.isWhole !== false) throw new Error('invalid script: the long command has ended');
  }

  hasCheckpoint(id: bigint): boolean {
    const lessor = this.leader.node?.machine.lessor;
    return lessor !== undefined && lessor.remainingMsAt(lessor.slotOf(id)) > 0;
  }
}

/** A lease with a checkpoint, a plain one and one that ends with its key are renewed during a long delete or revoke. */
export function renewedDuringLongCommand(seed: number): void {
  const cluster = new Cluster(seed);
  const { world, leader } = cluster;
  grant(world, leader, 1n, ttlMs);
  if (!world.runUntil(() => cluster.hasCheckpoint(1n), ttlMs)) throw new Error('invalid script: no checkpoint');
  grant(world, leader, 2n, ttlMs);
  cluster.putWithTtl('own', 3n);
  cluster.slowDown('all', 7_500);
  cluster.send(seed % 2 === 0 ? bulkDelete : { type: 'revoke', id: bulkLease });
  world.run(100);
  cluster.keepRenewing([1n, 2n, 3n]);
  // The next leader must honor these renewals (L1).
  leader.crash();
  world.run(2 * ttlMs);
}

/** The checkpoint of a lease is in the log behind a long delete when the lease is renewed. */
export function renewedBehindCheckpoint(seed: number): void {
  const cluster = new Cluster(seed);
  const { world, leader } = cluster;
  grant(world, leader, 1n, ttlMs);
  world.run(ttlMs / 2 - 100);
  for (const member of world.members) member.diskStalledUntilMs = world.nowMs + 300;
  const before = leader.node?.raft.lastIndex ?? 0;
  cluster.slowDown('all', 8_000);
  cluster.send(bulkDelete);
  world.run(500);
  if (leader.node?.raft.commit !== before + 2 || cluster.hasCheckpoint(1n))
    throw new Error('invalid script: no checkpoint waits behind the delete');
  cluster.keepRenewing([1n]);
  world.run(2 * ttlMs);
}

/** A follower has applied the end or the grant of a lease, and the leader has not. The checks of L2 judge the responses. */
export function followerAppliesFirst(seed: number): void {
  const cluster = new Cluster(seed);
  const { world, leader } = cluster;
  grant(world, leader, 1n, ttlMs);
  cluster.putWithTtl('bulk/z', 2n);
  cluster.putWithTtl('replaced', 3n);
  // No entry is committed before all are proposed.
  for (const member of world.members) member.diskStalledUntilMs = world.nowMs + 100;
  cluster.slowDown({ role: 'leader' }, 2_000);
  cluster.send(bulkDelete);
  world.run(20);
  const writes = [
    cluster.send({ type: 'revoke', id: 1n }),
    cluster.send(txn([], [txn([], [put('replaced', 'w')])])),
    cluster.send({ type: 'grant', id: 4n, ttlMs }),
  ];
  if (!world.runUntil(() => writes.every(({ outcome }) => outcome === 'ok'), 1_000))
    throw new Error('invalid script: the follower has not applied the writes');
  const renewals = [1n, 2n, 3n, 4n].map((id) => world.clients.call(0, leader, renewal(id), 7_000));
  if (!world.runUntil(() => renewals.every(({ result }) => result?.type === 'lease'), 3_000))
    throw new Violation('V3', 'a renewal that waited for an entry gets no response');
}
