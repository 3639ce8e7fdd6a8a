/**
 * Decodes a TxnRequest in steps, because nested txns may hold tens of thousands of operations. protobufjs cannot yield,
 * so it is given one level at a time, with the nested txns left as bytes.
 */
import { txnDepthMax } from '../../../base/limits.ts';
import { PauseCounter, type Steps } from '../../../base/steps.ts';
import { wireType } from './codec.ts';
import { rpcError } from './errors.ts';
import type { RequestOp, TxnRequest } from './messages.ts';

type FlatRequestOp = Omit<RequestOp, 'requestTxn'> & { readonly requestTxn?: Uint8Array | null | undefined };

export interface FlatTxnRequest extends Omit<TxnRequest, 'success' | 'failure'> {
  readonly success: readonly FlatRequestOp[];
  readonly failure: readonly FlatRequestOp[];
}

/** Not one of etcd's messages: `codec.ts` defines it. */
export const flatTxnRequest = wireType<FlatTxnRequest>('etcdserverpb.FlatTxnRequest');

/** The number of operations decoded or validated per step. */
export const txnOpsPerStep = 48;
/** The cost of decoding a nested txn, in operations. */
const decodeCost = 3;

/** Whether the txn has no nested txns. */
export function isFullyDecoded(flat: FlatTxnRequest): flat is FlatTxnRequest & TxnRequest {
  return flat.success.every(isLeaf) && flat.failure.every(isLeaf);
}

export function decodeNestedTxns(flat: FlatTxnRequest): Steps<TxnRequest> {
  return decodeLevel(flat, 1, new PauseCounter(txnOpsPerStep));
}

function* decodeLevel(flat: FlatTxnRequest, depth: number, pauses: PauseCounter): Steps<TxnRequest> {
  if (depth > txnDepthMax) throw rpcError('tooManyOps');
  const success = yield* decodeOps(flat.success, depth, pauses);
  const failure = yield* decodeOps(flat.failure, depth, pauses);
  return { compare: flat.compare, success, failure, withClocks: flat.withClocks };
}

function* decodeOps(flat: readonly FlatRequestOp[], depth: number, pauses: PauseCounter): Steps<readonly RequestOp[]> {
  if (flat.every(isLeaf)) return flat;
  // Preallocated, because pushing onto an empty array makes V8 allocate 17 slots.
  const ops = new Array<RequestOp>(flat.length);
  for (const [index, op] of flat.entries()) {
    // Yield before the operation, so that descending a deep chain of txns also yields.
    if (pauses.due(isLeaf(op) ? 1 : decodeCost)) yield;
    if (isLeaf(op)) ops[index] = op;
    else {
      const inner = flatTxnRequest.decode(op.requestTxn ?? new Uint8Array(0));
      const requestTxn = yield* decodeLevel(inner, depth + 1, pauses);
      ops[index] = {
        requestRange: null,
        requestPut: null,
        requestDeleteRange: null,
        request: 'requestTxn',
        requestTxn,
      };
    }
  }
  return ops;
}

function isLeaf(op: FlatRequestOp): op is FlatRequestOp & RequestOp {
  return op.request !== 'requestTxn';
}
