import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { requestGc } from '../../src/base/gc.ts';

test('each requestGc frees unreachable shared memory', { tags: ['slow'] }, async () => {
  let collected = 0;
  const registry = new FinalizationRegistry(() => collected++);
  const allocateGarbage = (): void => registry.register(new SharedArrayBuffer(2 ** 20), undefined);
  for (let round = 1; round <= 5; round++) {
    allocateGarbage();
    await pause(50);
    requestGc();
    await expect.poll(() => collected).toBe(round);
  }
});
