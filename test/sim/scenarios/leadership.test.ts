/**
 * Runs the leadership and failover scenarios. Each passes here and fails with its mutant (`test/mutants`).
 * @module-tag slow
 */
import { test } from 'vitest';
import { leaderDies, linkFlaps } from './failover.ts';
import {
  cutOffFollowerReturns,
  demotedDuringClear,
  frequentLeaderChanges,
  longerOldLog,
  overtakenBySnapshot,
  renewedDuringTransfer,
  renewedInTheLastSecond,
  requestsFromTwoBoots,
  stalledLeader,
  transferWhilePartitioned,
} from './leadership.ts';

const scripts = [
  requestsFromTwoBoots,
  cutOffFollowerReturns,
  demotedDuringClear,
  transferWhilePartitioned,
  leaderDies,
  frequentLeaderChanges,
  linkFlaps,
  longerOldLog,
  overtakenBySnapshot,
  renewedDuringTransfer,
  renewedInTheLastSecond,
  stalledLeader,
];

test.each(scripts)('%o', (script) => {
  for (let seed = 1; seed <= 5; seed++) script(seed);
});
