/**
 * The leases that end first (`Soonest` in `proto/leasehold/v1/lease.proto`): a bounded answer for people who look, however many leases
 * there are.
 */
import { bytesOf } from '../base/bytes.ts';
import type { LeaseId } from '../state/command.ts';
import { wireType } from '../wire/codec.ts';
import { unavailableError } from '../wire/errors.ts';
import { bigintOf, type Int, int64Of, numberOf } from '../wire/int64.ts';
import type { Answer } from '../wire/messages.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { CallContext } from '../wire/transport.ts';
import type { Admission } from './admission/admission.ts';
import { mustPass } from './callers.ts';
import { Headers } from './header.ts';
import { candidatesMax, otherReport, soonestMax } from './look.ts';
import type { Member } from './member.ts';
import { unary } from './method.ts';
import type { Served } from './needs.ts';

const keysMax = 5;
const keyBytesMax = 256;

interface SoonLease {
  readonly id: Int;
  readonly ttlMs: Int;
  readonly grantedTtlMs: Int;
  readonly keys: readonly Uint8Array[];
  readonly keyCount: Int;
}
interface SoonestResponse extends Answer {
  readonly leases: readonly SoonLease[];
  readonly count: Int;
  readonly exact: boolean;
}

/** Codecs of this call's messages. */
export const soonestWire = {
  SoonestRequest: wireType<{ readonly limit: Int }>('leasehold.v1.SoonestRequest'),
  SoonestResponse: wireType<SoonestResponse>('leasehold.v1.SoonestResponse'),
};

export function soonestService(member: Member, admission: Admission): Served {
  const headers = new Headers(member);
  const { SoonestRequest, SoonestResponse } = soonestWire;
  return {
    '/leasehold.v1.Lease/Soonest': unary(SoonestRequest, SoonestResponse, async ({ limit }, ctx) => {
      const asked = numberOf(limit);
      const countMax = asked > 0 ? Math.min(asked, soonestMax) : soonestMax;
      await admission.largeRead(ctx);
      const { ids: candidates, exact } = await candidatesOf(member, ctx);
      const living = await admission.leaseQueries(ctx, candidates.length, () => timesOf(member, candidates, ctx));
      const soonest = living.sort((a, b) => a.remainingMs - b.remainingMs).slice(0, countMax);
      await member.whole();
      const { lessor, permits } = member.state;
      const ids = soonest.map(({ id }) => id);
      if (permits.enabled) mustPass(await readTurns.work(permits.leasesDenial(ctx.caller, ids), ctx.peer));
      const leases = soonest.map(({ id, grantedMs, remainingMs }) => ({
        id: int64Of(id),
        ttlMs: Math.floor(remainingMs),
        grantedTtlMs: grantedMs,
        keys: lessor.newestKeysOf(id, keysMax).map(({ key }) => bytesOf(key.slice(0, keyBytesMax))),
        keyCount: lessor.keyCountAt(lessor.slotOf(id)),
      }));
      return { header: headers.now(), leases, count: lessor.count, exact };
    }),
  };
}

/** Leases among which the soonest are. Only the leader knows deadlines; a follower asks it for its list, or about each of a few. */
async function candidatesOf(
  member: Member,
  { peer }: CallContext,
): Promise<{ readonly ids: readonly LeaseId[]; readonly exact: boolean }> {
  const { isLeader, leader } = member.status();
  const hasFew = member.state.lessor.count <= candidatesMax;
  const told = isLeader || hasFew ? undefined : (await otherReport(member, leader))?.soonest;
  if (told !== undefined && told.length > 0) return { ids: told.map(bigintOf), exact: true };
  const ids = await readTurns.work(member.readingSoonest(isLeader ? soonestMax : candidatesMax), peer);
  return { ids, exact: isLeader || hasFew };
}

interface Timed {
  readonly id: LeaseId;
  readonly grantedMs: number;
  readonly remainingMs: number;
}

/** Times of those that live, from the leader. */
async function timesOf(member: Member, ids: readonly LeaseId[], ctx: CallContext): Promise<Timed[]> {
  const told = await Promise.all(ids.map(async (id) => ({ id, answer: await member.timeToLive(id, ctx) })));
  return told.flatMap(({ id, answer }) => {
    if (answer.type === 'unavailable') throw unavailableError(answer.why);
    return answer.type === 'alive' ? [{ id, grantedMs: answer.grantedMs, remainingMs: answer.remainingMs }] : [];
  });
}
