/**
 * Applies the `bump` command, which moves the store to a higher revision and compacts everything below it (decision 0053).
 * Invariants: K2, K6, D1, S8.
 */
import { bytesOf, emptyBytes } from '../base/bytes.ts';
import { finish, type Steps } from '../base/steps.ts';
import { type Bump, NO_LEASE } from './command.ts';
import type { VersionContent } from './key-version.ts';
import type { Kv } from './kv.ts';
import type { Numbers } from './numbers.ts';
import type { DoneResult } from './outcome.ts';
import type { Position } from './revision.ts';

/** The distance of a bump that cannot use the clock: more revisions than a cluster is expected to write between backups. */
export const fixedBump = 1_000_000_000;
/** Leaves 10^15 revisions below 2^53. */
export const bumpedRevisionMax = 8e15;
export const markerPrefix = 'leasehold/restored';

type Sweeping = (to: Position) => Steps<unknown>;

/** The history needs a change at the compacted revision. This is the deletion of a key that does not exist. */
export function markerAt(revision: number, exists: (key: string) => boolean): VersionContent {
  let key = markerPrefix;
  while (exists(key)) key += '.';
  const deletion = { createRevision: 0, version: 0, value: emptyBytes, lease: NO_LEASE };
  return { key: bytesOf(key), modRevision: revision, sub: 0, ...deletion };
}

export function* applyingBump(kv: Kv, numbers: Numbers, command: Bump, sweeping: Sweeping): Steps<DoneResult> {
  const { revision, onlyIfPending } = command;
  const { current } = kv.revisions;
  const isWanted = !onlyIfPending || numbers.get('bumpPending') > 0;
  if (!isWanted || revision <= current || revision > bumpedRevisionMax) return { type: 'done', touched: 0 };
  yield* compactingAll(kv, sweeping);
  // No pauses from here on: the history has a gap until the marker is added.
  kv.revisions.skipTo(revision);
  kv.compaction.compact(revision);
  finish(sweeping({ revision: current + 1, sub: 0 }));
  kv.compaction.skipGap();
  kv.addMarker(markerAt(revision, (key) => kv.index.live(bytesOf(key)) !== undefined));
  numbers.set('bumpPending', 0);
  return { type: 'done', touched: 1 };
}

/** Compacts at the current revision, unless that is done already, and completes the sweep. */
function* compactingAll({ compaction, revisions, changesPerStep }: Kv, sweeping: Sweeping): Steps<void> {
  compaction.compact(revisions.current);
  for (;;) {
    const to = compaction.next(changesPerStep, Number.POSITIVE_INFINITY);
    if (to === undefined) return;
    yield* sweeping(to);
    yield true;
  }
}
