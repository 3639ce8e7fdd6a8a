/**
 * Reads revisions with so many changes that one look at all of them would hold up others: a deleted prefix, a large txn, an ended lease.
 * Keeps W4 (they are delivered whole), W7 and W8.
 */
import { Pauses, type Steps } from '../base/steps.ts';
import type { LongEvents, RevisionChanges } from '../state/events.ts';
import type { Watcher } from './watcher.ts';

/** Changes looked at between two pauses. */
export const looksPerStep = 512;
/** Looks that a change takes to be listed, and with its value before. */
const looksPerChange = 2;
const looksWithValueBefore = 6;

/** Reads the changes from index `from` up to, not including, `to`. */
export function* readingLong(
  watcher: Watcher,
  revision: RevisionChanges,
  [from, to]: readonly [number, number],
  looks: number,
): Steps<LongEvents> {
  const pauses = new Pauses(looks);
  const changes = revision.newList();
  const before = revision.newList();
  const { prevKv } = watcher.spec;
  for (let at = from; at < to; at++) {
    const change = revision.changeAt(at);
    if (watcher.admits(change.version > 0 ? 'put' : 'delete') && watcher.covers(change.key)) {
      changes.push(change);
      if (prevKv) before.push(revision.valueBefore(at));
    }
    if (pauses.due(prevKv ? looksWithValueBefore : looksPerChange)) yield true;
  }
  return { changes, before: prevKv ? before : undefined };
}
