/** Encodes commands as msgpack tuples, and so defines the order of their fields. `codec-read.ts` decodes them. */
import { unreachable } from '../base/assert.ts';
import type { Pauses, Steps } from '../base/steps.ts';
import { authChangeFields } from './auth/change.ts';
import { BY, BY_ABOVE, KIND, kindOf } from './codec-kinds.ts';
import { memberFields } from './codec-members.ts';
import type { Command, Compare, CompareTarget, OriginatedCommand, Txn, TxnOp } from './command.ts';
import { int, int64, pack, packPrefix, type Tuple, text, uint64 } from './msgpack.ts';

/** Indexes are numbers on disk and wire: only ever add at the end. */
export const targets: readonly CompareTarget[] = ['version', 'create', 'mod', 'value', 'lease'];
export const results = ['equal', 'greater', 'less', 'notEqual'] as const;
export const sortOrders = ['none', 'ascend', 'descend'] as const;
export const sortTargets = ['key', 'version', 'create', 'mod', 'value'] as const;

/** Compares, success branch and failure branch. */
const txnFieldCount = 3;

export function packCommand({ origin, command, caller }: OriginatedCommand): Uint8Array {
  const kind = KIND[kindOf(command)];
  const tuple: Tuple[number][] = [uint64(origin.member), int(origin.boot), int(origin.seq)];
  if (caller !== undefined) tuple.push(kind > BY ? BY_ABOVE : BY, text(caller.user), int(caller.since));
  tuple.push(kind);
  if (command.type === 'txn' && command.encoded !== undefined) {
    const leases = newLeaseFields(command).map(pack);
    return Buffer.concat([packPrefix(tuple, txnFieldCount + leases.length), command.encoded, ...leases]);
  }
  for (const field of commandFields(command)) tuple.push(field);
  return pack(tuple);
}

function commandFields(command: Command): Tuple {
  switch (command.type) {
    case 'grant':
      return [int64(command.id), int(command.ttlMs)];
    case 'revoke':
      return [int64(command.id)];
    case 'put':
    case 'deleteRange':
      return opTuple(command).slice(1);
    case 'txn':
      return [...opTuple(command).slice(1), ...newLeaseFields(command)];
    case 'expire':
    case 'clear':
      return [int(command.term), command.leases.flatMap(({ id, stamp }) => [int64(id), int(stamp)])];
    case 'checkpoint':
      return [
        int(command.term),
        command.leases.flatMap(({ id, stamp, remainingMs }) => [int64(id), int(stamp), int(remainingMs)]),
      ];
    case 'publish':
    case 'alarm':
    case 'changeMember':
      return memberFields(command);
    case 'authChange':
      return authChangeFields(command);
    case 'compact':
      return [int(command.revision)];
    case 'sweep':
      return [int(command.revision), int(command.sub)];
    case 'raise':
      return [int(command.format)];
    case 'bump':
      return [int(command.revision), Number(command.onlyIfPending)];
    case 'freeze':
      return [int(command.forMs), text(command.by), text(command.why)];
    case 'frozen':
      return [int(command.beforeMs), int(command.leftMs)];
    default:
      return unreachable(command);
  }
}

/** One field for a txn that grants leases, else none. */
function newLeaseFields({ leases }: Txn): Tuple[] {
  return leases === undefined ? [] : [leases.flatMap(({ id, ttlMs }) => [int64(id), int(ttlMs)])];
}

/** The kind of an operation, followed by its fields. */
function opTuple(op: TxnOp): Tuple {
  switch (op.type) {
    case 'put':
      return [KIND.put, op.key, op.value, int64(op.lease), flags(op.prevKv, op.ignoreValue, op.ignoreLease)];
    case 'deleteRange':
      return [KIND.deleteRange, op.key, op.rangeEnd, flags(op.prevKv)];
    case 'range':
      return [
        KIND.range,
        op.key,
        op.rangeEnd,
        int(op.limit),
        int(op.revision),
        sortOrders.indexOf(op.sortOrder),
        sortTargets.indexOf(op.sortTarget),
        flags(op.keysOnly, op.countOnly),
        int(op.minModRevision),
        int(op.maxModRevision),
        int(op.minCreateRevision),
        int(op.maxCreateRevision),
      ];
    case 'txn':
      return [KIND.txn, op.compares.map(compareTuple), op.success.map(opTuple), op.failure.map(opTuple)];
    default:
      return unreachable(op);
  }
}

function compareTuple({ target, result, key, rangeEnd, operand }: Compare): Tuple {
  const value = typeof operand === 'number' ? int(operand) : typeof operand === 'bigint' ? int64(operand) : operand;
  return [targets.indexOf(target), results.indexOf(result), key, rangeEnd, value];
}

function flags(bit0: boolean, bit1 = false, bit2 = false): number {
  return Number(bit0) | (Number(bit1) << 1) | (Number(bit2) << 2);
}

/** Encodes the fields of a large txn in steps. `packCommand` later copies the bytes. */
export function* encodingTxn(txn: Txn, pauses: Pauses): Steps<Txn> {
  const chunks: Uint8Array[] = [];
  const parts: Uint8Array[] = [];
  for (const part of txnParts(txn)) {
    parts.push(part);
    if (!pauses.due()) continue;
    // Joining all parts at the end would be one long step.
    chunks.push(Buffer.concat(parts.splice(0)));
    yield false;
  }
  return { ...txn, encoded: Buffer.concat(chunks.concat(parts)) };
}

function* txnParts({ compares, success, failure }: Txn): Generator<Uint8Array> {
  yield packPrefix([], compares.length);
  for (const compare of compares) yield pack(compareTuple(compare));
  for (const branch of [success, failure]) {
    yield packPrefix([], branch.length);
    for (const op of branch) {
      if (op.type === 'txn') {
        yield packPrefix([KIND.txn], txnFieldCount);
        yield* txnParts(op);
      } else yield pack(opTuple(op));
    }
  }
}
