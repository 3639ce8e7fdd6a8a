/**
 * Keeps a range deletion from removing the keys of the client's own locks and terms. A holder that deletes its data
 * under `NAME/` would otherwise admit a second holder.
 * Invariants: F13 (a name means only itself).
 */
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  RequestOp,
  TxnRequest,
  TxnResponse,
} from '../../proto/generated/messages.ts';
import type { Core } from '../core.ts';
import { concatBytes } from '../values.ts';
import type { Sparse } from '../wire/codec.ts';

/** By default, a txn and those nested in it may have 128 operations along each path. */
const opsPerLevelMax = 32;
const zero = Uint8Array.of(0);
const heldKeys = new WeakMap<Core, Set<Uint8Array>>();

/** The keys that the client holds, including its namespace. */
export function heldKeysOf(core: Core): Set<Uint8Array> {
  return heldKeys.getOrInsertComputed(core, () => new Set());
}

/** Returns a txn that deletes the parts of the range between held keys, or undefined if it contains none. */
export function deleteAroundHeldKeys(core: Core, request: Sparse<DeleteRangeRequest>): Sparse<TxnRequest> | undefined {
  const { key = zero, rangeEnd = new Uint8Array() } = request;
  const isOpenEnded = Buffer.compare(rangeEnd, zero) === 0;
  const held = [...heldKeysOf(core)]
    .filter((each) => Buffer.compare(each, key) >= 0 && (isOpenEnded || Buffer.compare(each, rangeEnd) < 0))
    .sort(Buffer.compare);
  if (held.length === 0) return undefined;
  const starts = [key, ...held.map((each) => concatBytes(each, zero))];
  const parts = starts.map((start, index) => ({ ...request, key: start, rangeEnd: held[index] ?? rangeEnd }));
  let success: readonly Sparse<RequestOp>[] = parts.map((requestDeleteRange) => ({ requestDeleteRange }));
  while (success.length > opsPerLevelMax) {
    const groups = Map.groupBy(success, (_, index) => Math.floor(index / opsPerLevelMax));
    success = [...groups.values()].map((group) => ({ requestTxn: { success: group } }));
  }
  return { success };
}

/** Converts the response to such a txn. Its last part has the revision after all of them. */
export function joinDeletions({ responses }: TxnResponse): DeleteRangeResponse {
  const parts = responses.flatMap(({ responseTxn, responseDeleteRange }) =>
    responseTxn ? joinDeletions(responseTxn) : (responseDeleteRange ?? []),
  );
  return {
    header: parts.at(-1)?.header ?? null,
    deleted: parts.reduce((sum, { deleted }) => sum + deleted, 0n),
    prevKvs: parts.flatMap(({ prevKvs }) => prevKvs),
  };
}
