import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { isLongTurn, longTurnMsMin, noteWork } from '../../src/socket/long-turn.ts';

test('long work makes its turn a long one, and no later one', async () => {
  for (let round = 0; round < 2; round++) {
    await nextTurn();
    expect(isLongTurn()).toBe(false);
    noteWork(performance.now() - longTurnMsMin);
    noteWork(performance.now());
    expect(isLongTurn()).toBe(true);
  }
});
