/**
 * Converts commands to and from msgpack tuples (arrays), which defines the order of their fields in the log.
 * `command.ts` explains the commands, and `kinds.ts` numbers them. The part in parentheses is present only for an
 * authenticated caller:
 *
 *     [member, boot, seq, (caller tag, user, since), kind, …the command's fields]
 *
 * Kinds and caller tags share one range of numbers, so the fourth value, the *first tag*, tells whether a caller
 * follows. It must also tell which releases can read the command (`requiredEntryFormat`). With a single caller tag, a
 * new kind would look like an old one, and be sent to a member that cannot decode it. So there are two:
 *
 *     kinds      first tag without a caller    first tag with a caller
 *     1 to 15    the kind                      16, `CALLER_TAG`
 *     18 to 21   the kind                      17, `CALLER_TAG_EXTRAS`, for the entry format `withExtras`
 *     from 22    the kind                      none, because only members propose these; it would need a third tag
 *
 * Decoders treat their input as untrusted, and throw `MalformedCommand` if it is invalid. A number is written with
 * `int`, and read with `int()`, or with `count()`, which rejects a negative one. An existing field keeps its reader,
 * because all releases must decode identically (D4).
 *
 * A txn can be so large that converting it at once would delay heartbeats. The end of this file therefore has a second
 * encoder and decoder for the same bytes, which can pause: `encodeTxnInSteps` and `readTxnInSteps`.
 */
import { unreachable } from '../../../base/assert.ts';
import { txnDepthMax } from '../../../base/limits.ts';
import type { PauseCounter, Steps } from '../../../base/steps.ts';
import { memberActions } from '../../raft/confchange/member-change.ts';
import { authChangeFields, readAuthChange } from './auth-change.ts';
import type { Caller } from './caller.ts';
import {
  type Alarm,
  type BeginWait,
  type ChangeMember,
  type Command,
  type Compare,
  type DeleteRange,
  type NewLease,
  type Origin,
  type OriginatedCommand,
  type Put,
  type Range,
  type StampedLease,
  type Txn,
  type TxnOp,
  withLeases,
} from './command.ts';
import { CALLER_TAG, CALLER_TAG_EXTRAS, commandKind, KIND } from './kinds.ts';
import { int, int64, pack, packPrefix, type Tuple, text, uint64 } from './msgpack.ts';
import { type Cursor, MalformedCommand, TupleReader } from './tuple-reader.ts';

/** The indexes of these lists are stored and sent to peers. Only append to them. */
const compareTargets = ['version', 'create', 'mod', 'value', 'lease'] as const;
const compareResults = ['equal', 'greater', 'less', 'notEqual'] as const;
const sortOrders = ['none', 'ascend', 'descend'] as const;
const sortTargets = ['key', 'version', 'create', 'mod', 'value'] as const;
const alarmActions = ['activate', 'deactivate'] as const;
const alarmKinds = ['noSpace', 'corrupt'] as const;

/** Compares, success branch and failure branch. */
const txnFieldCount = 3;

/** A txn of at most this size is decoded in one step. */
const shortTxnBytes = 2_048;

/** Encodes a command. The result may be a view of a shared buffer, but is never overwritten. */
export function encodeCommand({ origin, command, caller }: OriginatedCommand): Uint8Array {
  const kind = KIND[commandKind(command)];
  const tuple: Tuple[number][] = [uint64(origin.member), int(origin.boot), int(origin.seq)];
  if (caller !== undefined) {
    const callerTag = kind > CALLER_TAG ? CALLER_TAG_EXTRAS : CALLER_TAG;
    tuple.push(callerTag, text(caller.user), int(caller.since));
  }
  tuple.push(kind);
  if (command.type === 'txn' && command.encoded !== undefined) {
    // `encodeTxnInSteps` has encoded the compares and branches already. They go between the head and the leases.
    const leaseFields = newLeaseFields(command).map(pack);
    const remainingFieldCount = txnFieldCount + leaseFields.length;
    return Buffer.concat([packPrefix(tuple, remainingFieldCount), command.encoded, ...leaseFields]);
  }
  for (const field of commandFields(command)) tuple.push(field);
  return pack(tuple);
}

/** Decodes the command that fills the cursor's range. Returns steps for a large txn. Throws `MalformedCommand`. */
export function readCommand(cursor: Cursor, pauses: PauseCounter): OriginatedCommand | Steps<OriginatedCommand> {
  const fields = new TupleReader(cursor);
  const origin = readOrigin(fields);
  let kind = fields.count();
  let caller: Caller | undefined;
  if (kind === CALLER_TAG || kind === CALLER_TAG_EXTRAS) {
    caller = { user: fields.text(), since: fields.count() };
    kind = fields.count();
  }
  // The overhead of generators would double the time to decode a short txn. `readTxn` cannot read new leases.
  if (kind === KIND.txn && cursor.end - cursor.at <= shortTxnBytes) {
    return expectEnd(cursor, fields, { origin, command: readTxn(fields, 1, pauses), caller });
  }
  if (kind === KIND.txn || kind === KIND.txnWithLeases) {
    return readTxnCommand(cursor, fields, { origin, caller }, kind === KIND.txnWithLeases, pauses);
  }
  return expectEnd(cursor, fields, { origin, command: readCommandFields(fields, kind), caller });
}

export function readOrigin(fields: TupleReader): Origin {
  return { member: fields.uint64(), boot: fields.count(), seq: fields.count() };
}

function* readTxnCommand(
  cursor: Cursor,
  fields: TupleReader,
  { origin, caller }: Omit<OriginatedCommand, 'command'>,
  hasLeases: boolean,
  pauses: PauseCounter,
): Steps<OriginatedCommand> {
  const txn = yield* readTxnInSteps(fields, 1, pauses);
  const command = hasLeases ? withLeases(txn, fields.inner().rest(readNewLease)) : txn;
  return expectEnd(cursor, fields, { origin, command, caller });
}

function expectEnd(cursor: Cursor, fields: TupleReader, command: OriginatedCommand): OriginatedCommand {
  fields.end();
  cursor.finish();
  return command;
}

function commandFields(command: Command): Tuple {
  switch (command.type) {
    case 'grant':
      return [int64(command.id), int(command.ttlMs)];
    case 'revoke':
      return [int64(command.id)];
    case 'put':
    case 'deleteRange':
      // `encodeCommand` has written the kind already.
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
      return [uint64(command.member), text(command.name), command.clientUrls.map(text)];
    case 'alarm':
      return [alarmActions.indexOf(command.action), uint64(command.member), alarmKinds.indexOf(command.kind)];
    case 'changeMember':
      return [
        memberActions.indexOf(command.action),
        uint64(command.member),
        command.peerUrls.map(text),
        ...(command.name === undefined ? [] : [text(command.name)]),
      ];
    case 'authChange':
      return authChangeFields(command);
    case 'compact':
    case 'skip':
      return [int(command.revision)];
    case 'recover':
      return [];
    case 'beginWait':
      return [int(command.locksMs), int(command.leasedKeysMs), Number(command.isExact), int(command.timeMs)];
    case 'shortenWait':
      return [int(command.leftMs)];
    case 'recordLockTtl':
      return [int(command.ttlMs)];
    case 'addTokenKey':
      return [command.key];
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

function readCommandFields(fields: TupleReader, kind: number): Command {
  switch (kind) {
    case KIND.grant:
      return { type: 'grant', id: fields.int64(), ttlMs: fields.int() };
    case KIND.revoke:
      return { type: 'revoke', id: fields.int64() };
    case KIND.put:
      return readPut(fields);
    case KIND.deleteRange:
      return readDeleteRange(fields);
    case KIND.expire:
      return { type: 'expire', term: fields.count(), leases: fields.inner().rest(readStampedLease) };
    case KIND.checkpoint:
      return { type: 'checkpoint', term: fields.count(), leases: fields.inner().rest(readCheckpointedLease) };
    case KIND.clear:
      return { type: 'clear', term: fields.count(), leases: fields.inner().rest(readStampedLease) };
    case KIND.publish:
      return { type: 'publish', member: fields.uint64(), name: fields.text(), clientUrls: readStrings(fields.inner()) };
    case KIND.alarm:
      return readAlarm(fields);
    case KIND.compact:
      return { type: 'compact', revision: fields.int() };
    case KIND.sweep:
      return { type: 'sweep', revision: fields.int(), sub: fields.int() };
    case KIND.changeMember:
      return readChangeMember(fields);
    case KIND.authChange:
      return readAuthChange(fields);
    case KIND.raise:
      return { type: 'raise', format: fields.count() };
    case KIND.bump:
      return { type: 'bump', revision: fields.count(), onlyIfPending: fields.flags(1) === 1 };
    case KIND.skip:
      return { type: 'skip', revision: fields.count() };
    case KIND.recover:
      return { type: 'recover' };
    case KIND.beginWait:
      return readBeginWait(fields);
    case KIND.shortenWait:
      return { type: 'shortenWait', leftMs: fields.count() };
    case KIND.recordLockTtl:
      return { type: 'recordLockTtl', ttlMs: fields.count() };
    case KIND.addTokenKey:
      return { type: 'addTokenKey', key: fields.bytes() };
    case KIND.freeze:
      return { type: 'freeze', forMs: fields.int(), by: fields.text(), why: fields.text() };
    case KIND.frozen:
      return { type: 'frozen', beforeMs: fields.int(), leftMs: fields.int() };
    default:
      throw new MalformedCommand(`unknown kind ${kind}`);
  }
}

function readAlarm(fields: TupleReader): Alarm {
  const [action, member] = [fields.choice(alarmActions), fields.uint64()];
  return { type: 'alarm', action, member, kind: fields.choice(alarmKinds) };
}

function readBeginWait(fields: TupleReader): BeginWait {
  const [locksMs, leasedKeysMs] = [fields.count(), fields.count()];
  return { type: 'beginWait', locksMs, leasedKeysMs, isExact: fields.flags(1) === 1, timeMs: fields.count() };
}

function readChangeMember(fields: TupleReader): ChangeMember {
  const [action, member] = [fields.choice(memberActions), fields.uint64()];
  const peerUrls = readStrings(fields.inner());
  // The name is optional. Unlike surplus fields of other commands, further strings are accepted, and ignored.
  const [name] = readStrings(fields);
  return { type: 'changeMember', action, member, peerUrls, ...(name === undefined ? {} : { name }) };
}

export function readStrings(fields: TupleReader): string[] {
  return fields.rest((each) => each.text());
}

function readStampedLease(fields: TupleReader): StampedLease {
  return { id: fields.int64(), stamp: fields.count() };
}

function readCheckpointedLease(fields: TupleReader): StampedLease & { readonly remainingMs: number } {
  return { id: fields.int64(), stamp: fields.count(), remainingMs: fields.int() };
}

/** Returns one field with all the leases that the txn grants, or no field if it is not of the kind `txnWithLeases`. */
function newLeaseFields({ leases }: Txn): Tuple[] {
  return leases === undefined ? [] : [leases.flatMap(({ id, ttlMs }) => [int64(id), int(ttlMs)])];
}

function readNewLease(fields: TupleReader): NewLease {
  return { id: fields.int64(), ttlMs: fields.int() };
}

/** The kind of an operation, followed by its fields. */
function opTuple(op: TxnOp): Tuple {
  switch (op.type) {
    case 'put':
      return [KIND.put, op.key, op.value, int64(op.lease), packFlags(op.prevKv, op.ignoreValue, op.ignoreLease)];
    case 'deleteRange':
      return [KIND.deleteRange, op.key, op.rangeEnd, packFlags(op.prevKv)];
    case 'range':
      return [
        KIND.range,
        op.key,
        op.rangeEnd,
        int(op.limit),
        int(op.revision),
        sortOrders.indexOf(op.sortOrder),
        sortTargets.indexOf(op.sortTarget),
        packFlags(op.keysOnly, op.countOnly),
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

function readOp(fields: TupleReader, kind: number): Put | DeleteRange | Range {
  if (kind === KIND.put) return readPut(fields);
  if (kind === KIND.deleteRange) return readDeleteRange(fields);
  if (kind === KIND.range) return readRange(fields);
  throw new MalformedCommand(`unknown kind ${kind} in a txn`);
}

function readPut(fields: TupleReader): Put {
  const key = fields.key();
  const value = fields.bytes();
  const lease = fields.int64();
  const flags = fields.flags(3);
  const prevKv = (flags & 1) !== 0;
  return { type: 'put', key, value, lease, prevKv, ignoreValue: (flags & 2) !== 0, ignoreLease: (flags & 4) !== 0 };
}

function readDeleteRange(fields: TupleReader): DeleteRange {
  return { type: 'deleteRange', key: fields.key(), rangeEnd: fields.bytes(), prevKv: fields.flags(1) === 1 };
}

function readRange(fields: TupleReader): Range {
  const key = fields.key();
  const rangeEnd = fields.bytes();
  const limit = fields.int();
  const revision = fields.int();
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
    minModRevision: fields.int(),
    maxModRevision: fields.int(),
    minCreateRevision: fields.int(),
    maxCreateRevision: fields.int(),
  };
}

function packFlags(bit0: boolean, bit1 = false, bit2 = false): number {
  return Number(bit0) | (Number(bit1) << 1) | (Number(bit2) << 2);
}

function compareTuple({ target, result, key, rangeEnd, operand }: Compare): Tuple {
  const value = typeof operand === 'number' ? int(operand) : typeof operand === 'bigint' ? int64(operand) : operand;
  return [compareTargets.indexOf(target), compareResults.indexOf(result), key, rangeEnd, value];
}

function readCompare(fields: TupleReader): Compare {
  const target = fields.choice(compareTargets);
  const result = fields.choice(compareResults);
  return { target, result, key: fields.key(), rangeEnd: fields.bytes(), operand: fields.scalar() };
}

function checkDepth(depth: number): void {
  if (depth > txnDepthMax) throw new MalformedCommand('txn nesting is too deep');
}

/**
 * Decodes a short txn without pausing. `depth` is 1 for the outermost. Its operations still count in `pauses`, so that
 * the next pause comes sooner.
 */
function readTxn(fields: TupleReader, depth: number, pauses: PauseCounter): Txn {
  checkDepth(depth);
  const compares = fields.list(readCompare);
  const read = (opFields: TupleReader): TxnOp => {
    const kind = opFields.count();
    pauses.count();
    return kind === KIND.txn ? readTxn(opFields, depth + 1, pauses) : readOp(opFields, kind);
  };
  return { type: 'txn', compares, success: fields.list(read), failure: fields.list(read) };
}

/** Encodes the fields of a large txn in steps. `encodeCommand` later copies the bytes. */
export function* encodeTxnInSteps(txn: Txn, pauses: PauseCounter): Steps<Txn> {
  const joined: Uint8Array[] = [];
  const parts: Uint8Array[] = [];
  for (const part of txnParts(txn)) {
    parts.push(part);
    if (!pauses.due()) continue;
    // Joining all parts at the end would be one long step.
    joined.push(Buffer.concat(parts.splice(0)));
    yield;
  }
  return { ...txn, encoded: Buffer.concat(joined.concat(parts)) };
}

/** Yields the bytes of a txn's three fields. Each `packPrefix` opens a tuple, and says how many values will follow. */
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

/** Like `readTxn`, but may pause after each operation. It reads the compares at once; --max-txn-ops limits them. */
function* readTxnInSteps(fields: TupleReader, depth: number, pauses: PauseCounter): Steps<Txn> {
  checkDepth(depth);
  const compares = fields.list(readCompare);
  const success = yield* readOpsInSteps(fields.inner(), depth, pauses);
  const failureFields = fields.inner();
  // An empty branch needs no generator.
  const failure = failureFields.done ? [] : yield* readOpsInSteps(failureFields, depth, pauses);
  return { type: 'txn', compares, success, failure };
}

function* readOpsInSteps(list: TupleReader, depth: number, pauses: PauseCounter): Steps<TxnOp[]> {
  const ops: TxnOp[] = [];
  while (!list.done) {
    const fields = list.inner();
    const kind = fields.count();
    ops.push(kind === KIND.txn ? yield* readTxnInSteps(fields, depth + 1, pauses) : readOp(fields, kind));
    fields.end();
    if (pauses.due()) yield;
  }
  // Copy to drop the spare capacity that `push` allocates.
  return ops.slice();
}
