/**
 * Fake Raft members whose state is set by the test, so that they can violate invariants in ways that the real core
 * never does.
 */

import { type Configuration, encodeMembership } from '../../../../src/core/raft/confchange/membership.ts';
import type { Entry, HardState, Index, MemberId, Term } from '../../../../src/core/raft/entry.ts';
import type { Raft } from '../../../../src/core/raft/raft.ts';
import { MessageChecks } from '../raft/message-checks.ts';
import { type ObservedRaftMember, RaftChecks } from '../raft/raft-checks.ts';

const voters = [1n, 2n, 3n];

export function entry(index: Index, term: Term, text = ''): Entry {
  return { index, term, kind: text === '' ? 'empty' : 'commands', payload: Buffer.from(text) };
}

/** Entry 1, which every log begins with. */
const first: Entry = {
  index: 1,
  term: 1,
  kind: 'configuration',
  payload: encodeMembership({
    configuration: { voters, learners: [] },
    members: voters.map((id) => ({ id, name: '', peerUrls: [`http://n${id}:1`] })),
  }),
};

/** Its logs in memory and on disk are arrays of terms, by index. */
export class FakeMember implements ObservedRaftMember {
  readonly id: MemberId;
  role = 'follower';
  term: Term = 1;
  vote: MemberId = 0n;
  leader: MemberId = 0n;
  commit: Index = 1;
  applying: Index = 1;
  log: Term[] = [0, 1];
  disk: Term[] = [0, 1];
  /** The index that the member believes is synced. */
  persistedIndex: Index = 1;
  hardState: HardState = { term: 1, vote: 0n, commit: 1 };
  leadTransferee: MemberId = 0n;
  ownTermCommitted = true;
  configuration: Configuration = { voters, learners: [] };
  configurationIndex: Index = 1;
  followers: { readonly member: MemberId; readonly match: Index; readonly next: Index }[] = [];
  readonly raft: Raft;
  readonly durable: ObservedRaftMember['durable'];

  constructor(id: MemberId) {
    this.id = id;
    const base = { index: 0, term: 0 };
    this.durable = {
      base,
      term: (index) => this.disk[index],
      get hardState() {
        return member.hardState;
      },
      get lastIndex() {
        return member.disk.length - 1;
      },
    };
    const member = this;
    this.raft = {
      id,
      base,
      get configuration() {
        return member.configuration;
      },
      get role() {
        return member.role;
      },
      get term() {
        return member.term;
      },
      get leader() {
        return member.leader;
      },
      get commit() {
        return member.commit;
      },
      get applying() {
        return member.applying;
      },
      get lastIndex() {
        return member.log.length - 1;
      },
      get persistedIndex() {
        return member.persistedIndex;
      },
      get leadTransferee() {
        return member.leadTransferee;
      },
      get ownTermCommitted() {
        return member.ownTermCommitted;
      },
      termAt: (index: Index) => member.log[index],
      status: () => {
        const { vote, followers, configuration, configurationIndex } = member;
        return { vote, followers, configuration, configurationIndex };
      },
    } as unknown as Raft;
  }

  /** Appends a configuration, in memory only. */
  reconfigure(voting: readonly MemberId[], learners: readonly MemberId[] = []): void {
    this.configurationIndex = this.log.push(this.term) - 1;
    this.configuration = { voters: voting, learners };
  }

  /** Simulates the loss of the data directory. */
  wipe(): void {
    this.log = [0];
    this.disk = [0];
    this.commit = 0;
    this.applying = 0;
    this.persistedIndex = 0;
    this.enterTerm(0);
  }

  /** Sets the term and vote, in memory and on disk. */
  enterTerm(term: Term, vote: MemberId = 0n): void {
    this.term = term;
    this.vote = vote;
    this.hardState = { term, vote, commit: this.commit };
  }
}

/** Three members, initially without a leader. */
export class FakeCluster {
  readonly raft = new RaftChecks(first);
  readonly messages = new MessageChecks(this.raft, 1_000);
  readonly members = voters.map((id) => new FakeMember(id));
  nowMs = 0;

  constructor() {
    for (const member of this.members) {
      this.raft.booted(member);
      this.messages.booted(member);
      this.turn(member);
    }
  }

  get one(): FakeMember {
    return this.members[0] as FakeMember;
  }

  get two(): FakeMember {
    return this.members[1] as FakeMember;
  }

  get three(): FakeMember {
    return this.members[2] as FakeMember;
  }

  /** Starts a fourth member with an empty disk. */
  addMember(): FakeMember {
    const four = new FakeMember(4n);
    this.members.push(four);
    four.wipe();
    this.raft.booted(four);
    this.messages.booted(four);
    return four;
  }

  /** Ends a member's turn, which runs the checks. */
  turn(member: FakeMember): void {
    this.nowMs += 10;
    this.raft.after(member, this.members);
    this.messages.after(member, this.nowMs);
  }

  /** Makes the member the leader and appends the term's empty entry. */
  elect(member: FakeMember, term: Term): void {
    member.enterTerm(term, member.id);
    member.role = 'leader';
    member.leader = member.id;
    this.append(member, term);
    this.turn(member);
  }

  /** Appends an entry in memory and on disk. */
  append(member: FakeMember, term: Term, text = ''): void {
    this.raft.written([entry(member.log.push(term) - 1, term, text)], member);
    member.disk = [...member.log];
  }

  /** Copies the leader's term and log to the member. */
  follow(member: FakeMember, leader: FakeMember): void {
    member.enterTerm(leader.term, leader.id);
    member.leader = leader.id;
    member.role = 'follower';
    member.log = [...leader.log];
    member.disk = [...leader.disk];
    this.turn(member);
  }

  commitTo(member: FakeMember, commit: Index): void {
    member.commit = commit;
    member.applying = commit;
    this.turn(member);
  }
}
