/**
 * A marker record that exists only while a large batch is being written to the backend in parts. It holds the key at
 * which the batch's new records start, so that `dropPartialBatch` can delete them after a crash. Release 0.1.0 treats a
 * backend with this marker as corrupt.
 */
import type { BackendRecord } from '../backend.ts';
import { CRC_BYTES, rawRecord } from './fields.ts';
import { RecordChecker } from './record-checker.ts';
import { PARTIAL_WRITE_FAMILY, sealRecord } from './records.ts';

export const partialWriteKey = Uint8Array.of(PARTIAL_WRITE_FAMILY);

export function encodePartialWrite(from: Uint8Array): BackendRecord {
  return sealRecord(rawRecord(partialWriteKey, from));
}

/** Returns the key stored in the marker, or undefined if the record is corrupt. */
export function decodePartialWrite(record: BackendRecord): Uint8Array | undefined {
  const verified = new RecordChecker().verify(record);
  return verified === undefined
    ? undefined
    : Uint8Array.from(verified.bytes.subarray(partialWriteKey.length, -CRC_BYTES));
}
