/**
 * Decides which versions a compaction removes, and when. The `compact` command only advances the compacted revision.
 * `sweep` commands then walk the history in small batches and remove obsolete versions. Because sweeps go through the
 * log, all members have the same state after every entry, and no entry takes long (docs/internals/node.md#compaction).
 *
 * A sweep visits *changes*, that is puts and deletes, in the order of their positions (revision, sub). Each change
 * makes the previous version of its key obsolete, and a delete also its own tombstone. As in etcd, the changes of the
 * compacted revision itself stay, tombstones included, so a watch that starts there misses nothing.
 *
 * For example, a key was put at the revisions 3, 5 and 9. A compaction at 7 removes the first version when the sweep
 * reaches revision 5. The second stays, because it is the key's value at 7.
 *
 * While that sweep runs, `position` is the next change to visit, and the history is complete from `start` on:
 *
 *     the sweep is                     position     start
 *     below the compacted revision     (5, 1)       (5, 1)
 *     inside it, whose changes stay    (7, 2)       (7, 0)
 *     finished                         undefined    (7, 0)
 * Invariants: K6 (exact reads at retained revisions), D1 (replicas have identical state), W3 (no skipped events), W9
 * (no watches below the compacted revision).
 */

import { PauseCounter, type Steps } from '../../../base/steps.ts';
import type { RejectionReason } from '../commands/outcome.ts';
import { quotaSize } from '../quota.ts';
import { versionRecordBytes } from '../records/records.ts';
import { prevValue } from './events.ts';
import type { History } from './history.ts';
import type { KeyTable } from './memory/key-table.ts';
import { isTombstone, type KeySlot, type KeyVersion } from './memory/key-version.ts';
import { FIRST_REVISION, isBefore, type Position, type Revisions } from './revision.ts';

/** Implemented by `KvStore`. */
export interface CompactableStore {
  readonly revisions: Revisions;
  readonly history: History;
  readonly changesPerStep: number;
  /** Removes the oldest `count` versions of a key. */
  removeOldest(slot: KeySlot, count: number): void;
  /** Reclaims the memory of removed versions. */
  defragment(): Steps<void>;
}

export class Compaction {
  readonly #kv: CompactableStore;
  #position: Position | undefined;

  constructor(kv: CompactableStore) {
    this.#kv = kv;
  }

  /** The next change that a sweep examines, at or below the compacted revision; undefined if none is left. */
  get position(): Position | undefined {
    return this.#position;
  }

  /** The position from which the history is complete. See the table above. */
  get start(): Position {
    const compacted = { revision: Math.max(FIRST_REVISION, this.#kv.revisions.compacted), sub: 0 };
    return this.#position !== undefined && isBefore(this.#position, compacted) ? this.#position : compacted;
  }

  /** Whether all versions made obsolete by a compaction at `revision`, which must have been applied, are gone. */
  isSwept(revision: number): boolean {
    return this.#position === undefined || this.#position.revision > revision;
  }

  /**
   * Advances the compacted revision. Rejects a revision that is already compacted or in the future. One inside a gap
   * stands for the revision after the gap, which has the same keys.
   */
  compact(revision: number): RejectionReason | undefined {
    const { revisions, history } = this.#kv;
    if (revision <= revisions.compacted) return 'compacted';
    if (revision > revisions.current) return 'futureRevision';
    // The new sweep begins where the history does: at an unfinished sweep, or else at the revision that was compacted
    // before, whose tombstones have been kept until now.
    const oldStart = this.start;
    revisions.compact(history.roundUp(revision));
    history.onCompacted();
    // `oldStart` lies in a gap only if the store has begun with one. Its `sub` is then 0, and also valid after the gap.
    this.#moveTo({ revision: history.roundUp(oldStart.revision), sub: oldStart.sub });
    return undefined;
  }

  /** Applies a `sweep` command: visits the changes before `to`, and returns the number of versions removed. */
  *sweep(to: Position): Steps<number> {
    if (this.#position === undefined || !isBefore(this.#position, to)) return 0;
    const { history } = this.#kv;
    const end = Math.min(history.indexAt(to), history.indexAt(this.#end()));
    const slots = new Set<KeySlot>();
    for (let index = history.indexAt(this.#position); index < end; index++) slots.add(history.at(index).slot);
    const position = history.positionAt(end);
    const pauses = new PauseCounter(this.#kv.changesPerStep);
    let removed = 0;
    for (const slot of slots) {
      const count = this.#countObsolete(slot, position);
      if (count > 0) this.#kv.removeOldest(slot, count);
      removed += count;
      if (pauses.due(1 + count)) yield;
    }
    this.#moveTo(position);
    yield* this.#kv.defragment();
    return removed;
  }

  /**
   * Returns the position up to which the leader should propose the next sweep, or undefined if none is needed. A sweep
   * covers at least one change, and stops after `changesMax` changes or `bytesMax` of removed records.
   */
  next(changesMax: number, bytesMax: number): Position | undefined {
    if (this.#position === undefined) return undefined;
    const { history } = this.#kv;
    const [first, end] = [history.indexAt(this.#position), history.indexAt(this.#end())];
    let bytes = 0;
    for (let index = first; index < end; index++) {
      if (index - first >= changesMax || bytes >= bytesMax) return history.positionAt(index);
      bytes += previousRecordBytes(history.keys, history.at(index));
    }
    return this.#end();
  }

  /**
   * Estimates the lowest revision at which a new compaction would free `bytes` of the quota. The result frees less if
   * it has tombstones, which stay, or if the search ends early, at the current revision or after `changesMax` changes.
   */
  revisionThatFrees(bytes: number, changesMax: number): number {
    const { history, revisions } = this.#kv;
    const lowestAccepted = revisions.compacted + 1;
    const first = history.indexAt(this.start);
    const end = history.indexAt({ revision: revisions.current, sub: 0 });
    let freedBytes = 0;
    for (let index = first; index < end; index++) {
      const change = history.at(index);
      const previous = prevValue(history, change);
      if (previous !== undefined) freedBytes += quotaSize(previous);
      if (isTombstone(change)) freedBytes += quotaSize(change);
      if (freedBytes >= bytes || index + 1 - first >= changesMax) return Math.max(change.modRevision, lowestAccepted);
    }
    return revisions.current;
  }

  /** A `Bump` command compacts and sweeps all history at once. This ends its sweep, and restarts the history. */
  restartAfterBump(): void {
    this.#position = undefined;
    this.#kv.history.restart(this.start);
  }

  /** Restores the position before the history is loaded from `start` on. Returns false if it is out of range. */
  restore(position: Position | undefined): boolean {
    if (position !== undefined && (position.revision < FIRST_REVISION || this.#isPastEnd(position))) return false;
    this.#position = position;
    return true;
  }

  /** Whether the loaded history has the change at the restored position, if there is a position. */
  matchesLoadedHistory(): boolean {
    return this.#position === undefined || this.#position.sub < this.#kv.history.endSub(this.#position.revision);
  }

  /** Counts a key's oldest versions that the changes before `position` have made obsolete. */
  #countObsolete(slot: KeySlot, position: Position): number {
    const { history, revisions } = this.#kv;
    const visited = history.keys.countBefore(slot, position.revision, position.sub);
    if (visited === 0) return 0;
    // The last visited version is still the key's value at `position`, unless it is a tombstone.
    const replaced = isTombstone(history.keys.versionAt(slot, visited - 1)) ? visited : visited - 1;
    // The changes of the compacted revision itself stay.
    return Math.min(replaced, history.keys.countBefore(slot, revisions.compacted, 0));
  }

  #moveTo(position: Position): void {
    this.#position = this.#isPastEnd(position) ? undefined : position;
    this.#kv.history.dropBelow(this.start.revision);
  }

  /** The position after the last change that a sweep visits. */
  #end(): Position {
    return { revision: this.#kv.revisions.compacted + 1, sub: 0 };
  }

  #isPastEnd({ revision }: Position): boolean {
    return revision > this.#kv.revisions.compacted;
  }
}

/** Returns the record size of the key's previous version, which sweeping this version removes. */
function previousRecordBytes(keys: KeyTable, { slot, modRevision, sub }: KeyVersion): number {
  const olderCount = keys.countBefore(slot, modRevision, sub);
  return olderCount === 0 ? 0 : versionRecordBytes(keys.versionAt(slot, olderCount - 1));
}
