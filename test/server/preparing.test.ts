import { expect, test, vi } from 'vitest';
import { longTurnsPassedMax, prepareDuringLongStart } from '../../src/server/preparing.ts';
import { isLongTurn } from '../../src/socket/long-turn.ts';
import { loadsTypes } from '../../src/wire/codec.ts';

vi.mock('node:timers/promises', () => ({ setTimeout: () => Promise.resolve() }));
vi.mock('../../src/socket/long-turn.ts', { spy: true });
vi.mock('../../src/wire/codec.ts', { spy: true });

test('a long start leaves no loading of types to the first call, unless it is stopped', async () => {
  await prepareDuringLongStart(AbortSignal.abort());
  expect(loadsTypes()).toBe(true);
  await prepareDuringLongStart(new AbortController().signal);
  expect(loadsTypes()).toBe(false);
});

test.each([
  [5, [6, 7]],
  [Number.POSITIVE_INFINITY, [longTurnsPassedMax + 1, 2 * (longTurnsPassedMax + 1)]],
])('steps pass over some of %d long turns', async (longTurns, wanted) => {
  let turns = 0;
  const turnsOfSteps: number[] = [];
  vi.mocked(isLongTurn).mockImplementation(() => ++turns <= longTurns);
  vi.mocked(loadsTypes).mockImplementation(() => turnsOfSteps.push(turns) < 2);
  await prepareDuringLongStart(new AbortController().signal);
  expect(turnsOfSteps).toEqual(wanted);
});
