/**
 * Decides, from a job's stored state and the cluster's time, which time of a cron expression is to run and which were
 * missed. Times start in increasing order, whatever expression they belong to, so none is repeated.
 * Invariants: F14 (a scheduled time runs once), V18 (no scheduled time is lost unnoticed).
 */

import { invalidArgument } from '../errors.ts';
import type { CronProgress, MissedTimes, ScheduleValue } from '../listing/jobs.ts';
import type { Cron } from './cron.ts';
import { storedCron } from './history.ts';
import type { JobState } from './job-keys.ts';
import { earlyMsOf, occurrenceAt, toleranceMs } from './occurrences.ts';
import { skipPauses } from './pauses.ts';
import { clockPrecisionMs } from './record.ts';

/** A run that is at most this late has not been missed, unless the next one is due. */
const punctualMsMax = 60_000;

export function hasExpression(stored: CronProgress | undefined, cron: Cron): boolean {
  return stored?.cron === cron.expression && stored.timeZone === cron.timeZone;
}

/** The scheduled time of a call of `once`: the latest, or the next if the call is slightly early for it. */
export function timeOfCall(cron: Cron, calledMs: number): number {
  const [latestMs, nextMs] = [cron.latest(calledMs), cron.next(calledMs)];
  return nextMs - calledMs <= earlyMsOf(nextMs - latestMs) ? nextMs : latestMs;
}

/** How far the clock of a caller of `once`, by which its scheduler fires, may differ from the cluster's. */
export function agreementMsOf(cron: Cron, atMs: number): number {
  return Math.max(clockPrecisionMs, toleranceMs(cron.next(atMs) - cron.latest(atMs)));
}

/** A time of `cron`, or the instant that an instance with other time zone data has already given to its local time. */
export function asStoredMs(cron: Cron, scheduled: CronProgress | undefined, timeMs: number): number {
  if (scheduled === undefined || !hasExpression(scheduled, cron)) return timeMs;
  const earlierMs = timeMs - cron.lagMs(scheduled);
  return earlierMs <= scheduled.afterMs ? earlierMs : timeMs;
}

interface Progress {
  readonly nowMs: number;
  /** Where the caller has got to. At first it is the present time, so a new expression makes up none of its times. */
  readonly sinceMs: number;
  /** The latest time whose start the caller has seen. */
  readonly seenMs?: number;
}

/** The times of `cron` after the result are still to run. */
export function resumeAfterMs(cron: Cron, state: JobState, { nowMs, sinceMs, seenMs = 0 }: Progress): number {
  const { record, scheduled, pauses } = state;
  const isStored = scheduled !== undefined && hasExpression(scheduled, cron);
  const storedMs = isStored ? scheduled.afterMs + cron.lagMs(scheduled) : Math.max(sinceMs, scheduled?.afterMs ?? 0);
  return skipPauses(cron, Math.max(storedMs, seenMs, record?.period?.startMs ?? 0), pauses, nowMs);
}

/**
 * The stored expression, if it is not `cron` and one of its times is still to run after a deploy at `deployedMs`. That
 * is any past time. It is also the next one if the deploy has passed the new time that would take its place: a move
 * from 03:00 to 02:30 at 02:45 would otherwise lose a night, and one from the 15th to the 1st on the 2nd a month.
 */
export function owingCron(cron: Cron, state: JobState, deployedMs: number, nowMs: number): Cron | undefined {
  if (state.scheduled === undefined || hasExpression(state.scheduled, cron)) return undefined;
  const stored = storedCron(state.scheduled);
  const afterMs = resumeAfterMs(stored, state, { nowMs, sinceMs: deployedMs });
  const owedMs = stored.next(afterMs);
  if (owedMs <= deployedMs) return stored;
  const [passedMs, nextMs] = [cron.latest(deployedMs), cron.next(deployedMs)];
  const distanceMs = owedMs - passedMs;
  if (distanceMs < nextMs - owedMs && distanceMs < (owedMs - afterMs) / 2) return stored;
  // The passed time may be far from the owed one, and still be the last of the new expression in the same day or month.
  const periodsAt = ({ zone }: Cron, atMs: number): readonly number[] => calendarPeriods(atMs + zone.offsetMs(atMs));
  const [owed, started] = [periodsAt(stored, owedMs), periodsAt(stored, state.record?.period?.startMs ?? 0)];
  const [passed, next] = [periodsAt(cron, passedMs), periodsAt(cron, nextMs)];
  const losesPeriod = owed.some(
    (period, unit) => passed[unit] === period && next[unit] !== period && started[unit] !== period,
  );
  return losesPeriod ? stored : undefined;
}

/** Numbers the minute, hour, day, week, month and year of a local time. A week may begin on Sunday or on Monday. */
function calendarPeriods(localMs: number): readonly number[] {
  const [date, day] = [new Date(localMs), Math.floor(localMs / 86_400_000)];
  const year = date.getUTCFullYear();
  // 1 January 1970 was a Thursday.
  const weeks = [4, 3].map((daysBefore) => Math.floor((day + daysBefore) / 7));
  return [
    Math.floor(localMs / 60_000),
    Math.floor(localMs / 3_600_000),
    day,
    ...weeks,
    year * 12 + date.getUTCMonth(),
    year,
  ];
}

/** The first time after `afterMs` that has not been missed at `nowMs`. It may lie in the future. */
export function firstUnmissedMs(cron: Cron, afterMs: number, nowMs: number, catchUpMs: number | undefined): number {
  const firstMs = cron.next(afterMs);
  if (firstMs > nowMs) return firstMs;
  const latestMs = cron.next(firstMs) > nowMs ? firstMs : cron.latest(nowMs);
  if (catchUpMs === undefined) return latestMs;
  const oldestMs = cron.next(Math.max(afterMs, nowMs - catchUpMs));
  return nowMs - latestMs <= punctualMsMax ? Math.min(latestMs, oldestMs) : oldestMs;
}

/** The times after `afterMs` and before `beforeMs`; undefined if there are none. */
export function missedBetween(
  cron: Cron,
  afterMs: number,
  beforeMs: number,
  { recoveredMs }: JobState,
): MissedTimes | undefined {
  const fromMs = cron.next(afterMs);
  if (fromMs >= beforeMs) return undefined;
  return { fromMs, toMs: cron.latest(beforeMs - 1), isUnknown: fromMs <= recoveredMs || undefined };
}

/** The schedule's value once the times up to `afterMs` are done. */
export function withPosition(
  { scheduled, pauses: all, request }: ScheduleValue,
  cron: Cron,
  afterMs: number,
  { catchUpMs, missed = scheduled?.missed }: Pick<CronProgress, 'catchUpMs' | 'missed'>,
): ScheduleValue {
  const pauses = all.filter(({ untilMs }) => untilMs === undefined || untilMs > afterMs);
  const timed = pauses.filter(({ untilMs }) => untilMs !== undefined);
  const nextMs = cron.next(skipPauses(cron, afterMs, timed, Number.POSITIVE_INFINITY));
  const position = { afterMs, zoneOffsetMs: cron.zone.offsetMs(afterMs), nextMs };
  const changedMs = scheduled && (hasExpression(scheduled, cron) ? scheduled.changedMs : afterMs);
  const rest = { catchUpMs, missed, attempts: scheduled?.attempts, changedMs };
  return { scheduled: { cron: cron.expression, timeZone: cron.timeZone, ...position, ...rest }, pauses, request };
}

/**
 * The schedule's value once a call of `once` has started or given up `timeMs`. It tells operators when the job is due
 * next, and which times have passed without a run.
 */
export function advancedByCall(
  subject: string,
  state: JobState,
  cron: Cron,
  timeMs: number,
  outcome: 'started' | 'givenUp',
): ScheduleValue {
  const { scheduled, pauses } = state;
  if (scheduled === undefined || !hasExpression(scheduled, cron)) return withPosition(state, cron, timeMs, {});
  if (timeMs <= scheduled.afterMs) return state;
  const { catchUpMs } = scheduled;
  const afterMs = skipPauses(cron, scheduled.afterMs + cron.lagMs(scheduled), pauses, timeMs);
  // A `client.schedule` with `catchUp` may still have earlier times to run. Advancing the schedule past them would
  // lose them, so the call is rejected.
  const owedMs = firstUnmissedMs(cron, afterMs, timeMs, catchUpMs);
  if (owedMs < timeMs) {
    const remedy = 'start an instance with the schedule first, or give up its times with "leasectl unschedule"';
    throw invalidArgument(`${subject} is still to make up ${occurrenceAt(owedMs).name}; ${remedy}`);
  }
  const missed = missedBetween(cron, afterMs, outcome === 'givenUp' ? timeMs + 1 : timeMs, state);
  return withPosition(state, cron, timeMs, { catchUpMs, missed });
}

export function withAttempts(value: ScheduleValue, attempts: number): ScheduleValue {
  return { ...value, scheduled: value.scheduled && { ...value.scheduled, attempts } };
}
