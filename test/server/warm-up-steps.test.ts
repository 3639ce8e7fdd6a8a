/** @module-tag slow */
import { expect, test, vi } from 'vitest';
import { stepTypeLoading } from '../../src/api/wire/codec.ts';
import { loadTypes } from '../../src/server/warm-up.ts';

vi.mock('../../src/api/wire/codec.ts', { spy: true });

test('concurrent callers of loadTypes share one step per event loop iteration', async () => {
  let turn = 0;
  const count = (): void => {
    turn++;
    next = setImmediate(count);
  };
  let next = setImmediate(count);
  const turnsOfSteps: number[] = [];
  vi.mocked(stepTypeLoading).mockImplementation(() => turnsOfSteps.push(turn) < 4);
  const { signal } = new AbortController();
  void loadTypes(signal);
  await loadTypes(signal);
  clearImmediate(next);
  expect(turnsOfSteps).toEqual([1, 2, 3, 4]);
});
