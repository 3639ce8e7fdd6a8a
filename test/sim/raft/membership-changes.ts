/**
 * Generates membership changes in the Raft simulation: additions, removals, replacements of failed members, and
 * concurrent changes. An added member starts with an empty log some time after its addition is committed. Removed
 * members keep running.
 */
import type { Prng } from '../../../src/base/prng.ts';
import { applyConfChange, type ChangeContext, nextAutoPromotion } from '../../../src/core/raft/confchange/changer.ts';
import type { MemberChange } from '../../../src/core/raft/confchange/member-change.ts';
import { encodeMembership, type Membership } from '../../../src/core/raft/confchange/membership.ts';
import type { MemberId } from '../../../src/core/raft/entry.ts';
import type { Raft } from '../../../src/core/raft/raft.ts';
import { RaftSimMember } from './member.ts';
import type { RaftSimulation } from './simulation.ts';

const membersMax = 6;

export class MembershipChanges {
  readonly #sim: RaftSimulation;
  readonly #prng: Prng;
  #lastId: MemberId;
  /** Memberships by the `index/term` of their entries, as an uncommitted one is applied nowhere. */
  readonly #proposed = new Map<string, Membership>();
  #hasAddedLast = false;
  /** The number of changes that a leader accepted. */
  accepted = 0;

  constructor(sim: RaftSimulation, prng: Prng) {
    this.#sim = sim;
    this.#prng = prng;
    this.#lastId = BigInt(sim.members.length);
  }

  begin(): void {
    const { healed, electionTicks, tickMs } = this.#sim;
    const delayMs = healed ? electionTicks * tickMs : this.#prng.between(20, 500);
    this.#sim.after(delayMs, () => {
      this.#change();
      this.begin();
    });
  }

  /** Called when a member applies `membership`. Creates and starts the members that are new in it. */
  applied(membership: Membership): void {
    const sim = this.#sim;
    for (const { id } of membership.members) {
      if (sim.members.some((member) => member.id === id)) continue;
      const joining = new RaftSimMember(sim, id, membership);
      sim.members.push(joining);
      joining.startTicking();
      // Some start much later, together with other stopped members.
      if (!sim.healed && this.#prng.chance(0.2)) continue;
      sim.after(this.#prng.below(300), () => {
        if (joining.boot === 0) joining.start();
      });
    }
  }

  /**
   * Returns all members, or undefined while a promotion is pending. One member is added after the faults, so that a
   * leader must serve a member that it did not know at its election (V12).
   */
  settledMembers(): readonly RaftSimMember[] | undefined {
    const leader = this.#leader();
    if (!this.#hasAddedLast || leader?.raft === undefined || leader.membership.change?.autoPromote.length !== 0) {
      return undefined;
    }
    const { voters, learners } = leader.raft.configuration;
    const listed = this.#sim.members.filter(({ id }) => voters.includes(id) || learners.includes(id));
    return listed.length === voters.length + learners.length ? listed : undefined;
  }

  #change(): void {
    const leader = this.#leader();
    if (leader === undefined) return;
    const promotion = nextAutoPromotion(leader.membership, validationContext(leader.raft as Raft));
    if (promotion !== undefined) this.#propose(leader, promotion);
    else if (!this.#sim.healed) for (const change of this.#generate(leader)) this.#propose(leader, change);
    else if (!this.#hasAddedLast) this.#hasAddedLast = this.#propose(leader, this.#add(false));
  }

  #add(learner: boolean): MemberChange {
    const member = ++this.#lastId;
    return { action: learner ? 'addLearner' : 'add', member, peerUrls: [`http://n${member}:1`] };
  }

  /** Generates up to two changes. Two are requested simultaneously, so the second must wait. */
  #generate(leader: RaftSimMember): readonly MemberChange[] {
    const prng = this.#prng;
    const { membership } = leader;
    const { voters } = membership.configuration;
    const removed = prng.pick(membership.members).id;
    const down = this.#sim.members.find(({ id, raft }) => raft === undefined && voters.includes(id));
    switch (prng.below(4)) {
      case 0:
        return membership.members.length < membersMax ? [this.#add(prng.chance(0.3))] : [];
      case 1:
        return [remove(removed)];
      case 2:
        return down === undefined ? [] : [remove(down.id), this.#add(false)];
      default:
        return [remove(removed), remove(prng.pick(membership.members).id)];
    }
  }

  /**
   * Validates a change against the latest membership and proposes it, as the node would. Returns whether it was
   * accepted.
   */
  #propose(leader: RaftSimMember, change: MemberChange): boolean {
    const before = this.accepted;
    leader.input((raft) => {
      const { canChangeConfiguration, configurationIndex } = raft.status();
      if (change.action === 'remove' && change.member === raft.id) {
        raft.transferLeader(0n);
        return;
      }
      if (!canChangeConfiguration) return;
      const newest = this.#proposed.get(`${configurationIndex}/${raft.termAt(configurationIndex)}`);
      const next = applyConfChange(newest ?? leader.membership, change, validationContext(raft), {
        member: raft.id,
        boot: leader.boot,
        seq: 0,
      });
      if (typeof next === 'string') return;
      const payload = encodeMembership(next);
      const proposed = raft.propose('configuration', payload);
      if (proposed.type !== 'accepted') return;
      this.accepted++;
      const { index, term } = proposed;
      this.#proposed.set(`${index}/${term}`, next);
      this.#sim.checks.proposed({ index, term, kind: 'configuration', payload }, raft.termAt(index - 1) ?? 0);
    });
    return this.accepted > before;
  }

  #leader(): RaftSimMember | undefined {
    const leading = this.#sim.members.filter(({ raft }) => raft?.role === 'leader');
    return leading.sort((a, b) => (b.raft?.term ?? 0) - (a.raft?.term ?? 0))[0];
  }
}

function remove(member: MemberId): MemberChange {
  return { action: 'remove', member, peerUrls: [] };
}

function validationContext(raft: Raft): ChangeContext {
  const followers = new Map(raft.status().followers.map((follower) => [follower.member, follower]));
  const isHealthy = (id: MemberId): boolean => followers.get(id)?.isHealthy === true;
  return {
    leader: raft.id,
    isHealthy,
    isStable: isHealthy,
    isInSync: (id) => followers.get(id)?.isInSync === true,
    learnersMax: 1,
  };
}
