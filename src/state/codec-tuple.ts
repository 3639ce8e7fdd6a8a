/**
 * Converts commands to and from tuples of plain values. Owns the order and meaning of the fields; `codec.ts` makes them bytes. Reading
 * trusts nothing: anything but an exact command raises `MalformedCommand`, which `codec.ts` turns into a value.
 */
import { unreachable } from '../base/assert.ts';
import { txnDepthMax } from '../base/limits.ts';
import { finish, Pauses, type Steps } from '../base/steps.ts';
import type { Caller } from './auth/caller.ts';
import { readAuthChange, writeAuthChange } from './auth/change.ts';
import { type Cursor, Fields, MalformedCommand } from './codec-fields.ts';
import { BY, BY_ABOVE, fieldCount, KIND, kindOf } from './codec-kinds.ts';
import { readAlarm, readChangeMember, readPublish, writeMemberFields } from './codec-members.ts';
import { TupleWriter } from './codec-writer.ts';
import type {
  Command,
  Compare,
  CompareTarget,
  DeleteRange,
  NewLease,
  OriginatedCommand,
  Put,
  Range,
  StampedLease,
  Txn,
  TxnOp,
} from './command.ts';
import { withLeases } from './command.ts';

/** Indexes are numbers on disk and wire: only ever add at the end. */
const targets: readonly CompareTarget[] = ['version', 'create', 'mod', 'value', 'lease'];
const results = ['equal', 'greater', 'less', 'notEqual'] as const;
const sortOrders = ['none', 'ascend', 'descend'] as const;
const sortTargets = ['key', 'version', 'create', 'mod', 'value'] as const;

// ── writing ──────────────────────────────────────────────────────────────────────────────────────────────────────────────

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
export function* encodingTxn(txn: Txn, pauses: Pauses): Steps<Txn> {
  const writer = new TupleWriter();
  yield* writingTxn(writer, txn, pauses);
  return { ...txn, encoded: writer.end() };
}

function* writingTxn(writer: TupleWriter, txn: Txn, pauses: Pauses): Steps<void> {
  writer.tuple(txn.compares.length);
  for (const compare of txn.compares) writeCompare(writer, compare);
  for (const branch of [txn.success, txn.failure]) {
    writer.tuple(branch.length);
    for (const op of branch) {
      writer.tuple(fieldCount[op.type]).whole(KIND[op.type]);
      if (op.type === 'txn') yield* writingTxn(writer, op, pauses);
      else writeOpFields(writer, op);
      if (pauses.due()) yield false;
    }
  }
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
      else finish(writingTxn(writer, op, new Pauses(Number.POSITIVE_INFINITY)));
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

// ── reading ──────────────────────────────────────────────────────────────────────────────────────────────────────────────

/** Reads, in steps, the command whose tuple fills the cursor's bytes. Raises `MalformedCommand`. */
export function* readingCommand(cursor: Cursor, pauses: Pauses): Steps<OriginatedCommand> {
  const fields = new Fields(cursor);
  const origin = { member: fields.uint64(), boot: fields.count(), seq: fields.count() };
  let kind = fields.count();
  let caller: Caller | undefined;
  if (kind === BY || kind === BY_ABOVE) {
    caller = { user: fields.text(), since: fields.count() };
    kind = fields.count();
  }
  let command: Command;
  if (kind === KIND.txn) command = yield* readingTxn(fields, 1, pauses);
  else if (kind === KIND.txnWithLeases) {
    const txn = yield* readingTxn(fields, 1, pauses);
    command = withLeases(txn, fields.inner().rest(readNewLease));
  } else command = readFields(fields, kind);
  fields.end();
  cursor.finish();
  return { origin, command, caller };
}

function readFields(fields: Fields, kind: number): Command {
  switch (kind) {
    case KIND.grant:
      return { type: 'grant', id: fields.int64(), ttlMs: fields.whole() };
    case KIND.revoke:
      return { type: 'revoke', id: fields.int64() };
    case KIND.put:
      return readPut(fields);
    case KIND.deleteRange:
      return readDeleteRange(fields);
    case KIND.expire:
      return { type: 'expire', term: fields.count(), leases: fields.inner().rest(readStamped) };
    case KIND.checkpoint: {
      const term = fields.count();
      const leases = fields
        .inner()
        .rest((lease) => ({ id: lease.int64(), stamp: lease.count(), remainingMs: lease.whole() }));
      return { type: 'checkpoint', term, leases };
    }
    case KIND.clear:
      return { type: 'clear', term: fields.count(), leases: fields.inner().rest(readStamped) };
    case KIND.publish:
      return readPublish(fields);
    case KIND.alarm:
      return readAlarm(fields);
    case KIND.compact:
      return { type: 'compact', revision: fields.whole() };
    case KIND.sweep:
      return { type: 'sweep', revision: fields.whole(), sub: fields.whole() };
    case KIND.changeMember:
      return readChangeMember(fields);
    case KIND.authChange:
      return readAuthChange(fields);
    case KIND.raise:
      return { type: 'raise', format: fields.count() };
    case KIND.freeze:
      return { type: 'freeze', forMs: fields.whole(), by: fields.text(), why: fields.text() };
    case KIND.frozen:
      return { type: 'frozen', beforeMs: fields.whole(), leftMs: fields.whole() };
    default:
      throw new MalformedCommand(`unknown kind ${kind}`);
  }
}

/** `depth`: 1 for an outermost txn. */
function* readingTxn(fields: Fields, depth: number, pauses: Pauses): Steps<Txn> {
  if (depth > txnDepthMax) throw new MalformedCommand('a txn too deep');
  const compares = fields.list(readCompare);
  const success = yield* readingOps(fields.inner(), depth, pauses);
  const otherwise = fields.inner();
  const failure = otherwise.done ? [] : yield* readingOps(otherwise, depth, pauses);
  return { type: 'txn', compares, success, failure };
}

function* readingOps(list: Fields, depth: number, pauses: Pauses): Steps<TxnOp[]> {
  const ops: TxnOp[] = [];
  while (!list.done) {
    const fields = list.inner();
    const kind = fields.count();
    ops.push(kind === KIND.txn ? yield* readingTxn(fields, depth + 1, pauses) : readOp(fields, kind));
    fields.end();
    if (pauses.due()) yield true;
  }
  // The copy is of exact length: an array that has grown reserves room for 17.
  return ops.slice();
}

function readOp(fields: Fields, kind: number): Put | DeleteRange | Range {
  if (kind === KIND.put) return readPut(fields);
  if (kind === KIND.deleteRange) return readDeleteRange(fields);
  if (kind === KIND.range) return readRange(fields);
  throw new MalformedCommand(`unknown kind ${kind} in a txn`);
}

function readPut(fields: Fields): Put {
  const key = fields.bytes();
  const value = fields.bytes();
  const lease = fields.int64();
  const flags = fields.flags(3);
  const prevKv = (flags & 1) !== 0;
  return { type: 'put', key, value, lease, prevKv, ignoreValue: (flags & 2) !== 0, ignoreLease: (flags & 4) !== 0 };
}

function readDeleteRange(fields: Fields): DeleteRange {
  return { type: 'deleteRange', key: fields.bytes(), rangeEnd: fields.bytes(), prevKv: fields.flags(1) === 1 };
}

function readRange(fields: Fields): Range {
  const [key, rangeEnd, limit, revision] = [fields.bytes(), fields.bytes(), fields.whole(), fields.whole()];
  const [sortOrder, sortTarget, flags] = [fields.choice(sortOrders), fields.choice(sortTargets), fields.flags(2)];
  return {
    type: 'range',
    key,
    rangeEnd,
    limit,
    revision,
    sortOrder,
    sortTarget,
    keysOnly: (flags & 1) !== 0,
    countOnly: (flags & 2) !== 0,
    minModRevision: fields.whole(),
    maxModRevision: fields.whole(),
    minCreateRevision: fields.whole(),
    maxCreateRevision: fields.whole(),
  };
}

function readCompare(fields: Fields): Compare {
  const [target, result] = [fields.choice(targets), fields.choice(results)];
  const [key, rangeEnd] = [fields.bytes(), fields.bytes()];
  return { target, result, key, rangeEnd, operand: fields.scalar() };
}

function readNewLease(fields: Fields): NewLease {
  return { id: fields.int64(), ttlMs: fields.whole() };
}

function readStamped(fields: Fields): StampedLease {
  return { id: fields.int64(), stamp: fields.count() };
}
