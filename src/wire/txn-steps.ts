/**
 * Reads the request of a txn in steps: it may hold tens of thousands of operations, in txns within txns. protobufjs decodes a message in
 * one go, so it gets one level at a time, with the txns in it as bytes.
 */
import { txnDepthMax } from '../base/limits.ts';
import { Pauses, type Steps } from '../base/steps.ts';
import { wireType } from './codec.ts';
import { rpcError } from './errors.ts';
import type { RequestOp, TxnRequest } from './messages.ts';

type FlatRequestOp = Omit<RequestOp, 'requestTxn'> & { readonly requestTxn?: Uint8Array | null | undefined };

export interface FlatTxnRequest extends Omit<TxnRequest, 'success' | 'failure'> {
  readonly success: readonly FlatRequestOp[];
  readonly failure: readonly FlatRequestOp[];
}

export const flatTxnRequest = wireType<FlatTxnRequest>('etcdserverpb.FlatTxnRequest');

/** Operations decoded or checked between two pauses. */
export const txnOpsPerStep = 48;
/** To decode an inner txn takes as long as so many operations. */
const decodeWork = 3;

/** Whether there is no txn in it. */
export function isUnfolded(flat: FlatTxnRequest): flat is FlatTxnRequest & TxnRequest {
  return flat.success.every(isWhole) && flat.failure.every(isWhole);
}

export function unfolding(flat: FlatTxnRequest): Steps<TxnRequest> {
  return unfoldingAt(flat, 1, new Pauses(txnOpsPerStep));
}

function* unfoldingAt(flat: FlatTxnRequest, depth: number, pauses: Pauses): Steps<TxnRequest> {
  if (depth > txnDepthMax) throw rpcError('tooManyOps');
  const success = yield* unfoldingOps(flat.success, depth, pauses);
  const failure = yield* unfoldingOps(flat.failure, depth, pauses);
  return { compare: flat.compare, success, failure };
}

function* unfoldingOps(flat: readonly FlatRequestOp[], depth: number, pauses: Pauses): Steps<readonly RequestOp[]> {
  if (flat.every(isWhole)) return flat;
  // Of exact length: an array that grows reserves room for 17.
  const ops = new Array<RequestOp>(flat.length);
  for (const [at, op] of flat.entries()) {
    // Before the operation, so that the way down a chain of txns has pauses too.
    if (pauses.due(isWhole(op) ? 1 : decodeWork)) yield false;
    if (isWhole(op)) ops[at] = op;
    else {
      const inner = flatTxnRequest.decode(op.requestTxn ?? new Uint8Array(0));
      const requestTxn = yield* unfoldingAt(inner, depth + 1, pauses);
      ops[at] = { requestRange: null, requestPut: null, requestDeleteRange: null, request: 'requestTxn', requestTxn };
    }
  }
  return ops;
}

function isWhole(op: FlatRequestOp): op is FlatRequestOp & RequestOp {
  return op.request !== 'requestTxn';
}
