/** Tests when a new configuration takes effect and how it affects replication, rounds and truncation. */
import { describe, expect, test } from 'vitest';
import { encodeMembership, type Membership } from '../../../../src/core/raft/confchange/membership.ts';
import type { Entry, MemberId } from '../../../../src/core/raft/entry.ts';
import { entry, initialState, RaftHarness } from '../support/harness.ts';

const url = (id: MemberId) => [`http://n${id}:1`];
/** The payload of a changed membership. */
function members(voters: readonly MemberId[], learners: readonly MemberId[] = []): Uint8Array {
  const all = [...voters, ...learners].sort((a, b) => (a < b ? -1 : 1));
  const membership: Membership = {
    configuration: { voters, learners },
    members: all.map((id) => ({ id, name: `n${id}`, peerUrls: url(id) })),
    change: { number: 2, autoPromote: [], origin: { member: 1n, boot: 1, seq: 1 } },
  };
  return encodeMembership(membership);
}
const change = (index: number, term: number, voters: readonly MemberId[]): Entry => ({
  index,
  term,
  kind: 'configuration',
  payload: members(voters),
});

/** Returns the leader of `count` members, which has committed the first entry of its term at index 2. */
function leader(count: number): RaftHarness {
  const member = new RaftHarness(initialState(count));
  const peers = Array.from({ length: count - 1 }, (_, i) => BigInt(i + 2));
  member.lead(peers);
  for (const peer of peers) member.ack(peer, 2);
  return member;
}
const propose = (member: RaftHarness, voters: readonly MemberId[], learners?: readonly MemberId[]) => {
  const { type } = member.raft.propose('configuration', members(voters, learners));
  member.turn();
  return type;
};
const followerIds = (member: RaftHarness) => member.raft.status().followers.map(({ member: id }) => id);

describe('a change of configuration', () => {
  test('R15: waits for an entry of the current term (M13), and for the previous change (M57)', () => {
    const member = new RaftHarness(initialState(3));
    member.lead([2n, 3n]);
    expect(propose(member, [1n, 2n])).toBe('busy');
    member.ack(2n, 2);
    expect(propose(member, [1n, 2n, 3n], [4n])).toBe('accepted');
    expect(member.raft.status().canChangeConfiguration).toBe(false);
    expect(propose(member, [1n, 2n])).toBe('busy');
    member.ack(2n, 3);
    expect(propose(member, [1n, 2n])).toBe('accepted');
  });

  test('R15: changes one voter at most, and never removes its leader', () => {
    expect(() => propose(leader(3), [1n])).toThrow('R15');
    expect(() => propose(leader(3), [1n, 2n, 4n])).toThrow('R15');
    expect(() => propose(leader(3), [2n, 3n])).toThrow('R15');
  });

  test('R10: takes effect when it is appended, and learners never count (M14, M53)', () => {
    const member = leader(3);
    propose(member, [1n, 2n, 3n], [4n]);
    expect(followerIds(member)).toEqual([2n, 3n, 4n]);
    member.ack(4n, 3);
    expect(member.raft.commit).toBe(2);
    member.ack(2n, 3);
    expect(member.raft.commit).toBe(3);
    propose(member, [1n, 2n, 3n, 4n]);
    member.ack(2n, 4);
    expect(member.raft.commit).toBe(3);
    member.ack(4n, 4);
    expect(member.raft.commit).toBe(4);
    propose(member, [1n, 2n, 4n]);
    expect(followerIds(member)).toEqual([2n, 4n]);
  });

  test('a new member is probed and then sent the entries that it lacks', () => {
    const member = leader(3);
    propose(member, [1n, 2n, 3n], [4n]);
    const probe = member.lastTo(4n, 'append');
    expect(probe?.prevIndex).toBe(2);
    const { term } = member.raft;
    const rejection = { accepted: false, match: 2, hintIndex: 0, hintTerm: 0, needsSnapshot: false, round: 0 };
    member.receive({ type: 'appendReply', from: 4n, to: 1n, term, ...rejection });
    expect(member.lastTo(4n, 'append')?.entries.map(({ index }) => index)).toEqual([1, 2, 3]);
  });

  test('R12: a round in flight uses the new configuration, even if no follower remains', () => {
    const member = leader(2);
    member.raft.readIndex();
    member.turn();
    expect(member.rounds).toHaveLength(0);
    propose(member, [1n]);
    expect(member.rounds).toEqual([{ upTo: 1, index: 2, term: 2 }]);
    expect(member.raft.commit).toBe(3);
  });

  test('R10: is reverted when its entry is truncated (M58)', () => {
    const member = new RaftHarness(initialState(3, [change(2, 2, [1n, 2n, 3n, 4n])]));
    expect(member.raft.configuration.voters).toHaveLength(4);
    member.receive({
      ...{ type: 'append', from: 2n, to: 1n, term: 3, round: 0 },
      ...{ prevIndex: 1, prevTerm: 1, entries: [entry(2, 3)], commit: 1 },
    });
    expect(member.raft.configuration.voters).toEqual([1n, 2n, 3n]);
  });

  test('a member follows a leader that is not yet in its configuration', () => {
    const member = new RaftHarness(initialState(3));
    const entries = [change(2, 2, [1n, 2n, 3n, 4n])];
    member.receive({
      ...{ type: 'append', from: 4n, to: 1n, term: 3, round: 0 },
      ...{ prevIndex: 1, prevTerm: 1, entries, commit: 2 },
    });
    expect([member.raft.leader, member.raft.commit]).toEqual([4n, 2]);
    expect(member.raft.configuration.voters).toHaveLength(4);
  });

  test('a follower is in sync if it has every entry that the leader had an election timeout ago', () => {
    const member = leader(3);
    const inSync = () => member.raft.status().followers.map((follower) => follower.isInSync);
    for (let i = 0; i < 30; i++) {
      member.raft.propose('commands', Buffer.alloc(1));
      member.tick();
      member.ack(2n, member.raft.lastIndex);
      member.ackHeartbeat(3n);
    }
    expect(inSync()).toEqual([true, false]);
    member.ack(3n, member.raft.lastIndex - 5);
    expect(inSync()).toEqual([true, true]);
    for (let i = 0; i < 11; i++) {
      member.tick();
      member.ackHeartbeat(3n);
    }
    expect(inSync()).toEqual([false, false]);
    member.ack(3n, member.raft.lastIndex);
    expect(inSync()).toEqual([false, true]);
  });
});
