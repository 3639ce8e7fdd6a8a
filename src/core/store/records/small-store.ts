/** The base of the state's parts that are small enough to encode at once: alarms, attributes, users and scalars. */
import type { RawRecord } from './fields.ts';
import { RecordSum } from './record-sum.ts';
import { hashedLength } from './records.ts';
import { WriteQueue } from './write-queue.ts';

export abstract class SmallStore {
  /** Pending backend writes, and the sum of the hashes of all records: this store's share of the state digest. */
  readonly records = new WriteQueue();

  /** Encodes the data in memory as backend records. */
  abstract allRecords(): RawRecord[];

  /** Whether the data still has the hashes that were summed when it was written. A mismatch means corrupt memory. */
  get matchesDigest(): boolean {
    const actual = new RecordSum();
    for (const record of this.allRecords()) actual.add(record.bytes, 0, hashedLength(record));
    return actual.hex() === this.records.sum.hex();
  }
}
