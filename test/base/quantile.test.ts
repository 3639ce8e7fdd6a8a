/** Quantiles of measurements. */
import { expect, test } from 'vitest';
import { median, quantile } from '../../src/base/quantile.ts';

test('a quantile has that share of the values below it, rounded down', () => {
  expect([0, 0.24, 0.25, 0.99, 1].map((q) => quantile([100, 9, 20, 3], q))).toEqual([3, 3, 9, 100, 100]);
  expect([[], [5, 1, 3]].map(median)).toEqual([0, 3]);
});
