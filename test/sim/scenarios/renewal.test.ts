/**
 * Renewals and expiry while members apply slowly. Each script fails with its planted bugs in `test/mutants/catalog`.
 * @module-tag slow
 */
import { test } from 'vitest';
import {
  abandonedUnderLoad,
  followerAppliesFirst,
  renewalOutwaitsTtl,
  renewedAfterEachCheckpoint,
  renewedBehindCheckpoint,
  renewedDuringLongCommand,
} from './renewal.ts';

test.each([renewedDuringLongCommand, renewedBehindCheckpoint, renewedAfterEachCheckpoint, followerAppliesFirst])(
  'L19: %o',
  (script) => {
    for (let seed = 1; seed <= 4; seed++) script(seed);
  },
);

test.each([abandonedUnderLoad, renewalOutwaitsTtl])('L4, L12: %o', (script) => {
  for (let seed = 1; seed <= 2; seed++) script(seed);
});
