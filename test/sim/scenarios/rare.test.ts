/**
 * Runs the rare-event scenarios. Each passes here and fails with its mutant (`test/mutants`).
 * @module-tag slow
 */
import { test } from 'vitest';
import {
  abandonedSnapshot,
  corruptSnapshotSender,
  rejoinWhileWaiting,
  snapshotUnderWatches,
  sweepFromLostTerm,
} from './rare.ts';

test.each([rejoinWhileWaiting, corruptSnapshotSender, snapshotUnderWatches, abandonedSnapshot, sweepFromLostTerm])(
  '%o',
  (script) => {
    for (let seed = 1; seed <= 6; seed++) script(seed);
  },
);
