/**
 * Runs a few rounds of `npm run holders -- --real`, and tests its checker on valid and invalid histories.
 * @module-tag slow
 */
import { expect, test } from 'vitest';
import { checkHistory } from './checker.ts';
import type { Admission, HolderRecord } from './records.ts';
import { runReal } from './rounds.ts';

test('running holders are notified before another acquires the lock', { timeout: 120_000 }, async () => {
  const report = await runReal({ seed: 0x5eedn, rounds: 5, naive: false });
  expect(report.violations).toEqual([]);
  expect(report.holds).toBeGreaterThan(5);
  expect(report.accepted).toBeGreaterThan(0);
});

const held: HolderRecord = { holder: 'a', type: 'held', lock: 'x', token: '5', atMs: 100 };
const admissions: readonly Admission[] = [
  { lock: 'x', token: '5', atMs: 99 },
  { lock: 'x', token: '9', atMs: 3_000 },
];
const lost = (atMs: number): HolderRecord => ({
  holder: 'a',
  type: 'ended',
  lock: 'x',
  token: '5',
  atMs,
  reason: 'lost',
});
const write = (atMs: number): HolderRecord => ({ holder: 'a', type: 'write', lock: 'x', token: '5', atMs });
const paused = (fromMs: number, toMs: number, isHeld: boolean): HolderRecord => ({
  holder: 'a',
  type: 'paused',
  fromMs,
  toMs,
  checks: [{ lock: 'x', token: '5', held: isHeld }],
});

test.each([
  ['notified in time', [held, write(2_900), lost(2_950)], []],
  ['paused, and the first check reports the loss', [held, paused(500, 4_000, false), lost(4_001)], []],
  ['notified too late', [held, lost(3_050)], [/^F6/]],
  ['never notified', [held], [/^F6/]],
  ['a write after the next owner was admitted', [held, lost(2_950), write(3_001)], [/^F7/]],
  ['paused, and the first check reports held', [held, paused(500, 4_000, true), lost(4_001)], [/^F7/]],
  ['a write without a hold', [write(100)], [/^F3/]],
] as const)('%s', (_, records, expected) => {
  const { violations } = checkHistory(records, admissions, 2_000);
  expect(violations).toHaveLength(expected.length);
  for (const [i, pattern] of expected.entries()) expect(violations[i]).toMatch(pattern);
});
