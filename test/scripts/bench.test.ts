/**
 * Smoke tests for `npm run bench`, and the lease guarantees that two benchmarks check on real processes.
 * @module-tag extended
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { metric } from '../../cluster/launcher/member-process.ts';
import { withLeasehold } from '../../scripts/bench/clusters.ts';
import { renderChart } from '../../scripts/bench/compare/chart.ts';
import { comparisonTable } from '../../scripts/bench/compare/figures.ts';
import { runGoLoad } from '../../scripts/bench/go-load.ts';
import { runScenario } from '../../scripts/bench/late/scenario.ts';
import { expireTogether } from '../../scripts/bench/mass-expiry.ts';
import { parseOptions } from '../../scripts/bench/options.ts';
import { root } from '../../scripts/steps.ts';

test.each([
  ['freshness --target=leasehold --rounds=5', 3],
  ['round-trips --target=leasehold --delay=1 --millis=50', 11],
  ['failover --rounds=1', 2],
  ['power --target=leasehold --busy=0', 1],
  ['capacity --only=watchers --watchers=20 --millis=50', 3],
  ['stock --target=leasehold --only=footprint --rounds=1', 3],
])('%s prints its table', { timeout: 300_000 }, async (line, rows) => {
  const args = ['scripts/bench.ts', ...line.split(' ')];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: root });
  expect(stdout.match(/^\| [^|]+ \| \d/gm)).toHaveLength(rows);
});

test('each lease call is measured once for each lease, and no lease is left', { timeout: 300_000 }, async () => {
  await withLeasehold(1, async (cluster) => {
    const load = { endpoints: cluster.endpoints, connections: 1, clients: 3, leases: 40, ttlSeconds: 600, pids: [] };
    for (const kind of ['grant', 'timeToLive', 'revoke'] as const) {
      expect(await runGoLoad({ ...load, kind })).toMatchObject({ operations: 40, errors: 0 });
      expect(await metric(await cluster.leader(), 'lease_active')).toBe(0);
    }
  });
});

const round = (operations) => ({ operations, seconds: 1, msMedian: 1, msP99: 2, memberCpuSeconds: 1, memoryMib: 90 });

test('a ratio is the median of the ratios of the rounds, with their range', () => {
  const rounds = { leasehold: [200, 1_000, 4_000].map(round), etcd: [100, 2_000, 1_000].map(round) };
  expect(comparisonTable([{ name: 'put', rounds }], ['leasehold', 'etcd'])).toContain(
    '| put | leasehold | 1,000 | 1 | 2 | 1,000 | 90 | 2 (0.5–4) | 0.5 (0.25–2) |',
  );
});

test('the chart compares each row by its own figure, and its scale includes the losses', () => {
  const rounds = { leasehold: [{ ...round(300), msMedian: 2 }], etcd: [round(100)] };
  const results = ['latency', 'cpu'].map((compareBy) => ({ name: compareBy, compareBy, rounds }));
  const idle = [
    { target: 'leasehold', cpuPercent: 1, memoryMib: 100, privateMib: 40 },
    { target: 'etcd', cpuPercent: 2, memoryMib: 30, privateMib: 10 },
  ];
  const svg = renderChart(results, idle, 'etcd');
  expect(svg.match(/(?<=>)[\d.]+(?=<)/g)).toEqual(['0.50', '3.0', '3.0', '2.0', '0.30']);
  expect(svg).toContain('× 0.25');
});

test('a benchmark accepts only its own flags, with valid values', () => {
  expect(parseOptions([['ttl', '9']], { ttl: 5, rounds: 3 })).toEqual({ ttl: 9, rounds: 3 });
  expect(() => parseOptions([['ttl', '1']], { ttl: 5 })).toThrow('at least 2');
  expect(() => parseOptions([['keys', '1']], { ttl: 5 })).toThrow('--keys');
});

test.concurrent.each(['moved', 'killed', 'stopped'])(
  'abandoned leases expire, and none early, while the leader is %s',
  { timeout: 120_000 },
  async (fault) => {
    const groups = await runScenario({ target: 'leasehold', fault, ttlSeconds: 2, renewedLeases: 20 });
    expect(groups).toHaveLength(fault === 'killed' ? 2 : 1);
    for (const { lateSeconds, early, unexpired } of groups) {
      expect({ count: lateSeconds.length, early, unexpired }).toEqual({
        count: 10,
        early: 0,
        unexpired: 0,
      });
    }
  },
);

test('L4: leases that are due together expire promptly, and none early', { timeout: 120_000 }, async () => {
  const { early, lateMsMax } = await withLeasehold(1, (cluster) => expireTogether(cluster, 200, 8));
  expect(early).toBe(0);
  expect(lateMsMax).toBeLessThan(2_000);
});
