/**
 * Runs the leadership and failover scenarios. Each passes here and fails with its mutant (`test/mutants`).
 * @module-tag slow
 */
import { test } from 'vitest';
import { leaderDies, linkFlaps } from './failover.ts';
import {
  cutOffFollowerReturns,
  frequentLeaderChanges,
  longerOldLog,
  overtakenBySnapshot,
  renewedInTheLastSecond,
  requestsFromTwoBoots,
  stalledLeader,
  transferWhilePartitioned,
} from './leadership.ts';

const scripts = [
  requestsFromTwoBoots,
  cutOffFollowerReturns,
  transferWhilePartitioned,
  leaderDies,
  frequentLeaderChanges,
  linkFlaps,
  longerOldLog,
  overtakenBySnapshot,
  renewedInTheLastSecond,
  stalledLeader,
];

test.each(scripts)('%o', (script) => {
  for (let seed = 1; seed <= 5; seed++) script(seed);
});
