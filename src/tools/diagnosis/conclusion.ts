/**
 * States why a lease ended, if its timeline shows that. Otherwise it says that the cause is not known, and lists what
 * may have contributed. A larger `agoMs` is earlier.
 */
import { findLongest, type Interval, lengthMs, rewindLeaseClock, totalMs } from './ages.ts';
import { failoverMs, type LeaseEnd, type LeaseTimeline, type MissingMember, type Renewal } from './timeline.ts';

/** Formats the time `agoMs` milliseconds ago. */
export type TimeFormatter = (agoMs: number) => string;

/** Clients renew after this part of the TTL. A shorter interruption leaves them time for another attempt. */
const renewalTtlFraction = 1 / 3;
/** If a lease expired within this many TTLs of a renewal, there was no later one. */
const expiryTtlsMax = 1.2;
/** A lease with a shorter TTL may not survive a leader change. */
const safeTtlMsMin = 2_000;

export function inferCause(timeline: LeaseTimeline, formatTime: TimeFormatter): string {
  const { end, renewal, outages, existedAgoMs } = timeline;
  if (end === undefined) return 'no member has a record of this lease';
  if (end.cause === 'emptied') return 'it ended with its last key, which was deleted or attached to another lease';
  if (end.cause === 'unknown') return 'not known: the members did not report a cause';
  // A lease of which the first record is at the end of an outage may have been granted only then.
  const endured = outages.filter(({ isConfirmed, toAgoMs }) => isConfirmed && existedAgoMs > toAgoMs + failoverMs);
  const fatal = endured.find((outage) => outlastsLease(outage, end, renewal) && !wasGoneBefore(outage, renewal));
  if (fatal !== undefined) {
    const outage = `no leader was available ${formatInterval(fatal, formatTime)}, so it could not be renewed in time`;
    // A client revokes a lease that it has given up.
    return end.cause === 'revoked' ? `${outage}; afterwards, ${describeRevocation(end, timeline)}` : outage;
  }
  if (end.cause === 'revoked') return describeRevocation(end, timeline);
  const client = renewal && describeClient(renewal, timeline.reappearedAgoMs, formatTime);
  const circumstances = listCircumstances(end, timeline, formatTime).join('; ');
  if (renewal !== undefined && client !== undefined && couldHaveRenewed(end, timeline)) {
    if (isLastRenewal(renewal, end, timeline)) return client;
    return `not certain: ${client}. But it may have moved to another member: ${circumstances}`;
  }
  return `not known: ${circumstances}${client === undefined ? '' : `. Besides, ${client}`}`;
}

/** Whether no client could have kept the lease through the outage. */
function outlastsLease(outage: Interval, { grantedMs }: LeaseEnd, renewal: Renewal | undefined): boolean {
  // A client that renews on time has used at most this much of the TTL when an outage begins.
  const usedMs = Math.max(0, Math.min((renewal?.agoMs ?? 0) - outage.fromAgoMs, renewalTtlFraction * grantedMs));
  const isRenewedLater =
    renewal !== undefined && renewal.agoMs < outage.toAgoMs - Math.min(failoverMs, renewalTtlFraction * grantedMs);
  return !isRenewedLater && usedMs + lengthMs(outage) >= grantedMs;
}

/** Whether the client gave no sign of life from the start of the outage until its lease had expired. */
function wasGoneBefore({ fromAgoMs }: Interval, renewal: Renewal | undefined): boolean {
  return renewal !== undefined && renewal.client !== 'responsive' && renewal.heardAgoMs > fromAgoMs;
}

/** Whether no member that lacks records can have received a later renewal. */
function isLastRenewal({ agoMs }: Renewal, end: LeaseEnd, { missing, freezes }: LeaseTimeline): boolean {
  return missing.length === 0 || agoMs <= rewindLeaseClock(end.agoMs, expiryTtlsMax * end.grantedMs, freezes);
}

/** Whether the member of the last renewal would have served the next one. */
function couldHaveRenewed(end: LeaseEnd, { interruptions, outages, leaderChanges }: LeaseTimeline): boolean {
  // A member notices a failed leader only after a while.
  const unnoticedMs = leaderChanges.length + interruptions.length + outages.length > 0 ? failoverMs : 0;
  const interruptedMs = Math.max(totalMs(interruptions), totalMs(outages)) + unnoticedMs;
  return interruptedMs < renewalTtlFraction * end.grantedMs;
}

function listCircumstances(end: LeaseEnd, timeline: LeaseTimeline, formatTime: TimeFormatter): readonly string[] {
  const { renewal, outages, interruptions, leaderChanges, missing } = timeline;
  const [outage, interruption] = [findLongest(outages), findLongest(interruptions)];
  const wasDisrupted = !couldHaveRenewed(end, timeline);
  const circumstances = [
    renewal === undefined && 'no member has a record of its last renewal',
    wasDisrupted && outage && `no responding member had a leader ${formatInterval(outage, formatTime)}`,
    wasDisrupted &&
      interruption &&
      lengthMs(interruption) > (outage === undefined ? 0 : lengthMs(outage)) + failoverMs &&
      `${renewal?.member}, which the client used, was cut off or paused ${formatInterval(interruption, formatTime)}`,
    ...missing.map((member) => `${member.name} ${describeMissing(member, formatTime)}`),
    leaderChanges.length > 0 && end.grantedMs < safeTtlMsMin && 'its TTL is too short for a leader change',
  ].filter((text) => typeof text === 'string');
  return circumstances.length > 0 ? circumstances : ['its renewals stopped'];
}

export function describeMissing(member: MissingMember, formatTime: TimeFormatter): string {
  return 'failure' in member
    ? member.failure
    : `has no records from before its start at ${formatTime(member.startedAgoMs)}`;
}

export function formatInterval({ fromAgoMs, toAgoMs }: Interval, formatTime: TimeFormatter): string {
  const [from, to] = [formatTime(fromAgoMs), formatTime(toAgoMs)];
  return from === to ? `briefly at ${from}` : `from ${from} to ${to}`;
}

/** Whether the revocation came from the address of the last renewal. `revokedBy` may continue with a user. */
export function isRevokedByHolder({ end, renewal }: LeaseTimeline): boolean {
  const address = renewal?.address ?? '';
  return address !== '' && end?.cause === 'revoked' && end.revokedBy.split(',')[0] === address;
}

function describeRevocation({ revokedBy }: LeaseEnd, timeline: LeaseTimeline): string {
  if (isRevokedByHolder(timeline)) return 'the client that renewed it revoked it';
  if (revokedBy !== '') return `${revokedBy} revoked it`;
  return 'a client revoked it; no responding member has a record of which one, or it is visible only to root';
}

/** Describes the result of the ping at the lease's expiry; undefined if there is none. */
function describeClient(
  { client, member, isGrant }: Renewal,
  reappearedAgoMs: number,
  formatTime: TimeFormatter,
): string | undefined {
  const reappearance =
    reappearedAgoMs > 0 ? `; it reappeared at ${formatTime(reappearedAgoMs)}` : '; it has not reappeared';
  switch (client) {
    case 'closed':
      return `the client's connection to ${member} had closed: its process ended, it closed its client, or it lost the connection`;
    case 'responsive':
      if (isGrant) return `it was never renewed, although the client that created it was reachable from ${member}`;
      return `the client had stopped renewing, but was reachable from ${member} when the lease expired; only the client knows why`;
    case 'stopped':
      return (
        `the client was paused: its host acknowledged a ping from ${member}, ` +
        `but the process did not respond${reappearance}. A paused proxy would look the same`
      );
    case 'cut':
      return `the client was cut off: packets from ${member} did not reach its host, or the host was down${reappearance}`;
    case 'silent':
      return `the client did not respond to ${member}: it was paused or cut off, and ${member} cannot tell which${reappearance}`;
    case 'refused':
      return 'the client had lost its access: its file was withdrawn, or its user or permissions changed';
    case 'closedOrRefused':
      return `the client had closed its connection to ${member} and had lost its access, and ${member} cannot tell which came first`;
    default:
      return isGrant ? 'it was never renewed' : undefined;
  }
}
