/**
 * Applies the `bump` command of stored logs, which moves the store to a higher revision and compacts everything below
 * it, as a restore does.
 * Invariants: K2 (one revision per modifying command), K6 (exact reads at retained revisions), D1 (replicas have
 * identical state), S8 (restores get new IDs and revisions).
 */
import { emptyBytes, toBytes } from '../../../base/bytes.ts';
import { runToCompletion, type Steps } from '../../../base/steps.ts';
import { type Bump, NO_LEASE } from '../commands/command.ts';
import type { DoneResult } from '../commands/outcome.ts';
import type { Scalars } from '../scalars.ts';
import type { KvStore } from './kv-store.ts';
import type { VersionContent } from './memory/key-version.ts';
import { type Position, skippedRevisionMax } from './revision.ts';

export const markerPrefix = 'leasehold/restored';

type SweepFn = (to: Position) => Steps<unknown>;

/** Builds a tombstone for a key that does not exist, because the history needs a change at the compacted revision. */
export function createBumpMarker(revision: number, exists: (key: string) => boolean): VersionContent {
  let key = markerPrefix;
  while (exists(key)) key += '.';
  const deletion = { createRevision: 0, version: 0, value: emptyBytes, lease: NO_LEASE };
  return { key: toBytes(key), modRevision: revision, sub: 0, ...deletion };
}

export function* applyBump(kv: KvStore, scalars: Scalars, command: Bump, sweep: SweepFn): Steps<DoneResult> {
  const { revision, onlyIfPending } = command;
  const { current } = kv.revisions;
  const shouldBump = !onlyIfPending || scalars.get('recovery') > 0;
  if (!shouldBump || revision <= current || revision > skippedRevisionMax) return { type: 'done', touched: 0 };
  yield* compactAll(kv, sweep);
  // No pauses from here on: the history has a gap until the marker is added.
  kv.revisions.skipTo(revision);
  kv.compaction.compact(revision);
  runToCompletion(sweep({ revision: current + 1, sub: 0 }));
  kv.compaction.restartAfterBump();
  kv.addMarker(createBumpMarker(revision, (key) => kv.index.live(toBytes(key)) !== undefined));
  scalars.set('recovery', 0);
  return { type: 'done', touched: 1 };
}

/** Compacts at the current revision, unless that is done already, and completes the sweep. */
function* compactAll({ compaction, revisions, changesPerStep }: KvStore, sweep: SweepFn): Steps<void> {
  compaction.compact(revisions.current);
  for (;;) {
    const to = compaction.next(changesPerStep, Number.POSITIVE_INFINITY);
    if (to === undefined) return;
    yield* sweep(to);
    yield;
  }
}
