/** Checks S13 to S15 and durability from what the simulation knows about all machines. */

import type { Enrollment } from '../../../src/core/node/enrollment/newcomer.ts';
import type { Node } from '../../../src/core/node/node.ts';
import type { PeerMessage } from '../../../src/core/node/peer-message.ts';
import {
  type MemberDescriptor,
  type Membership,
  membershipVersion,
} from '../../../src/core/raft/confchange/membership.ts';
import type { MemberId } from '../../../src/core/raft/entry.ts';
import { Violation } from '../violation.ts';
import type { Machine } from './machine.ts';
import { must } from './must.ts';
import type { World } from './world.ts';

/** A claim rests on evidence that is younger than this. */
const evidenceMs = 2_000;
/** Just under the three election timeouts for which a leader waits. */
const silenceMs = 2_500;
export const founderName = 'a';

interface Write {
  readonly clusterId: bigint;
  readonly key: Uint8Array;
}

export class Checks {
  /** The true time at which the right to found ends, whatever a machine's clock says. */
  deadlineMs = 0;
  /** The names whose removal was acknowledged to the operator. */
  readonly removedNames = new Set<string>();
  /** The highest acknowledged revision. */
  revision = 0;
  hadTwin = false;
  readonly #world: World;
  readonly #writes: Write[] = [];
  /** By cluster: every member list that a leader has had, and the newest version that was applied. */
  readonly #lists = new Map<bigint, { readonly all: Membership[]; applied: number }>();
  readonly #leaders = new WeakMap<Node, { term: number; configuration: object; membership: Membership }>();
  readonly #addedMs = new Map<MemberId, number>();
  readonly #heardMs = new Map<string, number>();
  readonly #strayIds = new Set<MemberId>();
  #lastFounded: bigint | undefined;

  constructor(world: World) {
    this.#world = world;
  }

  onEnrolled(machine: Machine, { clusterId, membership }: Enrollment): void {
    const { machines, timeline } = this.#world;
    const isFounder = !this.#lists.has(clusterId);
    if (isFounder) {
      this.#world.count('foundings');
      this.#lists.set(clusterId, { all: [membership], applied: 1 });
      this.#lastFounded = clusterId;
      if (timeline.nowMs > this.deadlineMs) {
        throw new Violation('S13', `${machine.label} founded a cluster after the deadline`);
      }
    }
    // One of two processes with the founder's name may end up alone in its cluster.
    if (this.hadTwin && machine.name === founderName) return;
    for (const other of machines) {
      if (this.hadTwin && other.name === founderName) continue;
      // A rejected copy on a machine that no file lists can neither be found nor serve.
      if (other.isUnusable && !other.hasAddress) continue;
      if (other.data !== undefined && other.data.plan.clusterId !== clusterId) {
        throw new Violation(
          'S13',
          `${machine.label} enters another cluster than the one whose data ${other.label} has`,
        );
      }
    }
  }

  onMessage(from: MemberId, to: MemberId, { type }: PeerMessage): void {
    if (type === 'appendReply' || type === 'heartbeatReply') {
      this.#heardMs.set(`${from} ${to}`, this.#world.timeline.nowMs);
    }
  }

  /** `before` is the highest revision that was acknowledged when the write was sent. */
  onWritten(clusterId: bigint, key: Uint8Array, revision: number, before: number): void {
    if (revision <= before) throw new Violation('S15', `a write got revision ${revision}, after one had got ${before}`);
    this.revision = Math.max(this.revision, revision);
    this.#writes.push({ clusterId, key });
  }

  /** The operator has given up the writes after the first `count`. */
  forgetWrites(count: number): void {
    this.#writes.length = count;
  }

  onForced(clusterId: bigint, membership: Membership): void {
    this.#lists.set(clusterId, { all: [membership], applied: membershipVersion(membership) });
  }

  get writeCount(): number {
    return this.#writes.length;
  }

  /** The member must have applied the first `count` acknowledged writes. */
  checkWrites({ label, node, data }: Machine, count: number): void {
    for (const { clusterId, key } of this.#writes.slice(0, count)) {
      if (clusterId === must(data).plan.clusterId && must(node).machine.valueBytes(key) === 0) {
        throw new Violation('S1', `${label} lacks the acknowledged write ${Buffer.from(key)}`);
      }
    }
  }

  afterStep(): void {
    for (const machine of this.#world.machines) {
      const { node } = machine;
      if (!machine.hasAddress && machine.claimedId !== undefined) this.#strayIds.add(machine.claimedId);
      if (node?.raft.role !== 'leader') continue;
      const { term, configuration } = node.raft;
      const lists = must(this.#lists.get(must(machine.data).plan.clusterId));
      lists.applied = Math.max(lists.applied, membershipVersion(machine.membership));
      const last = this.#leaders.get(node);
      if (last?.term === term && last.configuration === configuration) continue;
      const membership = node.raft.status().membership ?? machine.membership;
      this.#leaders.set(node, { term, configuration, membership });
      lists.all.push(membership);
      if (last?.term === term) this.#checkChange(machine, last.membership, membership);
    }
  }

  #checkChange(leader: Machine, before: Membership, after: Membership): void {
    const { nowMs } = this.#world.timeline;
    const missingFrom = (list: Membership) => (member: MemberDescriptor) =>
      list.members.every(({ id }) => id !== member.id);
    const [added, removed] = [after.members.find(missingFrom(before)), before.members.find(missingFrom(after))];
    // The operator's changes have the sequence number of a request.
    if (after.change?.origin.seq !== 0 || (added ?? removed) === undefined) return;
    const fail = (text: string): never => {
      throw new Violation('S14', `the leader ${leader.label} ${text}`);
    };
    if (added === undefined) throw new Violation('S14', `the leader removed ${removed?.name} without a successor`);
    this.#world.count(removed === undefined ? 'additions' : 'replacements');
    this.#world.trace?.(`${leader.label} admits ${added.name} as ${added.id.toString(16)}`);
    if (after.configuration.voters.includes(added.id)) throw new Violation('R16', `${added.name} was added as a voter`);
    if (this.removedNames.has(added.name)) fail(`admitted ${added.name}, which the operator had removed`);
    if (this.#strayIds.has(added.id)) fail(`admitted a machine that is not at the address of ${added.name}`);
    const pending = removed === undefined ? (before.change?.autoPromote ?? []) : [];
    if (pending.some((id) => nowMs - (this.#addedMs.get(id) ?? 0) < silenceMs)) fail('admitted two newcomers at once');
    this.#addedMs.set(added.id, nowMs);
    if (removed === undefined && before.members.some(({ peerUrls }) => peerUrls.join() === added.peerUrls.join())) {
      fail(`added ${added.name} at the address of another member`);
    }
    const url = added.peerUrls.join();
    if (removed?.peerUrls.includes(url) !== true && url !== leader.listedUrl(added.name)) {
      fail(`admitted ${added.name} at an address that it does not list`);
    }
    if (removed === undefined) return;
    if (removed.name !== '' && removed.name !== added.name) fail(`gave the place of ${removed.name} to ${added.name}`);
    const heardMs = this.#heardMs.get(`${removed.id} ${must(leader.data).id}`) ?? Number.NEGATIVE_INFINITY;
    if (nowMs - heardMs < silenceMs) fail(`replaced ${removed.name}, which had just responded`);
    const occupant = this.#world.machines.find(({ data, phase }) => data?.id === removed.id && phase === 'running');
    const newcomer = this.#world.machines.find(({ claimedId }) => claimedId === added.id);
    if (occupant === undefined || newcomer === undefined || nowMs - this.#world.changedMs < evidenceMs) return;
    if (this.#canFind(newcomer, occupant)) fail(`replaced ${occupant.label}, which is alive`);
  }

  #canFind(newcomer: Machine, occupant: Machine): boolean {
    const world = this.#world;
    const isAsked = (other: Machine) =>
      [...newcomer.hints.values()].includes(other.url) && !world.isCut(newcomer, other);
    const lists = (other: Machine) => other.membership.members.some(({ id }) => id === must(occupant.data).id);
    return world.machines.some((other) => isAsked(other) && world.isLinked(other, occupant) && lists(other));
  }

  /**
   * Whether a majority of the voters has its data, apart from `lost`, in every member list that may be in effect. A
   * founding ID counts as data while the first list is the only one.
   */
  hasMajority(lost?: Machine): boolean {
    const kept = this.#world.machines.filter((each) => each !== lost && each.hasAddress && !each.isUnusable);
    const clusterIds = new Set(kept.flatMap(({ data }) => (data === undefined ? [] : [data.plan.clusterId])));
    const lists = this.#lists.get([...clusterIds][0] ?? this.#lastFounded ?? 0n);
    if (clusterIds.size !== 1 || lists === undefined) return false;
    const isFirst = lists.all.every(({ change }) => change === undefined);
    const hasData = (id: MemberId) =>
      kept.some(({ data, foundingId }) => data?.id === id || (isFirst && foundingId === id));
    return lists.all
      .filter((list) => membershipVersion(list) >= lists.applied)
      .every(({ configuration: { voters } }) => 2 * voters.filter(hasData).length > voters.length);
  }
}
