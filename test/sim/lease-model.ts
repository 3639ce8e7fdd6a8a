/**
 * Three voters and a learner that do only what a script says, in the words of the model of `test/model`: elect, replicate
 * partly, change who votes, ask, begin a round, decide, propose, apply, answer. The lease duties are the real ones (`node/leader-duties.ts`, `node/submission.ts`,
 * `primary/`, `state/`); Raft is a toy small enough to be obviously right. As in the model "applied anywhere" is taken as
 * *chosen*: on a quorum, the earliest moment at which anybody could apply it. Checks L1, L2 and its mirror, L8.
 */

import { Forwards } from '../../src/node/forwards.ts';
import type { LeaderDuties } from '../../src/node/leader-duties.ts';
import { LeaseQueries } from '../../src/node/lease-queries.ts';
import { Proposals } from '../../src/node/proposals.ts';
import { hasQuorum, quorumIndex } from '../../src/raft/quorum.ts';
import type { Command } from '../../src/state/command.ts';
import type { Entry, MemberId } from '../../src/store/entry.ts';
import type { Configuration } from '../../src/store/membership.ts';
import { ModelMember } from './lease-model-member.ts';
import { LeaseTruth, type ModelAsk } from './lease-model-truth.ts';

/** TTL of the one lease, unless a script says otherwise. */
export const ttlMs = 2_000;
/** Its id. */
export const leaseId = 7n;

/** What holds for voters that change. A script may leave one out, to see what breaks. */
export type ChangeRule =
  | 'oneChange' // no change before the one before it is committed
  | 'ownFirst' // … and before an entry of the leader's own term is
  | 'votersOnly' // learners do not count, for a round
  | 'newestVoters'; // a round counts the newest voters, not those of the election

/** A round that other members answered; their answers may arrive late. */
export interface ModelRound {
  readonly by: readonly MemberId[];
  readonly term: number;
  readonly upTo: number;
  readonly index: number;
}

export class LeaseModel {
  readonly a = new ModelMember(1n);
  readonly b = new ModelMember(2n);
  readonly c = new ModelMember(3n);
  readonly d = new ModelMember(4n);
  readonly #members = [this.a, this.b, this.c, this.d];
  /** By the entry that changed them. */
  readonly #voters = new Map<Entry, readonly MemberId[]>();
  readonly #without: ChangeRule | undefined;
  readonly #asks = new Map<string, ModelAsk>();
  readonly #truth = new LeaseTruth();
  #seq = 0;
  #nowMs = 1_000;

  /** A leads in term 1, and the lease is granted, committed and applied everywhere. */
  constructor(grantedMs = ttlMs, without?: ChangeRule) {
    this.#without = without;
    this.#advance();
    this.elect(this.a, this.b);
    this.propose(this.a, { type: 'grant', id: leaseId, ttlMs: grantedMs });
    this.replicate(this.a, this.b);
    this.replicate(this.a, this.c);
    for (const member of this.#members) this.apply(member);
  }

  // ── time ─────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Time passes for all, in steps that no clock takes for a stall. */
  pass(ms: number): void {
    for (let left = ms; left > 0; left -= 200) {
      this.#nowMs += Math.min(200, left);
      this.#advance();
    }
  }

  /** Past the deadline of whatever was renewed last. */
  passDeadline(): void {
    this.pass(ttlMs + ttlMs / 500 + 1);
  }

  #advance(): void {
    for (const member of this.#members) member.clock.advance(this.#nowMs);
  }

  // ── Raft ─────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** `candidate` is elected by its own vote and those of `voters`; it puts its empty entry into its log. */
  elect(candidate: ModelMember, ...voters: readonly ModelMember[]): void {
    const isBehind = (voter: ModelMember): boolean =>
      lastTerm(candidate) < lastTerm(voter) ||
      (lastTerm(candidate) === lastTerm(voter) && candidate.log.length < voter.log.length);
    const ids = [candidate.id, ...voters.map(({ id }) => id)];
    const { voters: voting } = this.#configurationOf(candidate);
    if (voters.some(isBehind) || !voting.includes(candidate.id) || !isQuorum(voting, ids)) return;
    const term = Math.max(...[candidate, ...voters].map(({ raft }) => raft.term)) + 1;
    for (const member of [candidate, ...voters]) this.#hear(member, term);
    candidate.raft.role = 'leader';
    candidate.match.clear();
    for (const member of [candidate, ...voters]) member.raft.leader = candidate.id;
    this.#appendEmpty(candidate);
    this.#follow(candidate);
  }

  /** The follower takes the leader's log, as far as `upTo`. `heard`: the leader learns of it, and commits what a quorum holds. */
  replicate(leader: ModelMember, follower: ModelMember, heard = true, upTo = leader.log.length): void {
    if (!this.#meet(leader, follower)) return;
    follower.raft.leader = leader.id;
    follower.log = leader.log.slice(0, upTo);
    leader.match.set(follower.id, { held: upTo, heard: heard ? upTo : (leader.match.get(follower.id)?.heard ?? 0) });
    this.#truth.choose(leader.log.slice(0, this.#countedIn(leader, 'held')), this.#nowMs);
    leader.commit = Math.max(leader.commit, this.#countedIn(leader, 'heard'));
    follower.commit = Math.max(follower.commit, Math.min(leader.commit, upTo));
  }

  /** A learner becomes a voter, or the other way round, if the leader may change that. */
  change(leader: ModelMember, member: ModelMember): void {
    const { voters } = this.#configurationOf(leader);
    const newest = leader.log.findLastIndex((entry) => this.#voters.has(entry));
    if (newest >= leader.commit && this.#without !== 'oneChange') return;
    if (leader.log[leader.commit - 1]?.term !== leader.raft.term && this.#without !== 'ownFirst') return;
    const entry = this.#appendEmpty(leader);
    const others = voters.filter((id) => id !== member.id);
    this.#voters.set(entry, others.length < voters.length ? others : [...voters, member.id]);
  }

  /** `others` answer a round of `leader` begun now; undefined: one is in a newer term. */
  round(leader: ModelMember, ...others: readonly ModelMember[]): ModelRound | undefined {
    if (leader.duty.wantsTicket) leader.duty.ticket(++leader.ticket);
    // Before an entry of its own term is committed, Raft begins no round (R12).
    if (leader.log[leader.commit - 1]?.term !== leader.raft.term) return undefined;
    if (!others.every((other) => this.#meet(leader, other))) return undefined;
    return { by: others.map(({ id }) => id), term: leader.raft.term, upTo: leader.ticket, index: leader.commit };
  }

  /** The answers to a round arrive. Those of another term are nobody's, and less than a quorum is not enough. */
  deliver(leader: ModelMember, round: ModelRound | undefined): void {
    if (round === undefined || leader.raft.role !== 'leader' || leader.raft.term !== round.term) return;
    const elected = leader.log.findIndex(({ term }) => term === round.term);
    const { voters } = this.#configurationOf(leader, this.#without === 'newestVoters' ? elected : undefined);
    const ids = [leader.id, ...round.by];
    const counted = this.#without === 'votersOnly' ? ids : voters;
    if (isQuorum(voters, ids) || 2 * counted.filter((id) => ids.includes(id)).length > voters.length)
      leader.duty.primary.roundAnswered(round.upTo, round.index);
  }

  /** How much of the leader's log is on a quorum; 0 if that ends with another term's entry. */
  #countedIn(leader: ModelMember, what: 'held' | 'heard'): number {
    const index = quorumIndex(this.#configurationOf(leader), (voter) =>
      voter === leader.id ? leader.log.length : (leader.match.get(voter)?.[what] ?? 0),
    );
    return leader.log[index - 1]?.term === leader.raft.term ? index : 0;
  }

  /** The newest one in the first `length` entries of a member's log. */
  #configurationOf({ log }: ModelMember, length = log.length): Configuration {
    const newest = log.slice(0, length).findLast((entry) => this.#voters.has(entry));
    const voters = (newest && this.#voters.get(newest)) ?? [this.a.id, this.b.id, this.c.id];
    return { voters, learners: [] };
  }

  #appendEmpty({ log, raft }: ModelMember): Entry {
    const entry: Entry = { index: log.length + 1, term: raft.term, kind: 'empty', payload: new Uint8Array(0) };
    log.push(entry);
    return entry;
  }

  // ── what members do ──────────────────────────────────────────────────────────────────────────────────────────────────

  /** A client's command goes into the leader's log. */
  propose(leader: ModelMember, command: Command): void {
    const proposals = new Proposals(leader.id, ++this.#seq, 1_000);
    proposals.submit(command, 1_000, () => undefined, leader.clock.nowMs);
    leader.outbox.propose(leader.raft.term, new Forwards(), proposals, silent(leader), leader.clock.nowMs);
    leader.duty.proposed(command);
  }

  /** The leader decides what is due, and proposes it. */
  decide(leader: ModelMember): void {
    this.#follow(leader);
    leader.duty.promoteSlice();
    if (leader.duty.leading === undefined) {
      leader.outbox.forward(new Proposals(leader.id, 1, 1_000), new LeaseQueries(1_000), leader.clock.nowMs);
      return;
    }
    leader.outbox.propose(
      leader.raft.term,
      leader.forwards,
      new Proposals(leader.id, 1, 1_000),
      leader.duty,
      leader.clock.nowMs,
    );
  }

  /** What `from` forwarded arrives at `to`. */
  carry(from: ModelMember, to: ModelMember): void {
    for (const message of from.sent.splice(0))
      if (message.type === 'forwardCommands') to.forwards.take(message, to.id, to.duty.leading, () => false);
  }

  /** Applies what the member knows to be committed, as far as `upTo`. */
  apply(member: ModelMember, upTo = member.commit): void {
    this.#follow(member);
    while (member.machine.appliedIndex < Math.min(upTo, member.commit)) {
      const entry = member.log[member.machine.appliedIndex] as Entry;
      const { appliedTerm } = member.machine;
      for (const { command } of member.machine.apply(entry, member.duty.applyObserver))
        member.duty.commandApplied(command);
      member.duty.entryApplied(entry, appliedTerm);
      member.duty.promoteSlice();
    }
    member.duty.applied(member.machine.appliedIndex);
  }

  /** A keep-alive is sent and arrives at once. */
  ask(leader: ModelMember, id = leaseId): ModelAsk {
    const ask = this.#truth.asked(id, this.#nowMs);
    this.#follow(leader);
    const seq = ++this.#seq;
    this.#asks.set(`${leader.id}/${seq}`, ask);
    leader.duty.ask(leader.id, 1, { seq, kind: 'keepAlive', id });
    if (leader.duty.wantsTicket) leader.duty.ticket(++leader.ticket);
    return ask;
  }

  /** The leader answers what it may. */
  answer(leader: ModelMember): void {
    this.#follow(leader);
    for (const { key, answer } of leader.duty.takeAnswers()) {
      const ask = this.#asks.get(`${leader.id}/${key.seq}`);
      if (ask !== undefined) this.#truth.answered(ask, answer.type, answer.type === 'alive' ? answer.grantedMs : 0);
    }
  }

  // ── terms ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  #hear(member: ModelMember, term: number): void {
    if (term <= member.raft.term) return;
    member.raft.term = term;
    member.raft.role = 'follower';
    member.raft.leader = 0n;
    this.#follow(member);
  }

  /** False if the other is in a newer term: the leader steps down. */
  #meet(leader: ModelMember, other: ModelMember): boolean {
    this.#hear(other, leader.raft.term);
    this.#hear(leader, other.raft.term);
    return leader.raft.role === 'leader';
  }

  #follow(member: ModelMember): void {
    member.duty.follow();
  }
}

function isQuorum(voters: readonly MemberId[], ids: readonly MemberId[]): boolean {
  return hasQuorum({ voters, learners: [] }, (voter) => ids.includes(voter));
}

function lastTerm(member: ModelMember): number {
  return member.log.at(-1)?.term ?? 0;
}

/** A duty that decides nothing: for what is proposed without the primary's say. */
function silent(leader: ModelMember): LeaderDuties {
  return { decide: () => [], proposed: () => undefined, primary: leader.duty.primary } as unknown as LeaderDuties;
}
