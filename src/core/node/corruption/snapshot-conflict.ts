/**
 * Detects that a received snapshot does not continue this member's state. A snapshot beyond the end of our log has no
 * entry that Raft could compare, but it contains the history of the keys.
 * Invariants: R17 (conflicting histories are kept apart), D1 (replicas have identical state).
 */

import type { StateMachine } from '../../state/state-machine.ts';
import type { KeyVersion } from '../../store/mvcc/memory/key-version.ts';

/** Describes the conflict, if any. Only our latest revision is compared, and only if neither state compacted it. */
export function findSnapshotConflict(ours: StateMachine, snapshot: StateMachine): string | undefined {
  const { revision } = ours;
  if (snapshot.appliedIndex < ours.appliedIndex) return undefined;
  if (snapshot.revision < revision) {
    return `the leader's snapshot ends at revision ${snapshot.revision}, but this member has revision ${revision}`;
  }
  if (revision <= Math.max(ours.compactRevision, snapshot.compactRevision)) return undefined;
  const count = ours.history.changeCount(revision);
  const isSame =
    count === snapshot.history.changeCount(revision) &&
    (count === 0 || isSameChange(ours.history.changeAt(revision, 0), snapshot.history.changeAt(revision, 0)));
  return isSame ? undefined : `the leader's snapshot and this member have different writes at revision ${revision}`;
}

/** The other fields of a tombstone record the cause of the deletion, which not every data format stores. */
function isSameChange(a: KeyVersion, b: KeyVersion): boolean {
  if (a.key !== b.key || a.version !== b.version) return false;
  return a.version === 0 || (a.lease === b.lease && a.compareValue(b) === 0);
}
