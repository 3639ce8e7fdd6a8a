/**
 * Validates KV requests before anything is proposed, with etcd's errors in etcd's order (api/v3rpc/key.go). Invalid
 * client input must be rejected here, so that it never reaches an assertion. Large txns are validated in steps, so that
 * other requests run in between.
 */

import { type ByteString, byteString } from '../../../base/bytes.ts';
import { txnDepthMax } from '../../../base/limits.ts';
import { PauseCounter, type Steps } from '../../../base/steps.ts';
import { compareResults, compareTargets, sortOrders, sortTargets } from '../wire/convert.ts';
import { rpcError } from '../wire/errors.ts';
import { toBigInt } from '../wire/int64.ts';
import type { DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest } from '../wire/messages.ts';
import { type FlatTxnRequest, isFullyDecoded, txnOpsPerStep } from '../wire/txn-decode.ts';
import { type KeyRange, KeySet } from './key-set.ts';

export function checkRange(message: RangeRequest): void {
  if (message.key.length === 0) throw rpcError('emptyKey');
  if (sortOrders[message.sortOrder] === undefined || sortTargets[message.sortTarget] === undefined) {
    throw rpcError('invalidSortOption');
  }
}

export function checkPut(message: PutRequest): void {
  if (message.key.length === 0) throw rpcError('emptyKey');
  if (message.ignoreValue && message.value.length !== 0) throw rpcError('valueProvided');
  if (message.ignoreLease && toBigInt(message.lease) !== 0n) throw rpcError('leaseProvided');
}

export function checkDeleteRange(message: DeleteRangeRequest): void {
  if (message.key.length === 0) throw rpcError('emptyKey');
}

/** The cost of a key lookup, relative to checking one operation. */
const keyLookupCost = 1 / 4;

/**
 * Checks the number and depth of a txn's operations, each operation, and that no key is written twice. `opsMax` limits
 * the compares and each branch. The limit of a nested txn is reduced by the length of its parent's longest list.
 */
export function* checkTxn(message: TxnRequest, opsMax: number): Steps<void> {
  const pauses = new PauseCounter(txnOpsPerStep);
  yield* checkOps(message, opsMax, 1, pauses);
  for (const ops of [message.success, message.failure]) if (mayOverlap(ops)) yield* collectWrites(ops, pauses);
}

/**
 * Whether a txn fits in one step, and has no nested txn and at most one write per branch. Most txns do, including those
 * of locks, and `checkSimpleTxn` checks them without steps.
 */
export function isSimpleTxn(flat: FlatTxnRequest): flat is FlatTxnRequest & TxnRequest {
  if (flat.success.length + flat.failure.length > txnOpsPerStep || !isFullyDecoded(flat)) return false;
  return !mayOverlap(flat.success) && !mayOverlap(flat.failure);
}

/** Whether a branch has several writes, or a nested txn. */
function mayOverlap(ops: readonly RequestOp[]): boolean {
  let writes = 0;
  for (const { request } of ops) {
    if (request === 'requestTxn' || (request !== 'requestRange' && ++writes > 1)) return true;
  }
  return false;
}

export function checkSimpleTxn(message: TxnRequest, opsMax: number): void {
  checkLists(message, opsMax, 1);
  for (const op of message.success) checkLeaf(op);
  for (const op of message.failure) checkLeaf(op);
}

/** Checks the compares and the lengths of `compare`, `success` and `failure`. Returns the greatest length. */
function checkLists(message: TxnRequest, opsMax: number, depth: number): number {
  const lengthMax = Math.max(message.compare.length, message.success.length, message.failure.length);
  if (lengthMax > opsMax || depth > txnDepthMax) throw rpcError('tooManyOps');
  for (const compare of message.compare) {
    if (compare.key.length === 0) throw rpcError('emptyKey');
    if (compareResults[compare.result] === undefined || compareTargets[compare.target] === undefined) {
      throw rpcError('invalidCompare');
    }
  }
  return lengthMax;
}

function* checkOps(message: TxnRequest, opsMax: number, depth: number, pauses: PauseCounter): Steps<void> {
  const nestedOpsMax = opsMax - checkLists(message, opsMax, depth);
  for (const branch of [message.success, message.failure]) {
    for (const op of branch) {
      if (op.request === 'requestTxn' && op.requestTxn) yield* checkOps(op.requestTxn, nestedOpsMax, depth + 1, pauses);
      else checkLeaf(op);
      if (pauses.due()) yield;
    }
  }
}

/** An operation without a request gets "key not found", as in etcd. */
function checkLeaf(op: RequestOp): void {
  if (op.request === 'requestRange' && op.requestRange) checkRange(op.requestRange);
  else if (op.request === 'requestPut' && op.requestPut) checkPut(op.requestPut);
  else if (op.request === 'requestDeleteRange' && op.requestDeleteRange) checkDeleteRange(op.requestDeleteRange);
  else throw rpcError('keyNotFound');
}

/** Keys that a list of operations may write, over all branches. */
interface WriteSet {
  readonly puts: Set<ByteString>;
  readonly deletes: KeySet;
}

/**
 * Collects the keys that `ops` write. Operations that can both run must not put the same key, or put and delete it. The
 * two branches of a nested txn never both run. As in etcd, a put in an earlier nested txn may overlap a delete in a
 * later one.
 */
function* collectWrites(ops: readonly RequestOp[], pauses: PauseCounter): Steps<WriteSet> {
  let deletes = new KeySet();
  deletes.add(ops.flatMap((op) => deletedRange(op) ?? []));
  let puts = new Set<ByteString>();
  for (const { request, requestTxn } of ops) {
    if (request !== 'requestTxn' || !requestTxn) continue;
    const branches = [
      yield* collectWrites(requestTxn.success, pauses),
      yield* collectWrites(requestTxn.failure, pauses),
    ];
    for (const branch of branches) yield* checkDisjoint(branch.puts, puts, deletes, pauses);
    for (const branch of branches) {
      puts = yield* mergePuts(puts, branch.puts, pauses);
      deletes = mergeDeletes(deletes, branch.deletes);
    }
  }
  for (const { request, requestPut } of ops) {
    if (request !== 'requestPut' || !requestPut) continue;
    const key = byteString(requestPut.key);
    if (puts.has(key) || deletes.has(key)) throw rpcError('duplicateKey');
    puts.add(key);
  }
  return { puts, deletes };
}

/** Throws if any of `keys` is also in `puts` or `deletes`. */
function* checkDisjoint(
  keys: ReadonlySet<ByteString>,
  puts: ReadonlySet<ByteString>,
  deletes: KeySet,
  pauses: PauseCounter,
): Steps<void> {
  const [smaller, larger] = keys.size < puts.size ? [keys, puts] : [puts, keys];
  for (const key of smaller) {
    if (larger.has(key)) throw rpcError('duplicateKey');
    if (pauses.due(keyLookupCost)) yield;
  }
  if (deletes.rangeCount === 0) return;
  for (const key of keys) {
    if (deletes.has(key)) throw rpcError('duplicateKey');
    if (pauses.due(keyLookupCost)) yield;
  }
}

/** Adds the smaller set to the larger, so that a key moves only a few times on its way out of nested txns. */
function* mergePuts(a: Set<ByteString>, b: Set<ByteString>, pauses: PauseCounter): Steps<Set<ByteString>> {
  const [smaller, larger] = a.size < b.size ? [a, b] : [b, a];
  for (const key of smaller) {
    larger.add(key);
    if (pauses.due(keyLookupCost)) yield;
  }
  return larger;
}

function mergeDeletes(a: KeySet, b: KeySet): KeySet {
  const [smaller, larger] = a.rangeCount < b.rangeCount ? [a, b] : [b, a];
  larger.add(smaller.mergeAll());
  return larger;
}

/** A delete "from key on" (range_end of one zero byte) counts as empty, as in etcd, which accepts such a txn. */
function deletedRange({ request, requestDeleteRange }: RequestOp): KeyRange | undefined {
  if (request !== 'requestDeleteRange' || requestDeleteRange === null) return undefined;
  const { key, rangeEnd } = requestDeleteRange;
  const from = byteString(key);
  return { from, to: rangeEnd.length === 0 ? `${from}\0` : byteString(rangeEnd) };
}
