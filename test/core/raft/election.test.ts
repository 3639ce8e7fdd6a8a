import { describe, expect, test } from 'vitest';
import type { Vote } from '../../../src/core/raft/message.ts';
import { entry, initialState, RaftHarness } from './support/harness.ts';

const vote = (term: number, overrides: Partial<Vote> = {}): Vote => ({
  type: 'vote',
  from: 2n,
  to: 1n,
  term,
  lastIndex: 9,
  lastTerm: term - 1,
  transfer: false,
  ...overrides,
});
const heartbeatFrom = (from: bigint, term: number) =>
  ({ type: 'heartbeat', from, to: 1n, term, commit: 0, round: 0 }) as const;

describe('election', () => {
  test('the timeout is random in [electionTicks, 2 electionTicks), and half of that after a start', () => {
    for (const [random, first, ticks] of [
      [0, 5, 10],
      [0.55, 8, 15],
      [0.999, 10, 19],
    ] as const) {
      const member = new RaftHarness(initialState(3), random);
      member.tick(first - 1);
      expect(member.raft.role).toBe('follower');
      member.tick();
      expect(member.raft.role).toBe('preCandidate');
      member.receive({ type: 'heartbeat', from: 2n, to: 1n, term: member.raft.term, commit: 1, round: 0 });
      member.tick(ticks - 1);
      expect(member.raft.role).toBe('follower');
      member.tick();
      expect(member.raft.role).toBe('preCandidate');
    }
  });

  test('a pre-vote writes nothing, and vote requests wait until the own vote is durable (M01)', () => {
    const member = new RaftHarness(initialState(3));
    member.tick(20);
    expect([member.raft.role, member.raft.term, member.writes.length]).toEqual(['preCandidate', 1, 0]);
    member.autoSync = false;
    member.receive({ type: 'preVoteReply', from: 2n, to: 1n, term: 2, granted: true });
    expect([member.raft.role, member.raft.term]).toEqual(['candidate', 2]);
    expect(member.writes.at(-1)?.hardState).toEqual({ term: 2, vote: 1n, commit: 1 });
    expect(member.lastTo(2n, 'vote')).toBeUndefined();
    member.sync();
    member.turn();
    expect(member.lastTo(2n, 'vote')?.term).toBe(2);
  });

  test('unsolicited votes are dropped as invalid', () => {
    const member = new RaftHarness(initialState(3));
    member.tick(20);
    member.autoSync = false;
    member.receive({ type: 'preVoteReply', from: 2n, to: 1n, term: 2, granted: true });
    for (const from of [2n, 3n]) member.receive({ type: 'voteReply', from, to: 1n, term: 2, granted: true });
    expect([member.raft.role, member.raft.status().invalidMessages]).toEqual(['candidate', 2]);
    member.sync();
    member.receive({ type: 'voteReply', from: 2n, to: 1n, term: 2, granted: true });
    expect(member.raft.role).toBe('leader');
  });

  test('a stale rejection that carries the current term is ignored and not counted as invalid', () => {
    const member = new RaftHarness(initialState(3));
    member.tick(20);
    member.autoSync = false;
    member.receive({ type: 'preVoteReply', from: 2n, to: 1n, term: 2, granted: true });
    member.receive({ type: 'voteReply', from: 2n, to: 1n, term: 2, granted: false });
    expect([member.raft.role, member.raft.status().invalidMessages]).toEqual(['candidate', 0]);
    member.sync();
    member.receive({ type: 'voteReply', from: 2n, to: 1n, term: 2, granted: true });
    expect(member.raft.role).toBe('leader');
  });

  test('a vote waits for the disk, and is dropped if its term ends first', () => {
    const member = new RaftHarness(initialState(3));
    member.autoSync = false;
    expect(member.receive(vote(5))).toEqual([]);
    member.receive(vote(6, { from: 3n }));
    member.sync();
    expect(member.turn()).toEqual([]);
    member.sync();
    expect(member.turn()).toEqual([{ type: 'voteReply', from: 1n, to: 3n, term: 6, granted: true }]);
    expect(member.lastTo(2n, 'voteReply')).toBeUndefined();
  });

  test('the first candidate of a term gets the vote, also when it repeats its request', () => {
    const member = new RaftHarness(initialState(3));
    const requestVote = (from: bigint) => {
      member.receive(vote(5, { from }));
      return member.lastTo(from, 'voteReply')?.granted;
    };
    expect([requestVote(2n), requestVote(3n), requestVote(2n)]).toEqual([true, false, true]);
  });

  test('R4: no vote for a shorter log, nor for a longer one of an older term (M03)', () => {
    const logs = [
      [3, 2, true],
      [9, 2, true],
      [9, 1, false],
      [2, 2, false],
      [2, 3, true],
    ] as const;
    for (const [lastIndex, lastTerm, granted] of logs) {
      const member = new RaftHarness(initialState(3, [entry(2, 1), entry(3, 2)]));
      member.receive(vote(7, { lastIndex, lastTerm }));
      expect(member.lastTo(2n, 'voteReply')?.granted).toBe(granted);
      const other = new RaftHarness(initialState(3, [entry(2, 1), entry(3, 2)]));
      other.receive({ type: 'preVote', from: 2n, to: 1n, term: 7, lastIndex, lastTerm });
      expect(other.lastTo(2n, 'preVoteReply')?.granted).toBe(granted);
    }
  });

  test('R10: a follower with an active leader ignores vote requests, except in a transfer', () => {
    const member = new RaftHarness(initialState(3));
    member.receive(heartbeatFrom(3n, 2));
    expect(member.receive(vote(3))).toEqual([]);
    expect(member.receive({ type: 'preVote', from: 2n, to: 1n, term: 3, lastIndex: 9, lastTerm: 2 })).toEqual([]);
    expect(member.raft.term).toBe(2);
    member.receive(vote(3, { transfer: true }));
    expect(member.lastTo(2n, 'voteReply')?.granted).toBe(true);
    const timedOut = new RaftHarness(initialState(3));
    timedOut.receive(heartbeatFrom(3n, 2));
    timedOut.tick(10);
    timedOut.receive(vote(3));
    expect(timedOut.lastTo(2n, 'voteReply')?.granted).toBe(true);
  });

  test('losing the connection to the leader starts a pre-vote immediately, which a heartbeat cancels', () => {
    const member = new RaftHarness(initialState(3), 0);
    member.receive(heartbeatFrom(3n, 2));
    member.raft.reportUnreachable(2n);
    expect(member.raft.leader).toBe(3n);
    member.raft.reportUnreachable(3n);
    expect([member.raft.role, member.raft.leader, member.raft.term]).toEqual(['preCandidate', 0n, 2]);
    expect(member.turn().map(({ type, to }) => `${type} ${to}`)).toEqual(['preVote 2', 'preVote 3']);
    member.receive(heartbeatFrom(3n, 2));
    expect([member.raft.role, member.raft.leader]).toEqual(['follower', 3n]);
    expect(member.tick(9)).toEqual([]);
    expect([member.raft.role, member.raft.leader]).toEqual(['follower', 3n]);
  });

  test('after a lost connection, pre-votes repeat quickly for one election timeout', () => {
    const member = new RaftHarness(initialState(3), 0.999);
    member.receive(heartbeatFrom(3n, 2));
    member.raft.reportUnreachable(3n);
    expect(member.turn()).toHaveLength(2);
    const preVoteTicks = Array.from({ length: 40 }, (_, tick) => tick + 1).filter(() => member.tick().length > 0);
    expect(preVoteTicks).toEqual([4, 8, 12, 31]);
  });

  test('a flapping connection causes at most one pre-vote per tick', () => {
    const member = new RaftHarness(initialState(3), 0);
    const flap = (): number => {
      member.receive(heartbeatFrom(3n, 2));
      member.raft.reportUnreachable(3n);
      return member.turn().length;
    };
    expect([flap(), flap(), flap()]).toEqual([2, 0, 0]);
    let preVotes = 0;
    for (let tick = 0; tick < 10; tick++) {
      for (let i = 0; i < 20; i++) preVotes += flap();
      preVotes += member.tick().length;
    }
    expect(preVotes).toBeLessThanOrEqual(2 * 10);
    expect(flap()).toBe(2);
  });

  test('a member that needs a snapshot starts no pre-vote after a lost connection', () => {
    const lost = initialState(3, [], { base: { index: 1, term: 1 }, entries: [], applied: 0, needsSnapshot: true });
    const member = new RaftHarness(lost);
    member.receive(heartbeatFrom(3n, 2));
    member.raft.reportUnreachable(3n);
    expect([member.turn(), member.tick(40)]).toEqual([[], []]);
    expect([member.raft.role, member.raft.leader]).toEqual(['follower', 0n]);
  });

  test('of two pre-candidates, the one with the older log or lower id yields and retries soon', () => {
    const preCandidate = (): RaftHarness => {
      const member = new RaftHarness(initialState(3, [entry(2, 2)]), 0.999);
      member.tick(20);
      expect(member.raft.role).toBe('preCandidate');
      return member;
    };
    const afterRivalPreVote = (from: bigint, lastIndex: number, lastTerm: number): RaftHarness => {
      const member = preCandidate();
      member.receive({ type: 'preVote', from, to: 1n, term: 3, lastIndex, lastTerm });
      return member;
    };
    const outcome = (member: RaftHarness) => [member.lastTo(2n, 'preVoteReply')?.granted, member.raft.role];
    expect(outcome(afterRivalPreVote(2n, 2, 2))).toEqual([true, 'follower']);
    expect(outcome(afterRivalPreVote(2n, 3, 2))).toEqual([true, 'follower']);
    expect(outcome(afterRivalPreVote(2n, 1, 1))).toEqual([false, 'preCandidate']);
    const high = new RaftHarness(initialState(3, [entry(2, 2)]), 0.999, 1, 3n);
    high.tick(20);
    high.receive({ type: 'preVote', from: 2n, to: 3n, term: 3, lastIndex: 2, lastTerm: 2 });
    expect(outcome(high)).toEqual([true, 'preCandidate']);
    high.receive({ type: 'preVote', from: 1n, to: 3n, term: 3, lastIndex: 3, lastTerm: 2 });
    expect(high.raft.role).toBe('follower');
    const yielded = afterRivalPreVote(2n, 2, 2);
    yielded.receive({ type: 'preVoteReply', from: 3n, to: 1n, term: 3, granted: true });
    expect(yielded.raft.role).toBe('follower');
    expect([yielded.tick(4).length, yielded.tick().length]).toEqual([0, 2]);
  });

  test('a rejected candidate retries soon, and a duplicate rejection does not delay that', () => {
    const member = new RaftHarness(initialState(5), 0.999);
    member.tick(20);
    for (const from of [2n, 3n]) member.receive({ type: 'preVoteReply', from, to: 1n, term: 2, granted: true });
    const rejection = { type: 'voteReply', from: 2n, to: 1n, term: 2, granted: false } as const;
    member.receive(rejection);
    expect(member.raft.role).toBe('candidate');
    member.tick(3);
    member.receive(rejection);
    expect([member.raft.role, member.raft.term]).toEqual(['candidate', 2]);
    member.tick();
    expect([member.raft.role, member.raft.term]).toEqual(['preCandidate', 2]);
  });

  test('duplicate votes and votes of other terms do not count', () => {
    const member = new RaftHarness(initialState(5));
    member.tick(20);
    member.receive({ type: 'preVoteReply', from: 2n, to: 1n, term: 9, granted: true });
    member.receive({ type: 'preVoteReply', from: 3n, to: 1n, term: 9, granted: true });
    expect(member.raft.role).toBe('preCandidate');
    for (const from of [2n, 3n] as const) {
      member.receive({ type: 'preVoteReply', from, to: 1n, term: 2, granted: true });
    }
    expect(member.raft.role).toBe('candidate');
    member.receive({ type: 'voteReply', from: 2n, to: 1n, term: 2, granted: true });
    member.receive({ type: 'voteReply', from: 2n, to: 1n, term: 2, granted: true });
    member.receive({ type: 'voteReply', from: 3n, to: 1n, term: 1, granted: true });
    expect(member.raft.role).toBe('candidate');
    member.receive({ type: 'voteReply', from: 4n, to: 1n, term: 2, granted: true });
    expect(member.raft.role).toBe('leader');
  });

  test('a stuck disk keeps a member from campaigning', () => {
    const member = new RaftHarness(initialState(3));
    member.autoSync = false;
    member.receive({
      type: 'append',
      from: 2n,
      to: 1n,
      term: 2,
      prevIndex: 1,
      prevTerm: 1,
      entries: [entry(2, 2)],
      commit: 1,
      round: 0,
    });
    expect(member.writing).toBe(true);
    member.tick(9);
    member.tick(40);
    expect(member.raft.term).toBe(2);
    expect(member.raft.role).toBe('follower');
  });

  test('R6: term and vote are restored from disk', () => {
    const member = new RaftHarness(initialState(3, [], { hardState: { term: 5, vote: 3n, commit: 1 } }));
    member.receive(vote(5, { from: 2n }));
    expect(member.lastTo(2n, 'voteReply')?.granted).toBe(false);
    member.receive(vote(5, { from: 3n }));
    expect(member.lastTo(3n, 'voteReply')?.granted).toBe(true);
  });
});
