/** Converts between protobuf messages and the state machine's commands, watches and results. Requests must be valid. */

import { emptyBytes, longLivedCopy, toBytes } from '../../../base/bytes.ts';
import { PauseCounter, type Steps } from '../../../base/steps.ts';
import type { WatchSpec } from '../../../core/state/watch/watcher.ts';
import type {
  Compare,
  CompareTarget,
  DeleteRange,
  Put,
  Range,
  Txn,
  TxnOp,
} from '../../../core/store/commands/command.ts';
import type { KeyValue } from '../../../core/store/commands/outcome.ts';
import {
  CompareResult,
  FilterType,
  SortOrder,
  SortTarget,
  CompareTarget as WireCompareTarget,
} from '../../../proto/generated/enums.ts';
import type { Sparse } from './codec.ts';
import { rpcError } from './errors.ts';
import { toBigInt, toInt64, toNumber } from './int64.ts';
import type {
  CompareMessage,
  DeleteRangeRequest,
  KeyValueMessage,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
  WatchCreateRequest,
} from './messages.ts';
import { txnOpsPerStep } from './txn-decode.ts';

export const sortOrders: Readonly<Record<number, Range['sortOrder']>> = {
  [SortOrder.NONE]: 'none',
  [SortOrder.ASCEND]: 'ascend',
  [SortOrder.DESCEND]: 'descend',
};
export const sortTargets: Readonly<Record<number, Range['sortTarget']>> = {
  [SortTarget.KEY]: 'key',
  [SortTarget.VERSION]: 'version',
  [SortTarget.CREATE]: 'create',
  [SortTarget.MOD]: 'mod',
  [SortTarget.VALUE]: 'value',
};
export const compareResults: Readonly<Record<number, Compare['result']>> = {
  [CompareResult.EQUAL]: 'equal',
  [CompareResult.GREATER]: 'greater',
  [CompareResult.LESS]: 'less',
  [CompareResult.NOT_EQUAL]: 'notEqual',
};
export const compareTargets: Readonly<Record<number, CompareTarget>> = {
  [WireCompareTarget.VERSION]: 'version',
  [WireCompareTarget.CREATE]: 'create',
  [WireCompareTarget.MOD]: 'mod',
  [WireCompareTarget.VALUE]: 'value',
  [WireCompareTarget.LEASE]: 'lease',
};

/** A negative limit means none. Negative revisions are left to the store. */
export function toRange(message: RangeRequest): Range {
  const sortOrder = sortOrders[message.sortOrder];
  const sortTarget = sortTargets[message.sortTarget];
  if (sortOrder === undefined || sortTarget === undefined) throw rpcError('invalidSortOption');
  const range: Range = {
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
  // leasehold's extensions, which limit a range to the keys of all locks, or to the queue of one
  // (proto/etcd/rpc.proto).
  if (message.onlyLockKeys) return { ...range, onlyLockKeys: true };
  return message.lockSuffixLength > 0
    ? { ...range, lockNameLength: range.key.length - message.lockSuffixLength }
    : range;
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

/** Converts any validated txn, yielding periodically. */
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
    if (pauses.due()) yield;
  }
  return converted;
}

function toLeafOp(op: RequestOp): TxnOp {
  if (op.request === 'requestRange' && op.requestRange) return toRange(op.requestRange);
  if (op.request === 'requestPut' && op.requestPut) return toPut(op.requestPut);
  if (op.request === 'requestDeleteRange' && op.requestDeleteRange) return toDeleteRange(op.requestDeleteRange);
  throw rpcError('keyNotFound'); // etcd's error for an empty operation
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

const numberOperandFields = { version: 'version', create: 'createRevision', mod: 'modRevision' } as const;

/** An operand sent for another target is ignored: zero or empty takes its place, as in etcd. */
function toOperand(message: CompareMessage, target: CompareTarget): Compare['operand'] {
  if (target === 'value') {
    return message.targetUnion === 'value' && message.value !== null ? normalizeBytes(message.value) : emptyBytes;
  }
  if (target === 'lease') {
    return message.targetUnion === 'lease' && message.lease !== null ? toBigInt(message.lease) : 0n;
  }
  const field = numberOperandFields[target];
  return message.targetUnion === field ? toNumber(message[field] ?? 0) : 0;
}

const firstKey = toBytes('\0');

/**
 * As in etcd, an empty key means the smallest key, so that ("", "\0") covers everything. The keys are copied, so the
 * request buffer is not retained.
 */
export function toWatchSpec(message: WatchCreateRequest): WatchSpec {
  return {
    key: message.key.length === 0 ? firstKey : longLivedCopy(message.key),
    rangeEnd: longLivedCopy(message.rangeEnd),
    startRevision: toNumber(message.startRevision),
    noPut: message.filters.includes(FilterType.NOPUT),
    noDelete: message.filters.includes(FilterType.NODELETE),
    prevKv: message.prevKv,
  };
}

/** Replaces an empty field, sent or unset, by the shared `emptyBytes`. */
export function normalizeBytes(field: Uint8Array): Uint8Array {
  return field.length === 0 ? emptyBytes : field;
}

export function keyValueMessage(kv: KeyValue): Sparse<KeyValueMessage> {
  const { key, createRevision, modRevision, version, value, lease } = kv;
  return { key, createRevision, modRevision, version, value, lease: lease === 0n ? 0 : toInt64(lease) };
}

/**
 * Converts a TTL to etcd's whole seconds, rounding down so as never to overstate it. Less than a second becomes 0,
 * which clients treat as expired.
 */
export function wholeSeconds(ttlMs: number): number {
  return Math.floor(ttlMs / 1000);
}
