/**
 * Compaction (etcd server/storage/mvcc: `compact`, and the key index's rule of what to keep). The command only moves the compacted
 * revision; lower revisions are refused from then on. *Sweeps* then remove invisible versions: commands that walk the history a few
 * thousand changes at a time, so that all members have the same state after each log entry and no entry takes long (docs/decisions/0013).
 * Owns what to remove and when; kv.ts removes it.
 *
 * Of each key two things stay: its value at the compacted revision, if any, and all its versions from that revision on. The compacted
 * revision keeps all its changes, deletions too, so that a watch that begins there misses nothing (W3).
 * Invariants: K6, D1, W3, W9.
 */

import { Pauses, type Steps } from '../base/steps.ts';
import type { History } from './history.ts';
import { versionRecordBytes } from './image-records.ts';
import type { KeyTable } from './key-table.ts';
import type { KeySlot, KeyVersion } from './key-version.ts';
import type { Refusal } from './outcome.ts';
import { isBefore, type Position, type Revisions } from './revision.ts';

/** The first revision with a change. */
const FIRST_REVISION = 2;

/** The store to compact; `kv.ts` satisfies it. */
export interface CompactedKeys {
  readonly revisions: Revisions;
  readonly history: History;
  readonly changesPerStep: number;
  /** Removes the oldest `count` versions of a key. */
  forget(slot: KeySlot, count: number): void;
  /** Gives the memory of forgotten versions back. */
  tidying(): Steps<void>;
}

export class Compaction {
  readonly #kv: CompactedKeys;
  #position: Position | undefined;

  constructor(kv: CompactedKeys) {
    this.#kv = kv;
  }

  /** The next change that a sweep examines, at or below the compacted revision; undefined if nothing is left to sweep. */
  get position(): Position | undefined {
    return this.#position;
  }

  /** From this position on, history is complete. The compacted revision keeps its changes, however far a sweep is in it. */
  get start(): Position {
    const compacted = { revision: Math.max(FIRST_REVISION, this.#kv.revisions.compacted), sub: 0 };
    return this.#position !== undefined && isBefore(this.#position, compacted) ? this.#position : compacted;
  }

  /** Whether there is a change at the position. */
  get stands(): boolean {
    const { history } = this.#kv;
    if (this.#position === undefined) return true;
    const { revision, sub } = this.#position;
    return sub < history.firstSubOf(revision) + history.countOf(revision);
  }

  /** Whether all versions made obsolete by a compaction at `revision` are gone. */
  isSwept(revision: number): boolean {
    return this.#position === undefined || this.#position.revision > revision;
  }

  /** Moves the compacted revision. Refuses one that is compacted already or in the future. */
  compact(revision: number): Refusal | undefined {
    const { revisions, history } = this.#kv;
    if (revision <= revisions.compacted) return 'compacted';
    if (revision > revisions.current) return 'futureRevision';
    // Start at the last compacted revision, whose deletions were kept, or at the position of an unfinished sweep.
    const again = { revision: Math.max(FIRST_REVISION, revisions.compacted), sub: 0 };
    const start = this.#position !== undefined && isBefore(this.#position, again) ? this.#position : again;
    revisions.compact(revision);
    history.compacted();
    this.#moveTo(start);
    return undefined;
  }

  /** Sweeps up to `to` (excluded) or the end. Returns the number of versions removed. */
  *sweeping(to: Position): Steps<number> {
    if (this.#position === undefined || !isBefore(this.#position, to)) return 0;
    const slots = new Set<KeySlot>();
    const position = this.#walk(this.#position, to, (slot) => slots.add(slot));
    const pauses = new Pauses(this.#kv.changesPerStep);
    let gone = 0;
    for (const slot of slots) {
      const count = this.#useless(slot, position);
      if (count > 0) this.#kv.forget(slot, count);
      gone += count;
      if (pauses.due(1 + count)) yield true;
    }
    this.#moveTo(position);
    yield* this.#kv.tidying();
    return gone;
  }

  /**
   * End of the next sweep: after about `changesMax` changes, or when `bytesMax` of records are to be removed, but after at least one
   * change. Undefined if nothing is left to sweep.
   */
  next(changesMax: number, bytesMax: number): Position | undefined {
    const from = this.#position;
    if (from === undefined) return undefined;
    const { history, revisions } = this.#kv;
    let [changes, bytes] = [0, 0];
    for (let { revision, sub } = from; revision <= revisions.compacted; revision++, sub = 0) {
      const first = history.firstSubOf(revision);
      const end = first + history.countOf(revision);
      for (let at = sub; at < end; at++) {
        if (changes >= changesMax || bytes >= bytesMax) return { revision, sub: at };
        changes += 1;
        bytes += bytesBefore(history.keys, history.changeAt(revision, at - first));
      }
    }
    return { revision: revisions.compacted + 1, sub: 0 };
  }

  /** Ends a sweep that has reached the revisions that a bump skipped. */
  skipGap(): void {
    this.#position = undefined;
    this.#kv.history.restart(this.start);
  }

  /** Restores the position from an image. Returns false if it is impossible. */
  restore(position: Position | undefined): boolean {
    if (position !== undefined && (position.revision < FIRST_REVISION || this.#isOver(position))) return false;
    this.#position = position;
    return true;
  }

  /** Visits the keys changed in [from, to), up to the compacted revision. Returns the position of the first unvisited change. */
  #walk(from: Position, to: Position, visit: (slot: KeySlot) => void): Position {
    let { revision, sub } = from;
    const { history, revisions } = this.#kv;
    while (revision <= revisions.compacted && isBefore({ revision, sub }, to)) {
      const count = history.countOf(revision);
      const first = history.firstSubOf(revision);
      const end = revision < to.revision ? count : Math.min(count, to.sub - first);
      for (let i = sub - first; i < end; i++) {
        visit(history.changeAt(revision, i).slot);
      }
      if (end < count) return { revision, sub: first + end };
      revision += 1;
      sub = 0;
    }
    return { revision, sub };
  }

  /** Number of a key's oldest versions that are invisible, judged up to the sweep's position (excluded). */
  #useless(slot: KeySlot, position: Position): number {
    const { history, revisions } = this.#kv;
    const visited = history.keys.firstAfter(slot, position.revision, position.sub - 1);
    if (visited === 0) return 0;
    const last = history.keys.versionAt(slot, visited - 1);
    const old = history.keys.firstAfter(slot, revisions.compacted - 1, Number.MAX_SAFE_INTEGER);
    return Math.min(last.version === 0 ? visited : visited - 1, old);
  }

  #moveTo(position: Position): void {
    this.#position = this.#isOver(position) ? undefined : position;
    this.#kv.history.dropBelow(this.start.revision);
  }

  #isOver({ revision }: Position): boolean {
    return revision > this.#kv.revisions.compacted;
  }
}

/** Size of the record that a visit to this version removes: the previous version of the same key, if any. */
function bytesBefore(keys: KeyTable, { slot, modRevision, sub }: KeyVersion): number {
  const before = keys.firstAfter(slot, modRevision, sub - 1);
  return before === 0 ? 0 : versionRecordBytes(keys.versionAt(slot, before - 1));
}
