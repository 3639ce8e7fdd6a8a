/**
 * Hides the state of a member that differs from the others (D6). Calls are refused with etcd's `corrupt cluster`, and open streams end with
 * it, as they may have shown wrong data. A member without a state answers `no leader`. Guards the services that read or write keys and
 * leases; questions about the member itself are answered.
 *
 * Also ends idle streams whose credentials are stale: the user was deleted, its password was set, or authentication was enabled. Clients
 * reopen them with a new token. Keep-alive streams are left to fail at their next request, with etcd's error.
 */

import { rpcError } from '../wire/errors.ts';
import type { CallContext, ServiceTable } from '../wire/transport.ts';
import { type Guard, guarded } from './guarded.ts';
import type { Member } from './member.ts';
import { OpenStreams } from './open-streams.ts';

/** How often idle streams are checked. Each read and write is also checked by itself. */
const lookEveryMs = 1_000;

/** The table with the guard in front of every method. */
export function guardState(table: ServiceTable, member: Member): ServiceTable {
  const streams = new OpenStreams(() => member.clock.every(lookEveryMs, look));
  const keepAlives = new WeakSet<CallContext>();
  let { settings } = member.state.users;
  const look = (): void => {
    const { users, permits } = member.state;
    if (users.settings === settings) return;
    settings = users.settings;
    for (const { outgoing, ctx } of streams.all())
      if (!keepAlives.has(ctx) && permits.callerDenial(ctx.caller) !== undefined)
        outgoing.fail(rpcError('usersChanged'));
  };
  member.onWithheld(() =>
    queueMicrotask(() => {
      for (const { outgoing } of streams.all()) outgoing.fail(rpcError(member.withheld ?? 'corrupt'));
    }),
  );
  const guardOf = (name: string): Guard => ({
    refusal: () => (member.withheld === undefined ? undefined : rpcError(member.withheld)),
    admitted: (outgoing, ctx) => {
      if (name.endsWith('KeepAlive')) keepAlives.add(ctx);
      streams.add(outgoing, ctx);
    },
  });
  return Object.fromEntries(Object.entries(table).map(([name, method]) => [name, guarded(method, guardOf(name))]));
}
