import { expect, test, vi } from 'vitest';
import { prepareDuringLongStart } from '../../src/server/preparing.ts';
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

test('no step adds to a long turn', async () => {
  let longTurnsLeft = 5;
  const leftAtSteps: number[] = [];
  vi.mocked(isLongTurn).mockImplementation(() => longTurnsLeft > 0 && longTurnsLeft-- > 0);
  vi.mocked(loadsTypes).mockImplementation(() => leftAtSteps.push(longTurnsLeft) < 2);
  await prepareDuringLongStart(new AbortController().signal);
  expect(leftAtSteps).toEqual([0, 0]);
});
