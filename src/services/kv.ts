/**
 * etcd's KV service: reads go through a barrier unless they are serializable, writes through the log. A txn that only reads is a read. K4,
 * K6: a read is answered in the step in which it looks at the barrier's state. K5: a serializable one shows this member's.
 */

import { extrasDataFormat } from '../base/data-format.ts';
import type { Steps } from '../base/steps.ts';
import { encodingAhead } from '../state/codec.ts';
import { type NewLease, type Range, type Txn, withLeases } from '../state/command.ts';
import { isSmall } from '../state/found.ts';
import { largeTxnBytes, measuringGrowth } from '../state/growth.ts';
import type { Refused } from '../state/kv.ts';
import type { RangeResult } from '../state/outcome.ts';
import { resultOf } from '../state/reads.ts';
import { isReadOnly } from '../state/txn.ts';
import { deleteRangeAnswer, putAnswer, rangeAnswer, txnAnswer } from '../wire/answer-encode.ts';
import { isOver } from '../wire/call-end.ts';
import { wireType } from '../wire/codec.ts';
import { convertingTxn, deleteRangeOf, flatTxnOf, putOf, rangeOf, txnResponse } from '../wire/convert.ts';
import { refusalError, rpcError } from '../wire/errors.ts';
import { bigintOf, type Int, numberOf } from '../wire/int64.ts';
import { longAnswer } from '../wire/long-kv-answers.ts';
import { type TxnRequest, wire } from '../wire/messages.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { Answer, CallContext } from '../wire/transport.ts';
import { type FlatTxnRequest, flatTxnRequest, isUnfolded, unfolding } from '../wire/txn-steps.ts';
import { keyAnswer } from '../wire/version-encode.ts';
import { promised, type Soon, settle } from '../wire/waiter.ts';
import type { Admission } from './admission/admission.ts';
import { mustPass } from './callers.ts';
import { Headers } from './header.ts';
import { leaseCallerOf } from './lease-callers.ts';
import { mayRead, whenMayRead } from './may-read.ts';
import type { Member, MemberState } from './member.ts';
import { encodingUnary, hotUnary, unary, weighed } from './method.ts';
import type { Served } from './needs.ts';
import { rangeStreamMethod } from './range-stream.ts';
import { openFor, steppedRead } from './stepped-reads.ts';
import { checkingTxn, checkSimpleTxn, isSimple } from './txn-check.ts';
import { checkDeleteRange, checkPut, checkRange } from './validate.ts';
import { type Written, write, writeFor } from './write.ts';

/** A `LeasedTxnRequest` with its txn as bytes. */
const leasedTxnRequest = wireType<{
  readonly txn: Uint8Array;
  readonly leases: readonly { readonly id: Int; readonly ttlMs: Int }[];
  readonly shortcut: boolean;
}>('etcdserverpb.FlatLeasedTxnRequest');

interface ReadTxn {
  readonly txn: Txn;
  /** It only reads. */
  readonly reads: boolean;
  readonly serializable: boolean;
}

/** `onBug`: see `toRpcError`. */
export function kvService(member: Member, admission: Admission, onBug: (error: unknown) => void): Served {
  const headers = new Headers(member);
  const answerRange = (result: RangeResult | Refused, revision: number, ctx: CallContext): Soon<Answer> => {
    if (result.type === 'refused') throw refusalError(result.refusal);
    const header = headers.field(revision).bytes;
    return weighed(longAnswer(header, result, revision) ?? rangeAnswer(header, result), ctx);
  };
  const answerKey = (range: Range, ctx: CallContext): Soon<Answer> => {
    const { state } = member;
    mustPass(state.permits.readDenial(ctx.caller, range));
    const found = state.findKey(range);
    if ('refusal' in found) throw refusalError(found.refusal);
    if (!isSmall(found.versions)) return answerRange(resultOf(range, found), state.revision, ctx);
    return weighed(
      keyAnswer(headers.field(state.revision).bytes, found.versions.at(0), !range.keysOnly, found.count),
      ctx,
    );
  };
  const answerPut = ({ result, revision }: Written<'put'>, ctx: CallContext): Soon<Answer> => {
    const header = headers.field(revision).bytes;
    return weighed(longAnswer(header, result, revision) ?? putAnswer(header, result), ctx);
  };
  const answerDelete = ({ result, revision }: Written<'deleteRange'>, ctx: CallContext): Soon<Answer> => {
    const header = headers.field(revision).bytes;
    return weighed(longAnswer(header, result, revision) ?? deleteRangeAnswer(header, result), ctx);
  };
  const answerTxn = ({ result, revision }: Written<'txn'>, ctx: CallContext): Soon<Answer> => {
    const header = headers.field(revision).bytes;
    const answer =
      longAnswer(header, result, revision) ??
      txnAnswer(header, result, revision) ??
      wire.TxnResponse.encode(txnResponse(result, headers.at(revision), revision));
    return weighed(answer, ctx);
  };
  const readTxn = (flat: FlatTxnRequest, ctx: CallContext): Soon<ReadTxn> => {
    if (!isSimple(flat)) return inSteps(readingTxn(flat, member.options.maxTxnOps), ctx);
    checkSimpleTxn(flat, member.options.maxTxnOps);
    return described(flatTxnOf(flat), flat);
  };
  const runTxn = async (
    read: Soon<ReadTxn>,
    leases: readonly NewLease[],
    ctx: CallContext,
    requestBytes: number,
  ): Promise<Answer> => {
    const { txn, reads, serializable } = await read;
    if (reads) {
      ctx.ticket?.release(false);
      await mayRead(member, ctx, serializable);
      const { result, revision } = await steppedRead(member, admission, ctx, (state) => {
        mustPass(state.permits.txnDenial(ctx.caller, txn));
        return state.openTxn(txn);
      });
      if (result.type === 'refused') throw refusalError(result.refusal);
      return answerTxn({ result, revision }, ctx);
    }
    const whole = leases.length === 0 ? txn : withLeases(txn, leases);
    const command = requestBytes < largeTxnBytes ? whole : await inSteps(preparing(whole, member.state), ctx);
    return promised((reply) => writeFor(reply, member, command, 'txn', ctx, requestBytes, answerTxn));
  };
  return {
    '/etcdserverpb.KV/Range': hotUnary(wire.RangeRequest, (message, ctx, reply) => {
      checkRange(message);
      const range = rangeOf(message);
      whenMayRead(member, ctx, message.serializable, reply, () => {
        if (range.rangeEnd.length === 0) return answerKey(range, ctx);
        const read = steppedRead(member, admission, ctx, (each) => openFor(each, ctx, range));
        return read.then(({ result, revision }) => answerRange(result, revision, ctx));
      });
    }),
    '/etcdserverpb.KV/RangeStream': rangeStreamMethod(member, admission, headers, onBug),
    '/etcdserverpb.KV/Put': hotUnary(wire.PutRequest, (message, ctx, reply, requestBytes) => {
      checkPut(message);
      writeFor(reply, member, putOf(message), 'put', ctx, requestBytes, answerPut);
    }),
    '/etcdserverpb.KV/DeleteRange': hotUnary(wire.DeleteRangeRequest, (message, ctx, reply, requestBytes) => {
      checkDeleteRange(message);
      writeFor(reply, member, deleteRangeOf(message), 'deleteRange', ctx, requestBytes, answerDelete);
    }),
    '/etcdserverpb.KV/Txn': hotUnary(flatTxnRequest, (flat, ctx, reply, requestBytes) => {
      const read = readTxn(flat, ctx);
      const isShortWrite = !(read instanceof Promise) && !read.reads && requestBytes < largeTxnBytes;
      if (isShortWrite) writeFor(reply, member, read.txn, 'txn', ctx, requestBytes, answerTxn);
      else settle(reply, runTxn(read, [], ctx, requestBytes));
    }),
    '/leasehold.v1.KV/Txn': encodingUnary(leasedTxnRequest, async ({ txn, leases, shortcut }, ctx, requestBytes) => {
      if (leases.length > member.options.maxTxnOps) throw rpcError('tooManyOps');
      const made = leases.map(({ id, ttlMs }) => ({
        id: bigintOf(id),
        ttlMs: Math.max(numberOf(ttlMs), member.options.minTtlMs),
      }));
      if (shortcut && !isLikeGrant(member, made)) throw rpcError('noShortcut');
      const answer = await runTxn(readTxn(flatTxnRequest.decode(txn), ctx), made, ctx, requestBytes);
      for (const { id } of made)
        if (shortcut && member.state.lessor.slotOf(id) >= 0)
          member.leaseCallers.granted(id, leaseCallerOf(ctx, true), member.clock.nowMs());
      return answer;
    }),
    // `physical`: answered once this member's memory and image no longer have the compacted versions. Only a defrag frees all their bytes.
    '/etcdserverpb.KV/Compact': unary(
      wire.CompactionRequest,
      wire.CompactionResponse,
      async (message, ctx, requestBytes) => {
        const revision = numberOf(message.revision);
        const compacted = await write(member, { type: 'compact', revision }, 'done', ctx, requestBytes);
        if (message.physical) await member.swept(revision, ctx);
        return { header: headers.at(compacted.revision) };
      },
    ),
  };
}

/** Whether a txn makes these leases as `LeaseGrant` would: with the same TTLs, and without a rise of the data format (decision 0037). */
function isLikeGrant({ state, options }: Member, leases: readonly NewLease[]): boolean {
  const hasRisen = state.numbers.get('format') >= extrasDataFormat;
  return hasRisen && leases.every(({ ttlMs }) => ttlMs >= options.minTtlSeconds * 1_000);
}

/** Runs the first step at once, and further ones interleaved with other callers until the call ends. */
function inSteps<T>(steps: Steps<T>, ctx: CallContext): Soon<T> {
  const step = steps.next();
  if (step.done === true) return step.value;
  return readTurns.step(ctx.peer).then(() => {
    if (isOver(ctx)) throw rpcError('callOver');
    return inSteps(steps, ctx);
  });
}

/** Checks and converts a txn in steps. Nothing else of its message is kept, which takes several times its memory. */
function* readingTxn(flat: FlatTxnRequest, opsMax: number): Steps<ReadTxn> {
  const message = isUnfolded(flat) ? flat : yield* unfolding(flat);
  yield* checkingTxn(message, opsMax);
  return described(yield* convertingTxn(message), message);
}

function described(txn: Txn, message: TxnRequest): ReadTxn {
  const reads = isReadOnly(txn);
  return { txn, reads, serializable: reads && isSerializable(message) };
}

/** Does ahead, in steps, what the node would do with a large txn in one go. */
function* preparing(txn: Txn, state: MemberState): Steps<Txn> {
  return yield* measuringGrowth(yield* encodingAhead(txn), (key) => state.valueBytes(key));
}

/**
 * Whether a txn that only reads may be answered from this member's own state: it has reads, and all of them are serializable. A txn with
 * nothing but compares goes through a barrier (etcd: its own state).
 */
function isSerializable(message: TxnRequest): boolean {
  const ops = [...message.success, ...message.failure];
  return ops.length > 0 && ops.every((op) => op.requestRange?.serializable === true);
}
