/**
 * Keeps the services that access keys and leases from serving a state that is wrong or out of date.
 *
 * - If this member's state differs from that of the others (D6), RPCs fail with etcd's `corrupt cluster`. So do open
 *   streams, which may have delivered wrong data. A member that still waits for a snapshot responds with `no leader`.
 * - A member that is out of space ends its streams, except keep-alive streams for as long as it `forwardsRenewals`.
 * - An idle stream ends if its credentials become stale: the user was deleted, its password was set, or authentication
 *   was enabled. Clients reopen it with a new token. A keep-alive stream is left to fail at its next request, with
 *   etcd's error.
 *
 * Invariants: D6 (diverged members stop serving).
 */

import type { CallContext } from '../call-context.ts';
import type { Member } from '../member.ts';
import type { Interceptor } from '../method.ts';
import { rpcError } from '../wire/errors.ts';
import { forwardsRenewals } from './catch-up.ts';
import { type Check, OpenStreams, withCheck } from './check.ts';

/** How often the credentials of idle streams are checked. Each read and write is also checked individually. */
const credentialCheckIntervalMs = 1_000;

export function checkState(member: Member): Interceptor {
  const streams = new OpenStreams(() => member.clock.every(credentialCheckIntervalMs, checkCredentials));
  const keepAlives = new WeakSet<CallContext>();
  let { settings } = member.state.users;
  const checkCredentials = (): void => {
    const { users, authorizer } = member.state;
    if (users.settings === settings) return;
    settings = users.settings;
    for (const { outgoing, ctx } of streams.all()) {
      if (!keepAlives.has(ctx) && authorizer.checkCaller(ctx.caller) !== undefined) {
        outgoing.fail(rpcError('usersChanged'));
      }
    }
  };
  member.onSuspended(() =>
    queueMicrotask(() => {
      for (const { outgoing } of streams.all()) outgoing.fail(rpcError(member.suspendReason ?? 'corrupt'));
    }),
  );
  member.catchUp.onChange(() => {
    if (member.catchUp.phase !== 'outOfSpace') return;
    for (const { outgoing, ctx } of streams.all()) {
      ctx.connection?.goAway?.();
      if (!keepAlives.has(ctx) || !forwardsRenewals(member)) outgoing.fail(rpcError('memberLacksSpace'));
    }
  });
  const check: Check = () => (member.suspendReason === undefined ? undefined : rpcError(member.suspendReason));
  return (method, name) =>
    withCheck(method, check, (outgoing, ctx) => {
      if (name.endsWith('KeepAlive')) keepAlives.add(ctx);
      streams.add(outgoing, ctx);
    });
}
