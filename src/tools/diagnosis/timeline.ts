/**
 * Merges the members' records of one lease into a timeline, from which `conclusion.ts` infers why the lease ended. Each
 * member records the last renewal that it received, the lease's end, and its own incidents: changes of the leader,
 * stalls and freezes. The result may be incomplete, because a member loses its records when it restarts, and an
 * unreachable member contributes none. A *freeze* is a period in which an operator has suspended expiry, and an
 * *outage* is one without a leader.
 *
 * The members' clocks differ, so every time is an age in milliseconds (`agoMs`). A larger one is earlier, and 0 is now:
 *
 *     14 000         12 000 to 9 000   1 000           0
 *     last renewal   an outage         the lease ends  now
 */
import { IncidentKind, LeaseEndCause, LeaseRenewalsClient } from '../../proto/generated/enums.ts';
import { ageResponse, type ExplainResponse } from './explain-response.ts';

/** A member's response, or the reason why there is none. */
export interface MemberReport {
  readonly id?: bigint;
  readonly name: string;
  readonly response?: ExplainResponse;
  /** When the response arrived, in milliseconds since 1970. */
  readonly receivedAtMs?: number;
  readonly failure?: string;
}

/**
 * The result of the ping that a member sends to a lease's client when the lease expires.
 * - `responsive`: the client responded.
 * - `closed`: its connection was closed.
 * - `stopped`: its host acknowledged the ping, but the process did not respond.
 * - `cut`: the ping did not reach its host.
 * - `silent`: either `stopped` or `cut`; the member cannot tell which.
 * - `refused`: it had lost its user or a permission.
 * - `closedOrRefused`: both happened, and the member cannot tell which came first.
 */
export type ClientState =
  'unknown' | 'responsive' | 'closed' | 'stopped' | 'cut' | 'silent' | 'refused' | 'closedOrRefused';

const clientStates: Readonly<Record<number, ClientState>> = {
  [LeaseRenewalsClient.THERE]: 'responsive',
  [LeaseRenewalsClient.CLOSED]: 'closed',
  [LeaseRenewalsClient.STOPPED]: 'stopped',
  [LeaseRenewalsClient.CUT]: 'cut',
  [LeaseRenewalsClient.SILENT]: 'silent',
  [LeaseRenewalsClient.REFUSED]: 'refused',
  [LeaseRenewalsClient.CLOSED_OR_REFUSED]: 'closedOrRefused',
};
const endCauses: Readonly<Record<number, 'expired' | 'revoked' | 'emptied'>> = {
  [LeaseEndCause.EXPIRED]: 'expired',
  [LeaseEndCause.REVOKED]: 'revoked',
  [LeaseEndCause.EMPTIED]: 'emptied',
};

type SuccessfulReport = MemberReport & { readonly response: ExplainResponse };

/** The last renewal that any member received. */
export interface Renewal {
  readonly member: string;
  readonly agoMs: number;
  readonly address: string;
  readonly user: string;
  readonly client: ClientState;
  /** The last data on the client's connection before the lease expired; 0 if that is not known. */
  readonly heardAgoMs: number;
  /** True if no member saw a renewal, so that this describes the grant. */
  readonly isGrant: boolean;
}

/** A period from 10 s ago until 4 s ago is `{ fromAgoMs: 10_000, toAgoMs: 4_000 }`. */
export interface Interval {
  readonly fromAgoMs: number;
  readonly toAgoMs: number;
}

export interface LeaderChange {
  /** Undefined if the reporting member knew of no leader. */
  readonly leader: string | undefined;
  readonly agoMs: number;
}

export interface LeaseEnd {
  /** `emptied`: a key-bound lease ended with its last key. */
  readonly cause: 'unknown' | 'expired' | 'revoked' | 'emptied';
  readonly agoMs: number;
  /** True if the lease ended before the reporting members started, so that `agoMs` is only a lower bound. */
  readonly predatesRecords: boolean;
  /** The granted TTL. */
  readonly grantedMs: number;
  /** The delay between the lease's deadline and its expiry. */
  readonly lateMs: number;
  /** The revision that deleted the lease's keys, of which `key` is the first. */
  readonly revision: bigint;
  readonly keyCount: number;
  readonly key: Uint8Array;
  readonly revokedBy: string;
}

export interface LeaseTimeline {
  /** Set if the lease still exists: its granted TTL, remaining TTL (0 if unknown) and most recently attached key. */
  readonly live:
    | { readonly grantedMs: number; readonly leftMs: number; readonly keyCount: number; readonly key: Uint8Array }
    | undefined;
  readonly end: LeaseEnd | undefined;
  readonly renewal: Renewal | undefined;
  /** The lease has existed since at least this time; 0 if no member has a record of a grant or renewal. */
  readonly existedAgoMs: number;
  /** When the client responded to a ping again, or tried to renew, after the lease had ended; 0 if it did neither. */
  readonly reappearedAgoMs: number;
  /** The changes of leader from about the last renewal to the lease's end, oldest first. */
  readonly leaderChanges: readonly LeaderChange[];
  /** The periods before the lease ended in which no responding member had a leader, oldest first. */
  readonly outages: readonly Outage[];
  /** The periods since about the last renewal in which the member that received it had no leader, or was paused. */
  readonly interruptions: readonly Interval[];
  /** Oldest first. An active freeze ends at 0. */
  readonly freezes: readonly Interval[];
  /** Members that may have received a later renewal, but cannot report it. */
  readonly missing: readonly MissingMember[];
  /** How far back the records of the longest-running member reach. */
  readonly recordedMs: number;
}

export interface Outage extends Interval {
  /** A majority of the members was running at its end. Otherwise the other members may have had a leader. */
  readonly isConfirmed: boolean;
}

/** A member that did not respond, or that started too recently. */
export type MissingMember = { readonly name: string } & (
  | { readonly failure: string }
  | { readonly startedAgoMs: number }
);

/** The time allowed for electing a new leader. */
export const failoverMs = 1_000;

/**
 * How long a lease is assumed to outlive its last renewal at most. Each crash of a leader may add up to half of the
 * TTL, or restart it (L7), so there is no true bound. This estimate has room for one crash of each kind.
 */
export function survivalMsMax(ttlMs: number): number {
  return 2.5 * ttlMs + failoverMs;
}

/** Times in the result are relative to `nowMs`. That may be omitted if no report has a `receivedAtMs`. */
export function buildTimeline(reports: readonly MemberReport[], nowMs = 0): LeaseTimeline {
  const received = reports.flatMap(({ response, receivedAtMs = nowMs, ...member }) =>
    response === undefined ? [] : [{ ...member, response: ageResponse(response, nowMs - receivedAtMs) }],
  );
  const responses = received.map(({ response }) => response);

  // 1. Decide whether the lease still exists, or has ended.
  const { existing, end } = findState(responses);
  const endAgoMs = end?.agoMs ?? 0;
  const grantedMs = end?.grantedMs ?? Number(existing?.grantedMs ?? 0n);

  // 2. Find its last renewal or, without a record of one, the earliest time at which that can have been.
  const freezes = findFreezes(received);
  const outages = findOutages(responses, reports.length);
  // The last renewal was at most `survivalMsMax` before the end. Freezes and outages do not count towards that, because
  // no lease expires during them.
  const suspensions = [...freezes, ...outages].sort((a, b) => b.toAgoMs - a.toAgoMs);
  const earliestAgoMs = rewindLeaseClock(endAgoMs, survivalMsMax(grantedMs), suspensions);
  const renewal = findLastRenewal(received, end === undefined ? Number.POSITIVE_INFINITY : earliestAgoMs);
  const renewedAgoMs = renewal?.agoMs ?? earliestAgoMs;

  // 3. Select the incidents that can explain the end: those between the last renewal and the end.
  const recent = findRecentInterval(renewedAgoMs, endAgoMs, renewal?.isGrant === true);
  const isRecent = (each: Interval): boolean => overlaps(each, recent);
  const ofRenewingMember = received.find(({ name }) => name === renewal?.member)?.response;
  return {
    live: existing && {
      grantedMs,
      leftMs: Number(existing.leftMs),
      keyCount: Number(existing.keyCount),
      key: existing.key,
    },
    end,
    renewal,
    existedAgoMs: Math.max(
      0,
      ...responses.map(({ renewals }) => Number(renewals?.firstAgoMs || renewals?.lastAgoMs || 0n)),
    ),
    reappearedAgoMs: Math.max(0, ...responses.map(({ renewals }) => Number(renewals?.backAgoMs ?? 0n))),
    leaderChanges: end === undefined ? [] : findLeaderChanges(reports, responses, recent),
    outages: end === undefined ? [] : outages.filter(isRecent),
    interruptions: ofRenewingMember ? findGaps(findPeriodsWithLeader(ofRenewingMember)).filter(isRecent) : [],
    freezes: (existing ?? end) === undefined ? [] : freezes.filter(isRecent),
    missing: [
      ...reports.flatMap(({ name, failure }) => (failure === undefined ? [] : [{ name, failure }])),
      ...(mayHaveLostCause(end) ? findStartedSince(received, renewedAgoMs) : []),
    ],
    recordedMs: Math.max(0, ...responses.map(({ remembersMs }) => Number(remembersMs))),
  };
}

/** Returns at most one of the two: a member's report of the existing lease, or its end. */
function findState(responses: readonly ExplainResponse[]): {
  readonly existing?: NonNullable<ExplainResponse['life']> | undefined;
  readonly end?: LeaseEnd;
} {
  const listings = responses.flatMap(({ life }) => life ?? []);
  // A remaining TTL comes from the leader, and proves that the lease exists.
  const confirmed = listings.find(({ leftMs }) => leftMs > 0n);
  if (confirmed !== undefined) return { existing: confirmed };
  // A member without a leader may still list a lease that has ended, so another's record of the end takes precedence.
  const end = mergeEnds(responses);
  return end === undefined ? { existing: listings[0] } : { end };
}

/**
 * Returns the time from the last renewal to the end. A member also records a renewal that it could not serve, so an
 * incident just before a renewal counts too.
 */
function findRecentInterval(renewedAgoMs: number, endAgoMs: number, isGrant: boolean): Interval {
  // The two times may come from different members. The interval must not be reversed if the renewal seems later.
  const earlierAgoMs = Math.max(renewedAgoMs, endAgoMs);
  return { fromAgoMs: earlierAgoMs + (isGrant ? 0 : failoverMs), toAgoMs: endAgoMs };
}

/** Whether `one` begins before `other` ends, and does not end before `other` begins. */
function overlaps(one: Interval, other: Interval): boolean {
  return one.fromAgoMs > other.toAgoMs && one.toAgoMs <= other.fromAgoMs;
}

/**
 * An emptied lease, or a revocation by a known client, explains itself. The cause of an expiry or an anonymous
 * revocation may have been recorded only by a member that has restarted since.
 */
function mayHaveLostCause(end: LeaseEnd | undefined): boolean {
  return end?.cause === 'expired' || (end?.cause === 'revoked' && end.revokedBy === '');
}

/** A member's `remembersMs` is its uptime. It has no earlier records. */
function findStartedSince(received: readonly SuccessfulReport[], agoMs: number): readonly MissingMember[] {
  return received
    .map(({ name, response }) => ({ name, startedAgoMs: Number(response.remembersMs) }))
    .filter(({ startedAgoMs }) => startedAgoMs < agoMs);
}

/**
 * Merges the members' records of the lease's end. A slow member applies the end later, and one that has restarted since
 * replays it from its log (`predatesRecords`). So the time comes from the earliest record that was not replayed, if
 * there is one. Some details, such as who revoked the lease, are known to only one member.
 */
function mergeEnds(responses: readonly ExplainResponse[]): LeaseEnd | undefined {
  const ends = responses.flatMap(({ end, remembersMs }) =>
    end ? [{ ...end, predatesRecords: end.agoMs >= remembersMs }] : [],
  );
  const [first] = ends.sort(
    (a, b) => Number(a.predatesRecords) - Number(b.predatesRecords) || Number(b.agoMs - a.agoMs),
  );
  if (first === undefined) return undefined;
  return {
    cause: endCauses[first.cause] ?? 'unknown',
    agoMs: Number(first.agoMs),
    predatesRecords: first.predatesRecords,
    grantedMs: Number(first.grantedMs),
    lateMs: Math.max(...ends.map(({ lateMs }) => Number(lateMs))),
    revision: first.revision,
    keyCount: Number(first.keyCount),
    key: ends.find(({ key }) => key.length > 0)?.key ?? new Uint8Array(),
    revokedBy: ends.find(({ revokedBy }) => revokedBy !== '')?.revokedBy ?? '',
  };
}

/**
 * Uses the records of the longest-running member. A restarted member replays old freezes from its log, and so gives
 * them wrong times.
 */
function findFreezes(reports: readonly SuccessfulReport[]): readonly Interval[] {
  const [longestRunning] = [...reports].sort((a, b) => Number(b.response.remembersMs - a.response.remembersMs));
  const incidents = longestRunning?.response.incidents ?? [];
  const changes = incidents.filter(({ kind }) => kind === IncidentKind.FROZEN || kind === IncidentKind.THAWED);
  return changes.flatMap(({ kind, agoMs, lastedMs }, index) => {
    // A finished freeze ends at least 1 ms ago, because 0 marks an active one.
    if (kind === IncidentKind.THAWED) {
      return [{ fromAgoMs: Number(agoMs + lastedMs), toAgoMs: Math.max(1, Number(agoMs)) }];
    }
    return index === changes.length - 1 ? [{ fromAgoMs: Number(agoMs), toAgoMs: 0 }] : [];
  });
}

/**
 * Goes back from `agoMs` until `leaseMs` have passed outside the `suspensions`, which are oldest first. For example,
 * going back 10 s from now, with a freeze from 8 s to 3 s ago, ends 15 s ago.
 */
export function rewindLeaseClock(agoMs: number, leaseMs: number, suspensions: readonly Interval[]): number {
  let resultAgoMs = agoMs + leaseMs;
  for (const { fromAgoMs, toAgoMs } of suspensions.toReversed()) {
    const isReached = toAgoMs <= resultAgoMs;
    // Only the part of a suspension that precedes `agoMs` counts.
    if (isReached) resultAgoMs += Math.max(0, fromAgoMs - Math.max(toAgoMs, agoMs));
  }
  return resultAgoMs;
}

/** A renewal before `earliestAgoMs` belongs to an earlier lease with the same ID, and is ignored. */
function findLastRenewal(received: readonly SuccessfulReport[], earliestAgoMs: number): Renewal | undefined {
  const renewals = received.flatMap(({ name, response: { renewals: each } }): readonly Renewal[] => {
    if (!each || each.lastAgoMs === 0n) return [];
    const { address, user, onlyGranted: isGrant } = each;
    const client = clientStates[each.client] ?? 'unknown';
    return [
      {
        member: name,
        agoMs: Number(each.lastAgoMs),
        address,
        user,
        client,
        heardAgoMs: Number(each.heardAgoMs),
        isGrant,
      },
    ];
  });
  // A client that switched members has left an older record on the previous one.
  const [last] = renewals.sort((a, b) => a.agoMs - b.agoMs);
  return last !== undefined && last.agoMs <= earliestAgoMs ? last : undefined;
}

export function lengthMs({ fromAgoMs, toAgoMs }: Interval): number {
  return fromAgoMs - toAgoMs;
}

export function findLongest(intervals: readonly Interval[]): Interval | undefined {
  return [...intervals].sort((a, b) => lengthMs(b) - lengthMs(a))[0];
}

/** Returns the parts of `intervals` that are in none of `others`, in the same order. */
function subtract(intervals: readonly Interval[], others: readonly Interval[]): readonly Interval[] {
  return others.reduce(
    (rest, other) =>
      rest
        .flatMap(({ fromAgoMs, toAgoMs }) => [
          { fromAgoMs, toAgoMs: Math.max(toAgoMs, other.fromAgoMs) },
          { fromAgoMs: Math.min(fromAgoMs, other.toAgoMs), toAgoMs },
        ])
        .filter((part) => lengthMs(part) > 0),
    intervals,
  );
}

/** Returns the periods in which a member was running and knew a leader. */
function findPeriodsWithLeader({ incidents }: ExplainResponse): readonly Interval[] {
  const changes = incidents.filter(({ kind }) => kind === IncidentKind.LEADER);
  const periods = changes.flatMap(({ member, agoMs }, index) =>
    member === 0n ? [] : [{ fromAgoMs: Number(agoMs), toAgoMs: Number(changes[index + 1]?.agoMs ?? 0n) }],
  );
  const stalls = incidents
    .filter(({ kind }) => kind === IncidentKind.STALLED)
    .map(({ agoMs, lastedMs }) => ({ fromAgoMs: Number(agoMs + lastedMs), toAgoMs: Number(agoMs) }));
  return subtract(periods, stalls);
}

/** Returns the time between and after the periods, oldest first. What precedes them may not be on record. */
function findGaps(periods: readonly Interval[]): readonly Interval[] {
  return subtract([{ fromAgoMs: Math.max(0, ...periods.map(({ fromAgoMs }) => fromAgoMs)), toAgoMs: 0 }], periods);
}

/** Returns the periods in which no responding member knew a leader. */
function findOutages(responses: readonly ExplainResponse[], memberCount: number): readonly Outage[] {
  return findGaps(responses.flatMap(findPeriodsWithLeader)).map((outage) => ({
    ...outage,
    isConfirmed: responses.filter(({ remembersMs }) => Number(remembersMs) >= outage.toAgoMs).length > memberCount / 2,
  }));
}

/** Returns the leader changes in the interval, as seen by the member that had a leader for most of it. */
function findLeaderChanges(
  reports: readonly MemberReport[],
  responses: readonly ExplainResponse[],
  interval: Interval,
): readonly LeaderChange[] {
  const leaderlessMs = (response: ExplainResponse): number =>
    subtract([interval], findPeriodsWithLeader(response)).reduce((sum, each) => sum + lengthMs(each), 0);
  const [witness] = [...responses].sort((a, b) => leaderlessMs(a) - leaderlessMs(b));
  const memberName = (id: bigint): string => reports.find((each) => each.id === id)?.name ?? id.toString(16);
  return (witness?.incidents ?? [])
    .filter(({ kind }) => kind === IncidentKind.LEADER)
    .map(({ member, agoMs }) => ({ leader: member === 0n ? undefined : memberName(member), agoMs: Number(agoMs) }))
    .filter(({ agoMs }) => agoMs <= interval.fromAgoMs && agoMs >= interval.toAgoMs);
}
