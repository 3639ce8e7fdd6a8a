/** leasehold.v1.Lease/Soonest: returns the leases that expire first. The response has a bounded size. */
import { toBytes } from '../../base/bytes.ts';
import type { LeaseId } from '../../store/commands/command.ts';
import type { ServiceMethods } from '../access-levels.ts';
import type { CallContext } from '../call-context.ts';
import { candidatesMax, fetchPeerReport, soonestMax } from '../cluster/look.ts';
import type { Member } from '../member.ts';
import { type Api, unary } from '../method.ts';
import { throwIfDenied } from '../wire/errors.ts';
import { toBigInt, toInt64, toNumber } from '../wire/int64.ts';
import { type LeaseTtl, unwrapTtl } from './time-to-live.ts';

const keysMax = 5;
const keyBytesMax = 256;

type LiveLease = LeaseTtl & { readonly id: LeaseId };

export function soonestService({ member, headers, admission }: Api): ServiceMethods {
  return {
    '/leasehold.v1.Lease/Soonest': unary('Soonest', async ({ limit }, ctx) => {
      const requested = toNumber(limit);
      const countMax = requested > 0 ? Math.min(requested, soonestMax) : soonestMax;
      await admission.admitLargeRead(ctx);
      const { ids: candidates, exact } = await findCandidates(member, ctx);
      const live = await admission.admitLeaseQueries(ctx, candidates.length, () => queryTtls(member, candidates, ctx));
      const soonest = live.sort((a, b) => a.remainingMs - b.remainingMs).slice(0, countMax);
      await member.whenFullyApplied();
      const { lessor, authorizer } = member.state;
      const ids = soonest.map(({ id }) => id);
      if (authorizer.enabled) {
        throwIfDenied(await member.scheduler.runSteps('bulk', authorizer.checkLeases(ctx.caller, ids), ctx.peer));
      }
      const leases = soonest.map(({ id, grantedMs, remainingMs }) => ({
        id: toInt64(id),
        ttlMs: Math.floor(remainingMs),
        grantedTtlMs: grantedMs,
        keys: lessor.newestKeysOf(id, keysMax).map(({ key }) => toBytes(key.slice(0, keyBytesMax))),
        keyCount: lessor.keyCountAt(lessor.slotOf(id)),
      }));
      return { header: headers.now(), leases, count: lessor.count, exact };
    }),
  };
}

/**
 * Returns candidates for the leases that expire first. Only the leader knows the deadlines, so a follower fetches the
 * leader's list, unless there are few enough leases to query each. `exact` is false if the leader sent no list, so that
 * the candidates are only the leases with the shortest granted TTLs.
 */
async function findCandidates(
  member: Member,
  { peer }: CallContext,
): Promise<{ readonly ids: readonly LeaseId[]; readonly exact: boolean }> {
  const { isLeader, leader } = member.status();
  const hasFew = member.state.lessor.count <= candidatesMax;
  const leaderIds = isLeader || hasFew ? undefined : (await fetchPeerReport(member, leader))?.soonest;
  if (leaderIds !== undefined && leaderIds.length > 0) return { ids: leaderIds.map(toBigInt), exact: true };
  const ids = await member.scheduler.runSteps(
    'bulk',
    member.findNextToExpire(isLeader ? soonestMax : candidatesMax),
    peer,
  );
  return { ids, exact: isLeader || hasFew };
}

/** Queries the leader for the TTLs, and drops leases that no longer exist. */
async function queryTtls(member: Member, ids: readonly LeaseId[], ctx: CallContext): Promise<LiveLease[]> {
  const replies = await Promise.all(ids.map(async (id) => ({ id, reply: await member.timeToLive(id, ctx) })));
  return replies.flatMap(({ id, reply }) => {
    const ttl = unwrapTtl(reply);
    return ttl === undefined ? [] : [{ ...ttl, id }];
  });
}
