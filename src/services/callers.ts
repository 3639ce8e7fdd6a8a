/**
 * Finds out who calls, once users count, and refuses whom a method is not for (`needs.ts`). Looks at the token in the metadata, then at the
 * name in the client's certificate, if the transport vouches for it. What callers may do with which keys is judged where these are read or
 * written.
 */
import { assert } from '../base/assert.ts';
import type { AccessMetrics } from '../ops/access-metrics.ts';
import type { Denial } from '../state/auth/caller.ts';
import { type RpcError, rpcError } from '../wire/errors.ts';
import { answerOf, type CallContext, type Method, type ServiceTable } from '../wire/transport.ts';
import { Before } from '../wire/waiter.ts';
import type { Logins } from './auth/logins.ts';
import { guarded } from './guarded.ts';
import type { Member } from './member.ts';
import { type Need, needs } from './needs.ts';

/** The table with the callers of every method known and judged. */
export function guardCallers(
  table: ServiceTable,
  member: Member,
  logins: Logins,
  metrics: AccessMetrics,
): ServiceTable {
  return Object.fromEntries(
    Object.entries(table).map(([name, method]) => {
      const need = needs.get(name);
      assert(need !== undefined, 'A1: every method says what its callers need');
      return [name, judged(name, method, need, member, logins, metrics)];
    }),
  );
}

function judged(
  name: string,
  method: Method,
  need: Need,
  member: Member,
  logins: Logins,
  metrics: AccessMetrics,
): Method {
  if (need === 'nothing') return method;
  const refusal = (ctx: CallContext): RpcError | undefined => {
    // Without a state nobody knows whether users count. The status tells no more than the metrics, and shows what is wrong.
    if (member.withheld === 'noLeader' && name !== '/etcdserverpb.Maintenance/Status') return rpcError('noLeader');
    const stranger = logins.strangerAt(ctx);
    if (stranger !== undefined) metrics.withoutUser(stranger);
    return callerRefusal(member, logins, ctx, need === 'root');
  };
  const guardedMethod = guarded(method, { refusal });
  if (guardedMethod.kind !== 'unary') return guardedMethod;
  const { call } = guardedMethod;
  return {
    kind: 'unary',
    call: (request, ctx, reply) => {
      // A new password may have been applied elsewhere first.
      const waits = member.state.permits.enabled && logins.isAhead(ctx);
      if (waits) member.barrierFor(new Before(reply, () => answerOf(call, request, ctx)), ctx);
      else call(request, ctx, reply);
    },
  };
}

/** Notes who calls. Why this is nobody who may; `forRoot`: only root may. */
export function callerRefusal(
  member: Member,
  logins: Logins,
  ctx: CallContext,
  forRoot: boolean,
): RpcError | undefined {
  const { permits } = member.state;
  if (!permits.enabled) return undefined;
  if (logins.isAhead(ctx)) return rpcError('catchingUp');
  const caller = logins.callerOf(ctx);
  if (caller === 'badAuthToken' || caller === 'permissionDenied') return rpcError(caller);
  ctx.caller = caller;
  const denial = forRoot ? permits.rootDenial(caller) : permits.callerDenial(caller);
  if (denial === undefined) return undefined;
  // A token for a former password, or of a user who is gone.
  return rpcError(denial === 'authOldRevision' ? 'badAuthToken' : denial);
}

/** Throws the refusal of a caller who may not read or write. */
export function mustPass(denial: Denial | undefined): void {
  if (denial !== undefined) throw rpcError(denial);
}
