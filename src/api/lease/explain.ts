/**
 * leasehold.v1.Lease/Explain: reports what this member knows about a lease, to diagnose why it expired or which client renews it. The
 * members' clocks differ, so an event's time (`agoMs`) is the number of milliseconds from the event to the response.
 */
import { toBytes } from '../../base/bytes.ts';
import type { Incident, RevocationRecord } from '../../node/lease-history.ts';
import type { LeaseId } from '../../state/commands/command.ts';
import type { ServiceMethods } from '../access-levels.ts';
import { ResponseHeaders } from '../header.ts';
import { throwIfDenied } from '../interceptors/auth.ts';
import type { Member } from '../member.ts';
import { unary } from '../method.ts';
import { type Sparse, wireType } from '../wire/codec.ts';
import { type Int, toBigInt, toInt64 } from '../wire/int64.ts';
import type { BaseResponse } from '../wire/messages.ts';
import { readScheduler } from '../wire/read-scheduler.ts';
import type { CallContext } from '../wire/transport.ts';
import type { LeaseCaller } from './callers.ts';
import type { ClientState } from './lost-leases.ts';

const keyBytesMax = 256;
const incidentsMax = 100;
/** Timeout of the TTL query. The rest of the report is still useful if the leader does not respond. */
const leaderTimeoutMs = 1_000;

interface ExplainResponse extends BaseResponse {
  /** This member's uptime. Its records are kept in memory, so none is older. */
  readonly remembersMs: Int;
  /** Set if the lease exists: its granted and remaining TTL, and its most recently attached key. */
  readonly life: { readonly grantedMs: Int; readonly leftMs: Int; readonly keyCount: Int; readonly key: Uint8Array };
  /** The expiry or revocation of a lease that no longer exists. */
  readonly end: {
    readonly cause: number;
    readonly agoMs: Int;
    readonly grantedMs: Int;
    /** The delay from the lease's deadline to its expiry; 0 if another member was the leader. */
    readonly lateMs: Int;
    readonly revision: Int;
    readonly keyCount: Int;
    readonly key: Uint8Array;
    readonly revokedBy: string;
  };
  readonly renewals: {
    readonly lastAgoMs: Int;
    readonly address: string;
    readonly user: string;
    /** The result of pinging the client when the lease expired, as an index into `clientStates`. */
    readonly client: number;
    /** When the client responded to a ping again, or tried to renew, after the lease had ended; 0 if it has done neither. */
    readonly backAgoMs: Int;
    /** True if this member received the grant but no renewal. `lastAgoMs` is then the time of the grant. */
    readonly onlyGranted: boolean;
  };
  /** Events that may explain an expiry. `member` is a new leader, and `lastedMs` the length of a pause or of a suspension of expiry. */
  readonly incidents: readonly {
    readonly kind: number;
    readonly agoMs: Int;
    readonly member: Int;
    readonly lastedMs: Int;
  }[];
}

export const explainWire = {
  ExplainRequest: wireType<{ readonly id: Int }>('leasehold.v1.ExplainRequest'),
  ExplainResponse: wireType<ExplainResponse>('leasehold.v1.ExplainResponse'),
};

/**
 * Indexed by protobuf enum value. `emptied` means that a lease granted by a txn lost its last key. `frozen` and `thawed` are the start and
 * end of an operator's suspension of lease expiry.
 */
const causes: readonly (RevocationRecord['cause'] | undefined)[] = [undefined, 'expired', 'revoked', 'emptied'];
/** `paused`: only the client's host acknowledged the ping. `unreachable`: not even the host did. `silent`: either of the two. */
const clientStates: readonly ClientState[] = ['unknown', 'responsive', 'closed', 'paused', 'unreachable', 'silent'];
/** `stalled`: this member's process was paused. `installed`: it installed a snapshot. */
const incidentKinds: readonly Incident['type'][] = ['leader', 'stalled', 'installed', 'frozen', 'thawed'];

export function explainService(member: Member): ServiceMethods {
  const headers = new ResponseHeaders(member);
  const { ExplainRequest, ExplainResponse } = explainWire;
  return {
    '/leasehold.v1.Lease/Explain': unary(ExplainRequest, ExplainResponse, async (request, ctx) => {
      const id = toBigInt(request.id);
      const life = await describeLiveLease(member, id, ctx);
      member.lostLeases.poll();
      const lost = member.lostLeases.get(id);
      if (lost !== undefined) await member.lostLeases.waitForProbe(lost);
      const { leaseHistory } = member;
      const revocation = life === undefined ? leaseHistory.findRevocation(id) : undefined;
      return {
        header: headers.now(),
        remembersMs: Math.floor(leaseHistory.nowMs),
        life,
        end: revocation && describeRevocation(member, revocation, ctx),
        renewals: describeRenewals(member, id, revocation, ctx),
        incidents: leaseHistory.incidents.slice(-incidentsMax).map((incident) => ({
          kind: incidentKinds.indexOf(incident.type),
          agoMs: Math.floor(leaseHistory.nowMs - incident.atMs),
          ...(incident.type === 'leader' ? { member: toInt64(incident.member) } : {}),
          ...('ms' in incident ? { lastedMs: Math.round(incident.ms) } : {}),
        })),
      };
    }),
  };
}

async function describeLiveLease(
  member: Member,
  id: LeaseId,
  { caller, signal, timeoutMs = leaderTimeoutMs, peer }: CallContext,
): Promise<Sparse<ExplainResponse['life']> | undefined> {
  const ttl = await member.timeToLive(id, { caller, signal, timeoutMs: Math.min(timeoutMs, leaderTimeoutMs) });
  await member.whenFullyApplied();
  const { lessor, authorizer } = member.state;
  const slot = lessor.slotOf(id);
  if (ttl.type === 'gone' || slot < 0) return undefined;
  if (authorizer.enabled) throwIfDenied(await readScheduler.runSteps(authorizer.checkLease(caller, id, 'read'), peer));
  const [newest] = lessor.newestKeysOf(id, 1);
  return {
    ...(ttl.type === 'alive' ? { grantedMs: ttl.grantedMs, leftMs: Math.max(1, Math.floor(ttl.remainingMs)) } : {}),
    keyCount: lessor.keyCountAt(slot),
    ...(newest === undefined ? {} : { key: toBytes(newest.key.slice(0, keyBytesMax)) }),
  };
}

function describeRevocation(
  member: Member,
  revocation: RevocationRecord,
  ctx: CallContext,
): Sparse<ExplainResponse['end']> {
  const { history, authorizer, compactRevision } = member.state;
  const { revision, keyCount, cause, grantedMs } = revocation;
  const isKnown = revision >= compactRevision && history.changeCount(revision) > 0;
  const key = isKnown ? toBytes(history.changeAt(revision, 0).key) : undefined;
  const mayRead =
    key !== undefined && authorizer.checkRead(ctx.caller, { key, rangeEnd: new Uint8Array() }) === undefined;
  const revoker = cause === 'revoked' ? member.leaseCallers.getRevoker(revocation.id) : undefined;
  return {
    cause: causes.indexOf(cause),
    agoMs: Math.floor(member.leaseHistory.nowMs - revocation.atMs),
    grantedMs,
    lateMs: Math.round(revocation.lateMs),
    revision,
    keyCount,
    ...(mayRead ? { key: key.subarray(0, keyBytesMax) } : {}),
    ...(revoker !== undefined && isRoot(member, ctx) ? { revokedBy: formatCaller(revoker) } : {}),
  };
}

function describeRenewals(
  member: Member,
  id: LeaseId,
  revocation: RevocationRecord | undefined,
  ctx: CallContext,
): Sparse<ExplainResponse['renewals']> | undefined {
  const nowMs = member.clock.nowMs();
  const ago = (ms: number): number => Math.max(1, Math.floor(nowMs - ms));
  const revokedMs =
    revocation === undefined
      ? Number.POSITIVE_INFINITY
      : (member.leaseHistory.monoMs ?? nowMs) - (member.leaseHistory.nowMs - revocation.atMs);
  const lastAttempt = member.leaseCallers.getLastRenewal(id);
  const lost = revocation === undefined ? undefined : member.lostLeases.get(id);
  const renewal =
    lost?.renewal ?? (lastAttempt !== undefined && lastAttempt.atMs <= revokedMs ? lastAttempt : undefined);
  // The client counts as recovered once it responds to a ping or tries to renew the lease.
  const recoveredMs = Math.min(
    ...[lost?.probe.recoveredMs ?? 0, lastAttempt?.atMs ?? 0].filter((ms) => ms > Math.max(0, revokedMs)),
  );
  if (renewal === undefined && !Number.isFinite(recoveredMs)) return undefined;
  const { address = '', user = '' } = isRoot(member, ctx) ? (renewal?.caller ?? {}) : {};
  return {
    ...(renewal === undefined
      ? {}
      : { lastAgoMs: ago(renewal.atMs), onlyGranted: renewal.caller.isGrant, address, user }),
    client: clientStates.indexOf(lost?.probe.state ?? 'unknown'),
    ...(Number.isFinite(recoveredMs) ? { backAgoMs: ago(recoveredMs) } : {}),
  };
}

/** Only root may see the addresses and names of other clients. */
function isRoot(member: Member, { caller }: CallContext): boolean {
  return member.state.authorizer.checkRoot(caller) === undefined;
}

function formatCaller({ address, user }: LeaseCaller): string {
  return user === '' ? address : `${address}, user ${user}`;
}
