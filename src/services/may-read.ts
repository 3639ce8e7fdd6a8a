/** Delays a read until its barrier, unless it is serializable, and until its caller's turn. */

import { rpcError } from '../wire/errors.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { Answer, CallContext, Reply } from '../wire/transport.ts';
import { Before, type Soon, settle } from '../wire/waiter.ts';
import { caughtUp, isCatchingUp } from './after-start.ts';
import type { Member } from './member.ts';

/** Resolves when the read may run. */
export async function mayRead(member: Member, ctx: CallContext, serializable: boolean): Promise<void> {
  if (!serializable) await member.barrier(ctx);
  else if (isCatchingUp(member)) await caughtUp(member, ctx);
  await readTurns.take(ctx.peer);
  mustBeWanted(member, ctx);
}

/** The same without a promise: runs `read` then, and replies with its answer. */
export function whenMayRead(
  member: Member,
  ctx: CallContext,
  serializable: boolean,
  reply: Reply,
  read: () => Soon<Answer>,
): void {
  const checked = (): Soon<Answer> => {
    mustBeWanted(member, ctx);
    return read();
  };
  const waiter = new Before(reply, () => readTurns.inTurn(ctx.peer, checked));
  if (!serializable) member.barrierFor(waiter, ctx);
  else if (isCatchingUp(member)) settle(waiter, caughtUp(member, ctx));
  else waiter.done(undefined);
}

function mustBeWanted(member: Member, ctx: CallContext): void {
  if (ctx.unread) throw rpcError('tooManyRequests');
  // The state may have been withheld while this caller waited.
  if (member.withheld !== undefined) throw rpcError(member.withheld);
}
