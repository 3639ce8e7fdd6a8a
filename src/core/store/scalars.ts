/**
 * Named integers in the replicated state. Only nonzero values have a backend record, so a state without them has the
 * same digest as in older releases. Those releases never see a scalar's record, because the commands that create one
 * require a newer data format.
 * Invariants: D1 (replicas have identical state).
 */

import { bumpDataFormat, extrasDataFormat } from '../../base/data-format.ts';
import type { RawRecord } from './records/fields.ts';
import { scalarRecord } from './records/records.ts';
import { SmallStore } from './records/small-store.ts';

/** These ids are stored in the backend. Never reuse one. */
const ids = {
  /** The state's data format, or 0 if it is below `extrasDataFormat`, the first format that has scalars. */
  format: 1,
  /** The remaining time of a freeze, or 0 if there is none. */
  frozenMs: 2,
  /** 1 in a state restored from a backup, until a `bump` command has moved it to a higher revision. */
  bumpPending: 3,
} as const;

/** Returns the data format required to store the scalar with this id. */
export function dataFormatOfScalar(id: number): number {
  return id === ids.bumpPending ? bumpDataFormat : extrasDataFormat;
}

export class Scalars extends SmallStore {
  readonly #values = new Map<number, number>();

  get(name: keyof typeof ids): number {
    return this.#values.get(ids[name]) ?? 0;
  }

  set(name: keyof typeof ids, value: number): void {
    const id = ids[name];
    const previous = this.get(name);
    if (value === previous) return;
    if (value === 0) {
      this.#values.delete(id);
      this.records.removeRecord(scalarRecord(id, previous));
    } else {
      this.records.putRecord(scalarRecord(id, value), this.#values.has(id) ? scalarRecord(id, previous) : undefined);
      this.#values.set(id, value);
    }
  }

  allRecords(): RawRecord[] {
    return Array.from(this.#values, ([id, value]) => scalarRecord(id, value));
  }

  restore({ id, value }: { readonly id: number; readonly value: number }): void {
    this.#values.set(id, value);
    this.records.addToSum(scalarRecord(id, value));
  }
}
