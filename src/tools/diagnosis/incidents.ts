/**
 * Derives periods from the incidents that members record. A *freeze* is a period in which an operator has suspended
 * expiry, and an *outage* is one without a leader. All results are oldest first.
 */
import { IncidentKind } from '../../proto/generated/enums.ts';
import { contains, earliest, findGaps, goBack, type Interval, isBefore, now, subtract, totalMs } from './ages.ts';
import type { ExplainResponse } from './explain-response.ts';

export interface LeaderChange {
  /** Undefined if the reporting member knew of no leader. */
  readonly leader: string | undefined;
  readonly agoMs: number;
}

export interface Outage extends Interval {
  /** A majority of the members was running at its end. Otherwise the other members may have had a leader. */
  readonly isConfirmed: boolean;
}

/**
 * Uses the records of the longest-running member. A restarted member replays old freezes from its log, and so gives
 * them wrong times.
 */
export function findFreezes(responses: readonly ExplainResponse[]): readonly Interval[] {
  const [longestRunning] = responses.toSorted((a, b) => Number(b.remembersMs - a.remembersMs));
  const incidents = longestRunning?.incidents ?? [];
  const changes = incidents.filter(({ kind }) => kind === IncidentKind.FROZEN || kind === IncidentKind.THAWED);
  return changes.flatMap(({ kind, agoMs, lastedMs }, index) => {
    // A freeze that has only just ended must not look like an ongoing one.
    if (kind === IncidentKind.THAWED) {
      return [{ fromAgoMs: Number(agoMs + lastedMs), toAgoMs: earliest(Number(agoMs), goBack(now, 1)) }];
    }
    return index === changes.length - 1 ? [{ fromAgoMs: Number(agoMs), toAgoMs: now }] : [];
  });
}

/** Returns the periods in which no responding member knew a leader. */
export function findOutages(responses: readonly ExplainResponse[], memberCount: number): readonly Outage[] {
  return findGaps(responses.flatMap(findPeriodsWithLeader)).map((outage) => {
    const running = responses.filter(({ remembersMs }) => !isBefore(outage.toAgoMs, Number(remembersMs)));
    return { ...outage, isConfirmed: running.length > memberCount / 2 };
  });
}

/** Returns the periods in which one member was paused, or knew no leader. */
export function findInterruptions(response: ExplainResponse): readonly Interval[] {
  return findGaps(findPeriodsWithLeader(response));
}

/** Returns the leader changes in the interval, as seen by the member that had a leader for most of it. */
export function findLeaderChanges(
  responses: readonly ExplainResponse[],
  interval: Interval,
  memberName: (id: bigint) => string,
): readonly LeaderChange[] {
  const leaderlessMs = (response: ExplainResponse): number =>
    totalMs(subtract([interval], findPeriodsWithLeader(response)));
  const [witness] = responses.toSorted((a, b) => leaderlessMs(a) - leaderlessMs(b));
  return (witness?.incidents ?? [])
    .filter(({ kind }) => kind === IncidentKind.LEADER)
    .map(({ member, agoMs }) => ({ leader: member === 0n ? undefined : memberName(member), agoMs: Number(agoMs) }))
    .filter(({ agoMs }) => contains(interval, agoMs));
}

/** Returns the periods in which a member was running and knew a leader. */
function findPeriodsWithLeader({ incidents }: ExplainResponse): readonly Interval[] {
  const changes = incidents.filter(({ kind }) => kind === IncidentKind.LEADER);
  const periods = changes.flatMap(({ member, agoMs }, index) =>
    member === 0n ? [] : [{ fromAgoMs: Number(agoMs), toAgoMs: Number(changes[index + 1]?.agoMs ?? now) }],
  );
  const stalls = incidents
    .filter(({ kind }) => kind === IncidentKind.STALLED)
    .map(({ agoMs, lastedMs }) => ({ fromAgoMs: Number(agoMs + lastedMs), toAgoMs: Number(agoMs) }));
  return subtract(periods, stalls);
}
