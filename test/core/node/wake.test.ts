/** Tests that an idle node requests a turn for work that must not wait for the next tick. */
import { expect, test } from 'vitest';
import { PrimaryHarness } from '../lessor/primary/harness.ts';

test('a clear is due immediately, unless the last one could not be proposed', () => {
  const harness = new PrimaryHarness().lead().grant(7n, 60_000).advance(31_000);
  const { primary } = harness;
  expect([harness.query('a', 7n).confirm().takeResults(), primary.hasClearRequests]).toEqual([[], true]);
  for (const clear of primary.decideClears()) primary.onProposalDropped(clear);
  expect([harness.takeResults(), primary.hasClearRequests]).toEqual([[], false]);
});
