import { describe, expect, test } from 'vitest';
import { initialState, RaftHarness } from './support/harness.ts';

function leader(): RaftHarness {
  const member = new RaftHarness(initialState(3));
  member.lead([2n, 3n]);
  member.ack(2n, 2);
  member.ack(3n, 2);
  return member;
}
function follower(boot = 1): RaftHarness {
  const member = new RaftHarness(initialState(3), 0.1, boot);
  member.receive({ type: 'heartbeat', from: 2n, to: 1n, term: 2, commit: 1, round: 0 });
  return member;
}

describe('rounds', () => {
  test('the requests of a turn share one round, and later ones wait for the next', () => {
    const member = leader();
    expect([member.raft.readIndex(), member.raft.readIndex()]).toEqual([1, 2]);
    expect(member.turn()).toMatchObject([
      { type: 'heartbeat', to: 2n, round: 1 },
      { type: 'heartbeat', to: 3n, round: 1 },
    ]);
    expect(member.raft.readIndex()).toBe(3);
    expect(member.turn()).toEqual([]);
    member.ackHeartbeat(2n, 1);
    expect(member.rounds.at(-1)).toEqual({ upTo: 2, index: 2, term: 2 });
    expect(member.lastTo(3n, 'heartbeat')?.round).toBe(2);
    member.ackHeartbeat(2n, 2);
    expect(member.rounds.at(-1)).toEqual({ upTo: 3, index: 2, term: 2 });
  });

  test('R12: a response counts only if it echoes this round or a later one (M11)', () => {
    const member = leader();
    member.raft.readIndex();
    member.turn();
    member.ackHeartbeat(2n, 0);
    member.ack(3n, 2, 0);
    expect(member.rounds).toEqual([]);
    member.tick();
    expect(member.lastTo(2n, 'heartbeat')?.round).toBe(2);
    member.ackHeartbeat(3n, 2);
    expect(member.rounds.at(-1)).toEqual({ upTo: 1, index: 2, term: 2 });
  });

  test('the read index is the commit index at the start of the round', () => {
    const member = leader();
    member.raft.readIndex();
    member.raft.propose('commands', Buffer.from('a'));
    member.turn();
    member.ack(2n, 3, 1);
    expect(member.rounds.at(-1)).toEqual({ upTo: 1, index: 2, term: 2 });
    expect(member.raft.commit).toBe(3);
  });

  test('M10: no round begins until an entry of the current term is committed', () => {
    const member = new RaftHarness(initialState(3));
    member.lead([2n, 3n]);
    member.raft.readIndex();
    expect(member.turn()).toEqual([]);
    member.ack(2n, 2);
    expect(member.lastTo(3n, 'heartbeat')).toMatchObject({ round: 1 });
    member.ackHeartbeat(3n, 1);
    expect(member.rounds.at(-1)).toEqual({ upTo: 1, index: 2, term: 2 });
  });

  test('tickets require a leader, and are invalidated when it is lost', () => {
    const member = new RaftHarness(initialState(3));
    expect(member.raft.readIndex()).toBeUndefined();
    const withLeader = follower();
    expect(withLeader.raft.readIndex()).toBe(1);
    withLeader.turn();
    withLeader.raft.reportUnreachable(2n);
    withLeader.turn();
    expect(withLeader.roundsLost).toBe(1);
    expect(withLeader.raft.readIndex()).toBeUndefined();
    const deposed = leader();
    deposed.raft.readIndex();
    deposed.turn();
    deposed.receive({ type: 'heartbeat', from: 2n, to: 1n, term: 9, commit: 1, round: 0 });
    expect([deposed.roundsLost, deposed.rounds]).toEqual([1, []]);
  });

  test('a ticket issued in the same turn as a leader change is invalidated too', () => {
    const member = follower();
    member.raft.readIndex();
    member.turn();
    member.raft.reportUnreachable(2n);
    member.raft.step({ type: 'heartbeat', from: 3n, to: 1n, term: 3, commit: 1, round: 0 });
    expect(member.raft.readIndex()).toBe(2);
    expect(member.turn().map(({ type }) => type)).toEqual(['heartbeatReply']);
    expect(member.roundsLost).toBe(1);
    member.raft.readIndex();
    expect(member.turn().map(({ type }) => type)).toEqual(['roundRequest']);
  });

  test('a follower retries under a new context and accepts only the contexts of the current request', () => {
    const member = follower();
    member.raft.readIndex();
    member.turn();
    const first = member.lastTo(2n, 'roundRequest')?.context as number;
    member.tick(2);
    expect(member.lastTo(2n, 'roundRequest')?.context).toBe(first + 1);
    const reply = (context: number) =>
      member.receive({ type: 'roundReply', from: 2n, to: 1n, term: 2, boot: 1, context, index: 7 });
    reply(first - 1);
    reply(first + 2);
    expect(member.rounds).toEqual([]);
    reply(first);
    expect(member.rounds.at(-1)).toEqual({ upTo: 1, index: 7, term: 2 });
    member.raft.readIndex();
    member.turn();
    reply(first + 1);
    expect(member.rounds).toHaveLength(1);
  });

  test('a response for another boot is ignored, even with the same context', () => {
    const member = follower(2);
    member.raft.readIndex();
    member.turn();
    const request = member.lastTo(2n, 'roundRequest');
    expect(request).toMatchObject({ boot: 2, context: 1 });
    const reply = (boot: number) =>
      member.receive({ type: 'roundReply', from: 2n, to: 1n, term: 2, boot, context: 1, index: 7 });
    reply(1);
    reply(3);
    expect(member.rounds).toEqual([]);
    reply(2);
    expect(member.rounds).toEqual([{ upTo: 1, index: 7, term: 2 }]);
  });

  test('R12: a follower that forms a quorum with the leader gets the read index without a round', () => {
    const request = { type: 'roundRequest', from: 2n, to: 1n, term: 2, boot: 4, context: 10 } as const;
    expect(leader().receive(request)).toEqual([{ ...request, type: 'roundReply', from: 1n, to: 2n, index: 2 }]);
    expect(leader().receive({ ...request, term: 1 })).toEqual([]);
    const justElected = new RaftHarness(initialState(3));
    justElected.lead([2n, 3n]);
    expect(justElected.receive(request)).toEqual([]);
  });

  test('R12: the request of a learner needs a round', () => {
    const configuration = { voters: [1n, 2n, 3n], learners: [4n] };
    const member = new RaftHarness(initialState(3, [], { configuration, base: { index: 1, term: 1 }, entries: [] }));
    member.lead([2n, 3n]);
    member.ack(2n, 2);
    member.receive({ type: 'roundRequest', from: 4n, to: 1n, term: 2, boot: 1, context: 1 });
    expect(member.lastTo(4n, 'roundReply')).toBeUndefined();
    member.ackHeartbeat(2n, 1);
    expect(member.lastTo(4n, 'roundReply')?.index).toBe(2);
  });

  test('among five voters, followers share a round, and each gets a response for its newest context', () => {
    const member = new RaftHarness(initialState(5));
    member.lead([2n, 3n, 4n, 5n]);
    for (const id of [2n, 3n, 4n, 5n]) member.ack(id, 2);
    const request = (from: bigint, boot: number, context: number) =>
      member.raft.step({ type: 'roundRequest', from, to: 1n, term: 2, boot, context });
    request(2n, 4, 10);
    request(2n, 4, 11);
    request(3n, 5, 20);
    expect([...member.turn(), ...member.ackHeartbeat(4n, 1)].filter(({ type }) => type === 'roundReply')).toEqual([]);
    expect(member.ackHeartbeat(2n, 1).filter(({ type }) => type === 'roundReply')).toEqual([
      { type: 'roundReply', from: 1n, to: 2n, term: 2, boot: 4, context: 11, index: 2 },
      { type: 'roundReply', from: 1n, to: 3n, term: 2, boot: 5, context: 20, index: 2 },
    ]);
  });
});
