/**
 * Scripted runs of what is rare: clean here, each fails with its mutant (`test/mutants`).
 * @module-tag slow
 */
import { test } from 'vitest';
import {
  comesBackWhileItWaits,
  flipInALeaderThatMustLend,
  leapUnderWatches,
  streamFailsForGood,
  sweepOfALostTerm,
} from './rare-scripts.ts';

test.each([comesBackWhileItWaits, flipInALeaderThatMustLend, leapUnderWatches, streamFailsForGood, sweepOfALostTerm])(
  '%o',
  (script) => {
    for (let seed = 1; seed <= 6; seed++) script(seed);
  },
);
