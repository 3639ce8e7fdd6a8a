/**
 * Writes commands as tuples of plain values. Owns the order and meaning of the fields; `codec-read.ts` reads them, and `codec.ts` makes
 * them bytes.
 */
import { unreachable } from '../base/assert.ts';
import type { Pauses, Steps } from '../base/steps.ts';
import { writeAuthChange } from './auth/change.ts';
import { BY, BY_ABOVE, fieldCount, KIND, kindOf } from './codec-kinds.ts';
import { writeMemberFields } from './codec-members.ts';
import { TupleWriter } from './codec-writer.ts';
import type { Compare, CompareTarget, OriginatedCommand, Txn, TxnOp } from './command.ts';

/** Indexes are numbers on disk and wire: only ever add at the end. */
export const targets: readonly CompareTarget[] = ['version', 'create', 'mod', 'value', 'lease'];
export const results = ['equal', 'greater', 'less', 'notEqual'] as const;
export const sortOrders = ['none', 'ascend', 'descend'] as const;
export const sortTargets = ['key', 'version', 'create', 'mod', 'value'] as const;

/** Writes a command as a tuple, with its numbers clamped to their ranges. */
export function writeCommand(writer: TupleWriter, { origin, command, caller }: OriginatedCommand): void {
  const name = kindOf(command);
  writer.tuple((caller === undefined ? 3 : 6) + fieldCount[name]);
  writer.uint64(origin.member).whole(origin.boot).whole(origin.seq);
  const kind = KIND[name];
  if (caller !== undefined)
    writer
      .whole(kind > BY ? BY_ABOVE : BY)
      .text(caller.user)
      .whole(caller.since);
  writer.whole(kind);
  switch (command.type) {
    case 'grant':
      writer.int64(command.id).whole(command.ttlMs);
      break;
    case 'revoke':
      writer.int64(command.id);
      break;
    case 'put':
    case 'deleteRange':
      writeOpFields(writer, command);
      break;
    case 'txn':
      writeOpFields(writer, command);
      if (command.leases === undefined) break;
      writer.tuple(2 * command.leases.length);
      for (const { id, ttlMs } of command.leases) writer.int64(id).whole(ttlMs);
      break;
    case 'expire':
    case 'clear':
      writer.whole(command.term).tuple(2 * command.leases.length);
      for (const { id, stamp } of command.leases) writer.int64(id).whole(stamp);
      break;
    case 'checkpoint':
      writer.whole(command.term).tuple(3 * command.leases.length);
      for (const { id, stamp, remainingMs } of command.leases) writer.int64(id).whole(stamp).whole(remainingMs);
      break;
    case 'publish':
    case 'alarm':
    case 'changeMember':
      writeMemberFields(writer, command);
      break;
    case 'authChange':
      writeAuthChange(writer, command);
      break;
    case 'compact':
      writer.whole(command.revision);
      break;
    case 'sweep':
      writer.whole(command.revision).whole(command.sub);
      break;
    case 'raise':
      writer.whole(command.format);
      break;
    case 'bump':
      writer.whole(command.revision).whole(Number(command.onlyIfPending));
      break;
    case 'freeze':
      writer.whole(command.forMs).text(command.by).text(command.why);
      break;
    case 'frozen':
      writer.whole(command.beforeMs).whole(command.leftMs);
      break;
    default:
      unreachable(command);
  }
}

/** Writes the fields of a large txn in steps, for the command that it will be part of. */
export function* encodingTxn(txn: Txn, pauses: Pauses, bytes: number): Steps<Txn> {
  const writer = new TupleWriter().begin(bytes);
  yield* writingTxn(writer, txn, pauses);
  return { ...txn, encoded: writer.end() };
}

function* writingTxn(writer: TupleWriter, txn: Txn, pauses: Pauses): Steps<void> {
  writeCompares(writer, txn);
  for (const branch of [txn.success, txn.failure]) {
    writer.tuple(branch.length);
    for (const op of branch) {
      writeOpHead(writer, op);
      if (op.type === 'txn') yield* writingTxn(writer, op, pauses);
      else writeOpFields(writer, op);
      if (pauses.due()) yield false;
    }
  }
}

function writeCompares(writer: TupleWriter, { compares }: Txn): void {
  writer.tuple(compares.length);
  for (const compare of compares) writeCompare(writer, compare);
}

function writeOps(writer: TupleWriter, ops: readonly TxnOp[]): void {
  writer.tuple(ops.length);
  for (const op of ops) {
    writeOpHead(writer, op);
    writeOpFields(writer, op);
  }
}

function writeOpHead(writer: TupleWriter, { type }: TxnOp): void {
  // A look-up by a name that changes is slow.
  if (type === 'put') writer.tuple(fieldCount.put).whole(KIND.put);
  else if (type === 'range') writer.tuple(fieldCount.range).whole(KIND.range);
  else writer.tuple(fieldCount[type]).whole(KIND[type]);
}

function writeOpFields(writer: TupleWriter, op: TxnOp): void {
  switch (op.type) {
    case 'put':
      writer.bytes(op.key).bytes(op.value).int64(op.lease);
      writer.whole(Number(op.prevKv) | (Number(op.ignoreValue) << 1) | (Number(op.ignoreLease) << 2));
      break;
    case 'deleteRange':
      writer.bytes(op.key).bytes(op.rangeEnd).whole(Number(op.prevKv));
      break;
    case 'range':
      writer.bytes(op.key).bytes(op.rangeEnd).whole(op.limit).whole(op.revision);
      writer.whole(sortOrders.indexOf(op.sortOrder)).whole(sortTargets.indexOf(op.sortTarget));
      writer.whole(Number(op.keysOnly) | (Number(op.countOnly) << 1));
      writer.whole(op.minModRevision).whole(op.maxModRevision).whole(op.minCreateRevision).whole(op.maxCreateRevision);
      break;
    case 'txn':
      if (op.encoded !== undefined) writer.written(op.encoded);
      else {
        writeCompares(writer, op);
        writeOps(writer, op.success);
        writeOps(writer, op.failure);
      }
      break;
    default:
      unreachable(op);
  }
}

function writeCompare(writer: TupleWriter, { target, result, key, rangeEnd, operand }: Compare): void {
  writer.tuple(5).whole(targets.indexOf(target)).whole(results.indexOf(result)).bytes(key).bytes(rangeEnd);
  if (typeof operand === 'number') writer.whole(operand);
  else if (typeof operand === 'bigint') writer.int64(operand);
  else writer.bytes(operand);
}
