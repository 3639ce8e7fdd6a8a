import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { scratchDirectory } from '../storage/scratch.ts';
import { simulatePlatform } from './simulate.ts';

const totalBytes = 16 * 2 ** 30;
const freeBytes = 88 * 2 ** 20;
vi.mock('node:os', async (original) => ({
  ...(await original()),
  totalmem: () => totalBytes,
  freemem: () => freeBytes,
}));

test.each(['darwin', 'win32'])('on %s, little free memory does not reject growth', async (platform) => {
  simulatePlatform(platform);
  const { fitsInMemory } = await import('../../src/server/process/memory.ts');
  expect(fitsInMemory(2 * 2 ** 30)).toBe(true);
  expect(fitsInMemory(totalBytes)).toBe(false);
});

const v2 = '0::/slice/unit\n';
const v1 = '9:cpu:/\n4:memory:/slice/unit\n0::/\n';
const unlimitedV1 = '9223372036854771712';

test.each([
  ['no limit', v2, { 'slice/unit/memory.max': 'max' }, totalBytes, freeBytes],
  [
    'a limit with page cache',
    v2,
    {
      'slice/unit/memory.max': 1000,
      'slice/unit/memory.current': 900,
      'slice/unit/memory.stat': 'file 50\ninactive_file 20\nactive_file 10\nslab_reclaimable 400\nslab_unreclaimable 7',
    },
    1000,
    530,
  ],
  [
    'a throttling limit',
    v2,
    { 'slice/unit/memory.max': 1000, 'slice/unit/memory.high': 800, 'slice/unit/memory.current': 900 },
    800,
    0,
  ],
  [
    'a limit on the parent',
    v2,
    { 'slice/unit/memory.max': 'max', 'slice/memory.max': 1000, 'slice/memory.current': 400 },
    1000,
    600,
  ],
  [
    'a parent that siblings have filled',
    v2,
    { 'slice/unit/memory.max': 500, 'slice/memory.max': 1000, 'slice/memory.current': 950 },
    500,
    50,
  ],
  ['a container', '0::/\n', { 'memory.max': 1000, 'memory.current': 100 }, 1000, 900],
  [
    'a soft limit of version 1',
    v1,
    { 'memory/slice/unit/memory.limit_in_bytes': unlimitedV1, 'memory/slice/unit/memory.soft_limit_in_bytes': 10 },
    totalBytes,
    freeBytes,
  ],
  [
    'a container of version 1',
    v1,
    {
      'memory/memory.limit_in_bytes': 1000,
      'memory/memory.usage_in_bytes': 900,
      'memory/memory.stat': 'active_file 2\ntotal_inactive_file 20\ntotal_active_file 10',
      'memory/memory.kmem.usage_in_bytes': 400,
    },
    1000,
    530,
  ],
])('on Linux, with %s', async (_, membership, files, limit, available) => {
  const root = await scratchDirectory();
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  };
  write('proc/self/cgroup', membership);
  for (const [path, value] of Object.entries(files)) write(`sys/fs/cgroup/${path}`, `${value}\n`);
  simulatePlatform('linux');
  const { availableMemory, memoryLimit } = await import('../../src/platform/memory.ts');
  expect([memoryLimit(root), availableMemory(root)]).toEqual([limit, available]);
});
