/**
 * Manages the membership of the simulated cluster. A spare machine has no data directory, and starts once its addition
 * is committed. A removed member stops when it contacts a member that knows of the removal (V12).
 */

import type { MemberChange } from '../../../src/core/raft/confchange/member-change.ts';
import { decodeMembership, type Membership } from '../../../src/core/raft/confchange/membership.ts';
import { type Entry, type MemberId, NO_MEMBER } from '../../../src/core/raft/entry.ts';
import { internalCaller } from '../../../src/core/store/commands/caller.ts';
import type { Simulation } from '../simulation.ts';
import { Violation } from '../violation.ts';
import { join } from './join.ts';
import type { SimMember } from './member.ts';

const requestTimeoutMs = 3_000;
const settleTimeoutMs = 30_000;
const redialMs = 1_000;

export class SimMembership {
  readonly #sim: Simulation;
  /** Cached by payload, because the membership is checked for every message. */
  readonly #decoded = new WeakMap<Uint8Array, Membership>();
  readonly #reserved = new Set<MemberId>();
  readonly #joining = new Set<MemberId>();
  /** A request may be in flight until this time. */
  #busyUntilMs = 0;
  #blockedUntilMs = 0;
  /** The number of acknowledged changes. */
  changes = 0;

  constructor(sim: Simulation) {
    this.#sim = sim;
    this.#redial();
  }

  /** Reserves a spare machine whose addition has not been requested yet. */
  takeSpare(): SimMember | undefined {
    const free = this.#sim.members.find(
      ({ id, hasJoined, boot }) => !hasJoined && boot === 0 && !this.#reserved.has(id),
    );
    if (free !== undefined) this.#reserved.add(free.id);
    return free;
  }

  /** Requests a membership change through the member `via`. */
  requestChange(via: SimMember, action: MemberChange['action'], member: SimMember): void {
    const { timeline } = this.#sim;
    if (timeline.nowMs < this.#blockedUntilMs) return;
    this.#busyUntilMs = timeline.nowMs + requestTimeoutMs;
    const peerUrls = action === 'remove' || action === 'promote' ? [] : [`http://${member.name}:${member.boot + 1}`];
    via.enqueue({
      type: 'propose',
      command: { type: 'changeMember', action, member: member.id, peerUrls },
      caller: internalCaller,
      timeoutMs: requestTimeoutMs,
      reply: (response) => {
        if (response.type === 'outcome' && response.outcome.ok) this.changes++;
      },
    });
  }

  /** Blocks membership changes for a while. Returns false if one may be in progress. */
  blockChangesFor(durationMs: number): boolean {
    const { timeline, leader } = this.#sim;
    if (timeline.nowMs < this.#busyUntilMs || leader?.node?.raft.status().canChangeConfiguration !== true) return false;
    this.#blockedUntilMs = timeline.nowMs + durationMs;
    return true;
  }

  /** Called when a member applies a configuration. Starts the members that are new in it. */
  applied({ payload }: Entry): void {
    for (const { id } of this.#decode(payload).members) {
      const member = this.#sim.members[Number(id) - 1] as SimMember;
      if (!member.hasJoined && !this.#joining.has(id)) this.scheduleJoin(member);
    }
  }

  /** Starts the member soon, with an empty directory. */
  scheduleJoin(member: SimMember): void {
    this.#joining.add(member.id);
    this.#sim.timeline.after(member.prng.below(2_000), () => join(this.#sim, member));
  }

  /** If `to` knows that `from` was removed, stops `from` and returns true. */
  rejectIfRemoved(from: SimMember, to: SimMember): boolean {
    const known = this.#latestMembership(to);
    const own = this.#latestMembership(from);
    if (known === undefined || known.members.some(({ id }) => id === from.id)) return false;
    if ((known.change?.number ?? 1) <= (own?.change?.number ?? 1)) return false;
    from.leave();
    return true;
  }

  /** Members redial periodically, so even one that sends nothing, such as a learner, learns of its removal. */
  #redial(): void {
    const { members, network, timeline } = this.#sim;
    timeline.after(redialMs, () => {
      for (const from of members) {
        for (const to of members) {
          const isPartitioned = network.isCut(from.index, to.index) || network.isCut(to.index, from.index);
          if (from === to || !from.up || !to.up || from.isRemoved || isPartitioned || this.rejectIfRemoved(from, to)) {
            continue;
          }
          this.#sim.handshake(network.link(from.index, to.index), from.boot);
        }
      }
      this.#removeUnrecoverable();
      this.#redial();
    });
  }

  /** Removes unrecoverable members, as an operator would. */
  #removeUnrecoverable(): void {
    const { leader } = this.#sim;
    if (leader === undefined) return;
    for (const member of this.#currentMembers()) {
      if (member.isUnrecoverable) this.requestChange(leader, 'remove', member);
    }
  }

  /**
   * Waits until no change is in progress, and returns the members. V12: all of them are running, and removed members
   * have stopped.
   */
  awaitStable(): readonly SimMember[] {
    const sim = this.#sim;
    sim.run(requestTimeoutMs);
    const isStable = (): boolean => {
      const raft = sim.leader?.node?.raft.status();
      if (raft === undefined || !raft.canChangeConfiguration || raft.leadTransferee !== NO_MEMBER) return false;
      const listed = this.#currentMembers();
      const promoting = this.#latestMembership(sim.leader as SimMember)?.change?.autoPromote ?? [];
      return promoting.length === 0 && sim.members.every((member) => member.up === listed.includes(member));
    };
    if (!sim.runUntil(isStable, settleTimeoutMs)) {
      const states = sim.members.map(({ name, up, hasJoined }) => `${name} ${up ? 'up' : hasJoined ? 'down' : 'away'}`);
      throw new Violation(
        'V12',
        `members are ${this.#currentMembers().map(({ name }) => name)}, but ${states.join(', ')}`,
      );
    }
    return this.#currentMembers();
  }

  #currentMembers(): readonly SimMember[] {
    const { configuration } = this.#sim.leader?.node?.raft ?? {};
    const ids = [...(configuration?.voters ?? []), ...(configuration?.learners ?? [])];
    return this.#sim.members.filter(({ id }) => ids.includes(id));
  }

  /** Returns the latest membership that a member has applied, or received when it joined. */
  #latestMembership({ node, disks }: SimMember): Membership | undefined {
    const applied =
      node === undefined || node.machine.configuration.length === 0 ? undefined : node.machine.configuration;
    const [initial, own] = [
      this.#decode(disks.fallbackMembership),
      applied === undefined ? undefined : this.#decode(applied),
    ];
    return own === undefined || (initial.change?.number ?? 1) > (own.change?.number ?? 1) ? initial : own;
  }

  #decode(payload: Uint8Array): Membership {
    const membership = this.#decoded.get(payload) ?? (decodeMembership(payload) as Membership);
    this.#decoded.set(payload, membership);
    return membership;
  }
}
