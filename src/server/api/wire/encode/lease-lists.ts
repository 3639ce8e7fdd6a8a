/** Encodes the Lease responses that contain long lists. The encoders yield periodically. */

import {
  bigIntFieldSize,
  lengthFieldSize,
  numberFieldSize,
  putBigIntField,
  putCopy,
  putLength,
  putNumberField,
} from '../../../../base/binary/protobuf.ts';
import type { Sequence } from '../../../../base/collections/paged-list.ts';
import { PauseCounter, type Steps } from '../../../../base/steps.ts';
import type { FoundLease } from '../../../../core/lessor/search.ts';
import type { KeyVersion } from '../../../../core/store/mvcc/memory/key-version.ts';

const itemsPerStep = 512;

/** Encodes a LeaseLeasesResponse. `header` is a complete encoded field. */
export function* encodeLeasesResponse(header: Uint8Array, ids: Sequence<bigint>): Steps<Uint8Array> {
  const pauses = new PauseCounter(itemsPerStep);
  // An upper bound: an id takes up to ten bytes, and its two tags and one length take three more.
  const bytes = Buffer.allocUnsafe(header.length + ids.length * 14);
  let offset = putCopy(bytes, 0, header);
  for (const id of ids) {
    offset = putBigIntField(bytes, putLength(bytes, offset, 2, bigIntFieldSize(id)), 1, id);
    if (pauses.due()) yield;
  }
  return bytes.subarray(0, offset);
}

/** A `LeaseInfo` message. */
export interface ListedLease extends FoundLease {
  /** The granted TTL, of which `leftMs` remains. */
  readonly grantedMs: number;
  readonly leftMs: number;
}

/** Encodes a leasehold.v1.ListResponse. `next` is the cursor of the next page. */
export function* encodeListResponse(
  header: Uint8Array,
  leases: readonly ListedLease[],
  next: bigint,
): Steps<Uint8Array> {
  const pauses = new PauseCounter(itemsPerStep);
  const sizes: number[] = [];
  for (const { id, grantedMs, leftMs, keyCount, keys, withItsKeys } of leases) {
    let size = bigIntFieldSize(id) + numberFieldSize(grantedMs) + numberFieldSize(leftMs) + numberFieldSize(keyCount);
    for (const { key } of keys) size += lengthFieldSize(key.length);
    sizes.push(size + numberFieldSize(Number(withItsKeys)));
    if (pauses.due(1 + keys.length)) yield;
  }
  const tailSize = bigIntFieldSize(next);
  const bytes = Buffer.allocUnsafe(sizes.reduce((sum, size) => sum + lengthFieldSize(size), header.length + tailSize));
  let offset = putCopy(bytes, 0, header);
  for (const [index, { id, grantedMs, leftMs, keyCount, keys, withItsKeys }] of leases.entries()) {
    offset = putBigIntField(bytes, putLength(bytes, offset, 2, sizes[index] as number), 1, id);
    offset = putNumberField(bytes, offset, 2, grantedMs);
    offset = putNumberField(bytes, offset, 3, leftMs);
    offset = putNumberField(bytes, offset, 4, keyCount);
    for (const { key } of keys) {
      offset = putLength(bytes, offset, 5, key.length);
      offset += bytes.write(key, offset, 'latin1');
    }
    offset = putNumberField(bytes, offset, 6, Number(withItsKeys));
    if (pauses.due(1 + keys.length)) yield;
  }
  putBigIntField(bytes, offset, 3, next);
  return bytes;
}

/** Appends keys to an encoded LeaseTimeToLiveResponse. */
export function* appendLeaseKeys(response: Uint8Array, keys: Sequence<KeyVersion>): Steps<Uint8Array> {
  if (keys.length === 0) return response;
  const pauses = new PauseCounter(itemsPerStep);
  let size = response.length;
  for (const { keyLength } of keys) {
    size += lengthFieldSize(keyLength);
    if (pauses.due()) yield;
  }
  const bytes = Buffer.allocUnsafe(size);
  let offset = putCopy(bytes, 0, response);
  for (const version of keys) {
    offset = version.copyKey(bytes, putLength(bytes, offset, 5, version.keyLength));
    if (pauses.due()) yield;
  }
  return bytes;
}
