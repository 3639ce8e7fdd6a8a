import { describe, expect, test } from 'vitest';
import {
  applyBytesPerTurnMax,
  heldMessagesMax,
  logWaitingBytesMax,
  logWaitingEntriesMax,
} from '../../../src/base/limits.ts';
import type { Entry } from '../../../src/core/raft/entry.ts';
import type { Append } from '../../../src/core/raft/message.ts';
import { entry, initialState, RaftHarness } from './support/harness.ts';
import { shorterAppend } from './support/shorter-append.ts';

function append(
  term: number,
  prevIndex: number,
  prevTerm: number,
  entries: readonly Entry[],
  commit = 0,
  from = 2n,
): Append {
  return { type: 'append', from, to: 1n, term, prevIndex, prevTerm, entries, commit, round: 0 };
}
const terms = ({ raft }: RaftHarness): (number | undefined)[] => {
  return Array.from({ length: raft.lastIndex }, (_, i) => raft.termAt(i + 1));
};

describe('follower', () => {
  test('entries are acknowledged when they are on disk, not before', () => {
    const member = new RaftHarness(initialState(3));
    member.autoSync = false;
    expect(member.receive(append(1, 1, 1, [entry(2, 1)]))).toEqual([]);
    expect(member.receive(append(1, 2, 1, [entry(3, 1)]))).toEqual([]);
    member.sync();
    expect(member.turn().map((m) => m.type === 'appendReply' && m.match)).toEqual([2]);
    member.sync();
    expect(member.turn().map((m) => m.type === 'appendReply' && m.match)).toEqual([3]);
  });

  test('R9: a stale append that matches truncates nothing (M06)', () => {
    const member = new RaftHarness(initialState(3));
    member.receive(append(1, 1, 1, [entry(2, 1), entry(3, 1), entry(4, 1)]));
    member.receive(append(1, 1, 1, [entry(2, 1)]));
    expect(terms(member)).toEqual([1, 1, 1, 1]);
    expect(member.lastTo(2n, 'appendReply')?.match).toBe(2);
  });

  test('entries are replaced only from the first conflict on', () => {
    const member = new RaftHarness(initialState(3, [entry(2, 1), entry(3, 2), entry(4, 2)]));
    member.receive(append(3, 1, 1, [entry(2, 1), entry(3, 3)]));
    expect(terms(member)).toEqual([1, 1, 3]);
    expect(member.writes.at(-1)?.entries).toEqual([entry(3, 3)]);
  });

  test('commit is never raised past what this append proved equal (M07)', () => {
    const member = new RaftHarness(initialState(3, [entry(2, 1), entry(3, 2), entry(4, 2)]));
    member.receive(append(3, 1, 1, [entry(2, 1)], 4));
    expect(member.raft.commit).toBe(2);
    expect(member.applied.map(({ index }) => index)).toEqual([2]);
  });

  test('an append after a gap is rejected with a hint that skips a whole term', () => {
    const member = new RaftHarness(initialState(3, [entry(2, 2), entry(3, 2), entry(4, 2)]));
    member.receive(append(5, 9, 5, []));
    expect(member.lastTo(2n, 'appendReply')).toMatchObject({ accepted: false, match: 9, hintIndex: 4, hintTerm: 2 });
    member.receive(append(5, 4, 1, []));
    expect(member.lastTo(2n, 'appendReply')).toMatchObject({ accepted: false, match: 4, hintIndex: 1, hintTerm: 1 });
  });

  test('R5: an append that conflicts with committed entries is counted and dropped', () => {
    const member = new RaftHarness(
      initialState(3, [entry(2, 1), entry(3, 1)], { hardState: { term: 1, vote: 0n, commit: 3 } }),
    );
    expect(member.receive(append(4, 1, 1, [entry(2, 3)], 3))).toEqual([]);
    expect(member.receive(append(4, 2, 4, []))).toEqual([]);
    expect(terms(member)).toEqual([1, 1, 1]);
    expect(member.raft.status()).toMatchObject({ invalidMessages: 2, commit: 3 });
  });

  test('a second leader in one term is ignored, and a commit index beyond the log causes a snapshot request', () => {
    const member = new RaftHarness(initialState(3));
    member.receive(append(2, 1, 1, []));
    expect(member.receive(append(2, 1, 1, [entry(2, 2)], 2, 3n))).toEqual([]);
    expect(member.receive({ type: 'heartbeat', from: 2n, to: 1n, term: 2, commit: 7, round: 3 })).toEqual([
      { type: 'heartbeatReply', from: 1n, to: 2n, term: 2, round: 0, needsSnapshot: true },
    ]);
    expect(member.raft.status()).toMatchObject({ invalidMessages: 2, lastIndex: 1, commit: 1, leader: 2n });
  });

  test('an append that begins below the base is accepted from the base on', () => {
    const member = new RaftHarness(
      initialState(3, [], {
        base: { index: 4, term: 1 },
        entries: [entry(5, 1)],
        applied: 4,
        hardState: { term: 1, vote: 0n, commit: 4 },
      }),
    );
    member.receive(append(2, 2, 1, [entry(3, 1), entry(4, 1), entry(5, 1), entry(6, 2)], 6));
    expect(member.raft.commit).toBe(6);
    expect(member.lastTo(2n, 'appendReply')?.match).toBe(6);
    member.receive(append(2, 1, 1, [entry(2, 1)]));
    expect(member.lastTo(2n, 'appendReply')?.match).toBe(6);
    member.receive(append(2, 2, 1, [entry(3, 2), entry(4, 2)]));
    expect(member.raft.status().invalidMessages).toBe(1);
  });

  test('leaders and candidates of an older term are sent the current term', () => {
    const member = new RaftHarness(initialState(3, [], { hardState: { term: 5, vote: 0n, commit: 1 } }));
    expect(member.receive(append(3, 1, 1, []))).toMatchObject([{ type: 'heartbeatReply', term: 5, round: 0 }]);
    expect(
      member.receive({ type: 'vote', from: 3n, to: 1n, term: 4, lastIndex: 1, lastTerm: 1, transfer: false }),
    ).toMatchObject([{ type: 'voteReply', term: 5, granted: false }]);
    expect(member.receive({ type: 'voteReply', from: 3n, to: 1n, term: 4, granted: true })).toEqual([]);
  });

  test('committed bytes per turn and messages waiting for the disk are bounded', () => {
    const member = new RaftHarness(initialState(3));
    const big = [2, 3, 4, 5].map((index) => ({ ...entry(index, 1), payload: Buffer.alloc(applyBytesPerTurnMax / 2) }));
    for (const one of big) member.raft.step(append(1, one.index - 1, 1, [one], 5));
    const write = member.raft.takeReady()?.write;
    expect(write?.entries).toHaveLength(4);
    member.raft.persisted();
    expect(member.raft.takeReady()?.committed).toHaveLength(2);
    expect(member.raft.takeReady()?.committed).toHaveLength(2);
    member.autoSync = false;
    member.receive(append(2, 5, 1, [entry(6, 2)]));
    for (let i = 0; i < 2 * heldMessagesMax; i++) member.receive(append(2, 6, 2, []));
    expect(member.raft.status().pendingMessages).toBe(heldMessagesMax);
  });

  describe('while waiting for a snapshot', () => {
    const waiting = (entries: readonly Entry[]): RaftHarness =>
      new RaftHarness(
        initialState(3, [], {
          base: { index: 1, term: 1 },
          entries,
          applied: 0,
          needsSnapshot: true,
          hardState: { term: 1, vote: 0n, commit: 1 },
        }),
      );

    test('appends beyond the byte limit are dropped until the snapshot is installed', () => {
      const member = waiting([]);
      const payload = Buffer.alloc(logWaitingBytesMax / 64);
      const large = (index: number): Entry => ({ ...entry(index, 1), payload });
      for (let index = 2; index < 66; index++) {
        expect(member.receive(append(1, index - 1, 1, [large(index)], index))).toMatchObject([{ match: index }]);
      }
      expect(member.receive(append(1, 65, 1, [large(66)], 66))).toEqual([]);
      expect([member.raft.lastIndex, member.raft.commit]).toEqual([65, 65]);
      // The member still confirms rounds and requests a snapshot.
      expect(member.receive({ type: 'heartbeat', from: 2n, to: 1n, term: 1, commit: 65, round: 3 })).toMatchObject([
        { type: 'heartbeatReply', round: 3, needsSnapshot: true },
      ]);
      expect(member.receive(append(1, 65, 1, [], 65))).toMatchObject([{ accepted: true, match: 65 }]);
      // A conflicting suffix is replaced even at the limit, because that does not lengthen the log.
      const other = { ...large(65), term: 2 };
      expect(
        waiting(Array.from({ length: 64 }, (_, i) => large(i + 2))).receive(append(2, 64, 1, [other])),
      ).toMatchObject([{ accepted: true, match: 65 }]);
      const meta = { index: 65, term: 1, configuration: member.raft.configuration };
      expect(member.raft.beginInstall({ from: 2n, to: 1n, term: 1, meta })).toBeDefined();
      member.raft.finishInstall();
      member.turn();
      expect(member.receive(append(1, 65, 1, [large(66)], 66))).toMatchObject([{ accepted: true, match: 66 }]);
    });

    test('appends beyond the entry limit are dropped', { tags: ['slow'] }, () => {
      const payload = Buffer.from('a');
      const held = Array.from({ length: logWaitingEntriesMax - 1 }, (_, i) => ({ ...entry(i + 2, 1), payload }));
      const member = waiting(held);
      const last = logWaitingEntriesMax + 1;
      expect(member.receive(append(1, last - 1, 1, [entry(last, 1)]))).toMatchObject([{ match: last }]);
      expect(member.receive(append(1, last, 1, [entry(last + 1, 1)]))).toEqual([]);
      expect(member.raft.lastIndex).toBe(last);
    });
  });
});

test('an append that ends below its commit index commits only up to its last entry', shorterAppend);
