/**
 * The type of transaction conditions. It has its own file so that locks, elections and leases can create guards without importing `Txn`.
 */
import type { Sparse } from '../wire/codec.ts';
import type { Compare } from '../wire/messages.ts';

/** A condition for `client.txn().if(guard)`, true if all its comparisons are. Its keys include the client's namespace. */
export interface Guard {
  readonly compare: readonly Sparse<Compare>[];
}
