/**
 * etcd's Lease service without the keep-alive stream (`keep-alive-stream.ts`). Applies options before it proposes: the smallest TTL, and an
 * id for a lease without one. TTLs are whole seconds on the wire, milliseconds inside.
 */

import type { Steps } from '../base/steps.ts';
import type { ClientLeaseReply } from '../node/answer.ts';
import type { LeaseId } from '../state/command.ts';
import { grantAnswer, timeToLiveAnswer } from '../wire/answer-encode.ts';
import { unavailableError } from '../wire/errors.ts';
import { bigintOf, numberOf } from '../wire/int64.ts';
import { leasesAnswer, withKey, withKeys } from '../wire/lease-answers.ts';
import { wire } from '../wire/messages.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { CallContext } from '../wire/transport.ts';
import { mustPass } from './callers.ts';
import { Headers } from './header.ts';
import { keepAlives } from './keep-alive.ts';
import { keepAliveStream } from './keep-alive-stream.ts';
import { leaseCallerOf } from './lease-callers.ts';
import { type LeaseObserver, wholeSeconds } from './lease-wire.ts';
import type { Member } from './member.ts';
import { hotUnary, weighed } from './method.ts';
import type { Served } from './needs.ts';
import { propose, resultOf } from './write.ts';

export function leaseService(member: Member, observer: LeaseObserver, keepAlivesPerStream?: number): Served {
  const headers = new Headers(member);
  const { options } = member;
  return {
    '/etcdserverpb.Lease/LeaseGrant': hotUnary(wire.LeaseGrantRequest, async (message, ctx, bytes) => {
      // Too large a TTL is refused when applied, after what an alarm refuses, as in etcd.
      const ttlMs = Math.max(numberOf(message.TTL), options.minTtlSeconds) * 1000;
      const wanted = bigintOf(message.ID);
      const id = wanted === 0n ? options.newLeaseId() : wanted;
      const { result, revision } = resultOf(await propose(member, { type: 'grant', id, ttlMs }, ctx, bytes), 'grant');
      const ttlSeconds = wholeSeconds(result.ttlMs);
      observer.leaseGranted(ttlSeconds);
      member.leaseCallers.granted(id, leaseCallerOf(ctx, true), member.clock.nowMs());
      return grantAnswer(headers.field(revision).bytes, result.id, ttlSeconds);
    }),
    '/etcdserverpb.Lease/LeaseRevoke': hotUnary(wire.LeaseRevokeRequest, async (message, ctx, bytes) => {
      const id = bigintOf(message.ID);
      const { revision } = resultOf(await propose(member, { type: 'revoke', id }, ctx, bytes), 'done');
      member.leaseCallers.revoked(id, leaseCallerOf(ctx));
      observer.leaseRevoked();
      return headers.field(revision).bytes;
    }),
    '/etcdserverpb.Lease/LeaseKeepAlive': keepAliveStream(keepAlives, member, headers, observer, keepAlivesPerStream),
    '/etcdserverpb.Lease/LeaseTimeToLive': hotUnary(wire.LeaseTimeToLiveRequest, async (message, ctx) => {
      const id = bigintOf(message.ID);
      // The leader knows the time, this member's state the keys. A barrier makes sure that it knows all attached ones. The leader's own
      // reply is as good: it follows a round, and all that was committed before.
      const term = member.leadingTerm;
      const told = member.timeToLive(id, ctx);
      if (message.keys && term === undefined) await member.barrier(ctx);
      const alive = livingOrNot(await told);
      if (message.keys && term !== undefined && term !== member.leadingTerm) await member.barrier(ctx);
      const header = headers.field().bytes;
      if (alive === undefined) return timeToLiveAnswer(header, id, -1, 0);
      const ttlSeconds = Math.trunc(alive.remainingMs / 1000);
      const answer = timeToLiveAnswer(header, id, ttlSeconds, wholeSeconds(alive.grantedMs));
      if (!message.keys) return answer;
      if (!member.state.isWhole) await member.whole();
      // Most leases have one key, which needs no order and no steps.
      const [key, another] = member.state.lessor.newestKeysOf(id, 2);
      if (another === undefined && !member.state.permits.enabled) return weighed(withKey(answer, key), ctx);
      return weighed(await readTurns.work(addingKeys(answer, member, id, ctx), ctx.peer), ctx);
    }),
    '/etcdserverpb.Lease/LeaseLeases': hotUnary(wire.LeaseLeasesRequest, async (_message, ctx) => {
      await member.barrier(ctx);
      await member.whole();
      const header = headers.field().bytes;
      const ids = await readTurns.work(member.state.readingLeases(), ctx.peer);
      const { permits } = member.state;
      if (permits.enabled) mustPass(await readTurns.work(permits.leasesDenial(ctx.caller, ids), ctx.peer));
      return weighed(await readTurns.work(leasesAnswer(header, ids), ctx.peer), ctx);
    }),
  };
}

/** Adds a lease's keys to an answer, if the caller may read them. */
function* addingKeys(answer: Uint8Array, member: Member, id: LeaseId, { caller }: CallContext): Steps<Uint8Array> {
  const newest = member.state.lessor.newestKeysOf(id, 2);
  const keys = newest.length < 2 ? newest : yield* member.state.readingLeaseKeys(id);
  const { permits } = member.state;
  if (permits.enabled) mustPass(yield* permits.keysDenial(caller, keys));
  return yield* withKeys(answer, keys);
}

/** Times of a living lease; undefined if there is none. Throws the client's error if the member cannot tell. */
function livingOrNot(answer: ClientLeaseReply): { grantedMs: number; remainingMs: number } | undefined {
  if (answer.type === 'unavailable') throw unavailableError(answer.why);
  return answer.type === 'alive' ? answer : undefined;
}
