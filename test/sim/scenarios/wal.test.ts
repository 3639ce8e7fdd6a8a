/**
 * Runs the WAL scenarios. Each passes here and fails with its planted bugs in `test/mutants/catalog`.
 * @module-tag slow
 */
import { test } from 'vitest';
import { corruptGroupBeforeOthers, powerFailsDuringWrites } from './wal.ts';

test.each([corruptGroupBeforeOthers, powerFailsDuringWrites])('R13, S1: %o', (script) => {
  for (let seed = 1; seed <= 6; seed++) script(seed);
});
