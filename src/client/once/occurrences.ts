/**
 * Names occurrences, and decides which period a call of `once` belongs to. Periods start in increasing order, so none
 * is repeated.
 * Invariants: F11 (an occurrence runs once), V16 (no period is skipped).
 */
import { type PeriodRecord, parseTimeMs } from '../listing/jobs.ts';

/** What a call is to run. `startMs` is set for a period or a scheduled time. */
export interface Occurrence {
  readonly name: string;
  readonly startMs?: number;
}

/** Errors of clocks and timers up to this part of a period are ignored. */
export const tolerance = 1 / 8;
const toleranceMsMax = 300_000;
/** Schedules fire on whole minutes, so this keeps each of them as far as possible from the end of a period. */
const earlyMsMax = 30_000;
/** The most that a scheduler's call is late when nothing delays it. */
const punctualMsMax = 2_000;
const usualTimePattern = /^\d{4}-\d\d-\d\dT([01]\d|2[0-3]):\d\d:\d\d\.\d{3}Z$/;

export function toleranceMs(everyMs: number): number {
  return Math.min(toleranceMsMax, everyMs * tolerance);
}

/** How early a call may come for a time that follows the one before by `intervalMs`. */
export function earlyMsOf(intervalMs: number): number {
  return Math.min(earlyMsMax, intervalMs * tolerance);
}

export function occurrenceAt(startMs: number): Required<Occurrence> {
  return { name: new Date(startMs).toISOString(), startMs };
}

/** The same for all spellings of a time. */
export function identityOf(name: string): string {
  // A name in the usual spelling is its own identity, whether or not its date exists.
  if (usualTimePattern.test(name)) return name;
  const timeMs = parseTimeMs(name);
  return timeMs === undefined ? name : occurrenceAt(timeMs).name;
}

/**
 * Periods are counted from 1970 in UTC. Each includes the calls that are slightly too early for it. If the job's
 * schedule lies near the end of its periods, the last call decides on which side of that boundary this one belongs.
 */
export function periodOf(calledMs: number, everyMs: number, last: PeriodRecord | undefined): Required<Occurrence> {
  const earlyMs = earlyMsOf(everyMs);
  let startMs = Math.floor((calledMs + earlyMs) / everyMs) * everyMs;
  if (last?.calledMs !== undefined) {
    const periodsAfter = (startMs - last.startMs) / everyMs;
    const isNextFiring = comesAfter(last, 1, calledMs, everyMs);
    // A single call may have been made by hand, but hardly on the minute and followed by one that is not punctual.
    const isScheduled = last.isRegular || (isPunctual(last.calledMs, 60_000) && !isPunctual(calledMs, everyMs));
    const isLate = periodsAfter === 2 ? isNextFiring : isScheduled && comesAfter(last, 0, calledMs, everyMs);
    // The bound keeps callers that try continually from starting each period earlier than the last.
    const isAsEarly = last.calledMs < last.startMs && calledMs >= startMs + everyMs - 2.5 * earlyMs;
    if ((periodsAfter === 1 || periodsAfter === 2) && isLate) startMs -= everyMs;
    if (periodsAfter === 0 && isNextFiring && isAsEarly) startMs += everyMs;
  }
  return occurrenceAt(startMs);
}

function isPunctual(calledMs: number, intervalMs: number): boolean {
  return (calledMs + punctualMsMax) % intervalMs <= 2 * punctualMsMax;
}

/** Whether a call comes about this many periods after the one that started `last`. */
function comesAfter(last: PeriodRecord, periods: number, calledMs: number, everyMs: number): boolean {
  return last.calledMs !== undefined && Math.abs(calledMs - last.calledMs - periods * everyMs) <= toleranceMs(everyMs);
}

function comesAfterWholePeriods(last: PeriodRecord, calledMs: number, everyMs: number): boolean {
  const periods = Math.round((calledMs - (last.calledMs ?? calledMs)) / everyMs);
  return periods > 0 && comesAfter(last, periods, calledMs, everyMs);
}

/** What the record of the period that begins at `startMs` says about its call and the period before. */
export function periodHistory(
  startMs: number,
  call: { readonly calledMs: number; readonly everyMs: number } | undefined,
  last: PeriodRecord | undefined,
): Pick<PeriodRecord, 'calledMs' | 'isRegular' | 'succeededMs'> {
  if (last?.startMs === startMs) {
    return { calledMs: last.calledMs, isRegular: last.isRegular, succeededMs: last.succeededMs };
  }
  return {
    calledMs: call?.calledMs,
    isRegular: call && last && comesAfterWholePeriods(last, call.calledMs, call.everyMs),
    succeededMs: last?.succeeded ? last.startMs : last?.succeededMs,
  };
}
