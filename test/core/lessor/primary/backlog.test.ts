/** The primary while committed entries are not yet applied (L19). */
import { expect, test } from 'vitest';
import { clearCommandsInFlightMax } from '../../../../src/base/limits.ts';
import { PendingWrites, pendingWritesMax } from '../../../../src/core/lessor/primary/pending-writes.ts';
import { del, put, txn } from '../../state/support/commands.ts';
import { PrimaryHarness } from './harness.ts';

test('a renewal overtakes a time-to-live query of its lease that waits for the read index', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 10_000);
  harness.query('ttl', 7n, 'timeToLive').query('renewal', 7n);
  expect(harness.confirm(harness.ticket, harness.index + 1).takeResults()).toEqual(['renewal=10000']);
  expect(harness.apply().takeResults()).toEqual(['ttl=10000']);
});

test('a deferred renewal proceeds at the grant of its lease, ahead of later ones', () => {
  const harness = new PrimaryHarness().lead();
  const readIndex = harness.index + 2;
  expect(harness.query('a', 7n).confirm(harness.ticket, readIndex).takeResults()).toEqual([]);
  expect(harness.grant(7n, 10_000).query('b', 7n).confirm(harness.ticket, readIndex).takeResults()).toEqual([
    'a=10000',
    'b=10000',
  ]);
  expect(harness.apply().takeResults()).toEqual([]);
  expect(
    harness
      .query('c', 7n)
      .confirm(harness.ticket, readIndex + 1)
      .takeResults(),
  ).toEqual(['c=10000']);
});

test('a demotion returns the deferred queries', () => {
  const harness = new PrimaryHarness().lead().query('a', 7n);
  expect(harness.confirm(harness.ticket, harness.index + 1).takeResults()).toEqual([]);
  expect(harness.primary.demote()).toEqual(['a']);
});

test('overlapping revokes that are denied do not starve a renewal', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 10_000);
  harness.primary.onRevokeProposed(7n);
  expect(harness.query('a', 7n).confirm().takeResults()).toEqual([]);
  harness.primary.onRevokeProposed(7n);
  harness.query('b', 7n).confirm();
  harness.primary.onRevokeApplied(7n);
  expect(harness.takeResults()).toEqual(['a=10000']);
});

test('each clear releases its renewal when it is committed, however many are unapplied', () => {
  const harness = new PrimaryHarness().lead();
  const ids = Array.from({ length: 2 * clearCommandsInFlightMax }, (_, n) => BigInt(n + 1));
  for (const id of ids) harness.grant(id, 60_000);
  let { index } = harness.advance(31_000);
  for (const id of ids) {
    expect(harness.query('a', id).confirm(harness.ticket, index).takeResults()).toEqual([]);
    for (const clear of harness.primary.decideClears()) harness.primary.onProposed(clear, ++index, harness.term);
    harness.primary.commitTo(index - 1);
    expect(harness.takeResults()).toEqual([]);
    harness.primary.commitTo(index);
    expect(harness.takeResults()).toEqual(['a=60000']);
  }
});

test('a pending checkpoint still blocks a renewal after its clear could not be proposed', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 60_000).advance(30_000).query('a', 7n).confirm();
  for (let attempt = 0; attempt < 2; attempt++) {
    expect(harness.takeResults()).toEqual([]);
    const clears = harness.primary.decideClears();
    expect(clears).toHaveLength(1);
    for (const clear of clears) harness.primary.onProposalDropped(clear);
  }
});

test('pending writes include ranges and both branches of nested transactions, until their entry is applied', () => {
  const writes = new PendingWrites();
  const written = () => [...'abcdefz'].filter((key) => writes.mayWrite(key)).join('');
  writes.onProposed(del('a', 'c'), 1);
  expect(written()).toBe('ab');
  writes.onProposed(txn([], [put('d', 'v')], [txn([], [], [del('f', '\0')])]), 2);
  expect(written()).toBe('abdfz');
  writes.appliedTo(1);
  expect(written()).toBe('dfz');
  writes.appliedTo(2);
  expect(written()).toBe('');
});

test('beyond the limit of pending writes, every key counts as written until the untracked entry is applied', () => {
  const writes = new PendingWrites();
  for (let n = 0; n < pendingWritesMax; n++) writes.onProposed(put('a', 'v'), 1);
  expect(writes.mayWrite('z')).toBe(false);
  writes.onProposed(put('b', 'v'), 2);
  writes.appliedTo(1);
  writes.onProposed(put('c', 'v'), 3);
  expect(writes.mayWrite('z')).toBe(true);
  writes.appliedTo(2);
  expect([writes.mayWrite('c'), writes.mayWrite('z')]).toEqual([true, false]);
});
