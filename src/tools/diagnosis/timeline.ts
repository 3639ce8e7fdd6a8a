/**
 * Merges the members' records of one lease into a timeline, from which `conclusion.ts` infers why the lease ended. Each
 * member records the last renewal that it received, the lease's end, and its own incidents: changes of the leader,
 * stalls and freezes. The result may be incomplete, because a member loses its records when it restarts, and an
 * unreachable member contributes none. All times are ages (`ages.ts`).
 */
import { LeaseEndCause, LeaseRenewalsClient } from '../../proto/generated/enums.ts';
import { earliest, goBack, type Interval, isBefore, now, overlaps, rewindLeaseClock } from './ages.ts';
import { ageResponse, type ExplainResponse } from './explain-response.ts';
import {
  findFreezes,
  findInterruptions,
  findLeaderChanges,
  findOutages,
  type LeaderChange,
  type Outage,
} from './incidents.ts';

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

interface LiveLease {
  /** The granted TTL. */
  readonly grantedMs: number;
  /** The remaining TTL, which is unknown without a leader. */
  readonly leftMs: number | undefined;
  readonly keyCount: number;
  /** The most recently attached key. */
  readonly key: Uint8Array;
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
  /** At most one of `live` and `end` is set. With neither, no member knows the lease. */
  readonly live: LiveLease | undefined;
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
  /** The freezes since about the last renewal, oldest first. */
  readonly freezes: readonly Interval[];
  /** Members that may have received a later renewal, but cannot report it. */
  readonly missing: readonly MissingMember[];
  /** How far back the records of the longest-running member reach; undefined if no member provided any. */
  readonly recordedMs: number | undefined;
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
  const records = { reports, received, responses };
  const basics = collectBasics(records);
  const state = findState(responses);
  if (state.type === 'live') return addLife(basics, state.live, records);
  if (state.type === 'ended') return addEnd(basics, state.end, records);
  return basics;
}

interface Records {
  /** One for each member. */
  readonly reports: readonly MemberReport[];
  /** The reports that have a response, with all ages relative to the same time. */
  readonly received: readonly SuccessfulReport[];
  /** The responses of `received`. */
  readonly responses: readonly ExplainResponse[];
}

type LeaseState =
  | { readonly type: 'live'; readonly live: LiveLease }
  | { readonly type: 'ended'; readonly end: LeaseEnd }
  | { readonly type: 'unknown' };

function findState(responses: readonly ExplainResponse[]): LeaseState {
  const listings = responses
    .flatMap(({ life }) => life ?? [])
    .map(({ grantedMs, leftMs, keyCount, key }) => ({
      grantedMs: Number(grantedMs),
      leftMs: leftMs === 0n ? undefined : Number(leftMs),
      keyCount: Number(keyCount),
      key,
    }));
  // A remaining TTL comes from the leader, and proves that the lease exists.
  const confirmed = listings.find(({ leftMs = 0 }) => leftMs > 0);
  if (confirmed !== undefined) return { type: 'live', live: confirmed };
  // A member without a leader may still list a lease that has ended, so another's record of the end takes precedence.
  const end = mergeEnds(responses);
  if (end !== undefined) return { type: 'ended', end };
  return listings[0] === undefined ? { type: 'unknown' } : { type: 'live', live: listings[0] };
}

/** Returns what does not depend on the lease's state. For an unknown lease, that is the whole timeline. */
function collectBasics({ reports, received, responses }: Records): LeaseTimeline {
  const renewals = responses.flatMap((response) => response.renewals ?? []);
  return {
    live: undefined,
    end: undefined,
    renewal: findLastRenewal(received),
    existedAgoMs: earliest(...renewals.map(({ firstAgoMs, lastAgoMs }) => Number(firstAgoMs || lastAgoMs))),
    reappearedAgoMs: earliest(...renewals.map(({ backAgoMs }) => Number(backAgoMs))),
    leaderChanges: [],
    outages: [],
    interruptions: [],
    freezes: [],
    missing: reports.flatMap(({ name, failure }) => (failure === undefined ? [] : [{ name, failure }])),
    recordedMs: Math.max(0, ...responses.map(({ remembersMs }) => Number(remembersMs))) || undefined,
  };
}

/** A live lease has no end to explain. Of the incidents, only freezes matter: they show why it has not expired. */
function addLife(basics: LeaseTimeline, live: LiveLease, { reports, responses }: Records): LeaseTimeline {
  const { renewal } = basics;
  const freezes = findFreezes(responses);
  const suspensions = [...freezes, ...findOutages(responses, reports.length)];
  const renewedAgoMs = renewal?.agoMs ?? findEarliestRenewal(now, live.grantedMs, suspensions);
  const recent = findRecentInterval(renewedAgoMs, now, renewal);
  return { ...basics, live, freezes: freezes.filter((each) => overlaps(each, recent)) };
}

/** Adds the end, and the incidents that can explain it: those between the last renewal and the end. */
function addEnd(basics: LeaseTimeline, end: LeaseEnd, { reports, received, responses }: Records): LeaseTimeline {
  const freezes = findFreezes(responses);
  const outages = findOutages(responses, reports.length);
  const earliestAgoMs = findEarliestRenewal(end.agoMs, end.grantedMs, [...freezes, ...outages]);
  // A renewal before that time belongs to an earlier lease with the same ID.
  const isOfEarlierLease = basics.renewal !== undefined && isBefore(basics.renewal.agoMs, earliestAgoMs);
  const renewal = isOfEarlierLease ? undefined : basics.renewal;
  const renewedAgoMs = renewal?.agoMs ?? earliestAgoMs;

  const recent = findRecentInterval(renewedAgoMs, end.agoMs, renewal);
  const isRecent = (each: Interval): boolean => overlaps(each, recent);
  const ofRenewingMember = received.find(({ name }) => name === renewal?.member)?.response;
  const memberName = (id: bigint): string => reports.find((each) => each.id === id)?.name ?? id.toString(16);
  return {
    ...basics,
    end,
    renewal,
    existedAgoMs: isOfEarlierLease ? 0 : basics.existedAgoMs,
    leaderChanges: findLeaderChanges(responses, recent, memberName),
    outages: outages.filter(isRecent),
    interruptions: ofRenewingMember ? findInterruptions(ofRenewingMember).filter(isRecent) : [],
    freezes: freezes.filter(isRecent),
    missing: [...basics.missing, ...(mayHaveLostCause(end) ? findStartedSince(received, renewedAgoMs) : [])],
  };
}

/**
 * Returns the earliest possible time of the last renewal of a lease that lived until `aliveAgoMs`. The `suspensions`
 * are the freezes and outages, during which no lease expires.
 */
function findEarliestRenewal(aliveAgoMs: number, ttlMs: number, suspensions: readonly Interval[]): number {
  return rewindLeaseClock(aliveAgoMs, survivalMsMax(ttlMs), suspensions);
}

/**
 * Returns the time from the last renewal until `toAgoMs`. A member also records a renewal that it could not serve, so
 * an incident just before a renewal counts too.
 */
function findRecentInterval(renewedAgoMs: number, toAgoMs: number, renewal: Renewal | undefined): Interval {
  // The two times may come from different members. The interval must not be reversed if the renewal seems later.
  const fromAgoMs = earliest(renewedAgoMs, toAgoMs);
  return { fromAgoMs: renewal?.isGrant ? fromAgoMs : goBack(fromAgoMs, failoverMs), toAgoMs };
}

/**
 * An emptied lease, or a revocation by a known client, explains itself. The cause of an expiry or an anonymous
 * revocation may have been recorded only by a member that has restarted since.
 */
function mayHaveLostCause(end: LeaseEnd): boolean {
  return end.cause === 'expired' || (end.cause === 'revoked' && end.revokedBy === '');
}

/** A member's `remembersMs` is its uptime. It has no earlier records. */
function findStartedSince(received: readonly SuccessfulReport[], agoMs: number): readonly MissingMember[] {
  return received
    .map(({ name, response }) => ({ name, startedAgoMs: Number(response.remembersMs) }))
    .filter(({ startedAgoMs }) => isBefore(agoMs, startedAgoMs));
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

function findLastRenewal(received: readonly SuccessfulReport[]): Renewal | undefined {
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
  return renewals.sort((a, b) => a.agoMs - b.agoMs)[0];
}
