/**
 * Converts backend records to format 2. Only the meta record's layout and
 * digest differ.
 */

import type { BackendRecord } from '../../../../src/core/store/backend.ts';
import { RecordSum } from '../../../../src/core/store/records/record-sum.ts';
import { sealRecord } from '../../../../src/core/store/records/records.ts';

/** The meta record of a state that was never compacted and has no alarm, in format 2. */
export function toLegacyMeta(meta: BackendRecord): BackendRecord {
  const value = Buffer.from(meta.value);
  const configuration = value.subarray(2 + 40 + 16 + 12 + 16, value.length - 4);
  const revision = Number(value.readBigUInt64BE(18));
  const stamps = Number(value.readBigUInt64BE(34));
  const sum = RecordSum.fromHex(value.toString('hex', 42, 58));
  const counters = (header: readonly number[], bytes: number): Buffer => {
    const encoded = Buffer.concat([Buffer.alloc(bytes), configuration]);
    for (const [at, number] of header.entries()) encoded.writeDoubleBE(number, at * 8);
    return encoded;
  };
  const current = counters([revision, -1, stamps, 0, 0], 56);
  const legacy = counters([revision, 0, stamps], 24);
  sum.subtract(current, 0, current.length);
  sum.add(legacy, 0, legacy.length);

  const bytes = Buffer.alloc(1 + 2 + 40 + 16 + configuration.length + 4);
  bytes.writeUInt16BE(2, 1);
  value.copy(bytes, 3, 2, 42);
  bytes.writeBigUInt64BE(0n, 27);
  bytes.write(sum.hex(), 43, 'hex');
  configuration.copy(bytes, 59);
  return sealRecord({ bytes, keyLength: 1 });
}

export function toLegacyRecords([meta, ...records]: readonly BackendRecord[]): BackendRecord[] {
  return meta === undefined ? [] : [toLegacyMeta(meta), ...records];
}
