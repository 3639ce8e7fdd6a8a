import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { longTurnMsMin, recordTurn, wasLastTurnSlow } from '../../../src/transport/socket/long-turn.ts';

test('consecutive long turns are all reported, even if each schedules the next one first', async () => {
  const seen: boolean[] = [];
  await new Promise<void>((resolve) => {
    const turn = (): void => {
      if (seen.length < 5) setImmediate(turn);
      else setImmediate(resolve);
      recordTurn(performance.now() - longTurnMsMin);
      // Runs after everything that the previous turn queued.
      setImmediate(() => seen.push(wasLastTurnSlow()));
    };
    setImmediate(turn);
  });
  expect(seen.slice(0, 5)).toEqual([true, true, true, true, true]);
});

test('slow work marks only the current turn as long', async () => {
  for (let round = 0; round < 2; round++) {
    await nextTurn();
    expect(wasLastTurnSlow()).toBe(false);
    recordTurn(performance.now() - longTurnMsMin);
    recordTurn(performance.now());
    expect(wasLastTurnSlow()).toBe(true);
  }
});
