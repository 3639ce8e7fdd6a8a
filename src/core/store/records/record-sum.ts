/**
 * The basis of the state digest: the sum of the hashes of all backend records. It is updated incrementally and does not
 * depend on order, so it is equal on all members that have applied the same entries.
 * Invariants: D1 (replicas have identical state).
 */
import { addHash, hashBytes } from '../../../base/binary/hash.ts';

/** The hash of a multiset of records, as four independent 32-bit sums (lanes). */
export class RecordSum {
  readonly lanes = new Uint32Array(4);
  readonly #hash = new Uint32Array(4);

  /** Adds a record. `bytes[start, end)` is its key and body without the checksum. A `view` of `bytes` is faster. */
  add(bytes: Uint8Array, start: number, end: number, view?: DataView): void {
    addHash(bytes, start, end, this.lanes, view);
  }

  /** Subtracts a record that was added with exactly these bytes. */
  subtract(bytes: Uint8Array, start: number, end: number, view?: DataView): void {
    hashBytes(bytes, start, end, this.#hash, view);
    for (let lane = 0; lane < 4; lane++) this.lanes[lane] = (this.lanes[lane] as number) - (this.#hash[lane] as number);
  }

  /** Subtracts a record and adds it to `other`. It reuses the hash that `subtract` leaves in `#hash`. */
  moveTo(other: RecordSum, bytes: Uint8Array, start: number, end: number, view?: DataView): void {
    this.subtract(bytes, start, end, view);
    for (let lane = 0; lane < 4; lane++) {
      other.lanes[lane] = (other.lanes[lane] as number) + (this.#hash[lane] as number);
    }
  }

  addSum(other: RecordSum): void {
    for (let lane = 0; lane < 4; lane++) {
      this.lanes[lane] = (this.lanes[lane] as number) + (other.lanes[lane] as number);
    }
  }

  static fromHex(digits: string): RecordSum {
    const sum = new RecordSum();
    for (let lane = 0; lane < 4; lane++) sum.lanes[lane] = Number.parseInt(digits.slice(lane * 8, lane * 8 + 8), 16);
    return sum;
  }

  copy(): RecordSum {
    const copy = new RecordSum();
    copy.addSum(this);
    return copy;
  }

  /** 32 hexadecimal digits. */
  hex(): string {
    return [...this.lanes].map((lane) => lane.toString(16).padStart(8, '0')).join('');
  }
}
