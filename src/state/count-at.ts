/**
 * Counts the keys that an interval had at an older revision: those of today, less what has happened since. A client that lists in pages
 * asks for one revision again and again, and each answer counts all keys that are left. Invariant: K6.
 */
import { Pauses, type Steps } from '../base/steps.ts';
import { compareKeyAt } from './block.ts';
import type { History } from './history.ts';
import type { Interval, KeyIndex } from './key-index.ts';
import type { KeyVersion } from './key-version.ts';

/** What a count reads. */
export interface Counted {
  readonly index: KeyIndex;
  readonly history: History;
  readonly keysPerStep: number;
}

/** `revision` is not compacted. Undefined if a look at the keys themselves is less work, or while a command is under way. */
export function* countingAt(
  { index, history, keysPerStep }: Counted,
  interval: Interval,
  revision: number,
): Steps<number | undefined> {
  const { current, open } = history.revisions;
  let count = index.countLive(interval);
  if (open || history.countAfter(revision) > count) return undefined;
  const pauses = new Pauses(keysPerStep);
  for (let later = revision + 1; later <= current; later++) {
    for (let at = history.countOf(later) - 1; at >= 0; at--) {
      const change = history.changeAt(later, at);
      if (change.version <= 1 && liesIn(interval, change)) count += change.version === 0 ? 1 : -1;
      if (pauses.due()) yield true;
    }
  }
  return count;
}

function liesIn({ from, to }: Interval, { block, at }: KeyVersion): boolean {
  return compareKeyAt(block, at, from, 0) >= 0 && (to === undefined || compareKeyAt(block, at, to, 0) < 0);
}
