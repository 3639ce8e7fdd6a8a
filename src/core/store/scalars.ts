/**
 * Named integers in the replicated state. Only nonzero values have a backend record, so a state without them has the
 * same digest as in older releases. Those releases never see a scalar's record, because the commands that create one
 * require a newer data format.
 * Invariants: D1 (replicas have identical state).
 */

import { bumpDataFormat, extrasDataFormat, skipDataFormat, waitDataFormat } from '../../base/data-format.ts';
import type { RawRecord } from './records/fields.ts';
import { scalarRecord } from './records/records.ts';
import { SmallStore } from './records/small-store.ts';

/** These ids are stored in the backend. Never reuse one. */
export const scalarIds = {
  /** The state's data format, or 0 if it is below `extrasDataFormat`, the first format that has scalars. */
  format: 1,
  /** The remaining time of a freeze, or 0 if there is none. */
  frozenMs: 2,
  /** One of `recoveries` from a restore or a `recover` command until the next `skip`, and otherwise 0. */
  recovery: 3,
  /** The revision at which this history first followed the clock, or 0. Backups of one history have the same. */
  origin: 4,
  /** The longest TTL that a lock is known to have had. */
  lockTtlMs: 5,
  /** The length of the latest wait after a recovery, and the time that is left of it. */
  waitTotalMs: 6,
  waitLeftMs: 7,
  /** The value of `waitLeftMs` from which on only locks wait. */
  leasedKeysFreeAtMs: 8,
  /** Leases with a higher stamp were granted after that wait began. */
  waitStamp: 9,
  /** The revision and the Unix time at which it began. */
  recoveryRevision: 10,
  recoveryTimeMs: 11,
} as const;

/** Whether the operator has chosen the least revision of a recovery. These numbers are stored. */
export const recoveries = { toClock: 1, atChosenRevision: 2 } as const;

/** Returns the data format required to store the scalar with this id. */
export function dataFormatOfScalar(id: number): number {
  if (id >= scalarIds.lockTtlMs) return waitDataFormat;
  if (id === scalarIds.origin) return skipDataFormat;
  return id === scalarIds.recovery ? bumpDataFormat : extrasDataFormat;
}

export class Scalars extends SmallStore {
  readonly #values = new Map<number, number>();

  get(name: keyof typeof scalarIds): number {
    return this.#values.get(scalarIds[name]) ?? 0;
  }

  set(name: keyof typeof scalarIds, value: number): void {
    const id = scalarIds[name];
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
