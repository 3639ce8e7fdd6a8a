/**
 * Encodes the two fields that `leasehold.v1.Watch` adds to etcd's WatchResponse: for each event, why its key was
 * deleted and which lease expired or was revoked. They are omitted if no event of the response has a cause.
 */

import {
  bytesType,
  int64Size,
  putInt64,
  putVarint,
  splitInt64,
  varintSizeMax,
} from '../../../../base/binary/protobuf.ts';
import { PauseCounter, type Steps } from '../../../../base/steps.ts';
import type { DeleteInfo } from '../../../../core/store/mvcc/delete-cause.ts';

const [causesFieldNumber, endedLeasesFieldNumber] = [100, 101];
/** Maximum size of both fields per event: one byte for the cause, and a varint for the lease. */
export const causeBytesMax = 1 + varintSizeMax;
/** Each of the two fields has a tag of two bytes and a length of up to four. */
const prefixBytes = 2 * (2 + 4);
const eventsPerStep = 2_048;
export const noCauses = new Uint8Array(0);

/** Encodes both fields for `count` events, yielding periodically. */
export function* encodeCauses(
  count: number,
  getDeleteInfo: (index: number) => DeleteInfo | undefined,
): Steps<Uint8Array> {
  const pauses = new PauseCounter(eventsPerStep);
  let hasCause = false;
  let leasesSize = 0;
  for (let i = 0; i < count; i++) {
    const deleteInfo = getDeleteInfo(i);
    hasCause ||= deleteInfo !== undefined;
    const { hi, lo } = splitInt64(deleteInfo?.lease ?? 0n);
    leasesSize += int64Size(hi, lo);
    if (pauses.due()) yield;
  }
  if (!hasCause) return noCauses;
  const bytes = new Uint8Array(prefixBytes + count + leasesSize);
  let offset = putPrefix(bytes, 0, causesFieldNumber, count);
  let leaseOffset = putPrefix(bytes, offset + count, endedLeasesFieldNumber, leasesSize);
  for (let i = 0; i < count; i++) {
    const deleteInfo = getDeleteInfo(i);
    bytes[offset++] = deleteInfo?.cause ?? 0;
    const { hi, lo } = splitInt64(deleteInfo?.lease ?? 0n);
    leaseOffset = putInt64(bytes, leaseOffset, hi, lo);
    if (pauses.due()) yield;
  }
  return bytes.subarray(0, leaseOffset);
}

/** Writes the two-byte tag and the length of a packed field. */
function putPrefix(bytes: Uint8Array, offset: number, field: number, size: number): number {
  return putVarint(bytes, putVarint(bytes, offset, field * 8 + bytesType), size);
}
