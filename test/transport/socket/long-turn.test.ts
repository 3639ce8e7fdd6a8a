import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { isLongTurn, longTurnMsMin, recordWork } from '../../../src/transport/socket/long-turn.ts';

test('consecutive long turns are all reported, even if each schedules the next one first', async () => {
  const seen: boolean[] = [];
  await new Promise<void>((resolve) => {
    const turn = (): void => {
      if (seen.length < 5) setImmediate(turn);
      else setImmediate(resolve);
      recordWork(performance.now() - longTurnMsMin);
      // Runs after everything that the previous turn queued.
      setImmediate(() => seen.push(isLongTurn()));
    };
    setImmediate(turn);
  });
  expect(seen.slice(0, 5)).toEqual([true, true, true, true, true]);
});

test('slow work marks only the current turn as long', async () => {
  for (let round = 0; round < 2; round++) {
    await nextTurn();
    expect(isLongTurn()).toBe(false);
    recordWork(performance.now() - longTurnMsMin);
    recordWork(performance.now());
    expect(isLongTurn()).toBe(true);
  }
});
