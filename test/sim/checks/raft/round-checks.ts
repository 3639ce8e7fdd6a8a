/**
 * Checks quorum rounds (R12). A leader may respond to a query only after a quorum has echoed, in its term, a round
 * number first sent after the query arrived. The returned index must cover everything committed at that arrival, and
 * the leader must have committed an entry of its term. A request from a follower that is a quorum with the leader needs
 * no round.
 */
import type { ForwardQueries, ForwardReplies } from '../../../../src/core/node/peer-message.ts';
import type { Configuration } from '../../../../src/core/raft/confchange/membership.ts';
import type { Index, MemberId, Term } from '../../../../src/core/raft/entry.ts';
import type { Message, RoundReply } from '../../../../src/core/raft/message.ts';
import { hasQuorum } from '../../../../src/core/raft/quorum.ts';
import type { Raft } from '../../../../src/core/raft/raft.ts';
import { Violation } from '../../violation.ts';
import type { ObservedRaftMember, RaftChecks } from './raft-checks.ts';

/** A member's state when a query arrived. */
export interface Arrival {
  readonly term: Term;
  /** The highest round number sent so far. */
  readonly round: number;
  /** The highest index committed on any member. */
  readonly committed: Index;
  /** Number of configurations that the leader has had in its term. */
  readonly configurations: number;
  /** For a forwarded lease query, the follower's term when it sent it. */
  readonly sentTerm?: Term | undefined;
}

interface Rounds {
  term: Term;
  newest: number;
  readonly echoes: Map<MemberId, number>;
  /** In order. A round needs a quorum of the configuration in effect when it completes. */
  readonly configurations: Configuration[];
  /** The arrivals of each query, including duplicates, in order. */
  readonly queries: Map<string, Arrival[]>;
}

const queriesMax = 20_000;

export class RoundChecks {
  readonly #raftChecks: RaftChecks;
  /** The highest index committed on any member when a follower sent a request, by its term and identity. */
  readonly #committedAtRequest = new Map<string, Index>();
  readonly #rounds = new Map<MemberId, Rounds>();

  constructor(raftChecks: RaftChecks) {
    this.#raftChecks = raftChecks;
  }

  booted(id: MemberId): void {
    this.#rounds.set(id, { term: 0, newest: 0, echoes: new Map(), configurations: [], queries: new Map() });
  }

  /** Captures the member's current state. */
  arrival(id: MemberId, raft: Raft): Arrival {
    const { newest: round, configurations } = this.#refresh(id, raft);
    return { term: raft.term, round, committed: this.#raftChecks.committed, configurations: configurations.length };
  }

  /** Whether the leader has received a quorum for a round that began after `arrival`. */
  covers(arrival: Arrival, id: MemberId, raft: Raft): boolean {
    const { echoes, configurations } = this.#refresh(id, raft);
    const [before, from] = arrival.term === raft.term ? [arrival.round, arrival.configurations - 1] : [0, 0];
    const echoed = (voter: MemberId): boolean => voter === id || (echoes.get(voter) ?? 0) > before;
    return configurations.slice(Math.max(0, from)).some((configuration) => hasQuorum(configuration, echoed));
  }

  /** Returns the member's state for its term, after recording its current configuration. */
  #refresh(id: MemberId, raft: Raft): Rounds {
    const rounds = this.#at(id, raft.term);
    if (rounds.configurations.at(-1) !== raft.configuration) rounds.configurations.push(raft.configuration);
    return rounds;
  }

  stepping(message: Message, id: MemberId, raft: Raft): void {
    this.#refresh(id, raft);
    switch (message.type) {
      case 'appendReply':
      case 'heartbeatReply': {
        if (message.term !== raft.term) return;
        const { echoes } = this.#at(id, raft.term);
        if (message.round > (echoes.get(message.from) ?? 0)) echoes.set(message.from, message.round);
        return;
      }
      case 'roundRequest':
        this.#recordQuery(id, `round ${message.from}/${message.boot}/${message.context}`, raft);
        return;
      default:
    }
  }

  sent(message: Message, { id, raft }: ObservedRaftMember): void {
    if (message.type === 'append' || message.type === 'heartbeat') {
      const rounds = this.#at(id, message.term);
      if (message.round > rounds.newest) rounds.newest = message.round;
    } else if (message.type === 'roundRequest') {
      this.#committedAtRequest.set(
        `${message.term} ${id}/${message.boot}/${message.context}`,
        this.#raftChecks.committed,
      );
    } else if (message.type === 'roundReply' && raft !== undefined) this.#checkRoundReply(message, id, raft);
  }

  /** Records keep-alives and TimeToLive queries forwarded by a follower. */
  queriesReceived({ from, term, boot, queries }: ForwardQueries, id: MemberId, raft: Raft): void {
    for (const { seq } of queries) this.#recordQuery(id, `query ${from}/${boot}/${seq}`, raft, term);
  }

  /** Checks the replies to forwarded queries. */
  repliesSent({ to, term, boot, responses: replies }: ForwardReplies, { id, raft }: ObservedRaftMember): void {
    if (raft === undefined) return;
    const { queries } = this.#at(id, raft.term);
    const isConfirmed = (arrival: Arrival): boolean =>
      (arrival.sentTerm === raft.term && this.#isPairQuorum(arrival, to, raft)) || this.covers(arrival, id, raft);
    for (const { seq, type } of replies) {
      const key = `query ${to}/${boot}/${seq}`;
      const arrivals = queries.get(key);
      if (arrivals === undefined) continue;
      // Attribute a rejection to a copy of the term that it names, if any, and to the last, because the first has the
      // weakest requirement.
      const at =
        type === 'unavailable'
          ? arrivals.findLastIndex(({ sentTerm }) => sentTerm === term)
          : arrivals.findIndex(isConfirmed);
      arrivals.splice(at, 1);
      if (arrivals.length === 0) queries.delete(key);
      if (type === 'unavailable') continue;
      if (raft.role !== 'leader') fail(`member ${id} replies to a lease query from ${to} without being the leader`);
      if (at < 0) fail(`leader ${id} replies to a lease query from ${to} without a later quorum round`);
      if (!raft.ownTermCommitted) fail(`leader ${id} replies to ${to} before committing an entry of its term`);
    }
  }

  #checkRoundReply({ to, boot, context, index, term }: RoundReply, id: MemberId, raft: Raft): void {
    const rounds = this.#at(id, raft.term);
    // Duplicates get one reply, so check against the first, which has the weakest requirement.
    const arrival = rounds.queries.get(`round ${to}/${boot}/${context}`)?.[0];
    if (arrival === undefined) fail(`leader ${id} replies to a request that ${to} never sent`);
    const isConfirmed = this.#isPairQuorum(arrival, to, raft);
    const atRequest = isConfirmed ? this.#committedAtRequest.get(`${term} ${to}/${boot}/${context}`) : undefined;
    const committed = atRequest ?? arrival.committed;
    if (index < committed) {
      fail(`leader ${id} returns read index ${index}, but ${committed} was committed before the request`);
    }
    if (raft.termAt(index) !== undefined && raft.termAt(index) !== term) {
      fail(`leader ${id} returns read index ${index}, which is not from its term ${term}`);
    }
    if (atRequest === undefined && !this.covers(arrival, id, raft)) {
      fail(`leader ${id} replies to ${to} without a later quorum round`);
    }
  }

  /**
   * Whether a follower and the leader have been a quorum since `arrival`. Its request then confirms the term, as of
   * when it was sent.
   */
  #isPairQuorum(arrival: Arrival, follower: MemberId, raft: Raft): boolean {
    return this.#refresh(raft.id, raft)
      .configurations.slice(Math.max(0, arrival.configurations - 1))
      .some((configuration) => hasQuorum(configuration, (voter) => voter === raft.id || voter === follower));
  }

  #recordQuery(id: MemberId, key: string, raft: Raft, sentTerm?: Term): void {
    const { queries } = this.#at(id, raft.term);
    if (queries.size > queriesMax) queries.clear();
    const arrivals = queries.get(key);
    const arrival = { ...this.arrival(id, raft), sentTerm };
    if (arrivals === undefined) queries.set(key, [arrival]);
    else arrivals.push(arrival);
  }

  #at(id: MemberId, term: Term): Rounds {
    const rounds = this.#rounds.get(id) as Rounds;
    if (term > rounds.term) {
      rounds.term = term;
      rounds.newest = 0;
      rounds.echoes.clear();
      rounds.configurations.length = 0;
    }
    return rounds;
  }
}

function fail(message: string): never {
  throw new Violation('R12', message);
}
