/**
 * Named integers in the replicated state. Only nonzero values have a backend record, so a state without them has the same digest (state
 * hash) as in older releases. Those releases never see a scalar's record, because the commands that create one require a newer data format.
 * Invariants (docs/internals/invariants.md): D1 (replicas have identical state).
 */

import { bumpDataFormat, extrasDataFormat } from '../base/data-format.ts';
import { isSumOf } from './mvcc/memory-check.ts';
import type { RawRecord } from './schema/fields.ts';
import { scalarRecord } from './schema/records.ts';
import { WriteQueue } from './schema/write-queue.ts';

/** These ids are stored in the backend. Never reuse one. */
const ids = {
  /** The state's data format, or 0 if it is below `extrasDataFormat`, the first format that has scalars. */
  format: 1,
  /**
   * The remaining time of a freeze, during which an operator has suspended lease expiry, or 0 if there is none. The state has no clock, so
   * the leader periodically lowers the value through the log (see `lessor/freeze.ts`).
   */
  frozenMs: 2,
  /** 1 in a state restored from a backup, until a `bump` command has moved it to a higher revision (see `mvcc/bump.ts`). */
  bumpPending: 3,
} as const;

/** Returns the data format required to store the scalar with this id. */
export function dataFormatOfScalar(id: number): number {
  return id === ids.bumpPending ? bumpDataFormat : extrasDataFormat;
}

export class Scalars {
  readonly #values = new Map<number, number>();
  /** Pending backend writes. */
  readonly records = new WriteQueue();

  get(name: keyof typeof ids): number {
    return this.#values.get(ids[name]) ?? 0;
  }

  set(name: keyof typeof ids, value: number): void {
    const id = ids[name];
    const previous = this.#values.get(id);
    if (value === (previous ?? 0)) return;
    if (value === 0) {
      this.#values.delete(id);
      this.records.removeRecord(scalarRecord(id, previous ?? 0));
      return;
    }
    if (previous !== undefined) this.records.subtractFromSum(scalarRecord(id, previous));
    this.#values.set(id, value);
    this.records.putRecord(scalarRecord(id, value));
  }

  /** Whether the values in memory still match the hash that `records` updates at each change. A mismatch means corrupt memory. */
  get matchesDigest(): boolean {
    return isSumOf(this.records.sum, this.allRecords());
  }

  allRecords(): RawRecord[] {
    return Array.from(this.#values, ([id, value]) => scalarRecord(id, value));
  }

  restore({ id, value }: { readonly id: number; readonly value: number }): void {
    this.#values.set(id, value);
    this.records.addToSum(scalarRecord(id, value));
  }
}
