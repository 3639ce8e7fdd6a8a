/**
 * Scripts both sides of the announcement of a durable index, in orders that random fault plans seldom produce (R7, R8).
 */
import type { Index, MemberId, Term } from '../../../../src/core/raft/entry.ts';
import { Violation } from '../../../sim/violation.ts';
import { entry, initialState, RaftHarness, voters } from './harness.ts';

export function checkFollowerCommits(): void {
  const member = new RaftHarness(initialState(3, [entry(2, 2), entry(3, 2)]));
  const expectCommit = (invariant: string, expected: Index, when: string): void => {
    if (member.raft.commit !== expected) {
      throw new Violation(invariant, `the commit index is ${member.raft.commit} instead of ${expected} ${when}`);
    }
  };
  const append = (from: MemberId, term: Term, index: Index, prevTerm: Term): unknown =>
    member.receive({
      type: 'append',
      from,
      to: 1n,
      term,
      prevIndex: index - 1,
      prevTerm,
      entries: [entry(index, term)],
      commit: 1,
      round: 0,
    });
  const announce = (from: MemberId, term: Term, index: Index): unknown =>
    member.receive({ type: 'durableIndex', from, to: 1n, term, index });

  member.receive({ type: 'heartbeat', from: 2n, to: 1n, term: 3, commit: 1, round: 0 });
  announce(2n, 3, 3);
  expectCommit('R8', 1, 'while the log ends with entries of an older term');
  member.autoSync = false;
  append(2n, 3, 3, 2);
  expectCommit('R7', 1, "before the follower's own sync");
  member.sync();
  expectCommit('V2', 3, 'although the entry is on both disks');
  member.autoSync = true;
  append(2n, 3, 4, 3);
  expectCommit('R7', 3, "before the leader's sync");
  announce(3n, 3, 4);
  expectCommit('R7', 3, 'after an announcement by another follower');
  announce(2n, 3, 9);
  expectCommit('V2', 4, 'after an announcement that overtook entries');
  append(3n, 4, 5, 3);
  expectCommit('R7', 4, 'before the next leader has announced anything');
  member.raft.beginInstall({ from: 3n, to: 1n, term: 4, meta: { index: 9, term: 4, configuration: voters(3) } });
  announce(3n, 4, 5);
  expectCommit('R11', 4, 'while a snapshot is being installed');
}

export function checkWithheldAnnouncements(): void {
  const member = new RaftHarness(initialState(3));
  const expectUnannounced = (invariant: string, to: MemberId, what: string): void => {
    if (member.lastTo(to, 'durableIndex')?.index === member.raft.lastIndex) {
      throw new Violation(invariant, `the leader announces ${what}`);
    }
  };
  member.lead([2n]);
  member.ack(2n, 1);
  expectUnannounced('R8', 2n, 'the first entry of its term before it is committed');
  member.ack(2n, 2);
  member.ack(3n, 2);
  member.raft.propose('commands', Buffer.alloc(200_000));
  member.turn();
  expectUnannounced('V3', 2n, 'a backlog, for which reads would wait');
}
