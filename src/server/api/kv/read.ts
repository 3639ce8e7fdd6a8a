/**
 * The read path. A read waits for a read barrier, or a local one if serializable, and for its share of the scheduler.
 * It then runs in steps, so that a range of a million keys does not block other requests. It sees the revision at which
 * it began.
 */
import type { Range } from '../../../core/store/commands/command.ts';
import type { RangeResult, TxnOpResult } from '../../../core/store/commands/outcome.ts';
import type { Rejection } from '../../../core/store/mvcc/kv-store.ts';
import type { OpenRead } from '../../../core/store/mvcc/open-read.ts';
import type { MaybePromise } from '../../../transport/rpc/waiter.ts';
import type { CallContext } from '../call-context.ts';
import type { Member, MemberState } from '../member.ts';
import type { Api, ResultAtRevision } from '../method.ts';
import { rejectionError, rpcError, throwIfDenied } from '../wire/errors.ts';

/**
 * A read that takes more steps, or whose result holds more keys until it is encoded, counts as large. `Admission`
 * limits how many large reads are in progress at once.
 */
const smallReadStepsMax = 4;
const smallReadKeysMax = 32;

/** Calls `read` after the barrier, when the scheduler has time for it. */
export async function whenReadable<T>(
  member: Member,
  ctx: CallContext,
  serializable: boolean,
  read: () => MaybePromise<T>,
): Promise<T> {
  await (serializable ? member.localBarrier() : member.barrier(ctx));
  const checkAndRead = (): MaybePromise<T> => {
    if (ctx.isBacklogged) throw rpcError('tooManyRequests');
    // The member may have stopped serving its state while this caller waited.
    if (member.suspendReason !== undefined) throw rpcError(member.suspendReason);
    return read();
  };
  return member.scheduler.run('request', checkAndRead, ctx.peer);
}

/** Checks the caller's permission and reads a range, both against the same state. */
export function readRange(api: Api, ctx: CallContext, range: Range): Promise<ResultAtRevision<RangeResult>> {
  return readInSteps<RangeResult>(api, ctx, (state) => {
    throwIfDenied(state.authorizer.checkRead(ctx.caller, range));
    return state.openRange(range);
  });
}

/** Runs a read to completion, or throws its rejection. The first steps run synchronously, on the awaited state. */
export async function readInSteps<T extends TxnOpResult>(
  api: Api,
  ctx: CallContext,
  open: (state: MemberState) => OpenRead<T | Rejection>,
): Promise<ResultAtRevision<T>> {
  const progress = { isAdmitted: false };
  for (;;) {
    const outcome = await readOnce(api, ctx, open(api.member.state), progress);
    if ('result' in outcome) return outcome;
    await outcome.admitted;
  }
}

/**
 * Gives up if the read must wait for admission, because an open read delays compaction, and holds the keys that it has
 * collected. Installing a snapshot replaces the state, which also ends it.
 */
async function readOnce<T extends TxnOpResult>(
  { member, admission }: Api,
  ctx: CallContext,
  read: OpenRead<T | Rejection>,
  progress: { isAdmitted: boolean },
): Promise<ResultAtRevision<T> | { readonly admitted?: Promise<void> }> {
  const { state } = member;
  const { revision } = state;
  const runSteps = (): void => {
    if (ctx.signal.aborted) throw rpcError('canceled');
    if (member.suspendReason !== undefined) throw rpcError(member.suspendReason);
    do read.step();
    while (read.result === undefined && !member.scheduler.isSpent());
  };
  try {
    for (let steps = 1; state === member.state; steps++) {
      const result = read.result?.value;
      if (result?.type === 'rejected') throw rejectionError(result.reason);
      const isLarge = result === undefined ? steps >= smallReadStepsMax : countHeldKeys(result) > smallReadKeysMax;
      if (isLarge && !progress.isAdmitted) {
        progress.isAdmitted = true;
        const admitted = admission.admitLargeRead(ctx);
        if (admitted !== undefined) return { admitted };
      }
      if (result !== undefined) return { result, revision };
      // If a small read waited between its steps, all reads of a burst would hold their keys at once.
      if (steps < smallReadStepsMax) read.step();
      else await member.scheduler.run('bulk', runSteps, ctx.peer);
    }
    return {};
  } finally {
    read.close();
  }
}

function countHeldKeys(result: TxnOpResult): number {
  if (result.type !== 'txn') return result.found?.versions.length ?? 0;
  return result.responses.reduce((count, response) => count + countHeldKeys(response), 0);
}
