/** Encodes the Lease responses that contain long lists. The encoders yield periodically (base/steps.ts). */

import type { ByteString } from '../../../base/bytes.ts';
import type { Sequence } from '../../../base/collections/paged-list.ts';
import { PauseCounter, type Steps } from '../../../base/steps.ts';
import type { KeyVersion } from '../../../state/mvcc/memory/key-version.ts';
import {
  halvesFieldSize,
  lengthFieldSize,
  numberFieldSize,
  putCopy,
  putHalvesField,
  putLength,
  putNumberField,
  splitInt64,
} from './fields.ts';

const itemsPerStep = 512;

/** Encodes a LeaseLeasesResponse. `header` is a complete encoded field. */
export function* encodeLeasesResponse(header: Uint8Array, ids: Sequence<bigint>): Steps<Uint8Array> {
  const pauses = new PauseCounter(itemsPerStep);
  // An id takes up to ten bytes, and its two tags and one length take three more.
  const bytes = Buffer.allocUnsafe(header.length + ids.length * 14);
  let offset = putCopy(bytes, 0, header);
  for (const id of ids) {
    const { hi, lo } = splitInt64(id);
    offset = putHalvesField(bytes, putLength(bytes, offset, 2, halvesFieldSize(hi, lo)), 1, hi, lo);
    if (pauses.due()) yield;
  }
  return bytes.subarray(0, offset);
}

/**
 * A `LeaseInfo` message. `withItsKeys` is the wire name for a key-bound lease: one that a txn granted and that is revoked with its last
 * key.
 */
export interface ListedLease {
  readonly id: bigint;
  /** The granted TTL, of which `leftMs` remains. */
  readonly grantedMs: number;
  readonly leftMs: number;
  readonly keyCount: number;
  readonly withItsKeys: boolean;
  readonly keys: readonly { readonly key: ByteString }[];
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
    const { hi, lo } = splitInt64(id);
    let size =
      halvesFieldSize(hi, lo) + numberFieldSize(grantedMs) + numberFieldSize(leftMs) + numberFieldSize(keyCount);
    for (const { key } of keys) size += lengthFieldSize(key.length);
    sizes.push(size + numberFieldSize(Number(withItsKeys)));
    if (pauses.due(1 + keys.length)) yield;
  }
  const end = splitInt64(next);
  const tailSize = halvesFieldSize(end.hi, end.lo);
  const bytes = Buffer.allocUnsafe(sizes.reduce((sum, size) => sum + lengthFieldSize(size), header.length + tailSize));
  let offset = putCopy(bytes, 0, header);
  for (const [index, { id, grantedMs, leftMs, keyCount, keys, withItsKeys }] of leases.entries()) {
    const { hi, lo } = splitInt64(id);
    offset = putHalvesField(bytes, putLength(bytes, offset, 2, sizes[index] as number), 1, hi, lo);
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
  putHalvesField(bytes, offset, 3, end.hi, end.lo);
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
