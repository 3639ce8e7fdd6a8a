/**
 * etcd's Lease service, and leasehold's own Grant, KeepAlive and Freeze. TTLs are whole seconds in etcd's messages, and
 * milliseconds in leasehold's and internally.
 *
 * Grants, revokes and freezes are commands in the Raft log. Keep-alives and TTL queries go to the primary lessor.
 */

import type { Sequence } from '../../../base/collections/paged-list.ts';
import { keysPerStep, PauseCounter, type Steps } from '../../../base/steps.ts';
import { freezeMsMax } from '../../../core/lessor/freeze.ts';
import type { LeaseId } from '../../../core/store/commands/command.ts';
import { parseTeamUser } from '../../../proto/team.ts';
import { newLeaseId } from '../auth/team-leases.ts';
import type { CallContext } from '../call-context.ts';
import type { Member } from '../member.ts';
import { type Api, encodedUnary, unary, write } from '../method.ts';
import type { ServiceMethods } from '../rpc-traits.ts';
import { wholeSeconds } from '../wire/convert.ts';
import { encodeLeasesResponse } from '../wire/encode/lease-lists.ts';
import { rpcError, throwIfDenied } from '../wire/errors.ts';
import { toBigInt, toInt64, toNumber } from '../wire/int64.ts';
import { wire } from '../wire/messages.ts';
import { toLeaseCaller } from './callers.ts';
import { batchKeepAliveFormat, etcdKeepAliveFormat } from './keep-alive-formats.ts';
import { keepAliveMethod } from './keep-alive-stream.ts';
import { timeToLiveMethod } from './time-to-live.ts';

/** The reason for a freeze is truncated because it is written to every member's log. */
const freezeReasonLengthMax = 500;

export function leaseService(api: Api, keepAlivesPerStream?: number): ServiceMethods {
  const { member, headers, admission, metrics } = api;
  const { options } = member;
  return {
    '/etcdserverpb.Lease/LeaseGrant': unary('LeaseGrant', async (message, ctx, bytes) => {
      // An excessive TTL is rejected at apply time, so that alarm errors take precedence, as in etcd.
      const ttlMs = Math.max(toNumber(message.TTL), options.minTtlSeconds) * 1000;
      const id = toBigInt(message.ID) || newLeaseId(member, ctx.caller);
      const { result, revision } = await write(member, { type: 'grant', id, ttlMs }, 'grant', ctx, bytes);
      const ttlSeconds = wholeSeconds(result.ttlMs);
      metrics.leaseGranted(ttlSeconds);
      // Only for diagnostics: Lease/Explain reports which client uses a lease.
      member.leaseCallers.recordGrant(result.id, toLeaseCaller(ctx, 'grant'), member.clock.nowMs());
      return { header: headers.at(revision), ID: toInt64(result.id), TTL: ttlSeconds };
    }),
    '/etcdserverpb.Lease/LeaseRevoke': unary('LeaseRevoke', async (message, ctx, bytes) => {
      const id = toBigInt(message.ID);
      const { revision } = await write(member, { type: 'revoke', id }, 'done', ctx, bytes);
      member.leaseCallers.recordRevoke(id, toLeaseCaller(ctx, 'revoke'));
      metrics.leaseRevoked();
      return { header: headers.at(revision) };
    }),
    '/etcdserverpb.Lease/LeaseKeepAlive': keepAliveMethod(api, etcdKeepAliveFormat, keepAlivesPerStream),
    '/etcdserverpb.Lease/LeaseTimeToLive': timeToLiveMethod(api),
    '/etcdserverpb.Lease/LeaseLeases': encodedUnary(wire.LeaseLeasesRequest, async (_message, ctx) => {
      await member.barrier(ctx);
      await admission.admitLargeRead(ctx);
      await member.whenFullyApplied();
      const header = headers.field().bytes;
      const ids = await member.scheduler.runSteps('bulk', listReadable(member, ctx), ctx.peer);
      return member.scheduler.runSteps('bulk', encodeLeasesResponse(header, ids), ctx.peer);
    }),
    '/leasehold.v1.Lease/Grant': unary('Grant', async (message, ctx, bytes) => {
      const ttlMs = Math.max(toNumber(message.ttlMs), options.minTtlMs);
      const id = toBigInt(message.id) || newLeaseId(member, ctx.caller);
      const { result, revision } = await write(member, { type: 'grant', id, ttlMs }, 'grant', ctx, bytes);
      metrics.leaseGranted(result.ttlMs / 1_000);
      member.leaseCallers.recordGrant(result.id, toLeaseCaller(ctx, 'grant'), member.clock.nowMs());
      return { header: headers.at(revision), id: toInt64(result.id), ttlMs: result.ttlMs };
    }),
    '/leasehold.v1.Lease/KeepAlive': keepAliveMethod(api, batchKeepAliveFormat, keepAlivesPerStream),
    // Suspends lease expiry for `forMs`; 0 resumes it. `by` names the operator, and `why` is the operator's reason.
    '/leasehold.v1.Lease/Freeze': unary('Freeze', async (message, ctx, bytes) => {
      const forMs = toNumber(message.forMs);
      if (forMs < 0 || forMs > freezeMsMax) throw rpcError('freezeTooLong');
      const by = (member.state.authorizer.enabled ? ctx.caller?.user : undefined) ?? ctx.peer;
      const command = { type: 'freeze', forMs, by, why: message.why.slice(0, freezeReasonLengthMax) } as const;
      const { revision } = await write(member, command, 'done', ctx, bytes);
      return { header: headers.at(revision) };
    }),
  };
}

/** As in etcd, throws unless the caller may read all leases. A team gets those that it may read. */
function* listReadable({ state }: Member, { caller }: CallContext): Steps<Sequence<LeaseId>> {
  const { authorizer } = state;
  const ids = yield* state.listLeasesInSteps();
  if (parseTeamUser(caller?.user) === undefined) {
    throwIfDenied(yield* authorizer.checkLeases(caller, ids));
    return ids;
  }
  const readable: LeaseId[] = [];
  const pauses = new PauseCounter(keysPerStep);
  for (const id of ids) {
    const denial = yield* authorizer.checkLease(caller, id, 'read');
    if (denial === undefined && state.lessor.slotOf(id) >= 0) readable.push(id);
    if (pauses.due()) yield;
  }
  return readable;
}
