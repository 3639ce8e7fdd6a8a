/** Transaction conditions (etcd's `Compare`) in their wire form. */

import type { Sparse } from '../wire/codec.ts';
import type { Compare } from '../wire/messages.ts';

/** A condition for `client.txn().if(guard)`, true if all its comparisons are. Its keys include the client's namespace. */
export interface Guard {
  readonly compare: readonly Sparse<Compare>[];
}

/** The wire values of `Compare.result` and `Compare.target`. */
export const compareResult = { equal: 0, greater: 1, less: 2, notEqual: 3 } as const;
export const compareTarget = { version: 0, createRevision: 1, modRevision: 2, value: 3, lease: 4 } as const;

/** Builds the condition that a property of a key equals `value`. Each property is 0 if the key does not exist. */
export function keyHas(
  key: Uint8Array,
  property: 'createRevision' | 'modRevision' | 'lease',
  value: bigint,
): Sparse<Compare> {
  return { key, result: compareResult.equal, target: compareTarget[property], [property]: value };
}
