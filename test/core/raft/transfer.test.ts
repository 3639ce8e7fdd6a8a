import { describe, expect, test } from 'vitest';
import { initialState, RaftHarness } from './support/harness.ts';

function leader(): RaftHarness {
  const member = new RaftHarness(initialState(3));
  member.lead([2n, 3n]);
  member.ack(2n, 2);
  member.ack(3n, 2);
  return member;
}
const propose = (member: RaftHarness) => member.raft.propose('commands', Buffer.from('a')).type;

test('a new leader considers a follower healthy only after it has responded', () => {
  const member = new RaftHarness(initialState(3));
  member.lead([2n, 3n]);
  const health = (): readonly boolean[] => member.raft.status().followers.map((follower) => follower.isHealthy);
  expect(health()).toEqual([false, false]);
  member.ack(2n, 2);
  expect(health()).toEqual([true, false]);
});

describe('transfer', () => {
  test('timeoutNow is sent only once the target has the whole log, and proposals are rejected meanwhile (R14)', () => {
    const member = leader();
    propose(member);
    member.turn();
    expect(member.raft.transferLeader(3n)).toBe(true);
    expect([propose(member), member.raft.leadTransferee]).toEqual(['busy', 3n]);
    expect(member.lastTo(3n, 'timeoutNow')).toBeUndefined();
    member.ack(2n, 3);
    expect(member.lastTo(3n, 'timeoutNow')).toBeUndefined();
    member.ack(3n, 3);
    expect(member.lastTo(3n, 'timeoutNow')?.term).toBe(2);
  });

  test('is aborted after an election timeout', () => {
    const member = leader();
    member.raft.transferLeader(3n);
    for (let i = 0; i < 9; i++) {
      member.ackHeartbeat(2n);
      member.tick();
    }
    expect(propose(member)).toBe('busy');
    member.tick();
    expect([propose(member), member.raft.leadTransferee]).toEqual(['accepted', 0n]);
  });

  test('is rejected for the leader itself, a non-member or a second target, and on a follower', () => {
    const member = leader();
    expect([1n, 9n].map((to) => member.raft.transferLeader(to))).toEqual([false, false]);
    expect([member.raft.transferLeader(2n), member.raft.transferLeader(2n), member.raft.transferLeader(3n)]).toEqual([
      true,
      true,
      false,
    ]);
    expect(new RaftHarness(initialState(3)).raft.transferLeader(2n)).toBe(false);
  });

  test('defaults to the healthy follower with the longest log', () => {
    const member = leader();
    propose(member);
    member.turn();
    member.ack(3n, 3);
    expect(member.raft.transferLeader(0n)).toBe(true);
    expect(member.raft.leadTransferee).toBe(3n);
    const degraded = leader();
    degraded.receive({ type: 'heartbeatReply', from: 2n, to: 1n, term: 2, round: 0, needsSnapshot: true });
    expect(degraded.raft.transferLeader(2n)).toBe(false);
    degraded.raft.transferLeader(0n);
    expect(degraded.raft.leadTransferee).toBe(3n);
  });

  test('prefers a follower whose connection works', () => {
    const member = leader();
    propose(member);
    member.turn();
    member.ack(3n, 3);
    member.raft.reportUnreachable(3n);
    expect([member.raft.transferLeader(0n), member.raft.leadTransferee]).toEqual([true, 2n]);
    const alone = leader();
    for (const from of [2n, 3n]) alone.raft.reportUnreachable(from);
    expect(alone.raft.transferLeader(0n)).toBe(true);
  });

  test('timeoutNow from the leader starts an election without a pre-vote, unless the member needs a snapshot', () => {
    const timeoutNow = { type: 'timeoutNow', from: 2n, to: 1n, term: 2 } as const;
    const heartbeat = { type: 'heartbeat', from: 2n, to: 1n, term: 2, commit: 0, round: 0 } as const;
    const member = new RaftHarness(initialState(3));
    member.receive(timeoutNow);
    expect(member.raft.role).toBe('follower');
    member.receive(heartbeat);
    member.receive(timeoutNow);
    expect([member.raft.role, member.raft.term]).toEqual(['candidate', 3]);
    expect(member.lastTo(3n, 'vote')?.transfer).toBe(true);
    const lost = new RaftHarness(
      initialState(3, [], { base: { index: 1, term: 1 }, entries: [], applied: 0, needsSnapshot: true }),
    );
    lost.receive(heartbeat);
    lost.receive(timeoutNow);
    expect(lost.raft.role).toBe('follower');
  });
});
