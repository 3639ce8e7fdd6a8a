/**
 * Transactions (etcd server/etcdserver/txn). Compares choose a branch, also in nested txns; all chosen operations are checked, then
 * executed in one revision. Compares and checks see the state before the transaction, as in etcd; a transaction is also refused if an
 * earlier operation deletes a key that a later one requires. The codec bounds recursion: it refuses txns deeper than `txnDepthMax`.
 * Invariants: K6, L9, K2.
 */
import { unreachable } from '../base/assert.ts';
import { byteString, compareBytes } from '../base/bytes.ts';
import { Pauses, type Steps, workOfValue } from '../base/steps.ts';
import { type Compare, type DeleteRange, NO_LEASE, type Put, type Range, type Txn, type TxnOp } from './command.ts';
import { covers, type Interval, intervalOf, type Page } from './key-index.ts';
import type { KeyVersion } from './key-version.ts';
import { type Kv, type Refused, refused } from './kv.ts';
import type { Refusal, TxnOpResult, TxnResult } from './outcome.ts';
import { readChecked, refusesInTxn, refusingAnswer } from './reads.ts';
import type { TxnLeases } from './txn-leases.ts';

/** A txn reduced to its chosen branch. */
interface Chosen {
  readonly type: 'chosen';
  readonly succeeded: boolean;
  readonly ops: readonly ChosenOp[];
}
type Leaf = Put | DeleteRange | Range;
type ChosenOp = Leaf | Chosen;

/** Executes the whole transaction or nothing, in steps if need be. `leases`: those that it makes. The caller closes the revision. */
export function applyingTxn(kv: Kv, txn: Txn, leases?: TxnLeases): TxnResult | Refused | Steps<TxnResult | Refused> {
  return putAtOnce(kv, txn, leases) ?? new Execution(kv, 0, leases).run(txn);
}

/** Most txns look at one key at most, and put one: mostly that key. Undefined, with nothing done, for all others. */
function putAtOnce(kv: Kv, { compares, success }: Txn, leases?: TxnLeases): TxnResult | Refused | undefined {
  if (success.length !== 1 || compares.length > 1) return undefined;
  const put = success[0] as TxnOp;
  if (put.type !== 'put') return undefined;
  const sought = kv.index.seek(put.key);
  for (const compare of compares) {
    if (compare.rangeEnd.length > 0) return undefined;
    const newest = compare.key === put.key ? sought.newest : kv.index.newest(compare.key);
    if (!satisfies(compare, newest?.version === 0 ? undefined : newest)) return undefined;
  }
  const refusal = leafRefusal(kv, put, [], leases);
  if (refusal !== undefined) return refused(refusal);
  leases?.make();
  return { type: 'txn', succeeded: true, responses: [kv.put(put, sought)] };
}

/** Executes a transaction that only reads, on the state at the end of the current revision. */
export function* readingTxn(kv: Kv, txn: Txn): Steps<TxnResult | Refused> {
  const steps = new Execution(kv, kv.revisions.current).run(txn);
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    // While one range is sorted, the next ones have still to read the state.
    yield true;
  }
}

/** Whether both branches only read, so that the txn needs no log entry. As in etcd, a nested txn counts as a write. */
export function isReadOnly(txn: Txn): boolean {
  return txn.success.every(isRange) && txn.failure.every(isRange);
}

function isRange(op: TxnOp): boolean {
  return op.type === 'range';
}

/** To look for the first key of a queue takes as long as so many changes, at worst. */
const rangeWork = 48;

/** A transaction under way. */
class Execution {
  readonly #kv: Kv;
  /** The revision that is read; 0: the present, with the transaction's own changes. */
  readonly #present: number;
  readonly #pauses: Pauses;
  readonly #leases: TxnLeases | undefined;

  constructor(kv: Kv, present: number, leases?: TxnLeases) {
    this.#kv = kv;
    this.#leases = leases;
    this.#present = present;
    this.#pauses = new Pauses(kv.changesPerStep);
  }

  *run(txn: Txn): Steps<TxnResult | Refused> {
    const chosen = yield* this.#choosing(txn);
    const telling: (Range | DeleteRange)[] = [];
    let refusal = yield* this.#refusing(chosen, [], telling);
    if (telling.length > 0) refusal ??= yield* refusingAnswer(this.#kv, telling, this.#present);
    if (refusal !== undefined) return refused(refusal);
    this.#leases?.make();
    return yield* this.#applying(chosen);
  }

  *#choosing(txn: Txn): Steps<Chosen> {
    let succeeded = true;
    for (let i = 0; succeeded && i < txn.compares.length; i++) {
      const compare = txn.compares[i] as Compare;
      succeeded = compare.rangeEnd.length === 0 ? this.#holds(compare) : yield* this.#holding(compare);
    }
    const branch = succeeded ? txn.success : txn.failure;
    // Of exact length: an array that grows reserves room for 17.
    const ops = new Array<ChosenOp>(branch.length);
    for (let at = 0; at < branch.length; at++) {
      const op = branch[at] as TxnOp;
      ops[at] = op.type === 'txn' ? yield* this.#choosing(op) : op;
      if (this.#pauses.due(1 / 8)) yield true;
    }
    return { type: 'chosen', succeeded, ops };
  }

  /**
   * Whether a compare holds for every key it covers. Without any key, a value compare fails and others use 0: so "create revision = 0"
   * means that the key does not exist.
   */
  *#holding(compare: Compare): Steps<boolean> {
    const { index } = this.#kv;
    const { operand } = compare;
    const keysMax = Math.ceil(this.#kv.keysPerStep / (operand instanceof Uint8Array ? workOfValue(operand.length) : 1));
    const key = byteString(compare.key);
    const present = this.#present;
    let any = false;
    let rest: Interval | undefined = intervalOf(key, byteString(compare.rangeEnd));
    while (rest !== undefined) {
      const page: Page = present === 0 ? index.livePage(rest, keysMax) : index.pageAt(rest, present, keysMax);
      if (!page.versions.every((version) => satisfies(compare, version))) return false;
      any ||= page.versions.length > 0;
      rest = page.rest;
      if (rest !== undefined) yield true;
    }
    return any || satisfies(compare, undefined);
  }

  /** The same for a single key. */
  #holds(compare: Compare): boolean {
    const { index } = this.#kv;
    const { key } = compare;
    return satisfies(compare, this.#present === 0 ? index.live(key) : index.valueAt(key, this.#present));
  }

  /**
   * The reason to refuse the transaction: that of the first invalid operation. Adds the ranges that are deleted, and the operations whose
   * answers have keys.
   */
  *#refusing({ ops }: Chosen, deleted: Interval[], telling: (Range | DeleteRange)[]): Steps<Refusal | undefined> {
    for (const op of ops) {
      const refusal =
        op.type === 'chosen'
          ? yield* this.#refusing(op, deleted, telling)
          : leafRefusal(this.#kv, op, deleted, this.#leases);
      if (refusal !== undefined) return refusal;
      if (op.type === 'range' || op.type === 'deleteRange') telling.push(op);
      if (this.#pauses.due(1 / 8 + deleted.length / 512)) yield true;
    }
    return undefined;
  }

  *#applying({ succeeded, ops }: Chosen): Steps<TxnResult> {
    const { index } = this.#kv;
    const responses = new Array<TxnOpResult>(ops.length);
    for (let at = 0; at < ops.length; at++) {
      const op = ops[at] as ChosenOp;
      const workBefore = index.work;
      const response = this.#applyOp(op);
      responses[at] = 'type' in response ? response : yield* response;
      if (this.#pauses.due(op.type === 'put' ? index.work - workBefore : 1)) yield true;
    }
    return { type: 'txn', succeeded, responses };
  }

  #applyOp(op: ChosenOp): TxnOpResult | Steps<TxnOpResult> {
    switch (op.type) {
      case 'put':
        return this.#kv.put(op);
      case 'chosen':
        return this.#applying(op);
      case 'deleteRange':
        return this.#kv.deletingRange(op);
      case 'range':
        this.#kv.index.work += op.rangeEnd.length === 0 ? 1 : rangeWork;
        return readChecked(this.#kv, op, this.#present);
      default:
        return unreachable(op);
    }
  }
}

/** `deleted`: the ranges that earlier operations delete. */
function leafRefusal(kv: Kv, op: Leaf, deleted: Interval[], leases: TxnLeases | undefined): Refusal | undefined {
  switch (op.type) {
    case 'deleteRange':
      deleted.push(intervalOf(byteString(op.key), byteString(op.rangeEnd)));
      return undefined;
    case 'range':
      return refusesInTxn(kv, op);
    case 'put':
      return leaseRefusal(kv, op, leases) ?? putRefusal(kv, op, deleted);
    default:
      return unreachable(op);
  }
}

function leaseRefusal(kv: Kv, put: Put, leases: TxnLeases | undefined): Refusal | undefined {
  if (leases?.has(put.lease)) return leases.name(put.lease);
  return kv.namesUnknownLease(put) ? 'leaseNotFound' : undefined;
}

function putRefusal(kv: Kv, put: Put, deleted: readonly Interval[]): Refusal | undefined {
  if (kv.lacksKey(put)) return 'keyNotFound';
  if (!kv.needsKey(put)) return undefined;
  const key = byteString(put.key);
  return deleted.some((interval) => covers(interval, key)) ? 'keyNotFound' : undefined;
}

function satisfies(compare: Compare, version: KeyVersion | undefined): boolean {
  const order = orderOf(compare, version);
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
function orderOf(compare: Compare, version: KeyVersion | undefined): number | undefined {
  const { target, operand } = compare;
  switch (target) {
    case 'version':
      return orderOfNumbers(version?.version ?? 0, operand);
    case 'create':
      return orderOfNumbers(version?.createRevision ?? 0, operand);
    case 'mod':
      return orderOfNumbers(version?.modRevision ?? 0, operand);
    case 'lease':
      return orderOfNumbers(version?.lease ?? NO_LEASE, operand);
    case 'value': {
      if (version === undefined || !(operand instanceof Uint8Array)) return undefined;
      return compareBytes(version.valueBytes, operand);
    }
    default:
      return unreachable(target);
  }
}

/** Numbers and bigints compare by value in JavaScript, mixed too. */
function orderOfNumbers(actual: number | bigint, operand: Compare['operand']): number | undefined {
  if (operand instanceof Uint8Array) return undefined;
  return actual < operand ? -1 : actual > operand ? 1 : 0;
}
