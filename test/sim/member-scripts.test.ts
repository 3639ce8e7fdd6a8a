/**
 * Scripted runs of members without their directory: clean here, each fails with its mutant (`test/mutants`).
 * @module-tag slow
 */
import { test } from 'vitest';
import { emptyLearner, emptyVoter, hastyRemoval, wordOfOne } from './member-scripts.ts';

test.each([emptyLearner, emptyVoter, wordOfOne, hastyRemoval])('%o', (script) => {
  for (let seed = 1; seed <= 6; seed++) script(seed);
});
