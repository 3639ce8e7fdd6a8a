/**
 * leasehold.v1.Lease/List: lists leases with their TTLs and keys, in pages. Any member can serve it: leases and keys
 * come from its own state, and the remaining TTLs from batched queries to the leader.
 */
import { byteString } from '../../../base/bytes.ts';
import { keysPerStep, PauseCounter, type Steps } from '../../../base/steps.ts';
import type { FoundLease, LeaseSearch } from '../../../core/lessor/search.ts';
import type { Authorizer } from '../../../core/state/auth/authorizer.ts';
import { toInterval } from '../../../core/store/mvcc/key-index.ts';
import type { CallContext } from '../call-context.ts';
import { type Api, encodedUnary } from '../method.ts';
import type { ServiceMethods } from '../rpc-traits.ts';
import { encodeListResponse, type ListedLease } from '../wire/encode/lease-lists.ts';
import { throwIfDenied, unavailableError } from '../wire/errors.ts';
import { type Int, toBigInt, toNumber } from '../wire/int64.ts';
import { wire } from '../wire/messages.ts';

export function leaseListService(api: Api): ServiceMethods {
  const { member, headers, admission } = api;
  return {
    '/leasehold.v1.Lease/List': encodedUnary(wire.ListRequest, async (message, ctx) => {
      const { key, rangeEnd, withoutKeys } = message;
      const search = {
        interval: key.length === 0 ? undefined : toInterval(byteString(key), byteString(rangeEnd)),
        // The cursor that the previous page returned as `next`.
        after: toBigInt(message.after),
        countMax: clampLimit(message.limit, { byDefault: 1_000, max: 10_000 }),
        withoutKeys,
        keysMax: clampLimit(message.keysMax, { byDefault: 10, max: 100 }),
      };
      await member.barrier(ctx);
      await admission.admitLargeRead(ctx);
      await member.whenFullyApplied();
      const { authorizer } = member.state;
      const finding = member.state.findLeases({ ...search, ...searchScope(authorizer, ctx) });
      const { leases, next } = await member.scheduler.runSteps('bulk', finding, ctx.peer);
      throwIfDenied(authorizer.checkCaller(ctx.caller));
      const readable = await member.scheduler.runSteps('bulk', filterReadable(authorizer, leases, ctx), ctx.peer);
      const ttlBelowMs = toNumber(message.leftBelowMs);
      const listed = await addTtls(api, readable, ctx);
      const matching = ttlBelowMs > 0 ? listed.filter(({ leftMs }) => leftMs < ttlBelowMs) : listed;
      const encoding = encodeListResponse(headers.field().bytes, matching, next);
      return member.scheduler.runSteps('bulk', encoding, ctx.peer);
    }),
  };
}

/** Limits a search to the leases that the caller may read. */
export function searchScope(
  authorizer: Authorizer,
  { caller }: CallContext,
): Pick<LeaseSearch, 'readable' | 'isVisible'> {
  return { readable: authorizer.readableRanges(caller), isVisible: (id) => authorizer.isVisible(caller, id) };
}

function clampLimit(requested: Int, { byDefault, max }: { byDefault: number; max: number }): number {
  const count = toNumber(requested);
  return count > 0 ? Math.min(count, max) : byDefault;
}

/** Leaves out leases that the caller may no longer read, because keys or permissions changed during the search. */
function* filterReadable(
  authorizer: Authorizer,
  leases: readonly FoundLease[],
  { caller }: CallContext,
): Steps<readonly FoundLease[]> {
  if (authorizer.checkRoot(caller) === undefined) return leases;
  const readable: FoundLease[] = [];
  const pauses = new PauseCounter(keysPerStep);
  for (const lease of leases) {
    // Check the lease's current keys and also those to be returned, which may have moved to other leases since the
    // search.
    const denial =
      (yield* authorizer.checkLease(caller, lease.id, 'read')) ?? (yield* authorizer.checkKeys(caller, lease.keys));
    if (denial === undefined) readable.push(lease);
    if (pauses.due(1 + lease.keys.length)) yield;
  }
  return readable;
}

/** Adds the remaining TTLs from the leader, and drops leases that no longer exist. */
async function addTtls(
  { member, admission }: Api,
  leases: readonly FoundLease[],
  ctx: CallContext,
): Promise<readonly ListedLease[]> {
  const listed: ListedLease[] = [];
  for (let from = 0; from < leases.length; from += keysPerStep) {
    const batch = leases.slice(from, from + keysPerStep);
    const replies = await admission.admitLeaseQueries(ctx, batch.length, () =>
      Promise.all(batch.map(({ id }) => member.timeToLive(id, ctx))),
    );
    for (const [index, { id, keyCount, keys, withItsKeys }] of batch.entries()) {
      const reply = replies[index];
      if (reply?.type === 'unavailable') throw unavailableError(reply.reason);
      if (reply?.type !== 'alive') continue;
      const leftMs = Math.max(0, Math.floor(reply.remainingMs));
      listed.push({ id, grantedMs: reply.grantedMs, leftMs, keyCount, keys, withItsKeys });
    }
  }
  return listed;
}
