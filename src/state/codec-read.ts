/**
 * Reads commands from the tuples of `codec-tuple.ts`. Trusts nothing: anything but an exact command raises `MalformedCommand`, which
 * `codec.ts` turns into a value.
 */
import { txnDepthMax } from '../base/limits.ts';
import type { Pauses, Steps } from '../base/steps.ts';
import type { Caller } from './auth/caller.ts';
import { readAuthChange } from './auth/change.ts';
import { type Cursor, Fields, MalformedCommand } from './codec-fields.ts';
import { BY, BY_ABOVE, KIND } from './codec-kinds.ts';
import { readAlarm, readChangeMember, readPublish } from './codec-members.ts';
import { results, sortOrders, sortTargets, targets } from './codec-tuple.ts';
import type {
  Command,
  Compare,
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

/** Such a txn has about as many operations as a step, at most. */
const shortTxnBytes = 2_048;

/** Reads the command whose tuple fills the cursor's bytes; a long txn in steps. Raises `MalformedCommand`. */
export function readCommand(cursor: Cursor, pauses: Pauses): OriginatedCommand | Steps<OriginatedCommand> {
  const fields = new Fields(cursor);
  const origin = { member: fields.uint64(), boot: fields.count(), seq: fields.count() };
  let kind = fields.count();
  let caller: Caller | undefined;
  if (kind === BY || kind === BY_ABOVE) {
    caller = { user: fields.text(), since: fields.count() };
    kind = fields.count();
  }
  // Generators take as long as to read a short txn.
  if (kind === KIND.txn && cursor.end - cursor.at <= shortTxnBytes)
    return ended(cursor, fields, { origin, command: readTxn(fields, 1, pauses), caller });
  if (kind === KIND.txn || kind === KIND.txnWithLeases)
    return readingOutermost(cursor, fields, { origin, caller }, kind === KIND.txnWithLeases, pauses);
  return ended(cursor, fields, { origin, command: readFields(fields, kind), caller });
}

function* readingOutermost(
  cursor: Cursor,
  fields: Fields,
  { origin, caller }: Omit<OriginatedCommand, 'command'>,
  hasLeases: boolean,
  pauses: Pauses,
): Steps<OriginatedCommand> {
  const txn = yield* readingTxn(fields, 1, pauses);
  const command = hasLeases ? withLeases(txn, fields.inner().rest(readNewLease)) : txn;
  return ended(cursor, fields, { origin, command, caller });
}

/** Returns the command if nothing follows it. */
function ended(cursor: Cursor, fields: Fields, read: OriginatedCommand): OriginatedCommand {
  fields.end();
  cursor.finish();
  return read;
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
    case KIND.bump:
      return { type: 'bump', revision: fields.count(), onlyIfPending: fields.flags(1) === 1 };
    case KIND.freeze:
      return { type: 'freeze', forMs: fields.whole(), by: fields.text(), why: fields.text() };
    case KIND.frozen:
      return { type: 'frozen', beforeMs: fields.whole(), leftMs: fields.whole() };
    default:
      throw new MalformedCommand(`unknown kind ${kind}`);
  }
}

/** `depth`: 1 for an outermost txn. Its operations count towards the next pause. */
function readTxn(fields: Fields, depth: number, pauses: Pauses): Txn {
  const compares = readCompares(fields, depth);
  const read = (op: Fields): TxnOp => {
    const kind = op.count();
    pauses.count();
    return kind === KIND.txn ? readTxn(op, depth + 1, pauses) : readOp(op, kind);
  };
  return { type: 'txn', compares, success: fields.list(read), failure: fields.list(read) };
}

function readCompares(fields: Fields, depth: number): Compare[] {
  if (depth > txnDepthMax) throw new MalformedCommand('a txn too deep');
  return fields.list(readCompare);
}

/** As `readTxn`, in steps. */
function* readingTxn(fields: Fields, depth: number, pauses: Pauses): Steps<Txn> {
  const compares = readCompares(fields, depth);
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
  const key = fields.key();
  const value = fields.bytes();
  const lease = fields.int64();
  const flags = fields.flags(3);
  const prevKv = (flags & 1) !== 0;
  return { type: 'put', key, value, lease, prevKv, ignoreValue: (flags & 2) !== 0, ignoreLease: (flags & 4) !== 0 };
}

function readDeleteRange(fields: Fields): DeleteRange {
  return { type: 'deleteRange', key: fields.key(), rangeEnd: fields.bytes(), prevKv: fields.flags(1) === 1 };
}

function readRange(fields: Fields): Range {
  const key = fields.key();
  const rangeEnd = fields.bytes();
  const limit = fields.whole();
  const revision = fields.whole();
  const sortOrder = fields.choice(sortOrders);
  const sortTarget = fields.choice(sortTargets);
  const flags = fields.flags(2);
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
  const target = fields.choice(targets);
  const result = fields.choice(results);
  return { target, result, key: fields.key(), rangeEnd: fields.bytes(), operand: fields.scalar() };
}

function readNewLease(fields: Fields): NewLease {
  return { id: fields.int64(), ttlMs: fields.whole() };
}

function readStamped(fields: Fields): StampedLease {
  return { id: fields.int64(), stamp: fields.count() };
}
