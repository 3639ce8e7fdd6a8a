/**
 * Applies the `skip` command, which leaves a *gap* in the history: revisions that never existed here. The revision
 * after the gap has one change, the *gap marker*, so that it is stored, loaded and compacted like any other. The marker
 * is a tombstone of the empty key, which no client can read or watch.
 * Invariants: K2 (one revision per modifying command), D1 (replicas have identical state), S15 (revisions rise after a
 * loss of history).
 */
import { emptyBytes } from '../../../base/bytes.ts';
import { NO_LEASE, type Skip } from '../commands/command.ts';
import type { DoneResult } from '../commands/outcome.ts';
import type { Scalars } from '../scalars.ts';
import type { KvStore } from './kv-store.ts';
import { skippedRevisionMax } from './revision.ts';

const gapMarker = {
  key: emptyBytes,
  sub: 0,
  createRevision: 0,
  version: 0,
  value: emptyBytes,
  lease: NO_LEASE,
} as const;

export function applySkip(kv: KvStore, scalars: Scalars, { revision }: Skip): DoneResult {
  // A restored store has only its last revision, which the restore has made up. The lost history may have had it too.
  const isRestored = scalars.get('recovery') > 0 && kv.revisions.compacted === kv.revisions.current;
  scalars.set('recovery', 0);
  if (revision <= kv.revisions.current || revision > skippedRevisionMax) return { type: 'done', touched: 0 };
  kv.revisions.skipTo(revision);
  kv.addMarker({ ...gapMarker, modRevision: revision });
  if (isRestored) kv.compaction.compact(revision);
  if (scalars.get('origin') === 0) scalars.set('origin', revision);
  return { type: 'done', touched: 1 };
}
