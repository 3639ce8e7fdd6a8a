/** Infers from a lease's timeline why it ended, and states the conclusion in words. A larger `agoMs` is earlier. */
import { type Interval, type LeaseEnd, type LeaseTimeline, type Renewal, rewindLeaseClock } from './timeline.ts';

/** Formats the time `agoMs` milliseconds ago. */
export type TimeFormatter = (agoMs: number) => string;

/**
 * Clients renew after a third of the TTL, so only two thirds may remain when an outage starts. An outage of about that
 * length can therefore cost a healthy client its lease.
 */
const leaderlessTtlFraction = 0.6;
/** Without a leader change, a lease expires within this many TTLs of its last renewal, plus `expiryMarginMs`. */
const expiryTtlsMax = 1.2;
const expiryMarginMs = 1_000;
/** A lease with a shorter TTL may not survive a leader change. */
const safeTtlMsMin = 2_000;

export function inferCause(timeline: LeaseTimeline, formatTime: TimeFormatter): string {
  const { end } = timeline;
  if (end === undefined) return 'no member has a record of this lease';
  if (end.cause === 'revoked') return describeRevocation(end, timeline);
  if (end.cause === 'emptied') return 'it ended with its last key, which was deleted or attached to another lease';
  if (end.cause === 'unknown') return 'the members did not report a cause';
  const { renewal, leaderless, isolation } = timeline;
  // An incident is not the cause if the client still renewed one TTL later.
  const couldBeCause = (agoMs: number): boolean => renewal === undefined || renewal.agoMs > agoMs - end.grantedMs;
  const explainsExpiry = ({ fromAgoMs, toAgoMs }: Interval): boolean =>
    fromAgoMs - toAgoMs >= leaderlessTtlFraction * end.grantedMs && couldBeCause(toAgoMs);
  const failedLeader = findFailedLeader(timeline);
  const leaderFailure =
    failedLeader &&
    `the leader failed: ${failedLeader.name} was the leader until ${formatTime(failedLeader.agoMs)} and ${failedLeader.reason}`;
  const formatInterval = ({ fromAgoMs, toAgoMs }: Interval): string =>
    `from ${formatTime(fromAgoMs)} to ${formatTime(toAgoMs)}`;
  if (leaderless !== undefined && explainsExpiry(leaderless)) {
    const opening = leaderFailure === undefined ? 'no' : `${leaderFailure}. No`;
    return `${opening} leader was available ${formatInterval(leaderless)}, so it could not be renewed`;
  }
  const isTtlShort = end.grantedMs < safeTtlMsMin;
  const tooShort = 'gave up a lease whose TTL is too short for a leader change';
  if (renewal === undefined || isSuperseded(renewal, end, timeline)) {
    if (failedLeader === undefined) return describeMissingRenewal(timeline);
    const client = `${isTtlShort ? `${tooShort}, ` : ''}knew only ${failedLeader.name}, or stopped with it`;
    return `${leaderFailure}. No renewal reached another member after that: the client ${client}`;
  }
  if (isolation !== undefined && explainsExpiry(isolation)) {
    return (
      `${renewal.member}, which the client used, was cut off from the others ${formatInterval(isolation)}; ` +
      'another member would have renewed it'
    );
  }
  const wasAbandoned = !renewal.isGrant && renewal.client === 'responsive';
  if (failedLeader !== undefined && isTtlShort && couldBeCause(failedLeader.agoMs) && wasAbandoned) {
    return `${leaderFailure}. The client was reachable, but ${tooShort}`;
  }
  return describeClient(renewal, timeline.reappearedAgoMs, formatTime);
}

export function isRevokedByHolder({ end, renewal }: LeaseTimeline): boolean {
  const address = renewal?.address ?? '';
  return address !== '' && end?.cause === 'revoked' && end.revokedBy.startsWith(address);
}

function describeRevocation({ revokedBy }: LeaseEnd, timeline: LeaseTimeline): string {
  if (isRevokedByHolder(timeline)) return 'the client that renewed it revoked it';
  if (revokedBy !== '') return `${revokedBy} revoked it`;
  const [first] = timeline.missing;
  const detail =
    first === undefined
      ? 'its identity is no longer recorded, or is visible only to root'
      : `perhaps through ${first.name}, which ${first.reason}`;
  return `a client revoked it; ${detail}`;
}

function describeClient(
  { client, member, isGrant }: Renewal,
  reappearedAgoMs: number,
  formatTime: TimeFormatter,
): string {
  const reappearance =
    reappearedAgoMs > 0 ? `; it reappeared at ${formatTime(reappearedAgoMs)}` : '; it has not reappeared';
  switch (client) {
    case 'closed':
      return `the client closed its connection to ${member}, or its process ended, without revoking the lease`;
    case 'responsive':
      if (isGrant) return `it was never renewed, although the client that created it was reachable from ${member}`;
      return `the client was reachable from ${member}, but stopped renewing: it abandoned the lease or renewed too late`;
    case 'stopped':
      return (
        `the client was paused: its host acknowledged a ping from ${member}, ` +
        `but the process did not respond${reappearance}. A paused proxy would look the same`
      );
    case 'cut':
      return `the client was cut off: packets from ${member} did not reach its host, or the host was down${reappearance}`;
    case 'silent':
      return `the client did not respond to ${member}: it was paused or cut off, and ${member} cannot tell which${reappearance}`;
    default:
      return isGrant
        ? 'it was never renewed'
        : `renewals through ${member} stopped; the state of the client is unknown`;
  }
}

type FailedLeader = LeaseTimeline['missing'][number] & { readonly agoMs: number };

/** Finds the last member that lost leadership and is now unreachable or has restarted. */
function findFailedLeader({ leaderChanges, missing }: LeaseTimeline): FailedLeader | undefined {
  const failed = leaderChanges.flatMap(({ leader }, index) => {
    const lost = missing.find(({ name }) => name === leader);
    const next = leaderChanges[index + 1];
    return lost === undefined || next === undefined ? [] : [{ ...lost, agoMs: next.agoMs }];
  });
  return failed.at(-1);
}

/** Covers the case in which no responding member received the last renewal, and no leader failed. */
function describeMissingRenewal({ missing: [first], end }: LeaseTimeline): string {
  if (first === undefined) {
    return `it was never renewed${end?.predatesRecords === true ? ', according to the remaining records' : ''}`;
  }
  const { name, reason } = first;
  const advice = `If ${name} was running at that time, its log shows the state of the client; if not, the client found no other member`;
  return `${name} ${reason}, and no other member received a renewal. ${advice}`;
}

/**
 * Whether the lease outlived this renewal by more than its TTL allows, not counting freezes. With no leader change to
 * extend it, a later renewal must have gone through a member whose records are missing.
 */
function isSuperseded({ agoMs }: Renewal, end: LeaseEnd, { leaderChanges, missing, freezes }: LeaseTimeline): boolean {
  return (
    missing.length > 0 &&
    leaderChanges.length < 2 &&
    agoMs > rewindLeaseClock(end.agoMs, expiryTtlsMax * end.grantedMs + expiryMarginMs, freezes)
  );
}
