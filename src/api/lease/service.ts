/**
 * etcd's Lease service, and leasehold's own Grant. Grants and revokes are proposed to the Raft log. A grant first gets an id if it has
 * none, and at least the minimum TTL. The response is sent once this member has applied the entry. Keep-alives and TTL queries go to the
 * primary lessor on the leader instead. TTLs are whole seconds in etcd's messages and milliseconds internally.
 */

import type { ServiceMethods } from '../access-levels.ts';
import type { Admission } from '../admission/admission.ts';
import { ResponseHeaders } from '../header.ts';
import { throwIfDenied } from '../interceptors/auth.ts';
import type { Member } from '../member.ts';
import { accountResponse, callbackUnary, encodedUnary, unary, type WriteResult, write, writeFor } from '../method.ts';
import { wireType } from '../wire/codec.ts';
import { encodeLeasesResponse } from '../wire/encode/lease-lists.ts';
import { encodeGrantResponse } from '../wire/encode/responses.ts';
import { type Int, toBigInt, toInt64, toNumber } from '../wire/int64.ts';
import { type BaseResponse, wire } from '../wire/messages.ts';
import { readScheduler } from '../wire/read-scheduler.ts';
import type { CallContext, UnaryResponse } from '../wire/transport.ts';
import { toLeaseCaller } from './callers.ts';
import { type LeaseObserver, wholeSeconds } from './common.ts';
import { etcdKeepAliveFormat } from './keep-alive-formats.ts';
import { keepAliveMethod } from './keep-alive-stream.ts';
import { timeToLiveMethod } from './time-to-live.ts';

export function leaseService(
  member: Member,
  observer: LeaseObserver,
  admission: Admission,
  keepAlivesPerStream?: number,
): ServiceMethods {
  const headers = new ResponseHeaders(member);
  const { options } = member;
  const onGranted = ({ result, revision }: WriteResult<'grant'>, ctx: CallContext): UnaryResponse => {
    const ttlSeconds = wholeSeconds(result.ttlMs);
    observer.leaseGranted(ttlSeconds);
    member.leaseCallers.recordGrant(result.id, toLeaseCaller(ctx, true), member.clock.nowMs());
    return encodeGrantResponse(headers.field(revision).bytes, result.id, ttlSeconds);
  };
  return {
    '/etcdserverpb.Lease/LeaseGrant': callbackUnary(wire.LeaseGrantRequest, (message, ctx, reply, bytes) => {
      // An excessive TTL is rejected at apply time, so that alarm errors take precedence, as in etcd.
      const ttlMs = Math.max(toNumber(message.TTL), options.minTtlSeconds) * 1000;
      const requestedId = toBigInt(message.ID);
      const id = requestedId === 0n ? options.newLeaseId() : requestedId;
      writeFor(reply, member, { type: 'grant', id, ttlMs }, 'grant', ctx, bytes, onGranted);
    }),
    '/etcdserverpb.Lease/LeaseRevoke': callbackUnary(wire.LeaseRevokeRequest, (message, ctx, reply, bytes) => {
      const id = toBigInt(message.ID);
      writeFor(reply, member, { type: 'revoke', id }, 'done', ctx, bytes, ({ revision }) => {
        member.leaseCallers.recordRevoke(id, toLeaseCaller(ctx));
        observer.leaseRevoked();
        return headers.field(revision).bytes;
      });
    }),
    '/etcdserverpb.Lease/LeaseKeepAlive': keepAliveMethod(
      etcdKeepAliveFormat,
      member,
      headers,
      observer,
      admission,
      keepAlivesPerStream,
    ),
    '/etcdserverpb.Lease/LeaseTimeToLive': timeToLiveMethod(member, admission, headers),
    '/etcdserverpb.Lease/LeaseLeases': encodedUnary(wire.LeaseLeasesRequest, async (_message, ctx) => {
      await member.barrier(ctx);
      await admission.admitLargeRead(ctx);
      await member.whenFullyApplied();
      const header = headers.field().bytes;
      const ids = await readScheduler.runSteps(member.state.listLeasesInSteps(), ctx.peer);
      const { authorizer } = member.state;
      if (authorizer.enabled)
        throwIfDenied(await readScheduler.runSteps(authorizer.checkLeases(ctx.caller, ids), ctx.peer));
      return accountResponse(await readScheduler.runSteps(encodeLeasesResponse(header, ids), ctx.peer), ctx);
    }),
  };
}

interface LeaseMessage {
  readonly id: Int;
  readonly ttlMs: Int;
}

/** Messages of leasehold.v1.Lease/Grant, which takes a TTL in milliseconds. */
export const grantWire = {
  NewLease: wireType<LeaseMessage>('leasehold.v1.NewLease'),
  GrantResponse: wireType<BaseResponse & LeaseMessage>('leasehold.v1.GrantResponse'),
};

export function leaseGrantService(member: Member, observer: LeaseObserver): ServiceMethods {
  const headers = new ResponseHeaders(member);
  const { options } = member;
  return {
    '/leasehold.v1.Lease/Grant': unary(grantWire.NewLease, grantWire.GrantResponse, async (message, ctx, bytes) => {
      const ttlMs = Math.max(toNumber(message.ttlMs), options.minTtlMs);
      const id = toBigInt(message.id) || options.newLeaseId();
      const { result, revision } = await write(member, { type: 'grant', id, ttlMs }, 'grant', ctx, bytes);
      observer.leaseGranted(result.ttlMs / 1_000);
      member.leaseCallers.recordGrant(result.id, toLeaseCaller(ctx, true), member.clock.nowMs());
      return { header: headers.at(revision), id: toInt64(result.id), ttlMs: result.ttlMs };
    }),
  };
}
