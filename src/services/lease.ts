/**
 * etcd's Lease service without `keep-alive-stream.ts` and `time-to-live.ts`. Applies options before it proposes: the smallest TTL, and an
 * id for a lease without one. TTLs are whole seconds on the wire, milliseconds inside.
 */

import { grantAnswer } from '../wire/answer-encode.ts';
import { bigintOf, numberOf } from '../wire/int64.ts';
import { leasesAnswer } from '../wire/lease-answers.ts';
import { wire } from '../wire/messages.ts';
import { readTurns } from '../wire/read-turns.ts';
import type { Answer, CallContext } from '../wire/transport.ts';
import type { Admission } from './admission/admission.ts';
import { mustPass } from './callers.ts';
import { Headers } from './header.ts';
import { keepAlives } from './keep-alive.ts';
import { keepAliveStream } from './keep-alive-stream.ts';
import { leaseCallerOf } from './lease-callers.ts';
import { type LeaseObserver, wholeSeconds } from './lease-wire.ts';
import type { Member } from './member.ts';
import { encodingUnary, hotUnary, weighed } from './method.ts';
import type { Served } from './needs.ts';
import { timeToLiveMethod } from './time-to-live.ts';
import { type Written, writeFor } from './write.ts';

export function leaseService(
  member: Member,
  observer: LeaseObserver,
  admission: Admission,
  keepAlivesPerStream?: number,
): Served {
  const headers = new Headers(member);
  const { options } = member;
  const answerGrant = ({ result, revision }: Written<'grant'>, ctx: CallContext): Answer => {
    const ttlSeconds = wholeSeconds(result.ttlMs);
    observer.leaseGranted(ttlSeconds);
    member.leaseCallers.granted(result.id, leaseCallerOf(ctx, true), member.clock.nowMs());
    return grantAnswer(headers.field(revision).bytes, result.id, ttlSeconds);
  };
  return {
    '/etcdserverpb.Lease/LeaseGrant': hotUnary(wire.LeaseGrantRequest, (message, ctx, reply, bytes) => {
      // Too large a TTL is refused when applied, after what an alarm refuses, as in etcd.
      const ttlMs = Math.max(numberOf(message.TTL), options.minTtlSeconds) * 1000;
      const wanted = bigintOf(message.ID);
      const id = wanted === 0n ? options.newLeaseId() : wanted;
      writeFor(reply, member, { type: 'grant', id, ttlMs }, 'grant', ctx, bytes, answerGrant);
    }),
    '/etcdserverpb.Lease/LeaseRevoke': hotUnary(wire.LeaseRevokeRequest, (message, ctx, reply, bytes) => {
      const id = bigintOf(message.ID);
      writeFor(reply, member, { type: 'revoke', id }, 'done', ctx, bytes, ({ revision }) => {
        member.leaseCallers.revoked(id, leaseCallerOf(ctx));
        observer.leaseRevoked();
        return headers.field(revision).bytes;
      });
    }),
    '/etcdserverpb.Lease/LeaseKeepAlive': keepAliveStream(
      keepAlives,
      member,
      headers,
      observer,
      admission,
      keepAlivesPerStream,
    ),
    '/etcdserverpb.Lease/LeaseTimeToLive': timeToLiveMethod(member, admission, headers),
    '/etcdserverpb.Lease/LeaseLeases': encodingUnary(wire.LeaseLeasesRequest, async (_message, ctx) => {
      await member.barrier(ctx);
      await admission.largeRead(ctx);
      await member.whole();
      const header = headers.field().bytes;
      const ids = await readTurns.work(member.state.readingLeases(), ctx.peer);
      const { permits } = member.state;
      if (permits.enabled) mustPass(await readTurns.work(permits.leasesDenial(ctx.caller, ids), ctx.peer));
      return weighed(await readTurns.work(leasesAnswer(header, ids), ctx.peer), ctx);
    }),
  };
}
