/**
 * Single numbers of the state, each with a record of its own once it is not 0: images and digests of states without any are as ever.
 * Members of releases that cannot read them never meet one, as its command needs a newer data format. Keeps D1.
 */

import { bumpDataFormat, extrasDataFormat } from '../base/data-format.ts';
import type { Unsealed } from './image-fields.ts';
import { ImageQueue } from './image-queue.ts';
import { numberRecord } from './image-records.ts';
import { isSumOf } from './recount.ts';

/** Numbers in the image: never reused. */
const ids = {
  /** The data format that the state has risen to; 0 below `extrasDataFormat`. */
  format: 1,
  /** What is left of a freeze, as of the last record of it; 0 without one. */
  frozenMs: 2,
  /** 1 from a restore until the revision is bumped. */
  bumpPending: 3,
} as const;

/** The data format of an image that contains the number with this id. */
export function dataFormatOfNumber(id: number): number {
  return id === ids.bumpPending ? bumpDataFormat : extrasDataFormat;
}

export class Numbers {
  readonly #values = new Map<number, number>();
  /** Their records for the image, and the sum. */
  readonly records = new ImageQueue();

  /** 0 if it was never set. */
  get(name: keyof typeof ids): number {
    return this.#values.get(ids[name]) ?? 0;
  }

  set(name: keyof typeof ids, value: number): void {
    const id = ids[name];
    const before = this.#values.get(id);
    if (value === (before ?? 0)) return;
    if (value === 0) {
      this.#values.delete(id);
      this.records.removeRecord(numberRecord(id, before ?? 0));
      return;
    }
    if (before !== undefined) this.records.takeFromSum(numberRecord(id, before));
    this.#values.set(id, value);
    this.records.putRecord(numberRecord(id, value));
  }

  /** Whether they match their sum. */
  get isSound(): boolean {
    return isSumOf(this.records.sum, this.allRecords());
  }

  /** All current image records. */
  allRecords(): Unsealed[] {
    return Array.from(this.#values, ([id, value]) => numberRecord(id, value));
  }

  /** Restores one from an image. */
  restore({ id, value }: { readonly id: number; readonly value: number }): void {
    this.#values.set(id, value);
    this.records.addToSum(numberRecord(id, value));
  }
}
