/**
 * Checks the request of a txn, in steps: the number and depth of its operations, each of them, and that none writes a key twice. Reports
 * the same errors as etcd.
 */
import { type ByteString, byteString } from '../base/bytes.ts';
import { txnDepthMax } from '../base/limits.ts';
import { Pauses, type Steps } from '../base/steps.ts';
import { rpcError } from '../wire/errors.ts';
import type { RequestOp, TxnRequest } from '../wire/messages.ts';
import { type FlatTxnRequest, isUnfolded, txnOpsPerStep } from '../wire/txn-steps.ts';
import { type KeyRange, KeySet } from './key-set.ts';
import { checkDeleteRange, checkPut, checkRange } from './validate.ts';

/** To look for a key takes a part of the time that it takes to check an operation. */
const keyWork = 1 / 4;

/** `opsMax` limits each of the three lists. A nested txn may use what the longest of them leaves. */
export function* checkingTxn(message: TxnRequest, opsMax: number): Steps<void> {
  const pauses = new Pauses(txnOpsPerStep);
  yield* checkingOps(message, opsMax, 1, pauses);
  for (const ops of [message.success, message.failure]) {
    // A single operation cannot overlap with another.
    if (ops.length > 1 || ops[0]?.request === 'requestTxn') yield* collecting(ops, pauses);
  }
}

/** Whether a txn has one operation a branch at most, and no txn in it. Most do, and `checkSimpleTxn` needs no steps for them. */
export function isSimple(flat: FlatTxnRequest): flat is FlatTxnRequest & TxnRequest {
  return flat.success.length <= 1 && flat.failure.length <= 1 && isUnfolded(flat);
}

export function checkSimpleTxn(message: TxnRequest, opsMax: number): void {
  checkLists(message, opsMax, 1);
  for (const op of message.success) checkLeaf(op);
  for (const op of message.failure) checkLeaf(op);
}

/** Checks their lengths, and the compares. Returns the longest length. */
function checkLists(message: TxnRequest, opsMax: number, depth: number): number {
  const ops = Math.max(message.compare.length, message.success.length, message.failure.length);
  if (ops > opsMax || depth > txnDepthMax) throw rpcError('tooManyOps');
  for (const compare of message.compare) {
    if (compare.key.length === 0) throw rpcError('emptyKey');
    if (compare.result < 0 || compare.result > 3 || compare.target < 0 || compare.target > 4) {
      throw rpcError('invalidCompare');
    }
  }
  return ops;
}

function* checkingOps(message: TxnRequest, opsMax: number, depth: number, pauses: Pauses): Steps<void> {
  const ops = checkLists(message, opsMax, depth);
  for (const branch of [message.success, message.failure]) {
    for (const op of branch) {
      if (op.request === 'requestTxn' && op.requestTxn)
        yield* checkingOps(op.requestTxn, opsMax - ops, depth + 1, pauses);
      else checkLeaf(op);
      if (pauses.due()) yield false;
    }
  }
}

function checkLeaf(op: RequestOp): void {
  if (op.request === 'requestRange' && op.requestRange) checkRange(op.requestRange);
  else if (op.request === 'requestPut' && op.requestPut) checkPut(op.requestPut);
  else if (op.request === 'requestDeleteRange' && op.requestDeleteRange) checkDeleteRange(op.requestDeleteRange);
  else throw rpcError('keyNotFound');
}

/** Keys that a list of operations may write, over all branches. */
interface Written {
  readonly puts: Set<ByteString>;
  readonly deletes: KeySet;
}

/**
 * Collects what is written. No key may be put twice, or put and deleted, by operations that can both run. Those in two branches of one
 * nested txn cannot. As in etcd, a put in an earlier nested txn may meet a delete in a later one.
 */
function* collecting(ops: readonly RequestOp[], pauses: Pauses): Steps<Written> {
  let deletes = new KeySet();
  deletes.add(ops.flatMap((op) => deletedRange(op) ?? []));
  let puts = new Set<ByteString>();
  for (const { request, requestTxn } of ops) {
    if (request !== 'requestTxn' || !requestTxn) continue;
    const branches = [yield* collecting(requestTxn.success, pauses), yield* collecting(requestTxn.failure, pauses)];
    for (const branch of branches) yield* refusingCommon(branch.puts, puts, deletes, pauses);
    for (const branch of branches) {
      puts = yield* joining(puts, branch.puts, pauses);
      deletes = joined(deletes, branch.deletes);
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

/** Refuses `keys` that are put or deleted elsewhere. */
function* refusingCommon(
  keys: ReadonlySet<ByteString>,
  puts: ReadonlySet<ByteString>,
  deletes: KeySet,
  pauses: Pauses,
): Steps<void> {
  const [few, many] = keys.size < puts.size ? [keys, puts] : [puts, keys];
  for (const key of few) {
    if (many.has(key)) throw rpcError('duplicateKey');
    if (pauses.due(keyWork)) yield false;
  }
  if (deletes.size === 0) return;
  for (const key of keys) {
    if (deletes.has(key)) throw rpcError('duplicateKey');
    if (pauses.due(keyWork)) yield false;
  }
}

/** Adds the smaller set to the larger, so that a key moves only a few times on its way out of nested txns. */
function* joining(a: Set<ByteString>, b: Set<ByteString>, pauses: Pauses): Steps<Set<ByteString>> {
  const [few, many] = a.size < b.size ? [a, b] : [b, a];
  for (const key of few) {
    many.add(key);
    if (pauses.due(keyWork)) yield false;
  }
  return many;
}

function joined(a: KeySet, b: KeySet): KeySet {
  const [few, many] = a.size < b.size ? [a, b] : [b, a];
  many.add(few.ranges);
  return many;
}

/** A delete "from key on" (range_end of one zero byte) counts as empty: etcd treats it so here, and accepts such a txn. */
function deletedRange({ request, requestDeleteRange }: RequestOp): KeyRange | undefined {
  if (request !== 'requestDeleteRange' || requestDeleteRange === null) return undefined;
  const { key, rangeEnd } = requestDeleteRange;
  const from = byteString(key);
  return { from, to: rangeEnd.length === 0 ? `${from}\0` : byteString(rangeEnd) };
}
