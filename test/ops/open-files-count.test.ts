import { readdirSync, statSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { openFiles } from '../../src/ops/open-files.ts';

vi.mock('node:fs', { spy: true });

test.each([
  ['are not listed where Linux counts them', 20_000, 20_000, 0],
  ['are listed where it does not, but for the list’s own', 0, 3, 1],
])('open files %s', (_, size, count, lists) => {
  vi.mocked(statSync).mockReturnValue({ size } as never);
  vi.mocked(readdirSync)
    .mockClear()
    .mockReturnValue(['0', '1', '2', '3'] as never);
  expect(openFiles()).toBe(count);
  expect(readdirSync).toHaveBeenCalledTimes(lists);
});
