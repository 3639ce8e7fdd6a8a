/**
 * Reads a revision with many changes in steps (see `base/steps.ts`), so that it does not block other work. Such revisions come from prefix
 * deletions, large txns and revoked or expired leases. They are still delivered atomically.
 * Invariants (docs/internals/invariants.md): W4 (a revision's events arrive together), W7 (only matching events), W8 (exact previous
 * values).
 */
import { PauseCounter, type Steps } from '../../base/steps.ts';
import type { LargeRevisionEvents, RevisionChanges } from '../mvcc/events.ts';
import type { Watcher } from './watcher.ts';

/** Changes scanned per step. */
export const scansPerStep = 512;
/** The cost of collecting a change relative to scanning it, without and with its previous value. */
const changeCost = 2;
const changeWithPrevKvCost = 6;

/** Collects the matching changes among the indexes [from, to). */
export function* readLargeRevision(
  watcher: Watcher,
  revision: RevisionChanges,
  [from, to]: readonly [number, number],
  stepSize: number,
): Steps<LargeRevisionEvents> {
  const pauses = new PauseCounter(stepSize);
  const changes = revision.newList();
  const prevValues = revision.newList();
  const { prevKv } = watcher.spec;
  for (let at = from; at < to; at++) {
    const change = revision.changeAt(at);
    if (watcher.admits(change.version > 0 ? 'put' : 'delete') && watcher.covers(change.key)) {
      changes.push(change);
      if (prevKv) prevValues.push(revision.prevValue(at));
    }
    if (pauses.due(prevKv ? changeWithPrevKvCost : changeCost)) yield true;
  }
  return { changes, prevValues: prevKv ? prevValues : undefined };
}
