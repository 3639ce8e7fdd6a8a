/**
 * All leases with their times and keys, in pages (`List` in `proto/leasehold/v1/lease.proto`). Any member answers: it knows the leases and
 * their keys, and asks the leader for the times, of many leases at once.
 */
import { byteString } from '../base/bytes.ts';
import { keysPerStep, Pauses, type Steps } from '../base/steps.ts';
import type { ClientLeaseReply } from '../node/answer.ts';
import { ClientLeaseQuery, type QuerySource } from '../node/lease-query.ts';
import type { Permits } from '../state/auth/permits.ts';
import type { LeaseId } from '../state/command.ts';
import { intervalOf } from '../state/key-index.ts';
import type { FoundLease } from '../state/lease-search.ts';
import { wireType } from '../wire/codec.ts';
import { unavailableError } from '../wire/errors.ts';
import { bigintOf, type Int, numberOf } from '../wire/int64.ts';
import { type ListedLease, listAnswer } from '../wire/lease-answers.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { CallContext } from '../wire/transport.ts';
import type { Admission } from './admission/admission.ts';
import { mustPass } from './callers.ts';
import { Headers } from './header.ts';
import type { Member } from './member.ts';
import { encodingUnary, weighed } from './method.ts';
import type { Served } from './needs.ts';

interface ListRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly after: Int;
  readonly limit: Int;
  readonly leftBelowMs: Int;
  readonly withoutKeys: boolean;
  readonly keysMax: Int;
}

/** Codec of this call's request. */
export const listWire = { ListRequest: wireType<ListRequest>('leasehold.v1.ListRequest') };

export function leaseListService(member: Member, admission: Admission): Served {
  const headers = new Headers(member);
  return {
    '/leasehold.v1.Lease/List': encodingUnary(listWire.ListRequest, async (message, ctx) => {
      const { key, rangeEnd, withoutKeys } = message;
      const search = {
        keys: key.length === 0 ? undefined : intervalOf(byteString(key), byteString(rangeEnd)),
        after: bigintOf(message.after),
        countMax: chosen(message.limit, 1_000, 10_000),
        withoutKeys,
        keysMax: chosen(message.keysMax, 10, 100),
      };
      await member.barrier(ctx);
      await admission.largeRead(ctx);
      await member.whole();
      const { permits } = member.state;
      const { leases, next } = await readTurns.work(member.state.findingLeases(search), ctx.peer);
      mustPass(permits.callerDenial(ctx.caller));
      const readable = await readTurns.work(readableOf(permits, leases, ctx), ctx.peer);
      const below = numberOf(message.leftBelowMs);
      const timed = await timesOf(member, admission, readable, ctx);
      const wanted = below > 0 ? timed.filter(({ leftMs }) => leftMs < below) : timed;
      return weighed(await readTurns.work(listAnswer(headers.field().bytes, wanted, next), ctx.peer), ctx);
    }),
  };
}

function chosen(asked: Int, byDefault: number, max: number): number {
  const count = numberOf(asked);
  return count > 0 ? Math.min(count, max) : byDefault;
}

/** Leaves out leases with keys that the caller may not read. */
function* readableOf(
  permits: Permits,
  leases: readonly FoundLease[],
  { caller }: CallContext,
): Steps<readonly FoundLease[]> {
  if (permits.rootDenial(caller) === undefined) return leases;
  const readable: FoundLease[] = [];
  const pauses = new Pauses(keysPerStep);
  for (const lease of leases) {
    // Keys may have gone over to other leases since they were found.
    const denial =
      (yield* permits.leaseDenial(caller, lease.id, 'read')) ?? (yield* permits.keysDenial(caller, lease.keys));
    if (denial === undefined) readable.push(lease);
    if (pauses.due(1 + lease.keys.length)) yield false;
  }
  return readable;
}

/** Those that live, with their times from the leader. */
async function timesOf(
  member: Member,
  admission: Admission,
  leases: readonly FoundLease[],
  ctx: CallContext,
): Promise<readonly ListedLease[]> {
  const listed: ListedLease[] = [];
  for (let from = 0; from < leases.length; from += keysPerStep) {
    const some = leases.slice(from, from + keysPerStep);
    const answers = await admission.leaseQueries(ctx, some.length, () => timesToLive(member, some, ctx));
    for (const [index, { id, keyCount, keys, withItsKeys }] of some.entries()) {
      const answer = answers[index];
      if (answer?.type === 'unavailable') throw unavailableError(answer.why);
      if (answer?.type !== 'alive') continue;
      const leftMs = Math.max(0, Math.floor(answer.remainingMs));
      listed.push({ id, grantedMs: answer.grantedMs, leftMs, keyCount, keys, withItsKeys });
    }
  }
  return listed;
}

class TimeQuery extends ClientLeaseQuery {
  readonly place: number;

  constructor(id: LeaseId, place: number, asker: QuerySource) {
    super('timeToLive', id, asker);
    this.place = place;
  }
}

/** One answer for each lease, all asked for in one message. */
function timesToLive(
  member: Member,
  leases: readonly FoundLease[],
  ctx: CallContext,
): Promise<readonly ClientLeaseReply[]> {
  return new Promise((resolve) => {
    const answers = new Array<ClientLeaseReply>(leases.length);
    let open = leases.length;
    const asker: QuerySource = {
      answered: (query, answer) => {
        answers[(query as TimeQuery).place] = answer;
        if (--open === 0) resolve(answers);
      },
    };
    const queries = member.leaseQueries(ctx);
    for (const [place, { id }] of leases.entries()) queries.add(new TimeQuery(id, place, asker));
  });
}
