/** Which part of the memory the state may have. */
import { totalmem } from 'node:os';
import { expect, test } from 'vitest';
import { countedQuota, heapFigures, holdsMore, memoryReserve } from '../../src/ops/memory.ts';
import { availableMemory, memoryLimit } from '../../src/platform/memory.ts';

const mebibyte = 2 ** 20;

test('the quota that counts is the lesser of the flag and most of the memory; none stays none', () => {
  expect(countedQuota(2048 * mebibyte, 1000 * mebibyte)).toBe(600 * mebibyte);
  expect(countedQuota(100 * mebibyte, 1000 * mebibyte)).toBe(100 * mebibyte);
  expect(countedQuota(Number.POSITIVE_INFINITY, 1000 * mebibyte)).toBe(Number.POSITIVE_INFINITY);
});

test('a full quota and the reserve fit into the memory', () => {
  for (const limit of [256, 1024, 8192, 65_536].map((size) => size * mebibyte)) {
    const quota = countedQuota(1e15, limit);
    expect(holdsMore(quota, limit, limit)).toBe(true);
    expect(holdsMore(limit - memoryReserve(limit), limit, limit)).toBe(true);
    expect(holdsMore(limit - memoryReserve(limit) + 1, limit, limit)).toBe(false);
  }
});

test('this machine has a limit, and some of it left', () => {
  expect(memoryLimit()).toBeLessThanOrEqual(totalmem());
  expect(availableMemory()).toBeGreaterThan(mebibyte);
  expect(availableMemory()).toBeLessThanOrEqual(memoryLimit());
  expect(heapFigures().usedBytes).toBeLessThan(heapFigures().limitBytes);
});
