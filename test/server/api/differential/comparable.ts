/** Normalizes the responses of two servers for comparison, and identifies requests that cannot be compared. */

import { byteString } from '../../../../src/base/bytes.ts';
import { txnOpsMax } from '../../../../src/base/limits.ts';
import { runToCompletion } from '../../../../src/base/steps.ts';
import { checkTxn } from '../../../../src/server/api/kv/validate.ts';
import type {
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from '../../../../src/server/api/wire/messages.ts';
import type { Status } from '../wire-client.ts';

/** Fields that identify the responding member and its term. */
const memberFields = new Set(['clusterId', 'memberId', 'raftTerm']);
/** Hashes depend on the storage format, and etcd 3.4 has no `hashRevision`. */
const hashFields = new Set(['hash', 'hashRevision']);

const ownField = 'a field that only leasehold has';

/** Fields that hold the id of a lease. */
const leaseIds = new Set(['ID', 'lease']);

/**
 * Returns a message as proto3 JSON, without the fields that may differ. `names` maps server-assigned lease ids to
 * stable labels.
 */
export function comparable(message: object, names: ReadonlyMap<string, string>): unknown {
  return JSON.parse(
    JSON.stringify(message, function (this: object, field: string, value: unknown): unknown {
      if (memberFields.has(field) || hashFields.has(field)) return undefined;
      // etcd keeps these in no order.
      if (field === 'leases' || (field === 'keys' && Array.isArray(value))) {
        return (value as object[]).map((item) => JSON.stringify(comparable(item, names))).sort();
      }
      if (field === 'TTL' && 'grantedTTL' in this) return Number(value) > 0 ? 'running' : value;
      if (field === 'members') return '<members>';
      return leaseIds.has(field) ? (names.get(String(value)) ?? value) : value;
    }),
  );
}

/** Removes the detail that etcd appends to an unmarshalling error. */
export function comparableStatus({ code, text }: Status): Status {
  const malformed = 'grpc: error unmarshalling request';
  return { code, text: text.startsWith(malformed) ? malformed : text };
}

/**
 * Returns the reason to skip a request, if any. An unknown enum value crashes etcd 3.4 or is ignored by it. A txn that
 * reuses the value or lease of a key that it deletes stops etcd permanently. Random messages also set leasehold's own
 * fields, which change its response, and which etcd ignores.
 */
export function skipReason(path: string, message: object): string | undefined {
  if (path.endsWith('/Range')) return rangeSkipReason(message as RangeRequest);
  if (!path.endsWith('/Txn')) return undefined;
  if ((message as TxnRequest).withClocks) return ownField;
  const ops = [...leafOps(message as TxnRequest)];
  const rangeReason = ops.map(({ requestRange }) => requestRange && rangeSkipReason(requestRange)).find(Boolean);
  if (rangeReason) return rangeReason;
  if (hasUnknownCompare(message as TxnRequest)) return 'unknown enum';
  return reusesDeletedKey(ops) && isValid(message as TxnRequest) ? 'reuses a deleted key' : undefined;
}

function rangeSkipReason({ sortOrder, sortTarget, lockSuffixLength, onlyLockKeys }: RangeRequest): string | undefined {
  if (lockSuffixLength || onlyLockKeys) return ownField;
  return sortOrder < 0 || sortOrder > 2 || sortTarget < 0 || sortTarget > 4 ? 'unknown enum' : undefined;
}

function hasUnknownCompare({ compare, success, failure }: TxnRequest): boolean {
  return (
    compare.some(({ target, result }) => target < 0 || target > 4 || result < 0 || result > 3) ||
    [...success, ...failure].some(({ requestTxn }) => requestTxn && hasUnknownCompare(requestTxn))
  );
}

function* leafOps({ success, failure }: TxnRequest): Generator<RequestOp> {
  for (const op of [...success, ...failure]) {
    if (op.requestTxn) yield* leafOps(op.requestTxn);
    else yield op;
  }
}

function reusesDeletedKey(ops: readonly RequestOp[]): boolean {
  const puts = ops.flatMap(({ requestPut }): PutRequest[] =>
    requestPut && (requestPut.ignoreValue || requestPut.ignoreLease) ? [requestPut] : [],
  );
  return puts.some((put) =>
    ops.some(({ requestDeleteRange }) => requestDeleteRange && deletes(requestDeleteRange, put)),
  );
}

/** Whether the txn passes validation. */
function isValid(message: TxnRequest): boolean {
  try {
    runToCompletion(checkTxn(message, txnOpsMax));
    return true;
  } catch {
    return false;
  }
}

function deletes(range: DeleteRangeRequest, put: PutRequest): boolean {
  const [key, from, end] = [put.key, range.key, range.rangeEnd].map(textOf) as [string, string, string];
  return end === '' ? key === from : key >= from && (end === '\0' || key < end);
}

/** A field that was not sent reads as an array without a buffer. */
function textOf(field: Uint8Array): string {
  return field.length === 0 ? '' : byteString(field);
}
