/** @module-tag slow */
import { expect, test, vi } from 'vitest';
import { loadTypes } from '../../src/server/preparing.ts';
import { loadsTypes } from '../../src/wire/codec.ts';

vi.mock('../../src/wire/codec.ts', { spy: true });

test('a turn takes one step of the types, also when a start ends in their midst', async () => {
  let turn = 0;
  const count = (): void => {
    turn++;
    next = setImmediate(count);
  };
  let next = setImmediate(count);
  const turnsOfSteps: number[] = [];
  vi.mocked(loadsTypes).mockImplementation(() => turnsOfSteps.push(turn) < 4);
  const { signal } = new AbortController();
  void loadTypes(signal);
  await loadTypes(signal);
  clearImmediate(next);
  expect(turnsOfSteps).toEqual([1, 2, 3, 4]);
});
