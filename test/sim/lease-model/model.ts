/**
 * Three voters and a learner that take only the steps a script dictates, using the actions of the model in
 * `test/model`. The lease code and the state machine are real, and Raft is a minimal stub. As in that model, an entry
 * counts as applied once it is *chosen*, that is, stored on a quorum. Checks L1, L2, L2-mirror and L8.
 */

import type { LeaderTasks } from '../../../src/core/node/leader/leader-tasks.ts';
import { Proposals } from '../../../src/core/node/requests/proposals.ts';
import type { Configuration } from '../../../src/core/raft/confchange/membership.ts';
import type { Entry, MemberId } from '../../../src/core/raft/entry.ts';
import { committedIndex, hasQuorum } from '../../../src/core/raft/quorum.ts';
import type { Command } from '../../../src/core/store/commands/command.ts';
import { LeaseModelChecker, type ModelKeepAlive } from './checker.ts';
import { ModelMember } from './member.ts';

/** The default TTL of the lease under test. */
export const ttlMs = 2_000;
export const leaseId = 7n;

/** The rules for membership changes. A script can disable one to show that it is needed. */
export type ChangeRule =
  | 'oneChange' // a change waits until the previous one is committed
  | 'ownFirst' // a change waits until an entry of the leader's term is committed
  | 'votersOnly' // learners do not count towards a round
  | 'newestVoters'; // a round counts the newest voters, not those of the election

/** A round that other members have acknowledged. The acknowledgements can be delivered later. */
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
  /** Voter sets, keyed by the entry that introduced them. */
  readonly #voters = new Map<Entry, readonly MemberId[]>();
  readonly #disabledRule: ChangeRule | undefined;
  readonly #requests = new Map<string, ModelKeepAlive>();
  readonly #checker = new LeaseModelChecker();
  #seq = 0;
  #nowMs = 1_000;

  /** A leads in term 1, and the lease is granted, committed and applied everywhere. */
  constructor(grantedMs = ttlMs, without?: ChangeRule) {
    this.#disabledRule = without;
    this.#syncClocks();
    this.elect(this.a, this.b);
    this.propose(this.a, { type: 'grant', id: leaseId, ttlMs: grantedMs });
    this.replicate(this.a, this.b);
    this.replicate(this.a, this.c);
    for (const member of this.#members) this.apply(member);
  }

  // ── time ──

  /** Advances all clocks, in steps too small to be treated as a stall. */
  advance(ms: number): void {
    for (let left = ms; left > 0; left -= 200) {
      this.#nowMs += Math.min(200, left);
      this.#syncClocks();
    }
  }

  /** Advances time past the deadline of the last renewal. */
  advancePastDeadline(): void {
    this.advance(ttlMs + ttlMs / 500 + 1);
  }

  #syncClocks(): void {
    for (const member of this.#members) member.clock.advance(this.#nowMs);
  }

  // ── Raft ──

  /** `candidate` is elected by its own vote and those of `voters`; it puts its empty entry into its log. */
  elect(candidate: ModelMember, ...voters: readonly ModelMember[]): void {
    const isBehind = (voter: ModelMember): boolean =>
      lastTerm(candidate) < lastTerm(voter) ||
      (lastTerm(candidate) === lastTerm(voter) && candidate.log.length < voter.log.length);
    const ids = [candidate.id, ...voters.map(({ id }) => id)];
    const { voters: voting } = this.#configurationOf(candidate);
    if (voters.some(isBehind) || !voting.includes(candidate.id) || !isQuorum(voting, ids)) return;
    const term = Math.max(...[candidate, ...voters].map(({ raft }) => raft.term)) + 1;
    for (const member of [candidate, ...voters]) this.#observeTerm(member, term);
    candidate.raft.role = 'leader';
    candidate.match.clear();
    for (const member of [candidate, ...voters]) member.raft.leader = candidate.id;
    this.#appendEmpty(candidate);
    this.#demoteIfDeposed(candidate);
  }

  /**
   * Copies the leader's log up to `upTo`. If `acked`, the leader receives the acknowledgement and advances its commit
   * index.
   */
  replicate(leader: ModelMember, follower: ModelMember, acked = true, upTo = leader.log.length): void {
    if (!this.#exchangeTerms(leader, follower)) return;
    follower.raft.leader = leader.id;
    follower.log = leader.log.slice(0, upTo);
    leader.match.set(follower.id, { held: upTo, acked: acked ? upTo : (leader.match.get(follower.id)?.acked ?? 0) });
    this.#checker.choose(leader.log.slice(0, this.#quorumIndex(leader, 'held')), this.#nowMs);
    leader.commit = Math.max(leader.commit, this.#quorumIndex(leader, 'acked'));
    follower.commit = Math.max(follower.commit, Math.min(leader.commit, upTo));
  }

  /** Toggles a member between learner and voter, if the rules allow a change now. */
  change(leader: ModelMember, member: ModelMember): void {
    const { voters } = this.#configurationOf(leader);
    const newest = leader.log.findLastIndex((entry) => this.#voters.has(entry));
    if (newest >= leader.commit && this.#disabledRule !== 'oneChange') return;
    if (leader.log[leader.commit - 1]?.term !== leader.raft.term && this.#disabledRule !== 'ownFirst') return;
    const entry = this.#appendEmpty(leader);
    const others = voters.filter((id) => id !== member.id);
    this.#voters.set(entry, others.length < voters.length ? others : [...voters, member.id]);
  }

  /**
   * Starts a round that `others` acknowledge. Returns undefined if it cannot start, or if one of them has a newer term.
   */
  round(leader: ModelMember, ...others: readonly ModelMember[]): ModelRound | undefined {
    if (leader.leaderTasks.needsTicket) leader.leaderTasks.assignTicket(++leader.ticket);
    // Before an entry of its own term is committed, Raft begins no round (R12).
    if (leader.log[leader.commit - 1]?.term !== leader.raft.term) return undefined;
    if (!others.every((other) => this.#exchangeTerms(leader, other))) return undefined;
    return { by: others.map(({ id }) => id), term: leader.raft.term, upTo: leader.ticket, index: leader.commit };
  }

  /** Delivers a round's acknowledgements. They count only in the same term, and only if they form a quorum. */
  deliver(leader: ModelMember, round: ModelRound | undefined): void {
    if (round === undefined || leader.raft.role !== 'leader' || leader.raft.term !== round.term) return;
    const elected = leader.log.findIndex(({ term }) => term === round.term);
    const { voters } = this.#configurationOf(leader, this.#disabledRule === 'newestVoters' ? elected : undefined);
    const ids = [leader.id, ...round.by];
    const counted = this.#disabledRule === 'votersOnly' ? ids : voters;
    if (isQuorum(voters, ids) || 2 * counted.filter((id) => ids.includes(id)).length > voters.length) {
      leader.leaderTasks.primary.confirmRound(round.upTo, round.index);
    }
  }

  /** Returns the highest index on a quorum, or 0 if that entry is from another term. */
  #quorumIndex(leader: ModelMember, field: 'held' | 'acked'): number {
    const index = committedIndex(this.#configurationOf(leader), (voter) =>
      voter === leader.id ? leader.log.length : (leader.match.get(voter)?.[field] ?? 0),
    );
    return leader.log[index - 1]?.term === leader.raft.term ? index : 0;
  }

  /** Returns the latest configuration in the first `length` entries of the member's log. */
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

  // ── what members do ──

  /** Appends a client's command to the leader's log. */
  propose(leader: ModelMember, command: Command): void {
    const proposals = new Proposals(leader.id, ++this.#seq, 1_000);
    proposals.submit(command, 1_000, () => undefined, leader.clock.nowMs);
    leader.createProposer(proposals).propose(leader.raft.term, idleLeaderTasks(leader), leader.clock.nowMs);
    leader.leaderTasks.onProposed(command);
  }

  /** Lets the leader propose its due expirations, checkpoints and clears. */
  decide(leader: ModelMember): void {
    this.#demoteIfDeposed(leader);
    leader.leaderTasks.continuePromotion();
    if (leader.leaderTasks.leaderTerm === undefined) {
      leader.proposer.forward(leader.clock.nowMs);
      return;
    }
    leader.proposer.propose(leader.raft.term, leader.leaderTasks, leader.clock.nowMs);
  }

  /** Delivers the commands that `from` forwarded. */
  deliverForwards(from: ModelMember, to: ModelMember): void {
    for (const message of from.sent.splice(0)) {
      if (message.type === 'forwardCommands') {
        to.proposer.forwards.accept(message, to.id, to.leaderTasks.leaderTerm, () => false);
      }
    }
  }

  /** Applies what the member knows to be committed, as far as `upTo`. */
  apply(member: ModelMember, upTo = member.commit): void {
    this.#demoteIfDeposed(member);
    while (member.machine.appliedIndex < Math.min(upTo, member.commit)) {
      const entry = member.log[member.machine.appliedIndex] as Entry;
      const { appliedTerm } = member.machine;
      for (const { command } of member.machine.apply(entry, member.leaderTasks.observer)) {
        member.leaderTasks.onCommandApplied(command);
      }
      member.leaderTasks.promoteIfDue(entry, appliedTerm);
      member.leaderTasks.continuePromotion();
    }
    member.leaderTasks.appliedTo(member.machine.appliedIndex);
  }

  /** Delivers a keep-alive to the leader without delay. */
  keepAlive(leader: ModelMember, id = leaseId): ModelKeepAlive {
    const keepAlive = this.#checker.recordRequest(id, this.#nowMs);
    this.#demoteIfDeposed(leader);
    const seq = ++this.#seq;
    this.#requests.set(`${leader.id}/${seq}`, keepAlive);
    leader.leaderTasks.submitQuery(leader.id, 1, { seq, kind: 'keepAlive', id });
    if (leader.leaderTasks.needsTicket) leader.leaderTasks.assignTicket(++leader.ticket);
    return keepAlive;
  }

  /** Sends and checks the responses that are ready. */
  respond(leader: ModelMember): void {
    this.#demoteIfDeposed(leader);
    for (const { key, response: respond } of leader.leaderTasks.takeResponses()) {
      const keepAlive = this.#requests.get(`${leader.id}/${key.seq}`);
      if (keepAlive !== undefined) {
        this.#checker.checkResponse(keepAlive, respond.type, respond.type === 'alive' ? respond.grantedMs : 0);
      }
    }
  }

  // ── terms ──

  #observeTerm(member: ModelMember, term: number): void {
    if (term <= member.raft.term) return;
    member.raft.term = term;
    member.raft.role = 'follower';
    member.raft.leader = 0n;
    this.#demoteIfDeposed(member);
  }

  /** Exchanges terms. Returns false if the leader had to step down. */
  #exchangeTerms(leader: ModelMember, other: ModelMember): boolean {
    this.#observeTerm(other, leader.raft.term);
    this.#observeTerm(leader, other.raft.term);
    return leader.raft.role === 'leader';
  }

  #demoteIfDeposed(member: ModelMember): void {
    member.leaderTasks.demoteIfDeposed();
  }
}

function isQuorum(voters: readonly MemberId[], ids: readonly MemberId[]): boolean {
  return hasQuorum({ voters, learners: [] }, (voter) => ids.includes(voter));
}

function lastTerm(member: ModelMember): number {
  return member.log.at(-1)?.term ?? 0;
}

/** Returns leader tasks that decide nothing, so that only the client's command is proposed. */
function idleLeaderTasks(leader: ModelMember): LeaderTasks {
  return {
    decide: () => [],
    onProposed: () => undefined,
    primary: leader.leaderTasks.primary,
  } as unknown as LeaderTasks;
}
