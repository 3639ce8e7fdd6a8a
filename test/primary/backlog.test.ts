/** The primary while committed entries are not yet applied (L19). */
import { expect, test } from 'vitest';
import { clearCommandsInFlightMax } from '../../src/base/limits.ts';
import { PendingWrites, pendingWritesMax } from '../../src/primary/pending-writes.ts';
import { del, put, txn } from '../state/commands.ts';
import { Bench } from './bench.ts';

test('a renewal overtakes a time-to-live query of its lease that waits for the read index', () => {
  const bench = new Bench().lead().grant(7n, 10_000);
  bench.ask('ttl', 7n, 'timeToLive').ask('renewal', 7n);
  expect(bench.round(bench.ticket, bench.index + 1).said()).toEqual(['renewal=10000']);
  expect(bench.apply().said()).toEqual(['ttl=10000']);
});

test('a renewal does not overtake a deferred renewal of its lease', () => {
  const bench = new Bench().lead();
  const readIndex = bench.index + 2;
  expect(bench.ask('a', 7n).round(bench.ticket, readIndex).said()).toEqual([]);
  expect(bench.grant(7n, 10_000).ask('b', 7n).round(bench.ticket, readIndex).said()).toEqual([]);
  expect(bench.apply().said()).toEqual(['a=10000', 'b=10000']);
  expect(
    bench
      .ask('c', 7n)
      .round(bench.ticket, readIndex + 1)
      .said(),
  ).toEqual(['c=10000']);
});

test('a demotion returns the deferred queries', () => {
  const bench = new Bench().lead().ask('a', 7n);
  expect(bench.round(bench.ticket, bench.index + 1).said()).toEqual([]);
  expect(bench.primary.demote()).toEqual([{ key: 'a' }]);
});

test('overlapping revokes that are denied do not starve a renewal', () => {
  const bench = new Bench().lead().grant(7n, 10_000);
  bench.primary.revokeProposed(7n);
  expect(bench.ask('a', 7n).round().said()).toEqual([]);
  bench.primary.revokeProposed(7n);
  bench.ask('b', 7n).round();
  bench.primary.revokeSettled(7n);
  expect(bench.said()).toEqual(['a=10000']);
});

test('each clear releases its renewal when it is committed, however many are unapplied', () => {
  const bench = new Bench().lead();
  const ids = Array.from({ length: 2 * clearCommandsInFlightMax }, (_, n) => BigInt(n + 1));
  for (const id of ids) bench.grant(id, 60_000);
  let { index } = bench.pass(31_000);
  for (const id of ids) {
    expect(bench.ask('a', id).round(bench.ticket, index).said()).toEqual([]);
    for (const clear of bench.primary.decideClears()) bench.primary.proposed(clear, ++index, bench.term);
    bench.primary.committed(index - 1);
    expect(bench.said()).toEqual([]);
    bench.primary.committed(index);
    expect(bench.said()).toEqual(['a=60000']);
  }
});

test('a pending checkpoint still blocks a renewal after its clear could not be proposed', () => {
  const bench = new Bench().lead().grant(7n, 60_000).pass(30_000).ask('a', 7n).round();
  for (let attempt = 0; attempt < 2; attempt++) {
    expect(bench.said()).toEqual([]);
    const clears = bench.primary.decideClears();
    expect(clears).toHaveLength(1);
    for (const clear of clears) bench.primary.undecided(clear);
  }
});

test('pending writes include ranges and both branches of nested transactions, until their entry is applied', () => {
  const writes = new PendingWrites();
  const written = () => [...'abcdefz'].filter((key) => writes.mayWrite(key)).join('');
  writes.proposed(del('a', 'c'), 1);
  expect(written()).toBe('ab');
  writes.proposed(txn([], [put('d', 'v')], [txn([], [], [del('f', '\0')])]), 2);
  expect(written()).toBe('abdfz');
  writes.applied(1);
  expect(written()).toBe('dfz');
  writes.applied(2);
  expect(written()).toBe('');
});

test('beyond the limit of pending writes, every key counts as written until the untracked entry is applied', () => {
  const writes = new PendingWrites();
  for (let n = 0; n < pendingWritesMax; n++) writes.proposed(put('a', 'v'), 1);
  expect(writes.mayWrite('z')).toBe(false);
  writes.proposed(put('b', 'v'), 2);
  writes.applied(1);
  writes.proposed(put('c', 'v'), 3);
  expect(writes.mayWrite('z')).toBe(true);
  writes.applied(2);
  expect([writes.mayWrite('c'), writes.mayWrite('z')]).toEqual([true, false]);
});
