/** Tests the formulas for renewal times and deadlines. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  catchUpMs,
  deadlineResolutionMs,
  firstDueMs,
  marginMs,
  nextDueMs,
  periodMs,
  reconnectBackoffMs,
  renewalResolutionMs,
  responseTimeoutMs,
} from '../../../src/client/lease/timing.ts';

const ttlMs = fc.integer({ min: 1, max: 400 * 24 * 3_600_000 });

test('the margin is 2/500 of the TTL plus an allowance for late timers', async () => {
  expect([500, 1_000, 10_000, 60_000].map(marginMs)).toEqual([2 + 25, 4 + 50, 40 + 50, 240 + 50]);
  await fc.assert(fc.property(ttlMs, (ttl) => marginMs(ttl) >= (ttl * 2) / 500 && marginMs(ttl) <= ttl + 1));
});

test('renewals stay in phase, 0.5 to 1.5 periods apart', async () => {
  await fc.assert(
    fc.property(ttlMs, fc.double({ min: 0, max: 5, noNaN: true }), (ttl, late) => {
      const dueMs = 1_000_000;
      const sentMs = dueMs + late * periodMs(ttl);
      const next = nextDueMs(dueMs, sentMs, ttl);
      const periods = (next - dueMs) / periodMs(ttl);
      expect(Math.abs(periods - Math.round(periods))).toBeLessThan(1e-6);
      expect((next - sentMs) / periodMs(ttl)).toBeGreaterThan(0.5 - 1e-6);
      expect((next - sentMs) / periodMs(ttl)).toBeLessThan(1.5 + 1e-6);
    }),
  );
});

test('the first renewal lies in the second half of a period', () => {
  expect(firstDueMs(100, 3_000, 0)).toBe(600);
  expect(firstDueMs(100, 3_000, 0.999)).toBeLessThan(1_100);
});

test('a missed renewal is immediate if urgent, and otherwise within half a period', () => {
  expect(catchUpMs(0, 500, 900, 3_000)).toBe(500);
  expect(catchUpMs(0, 500, 1_000, 3_000)).toBe(750);
  expect(catchUpMs(-4_000, 500, 1_000, 3_000)).toBe(750);
  expect(catchUpMs(900, 500, 2_000, 3_000)).toBe(700);
});

test('resolutions are powers of two and small relative to the TTL', async () => {
  await fc.assert(
    fc.property(ttlMs, (ttl) => {
      for (const resolution of [renewalResolutionMs(ttl), deadlineResolutionMs(ttl)]) {
        expect(Number.isInteger(Math.log2(resolution))).toBe(true);
        expect(resolution).toBeLessThanOrEqual(Math.max(1, ttl / 48));
      }
    }),
  );
});

test('timeouts and backoff allow several attempts within a TTL', () => {
  expect([1_000, 10_000, 60_000].map(responseTimeoutMs)).toEqual([250, 2_500, 3_000]);
  expect(reconnectBackoffMs(0, 60_000, 0.5)).toBe(50);
  expect(reconnectBackoffMs(99, 60_000, 0.5)).toBe(2_000);
  expect(reconnectBackoffMs(99, 1_000, 0.5)).toBe(125);
});
