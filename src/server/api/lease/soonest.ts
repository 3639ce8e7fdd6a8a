/**
 * leasehold.v1.Lease/Soonest: returns the leases that expire first, among those whose keys the caller may read. The
 * response has a bounded size.
 */
import { toBytes } from '../../../base/bytes.ts';
import { NO_SLOT } from '../../../base/collections/id-table.ts';
import type { Steps } from '../../../base/steps.ts';
import type { LeaseId } from '../../../core/store/commands/command.ts';
import type { CallContext } from '../call-context.ts';
import { candidatesMax, fetchPeerReport, soonestMax } from '../cluster/look.ts';
import type { Member } from '../member.ts';
import { type Api, unary } from '../method.ts';
import type { ServiceMethods } from '../rpc-traits.ts';
import type { Sparse } from '../wire/codec.ts';
import { throwIfDenied } from '../wire/errors.ts';
import { toBigInt, toInt64, toNumber } from '../wire/int64.ts';
import type { Message } from '../wire/messages.ts';
import { searchScope } from './list.ts';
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
      const { ids, exact, count } = await findCandidates(member, countMax, ctx);
      const live = await admission.admitLeaseQueries(ctx, ids.length, () => queryTtls(member, ids, ctx));
      live.sort((a, b) => a.remainingMs - b.remainingMs);
      await member.whenFullyApplied();
      throwIfDenied(member.state.authorizer.checkCaller(ctx.caller));
      const leases = await member.scheduler.runSteps('bulk', describeReadable(member, live, countMax, ctx), ctx.peer);
      return { header: headers.now(), leases, count: count ?? member.state.lessor.count, exact };
    }),
  };
}

/** Describes the first `countMax` leases that still exist and whose keys the caller may read. */
function* describeReadable(
  { state }: Member,
  live: readonly LiveLease[],
  countMax: number,
  { caller }: CallContext,
): Steps<Sparse<Message<'SoonLease'>>[]> {
  const { lessor, authorizer } = state;
  const leases: Sparse<Message<'SoonLease'>>[] = [];
  for (const { id, grantedMs, remainingMs } of live) {
    if (leases.length === countMax) break;
    const slot = lessor.slotOf(id);
    if (slot === NO_SLOT) continue;
    const [keys, keyCount] = [lessor.newestKeysOf(id, keysMax), lessor.keyCountAt(slot)];
    // The keys may move to other leases during the first check.
    const denial = (yield* authorizer.checkLease(caller, id, 'read')) ?? (yield* authorizer.checkKeys(caller, keys));
    if (denial !== undefined) continue;
    leases.push({
      id: toInt64(id),
      ttlMs: Math.floor(remainingMs),
      grantedTtlMs: grantedMs,
      keys: keys.map(({ key }) => toBytes(key.slice(0, keyBytesMax))),
      keyCount,
    });
  }
  return leases;
}

interface Candidates {
  readonly ids: readonly LeaseId[];
  /** Whether they are known to include the leases that expire first. */
  readonly exact: boolean;
  /** The number of leases that the caller may read, if that is not all of them and they were counted. */
  readonly count?: number;
}

/**
 * A caller who may read only some keys gets all its leases as candidates, if they are few enough. Otherwise it gets as
 * many of them, and those of its leases that are among the first of the whole cluster.
 */
async function findCandidates(member: Member, countMax: number, ctx: CallContext): Promise<Candidates> {
  const { state, scheduler } = member;
  const scope = searchScope(state.authorizer, ctx);
  if (scope.readable === undefined) return await findAmongAll(member, ctx);
  await member.whenFullyApplied();
  const search = { interval: undefined, ...scope, after: 0n, countMax: candidatesMax, withoutKeys: false, keysMax: 0 };
  const { leases, next } = await scheduler.runSteps('bulk', state.findLeases(search), ctx.peer);
  const own = leases.map(({ id }) => id);
  if (next === 0n) return { ids: own, exact: true, count: own.length };
  const all = await findAmongAll(member, ctx);
  const first: LeaseId[] = [];
  for (const id of all.ids) {
    const check = state.authorizer.checkLease(ctx.caller, id, 'read');
    if ((await scheduler.runSteps('bulk', check, ctx.peer)) === undefined) first.push(id);
  }
  if (all.exact && first.length >= countMax) return { ids: first, exact: true };
  return { ids: [...new Set([...first, ...own])], exact: false };
}

/**
 * Returns candidates for the leases that expire first. Only the leader knows the deadlines, so a follower fetches the
 * leader's list, unless there are few enough leases to query each. `exact` is false if the leader sent no list, so that
 * the candidates are only the leases with the shortest granted TTLs.
 */
async function findAmongAll(member: Member, { peer }: CallContext): Promise<Candidates> {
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
