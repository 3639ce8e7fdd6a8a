/**
 * Hides the state of a member that differs from the others (D6). Calls are refused with etcd's `corrupt cluster`, and open streams end with
 * it, as they may have shown wrong data. A member without a state answers `no leader`. Guards the services that read or write keys and
 * leases; questions about the member itself are answered.
 *
 * Also ends streams whose caller is somebody of the past: deleted, with another password, or nobody when users begin to count. Clients open
 * them again where they were, and are judged anew.
 */

import { rpcError } from '../wire/errors.ts';
import type { ServiceTable } from '../wire/transport.ts';
import { type Guard, guarded } from './guarded.ts';
import type { Member } from './member.ts';
import { OpenStreams } from './open-streams.ts';

/** How often a change of users is looked for. Reads and writes are judged by themselves, so streams need no haste. */
const lookEveryMs = 1_000;

/** The table with the guard in front of every method. */
export function guardState(table: ServiceTable, member: Member): ServiceTable {
  const streams = new OpenStreams(() => member.clock.every(lookEveryMs, look));
  let { settings } = member.state.users;
  const look = (): void => {
    const { users, permits } = member.state;
    if (users.settings === settings) return;
    settings = users.settings;
    for (const { outgoing, ctx } of streams.all())
      if (permits.callerDenial(ctx.caller) !== undefined) outgoing.fail(rpcError('usersChanged'));
  };
  member.onWithheld(() =>
    queueMicrotask(() => {
      for (const { outgoing } of streams.all()) outgoing.fail(rpcError(member.withheld ?? 'corrupt'));
    }),
  );
  const guard: Guard = {
    refusal: () => (member.withheld === undefined ? undefined : rpcError(member.withheld)),
    admitted: (outgoing, ctx) => streams.add(outgoing, ctx),
  };
  return Object.fromEntries(Object.entries(table).map(([name, method]) => [name, guarded(method, guard)]));
}
