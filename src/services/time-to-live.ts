/**
 * etcd's LeaseTimeToLive. The leader knows the time, this member's state the keys. A barrier makes sure that it knows all attached ones.
 * The leader's own reply is as good: it follows a round, and all that was committed before.
 */

import { keysPerStep, type Steps } from '../base/steps.ts';
import type { ClientLeaseReply } from '../node/answer.ts';
import type { LeaseId } from '../state/command.ts';
import type { KeyVersion } from '../state/key-version.ts';
import { timeToLiveAnswer } from '../wire/answer-encode.ts';
import { unavailableError } from '../wire/errors.ts';
import { bigintOf } from '../wire/int64.ts';
import { withKeys } from '../wire/lease-answers.ts';
import { wire } from '../wire/messages.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { Answer, CallContext, Method } from '../wire/transport.ts';
import { Before, type Soon, settle } from '../wire/waiter.ts';
import type { Admission } from './admission/admission.ts';
import { mustPass } from './callers.ts';
import type { Headers } from './header.ts';
import { wholeSeconds } from './lease-wire.ts';
import type { Member } from './member.ts';
import { hotUnary, weighed } from './method.ts';

/** Times of a living lease; undefined if there is none. */
type Times = { readonly grantedMs: number; readonly remainingMs: number } | undefined;

export function timeToLiveMethod(member: Member, admission: Admission, headers: Headers): Method {
  const encoded = (id: LeaseId, times: Times, key?: KeyVersion): Uint8Array => {
    const header = headers.field().bytes;
    if (times === undefined) return timeToLiveAnswer(header, id, -1, 0);
    return timeToLiveAnswer(header, id, Math.trunc(times.remainingMs / 1000), wholeSeconds(times.grantedMs), key);
  };
  const withAllKeys = (id: LeaseId, times: Times, ctx: CallContext, isAdmitted = false): Soon<Answer> => {
    if (times === undefined) return encoded(id, times);
    const { state } = member;
    if (!state.isWhole) return member.whole().then(() => withAllKeys(id, times, ctx, isAdmitted));
    // Most leases have one key, which needs no order and no steps.
    const keys = state.lessor.newestKeysOf(id, 2);
    if (keys.length < 2 && !state.permits.enabled) return weighed(encoded(id, times, keys[0]), ctx);
    const isLarge = keys.length > 1 && state.lessor.keyCountAt(state.lessor.slotOf(id)) > keysPerStep;
    const queued = isLarge && !isAdmitted ? admission.largeRead(ctx) : undefined;
    // The lease may end meanwhile, so the leader is asked again.
    if (queued !== undefined)
      return queued.then(async () => withAllKeys(id, timesOf(await member.timeToLive(id, ctx)), ctx, true));
    return readTurns.work(addingKeys(encoded(id, times), member, id, ctx), ctx.peer).then((all) => weighed(all, ctx));
  };
  const behindBarrier = async (id: LeaseId, told: Soon<ClientLeaseReply>, ctx: CallContext): Promise<Answer> => {
    await member.barrier(ctx);
    return withAllKeys(id, timesOf(await told), ctx);
  };
  return hotUnary(wire.LeaseTimeToLiveRequest, ({ ID, keys }, ctx, reply) => {
    const id = bigintOf(ID);
    const term = member.leadingTerm;
    const answer = (told: ClientLeaseReply): Soon<Answer> => {
      const times = timesOf(told);
      if (!keys) return encoded(id, times);
      return term === member.leadingTerm ? withAllKeys(id, times, ctx) : behindBarrier(id, told, ctx);
    };
    if (keys && term === undefined) settle(reply, behindBarrier(id, member.timeToLive(id, ctx), ctx));
    else member.timeToLiveFor(new Before(reply, answer), id, ctx);
  });
}

/** Adds a lease's keys to an answer, if the caller may read them. */
function* addingKeys(answer: Uint8Array, member: Member, id: LeaseId, { caller }: CallContext): Steps<Uint8Array> {
  const newest = member.state.lessor.newestKeysOf(id, 2);
  const keys = newest.length < 2 ? newest : yield* member.state.readingLeaseKeys(id);
  const { permits } = member.state;
  if (permits.enabled) mustPass(yield* permits.keysDenial(caller, keys));
  return yield* withKeys(answer, keys);
}

/** Throws the client's error if the member cannot tell. */
function timesOf(answer: ClientLeaseReply): Times {
  if (answer.type === 'unavailable') throw unavailableError(answer.why);
  return answer.type === 'alive' ? answer : undefined;
}
