/**
 * Checks each outgoing Raft message against the sender's disk and the messages it has received.
 *
 * R1: a member votes at most once per term.
 * R6: state is durable before a message reveals it.
 * R9: an append without conflicts never truncates the log.
 * R10: a campaign needs a pre-vote quorum or a leadership transfer, and a member with an active leader grants no votes.
 * R12 is delegated to `RoundChecks`.
 */
import type { HealthReport } from '../../../../src/core/node/peer-message.ts';
import { type Index, type MemberId, NO_MEMBER, type Term } from '../../../../src/core/raft/entry.ts';
import type { Message } from '../../../../src/core/raft/message.ts';
import type { Raft } from '../../../../src/core/raft/raft.ts';
import { fail } from '../fail.ts';
import type { ObservedRaftMember, RaftChecks } from './raft-checks.ts';
import { RoundChecks } from './round-checks.ts';

/** A longer gap between turns counts as a stall. */
const stallMs = 60;

/** What a member has received and sent since it booted. */
interface MemberHistory {
  /** The members that granted a pre-vote, by campaign term. */
  readonly preVotes: Map<Term, Set<MemberId>>;
  /** The member's vote in each term. Votes from earlier boots are checked against the disk at boot. */
  readonly votes: Map<Term, MemberId>;
  /** Terms in which it received `timeoutNow`. */
  readonly transferTerms: Set<Term>;
  /** Keyed by `candidate/term`. True once such a request has arrived while the member had no active leader. */
  readonly mayGrant: Map<string, boolean>;
  /** The time of the last message from the leader. It is reset when the connection breaks or the leader steps down. */
  leaderMs: number;
  leader: MemberId;
  leaderTerm: Term;
  /** The last index before the current turn, and whether any append in this turn conflicts. */
  turn: { readonly lastIndex: Index; conflicts: boolean } | undefined;
  /** Vote requests in the current turn that arrived while the leader appeared to be active. */
  uncertainRequests: { readonly key: string; readonly term: Term; leaderSeenAgain: boolean }[];
  turnedMs: number;
}

export class MessageChecks {
  readonly rounds: RoundChecks;
  readonly #raftChecks: RaftChecks;
  readonly #electionTimeoutMs: number;
  readonly #histories = new Map<MemberId, MemberHistory>();

  constructor(raftChecks: RaftChecks, electionTimeoutMs: number) {
    this.#raftChecks = raftChecks;
    this.#electionTimeoutMs = electionTimeoutMs;
    this.rounds = new RoundChecks(raftChecks);
  }

  booted({ id }: ObservedRaftMember): void {
    this.#histories.set(id, {
      preVotes: new Map(),
      votes: new Map(),
      transferTerms: new Set(),
      mayGrant: new Map(),
      leaderMs: Number.NEGATIVE_INFINITY,
      leader: NO_MEMBER,
      leaderTerm: 0,
      turn: undefined,
      uncertainRequests: [],
      turnedMs: Number.NEGATIVE_INFINITY,
    });
    this.rounds.booted(id);
  }

  // ── outgoing ──

  sent(message: Message, member: ObservedRaftMember): void {
    this.#checkDurable(message, member);
    this.#checkElectionRules(message, member);
    if (message.type === 'vote') this.#checkSingleVote(message.from, message.term, message.from);
    if (message.type === 'voteReply' && message.granted) this.#checkSingleVote(message.from, message.term, message.to);
    this.rounds.sent(message, member);
    if (message.type === 'timeoutNow') this.#raftChecks.timeoutNowSent(member);
  }

  /** R6. */
  #checkDurable(message: Message, { raft, durable }: ObservedRaftMember): void {
    const { hardState, base } = durable;
    const own = message.type === 'preVote' ? message.term - 1 : message.term;
    const grantsPreVote = message.type === 'preVoteReply' && message.granted;
    if (!grantsPreVote && hardState.term !== own) {
      fail('R6', `sent ${message.type} in term ${own}, but the term on disk is ${hardState.term}`);
    }
    if (message.type === 'vote' && hardState.vote !== message.from) {
      fail('R6', 'requests votes before its own vote is on disk');
    }
    if (message.type === 'voteReply' && message.granted && hardState.vote !== message.to) {
      fail('R6', `votes for ${message.to}, on disk is a vote for ${hardState.vote}`);
    }
    if (message.type === 'voteReply' && message.granted) this.#raftChecks.checkMayParticipate(message.from);
    if (message.type === 'durableIndex') {
      if (message.index > base.index && durable.term(message.index) !== message.term) {
        fail('R6', `announces index ${message.index}, which is not on its disk`);
      }
      this.#raftChecks.announced(message);
    }
    if (message.type !== 'appendReply' || !message.accepted) return;
    this.#raftChecks.checkMayParticipate(message.from);
    const localTerm = raft?.termAt(message.match);
    if (message.match > base.index && (localTerm === undefined || durable.term(message.match) !== localTerm)) {
      fail('R6', `acknowledges index ${message.match}, which is not on its disk`);
    }
    this.#raftChecks.acknowledged(message.from, message.term, message.match, localTerm);
  }

  /** R1. */
  #checkSingleVote(from: MemberId, term: Term, to: MemberId): void {
    const votes = this.#histories.get(from)?.votes;
    const before = votes?.get(term);
    if (before === undefined) votes?.set(term, to);
    else if (before !== to) fail('R1', `member ${from} votes for ${to} in term ${term}, and voted for ${before}`);
  }

  /** R10. */
  #checkElectionRules(message: Message, { id, raft }: ObservedRaftMember): void {
    const history = this.#histories.get(id);
    if (history === undefined || raft === undefined) return;
    if (message.type === 'vote') {
      if (message.transfer) {
        if (!history.transferTerms.has(message.term - 1)) {
          fail('R10', `member ${id} campaigns for a transfer without having received timeoutNow`);
        }
        return;
      }
      const { voters } = raft.configuration;
      const preVotes = 1 + (history.preVotes.get(message.term)?.size ?? 0);
      if (preVotes <= voters.length / 2) {
        fail('R10', `member ${id} campaigns in term ${message.term} with ${preVotes} of ${voters.length} pre-votes`);
      }
    } else if ((message.type === 'preVoteReply' || message.type === 'voteReply') && message.granted) {
      if (raft.leader !== NO_MEMBER && history.mayGrant.get(`${message.to}/${message.term}`) === false) {
        fail(
          'R10',
          `member ${id} has an active leader, but grants ${message.to} a ${message.type} for term ${message.term}`,
        );
      }
    }
  }

  // ── incoming ──

  /** Called before the turn that handles the message. */
  stepping(message: Message, { id, raft }: ObservedRaftMember, nowMs: number): void {
    const history = this.#histories.get(id);
    if (history === undefined || raft === undefined) return;
    this.rounds.stepping(message, id, raft);
    switch (message.type) {
      case 'append':
        history.turn ??= { lastIndex: raft.lastIndex, conflicts: false };
        if (message.entries.some((entry) => (raft.termAt(entry.index) ?? entry.term) !== entry.term)) {
          history.turn.conflicts = true;
        }
        this.#onLeaderMessage(history, message, raft, nowMs);
        break;
      case 'heartbeat':
        this.#onLeaderMessage(history, message, raft, nowMs);
        break;
      case 'preVoteReply':
        if (message.granted) recordPreVote(history, message.term, message.from);
        break;
      case 'timeoutNow':
        history.transferTerms.add(message.term);
        break;
      case 'preVote':
      case 'vote':
        if (message.type === 'vote' && message.transfer) history.mayGrant.set(`${message.from}/${message.term}`, true);
        else this.#onVoteRequest(history, message, raft, nowMs);
        break;
      default:
    }
  }

  /** Called in the turn in which member `id` learns that its connection to `peer` broke. */
  linkLost(peer: MemberId, id: MemberId): void {
    const history = this.#histories.get(id);
    if (history?.leader === peer) history.leaderMs = Number.NEGATIVE_INFINITY;
  }

  /**
   * Called before the turn in which member `id` handles the report. A leader that no longer names itself has stepped
   * down.
   */
  healthReported({ from, term, leader }: HealthReport, id: MemberId): void {
    if (leader !== from && term === this.#histories.get(id)?.leaderTerm) this.linkLost(from, id);
  }

  /** Called after every turn. */
  after({ id, raft }: ObservedRaftMember, nowMs: number): void {
    const history = this.#histories.get(id);
    if (history === undefined || raft === undefined) return;
    history.turnedMs = nowMs;
    // The connection may have broken earlier in the turn than the request was handled, and a leader may have made
    // contact again since.
    for (const { key, term, leaderSeenAgain } of history.uncertainRequests) {
      if (raft.leader === NO_MEMBER || raft.term !== term || leaderSeenAgain) history.mayGrant.set(key, true);
    }
    history.uncertainRequests = [];
    if (history.turn === undefined) return;
    const { lastIndex, conflicts } = history.turn;
    history.turn = undefined;
    if (!conflicts && raft.lastIndex < lastIndex) {
      fail('R9', `appends without conflicts truncated the log of ${id} from ${lastIndex} to ${raft.lastIndex}`);
    }
  }

  #onLeaderMessage(history: MemberHistory, { term, from }: Message, raft: Raft, nowMs: number): void {
    if (term < raft.term) return;
    for (const request of history.uncertainRequests) request.leaderSeenAgain = true;
    history.leaderMs = nowMs;
    history.leader = from;
    history.leaderTerm = term;
  }

  /** Records a vote request. It must be rejected while the member has an active leader (Raft thesis §4.2.3). */
  #onVoteRequest(history: MemberHistory, message: Message, raft: Raft, nowMs: number): void {
    const key = `${message.from}/${message.term}`;
    if (history.mayGrant.get(key) === true) return;
    // After a stall, one turn handles many inputs in an order that is not visible here.
    const awake = nowMs - history.turnedMs < stallMs;
    const recent = history.leaderTerm === raft.term && nowMs - history.leaderMs < 0.8 * this.#electionTimeoutMs;
    const hasActiveLeader =
      awake && raft.leader !== NO_MEMBER && message.term > raft.term && (raft.role === 'leader' || recent);
    history.mayGrant.set(key, !hasActiveLeader);
    if (hasActiveLeader) history.uncertainRequests.push({ key, term: raft.term, leaderSeenAgain: false });
    if (history.mayGrant.size > 1_000) history.mayGrant.clear();
  }
}

function recordPreVote(history: MemberHistory, term: Term, from: MemberId): void {
  const preVotes = history.preVotes.get(term);
  if (preVotes === undefined) history.preVotes.set(term, new Set([from]));
  else preVotes.add(from);
}
