/**
 * Tracks tenures: the period in each term during which the leader is the primary lessor. It checks that only a leader
 * is primary, and only after applying an entry of its term (L3). For `ExpiryChecks`, it records the deadlines at
 * promotion and when each entry was proposed.
 */

import type { Index, MemberId, Term } from '../../../../src/core/raft/entry.ts';
import type { Raft } from '../../../../src/core/raft/raft.ts';
import { fail } from '../fail.ts';
import type { Incarnation } from './incarnations.ts';
import type { LessorTime, LessorTimes } from './lessor-time.ts';
import type { PromotionDeadlines } from './promotion-deadlines.ts';

export interface Tenure {
  readonly term: Term;
  readonly member: MemberId;
  readonly promotedAt: LessorTime;
  /**
   * Every lease due by this time must have a committed expiry. It is the `dueMs` of the last turn whose entries are all
   * committed. The turn of the newest committed entry does not count: it may have more entries in flight, and proposals
   * may have been blocked before it (R14).
   */
  settledMs: number;
  /** The turn that proposed the newest committed entry. */
  pending: { readonly atMs: number; readonly dueMs: number };
  /** Turns up to this time do not advance `settledMs`, because a freeze suppressed their expiries (L17). */
  frozenMs: number;
  /** The longest time from proposal to application on the primary, in lessor time. */
  latency: number;
}

/** When the leader appended an entry. */
export interface Proposal {
  readonly term: Term;
  readonly atMs: number;
  readonly time: LessorTime;
  /**
   * How far `dueMs` caught up after a stall while older entries were in flight. Leases in those entries could not be
   * expired meanwhile.
   */
  readonly caughtUpMs: number;
}

export interface ObservedPrimary {
  readonly id: MemberId;
  readonly raft: Raft;
  readonly primaryTerm: Term | undefined;
  readonly appliedTerm: Term;
}

export class Tenures {
  readonly #times: LessorTimes;
  readonly #byTerm = new Map<Term, Tenure>();
  readonly #list: Tenure[] = [];
  readonly #promotionDeadlines: PromotionDeadlines;
  readonly #graceMs: number;
  /** The leases that were live at each term's first entry, and the index and term of the preceding entry. */
  readonly #termStarts = new Map<
    Term,
    { readonly incarnations: readonly Incarnation[]; readonly before: Index; readonly term: Term }
  >();
  readonly #deadlines = new Map<Term, ReadonlyMap<Incarnation, number>>();
  readonly #proposals: (Proposal | undefined)[] = [];
  readonly #applied = new Map<MemberId, Index>();
  /** The applied index at the end of the previous turn, because a turn proposes before it applies. */
  readonly #appliedBefore = new Map<MemberId, Index>();
  readonly #lastIndex = new Map<MemberId, { term: Term; index: Index }>();

  constructor(times: LessorTimes, promotionDeadlines: PromotionDeadlines, graceMs: number) {
    this.#times = times;
    this.#promotionDeadlines = promotionDeadlines;
    this.#graceMs = graceMs;
  }

  get newest(): Tenure | undefined {
    return this.#list.at(-1);
  }

  of(term: Term): Tenure | undefined {
    return this.#byTerm.get(term);
  }

  /** Returns the tenures after `term`, oldest first. */
  after(term: Term): readonly Tenure[] {
    return this.#list.filter((tenure) => tenure.term > term);
  }

  proposedAt(index: Index): Proposal | undefined {
    return this.#proposals[index];
  }

  /** Returns a lease's deadline at promotion in the primary's time, if it existed then. */
  deadlineAtPromotion(term: Term, incarnation: Incarnation): number | undefined {
    return this.#deadlines.get(term)?.get(incarnation);
  }

  /** Called after every turn. */
  turned({ id, raft, primaryTerm, appliedTerm }: ObservedPrimary, nowMs: number): void {
    const isLeader = raft.role === 'leader';
    if (primaryTerm !== undefined) {
      if (!isLeader || raft.term !== primaryTerm) {
        fail('L3', `member ${id} is primary for term ${primaryTerm}, but is a ${raft.role} in term ${raft.term}`);
      }
      if (appliedTerm !== primaryTerm) {
        fail(
          'L3',
          `member ${id} is primary for term ${primaryTerm}, but its last applied entry is from term ${appliedTerm}`,
        );
      }
      if (!this.#byTerm.has(primaryTerm)) this.#begin(id, primaryTerm, nowMs);
    }
    if (isLeader) this.#recordProposals(id, raft, nowMs);
    this.#appliedBefore.set(id, this.#applied.get(id) ?? 0);
  }

  /** Called when a term's first entry is first applied. `before` and `term` identify the preceding entry. */
  termOpened(opened: Term, alive: ReadonlyMap<unknown, Incarnation>, before: Index, term: Term): void {
    this.#termStarts.set(opened, { incarnations: [...alive.values()], before, term });
  }

  /** Called on an entry's first application, which implies that all earlier proposals have taken effect. */
  applied(index: Index, term: Term): void {
    const proposal = this.#proposals[index];
    const tenure = this.#byTerm.get(term);
    if (tenure === undefined || proposal?.term !== term) return;
    if (proposal.atMs > tenure.pending.atMs) {
      if (tenure.pending.dueMs > tenure.frozenMs) tenure.settledMs = Math.max(tenure.settledMs, tenure.pending.dueMs);
      tenure.pending = { atMs: proposal.atMs, dueMs: proposal.time.dueMs - proposal.caughtUpMs };
    }
    // Entries that the leader has not applied yet delay its further decisions.
    const oldest = this.#proposals[(this.#applied.get(tenure.member) ?? 0) + 1];
    if (oldest?.term === term) this.#recordLatency(tenure, oldest);
  }

  /** Called when an entry starts a freeze or is applied during one. */
  frozenAt(index: Index, term: Term): void {
    const proposal = this.#proposals[index];
    const tenure = this.#byTerm.get(term);
    if (tenure !== undefined && proposal?.term === term) tenure.frozenMs = proposal.time.dueMs;
  }

  /** Called for every application of an entry on any member. */
  appliedBy(id: MemberId, index: Index, term: Term): void {
    this.#applied.set(id, index);
    const tenure = this.#byTerm.get(term);
    const proposal = this.#proposals[index];
    if (tenure?.member === id && proposal?.term === term) this.#recordLatency(tenure, proposal);
  }

  #recordLatency(tenure: Tenure, { time }: Proposal): void {
    tenure.latency = Math.max(tenure.latency, this.#times.of(tenure.member).nowMs - time.nowMs);
  }

  #begin(id: MemberId, term: Term, nowMs: number): void {
    const promotedAt = this.#times.of(id);
    const pending = { atMs: nowMs, dueMs: promotedAt.dueMs };
    const tenure = { term, member: id, promotedAt, settledMs: promotedAt.dueMs, pending, frozenMs: 0, latency: 0 };
    const opened = this.#termStarts.get(term);
    const deadlines = new Map<Incarnation, number>();
    for (const incarnation of opened?.incarnations ?? []) {
      deadlines.set(
        incarnation,
        this.#promotionDeadlines.deadline(id, incarnation, opened?.before ?? 0, opened?.term ?? 0, this.#graceMs),
      );
    }
    this.#deadlines.set(term, deadlines);
    this.#deadlines.delete(term - 8);
    this.#byTerm.set(term, tenure);
    // The leader of an older term may become primary late.
    this.#list.push(tenure);
    this.#list.sort((a, b) => a.term - b.term);
  }

  /** Records the proposal time of the new entries in a leader's log. */
  #recordProposals(id: MemberId, raft: Raft, nowMs: number): void {
    const { term, lastIndex } = raft;
    const previous = this.#lastIndex.get(id);
    const from = previous?.term === term ? previous.index : lastIndex - 1;
    if (lastIndex === previous?.index && previous.term === term) return;
    const time = this.#times.of(id);
    const oldest = this.#proposals[(this.#appliedBefore.get(id) ?? 0) + 1];
    const caughtUpMs = oldest?.term === term ? Math.max(0, lagOf(oldest.time) - lagOf(time)) : 0;
    for (let index = from + 1; index <= lastIndex; index++) {
      this.#proposals[index] = { term, atMs: nowMs, time, caughtUpMs };
    }
    this.#lastIndex.set(id, { term, index: lastIndex });
  }
}

function lagOf({ nowMs, dueMs }: LessorTime): number {
  return nowMs - dueMs;
}
