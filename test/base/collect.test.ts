import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { collectSoon } from '../../src/base/collect.ts';

test('V8 collects memory that it does not count, each time', { tags: ['slow'] }, async () => {
  let collected = 0;
  const registry = new FinalizationRegistry(() => collected++);
  const giveUp = (): void => registry.register(new SharedArrayBuffer(2 ** 20), undefined);
  for (let round = 1; round <= 5; round++) {
    giveUp();
    await pause(50);
    collectSoon();
    await expect.poll(() => collected).toBe(round);
  }
});
