/** Tests that an idle node requests a turn for work that must not wait for the next tick. */
import { expect, test, vi } from 'vitest';
import { checkpointEveryMs } from '../../src/base/limits.ts';
import { PrimaryHarness } from '../lessor/primary/harness.ts';
import { NodeHarness } from './harness.ts';

/** Runs a turn after `ms`, and returns the delays that it requested. */
function delaysAfter(harness: NodeHarness, ms: number): number[] {
  harness.nowMs += ms;
  harness.wakeDelays.length = 0;
  return harness.turn().wakeDelays;
}

test('L4: turns are frequent until the expiry clock has caught up after a stall', () => {
  const harness = new NodeHarness();
  expect(delaysAfter(harness, 400)).toEqual([20]);
  expect(delaysAfter(harness, 20)).toEqual([20]);
  expect(delaysAfter(harness, 20)).toEqual([]);
});

test('deferred hashing continues between ticks until it is complete', () => {
  const harness = new NodeHarness();
  const hashMoreKeys = vi.spyOn(harness.node.machine, 'hashMoreKeys').mockReturnValueOnce(true);
  expect(delaysAfter(harness.tick(), 5)).toEqual([15]);
  expect(delaysAfter(harness, 15)).toEqual([]);
  expect(hashMoreKeys).toHaveBeenCalledTimes(2);
});

test('a freeze shows in the status without a tick', () => {
  const harness = new NodeHarness().lead().ack().propose({ type: 'freeze', forMs: 5_000, by: '', why: '' }).ack();
  expect(harness.node.status().frozenLeftMs).toBe(5_000);
});

test('a clear is due immediately, unless the last one could not be proposed', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 60_000).advance(31_000);
  const { primary } = harness;
  expect([harness.query('a', 7n).confirm().takeResults(), primary.hasClearRequests]).toEqual([[], true]);
  for (const clear of primary.decideClears()) primary.onProposalDropped(clear);
  expect([harness.takeResults(), primary.hasClearRequests]).toEqual([[], false]);
});

test('L4: an overdue lease is due at the end of the grace period', () => {
  const harness = new PrimaryHarness({}, 1_000).lead().grant(7n, 100).advance(950);
  expect(harness.primary.nextDueMs(harness.nowMs + 100)).toBe(harness.nowMs + 50);
});

test('rate-limited checkpoints are due when the next batch is allowed', () => {
  const harness = new PrimaryHarness({ checkpointLeasesPerSecondMax: 10 }).lead();
  harness.grant(1n, 60_000).grant(2n, 60_000).advance(30_000);
  expect(harness.primary.nextDueMs(harness.nowMs + 200)).toBe(harness.nowMs + checkpointEveryMs);
});
