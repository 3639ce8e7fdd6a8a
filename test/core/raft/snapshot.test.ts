import { describe, expect, test } from 'vitest';
import type { SnapshotHeader } from '../../../src/core/raft/message.ts';
import { entry, initialState, RaftHarness, voters } from './support/harness.ts';

const header = (index: number, term = 1, overrides: Partial<SnapshotHeader> = {}): SnapshotHeader => ({
  from: 2n,
  to: 1n,
  term: 3,
  meta: { index, term, configuration: voters(3) },
  ...overrides,
});
const entries = [entry(2, 1), entry(3, 1), entry(4, 1)];

describe('snapshot installation', () => {
  test('R11: a log that contains the last entry of the snapshot keeps the entries after it', () => {
    const member = new RaftHarness(initialState(3, entries));
    expect(member.raft.beginInstall(header(3))).toEqual({
      hardState: { term: 3, vote: 0n, commit: 3 },
      entries: [entry(4, 1)],
    });
    member.raft.finishInstall();
    expect(member.turn()).toMatchObject([{ type: 'appendReply', to: 2n, accepted: true, match: 3 }]);
    expect(member.raft.status()).toMatchObject({
      base: { index: 3, term: 1 },
      lastIndex: 4,
      commit: 3,
      applying: 3,
      persistedIndex: 4,
    });
  });

  test('the whole log is discarded if that entry differs or is missing', () => {
    for (const [index, term] of [
      [3, 2],
      [9, 1],
    ] as const) {
      const member = new RaftHarness(initialState(3, entries));
      expect(member.raft.beginInstall(header(index, term))?.entries).toEqual([]);
      member.raft.finishInstall();
      expect(member.raft.status()).toMatchObject({
        base: { index, term },
        lastIndex: index,
        commit: index,
        applying: index,
      });
    }
  });

  test('M16: stale and malformed snapshots are rejected', () => {
    const member = new RaftHarness(initialState(3, entries, { hardState: { term: 3, vote: 0n, commit: 3 } }));
    expect(member.raft.beginInstall(header(3))).toBeUndefined();
    expect(member.raft.beginInstall(header(2))).toBeUndefined();
    expect(member.raft.beginInstall(header(4, 1, { term: 2 }))).toBeUndefined();
    expect(member.raft.beginInstall(header(4, 9))).toBeUndefined();
    expect(member.raft.beginInstall(header(4, 1, { from: 9n }))).toBeUndefined();
    expect(
      member.raft.beginInstall({
        ...header(4),
        meta: { index: 4, term: 1, configuration: { voters: [], learners: [] } },
      }),
    ).toBeUndefined();
    expect(member.raft.status().invalidMessages).toBe(3);
    expect(member.raft.beginInstall(header(4))).toBeDefined();
  });

  test('the member does not write, append, apply or campaign during an installation', () => {
    const member = new RaftHarness(initialState(3, entries));
    expect(member.raft.writeOutstanding).toBe(false);
    member.raft.beginInstall(header(9));
    expect(member.raft.writeOutstanding).toBe(true);
    expect(member.raft.beginInstall(header(10))).toBeUndefined();
    const append = {
      type: 'append',
      from: 2n,
      to: 1n,
      term: 3,
      prevIndex: 4,
      prevTerm: 1,
      entries: [entry(5, 3)],
      commit: 5,
      round: 0,
    } as const;
    expect(member.receive(append)).toEqual([]);
    // The new term is written with the snapshot, so the heartbeat response waits for it.
    expect(member.receive({ type: 'heartbeat', from: 2n, to: 1n, term: 3, commit: 4, round: 5 })).toEqual([]);
    expect([member.raft.commit, member.raft.lastIndex, member.applied.length, member.writes.length]).toEqual([
      1, 4, 0, 0,
    ]);
    member.tick(40);
    expect(member.raft.role).toBe('follower');
    member.raft.finishInstall();
    expect(member.turn()).toMatchObject([
      { type: 'heartbeatReply', round: 5 },
      { type: 'appendReply', match: 9 },
    ]);
  });

  test('a term that begins during the installation is written afterwards, and the old leader gets no response', () => {
    const member = new RaftHarness(initialState(3, entries));
    member.raft.beginInstall(header(9));
    member.receive({ type: 'heartbeat', from: 3n, to: 1n, term: 4, commit: 1, round: 0 });
    member.raft.finishInstall();
    expect(member.turn()).toEqual([expect.objectContaining({ type: 'heartbeatReply', to: 3n, term: 4 })]);
    expect(member.writes.at(-1)?.hardState).toEqual({ term: 4, vote: 0n, commit: 9 });
  });

  test('a WAL write in flight must complete first', () => {
    const member = new RaftHarness(initialState(3));
    member.autoSync = false;
    member.receive({
      type: 'append',
      from: 2n,
      to: 1n,
      term: 3,
      prevIndex: 1,
      prevTerm: 1,
      entries: [entry(2, 3)],
      commit: 1,
      round: 0,
    });
    expect(member.raft.writeOutstanding).toBe(true);
    expect(member.raft.beginInstall(header(9))).toBeUndefined();
    member.sync();
    expect(member.raft.beginInstall(header(9))).toBeDefined();
  });

  test('a member without state accepts a snapshot at or above its log base, even below its commit index', () => {
    const lost = () =>
      new RaftHarness(
        initialState(3, [], {
          base: { index: 2, term: 1 },
          entries: [entry(3, 1), entry(4, 1)],
          applied: 0,
          needsSnapshot: true,
          hardState: { term: 3, vote: 0n, commit: 4 },
        }),
      );
    const member = lost();
    member.tick(40);
    expect([member.raft.role, member.applied.length]).toEqual(['follower', 0]);
    member.receive({ type: 'heartbeat', from: 2n, to: 1n, term: 3, commit: 4, round: 0 });
    expect(member.lastTo(2n, 'heartbeatReply')?.needsSnapshot).toBe(true);
    expect(member.raft.beginInstall(header(1))).toBeUndefined();
    expect(member.raft.beginInstall(header(2))).toMatchObject({
      hardState: { commit: 4 },
      entries: [entry(3, 1), entry(4, 1)],
    });
    member.raft.finishInstall();
    member.turn();
    expect(member.applied.map(({ index }) => index)).toEqual([3, 4]);
    expect(lost().raft.beginInstall(header(3, 2))).toBeUndefined();
  });

  test('D6: a corrupt leader steps down, still acknowledges entries, and rejects snapshots below its applied index', () => {
    const member = new RaftHarness(initialState(3));
    const term = member.lead([2n, 3n]);
    member.raft.propose('commands', Buffer.from('x'));
    member.turn();
    member.ack(3n, 2);
    member.ack(2n, 3);
    expect(member.raft.applying).toBe(3);
    member.raft.discardState();
    expect(member.raft.role).toBe('follower');
    expect(member.turn()).toEqual([{ type: 'timeoutNow', from: 1n, to: 2n, term }]);
    member.tick(40);
    expect(member.raft.role).toBe('follower');
    const append = { type: 'append', from: 2n, to: 1n, term: term + 1, prevIndex: 3, prevTerm: term } as const;
    const responses = member.receive({ ...append, entries: [entry(4, term + 1)], commit: 4, round: 0 });
    expect(responses).toMatchObject([{ type: 'appendReply', accepted: true, match: 4, needsSnapshot: true }]);
    expect(member.raft.applying).toBe(3);
    expect(member.raft.beginInstall(header(2, term, { term: term + 1 }))).toBeUndefined();
    expect(member.raft.beginInstall(header(3, term, { term: term + 1 }))?.entries).toEqual([entry(4, term + 1)]);
    member.raft.finishInstall();
    member.turn();
    expect(member.applied.at(-1)?.index).toBe(4);
  });
});
