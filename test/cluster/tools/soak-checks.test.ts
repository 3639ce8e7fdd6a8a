/** The checks of `npm run chaos -- --soak`, on constructed samples and errors. */
import { expect, test } from 'vitest';
import { checkClientErrors, type Period } from '../../../cluster/chaos/soak/client-errors.ts';
import { checkGrowth, type Usage } from '../../../cluster/chaos/soak/growth.ts';

const level: Usage = { heapKiB: 30_000, openFiles: 40, dataFiles: 20, metricSeries: 2_000 };
const findGrowth = (change: (n: number) => Partial<Usage>, length = 18): readonly string[] =>
  checkGrowth(Array.from({ length }, (_, n) => ({ ...level, ...change(n) }))).violations;

test.each([
  ['heapKiB', 400, 'growth of 2400, above the limit of 2048: 31200, 33600, 36000 KiB of heap'],
  ['openFiles', 2, 'growth of 12, above the limit of 8: 46, 58, 70 open files'],
  ['dataFiles', 2, 'growth of 12, above the limit of 8: 26, 38, 50 files in the data directory'],
  ['metricSeries', 10, 'growth of 60, above the limit of 40: 2030, 2090, 2150 metric series'],
] as const)('steady growth of %s is a violation', (resource, step, text) => {
  expect(findGrowth((n) => ({ [resource]: level[resource] + n * step }))).toEqual([`${text}, by third of the run`]);
});

test('growth during the warm-up, a brief peak and a decline are not violations', () => {
  expect(findGrowth((n) => ({ heapKiB: 5_000 * Math.min(n, 6) }))).toEqual([]);
  expect(findGrowth((n) => ({ openFiles: n >= 16 ? 500 : 40 }))).toEqual([]);
  expect(findGrowth((n) => ({ dataFiles: 100 - 5 * n }))).toEqual([]);
});

test('a run that is too short to show growth does not pass', () => {
  expect(findGrowth(() => ({}), 17)).toEqual([expect.stringContaining('growth is unchecked')]);
});

const periods: readonly Period[] = [
  { name: 'restart', fromMs: 0, toMs: 10_000, serving: ['a', 'b'], changesLeader: false },
  { name: 'no operation', fromMs: 10_000, toMs: 20_000, serving: ['a', 'b', 'c'], changesLeader: false },
  { name: 'kill', fromMs: 20_000, toMs: 30_000, serving: ['a', 'c'], changesLeader: true },
];
const refused = '14 UNAVAILABLE: No connection established';
const timedOut = '14 UNAVAILABLE: etcdserver: request timed out';

test.each([
  ['a restarting member is unavailable', 'c', 1_000, 1_001, refused],
  ['a request to a restarting member fails after the restart', 'c', 9_000, 11_000, timedOut],
  ['an endpoint without a member is unavailable', 'd', 15_000, 15_001, refused],
  ['a write times out while the leader changes', 'a', 19_000, 26_000, timedOut],
])('an error is explained if %s', (_, endpoint, sentMs, failedMs, message) => {
  expect(checkClientErrors([{ endpoint, sentMs, failedMs, message }], periods)).toEqual([]);
});

test.each([
  ['another member fails while a follower restarts', 'a', 1_000, timedOut, '0:01 (restart)'],
  ['a member is unavailable after its restart', 'c', 11_000, refused, '0:11 (no operation)'],
  [
    'a restarting member rejects a valid token',
    'c',
    1_000,
    '16 UNAUTHENTICATED: etcdserver: invalid auth token',
    '0:01 (restart)',
  ],
  ['a follower refuses connections while the leader changes', 'a', 21_000, refused, '0:21 (kill)'],
])('an error is a violation if %s', (_, endpoint, atMs, message, when) => {
  expect(checkClientErrors([{ endpoint, sentMs: atMs, failedMs: atMs, message }], periods)).toEqual([
    `unexplained client error at ${when} from ${endpoint}: ${message}`,
  ]);
});
