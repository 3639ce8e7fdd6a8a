import { expect, test } from 'vitest';
import { checkFollowerCommits, checkWithheldAnnouncements } from './support/follower-commits.ts';
import { initialState, membership, RaftHarness } from './support/harness.ts';

/** A leader of term 2 that has committed entry 2. */
function leaderOf(count: number): RaftHarness {
  const member = new RaftHarness(initialState(count));
  member.lead([2n, 3n]);
  member.ack(2n, 2);
  member.ack(3n, 2);
  return member;
}

function propose(member: RaftHarness, bytes = 1) {
  member.raft.propose('commands', Buffer.alloc(bytes));
  return member.turn().filter(({ type }) => type === 'durableIndex');
}

test('a follower commits exactly the entries of the current term that are on both disks', checkFollowerCommits);
test('nothing is announced at the start of a term, or behind a backlog', checkWithheldAnnouncements);

test('the leader announces an entry after its sync, and the read index then covers it', () => {
  const member = leaderOf(3);
  member.autoSync = false;
  expect([propose(member), member.raft.readIndexWithoutRound(3n)]).toEqual([[], 2]);
  member.sync();
  expect(member.turn()).toEqual([2n, 3n].map((to) => ({ type: 'durableIndex', from: 1n, to, term: 2, index: 3 })));
  expect([member.raft.commit, member.raft.readIndexWithoutRound(3n)]).toEqual([2, 3]);
});

test('no follower needs the commit index at once, and heartbeats repair a lost announcement', () => {
  const member = leaderOf(3);
  propose(member);
  expect(member.ack(2n, 3)).toEqual([]);
  expect(member.ack(3n, 3)).toEqual([]);
  member.tick();
  expect(member.lastTo(2n, 'heartbeat')?.commit).toBe(3);
});

test.each([4, 5])('among %i voters nothing is announced, and requests need a round', (count) => {
  const member = leaderOf(count);
  expect([propose(member), member.raft.readIndexWithoutRound(2n)]).toEqual([[], undefined]);
});

test('nothing is announced until the leader has committed a configuration', () => {
  const member = leaderOf(3);
  member.raft.propose('configuration', membership(2).payload);
  expect(propose(member)).toEqual([]);
  expect(member.ack(2n, 3)).toMatchObject([{ type: 'durableIndex', index: 4 }]);
});

test('reads do not wait for a backlog', () => {
  const member = leaderOf(3);
  expect([propose(member, 200_000), member.raft.readIndexWithoutRound(2n)]).toEqual([[], 2]);
});
