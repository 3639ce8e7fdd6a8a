/** Answers of the Lease service with long lists, encoded in steps. */

import type { ByteString } from '../base/bytes.ts';
import type { Sequence } from '../base/pages.ts';
import { Pauses, type Steps } from '../base/steps.ts';
import type { KeyVersion } from '../state/key-version.ts';
import {
  halvesFieldSize,
  halvesOf,
  lengthFieldSize,
  numberFieldSize,
  putCopy,
  putHalvesField,
  putLength,
  putNumberField,
} from './proto-fields.ts';

/** Items encoded between two pauses. */
const itemsPerStep = 512;

/** LeaseLeasesResponse. `header` is a whole field. */
export function* leasesAnswer(header: Uint8Array, ids: Sequence<bigint>): Steps<Uint8Array> {
  const pauses = new Pauses(itemsPerStep);
  // An id takes up to ten bytes, its fields three more.
  const bytes = Buffer.allocUnsafe(header.length + ids.length * 14);
  let at = putCopy(bytes, 0, header);
  for (const id of ids) {
    const { hi, lo } = halvesOf(id);
    at = putHalvesField(bytes, putLength(bytes, at, 2, halvesFieldSize(hi, lo)), 1, hi, lo);
    if (pauses.due()) yield false;
  }
  return bytes.subarray(0, at);
}

/** A `LeaseInfo`. */
export interface ListedLease {
  readonly id: bigint;
  readonly grantedMs: number;
  readonly leftMs: number;
  readonly keyCount: number;
  readonly withItsKeys: boolean;
  readonly keys: readonly { readonly key: ByteString }[];
}

/** leasehold's ListResponse. */
export function* listAnswer(header: Uint8Array, leases: readonly ListedLease[], next: bigint): Steps<Uint8Array> {
  const pauses = new Pauses(itemsPerStep);
  const sizes: number[] = [];
  for (const { id, grantedMs, leftMs, keyCount, keys, withItsKeys } of leases) {
    const { hi, lo } = halvesOf(id);
    let size =
      halvesFieldSize(hi, lo) + numberFieldSize(grantedMs) + numberFieldSize(leftMs) + numberFieldSize(keyCount);
    for (const { key } of keys) size += lengthFieldSize(key.length);
    sizes.push(size + numberFieldSize(Number(withItsKeys)));
    if (pauses.due(1 + keys.length)) yield false;
  }
  const end = halvesOf(next);
  const tailSize = halvesFieldSize(end.hi, end.lo);
  const bytes = Buffer.allocUnsafe(sizes.reduce((sum, size) => sum + lengthFieldSize(size), header.length + tailSize));
  let at = putCopy(bytes, 0, header);
  for (const [index, { id, grantedMs, leftMs, keyCount, keys, withItsKeys }] of leases.entries()) {
    const { hi, lo } = halvesOf(id);
    at = putHalvesField(bytes, putLength(bytes, at, 2, sizes[index] as number), 1, hi, lo);
    at = putNumberField(bytes, putNumberField(bytes, putNumberField(bytes, at, 2, grantedMs), 3, leftMs), 4, keyCount);
    for (const { key } of keys) {
      at = putLength(bytes, at, 5, key.length);
      at += bytes.write(key, at, 'latin1');
    }
    at = putNumberField(bytes, at, 6, Number(withItsKeys));
    if (pauses.due(1 + keys.length)) yield false;
  }
  putHalvesField(bytes, at, 3, end.hi, end.lo);
  return bytes;
}

/** Puts the keys of a LeaseTimeToLiveResponse behind its other fields. */
export function* withKeys(answer: Uint8Array, keys: Sequence<KeyVersion>): Steps<Uint8Array> {
  if (keys.length === 0) return answer;
  const pauses = new Pauses(itemsPerStep);
  let size = answer.length;
  for (const { keyLength } of keys) {
    size += lengthFieldSize(keyLength);
    if (pauses.due()) yield false;
  }
  const bytes = Buffer.allocUnsafe(size);
  let at = putCopy(bytes, 0, answer);
  for (const version of keys) {
    at = version.copyKey(bytes, putLength(bytes, at, 5, version.keyLength));
    if (pauses.due()) yield false;
  }
  return bytes;
}
