/**
 * etcd's KV service. Writes go through the Raft log. Reads, including read-only txns, wait for a read barrier and then
 * read the applied state (K4, K6). Serializable reads skip the barrier and return this member's state (K5).
 * Invariants: K4 (partly applied commands are invisible), K5 (serializable reads return real past states), K6 (exact
 * reads at retained revisions).
 */

import type { Steps } from '../../../base/steps.ts';
import { preEncodeTxn } from '../../../core/store/commands/codec.ts';
import {
  type DeleteRange,
  type NewLease,
  type Put,
  type Range,
  type Txn,
  withLeases,
} from '../../../core/store/commands/command.ts';
import { isPlainPut, type TxnOpResult, type TxnResult } from '../../../core/store/commands/outcome.ts';
import { toRangeResult } from '../../../core/store/mvcc/reads.ts';
import { isSmallResult } from '../../../core/store/mvcc/results.ts';
import { isReadOnly } from '../../../core/store/mvcc/txn.ts';
import { largeTxnBytes, precomputeGrowth } from '../../../core/store/quota.ts';
import { hasCallEnded, type UnaryResponse } from '../../../transport/rpc/service.ts';
import type { MaybePromise } from '../../../transport/rpc/waiter.ts';
import type { CallContext } from '../call-context.ts';
import { toLeaseCaller } from '../lease/callers.ts';
import type { Member, MemberState } from '../member.ts';
import { type Api, encodedUnary, type ResultAtRevision, serverStream, unary, write } from '../method.ts';
import type { ServiceMethods } from '../rpc-traits.ts';
import { wireType } from '../wire/codec.ts';
import { convertTxn, toDeleteRange, toFlatTxn, toPut, toRange } from '../wire/convert.ts';
import { buildLargeResponse } from '../wire/encode/large-kv-responses.ts';
import { measureResponse } from '../wire/encode/large-response.ts';
import { encodeKvResponse } from '../wire/encode/responses.ts';
import { encodeSingleKeyResponse } from '../wire/encode/version.ts';
import { rejectionError, rpcError, throwIfDenied } from '../wire/errors.ts';
import { toBigInt, toNumber } from '../wire/int64.ts';
import { type Message, type TxnRequest, wire } from '../wire/messages.ts';
import { decodeNestedTxns, type FlatTxnRequest, flatTxnRequest, isFullyDecoded } from '../wire/txn-decode.ts';
import { streamRange } from './range-stream.ts';
import { readInSteps, readRange, whenReadable } from './read.ts';
import { checkDeleteRange, checkPut, checkRange, checkSimpleTxn, checkTxn, isSimpleTxn } from './validate.ts';

/**
 * The request of leasehold.v1.KV/Txn, which also grants leases; its txn is left encoded. `shortcut` means that the
 * client only wants to save a LeaseGrant round trip. The request must then act like LeaseGrant, or be rejected, upon
 * which the client calls LeaseGrant after all.
 */
const leasedTxnRequest = wireType<{
  readonly txn: Uint8Array;
  readonly leases: readonly Message<'NewLease'>[];
  readonly shortcut: boolean;
}>('etcdserverpb.FlatLeasedTxnRequest');

interface ParsedTxn {
  readonly txn: Txn;
  readonly readOnly: boolean;
  readonly serializable: boolean;
  /** leasehold's extension, with which a read-only txn also returns the members' clocks. */
  readonly withClocks: boolean;
}

export function kvService(api: Api): ServiceMethods {
  const { member, headers } = api;
  /** Encodes a result. A large one is only measured here, in steps, and encoded while it is sent. */
  const respond = (
    { result, revision }: ResultAtRevision<TxnOpResult>,
    ctx: CallContext,
    header = headers.field(revision).bytes,
  ): MaybePromise<UnaryResponse> => {
    const large = buildLargeResponse(header, result, revision);
    if (large === undefined) return encodeKvResponse(header, result, revision);
    return measureResponse(large, member.scheduler, ctx.peer);
  };
  const runWrite = async (
    command: Put | DeleteRange | Txn,
    ctx: CallContext,
    requestBytes: number,
  ): Promise<UnaryResponse> => {
    const written = await write(member, command, command.type, ctx, requestBytes);
    if (isSlowToEncode(written.result)) return member.scheduler.run('request', () => respond(written, ctx), ctx.peer);
    return respond(written, ctx);
  };
  /** Most reads are of one key. They need no steps, and a small value is encoded straight from the store. */
  const readSingleKey = (range: Range, ctx: CallContext): MaybePromise<UnaryResponse> => {
    const { state } = member;
    throwIfDenied(state.authorizer.checkRead(ctx.caller, range));
    const found = state.findKey(range);
    if ('reason' in found) throw rejectionError(found.reason);
    if (!isSmallResult(found.versions)) {
      return respond({ result: toRangeResult(range, found), revision: state.revision }, ctx);
    }
    const header = headers.field(state.revision).bytes;
    return encodeSingleKeyResponse(header, found.versions.at(0), !range.keysOnly, found.count);
  };
  /**
   * Validates and converts a txn, of which `flat` has only the top level decoded. A simple txn is parsed at once, so
   * that a put that follows it on the connection does not overtake it. Any other is parsed in steps.
   */
  const parseTxn = (flat: FlatTxnRequest, ctx: CallContext): MaybePromise<ParsedTxn> => {
    if (!isSimpleTxn(flat)) return runRequestSteps(member, parseTxnInSteps(flat, member.options.maxTxnOps), ctx);
    checkSimpleTxn(flat, member.options.maxTxnOps);
    return classifyTxn(toFlatTxn(flat), flat);
  };
  const readTxn = async ({ txn, serializable, withClocks }: ParsedTxn, ctx: CallContext): Promise<UnaryResponse> => {
    // Admission control counted the txn as a write, because it was not decoded yet. Free its place in the write queue.
    ctx.permit?.release('unused');
    const read = await whenReadable(member, ctx, serializable, () =>
      readInSteps<TxnResult>(api, ctx, (state) => {
        throwIfDenied(state.authorizer.checkTxn(ctx.caller, txn));
        return state.openTxn(txn);
      }),
    );
    if (!withClocks) return respond(read, ctx);
    // Protobuf fields may have any order, so the clocks are appended to the encoded header.
    return respond(read, ctx, Buffer.concat([headers.field(read.revision).bytes, encodeClocks(member)]));
  };
  const writeTxn = async (txn: Txn, ctx: CallContext, requestBytes: number): Promise<UnaryResponse> => {
    if (requestBytes < largeTxnBytes) return runWrite(txn, ctx, requestBytes);
    return runWrite(await runRequestSteps(member, prepareLargeTxn(txn, member.state), ctx), ctx, requestBytes);
  };
  const runTxn = (parsed: ParsedTxn, ctx: CallContext, requestBytes: number): Promise<UnaryResponse> =>
    parsed.readOnly ? readTxn(parsed, ctx) : writeTxn(parsed.txn, ctx, requestBytes);
  return {
    '/etcdserverpb.KV/Range': encodedUnary(wire.RangeRequest, (message, ctx) => {
      checkRange(message);
      const range = toRange(message);
      return whenReadable(member, ctx, message.serializable, () => {
        if (range.rangeEnd.length === 0) return readSingleKey(range, ctx);
        return readRange(api, ctx, range).then((read) => respond(read, ctx));
      });
    }),
    '/etcdserverpb.KV/RangeStream': serverStream(api, (request, outgoing, ctx) =>
      streamRange(api, wire.RangeRequest.decode(request), outgoing, ctx),
    ),
    '/etcdserverpb.KV/Put': encodedUnary(wire.PutRequest, (message, ctx, requestBytes) => {
      checkPut(message);
      return runWrite(toPut(message), ctx, requestBytes);
    }),
    '/etcdserverpb.KV/DeleteRange': encodedUnary(wire.DeleteRangeRequest, (message, ctx, requestBytes) => {
      checkDeleteRange(message);
      return runWrite(toDeleteRange(message), ctx, requestBytes);
    }),
    '/etcdserverpb.KV/Txn': encodedUnary(flatTxnRequest, (flat, ctx, requestBytes) => {
      const parsing = parseTxn(flat, ctx);
      if (parsing instanceof Promise) return parsing.then((parsed) => runTxn(parsed, ctx, requestBytes));
      return runTxn(parsing, ctx, requestBytes);
    }),
    '/leasehold.v1.KV/Txn': encodedUnary(leasedTxnRequest, async ({ txn, leases, shortcut }, ctx, requestBytes) => {
      if (leases.length > member.options.maxTxnOps) throw rpcError('tooManyOps');
      const newLeases = leases.map(({ id, ttlMs }) => ({
        id: toBigInt(id),
        ttlMs: Math.max(toNumber(ttlMs), member.options.minTtlMs),
      }));
      if (shortcut && !isEquivalentToGrant(member, newLeases)) throw rpcError('noShortcut');
      const parsing = parseTxn(flatTxnRequest.decode(txn), ctx);
      const parsed = parsing instanceof Promise ? await parsing : parsing;
      // A lease is granted only for a put that uses it (L18), so a read-only txn grants none.
      if (parsed.readOnly) return await readTxn(parsed, ctx);
      const command = newLeases.length === 0 ? parsed.txn : withLeases(parsed.txn, newLeases);
      const response = await writeTxn(command, ctx, requestBytes);
      if (shortcut) recordGrants(member, newLeases, ctx);
      return response;
    }),
    // With `physical`, the response waits until the compacted versions are gone from this member's memory and backend.
    // Only defragmentation frees all their disk space.
    '/etcdserverpb.KV/Compact': unary('Compaction', async (message, ctx, requestBytes) => {
      const revision = toNumber(message.revision);
      const compacted = await write(member, { type: 'compact', revision }, 'done', ctx, requestBytes);
      if (message.physical) await member.waitForSweep(revision, ctx);
      return { header: headers.at(compacted.revision) };
    }),
  };
}

/** Whether a txn would create these leases with the TTLs that `LeaseGrant` would give them. */
function isEquivalentToGrant({ options }: Member, leases: readonly NewLease[]): boolean {
  return leases.every(({ ttlMs }) => ttlMs >= options.minTtlSeconds * 1_000);
}

/** LeaseGrant records its client for Lease/Explain, so a shortcut does that too, for each lease that now exists. */
function recordGrants({ state, leaseCallers, clock }: Member, leases: readonly NewLease[], ctx: CallContext): void {
  for (const { id } of leases) {
    if (state.lessor.slotOf(id) >= 0) leaseCallers.recordGrant(id, toLeaseCaller(ctx, 'grant'), clock.nowMs());
  }
}

/** Tells a client the members' Unix times, and up to which revision a recovery may have lost changes. */
function encodeClocks(member: Member): Uint8Array {
  return wire.TxnResponse.encode({
    clocksMs: member.clocksMs().map(Math.round),
    recoveryRevision: member.state.scalars.get('recoveryRevision'),
    recoveryTimeMs: member.state.scalars.get('recoveryTimeMs'),
  });
}

/** Runs the first step at once, and the others on the scheduler. Rejects if the RPC ends meanwhile. */
function runRequestSteps<T>(member: Member, steps: Steps<T>, ctx: CallContext): MaybePromise<T> {
  const step = steps.next();
  if (step.done === true) return step.value;
  return member.scheduler.runSteps('bulk', whileCallIsOpen(steps, ctx), ctx.peer);
}

function* whileCallIsOpen<T>(steps: Steps<T>, ctx: CallContext): Steps<T> {
  for (;;) {
    yield;
    if (hasCallEnded(ctx)) throw rpcError('canceled');
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Validates and converts a txn in steps. Drops the decoded message, which takes several times as much memory. */
function* parseTxnInSteps(flat: FlatTxnRequest, opsMax: number): Steps<ParsedTxn> {
  const message = isFullyDecoded(flat) ? flat : yield* decodeNestedTxns(flat);
  yield* checkTxn(message, opsMax);
  return classifyTxn(yield* convertTxn(message), message);
}

function classifyTxn(txn: Txn, message: TxnRequest): ParsedTxn {
  const readOnly = isReadOnly(txn);
  return { txn, readOnly, serializable: readOnly && isSerializable(message), withClocks: message.withClocks };
}

/** Encodes and measures a large txn in steps, which the node would otherwise do without yielding. */
function* prepareLargeTxn(txn: Txn, state: MemberState): Steps<Txn> {
  return yield* precomputeGrowth(yield* preEncodeTxn(txn), (key) => state.valueBytes(key));
}

/**
 * Whether a read-only txn may be served from this member's local state: it has ranges, and all are serializable. A txn
 * with only compares goes through a barrier, whereas etcd serves it locally.
 */
function isSerializable(message: TxnRequest): boolean {
  const ops = [...message.success, ...message.failure];
  return ops.length > 0 && ops.every((op) => op.requestRange?.serializable === true);
}

/** A txn result with more responses than this counts as large without further inspection. */
const inspectedResponsesMax = 512;

/** Whether the result has many nested responses, or any stored keys and values, which `found` holds if large. */
function isSlowToEncode(result: TxnOpResult): boolean {
  if (isPlainPut(result)) return false;
  let inspected = 0;
  const visit = (each: TxnOpResult): boolean => {
    switch (each.type) {
      case 'put':
        return !isPlainPut(each);
      case 'deleteRange':
        return each.found !== undefined || each.prevKvs.length > 0;
      case 'range':
        return each.found !== undefined || each.kvs.length > 0;
      case 'txn':
        return each.responses.some((inner) => ++inspected > inspectedResponsesMax || visit(inner));
    }
  };
  return visit(result);
}
