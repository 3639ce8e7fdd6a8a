/**
 * Renewals while members apply slowly. Each script fails with its planted bugs (`test/mutants/catalog/backlog.ts`).
 * @module-tag slow
 */
import { test } from 'vitest';
import { followerAppliesFirst, renewedBehindCheckpoint, renewedDuringLongCommand } from './renewal.ts';

test.each([renewedDuringLongCommand, renewedBehindCheckpoint, followerAppliesFirst])('L19: %o', (script) => {
  for (let seed = 1; seed <= 4; seed++) script(seed);
});
