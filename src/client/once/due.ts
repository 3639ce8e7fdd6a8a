/**
 * Decides, from a job's stored state and the cluster's time, which time of a cron expression is to run and which were
 * missed. Times start in increasing order, whatever expression they belong to, so none is repeated.
 * Invariants: F14 (a scheduled time runs once), V18 (no scheduled time is lost unnoticed).
 */
import { invalidArgument } from '../errors.ts';
import type { ScheduleRecord } from '../listing/jobs.ts';
import { Cron } from './cron.ts';
import { earlyMsOf, toleranceMs } from './occurrences.ts';
import { clockPrecisionMs, type JobState } from './record.ts';

/** A run that is at most this late has not been missed, unless the next one is due. */
const punctualMsMax = 60_000;

export function hasExpression(stored: ScheduleRecord | undefined, cron: Cron): boolean {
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

/**
 * The times of `cron` after the result are still to run. `sinceMs` is where the caller has got to, at first the present
 * time, so a first deployment makes up nothing.
 */
export function resumeAfterMs(cron: Cron, { record, scheduled }: JobState, sinceMs: number): number {
  const startedMs = record?.period?.startMs ?? Number.NEGATIVE_INFINITY;
  if (scheduled === undefined) return Math.max(startedMs, sinceMs);
  const { afterMs, nextMs } = scheduled;
  if (hasExpression(scheduled, cron)) return Math.max(startedMs, afterMs);
  // A past time of a new expression stands in for the old one's next time if it is nearer to that than to the last.
  // Only its latest does, unless the old expression's runs are outstanding too.
  const owedMs = Math.max((afterMs + nextMs) / 2, Math.min(nextMs, cron.latest(sinceMs)) - 1);
  return Math.max(startedMs, afterMs, Math.min(sinceMs, Math.floor(owedMs)));
}

/** The stored expression, if it is not `cron` and has a time up to `atMs` that is still to run. */
export function owingCron(cron: Cron, state: JobState, atMs: number): Cron | undefined {
  const { scheduled } = state;
  if (scheduled === undefined || hasExpression(scheduled, cron) || scheduled.nextMs > atMs) return undefined;
  const stored = new Cron(scheduled.cron, scheduled.timeZone, (mistake) => {
    throw invalidArgument(`the job's stored schedule is invalid: ${mistake}; run "leasectl unschedule"`);
  });
  return stored.next(resumeAfterMs(stored, state, atMs)) <= atMs ? stored : undefined;
}

/** The first time after `afterMs` that has not been missed at `nowMs`. It may lie in the future. */
export function firstUnmissedMs(cron: Cron, afterMs: number, nowMs: number, catchUpMs: number | undefined): number {
  const firstMs = cron.next(afterMs);
  if (firstMs > nowMs) return firstMs;
  const latestMs = cron.latest(nowMs);
  if (catchUpMs === undefined) return latestMs;
  const oldestMs = cron.next(Math.max(afterMs, nowMs - catchUpMs));
  return nowMs - latestMs <= punctualMsMax ? Math.min(latestMs, oldestMs) : oldestMs;
}

/** The times after `afterMs` and before `beforeMs`; undefined if there are none. */
export function missedBetween(cron: Cron, afterMs: number, beforeMs: number): ScheduleRecord['missed'] {
  const fromMs = cron.next(afterMs);
  return fromMs < beforeMs ? { fromMs, toMs: cron.latest(beforeMs - 1) } : undefined;
}

export function scheduleRecord(
  cron: Cron,
  afterMs: number,
  rest: Pick<ScheduleRecord, 'catchUpMs' | 'missed'>,
): ScheduleRecord {
  return { cron: cron.expression, timeZone: cron.timeZone, afterMs, nextMs: cron.next(afterMs), ...rest };
}
