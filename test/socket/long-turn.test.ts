import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { isLongTurn, longTurnMsMin, noteWork } from '../../src/socket/long-turn.ts';

test('of turns in a row that each ask for the next one first, all are long', async () => {
  const seen: boolean[] = [];
  await new Promise<void>((resolve) => {
    const turn = (): void => {
      if (seen.length < 5) setImmediate(turn);
      else setImmediate(resolve);
      noteWork(performance.now() - longTurnMsMin);
      // Behind all that the turn before has queued.
      setImmediate(() => seen.push(isLongTurn()));
    };
    setImmediate(turn);
  });
  expect(seen.slice(0, 5)).toEqual([true, true, true, true, true]);
});

test('long work makes its turn a long one, and no later one', async () => {
  for (let round = 0; round < 2; round++) {
    await nextTurn();
    expect(isLongTurn()).toBe(false);
    noteWork(performance.now() - longTurnMsMin);
    noteWork(performance.now());
    expect(isLongTurn()).toBe(true);
  }
});
