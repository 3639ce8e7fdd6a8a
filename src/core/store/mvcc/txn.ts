/**
 * Transactions (etcd: server/etcdserver/txn). `TxnExecutor.run` has three phases:
 *
 * 1. The compares choose a branch at each nesting level. The codec limits nesting to `txnDepthMax`.
 * 2. The chosen operations are validated. Nothing can be undone later, so this phase must find every error.
 * 3. They are applied, all in one revision.
 *
 * As in etcd, the first two phases see the state before the txn. A large txn pauses between operations (`Steps`).
 * Invariants: K6 (exact reads at retained revisions), L9 (the last put determines the lease), K2 (one revision per
 * modifying command).
 */
import { unreachable } from '../../../base/assert.ts';
import { byteString, compareBytes } from '../../../base/bytes.ts';
import { PauseCounter, type Steps, valueCost } from '../../../base/steps.ts';
import {
  type Compare,
  type DeleteRange,
  NO_LEASE,
  type Put,
  type Range,
  type Txn,
  type TxnOp,
} from '../commands/command.ts';
import type { RejectionReason, TxnOpResult, TxnResult } from '../commands/outcome.ts';
import type { DeclaredLeases } from '../leases.ts';
import { covers, type Interval, type Page, requestInterval } from './key-index.ts';
import { type KvStore, type Rejection, rejectWith } from './kv-store.ts';
import { isTombstone, type KeyVersion } from './memory/key-version.ts';
import { checkResponseSize, checkTxnRange, readChecked } from './reads.ts';
import { LATEST_REVISION } from './revision.ts';

/** A txn reduced to its chosen branch. */
interface ChosenBranch {
  readonly type: 'chosen';
  readonly succeeded: boolean;
  readonly ops: readonly ChosenOp[];
}
type LeafOp = Put | DeleteRange | Range;
type ChosenOp = LeafOp | ChosenBranch;

/**
 * Applies a txn atomically, in steps if necessary. Unlike in etcd, a txn may carry `leases`, each of which is granted
 * if an executed put refers to it. The caller commits the revision.
 */
export function applyTxn(
  kv: KvStore,
  txn: Txn,
  leases?: DeclaredLeases,
): TxnResult | Rejection | Steps<TxnResult | Rejection> {
  return trySinglePut(kv, txn, leases) ?? new TxnExecutor(kv, LATEST_REVISION, leases).run(txn);
}

/**
 * Applies a txn of the form "if this key is unchanged, put it" without the cost of generators. It takes one put and at
 * most one single-key compare. For any other txn, or if the compare fails, it changes nothing and returns undefined.
 */
function trySinglePut(
  kv: KvStore,
  { compares, success }: Txn,
  leases?: DeclaredLeases,
): TxnResult | Rejection | undefined {
  if (success.length !== 1 || compares.length > 1) return undefined;
  const put = success[0] as TxnOp;
  if (put.type !== 'put') return undefined;
  const lookup = kv.index.seek(put.key);
  for (const compare of compares) {
    if (compare.rangeEnd.length > 0) return undefined;
    const canReuseLookup = compare.key === put.key;
    const newest = canReuseLookup ? lookup.newest : kv.index.newest(compare.key);
    if (!satisfies(compare, newest !== undefined && isTombstone(newest) ? undefined : newest)) return undefined;
  }
  const reason = checkOp(kv, put, [], leases);
  if (reason !== undefined) return rejectWith(reason);
  leases?.grantReferenced();
  return { type: 'txn', succeeded: true, responses: [kv.put(put, lookup)] };
}

/** Executes a read-only txn at the current revision. */
export function* executeReadOnlyTxn(kv: KvStore, txn: Txn): Steps<TxnResult | Rejection> {
  const steps = new TxnExecutor(kv, kv.revisions.current).run(txn);
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    // While a range is sorted, it yields `storeNotNeeded`, which lets a sweep remove old versions. The txn's next range
    // may still need those, so that value must not reach the caller, as it would with `yield*`.
    yield;
  }
}

/** Whether both branches only read, so that the txn needs no log entry. As in etcd, a nested txn counts as a write. */
export function isReadOnly(txn: Txn): boolean {
  return txn.success.every(isRange) && txn.failure.every(isRange);
}

function isRange(op: TxnOp): boolean {
  return op.type === 'range';
}

/**
 * Work is counted in small puts. `index.work` decides the pauses between commands, and `#pauses` those within this txn.
 * The former charges a range over several keys the worst case of finding a lock's oldest key.
 */
const rangeIndexWork = 48;
/** The work charged for selecting or validating an operation, and for checking it against one earlier delete. */
const checkWork = 1 / 8;
const workPerDeletedRange = 1 / 512;

class TxnExecutor {
  readonly #kv: KvStore;
  /** A txn that is being applied reads at `LATEST_REVISION`, and so sees its own changes. */
  readonly #readRevision: number;
  readonly #pauses: PauseCounter;
  readonly #leases: DeclaredLeases | undefined;

  constructor(kv: KvStore, readRevision: number, leases?: DeclaredLeases) {
    this.#kv = kv;
    this.#leases = leases;
    this.#readRevision = readRevision;
    this.#pauses = new PauseCounter(kv.changesPerStep);
  }

  *run(txn: Txn): Steps<TxnResult | Rejection> {
    const chosen = yield* this.#chooseBranch(txn);
    const rangeOps: (Range | DeleteRange)[] = [];
    let reason = yield* this.#validate(chosen, [], rangeOps);
    if (rangeOps.length > 0) reason ??= yield* checkResponseSize(this.#kv, rangeOps, this.#readRevision);
    if (reason !== undefined) return rejectWith(reason);
    this.#leases?.grantReferenced();
    return yield* this.#applyBranch(chosen);
  }

  *#chooseBranch(txn: Txn): Steps<ChosenBranch> {
    let succeeded = true;
    for (let i = 0; succeeded && i < txn.compares.length; i++) {
      const compare = txn.compares[i] as Compare;
      succeeded = compare.rangeEnd.length === 0 ? this.#compareKey(compare) : yield* this.#compareRange(compare);
    }
    const branch = succeeded ? txn.success : txn.failure;
    // Preallocate, because pushing to an empty array would allocate capacity for 17.
    const ops = new Array<ChosenOp>(branch.length);
    for (let at = 0; at < branch.length; at++) {
      const op = branch[at] as TxnOp;
      ops[at] = op.type === 'txn' ? yield* this.#chooseBranch(op) : op;
      if (this.#pauses.due(checkWork)) yield;
    }
    return { type: 'chosen', succeeded, ops };
  }

  /**
   * Whether a compare holds for every key in its range. If there are none, a value compare fails and other targets
   * compare as 0. That is why "create revision = 0" means that the key does not exist.
   */
  *#compareRange(compare: Compare): Steps<boolean> {
    const { index } = this.#kv;
    const { operand } = compare;
    const keysMax = Math.ceil(this.#kv.keysPerStep / (operand instanceof Uint8Array ? valueCost(operand.length) : 1));
    const readRevision = this.#readRevision;
    let hasKeys = false;
    let rest: Interval | undefined = requestInterval(compare);
    while (rest !== undefined) {
      const page: Page =
        readRevision === LATEST_REVISION ? index.livePage(rest, keysMax) : index.pageAt(rest, readRevision, keysMax);
      if (!page.versions.every((version) => satisfies(compare, version))) return false;
      hasKeys ||= page.versions.length > 0;
      rest = page.rest;
      if (rest !== undefined) yield;
    }
    return hasKeys || satisfies(compare, undefined);
  }

  #compareKey(compare: Compare): boolean {
    const { index } = this.#kv;
    const { key } = compare;
    return satisfies(
      compare,
      this.#readRevision === LATEST_REVISION ? index.live(key) : index.valueAt(key, this.#readRevision),
    );
  }

  /**
   * Returns the error of the first invalid operation, if any. Collects deleted ranges in `deleted`, and operations that
   * can return many keys in `rangeOps`.
   */
  *#validate(
    { ops }: ChosenBranch,
    deleted: Interval[],
    rangeOps: (Range | DeleteRange)[],
  ): Steps<RejectionReason | undefined> {
    for (const op of ops) {
      const reason =
        op.type === 'chosen'
          ? yield* this.#validate(op, deleted, rangeOps)
          : checkOp(this.#kv, op, deleted, this.#leases);
      if (reason !== undefined) return reason;
      if (op.type === 'range' || op.type === 'deleteRange') rangeOps.push(op);
      if (this.#pauses.due(checkWork + deleted.length * workPerDeletedRange)) yield;
    }
    return undefined;
  }

  *#applyBranch({ succeeded, ops }: ChosenBranch): Steps<TxnResult> {
    const { index } = this.#kv;
    const responses = new Array<TxnOpResult>(ops.length);
    for (let at = 0; at < ops.length; at++) {
      const op = ops[at] as ChosenOp;
      const workBefore = index.work;
      const response = this.#applyOp(op);
      // An operation returns either its result, or the steps that compute it.
      responses[at] = 'type' in response ? response : yield* response;
      if (this.#pauses.due(op.type === 'put' ? index.work - workBefore : 1)) yield;
    }
    return { type: 'txn', succeeded, responses };
  }

  #applyOp(op: ChosenOp): TxnOpResult | Steps<TxnOpResult> {
    switch (op.type) {
      case 'put':
        return this.#kv.put(op);
      case 'chosen':
        return this.#applyBranch(op);
      case 'deleteRange':
        return this.#kv.deleteRange(op);
      case 'range':
        this.#kv.index.work += op.rangeEnd.length === 0 ? 1 : rangeIndexWork;
        return readChecked(this.#kv, op, this.#readRevision);
      default:
        return unreachable(op);
    }
  }
}

/**
 * Returns the error of an invalid operation, and records what later steps need: a delete adds its range to `deleted`,
 * and a put marks the lease that it refers to in `leases`.
 */
function checkOp(
  kv: KvStore,
  op: LeafOp,
  deleted: Interval[],
  leases: DeclaredLeases | undefined,
): RejectionReason | undefined {
  switch (op.type) {
    case 'deleteRange':
      deleted.push(requestInterval(op));
      return undefined;
    case 'range':
      return checkTxnRange(kv, op);
    case 'put':
      return checkPutLease(kv, op, leases) ?? checkPutKey(kv, op, deleted);
    default:
      return unreachable(op);
  }
}

/**
 * A lease that the txn itself carries does not exist yet. It is granted after the validation, if a put refers to it.
 */
function checkPutLease(kv: KvStore, put: Put, leases: DeclaredLeases | undefined): RejectionReason | undefined {
  if (leases?.has(put.lease)) return leases.reference(put.lease);
  return kv.isLeaseMissing(put) ? 'leaseNotFound' : undefined;
}

/** A put with `ignoreValue` or `ignoreLease` needs its key, which an earlier operation must not have deleted. */
function checkPutKey(kv: KvStore, put: Put, deleted: readonly Interval[]): RejectionReason | undefined {
  if (kv.isKeyMissing(put)) return 'keyNotFound';
  if (!kv.needsKey(put)) return undefined;
  const key = byteString(put.key);
  return deleted.some((interval) => covers(interval, key)) ? 'keyNotFound' : undefined;
}

function satisfies(compare: Compare, version: KeyVersion | undefined): boolean {
  const order = compareToOperand(compare, version);
  if (order === undefined) return false;
  switch (compare.result) {
    case 'equal':
      return order === 0;
    case 'notEqual':
      return order !== 0;
    case 'greater':
      return order > 0;
    case 'less':
      return order < 0;
    default:
      return unreachable(compare.result);
  }
}

/** Sign of (key's property - operand); undefined if they cannot be compared. */
function compareToOperand(compare: Compare, version: KeyVersion | undefined): number | undefined {
  const { target, operand } = compare;
  switch (target) {
    case 'version':
      return compareNumbers(version?.version ?? 0, operand);
    case 'create':
      return compareNumbers(version?.createRevision ?? 0, operand);
    case 'mod':
      return compareNumbers(version?.modRevision ?? 0, operand);
    case 'lease':
      return compareNumbers(version?.lease ?? NO_LEASE, operand);
    case 'value': {
      if (version === undefined || !(operand instanceof Uint8Array)) return undefined;
      return compareBytes(version.valueBytes, operand);
    }
    default:
      return unreachable(target);
  }
}

/** JavaScript compares a number with a bigint by value. */
function compareNumbers(actual: number | bigint, operand: Compare['operand']): number | undefined {
  if (operand instanceof Uint8Array) return undefined;
  return actual < operand ? -1 : actual > operand ? 1 : 0;
}
