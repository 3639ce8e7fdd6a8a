/**
 * Tracks the store's revision. It increases by one with every command that changes a key, and otherwise only by a
 * `skip` or `bump` command. The changes of one command share a main revision and are numbered from 0 by `sub`, as in
 * etcd. Invariants: K2 (one revision per modifying command), K6 (exact reads at retained revisions).
 */
import { assert } from '../../../base/assert.ts';

/** The first revision with a change. */
export const FIRST_REVISION = 2;
/** As the revision of a read: the latest state, including the changes of the command being applied. */
export const LATEST_REVISION = 0;

/** No command moves the revision higher. That leaves 10^15 revisions below 2^53. */
export const skippedRevisionMax = 8e15;

/** Position of one change in history. */
export interface Position {
  readonly revision: number;
  readonly sub: number;
}

export function isBefore(a: Position, b: Position): boolean {
  return a.revision < b.revision || (a.revision === b.revision && a.sub < b.sub);
}

/** Returns the same number as a V8 small integer if possible. A floating-point result would be boxed in 16 bytes. */
function toSmi(number: number): number {
  const short = number | 0;
  return short === number ? short : number;
}

export class Revisions {
  /** A new store starts at 1, as in etcd. */
  #current = 1;
  #compacted = -1;
  #sub = 0;

  /** The newest complete revision. */
  get current(): number {
    return this.#current;
  }

  /** Lower revisions cannot be read. -1 if never compacted; as in etcd, compacting at 0 is valid. */
  get compacted(): number {
    return this.#compacted;
  }

  /** Whether the command being applied has changed a key. */
  get hasPendingChanges(): boolean {
    return this.#sub > 0;
  }

  /** Whether a read at `revision` sees the newest version of every key. A negative one counts as `LATEST_REVISION`. */
  isLatest(revision: number): boolean {
    return revision <= LATEST_REVISION || (revision === this.#current && !this.hasPendingChanges);
  }

  /** The revision being written. */
  get pending(): number {
    return this.#current + 1;
  }

  /** Counts a change of the revision being written, and returns its `sub`. */
  allocateSub(): number {
    return this.#sub++;
  }

  /** Ends a command: its changes, if any, become the current revision. */
  commit(): void {
    if (this.#sub === 0) return;
    this.#current += 1;
    this.#sub = 0;
  }

  skipTo(revision: number): void {
    assert(revision > this.#current && !this.hasPendingChanges, 'K2: a skip must raise the revision, between commands');
    this.#current = revision;
  }

  compact(revision: number): void {
    assert(
      revision > this.#compacted && revision <= this.#current,
      'K6: a compaction must be above the last one and not in the future',
    );
    this.#compacted = revision;
  }

  restore(current: number, compacted: number): void {
    assert(
      current >= 1 && compacted >= -1 && compacted <= current && !this.hasPendingChanges,
      'K2: restored revisions must be in range, with no change pending',
    );
    this.#current = toSmi(current);
    this.#compacted = compacted;
  }
}
