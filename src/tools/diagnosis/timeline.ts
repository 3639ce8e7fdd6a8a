/**
 * Merges the members' observations of a lease into one timeline. Times are milliseconds before now, because the
 * members' clocks differ. The result may be incomplete: a member loses its records when it restarts, and an unreachable
 * member contributes none.
 */
import { IncidentKind, LeaseEndCause, LeaseRenewalsClient } from '../../proto/generated/enums.ts';
import { ageResponse, type ExplainResponse } from './explain-response.ts';

/** A member's response, or the reason why there is none. */
export interface MemberReport {
  readonly id?: bigint;
  readonly name: string;
  readonly response?: ExplainResponse;
  /** When the response arrived, according to `Date.now`. */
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
 */
export type ClientState = 'unknown' | 'responsive' | 'closed' | 'stopped' | 'cut' | 'silent';

const clientStates: Readonly<Record<number, ClientState>> = {
  [LeaseRenewalsClient.THERE]: 'responsive',
  [LeaseRenewalsClient.CLOSED]: 'closed',
  [LeaseRenewalsClient.STOPPED]: 'stopped',
  [LeaseRenewalsClient.CUT]: 'cut',
  [LeaseRenewalsClient.SILENT]: 'silent',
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
  /** True if no member saw a renewal, so that this describes the grant. */
  readonly isGrant: boolean;
}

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
  /** When the client responded to a ping again, or tried to renew, after the lease had ended; 0 if it did neither. */
  readonly reappearedAgoMs: number;
  /** The leaders in the period before the lease ended, oldest first. */
  readonly leaderChanges: readonly LeaderChange[];
  /** The longest period without a leader before the lease ended. */
  readonly leaderless: Interval | undefined;
  /** Like `leaderless`, but as seen by the member that received the last renewal. */
  readonly isolation: Interval | undefined;
  /** Oldest first. An active freeze ends at 0. */
  readonly freezes: readonly Interval[];
  /** Members that may have received a renewal but cannot report it: they did not respond, or have restarted since. */
  readonly missing: readonly { readonly name: string; readonly reason: string }[];
  /** How far back the records of the longest-running member reach. */
  readonly recordedMs: number;
}

/** A new leader may restart the TTL, so a lease can outlive its last renewal by this many TTLs plus `failoverMs`. */
const survivalTtlsMax = 2.5;
/** The time allowed for electing a new leader. */
const failoverMs = 1_000;
/** A member that stalled for this long may have missed a period without a leader. */
const stallMsMin = 1_000n;

/** Times in the result are relative to `nowMs`. */
export function buildTimeline(reports: readonly MemberReport[], nowMs = 0): LeaseTimeline {
  const received = reports.flatMap(({ response, receivedAtMs = nowMs, ...member }) =>
    response === undefined ? [] : [{ ...member, response: ageResponse(response, nowMs - receivedAtMs) }],
  );
  const liveStates = received.flatMap(({ response: { life } }) => life ?? []);
  const withTtl = liveStates.find(({ leftMs }) => leftMs > 0n);
  const end = withTtl === undefined ? mergeEnds(received.map(({ response }) => response)) : undefined;
  // Without a leader, the remaining TTL is unknown.
  const life = withTtl ?? (end === undefined ? liveStates[0] : undefined);
  const memberName = (id: bigint): string => reports.find((each) => each.id === id)?.name ?? id.toString(16);
  const { agoMs: toAgoMs = 0, grantedMs = 0 } = end ?? {};
  const freezes = findFreezes(received);
  const survivalMsMax = survivalTtlsMax * grantedMs + failoverMs;
  // The earliest possible time of the last renewal.
  const earliestAgoMs = rewindLeaseClock(toAgoMs, survivalMsMax, freezes);
  const renewal = findLastRenewal(received, end === undefined ? Number.POSITIVE_INFINITY : earliestAgoMs);
  // One TTL before the lease ended, or before now if it still exists. Without a leader change, an expired lease was
  // last renewed then.
  const lastTtlAgoMs = rewindLeaseClock(toAgoMs, end?.grantedMs ?? Number(life?.grantedMs ?? 0n), freezes);
  // A long freeze moves `earliestAgoMs` far back. Limit the interval, because events well before the last renewal did
  // not cause the expiry.
  const fromAgoMs = Math.min(earliestAgoMs, (renewal?.agoMs ?? earliestAgoMs) + survivalMsMax);
  const views = (end === undefined ? [] : received).map((each) => {
    const leaderChanges = findLeaderChanges(each.response, memberName, { fromAgoMs, toAgoMs });
    return {
      name: each.name,
      leaderChanges,
      outage: findLongestOutage(leaderChanges, toAgoMs),
      mayHaveMissedEvents: mayHaveMissedEvents(each.response, { fromAgoMs, toAgoMs }, lastTtlAgoMs),
    };
  });
  // Prefer the shortest outage, because an isolated member sees no leader even when there is one.
  const [mostReliable] = [...views].sort(
    (a, b) =>
      Number(a.mayHaveMissedEvents) - Number(b.mayHaveMissedEvents) ||
      lengthMs(a.outage) - lengthMs(b.outage) ||
      b.leaderChanges.length - a.leaderChanges.length,
  );
  const unreachable = reports.flatMap(({ name, failure }) =>
    failure === undefined ? [] : [{ name, reason: failure }],
  );
  const leaderChanges = mostReliable?.leaderChanges ?? [];
  // The uptime below which a restart may have erased a member's record of the last renewal. The member must have been
  // running since `lastTtlAgoMs`, or since a later renewal that is known. If it lost leadership earlier, it must have
  // been running since that leader change, which its crash may have caused.
  const requiredUptimeMs = (name: string): number =>
    Math.max(
      Math.min(lastTtlAgoMs, renewal?.agoMs ?? lastTtlAgoMs),
      ...leaderChanges.flatMap(({ agoMs }, index) => (leaderChanges[index - 1]?.leader === name ? [agoMs] : [])),
    );
  const restarted = received.flatMap(({ name, response: { remembersMs } }) =>
    end !== undefined && Number(remembersMs) < requiredUptimeMs(name) ? [{ name, reason: 'has restarted since' }] : [],
  );
  return {
    live: life && {
      grantedMs: Number(life.grantedMs),
      leftMs: Number(life.leftMs),
      keyCount: Number(life.keyCount),
      key: life.key,
    },
    end,
    renewal,
    reappearedAgoMs: Math.max(0, ...received.map(({ response: { renewals } }) => Number(renewals?.backAgoMs ?? 0n))),
    leaderChanges,
    leaderless: mostReliable?.outage,
    isolation: views.find(({ name }) => name === renewal?.member)?.outage,
    freezes:
      (life ?? end) === undefined
        ? []
        : freezes.filter((each) => each.fromAgoMs > toAgoMs && each.toAgoMs <= (renewal?.agoMs ?? lastTtlAgoMs)),
    missing: [...unreachable, ...restarted],
    recordedMs: Math.max(0, ...received.map(({ response: { remembersMs } }) => Number(remembersMs))),
  };
}

/** Merges the members' records of the lease's end. A slow member applies it later, and only one knows some details. */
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

/** Returns the time that is `leaseMs` before `agoMs`, not counting freezes. */
export function rewindLeaseClock(agoMs: number, leaseMs: number, freezes: readonly Interval[]): number {
  return freezes.reduceRight(
    (ms, { fromAgoMs, toAgoMs }) => (toAgoMs <= ms ? ms + Math.max(0, fromAgoMs - Math.max(toAgoMs, agoMs)) : ms),
    agoMs + leaseMs,
  );
}

/** A renewal before `earliestAgoMs` belongs to an earlier lease with the same ID, and is ignored. */
function findLastRenewal(received: readonly SuccessfulReport[], earliestAgoMs: number): Renewal | undefined {
  const renewals = received.flatMap(({ name, response: { renewals: each } }): readonly Renewal[] => {
    if (!each || each.lastAgoMs === 0n) return [];
    const { address, user, onlyGranted: isGrant } = each;
    const client = clientStates[each.client] ?? 'unknown';
    return [{ member: name, agoMs: Number(each.lastAgoMs), address, user, client, isGrant }];
  });
  // A client that switched members has left an older record on the previous one.
  const [last] = renewals.sort((a, b) => a.agoMs - b.agoMs);
  return (last?.agoMs ?? 0) <= earliestAgoMs ? last : undefined;
}

/** Returns the longest period without a leader, up to `toAgoMs`. */
function findLongestOutage(leaderChanges: readonly LeaderChange[], toAgoMs: number): Interval | undefined {
  const outages = leaderChanges.flatMap(({ leader, agoMs }, index) =>
    leader === undefined ? [{ fromAgoMs: agoMs, toAgoMs: leaderChanges[index + 1]?.agoMs ?? toAgoMs }] : [],
  );
  return outages.sort((a, b) => lengthMs(b) - lengthMs(a))[0];
}

function lengthMs(interval: Interval | undefined): number {
  return interval === undefined ? 0 : interval.fromAgoMs - interval.toAgoMs;
}

/** Whether the member paused in the interval, or was not running one TTL plus `failoverMs` before the lease's end. */
function mayHaveMissedEvents(
  { remembersMs, incidents }: ExplainResponse,
  { fromAgoMs, toAgoMs }: Interval,
  lastTtlAgoMs: number,
): boolean {
  const stalled = incidents.some(({ kind, agoMs, lastedMs }) => {
    const wokeAgoMs = Number(agoMs);
    return kind === IncidentKind.STALLED && lastedMs >= stallMsMin && wokeAgoMs <= fromAgoMs && wokeAgoMs >= toAgoMs;
  });
  return stalled || Number(remembersMs) < lastTtlAgoMs + failoverMs;
}

/** Returns the leader changes that one member saw in the interval, preceded by the last change before it. */
function findLeaderChanges(
  { incidents }: ExplainResponse,
  memberName: (id: bigint) => string,
  { fromAgoMs, toAgoMs }: Interval,
): readonly LeaderChange[] {
  const leaderChanges = incidents
    .filter(({ kind }) => kind === IncidentKind.LEADER)
    .map(({ member, agoMs }) => ({ leader: member === 0n ? undefined : memberName(member), agoMs: Number(agoMs) }));
  const initial = leaderChanges.findLast(({ agoMs }) => agoMs > fromAgoMs);
  const since = leaderChanges.filter(({ agoMs }) => agoMs <= fromAgoMs && agoMs >= toAgoMs);
  return initial === undefined ? since : [initial, ...since];
}
