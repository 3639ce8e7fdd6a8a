/** Transaction conditions (etcd's `Compare`) in their wire form. */

import { CompareResult, CompareTarget } from '../../proto/generated/enums.ts';
import type { Compare } from '../../proto/generated/messages.ts';
import type { Sparse } from '../wire/codec.ts';

/** A condition for `client.txn().if(guard)`, true if all its comparisons are. Keys include the client's namespace. */
export interface Guard {
  readonly compare: readonly Sparse<Compare>[];
}

/** The `Compare.target` for each property of a key. */
export const compareTarget = {
  version: CompareTarget.VERSION,
  createRevision: CompareTarget.CREATE,
  modRevision: CompareTarget.MOD,
  value: CompareTarget.VALUE,
  lease: CompareTarget.LEASE,
} as const;

/** Builds the condition that a property of a key equals `value`. Each property is 0 if the key does not exist. */
export function keyHas(
  key: Uint8Array,
  property: 'createRevision' | 'modRevision' | 'lease',
  value: bigint,
): Sparse<Compare> {
  return { key, result: CompareResult.EQUAL, target: compareTarget[property], [property]: value };
}
