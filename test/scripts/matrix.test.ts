/** Row selection, verdicts and the table of `npm run chaos:matrix`. */
import { expect, test } from 'vitest';
import { formatTable, isFailure } from '../../scripts/matrix/results.ts';
import { selectRows } from '../../scripts/matrix/rows.ts';

const names = (...words) => selectRows(words).map(({ name }) => name);
const [killed, compare, healthy] = selectRows(['leader-killed', 'flood-compare', 'healthy']);
const abandoned = (lifetimeMs, hasExpired = true) => ({ ttlMs: 5_000, slowestCallMs: 1_000, lifetimeMs, hasExpired });

test('words select rows, and opt-in rows need their full name', () => {
  expect(names('hung', 'healthy')).toEqual(['leader-hung-disk', 'follower-hung-disk', 'healthy']);
  expect(names()).not.toContain('healthy');
  expect(names('leader')).not.toContain('leader-frozen');
  expect(() => names('hung', 'typo')).toThrow('no row matches "typo"');
});

test.each([
  ['leasehold', { lost: 1, leaderChanges: 0 }, true, killed],
  ['leasehold', { lost: 0, leaderChanges: 1 }, false, killed],
  ['leasehold', { lost: 0, leaderChanges: 1 }, true, healthy],
  ['leasehold', { lost: 0, abandoned: abandoned(9_000) }, false, compare],
  ['leasehold', { lost: 0, abandoned: abandoned(9_001) }, true, compare],
  ['leasehold', { lost: 0, abandoned: abandoned(6_000, false) }, true, compare],
  ['etcd 3.7.5', { lost: 9, leaderChanges: 1 }, false, killed],
  ['etcd 3.7.5', { error: 'no effect' }, true, killed],
])('%s with %o fails: %s', (product, outcome, fails, row) => {
  expect(isFailure({ row, product, outcome })).toBe(fails);
});

test('the table puts each result under its product, whichever finished first', () => {
  const results = [
    { row: killed, product: 'etcd', outcome: { error: 'timed out' } },
    { row: killed, product: 'leasehold', outcome: { lost: 0, renewalP99Ms: 1_234.2, leaderChanges: 1 } },
  ];
  expect(formatTable([killed], ['leasehold', 'etcd'], results)).toContain(
    '| leader-killed | SIGKILL | 0 | 1,235 ms | 1 | no result |',
  );
});
