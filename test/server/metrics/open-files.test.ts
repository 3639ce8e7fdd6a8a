/** @module-tag slow */
import { readdirSync, statSync } from 'node:fs';
import { expect, test, vi } from 'vitest';
import { countOpenFiles } from '../../../src/platform/proc.ts';
import { Metrics } from '../../../src/server/metrics/metrics.ts';

vi.mock('node:fs', { spy: true });

test.each([
  ['are not listed where Linux counts them', 20_000, 20_000, 0],
  ['are listed where it does not, excluding the descriptor used for listing', 0, 3, 1],
])('open files %s', (_, size, count, lists) => {
  vi.mocked(statSync).mockReturnValue({ size } as never);
  vi.mocked(readdirSync)
    .mockClear()
    .mockReturnValue(['0', '1', '2', '3'] as never);
  expect(countOpenFiles()).toBe(count);
  expect(readdirSync).toHaveBeenCalledTimes(lists);
});

test('process_open_fds uses that count instead of prom-client’s directory listing', async ({ skip }) => {
  skip(process.platform !== 'linux', 'only Linux has this metric');
  vi.mocked(statSync).mockReturnValue({ size: 20_000 } as never);
  const { registry } = new Metrics({ processMetrics: true });
  expect(await registry.getSingleMetricAsString('process_open_fds')).toMatch(/^process_open_fds 20000$/m);
});
