/** Converts between protobuf messages and the state machine's commands and results. Requests must have been validated first. */
import { unreachable } from '../../base/assert.ts';
import { emptyBytes } from '../../base/bytes.ts';
import { PauseCounter, type Steps } from '../../base/steps.ts';
import type { Compare, CompareTarget, DeleteRange, Put, Range, Txn, TxnOp } from '../../state/commands/command.ts';
import type {
  DeleteRangeResult,
  KeyValue,
  PutResult,
  RangeResult,
  TxnOpResult,
  TxnResult,
} from '../../state/commands/outcome.ts';
import type { Sparse } from './codec.ts';
import { hasWrites } from './encode/large-kv-responses.ts';
import { rpcError } from './errors.ts';
import { type Int, toBigInt, toInt64, toNumber } from './int64.ts';
import type {
  CompareMessage,
  DeleteRangeRequest,
  DeleteRangeResponse,
  HeaderMessage,
  KeyValueMessage,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from './messages.ts';
import { txnOpsPerStep } from './txn-decode.ts';

type Header = Sparse<HeaderMessage>;

/** Enum numbers of RangeRequest, in order. */
export const sortOrders = ['none', 'ascend', 'descend'] as const;
export const sortTargets = ['key', 'version', 'create', 'mod', 'value'] as const;
/** Enum numbers of Compare, in order. */
export const compareResults = ['equal', 'greater', 'less', 'notEqual'] as const;
export const compareTargets = ['version', 'create', 'mod', 'value', 'lease'] as const;

/** A negative limit means none. Negative revisions are left to the store. */
export function toRange(message: RangeRequest): Range {
  const sortOrder = sortOrders[message.sortOrder];
  const sortTarget = sortTargets[message.sortTarget];
  if (sortOrder === undefined || sortTarget === undefined) throw rpcError('invalidSortOption');
  return {
    type: 'range',
    key: normalizeBytes(message.key),
    rangeEnd: normalizeBytes(message.rangeEnd),
    limit: Math.max(0, toNumber(message.limit)),
    revision: toNumber(message.revision),
    sortOrder,
    sortTarget,
    keysOnly: message.keysOnly,
    countOnly: message.countOnly,
    minModRevision: toNumber(message.minModRevision),
    maxModRevision: toNumber(message.maxModRevision),
    minCreateRevision: toNumber(message.minCreateRevision),
    maxCreateRevision: toNumber(message.maxCreateRevision),
  };
}

export function toPut(message: PutRequest): Put {
  return {
    type: 'put',
    key: normalizeBytes(message.key),
    value: normalizeBytes(message.value),
    lease: toBigInt(message.lease),
    prevKv: message.prevKv,
    ignoreValue: message.ignoreValue,
    ignoreLease: message.ignoreLease,
  };
}

export function toDeleteRange(message: DeleteRangeRequest): DeleteRange {
  return {
    type: 'deleteRange',
    key: normalizeBytes(message.key),
    rangeEnd: normalizeBytes(message.rangeEnd),
    prevKv: message.prevKv,
  };
}

/** Converts a validated txn without nested txns. */
export function toFlatTxn({ compare, success, failure }: TxnRequest): Txn {
  return {
    type: 'txn',
    compares: compare.map(toCompare),
    success: success.map(toLeafOp),
    failure: failure.map(toLeafOp),
  };
}

/** Converts any validated txn, yielding periodically (base/steps.ts). */
export function* convertTxn(message: TxnRequest, pauses = new PauseCounter(txnOpsPerStep)): Steps<Txn> {
  const compares = message.compare.map(toCompare);
  const success = yield* convertOps(message.success, pauses);
  const failure = message.failure.length === 0 ? [] : yield* convertOps(message.failure, pauses);
  return { type: 'txn', compares, success, failure };
}

function* convertOps(ops: readonly RequestOp[], pauses: PauseCounter): Steps<TxnOp[]> {
  const converted = new Array<TxnOp>(ops.length);
  for (let index = 0; index < ops.length; index++) {
    const op = ops[index] as RequestOp;
    converted[index] =
      op.request === 'requestTxn' && op.requestTxn ? yield* convertTxn(op.requestTxn, pauses) : toLeafOp(op);
    if (pauses.due()) yield false;
  }
  return converted;
}

function toLeafOp(op: RequestOp): TxnOp {
  if (op.request === 'requestRange' && op.requestRange) return toRange(op.requestRange);
  if (op.request === 'requestPut' && op.requestPut) return toPut(op.requestPut);
  if (op.request === 'requestDeleteRange' && op.requestDeleteRange) return toDeleteRange(op.requestDeleteRange);
  throw rpcError('keyNotFound');
}

function toCompare(message: CompareMessage): Compare {
  const result = compareResults[message.result];
  const target = compareTargets[message.target];
  if (result === undefined || target === undefined) throw rpcError('invalidCompare');
  return {
    target,
    result,
    key: normalizeBytes(message.key),
    rangeEnd: normalizeBytes(message.rangeEnd),
    operand: toOperand(message, target),
  };
}

/** An operand sent for another target is ignored: zero or empty takes its place, as in etcd. */
function toOperand(message: CompareMessage, target: CompareTarget): Compare['operand'] {
  switch (target) {
    case 'version':
      return revisionOperand(message, 'version');
    case 'create':
      return revisionOperand(message, 'createRevision');
    case 'mod':
      return revisionOperand(message, 'modRevision');
    case 'value':
      return message.targetUnion === 'value' && message.value !== null ? normalizeBytes(message.value) : emptyBytes;
    case 'lease':
      return message.targetUnion === 'lease' && message.lease !== null ? toBigInt(message.lease) : 0n;
    default:
      return unreachable(target);
  }
}

function revisionOperand(message: CompareMessage, field: 'version' | 'createRevision' | 'modRevision'): number {
  const sent: Int | null = message.targetUnion === field ? message[field] : null;
  return sent === null ? 0 : toNumber(sent);
}

/** Replaces an empty field, sent or unset, by the shared `emptyBytes`. */
export function normalizeBytes(field: Uint8Array): Uint8Array {
  return field.length === 0 ? emptyBytes : field;
}

export function keyValueMessage(kv: KeyValue): Sparse<KeyValueMessage> {
  return {
    key: kv.key,
    createRevision: kv.createRevision,
    modRevision: kv.modRevision,
    version: kv.version,
    value: kv.value,
    lease: kv.lease === 0n ? 0 : toInt64(kv.lease),
  };
}

export function rangeResponse(result: RangeResult, header: Header): Sparse<RangeResponse> {
  return { header, kvs: result.kvs.map(keyValueMessage), more: result.more, count: result.count };
}

export function putResponse(result: PutResult, header: Header): Sparse<PutResponse> {
  const { prevKv } = result;
  return { header, prevKv: prevKv === undefined ? undefined : keyValueMessage(prevKv) };
}

export function deleteRangeResponse(result: DeleteRangeResult, header: Header): Sparse<DeleteRangeResponse> {
  return { header, deleted: result.deleted, prevKvs: result.prevKvs.map(keyValueMessage) };
}

/**
 * As in etcd, the header of an inner response contains only a revision: the previous revision until the txn's first write, then the txn's
 * own. The header of a nested txn is empty.
 */
export function txnResponse(result: TxnResult, header: Header, revision: number): Sparse<TxnResponse> {
  let innerRevision = hasWrites(result) ? revision - 1 : revision;
  return txnMessage(result, header);

  function txnMessage({ succeeded, responses }: TxnResult, txnHeader: Header): Sparse<TxnResponse> {
    return { header: txnHeader, succeeded, responses: responses.map(responseOp) };
  }

  function responseOp(inner: TxnOpResult): Sparse<ResponseOp> {
    if (inner.type === 'txn') return { responseTxn: txnMessage(inner, {}) };
    if (hasWrites(inner)) innerRevision = revision;
    switch (inner.type) {
      case 'range':
        return { responseRange: rangeResponse(inner, { revision: innerRevision }) };
      case 'put':
        return { responsePut: putResponse(inner, { revision: innerRevision }) };
      case 'deleteRange':
        return { responseDeleteRange: deleteRangeResponse(inner, { revision: innerRevision }) };
      default:
        return unreachable(inner);
    }
  }
}
