/** The fraction of memory that the state may use. */
import { totalmem } from 'node:os';
import { expect, test } from 'vitest';
import { availableMemory, memoryLimit } from '../../../src/platform/memory.ts';
import { effectiveQuota, fitsInMemory, memoryReserve } from '../../../src/server/process/memory.ts';

const mebibyte = 2 ** 20;

test('the effective quota is limited by memory, unless the quota is disabled', () => {
  expect(effectiveQuota(2048 * mebibyte, 1000 * mebibyte)).toBe(600 * mebibyte);
  expect(effectiveQuota(100 * mebibyte, 1000 * mebibyte)).toBe(100 * mebibyte);
  expect(effectiveQuota(Number.POSITIVE_INFINITY, 1000 * mebibyte)).toBe(Number.POSITIVE_INFINITY);
});

test('a full quota and the reserve fit into the memory', () => {
  for (const limit of [256, 1024, 8192, 65_536].map((size) => size * mebibyte)) {
    const quota = effectiveQuota(1e15, limit);
    expect(fitsInMemory(quota, limit, limit)).toBe(true);
    expect(fitsInMemory(limit - memoryReserve(limit), limit, limit)).toBe(true);
    expect(fitsInMemory(limit - memoryReserve(limit) + 1, limit, limit)).toBe(false);
  }
});

test('the memory limit and the available memory are plausible', () => {
  expect(memoryLimit()).toBeLessThanOrEqual(totalmem());
  expect(availableMemory()).toBeGreaterThan(mebibyte);
  expect(availableMemory()).toBeLessThanOrEqual(memoryLimit());
});
