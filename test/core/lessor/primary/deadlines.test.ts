import { expect, test } from 'vitest';
import { leaseTtlSecondsMax } from '../../../../src/base/limits.ts';
import {
  addDriftMs,
  checkpointRemainingMs,
  renewalDeadlineMs,
  timeToLiveMs,
} from '../../../../src/core/lessor/primary/deadlines.ts';

test('a TTL is extended by exactly 1/500, rounded up (M43)', () => {
  expect([1, 499, 500, 501, 60_000].map(addDriftMs)).toEqual([2, 500, 501, 503, 60_120]);
  const largest = leaseTtlSecondsMax * 1_000;
  expect(addDriftMs(largest)).toBe(9_018_000_000_000);
  expect(addDriftMs(largest - 1)).toBe(9_017_999_999_999);
});

test('a renewal deadline is the receipt time plus the extended TTL', () => {
  expect(renewalDeadlineMs(10.5, 1_000)).toBe(1_012.5);
});

test('the reported TTL equals the granted TTL after a renewal and is negative after the deadline', () => {
  for (const ttl of [1, 2, 333, 5_000, 60_000, 9e12]) {
    expect(timeToLiveMs(renewalDeadlineMs(7.25, ttl), 7.25)).toBe(ttl);
  }
  expect(timeToLiveMs(1_000, 1_000)).toBe(0);
  expect(timeToLiveMs(1_000, 1_001)).toBe(-1);
});

test('L6: a checkpoint is rounded up and lies between 1 ms and the granted TTL', () => {
  expect(checkpointRemainingMs(1_002, 0, 60_000)).toBe(1_000);
  expect(checkpointRemainingMs(1_002.1, 0, 60_000)).toBe(1_001);
  expect(checkpointRemainingMs(5, 9, 60_000)).toBe(1);
  expect(checkpointRemainingMs(90_000, 0, 60_000)).toBe(60_000);
});
