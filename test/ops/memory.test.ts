/** Which part of the memory the state may have. */
import { mkdir, writeFile } from 'node:fs/promises';
import { totalmem } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import {
  availableMemory,
  cachedFileBytes,
  countedQuota,
  heapFigures,
  holdsMore,
  memoryLimit,
  memoryReserve,
} from '../../src/ops/memory.ts';
import { scratchDirectory } from '../disk/scratch.ts';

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

test.each([
  ['no limit', 0, false],
  ['a limit beyond the machine', 2 ** 63, false],
  ['a limit', 512 * mebibyte, true],
])('with %s, what is left in the container counts: %s', (_, limitBytes, counts) => {
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(process, 'constrainedMemory').mockReturnValue(limitBytes);
  vi.spyOn(process, 'availableMemory').mockReturnValue(Number.NEGATIVE_INFINITY);
  expect(availableMemory() < 0).toBe(counts);
});

test.each([
  ['version 2', '0::/pod/a\n', 'pod/a', 'anon 9\nfile 50\ninactive_file 20\nactive_file 10\n'],
  ['version 2 in a container', '0::/\n', '', 'inactive_file 20\nactive_file 10\n'],
  [
    'version 1',
    '9:cpu:/\n4:memory:/pod/a\n0::/\n',
    'memory/pod/a',
    'inactive_file 1\nactive_file 2\ntotal_inactive_file 20\ntotal_active_file 10\n',
  ],
  ['version 1 in a container', '4:memory:/pod/a\n', 'memory', 'total_inactive_file 20\ntotal_active_file 10\n'],
])('files that a container keeps in memory are room, control groups of %s', async (_, groups, folder, stat) => {
  const root = await scratchDirectory();
  expect(cachedFileBytes(root)).toBe(0);
  for (const [path, text] of [
    ['proc/self/cgroup', groups],
    [join('sys/fs/cgroup', folder, 'memory.stat'), stat],
  ] as const) {
    await mkdir(dirname(join(root, path)), { recursive: true });
    await writeFile(join(root, path), text);
  }
  expect(cachedFileBytes(root)).toBe(30);
});
