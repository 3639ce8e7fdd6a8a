import { describe, expect, test } from 'vitest';
import {
  appendBytesMax,
  appendsInFlightMax,
  uncommittedBytesMax,
  walSegmentBytes,
  walWriteBytesMax,
} from '../../../src/base/limits.ts';
import type { Append } from '../../../src/core/raft/message.ts';
import { entry, initialState, RaftHarness } from './support/harness.ts';

function leader(count = 3): RaftHarness {
  const member = new RaftHarness(initialState(count));
  const peers = Array.from({ length: count - 1 }, (_, i) => BigInt(i + 2));
  member.lead(peers);
  for (const peer of peers) member.ack(peer, 2);
  return member;
}
const propose = (member: RaftHarness, bytes: number | string = 1) =>
  member.raft.propose('commands', typeof bytes === 'string' ? Buffer.from(bytes) : Buffer.alloc(bytes));
const appendsTo = (member: RaftHarness, to: bigint): Append[] =>
  member.sent.filter((message): message is Append => message.type === 'append' && message.to === to);

describe('leader', () => {
  test('R8: entries of older terms are not committed before the empty entry of the current term (M05)', () => {
    const member = new RaftHarness(initialState(3, [entry(2, 1), entry(3, 1)]));
    member.lead([2n, 3n]);
    member.ack(2n, 3);
    member.ack(3n, 3);
    expect([member.raft.commit, member.raft.ownTermCommitted]).toEqual([1, false]);
    member.ack(2n, 4);
    expect([member.raft.commit, member.raft.ownTermCommitted]).toEqual([4, true]);
    expect(member.applied.map(({ index, kind }) => `${index} ${kind}`)).toEqual([
      '2 commands',
      '3 commands',
      '4 empty',
    ]);
  });

  test('R7: the leader sends before its own sync, but counts itself only after it (M09)', () => {
    const member = leader();
    member.autoSync = false;
    propose(member);
    expect(member.turn().map(({ type }) => type)).toEqual(['append', 'append']);
    member.ack(2n, 3);
    expect(member.raft.commit).toBe(2);
    member.sync();
    expect(member.raft.commit).toBe(3);
    expect(member.turn().length).toBeGreaterThan(0);
  });

  test('all proposals of a turn share one append and one write', () => {
    const member = leader();
    const writes = member.writes.length;
    for (const text of ['a', 'b', 'c']) propose(member, text);
    member.turn();
    expect(appendsTo(member, 2n).at(-1)?.entries).toHaveLength(3);
    expect(member.writes.length - writes).toBe(1);
  });

  test('appends and writes are split at their byte limits', () => {
    const member = leader();
    member.autoSync = false;
    const count = walWriteBytesMax / appendBytesMax + 2;
    for (let i = 0; i < count; i++) propose(member, appendBytesMax);
    member.turn();
    expect(new Set(appendsTo(member, 2n).map(({ entries }) => entries.length))).toEqual(new Set([1]));
    expect(member.writes.at(-1)?.entries).toHaveLength(count - 2);
    member.sync();
    member.turn();
    expect(member.writes.at(-1)?.entries).toHaveLength(2);
  });

  test('a lost large entry is resent once, however often the probe is repeated', () => {
    const member = leader();
    propose(member, 2 * appendBytesMax + 1);
    member.turn();
    member.raft.reportUnreachable(2n);
    const before = appendsTo(member, 2n).length;
    member.turn();
    for (let i = 0; i < 4; i++) {
      member.tick(2);
      member.ackHeartbeat(2n);
    }
    const probes = appendsTo(member, 2n).slice(before);
    expect(probes.length).toBeGreaterThan(2);
    expect(probes.every(({ entries }) => entries.length === 0)).toBe(true);
    member.ack(2n, 2);
    member.tick(2);
    member.ackHeartbeat(2n);
    const sent = appendsTo(member, 2n).slice(before + probes.length);
    expect(sent.map(({ entries }) => entries.length)).toEqual([1, 0]);
  });

  test('the window closes at its limit and reopens with an acknowledgement', () => {
    const member = leader();
    const before = appendsTo(member, 2n).length;
    for (let i = 0; i < appendsInFlightMax + 5; i++) {
      propose(member);
      member.turn();
    }
    expect(appendsTo(member, 2n).length - before).toBe(appendsInFlightMax);
    const sent = member.ack(2n, 3).filter((message) => message.type === 'append' && message.to === 2n);
    expect(sent).toHaveLength(1);
  });

  test('a full window whose acknowledgements were lost recovers after a heartbeat', () => {
    const member = leader();
    for (let i = 0; i < appendsInFlightMax + 5; i++) {
      propose(member);
      member.turn();
    }
    const last = appendsInFlightMax + 2;
    expect(member.ackHeartbeat(2n)).toEqual([]);
    member.tick();
    expect(member.ackHeartbeat(2n)).toMatchObject([{ type: 'append', prevIndex: last, entries: [] }]);
    member.ack(2n, last);
    expect(appendsTo(member, 2n).at(-1)?.entries.at(-1)?.index).toBe(last + 5);
  });

  test('a rejection backs up by term, and resends the last entry that may match', () => {
    const member = new RaftHarness(initialState(3, [entry(2, 1), entry(3, 4), entry(4, 4), entry(5, 6)]));
    const term = member.lead([2n, 3n]);
    const reject = (match: number, hintIndex: number, hintTerm: number) =>
      member.receive({
        type: 'appendReply',
        from: 2n,
        to: 1n,
        term,
        accepted: false,
        match,
        hintIndex,
        hintTerm,
        needsSnapshot: false,
        round: 0,
      });
    expect(reject(5, 4, 4)).toMatchObject([{ type: 'append', prevIndex: 3, prevTerm: 4 }]);
    expect(reject(5, 1, 1)).toEqual([]);
    expect(reject(3, 3, 3)).toMatchObject([{ type: 'append', prevIndex: 1, prevTerm: 1 }]);
  });

  test('an acknowledgement beyond the log is dropped', () => {
    const member = leader();
    member.ack(2n, 99);
    expect(member.raft.status()).toMatchObject({ invalidMessages: 1, commit: 2 });
  });

  test('a snapshot is requested once per attempt for a follower behind the base', () => {
    const member = leader();
    for (let i = 0; i < 5; i++) propose(member);
    member.turn();
    member.ack(2n, 7);
    member.raft.compact(6);
    expect(member.raft.base).toEqual({ index: 6, term: 2 });
    member.raft.reportUnreachable(3n);
    member.turn();
    expect(member.last?.snapshotsWanted).toEqual([3n]);
    member.tick(3);
    expect(member.last?.snapshotsWanted).toEqual([]);
    expect(member.lastTo(3n, 'heartbeat')?.commit).toBe(2);
    member.raft.reportSnapshot(3n, 6, false);
    member.ackHeartbeat(2n);
    member.tick(2);
    expect(member.last?.snapshotsWanted).toEqual([3n]);
    // A silent follower is sent no further snapshot until it responds.
    for (let i = 0; i < 20; i++) {
      if (i === 10) member.raft.reportSnapshot(3n, 6, false);
      member.ackHeartbeat(2n);
      member.tick();
      expect(member.last?.snapshotsWanted).toEqual([]);
    }
    member.ackHeartbeat(3n);
    expect(member.last?.snapshotsWanted).toEqual([3n]);
    member.raft.reportSnapshot(3n, 6, true);
    member.turn();
    expect(member.ack(3n, 6)).toMatchObject([{ type: 'append', prevIndex: 6, entries: [{ index: 7 }] }]);
  });

  test('CheckQuorum: the leader steps down after an election timeout without a quorum', () => {
    const member = leader(5);
    for (let i = 0; i < 40; i++) {
      member.ackHeartbeat(2n);
      member.ackHeartbeat(3n);
      member.tick();
    }
    expect(member.raft.role).toBe('leader');
    for (let i = 0; i < 10; i++) {
      expect(member.raft.role).toBe('leader');
      member.ackHeartbeat(2n);
      member.tick();
    }
    expect([member.raft.role, member.raft.leader, member.raft.term]).toEqual(['follower', 0n, 2]);
    expect(propose(member)).toEqual({ type: 'notLeader', leader: 0n });
  });

  test('proposals are rejected while too many bytes are uncommitted', () => {
    const member = leader();
    member.autoSync = false;
    let accepted = 0;
    while (propose(member, appendBytesMax).type === 'accepted') accepted++;
    expect(accepted).toBe(uncommittedBytesMax / appendBytesMax);
    expect(propose(member)).toEqual({ type: 'busy' });
    member.turn();
    member.ack(2n, 3);
    member.ack(3n, 3);
    expect(propose(member, appendBytesMax).type).toBe('accepted');
    expect(member.raft.status().uncommittedBytes).toBe(uncommittedBytesMax);
  });

  test('a leader whose disk is stuck for an election timeout rejects proposals and transfers leadership', () => {
    const member = leader();
    member.autoSync = false;
    propose(member);
    member.turn();
    member.ack(3n, 3);
    for (let i = 0; i < 10; i++) {
      member.ackHeartbeat(2n);
      member.ackHeartbeat(3n);
      member.tick();
    }
    expect(propose(member).type).toBe('accepted');
    member.turn();
    member.ack(3n, 4);
    member.tick();
    expect(propose(member)).toEqual({ type: 'busy' });
    expect(member.lastTo(3n, 'timeoutNow')?.term).toBe(2);
  });

  test('the write of a large entry is allowed more time', () => {
    const member = leader();
    member.autoSync = false;
    propose(member, 2 * walSegmentBytes);
    member.turn();
    const busyAfter = Array.from({ length: 50 }, () => {
      member.ackHeartbeat(2n);
      member.ackHeartbeat(3n);
      member.tick();
      return propose(member).type;
    }).indexOf('busy');
    expect(busyAfter).toBe(40);
  });

  test('a learner receives entries but does not count towards the quorum', () => {
    const configuration = { voters: [1n, 2n, 3n], learners: [4n] };
    const base = { index: 1, term: 1 };
    const member = new RaftHarness(initialState(3, [], { configuration, base, entries: [] }));
    member.lead([2n, 3n]);
    expect(member.lastTo(4n, 'append')?.entries).toHaveLength(1);
    member.ack(4n, 2);
    expect(member.raft.commit).toBe(1);
    member.ack(3n, 2);
    expect(member.raft.commit).toBe(2);
  });
});
