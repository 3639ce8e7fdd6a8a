/**
 * The sequential specification for the linearizability search: keys with a value, version and lease, and the set of
 * live leases. It has no revisions, so it accepts any response to historical reads and to compares of create or mod
 * revisions.
 */
import type { Command, Compare, LeaseId, Put, Range, Txn, TxnOp } from '../../../../src/core/store/commands/command.ts';
import type { KeyValue, Outcome, RangeResult, TxnResult } from '../../../../src/core/store/commands/outcome.ts';
import { isDenial } from '../../../core/state/auth/auth-model.ts';
import { text } from '../../../core/state/support/commands.ts';
import { type ClientCall, offeredIds } from '../../history.ts';

interface Cell {
  readonly value: string;
  readonly version: number;
  readonly lease: LeaseId;
}

/** Immutable. */
export interface LinearState {
  readonly keys: ReadonlyMap<string, Cell>;
  /**
   * An incarnation is identified by the operation that granted it. `isKeyBound` means that the lease is removed with
   * its last key.
   */
  readonly leases: ReadonlyMap<LeaseId, { readonly incarnation: number; readonly isKeyBound: boolean }>;
}

export const emptyState: LinearState = { keys: new Map(), leases: new Map() };

/** An operation and its response. An undefined response is unknown and matches any state. */
export type LinearAction =
  | { readonly type: 'call'; readonly call: ClientCall; readonly response: LinearResponse | undefined }
  /** Expires the given incarnation, which must be live. */
  | { readonly type: 'expire'; readonly id: LeaseId; readonly incarnation: number };

export type LinearResponse =
  | { readonly type: 'outcome'; readonly outcome: Outcome }
  | { readonly type: 'range'; readonly result: RangeResult }
  | { readonly type: 'alive' | 'gone' };

/** An operation and the interval in which it took effect. `toMs` is infinite if it never completed. */
export interface LinearOp {
  readonly number: number;
  readonly fromMs: number;
  readonly toMs: number;
  /** Operations with lower hints are tried first. Hints affect only the speed of the search. */
  readonly hint: number;
  readonly action: LinearAction;
}

/** Returns the state after operation `number`, or undefined if its response is impossible in `state`. */
export function step(state: LinearState, number: number, action: LinearAction): LinearState | undefined {
  if (action.type === 'expire') {
    return state.leases.get(action.id)?.incarnation === action.incarnation ? withoutLease(state, action.id) : undefined;
  }
  const { call, response } = action;
  if (call.type === 'command') {
    const observed = response?.type === 'outcome' ? response.outcome : undefined;
    const after = applyCommand(state, number, call.command, observed);
    return after === undefined || after === state ? after : withoutEmptied(after);
  }
  if (response === undefined) return state;
  if (call.type === 'range') {
    return response.type === 'range' && matchesRange(state, call.range, response.result) ? state : undefined;
  }
  return state.leases.has(call.id) === (response.type === 'alive') ? state : undefined;
}

/** Returns a canonical string for a state. */
export function stateKey({ keys, leases }: LinearState): string {
  const cells = [...keys]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, cell]) => `${key}=${cell.value}@${cell.version}~${cell.lease}`);
  const incarnations = [...leases]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([id, { incarnation }]) => `${id}:${incarnation}`);
  return `${cells.join()}|${incarnations.join()}`;
}

export function inRange(
  key: string,
  { key: from, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
): boolean {
  const [low, high] = [text(from), text(rangeEnd)];
  return high === '' ? key === low : key >= low && (high === '\0' || key < high);
}

function applyCommand(
  state: LinearState,
  number: number,
  command: Command,
  observed: Outcome | undefined,
): LinearState | undefined {
  // A command rejected by an alarm or by authorization has no effect in any state.
  if (
    observed !== undefined &&
    !observed.ok &&
    (observed.reason === 'noSpace' || observed.reason === 'corrupt' || isDenial(observed))
  ) {
    return state;
  }
  switch (command.type) {
    case 'grant': {
      const shouldSucceed = !state.leases.has(command.id);
      if (observed !== undefined && observed.ok !== shouldSucceed) return undefined;
      return shouldSucceed
        ? { ...state, leases: new Map(state.leases).set(command.id, { incarnation: number, isKeyBound: false }) }
        : state;
    }
    case 'revoke': {
      const shouldSucceed = state.leases.has(command.id);
      if (observed !== undefined && observed.ok !== shouldSucceed) return undefined;
      return shouldSucceed ? withoutLease(state, command.id) : state;
    }
    case 'put':
    case 'deleteRange': {
      const rejected = command.type === 'put' && isRejected(state, command);
      if (observed !== undefined && observed.ok === rejected) return undefined;
      if (rejected) return state;
      return applyOp(state, command, observed?.ok === true ? observed.result : undefined);
    }
    case 'txn': {
      const observedResult = observed?.ok === true && observed.result.type === 'txn' ? observed.result : undefined;
      const chosen = choose(state, command, observedResult);
      if (chosen === undefined) return undefined;
      const puts = chosen.steps.flatMap(({ op }) => (op.type === 'put' ? [op] : []));
      const granted = offeredIds(command).filter((id) => puts.some(({ lease }) => lease === id));
      const afterGrants = withTxnLeases(state, granted, number);
      const rejected = granted.some((id) => state.leases.has(id)) || puts.some((put) => isRejected(afterGrants, put));
      // The error may also come from a revision check, or from a branch that this model cannot rule out.
      if (observed !== undefined && !observed.ok) {
        return rejected || chosen.isAmbiguous || chosen.steps.some(({ op }) => op.type === 'range') ? state : undefined;
      }
      if (rejected) return observed === undefined ? state : undefined;
      let after: LinearState | undefined = afterGrants;
      for (const step of chosen.steps) {
        after = applyOp(after, step.op, step.observed);
        if (after === undefined) return undefined;
      }
      return after;
    }
    default:
      return state;
  }
}

/** The flattened operations of a txn, with their observed responses. */
interface TxnPlan {
  /** Whether the choice of a branch depends on revisions. */
  readonly isAmbiguous: boolean;
  readonly steps: readonly { readonly op: Exclude<TxnOp, Txn>; readonly observed: object | undefined }[];
}

/** Evaluates all compares on the state before the txn. Returns undefined if the observed branch is impossible. */
function choose(state: LinearState, txn: Txn, observedResult: TxnResult | undefined): TxnPlan | undefined {
  const holds = txn.compares.map((compare) => evaluateCompare(state, compare));
  let isAmbiguous = holds.includes(undefined) && !holds.includes(false);
  const succeeded = isAmbiguous ? (observedResult?.succeeded ?? true) : !holds.includes(false);
  if (observedResult !== undefined && observedResult.succeeded !== succeeded) return undefined;
  const steps: TxnPlan['steps'][number][] = [];
  for (const [i, op] of (succeeded ? txn.success : txn.failure).entries()) {
    const observed = observedResult?.responses[i];
    if (op.type !== 'txn') {
      steps.push({ op, observed });
      continue;
    }
    const inner = choose(state, op, observed as TxnResult | undefined);
    if (inner === undefined) return undefined;
    isAmbiguous ||= inner.isAmbiguous;
    steps.push(...inner.steps);
  }
  return { isAmbiguous, steps };
}

function applyOp(state: LinearState, op: Exclude<TxnOp, Txn>, observed: object | undefined): LinearState | undefined {
  if (op.type === 'range') {
    return observed === undefined || matchesRange(state, op, observed as RangeResult) ? state : undefined;
  }
  const keys = new Map(state.keys);
  if (op.type === 'put') {
    const key = text(op.key);
    const before = state.keys.get(key);
    const { prevKv } = (observed ?? {}) as { prevKv?: KeyValue };
    if (observed !== undefined && op.prevKv && !matchesCell(prevKv, before)) return undefined;
    const value = op.ignoreValue ? (before?.value ?? '') : text(op.value);
    keys.set(key, {
      value,
      version: (before?.version ?? 0) + 1,
      lease: op.ignoreLease ? (before?.lease ?? 0n) : op.lease,
    });
    return { ...state, keys };
  }
  const deletedKeys = [...state.keys.keys()].filter((key) => inRange(key, op)).sort();
  const result = observed as { deleted: number; prevKvs: readonly KeyValue[] } | undefined;
  if (result !== undefined && result.deleted !== deletedKeys.length) return undefined;
  if (result !== undefined && op.prevKv && !matchesCells(state, deletedKeys, result.prevKvs)) return undefined;
  if (deletedKeys.length === 0) return state;
  for (const key of deletedKeys) keys.delete(key);
  return { ...state, keys };
}

function withTxnLeases(state: LinearState, ids: readonly LeaseId[], incarnation: number): LinearState {
  if (ids.length === 0) return state;
  const leases = new Map(state.leases);
  for (const id of ids) leases.set(id, { incarnation, isKeyBound: true });
  return { ...state, leases };
}

/** L18, at the end of a command. */
function withoutEmptied(state: LinearState): LinearState {
  const used = new Set([...state.keys.values()].map(({ lease }) => lease));
  let after = state;
  for (const [id, { isKeyBound }] of state.leases) if (isKeyBound && !used.has(id)) after = withoutLease(after, id);
  return after;
}

function withoutLease(state: LinearState, id: LeaseId): LinearState {
  const leases = new Map(state.leases);
  leases.delete(id);
  return { keys: new Map([...state.keys].filter(([, cell]) => cell.lease !== id)), leases };
}

function isRejected({ keys, leases }: LinearState, put: Put): boolean {
  if (put.lease !== 0n && !leases.has(put.lease)) return true;
  return (put.ignoreValue || put.ignoreLease) && !keys.has(text(put.key));
}

function matchesRange(state: LinearState, range: Range, { kvs, count }: RangeResult): boolean {
  const { revision, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = range;
  if (revision > 0) return true;
  const found = [...state.keys.keys()].filter((key) => inRange(key, range)).sort();
  if (count !== found.length) return false;
  const isKeyOrder = range.sortTarget === 'key' && range.sortOrder !== 'descend';
  const isUnfiltered = minModRevision + maxModRevision + minCreateRevision + maxCreateRevision === 0;
  if (range.countOnly || range.keysOnly || !isKeyOrder || !isUnfiltered) return true;
  return matchesCells(state, range.limit > 0 ? found.slice(0, range.limit) : found, kvs);
}

/** Whether a compare holds; undefined if it depends on revisions. */
function evaluateCompare({ keys }: LinearState, { target, result, operand, ...range }: Compare): boolean | undefined {
  const cells = [...keys].filter(([key]) => inRange(key, range)).map(([, cell]) => cell);
  if (target === 'create' || target === 'mod') {
    // A compare with 0 only tests whether the key exists.
    if (operand !== 0 || cells.length === 0) return cells.length === 0 ? holds(0, operand, result) : undefined;
    return result === 'greater' || result === 'notEqual';
  }
  if (cells.length === 0) return target !== 'value' && holds(0, operand, result);
  const expected = operand instanceof Uint8Array ? text(operand) : operand;
  return cells.every((cell) => holds(cell[target], expected, result));
}

function holds(actual: unknown, expected: unknown, result: Compare['result']): boolean {
  const [a, b] = [actual as number, expected as number];
  // Numbers and bigints are mixed here, so `===` cannot be used.
  if (result === 'greater') return a > b;
  if (result === 'less') return a < b;
  return (a < b || a > b) === (result === 'notEqual');
}

function matchesCells({ keys }: LinearState, names: readonly string[], kvs: readonly KeyValue[]): boolean {
  return (
    names.length === kvs.length &&
    names.every((key, i) => text((kvs[i] as KeyValue).key) === key && matchesCell(kvs[i], keys.get(key)))
  );
}

function matchesCell(kv: KeyValue | undefined, cell: Cell | undefined): boolean {
  if (kv === undefined || cell === undefined) return kv === undefined && cell === undefined;
  return text(kv.value) === cell.value && kv.version === cell.version && kv.lease === cell.lease;
}
