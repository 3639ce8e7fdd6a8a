/**
 * Reads a revision with many changes in steps, so that it does not block other work. Such revisions come from prefix
 * deletions, large txns and revoked or expired leases. They are still delivered atomically.
 * Invariants: W4 (a revision's events arrive together), W7 (only matching events), W8 (exact previous values).
 */

import type { List } from '../../../base/collections/paged-list.ts';
import { PauseCounter, type Steps } from '../../../base/steps.ts';
import { type LargeRevisionEvents, prevValue } from '../../store/mvcc/events.ts';
import type { History } from '../../store/mvcc/history.ts';
import type { KeyVersion } from '../../store/mvcc/memory/key-version.ts';
import { VersionList } from '../../store/mvcc/memory/version-list.ts';
import type { Watcher } from './watcher.ts';

/** Changes scanned per step. */
export const scansPerStep = 512;
/** The cost of collecting a change relative to scanning it, without and with its previous value. */
const changeCost = 2;
const changeWithPrevKvCost = 6;

/** Collects the watcher's changes among `versions[from, to)`, which were written in one revision. */
export function* readLargeRevision(
  watcher: Watcher,
  history: History,
  versions: List<KeyVersion>,
  [from, to]: readonly [number, number],
  stepSize: number,
): Steps<LargeRevisionEvents> {
  const pauses = new PauseCounter(stepSize);
  const changes = new VersionList<KeyVersion>();
  const prevValues = new VersionList<KeyVersion | undefined>();
  const { prevKv } = watcher.spec;
  for (let at = from; at < to; at++) {
    const change = versions.at(at) as KeyVersion;
    if (watcher.wants(change.version > 0 ? 'put' : 'delete') && watcher.covers(change.key)) {
      changes.push(change);
      if (prevKv) prevValues.push(prevValue(history, change));
    }
    if (pauses.due(prevKv ? changeWithPrevKvCost : changeCost)) yield;
  }
  return { changes, prevValues: prevKv ? prevValues : undefined };
}
