/**
 * Puts one guard in front of each method. It asks in this order: who calls, with which client, whether there is a leader, and whether this
 * member may show its state.
 */
import { assert } from '../base/assert.ts';
import type { AccessMetrics } from '../ops/access-metrics.ts';
import type { Method, ServiceTable } from '../wire/transport.ts';
import type { Logins } from './auth/logins.ts';
import { callerGuard, waitingForUsers } from './callers.ts';
import { clientRefusal } from './client-guard.ts';
import { guarded } from './guarded.ts';
import { leaderGuard } from './leader-guard.ts';
import type { Member } from './member.ts';
import { needs } from './needs.ts';
import { stateGuard } from './state-guard.ts';

/** `ofState`: those methods of the table that read or write keys and leases. */
export function guardAll(
  table: ServiceTable,
  ofState: ServiceTable,
  member: Member,
  logins: Logins,
  metrics: AccessMetrics,
): ServiceTable {
  const leader = leaderGuard(member);
  const sharedStateGuard = stateGuard(member);
  const guard = (name: string, method: Method): Method => {
    const need = needs.get(name);
    assert(need !== undefined, 'A1: every method says what its callers need');
    const caller = need === 'nothing' ? undefined : callerGuard(name, need, member, logins, metrics);
    const state = name in ofState ? sharedStateGuard : undefined;
    const checked = guarded(method, {
      refusal: (ctx, request) =>
        caller?.refusal(ctx) ?? clientRefusal(member, name, ctx, request) ?? leader.refusal(ctx) ?? state?.refusal(ctx),
      admitted: (outgoing, ctx) => {
        leader.admitted?.(outgoing, ctx);
        state?.admitted?.(outgoing, ctx);
      },
    });
    return caller === undefined ? checked : waitingForUsers(checked, member, logins);
  };
  return Object.fromEntries(Object.entries(table).map(([name, method]) => [name, guard(name, method)]));
}
