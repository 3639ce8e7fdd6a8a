import { expect, test } from 'vitest';
import { PagedList } from '../../src/base/collections/paged-list.ts';
import { Prng } from '../../src/base/prng.ts';
import { PauseCounter, runToCompletion, type Steps, sortInSteps } from '../../src/base/steps.ts';

function countPauses<T>(steps: Steps<T>): { readonly value: T; readonly pauses: number } {
  for (let pauses = 0; ; pauses++) {
    const step = steps.next();
    if (step.done === true) return { value: step.value, pauses };
  }
}

test('sortInSteps matches a stable sort', () => {
  const prng = new Prng(7n, 'sorting');
  for (const length of [0, 1, 1_000, 1_024, 1_025, 5_000, 40_000]) {
    const items = Array.from({ length }, (_, at) => ({ rank: prng.below(length / 4 + 1), at }));
    const compare = (a: { rank: number }, b: { rank: number }): number => a.rank - b.rank;
    const expected = [...items].sort(compare);
    expect([...runToCompletion(sortInSteps([...items], compare))]).toEqual(expected);
  }
});

test.each([1, 8])('sortInSteps bounds the comparisons per step at weight %i', (weight) => {
  let compared = 0;
  let max = 0;
  const items = Array.from({ length: 100_000 }, (_, at) => (at * 7_919) % 100_003);
  const compare = (a: number, b: number): number => {
    compared++;
    return a - b;
  };
  const steps = sortInSteps(items, compare, () => new PagedList(), weight);
  while (steps.next().done !== true) {
    max = Math.max(max, compared);
    compared = 0;
  }
  expect(max).toBeGreaterThan(1_000 / weight);
  expect(max).toBeLessThan(20_000 / weight);
});

test('sorting a few items does not yield', () => {
  expect(countPauses(sortInSteps([3, 1, 2], (a, b) => a - b))).toEqual({ value: [1, 2, 3], pauses: 0 });
});

test('PauseCounter is due after the configured number of units', () => {
  const pauses = new PauseCounter(3);
  expect([1, 1, 1, 5, 2, 1].map((units) => pauses.due(units))).toEqual([false, false, true, true, false, true]);
});
