import { describe, expect, test } from 'vitest';
import { entry, initialState, RaftHarness } from './support/harness.ts';

describe('Raft', () => {
  test('after a restart, entries are applied up to the stored commit index', () => {
    const member = new RaftHarness(
      initialState(3, [entry(2, 1), entry(3, 1)], { hardState: { term: 1, vote: 0n, commit: 2 } }),
    );
    expect(member.applied.map(({ index }) => index)).toEqual([2]);
    const ahead = new RaftHarness(initialState(3, [entry(2, 1), entry(3, 1)], { applied: 3 }));
    expect([ahead.applied.length, ahead.raft.commit]).toEqual([0, 3]);
  });

  test('R13: an inconsistent state on disk fails an assertion', () => {
    const commit5 = { hardState: { term: 1, vote: 0n, commit: 5 } };
    expect(() => new RaftHarness(initialState(3, [], commit5))).toThrow('R13');
    expect(
      () => new RaftHarness(initialState(3, [entry(2, 4)], { hardState: { term: 3, vote: 0n, commit: 1 } })),
    ).toThrow('R13');
    expect(
      () => new RaftHarness(initialState(3, [], { base: { index: 4, term: 1 }, entries: [], applied: 2 })),
    ).toThrow('R13');
  });

  test('the commit index is written only together with other changes', () => {
    const member = new RaftHarness(initialState(3));
    const append = {
      type: 'append',
      from: 2n,
      to: 1n,
      term: 1,
      prevIndex: 1,
      prevTerm: 1,
      entries: [entry(2, 1)],
      commit: 1,
      round: 0,
    } as const;
    member.receive(append);
    expect(member.writes.at(-1)?.hardState).toBeUndefined();
    member.receive({ type: 'heartbeat', from: 2n, to: 1n, term: 1, commit: 2, round: 0 });
    expect(member.writes).toHaveLength(1);
    member.receive({ ...append, prevIndex: 2, entries: [entry(3, 1)] });
    expect(member.writes.at(-1)).toEqual({ hardState: { term: 1, vote: 0n, commit: 2 }, entries: [entry(3, 1)] });
  });

  test('entries that arrive during a write are batched into the next one', () => {
    const member = new RaftHarness(initialState(3));
    member.autoSync = false;
    const append = (prevIndex: number) =>
      ({
        type: 'append',
        from: 2n,
        to: 1n,
        term: 1,
        prevIndex,
        prevTerm: 1,
        entries: [entry(prevIndex + 1, 1)],
        commit: 1,
        round: 0,
      }) as const;
    for (const prevIndex of [1, 2, 3]) member.receive(append(prevIndex));
    expect(member.writes.map((write) => write?.entries.length)).toEqual([1]);
    member.sync();
    member.turn();
    expect(member.writes.map((write) => write?.entries.length)).toEqual([1, 2]);
    expect(() => {
      member.sync();
      member.sync();
    }).toThrow('a WAL write must be in flight');
  });

  test('only applied entries can be compacted', () => {
    const member = new RaftHarness(
      initialState(3, [entry(2, 1), entry(3, 1)], { hardState: { term: 1, vote: 0n, commit: 2 } }),
    );
    expect(() => member.raft.compact(3)).toThrow('beyond the applied index');
    member.raft.compact(2);
    member.raft.compact(1);
    expect([member.raft.base, member.raft.termAt(1)]).toEqual([{ index: 2, term: 1 }, undefined]);
    expect([member.raft.indexBeforeTail(10, 100), member.raft.indexBeforeTail(0, 100)]).toEqual([2, 3]);
  });

  test('a single member elects itself at the first tick and confirms rounds immediately', () => {
    const member = new RaftHarness(initialState(1));
    member.tick();
    expect([member.raft.role, member.raft.commit]).toEqual(['leader', 2]);
    member.raft.readIndex();
    member.turn();
    expect(member.last?.readState).toEqual({ upTo: 1, index: 2, term: 2 });
    member.tick(50);
    expect(member.raft.role).toBe('leader');
  });

  test('an idle member has no Ready', () => {
    const member = new RaftHarness(initialState(3));
    expect(member.raft.takeReady()).toBeUndefined();
  });
});
