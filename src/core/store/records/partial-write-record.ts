/**
 * A marker record that is only read. Below data format 5, a large batch was written to LevelDB in parts, and this
 * record held the key at which its new records start, so that `dropPartialBatch` can delete them after a crash.
 */
import type { BackendRecord } from '../backend.ts';
import { CRC_BYTES } from './fields.ts';
import { RecordChecker } from './record-checker.ts';
import { PARTIAL_WRITE_FAMILY } from './records.ts';

export const partialWriteKey = Uint8Array.of(PARTIAL_WRITE_FAMILY);

/** Returns the key stored in the marker, or undefined if the record is corrupt. */
export function decodePartialWrite(record: BackendRecord): Uint8Array | undefined {
  const verified = new RecordChecker().verify(record);
  return verified === undefined
    ? undefined
    : Uint8Array.from(verified.bytes.subarray(partialWriteKey.length, -CRC_BYTES));
}
