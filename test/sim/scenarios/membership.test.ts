/**
 * Runs the membership scenarios. Each passes here and fails with its mutant (`test/mutants`).
 * @module-tag slow
 */
import { test } from 'vitest';
import { emptyLearner, emptyVoter, joinThroughStaleMember, removalRightAfterElection } from './membership.ts';

test.each([emptyLearner, emptyVoter, joinThroughStaleMember, removalRightAfterElection])('%o', (script) => {
  for (let seed = 1; seed <= 6; seed++) script(seed);
});
