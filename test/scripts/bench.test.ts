/**
 * Smoke tests for `npm run bench`, and the lease guarantees that two benchmarks check on real processes.
 * @module-tag slow
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { withLeasehold } from '../../scripts/bench/clusters.ts';
import { comparisonTable } from '../../scripts/bench/compare/figures.ts';
import { runScenario } from '../../scripts/bench/late/scenario.ts';
import { expireTogether } from '../../scripts/bench/mass-expiry.ts';
import { parseOptions } from '../../scripts/bench/options.ts';
import { root } from '../../scripts/steps.ts';

test('peak runs every workload without a failed request', { timeout: 120_000 }, async () => {
  const args = ['--import=tsx', 'scripts/bench.ts', 'peak', '--target=leasehold', '--rounds=1', '--millis=50'];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: root });
  expect(stdout.match(/\| leasehold \| (?!0 )\d/g)).toHaveLength(7);
});

test('a ratio is the median of the ratios of the rounds', () => {
  const round = (operations) => ({ operations, seconds: 1, msMedian: 1, msP99: 2, memberCpuSeconds: 1 });
  const rounds = { leasehold: [200, 1_000, 4_000].map(round), etcd: [100, 2_000, 1_000].map(round) };
  expect(comparisonTable([{ name: 'put', rounds }], ['leasehold', 'etcd'])).toContain(
    '| put | leasehold | 1,000 | 1 | 2 | 1,000 | 2 | 0.5 |',
  );
});

test('a benchmark accepts only its own flags, with valid values', () => {
  expect(parseOptions(['--ttl=9'], { ttl: 5, rounds: 3 })).toEqual({ ttl: 9, rounds: 3 });
  expect(() => parseOptions(['--ttl=1'], { ttl: 5 })).toThrow('at least 2');
  expect(() => parseOptions(['--keys=1'], { ttl: 5 })).toThrow('--keys');
});

test.concurrent.each(['moved', 'killed', 'stopped'])(
  'abandoned leases expire, and none early, while the leader is %s',
  { timeout: 120_000 },
  async (fault) => {
    const groups = await runScenario({ target: 'leasehold', fault, ttlSeconds: 2, renewedLeases: 20 });
    expect(groups).toHaveLength(fault === 'killed' ? 2 : 1);
    for (const { lateSeconds, early, unexpired } of groups)
      expect({ count: lateSeconds.length, early, unexpired }).toEqual({
        count: 10,
        early: 0,
        unexpired: 0,
      });
  },
);

test('L4: leases that are due together expire promptly, and none early', async () => {
  const { early, lateMsMax } = await withLeasehold(1, (cluster) => expireTogether(cluster, 200, 8));
  expect(early).toBe(0);
  expect(lateMsMax).toBeLessThan(2_000);
});
