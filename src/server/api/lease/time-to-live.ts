/**
 * etcd's LeaseTimeToLive. The TTL comes from the leader and the attached keys from this member's state, after a read
 * barrier. The leader needs no extra barrier: its own reply already waits for a majority to confirm its leadership and
 * for all earlier commits to be applied.
 */

import { keysPerStep, type Steps } from '../../../base/steps.ts';
import type { ClientLeaseResponse } from '../../../core/node/requests/response.ts';
import type { LeaseId } from '../../../core/store/commands/command.ts';
import type { Method, UnaryResponse } from '../../../transport/rpc/service.ts';
import type { MaybePromise } from '../../../transport/rpc/waiter.ts';
import type { CallContext } from '../call-context.ts';
import type { Member } from '../member.ts';
import { type Api, encodedUnary } from '../method.ts';
import { wholeSeconds } from '../wire/convert.ts';
import { appendLeaseKeys } from '../wire/encode/lease-lists.ts';
import { rpcError, throwIfDenied, unavailableError } from '../wire/errors.ts';
import { toBigInt, toInt64 } from '../wire/int64.ts';
import { wire } from '../wire/messages.ts';

export type LeaseTtl = { readonly grantedMs: number; readonly remainingMs: number };

export function timeToLiveMethod({ member, headers, admission }: Api): Method {
  const encode = (id: LeaseId, ttl: LeaseTtl | undefined): Uint8Array => {
    const header = headers.now();
    const ID = toInt64(id);
    // As in etcd, a lease that does not exist has TTL -1.
    if (ttl === undefined) return wire.LeaseTimeToLiveResponse.encode({ header, ID, TTL: -1 });
    // Clients take a negative TTL for the end of the lease, but an overdue lease can be renewed until its expiry is
    // proposed (L2).
    const seconds = Math.max(0, Math.floor(ttl.remainingMs / 1000));
    return wire.LeaseTimeToLiveResponse.encode({ header, ID, TTL: seconds, grantedTTL: wholeSeconds(ttl.grantedMs) });
  };
  const respondWithKeys = (id: LeaseId, ttl: LeaseTtl | undefined, ctx: CallContext): MaybePromise<UnaryResponse> => {
    if (ttl === undefined) return encode(id, ttl);
    const { state } = member;
    if (!state.isBetweenEntries) return member.whenFullyApplied().then(() => respondWithKeys(id, ttl, ctx));
    const keys = state.lessor.newestKeysOf(id, 2);
    const isLarge = keys.length > 1 && state.lessor.keyCountAt(state.lessor.slotOf(id)) > keysPerStep;
    // The RPC has a permit if it has already waited for admission.
    const queued = isLarge && ctx.permit === undefined ? admission.admitLargeRead(ctx) : undefined;
    // The lease may expire or be revoked during the wait, so the leader is queried again.
    if (queued !== undefined) {
      return queued.then(async () => respondWithKeys(id, unwrapTtl(await member.timeToLive(id, ctx)), ctx));
    }
    return member.scheduler.runSteps('bulk', appendReadableKeys(encode(id, ttl), member, id, ctx), ctx.peer);
  };
  return encodedUnary(wire.LeaseTimeToLiveRequest, async ({ ID, keys }, ctx) => {
    const id = toBigInt(ID);
    if (!member.state.authorizer.isVisible(ctx.caller, id)) throw rpcError('permissionDenied');
    const term = member.leadingTerm;
    const reply = member.timeToLive(id, ctx);
    if (keys && term === undefined) await member.barrier(ctx);
    const ttl = unwrapTtl(await reply);
    if (!keys) return encode(id, ttl);
    if (term !== undefined && term !== member.leadingTerm) await member.barrier(ctx);
    return respondWithKeys(id, ttl, ctx);
  });
}

/** Appends a lease's keys to a response. Throws if the caller may not read them. */
function* appendReadableKeys(
  response: Uint8Array,
  member: Member,
  id: LeaseId,
  { caller }: CallContext,
): Steps<Uint8Array> {
  const newest = member.state.lessor.newestKeysOf(id, 2);
  const keys = newest.length < 2 ? newest : yield* member.state.listLeaseKeysInSteps(id);
  const { authorizer } = member.state;
  if (authorizer.enabled) throwIfDenied(yield* authorizer.checkKeys(caller, keys));
  return yield* appendLeaseKeys(response, keys);
}

/** Returns undefined if the lease does not exist. Throws an `RpcError` if the reply is `unavailable`. */
export function unwrapTtl(reply: ClientLeaseResponse): LeaseTtl | undefined {
  if (reply.type === 'unavailable') throw unavailableError(reply.reason);
  return reply.type === 'alive' ? reply : undefined;
}
