/** leasehold.v1.Lease/Soonest: returns the leases that expire first. The response is bounded regardless of the number of leases. */
import { toBytes } from '../../base/bytes.ts';
import type { LeaseId } from '../../state/commands/command.ts';
import type { ServiceMethods } from '../access-levels.ts';
import type { Admission } from '../admission/admission.ts';
import { candidatesMax, fetchPeerReport, soonestMax } from '../cluster/look.ts';
import { ResponseHeaders } from '../header.ts';
import { throwIfDenied } from '../interceptors/auth.ts';
import type { Member } from '../member.ts';
import { unary } from '../method.ts';
import { wireType } from '../wire/codec.ts';
import { unavailableError } from '../wire/errors.ts';
import { type Int, toBigInt, toInt64, toNumber } from '../wire/int64.ts';
import type { BaseResponse } from '../wire/messages.ts';
import { readScheduler } from '../wire/read-scheduler.ts';
import type { CallContext } from '../wire/transport.ts';

const keysMax = 5;
const keyBytesMax = 256;

interface SoonLease {
  readonly id: Int;
  /** The remaining TTL; negative if the deadline has passed. */
  readonly ttlMs: Int;
  readonly grantedTtlMs: Int;
  readonly keys: readonly Uint8Array[];
  readonly keyCount: Int;
}
interface SoonestResponse extends BaseResponse {
  readonly leases: readonly SoonLease[];
  /** The number of all leases in the cluster. */
  readonly count: Int;
  /** False if the leader supplied no list, so that only the leases with the shortest granted TTLs were considered. */
  readonly exact: boolean;
}

export const soonestWire = {
  SoonestRequest: wireType<{ readonly limit: Int }>('leasehold.v1.SoonestRequest'),
  SoonestResponse: wireType<SoonestResponse>('leasehold.v1.SoonestResponse'),
};

export function soonestService(member: Member, admission: Admission): ServiceMethods {
  const headers = new ResponseHeaders(member);
  const { SoonestRequest, SoonestResponse } = soonestWire;
  return {
    '/leasehold.v1.Lease/Soonest': unary(SoonestRequest, SoonestResponse, async ({ limit }, ctx) => {
      const requested = toNumber(limit);
      const countMax = requested > 0 ? Math.min(requested, soonestMax) : soonestMax;
      await admission.admitLargeRead(ctx);
      const { ids: candidates, exact } = await findCandidates(member, ctx);
      const live = await admission.admitLeaseQueries(ctx, candidates.length, () => queryTtls(member, candidates, ctx));
      const soonest = live.sort((a, b) => a.remainingMs - b.remainingMs).slice(0, countMax);
      await member.whenFullyApplied();
      const { lessor, authorizer } = member.state;
      const ids = soonest.map(({ id }) => id);
      if (authorizer.enabled)
        throwIfDenied(await readScheduler.runSteps(authorizer.checkLeases(ctx.caller, ids), ctx.peer));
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
 * Returns candidates for the leases that expire first. Only the leader knows the deadlines, so a follower fetches the leader's list, unless
 * there are few enough leases to query each.
 */
async function findCandidates(
  member: Member,
  { peer }: CallContext,
): Promise<{ readonly ids: readonly LeaseId[]; readonly exact: boolean }> {
  const { isLeader, leader } = member.status();
  const hasFew = member.state.lessor.count <= candidatesMax;
  const leaderIds = isLeader || hasFew ? undefined : (await fetchPeerReport(member, leader))?.soonest;
  if (leaderIds !== undefined && leaderIds.length > 0) return { ids: leaderIds.map(toBigInt), exact: true };
  const ids = await readScheduler.runSteps(member.findNextToExpire(isLeader ? soonestMax : candidatesMax), peer);
  return { ids, exact: isLeader || hasFew };
}

interface LeaseTtl {
  readonly id: LeaseId;
  readonly grantedMs: number;
  readonly remainingMs: number;
}

/** Queries the leader for the TTLs, and drops leases that no longer exist. */
async function queryTtls(member: Member, ids: readonly LeaseId[], ctx: CallContext): Promise<LeaseTtl[]> {
  const replies = await Promise.all(ids.map(async (id) => ({ id, reply: await member.timeToLive(id, ctx) })));
  return replies.flatMap(({ id, reply }) => {
    if (reply.type === 'unavailable') throw unavailableError(reply.reason);
    return reply.type === 'alive' ? [{ id, grantedMs: reply.grantedMs, remainingMs: reply.remainingMs }] : [];
  });
}
