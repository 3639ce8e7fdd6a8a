/**
 * Counts the keys in an interval at a past revision by adjusting the current count for later changes. This speeds up pagination, where
 * every page is read at the same revision and reports the number of remaining keys.
 * Invariants (docs/internals/invariants.md): K6 (exact reads at retained revisions).
 */
import { PauseCounter, type Steps } from '../../base/steps.ts';
import type { History } from './history.ts';
import type { Interval, KeyIndex } from './key-index.ts';
import { compareKeyAt } from './memory/block.ts';
import type { KeyVersion } from './memory/key-version.ts';

export interface CountSource {
  readonly index: KeyIndex;
  readonly history: History;
  readonly keysPerStep: number;
}

/** `revision` must not be compacted. Returns undefined if scanning the keys is cheaper, or while a command is partly applied. */
export function* countAtRevision(
  { index, history, keysPerStep }: CountSource,
  interval: Interval,
  revision: number,
): Steps<number | undefined> {
  const { current, hasPendingChanges } = history.revisions;
  let count = index.countLive(interval);
  if (hasPendingChanges || history.countAfter(revision) > count) return undefined;
  const pauses = new PauseCounter(keysPerStep);
  for (let later = revision + 1; later <= current; later++) {
    for (let at = history.changeCount(later) - 1; at >= 0; at--) {
      const change = history.changeAt(later, at);
      if (change.version <= 1 && isInInterval(interval, change)) count += change.version === 0 ? 1 : -1;
      if (pauses.due()) yield true;
    }
  }
  return count;
}

function isInInterval({ from, to }: Interval, { block, at }: KeyVersion): boolean {
  return compareKeyAt(block, at, from, 0) >= 0 && (to === undefined || compareKeyAt(block, at, to, 0) < 0);
}
