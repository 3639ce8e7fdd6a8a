/**
 * Checks Raft's safety properties with a global view of all members and disks. It works with full nodes and with plain
 * Raft cores.
 *
 * R1 to R5: election safety, leader append-only, log matching, leader completeness and state machine safety.
 * R6: whatever a member considers synced is on its disk.
 * R7, R8: a commit requires a quorum of disks and an entry of the leader's term.
 * R9: match indexes are accurate and never decrease.
 * R14: nothing is appended during a leadership transfer.
 * R15: voters change one at a time, after the previous change has committed.
 * R16: every new voter was a learner first.
 */

import { type Configuration, decodeMembership } from '../../../../src/core/raft/confchange/membership.ts';
import { type Entry, type Index, type MemberId, NO_MEMBER, type Term } from '../../../../src/core/raft/entry.ts';
import type { DurableIndex } from '../../../../src/core/raft/message.ts';
import { countVoterChanges, hasQuorum, isVoter } from '../../../../src/core/raft/quorum.ts';
import type { Raft } from '../../../../src/core/raft/raft.ts';
import type { DurableLog } from '../../observer.ts';
import { fail } from '../fail.ts';

/** `raft` is undefined while the member is down, but its disk is always available. */
export interface ObservedRaftMember {
  readonly id: MemberId;
  readonly raft: Raft | undefined;
  readonly durable: DurableLog;
}

interface WrittenEntry {
  readonly entry: Entry;
  /** The term of the entry before it. */
  readonly previous: Term;
}

interface CommittedEntry {
  readonly entry: Entry;
  readonly committedIn: Term;
}

/** The terms of a leader's log at its election, starting at index `from`. */
interface LogAtElection {
  readonly from: Index;
  readonly terms: readonly Term[];
}

/** A member's state after its last turn. */
interface MemberState {
  role: string;
  term: Term;
  commit: Index;
  lastIndex: Index;
  readonly match: Map<MemberId, Index>;
  configuration: Configuration;
  configurationIndex: Index;
  /** During a leadership transfer, the last index when `timeoutNow` was sent. */
  transferIndex: Index | undefined;
}

export class RaftChecks {
  readonly #leaders = new Map<Term, MemberId>();
  /** Every entry ever written, by index and then by term. */
  readonly #written: Map<Term, WrittenEntry>[] = [];
  /** Indexed by log index. Element 0 is a placeholder. */
  readonly #committedEntries: CommittedEntry[] = [];
  readonly #lastStates = new Map<MemberId, MemberState>();
  /** The highest index that each member has durably acknowledged, by leader term. */
  readonly #acked = new Map<Term, Map<MemberId, Index>>();
  /** The highest durable index that a leader has announced, by its term and the follower. */
  readonly #announced = new Map<string, Index>();
  readonly #electionLogs = new Map<Term, LogAtElection>();
  #newestLeaderTerm: Term = 0;
  /** Members promoted on a match index that their disk no longer holds. That is safe only if they never participate. */
  readonly #promotedWithoutLog = new Set<MemberId>();
  /** The latest committed configuration. */
  #configuration: Configuration = { voters: [], learners: [] };

  constructor(first: Entry) {
    this.#committedEntries.push({ entry: { ...first, index: 0, term: 0 }, committedIn: 0 });
    this.#recordEntry(first, 0);
    this.#recordCommit(first, first.term);
  }

  /** The highest index that any member committed. */
  get committed(): Index {
    return this.#committedEntries.length - 1;
  }

  /** How many terms had a leader. */
  get leaderChanges(): number {
    return this.#leaders.size;
  }

  get newestLeaderTerm(): Term {
    return this.#newestLeaderTerm;
  }

  leaderOf(term: Term): MemberId | undefined {
    return this.#leaders.get(term);
  }

  committedAt(index: Index): Entry | undefined {
    return this.#committedEntries[index]?.entry;
  }

  booted({ id, raft, durable }: ObservedRaftMember): void {
    if (raft === undefined) return;
    const { role, term, commit, lastIndex } = raft;
    const { hardState } = durable;
    if (term < hardState.term) fail('R6', `member ${id} starts in term ${term}, its disk says ${hardState.term}`);
    const { vote, configuration, configurationIndex } = raft.status();
    if (this.#lastStates.has(id) && lastIndex === 0 && term === 0 && isVoter(this.#configuration, id)) {
      fail('R16', `voter ${id} restarts with an empty directory`);
    }
    if (term === hardState.term && vote !== hardState.vote) {
      fail('R1', `member ${id} starts in term ${term} with a vote for ${vote}, its disk says ${hardState.vote}`);
    }
    const configured = { configuration, configurationIndex };
    this.#lastStates.set(id, {
      role,
      term,
      commit,
      lastIndex,
      ...configured,
      match: new Map(),
      transferIndex: undefined,
    });
  }

  /** R2, R3: an (index, term) pair always has the same entry and the same predecessor. */
  written(entries: readonly Entry[], { raft }: ObservedRaftMember): void {
    let previous: Term | undefined;
    for (const entry of entries) {
      previous ??= raft?.termAt(entry.index - 1);
      if (previous !== undefined) this.#recordEntry(entry, previous);
      previous = entry.term;
    }
  }

  /** R3, for a leader's entry that is not on any disk yet. */
  proposed(entry: Entry, previous: Term): void {
    this.#recordEntry(entry, previous);
  }

  /** R9: `from` acknowledges `index` to the leader of `term`. Its own entry there has `localTerm`. */
  acknowledged(from: MemberId, term: Term, index: Index, localTerm: Term | undefined): void {
    const leaderTerm = this.#leaderTermAt(term, index);
    if (leaderTerm !== undefined && localTerm !== undefined && leaderTerm !== localTerm) {
      fail(
        'R9',
        `member ${from} acknowledges index ${index} with term ${localTerm}, but the leader of term ${term} has term ${leaderTerm} there`,
      );
    }
    let acked = this.#acked.get(term);
    if (acked === undefined) {
      acked = new Map();
      this.#acked.set(term, acked);
    }
    if (index > (acked.get(from) ?? 0)) acked.set(from, index);
  }

  /**
   * The leader of `term` has `index` on disk, and tells `to`. Like an acknowledgement, that counts even if its disk is
   * damaged later.
   */
  announced({ from, to, term, index }: DurableIndex): void {
    const key = `${term} ${to}`;
    this.#announced.set(key, Math.max(index, this.#announced.get(key) ?? 0));
    this.acknowledged(from, term, index, term);
  }

  /** R14: the leader must not append from now on, unless the transfer is aborted. */
  timeoutNowSent({ id, raft }: ObservedRaftMember): void {
    const last = this.#lastStates.get(id);
    if (last !== undefined && raft !== undefined && raft.leadTransferee !== NO_MEMBER) {
      last.transferIndex ??= raft.lastIndex;
    }
  }

  /** R16: called when a member votes or acknowledges entries. */
  checkMayParticipate(id: MemberId): void {
    if (this.#promotedWithoutLog.has(id)) fail('R16', `member ${id} was promoted after losing its log`);
  }

  /** R5, R7: an applied entry must be the one committed at its index. */
  applied(entry: Entry): void {
    const committed = this.#committedEntries[entry.index];
    if (committed === undefined) fail('R7', `index ${entry.index} is applied before any leader committed it`);
    if (!isSameEntry(committed.entry, entry)) {
      fail('R5', `two entries at index ${entry.index}: of term ${committed.entry.term} and ${entry.term}`);
    }
  }

  /** Checks R1, R2, R4, R7, R8, R9 and R14 after a member's turn. */
  after(member: ObservedRaftMember, all: readonly ObservedRaftMember[]): void {
    const { id, raft } = member;
    const last = this.#lastStates.get(id);
    if (raft === undefined || last === undefined) return;
    const { role, term, commit, lastIndex } = raft;
    this.#checkPersisted(raft, member.durable);
    if (commit < last.commit) fail('R7', `commit of member ${id} went back from ${last.commit} to ${commit}`);
    if (term < last.term) fail('R6', `term of member ${id} went back from ${last.term} to ${term}`);
    if (commit > lastIndex) fail('R7', `member ${id} committed ${commit}, its log ends at ${lastIndex}`);
    if (raft.applying > commit) fail('R7', `member ${id} applies ${raft.applying}, committed is ${commit}`);
    if (role === 'leader') this.#checkLeader(raft, last, all);
    else {
      if (last.match.size > 0) last.match.clear();
      // A leader may commit and step down in the same turn.
      if (commit > this.committed && last.role === 'leader') {
        this.#checkNewCommit(member, last.term, all, last.configuration);
      } else if (commit > this.committed) {
        this.#checkFollowerCommit(member, raft, last, all);
      }
    }
    if (commit > last.commit) this.#checkCommittedEntry(raft, commit);
    last.role = role;
    last.term = term;
    last.commit = commit;
    last.lastIndex = lastIndex;
  }

  #checkLeader(raft: Raft, last: MemberState, all: readonly ObservedRaftMember[]): void {
    const { id, term, commit, lastIndex } = raft;
    const isNewLeader = last.role !== 'leader' || last.term !== term;
    if (isNewLeader) {
      this.#checkElection(raft);
      last.match.clear();
      last.transferIndex = undefined;
    } else if (lastIndex < last.lastIndex) {
      fail('R2', `leader ${id} truncated its log from ${last.lastIndex} to ${lastIndex}`);
    }
    const { followers, configuration, configurationIndex } = raft.status();
    const before = isNewLeader ? configuration : last.configuration;
    if (!isNewLeader && configurationIndex > last.configurationIndex) this.#checkReconfiguration(raft, last, all);
    last.configuration = configuration;
    last.configurationIndex = configurationIndex;
    for (const { member, match, next } of followers) {
      if (match < (last.match.get(member) ?? 0)) fail('R9', `match of ${member} went back to ${match}`);
      if (next <= match) fail('R9', `next ${next} <= match ${match}`);
      last.match.set(member, match);
    }
    if (commit > this.committed) {
      this.#checkNewCommit({ id, raft, durable: findDurableLog(id, all) }, term, all, before);
    } else if (!isNewLeader && commit > last.commit && raft.termAt(commit) !== term) {
      fail('R8', `leader of ${term} committed ${commit}, an entry of ${raft.termAt(commit)}, by counting`);
    }
    if (raft.leadTransferee === NO_MEMBER) {
      last.transferIndex = undefined;
    } else if (last.transferIndex !== undefined && lastIndex > last.transferIndex) {
      fail(
        'R14',
        `leader ${id} appended ${lastIndex} after sending timeoutNow to ${raft.leadTransferee} at index ${last.transferIndex}`,
      );
    }
  }

  /** R15, R16. */
  #checkReconfiguration(raft: Raft, last: MemberState, all: readonly ObservedRaftMember[]): void {
    const { id, term, commit, configuration } = raft;
    if (raft.termAt(commit) !== term) {
      fail('R15', `leader ${id} changes members before it committed an entry of ${term}`);
    }
    if (last.configurationIndex > commit) {
      fail('R15', `leader ${id} changes members while the change at ${last.configurationIndex} is not committed`);
    }
    const changedVoters = countVoterChanges(last.configuration, configuration);
    if (changedVoters > 1) fail('R15', `leader ${id} changes ${changedVoters} voters at once`);
    const { voters, learners } = last.configuration;
    const promoted = configuration.voters.find((voter) => !voters.includes(voter));
    if (promoted === undefined) return;
    if (!learners.includes(promoted)) fail('R16', `leader ${id} promotes ${promoted}, which was not a learner`);
    if (findDurableLog(promoted, all).lastIndex < (last.match.get(promoted) ?? 0)) {
      this.#promotedWithoutLog.add(promoted);
    }
  }

  #checkElection(raft: Raft): void {
    const { id, term, base, lastIndex } = raft;
    const other = this.#leaders.get(term);
    if (other !== undefined) fail('R1', `two leaders in term ${term}: ${other} and ${id}`);
    this.#leaders.set(term, id);
    this.#newestLeaderTerm = Math.max(this.#newestLeaderTerm, term);
    const terms: Term[] = [];
    for (let index = base.index; index <= lastIndex; index++) terms.push(raft.termAt(index) as Term);
    this.#electionLogs.set(term, { from: base.index, terms });
    for (let index = base.index; index <= this.committed; index++) {
      const committed = this.#committedEntries[index] as CommittedEntry;
      if (committed.committedIn < term && raft.termAt(index) !== committed.entry.term) {
        fail('R4', `leader ${id} of term ${term} lacks index ${index}, committed in ${committed.committedIn}`);
      }
    }
  }

  /** Returns the term at `index` in the log of the leader of `term`, or undefined if no such leader was observed. */
  #leaderTermAt(term: Term, index: Index): Term | undefined {
    const log = this.#electionLogs.get(term);
    if (log === undefined) return undefined;
    // Compacted entries were committed, and entries appended after the election have the leader's term.
    return index < log.from ? this.committedAt(index)?.term : (log.terms[index - log.from] ?? term);
  }

  /** R6. Skipped while a snapshot is replacing the log, because memory and disk differ then. */
  #checkPersisted(raft: Raft, durable: DurableLog): void {
    const { persistedIndex, base } = raft;
    if (durable.base.index > base.index) return;
    const [localTerm, synced] = [raft.termAt(persistedIndex), durable.term(persistedIndex)];
    if (persistedIndex > durable.base.index && localTerm !== synced) {
      fail(
        'R6',
        `member ${raft.id} considers index ${persistedIndex} of term ${localTerm} synced, but its disk has term ${synced}`,
      );
    }
  }

  /** Checks a commit index that no leader has reached. The follower may have entered a newer term later in the turn. */
  #checkFollowerCommit(
    member: ObservedRaftMember,
    raft: Raft,
    last: MemberState,
    all: readonly ObservedRaftMember[],
  ): void {
    const { id, commit } = raft;
    const term = raft.termAt(commit) ?? 0;
    if (term < last.term) fail('R8', `follower ${id} in term ${last.term} committed ${commit}, an entry of ${term}`);
    if (commit > (this.#announced.get(`${term} ${id}`) ?? 0)) {
      fail('R7', `member ${id} committed ${commit}, no leader has, and none announced it`);
    }
    const before = this.#configuration;
    this.#checkNewCommit(member, term, all, before);
    if (this.#configuration !== before) fail('R15', `follower ${id} committed a configuration before its leader`);
  }

  /** Checks a new highest commit index. `before` is the configuration at the start of the turn. */
  #checkNewCommit(
    { id, raft }: ObservedRaftMember,
    leadingIn: Term,
    all: readonly ObservedRaftMember[],
    before: Configuration,
  ): void {
    if (raft === undefined) return;
    const index = raft.commit;
    const term = raft.termAt(index);
    if (term === undefined) fail('R7', `member ${id} committed ${index}, no leader has`);
    if (term !== leadingIn) fail('R8', `leader of ${leadingIn} committed ${index}, an entry of ${term}, by counting`);
    const acked = this.#acked.get(leadingIn);
    const holds = ({ id: holder, durable }: ObservedRaftMember): boolean =>
      durable.base.index >= index || durable.term(index) === term || (acked?.get(holder) ?? 0) >= index;
    const onQuorum = (configuration: Configuration): boolean =>
      hasQuorum(configuration, (voter) => all.some((each) => each.id === voter && holds(each)));
    if (!onQuorum(before) && !onQuorum(raft.configuration)) {
      fail('R7', `${index} is committed, and not on a quorum of the disks of ${raft.configuration.voters}`);
    }
    for (let at = this.committed + 1; at <= index; at++) {
      const known = this.#written[at]?.get(raft.termAt(at) ?? -1);
      if (known === undefined) fail('R7', `${at} is committed, but was on no disk`);
      this.#recordCommit(known.entry, leadingIn);
    }
  }

  /** R4, R5: the member's entry at its commit index is the committed one. R3 covers the earlier entries. */
  #checkCommittedEntry(raft: Raft, commit: Index): void {
    const committed = this.#committedEntries[commit];
    if (committed === undefined) {
      fail('R7', `member ${raft.id} committed ${commit}, no leader has`);
    } else if (raft.termAt(commit) !== committed.entry.term) {
      fail(
        'R5',
        `member ${raft.id} committed an entry of term ${raft.termAt(commit)} at ${commit}, but the committed term is ${committed.entry.term}`,
      );
    }
  }

  #recordCommit(entry: Entry, committedIn: Term): void {
    if (entry.kind === 'configuration') {
      this.#configuration = decodeMembership(entry.payload)?.configuration ?? this.#configuration;
    }
    this.#committedEntries.push({ entry, committedIn });
  }

  #recordEntry(entry: Entry, previous: Term): void {
    const { index, term } = entry;
    this.#written[index] ??= new Map();
    const at = this.#written[index] as Map<Term, WrittenEntry>;
    const known = at.get(term);
    if (known === undefined) {
      at.set(term, { entry, previous });
    } else if (known.previous !== previous || !isSameEntry(known.entry, entry)) {
      fail('R3', `two histories at ${index} of term ${term}`);
    }
  }
}

function findDurableLog(id: MemberId, all: readonly ObservedRaftMember[]): DurableLog {
  return (all.find((member) => member.id === id) as ObservedRaftMember).durable;
}

function isSameEntry(a: Entry, b: Entry): boolean {
  if (a === b) return true;
  if (a.index !== b.index || a.term !== b.term || a.kind !== b.kind) return false;
  return a.payload === b.payload || Buffer.compare(a.payload, b.payload) === 0;
}
