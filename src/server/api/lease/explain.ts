/**
 * leasehold.v1.Lease/Explain: reports what this member knows about a lease, to diagnose why it expired or which client
 * renews it. The members' clocks differ, so an event's time (`agoMs`) is the number of milliseconds from the event to
 * the response. proto/leasehold/v1/lease.proto documents the fields.
 *
 * It has three sources. `leaseHistory` has revocations and *incidents*, such as leader changes and stalls, on a clock
 * that starts with the member and now reads `leaseHistory.hostMs`. `leaseCallers` has the last renewal of each lease,
 * and `lostLeases` the last one before its expiry, and the result of pinging its client. These two use `member.clock`.
 */
import { toBytes } from '../../../base/bytes.ts';
import { NO_SLOT } from '../../../base/collections/id-table.ts';
import type { Incident, RevocationRecord } from '../../../core/node/lease-history.ts';
import type { LeaseId } from '../../../core/store/commands/command.ts';
import { containsKey } from '../../../core/store/mvcc/intervals.ts';
import { IncidentKind, LeaseEndCause, LeaseRenewalsClient } from '../../../proto/generated/enums.ts';
import type { CallContext } from '../call-context.ts';
import type { Member } from '../member.ts';
import { type Api, unary } from '../method.ts';
import type { ServiceMethods } from '../rpc-traits.ts';
import type { Sparse } from '../wire/codec.ts';
import { reportIfBug, throwIfDenied } from '../wire/errors.ts';
import { toBigInt, toInt64 } from '../wire/int64.ts';
import type { Message } from '../wire/messages.ts';
import type { LeaseCaller } from './callers.ts';
import { type ClientState, clientStateOf, revocationTimeMs } from './lost-leases.ts';

const keyBytesMax = 256;
/** Bounds the search for a key that the caller may read. */
const searchedKeysMax = 1_000;
const incidentsMax = 100;
/** Timeout of each query to the leader. The rest of the report is still useful if the leader does not respond. */
const leaderTimeoutMs = 1_000;

const causes: Readonly<Record<RevocationRecord['cause'], number>> = {
  expired: LeaseEndCause.EXPIRED,
  revoked: LeaseEndCause.REVOKED,
  emptied: LeaseEndCause.EMPTIED,
};
const clientStates: Readonly<Record<ClientState, number>> = {
  unknown: LeaseRenewalsClient.UNKNOWN,
  responsive: LeaseRenewalsClient.THERE,
  closed: LeaseRenewalsClient.CLOSED,
  paused: LeaseRenewalsClient.STOPPED,
  unreachable: LeaseRenewalsClient.CUT,
  silent: LeaseRenewalsClient.SILENT,
  refused: LeaseRenewalsClient.REFUSED,
  closedOrRefused: LeaseRenewalsClient.CLOSED_OR_REFUSED,
};
const incidentKinds: Readonly<Record<Incident['type'], number>> = {
  leader: IncidentKind.LEADER,
  stalled: IncidentKind.STALLED,
  installed: IncidentKind.INSTALLED,
  frozen: IncidentKind.FROZEN,
  thawed: IncidentKind.THAWED,
};

export function explainService(api: Api): ServiceMethods {
  const { member, headers } = api;
  return {
    '/leasehold.v1.Lease/Explain': unary('Explain', async (request, ctx) => {
      const id = toBigInt(request.id);
      // A team is kept to its own leases, even after their end. The keys of a live lease are checked later.
      if (!member.state.authorizer.isVisible(ctx.caller, id)) throwIfDenied('permissionDenied');
      const life = await describeLiveLease(api, id, ctx);
      // If the lease has just expired, its client is being pinged. The result of that belongs in the report.
      member.lostLeases.poll();
      const lost = member.lostLeases.get(id);
      if (lost !== undefined) await member.lostLeases.waitForPing(lost);
      const { leaseHistory } = member;
      const revocation = life === undefined ? leaseHistory.findRevocation(id) : undefined;
      return {
        header: headers.now(),
        // The history is kept in memory, so it reaches back as far as this member's uptime.
        remembersMs: Math.floor(leaseHistory.hostMs),
        life,
        end: revocation && describeRevocation(member, revocation, ctx),
        renewals: describeRenewals(member, id, revocation, ctx),
        incidents: leaseHistory.incidents.slice(-incidentsMax).map((incident) => ({
          kind: incidentKinds[incident.type],
          agoMs: Math.floor(leaseHistory.hostMs - incident.atMs),
          member: incident.type === 'leader' ? toInt64(incident.member) : undefined,
          lastedMs: 'ms' in incident ? Math.round(incident.ms) : undefined,
        })),
      };
    }),
  };
}

/**
 * Returns the lease's granted and remaining TTL and its last attached key, or undefined if it does not exist. If the
 * leader does not respond, the TTLs are omitted, which clients read as 0. So a known `leftMs` is at least 1.
 */
async function describeLiveLease(
  { member, onBug }: Api,
  id: LeaseId,
  { caller, signal, timeoutMs = leaderTimeoutMs, peer }: CallContext,
): Promise<Sparse<Message<'LeaseLife'>> | undefined> {
  const query = { caller, signal, timeoutMs: Math.min(timeoutMs, leaderTimeoutMs) };
  const ttl = await member.timeToLive(id, query);
  // This member can tell how the lease ended only once it has applied the revocation too.
  if (ttl.type === 'gone' && member.state.lessor.slotOf(id) !== NO_SLOT) {
    await member.barrier(query).catch((error: unknown) => reportIfBug(error, onBug));
  }
  // A long command, such as the revocation of a lease with many keys, may be only partly applied.
  await member.whenFullyApplied();
  const { lessor, authorizer } = member.state;
  const slot = lessor.slotOf(id);
  if (ttl.type === 'gone' || slot === NO_SLOT) return undefined;
  if (authorizer.enabled) {
    throwIfDenied(await member.scheduler.runSteps('bulk', authorizer.checkLease(caller, id, 'read'), peer));
  }
  const [newest] = lessor.newestKeysOf(id, 1);
  return {
    ...(ttl.type === 'alive' ? { grantedMs: ttl.grantedMs, leftMs: Math.max(1, Math.floor(ttl.remainingMs)) } : {}),
    keyCount: lessor.keyCountAt(slot),
    key: newest && toBytes(newest.key.slice(0, keyBytesMax)),
  };
}

/** Describes how a lease ended. `lateMs` is the delay from its deadline to its expiry. */
function describeRevocation(
  member: Member,
  revocation: RevocationRecord,
  ctx: CallContext,
): Sparse<Message<'LeaseEnd'>> {
  const { revision, keyCount, cause, grantedMs } = revocation;
  const revoker = cause === 'revoked' ? member.leaseCallers.getRevoker(revocation.id) : undefined;
  return {
    cause: causes[cause],
    // The time of a revocation that was replayed at this boot is unknown. Its `atMs` is 0, so this gives the uptime.
    agoMs: Math.floor(member.leaseHistory.hostMs - revocation.atMs),
    grantedMs,
    lateMs: Math.round(revocation.lateMs),
    revision,
    keyCount,
    key: findReadableKey(member, revision, ctx),
    revokedBy: revoker !== undefined && isRoot(member, ctx) ? formatCaller(revoker) : undefined,
  };
}

/**
 * Returns one of the keys that were deleted with the lease: the first of the revision that the caller may read. For a
 * caller with limited access, a revision with many changes is not searched.
 */
function findReadableKey({ state }: Member, revision: number, { caller }: CallContext): Uint8Array | undefined {
  const { history, authorizer, compactRevision } = state;
  const readable = authorizer.readableRanges(caller);
  const changeCount = revision < compactRevision ? 0 : history.changeCount(revision);
  if (readable !== undefined && changeCount > searchedKeysMax) return undefined;
  for (let sub = 0; sub < changeCount; sub++) {
    const { key } = history.changeAt(revision, sub);
    if (readable === undefined || containsKey(readable, key)) return toBytes(key.slice(0, keyBytesMax));
  }
  return undefined;
}

/** Describes the last renewal through this member, the ping of its client at expiry, and when the client returned. */
function describeRenewals(
  member: Member,
  id: LeaseId,
  revocation: RevocationRecord | undefined,
  ctx: CallContext,
): Sparse<Message<'LeaseRenewals'>> | undefined {
  const nowMs = member.clock.nowMs();
  // In the response, 0 means that there was no such event.
  const ago = (ms: number): number => Math.max(1, Math.floor(nowMs - ms));
  const revokedMs = revocation && revocationTimeMs(member.leaseHistory, revocation, nowMs);
  const lastAttempt = member.leaseCallers.getLastRenewal(id);
  const lost = revocation && member.lostLeases.get(id);
  // The client may have tried to renew the lease after its end. That is no renewal, but it has replaced the last real
  // one in `leaseCallers`. So the copy that `lostLeases` took at the expiry is preferred.
  const isAttemptLate = revokedMs !== undefined && lastAttempt !== undefined && lastAttempt.atMs > revokedMs;
  const renewal = lost?.renewal ?? (isAttemptLate ? undefined : lastAttempt);
  // The client has returned once it responds late to the ping, or tries to renew the lease after its end.
  const returnedMs =
    revokedMs === undefined ? undefined : earliestAfter(revokedMs, [lost?.ping.returnedMs, lastAttempt?.atMs]);
  if (renewal === undefined && returnedMs === undefined) return undefined;
  const { address = '', user = '' } = isRoot(member, ctx) ? (renewal?.caller ?? {}) : {};
  return {
    ...(renewal && { lastAgoMs: ago(renewal.atMs), onlyGranted: renewal.caller.isGrant, address, user }),
    firstAgoMs: renewal && ago(renewal.firstMs),
    heardAgoMs: lost?.ping.heardMs === undefined ? undefined : ago(lost.ping.heardMs),
    client: renewal && clientStates[clientStateOf(renewal.caller, lost?.ping)],
    backAgoMs: returnedMs === undefined ? undefined : ago(returnedMs),
  };
}

/** Returns the earliest time after `startMs`, if any. A time of 0, like undefined, means that there was no event. */
function earliestAfter(startMs: number, timesMs: readonly (number | undefined)[]): number | undefined {
  const later = timesMs.filter((ms) => ms !== undefined).filter((ms) => ms > 0 && ms > startMs);
  return later.length === 0 ? undefined : Math.min(...later);
}

/** Only root may see the addresses and names of other clients. */
function isRoot(member: Member, { caller }: CallContext): boolean {
  return member.state.authorizer.checkRoot(caller) === undefined;
}

function formatCaller({ address, user }: LeaseCaller): string {
  return user === '' ? address : `${address}, user ${user}`;
}
