/**
 * Decides which period a call of `once` belongs to, and whether its occurrence has been started. Periods start in
 * increasing order, so none is repeated.
 * Invariants: F11 (an occurrence runs once), V16 (no period is skipped).
 */
import type { JobRecord, JobRun, NamedOccurrence, PeriodRecord, StartedOccurrence } from '../listing/jobs.ts';
import type { JobState } from './record.ts';

/** What a call is to run. `startMs` is set for a period. */
export interface Occurrence {
  readonly name: string;
  readonly startMs?: number;
}

/** `superseded`: a later period has been started, and this one is not known to have succeeded. */
export type OccurrenceState = 'new' | 'running' | 'succeeded' | 'failed' | 'superseded';

/** Errors of clocks and timers up to this part of a period are ignored. */
export const tolerance = 1 / 8;
const toleranceMsMax = 300_000;
/** Schedules fire on whole minutes, so this keeps each of them as far as possible from the end of a period. */
const earlyMsMax = 30_000;
/** The number of named occurrences that a record keeps. */
const namedMax = 100;

export function toleranceMs(everyMs: number): number {
  return Math.min(toleranceMsMax, everyMs * tolerance);
}

/**
 * Periods are counted from 1970 in UTC. Each includes the calls that are slightly too early for it. If the job's
 * schedule lies near the end of its periods, each also includes the calls that are slightly too late.
 */
export function periodOf(calledMs: number, everyMs: number, last: PeriodRecord | undefined): Required<Occurrence> {
  let startMs = Math.floor((calledMs + Math.min(earlyMsMax, everyMs * tolerance)) / everyMs) * everyMs;
  if (last !== undefined) {
    const isLateForNext = startMs === last.startMs + 2 * everyMs && comesAfter(last, 1, calledMs, everyMs);
    // A single call at that time may have been made by hand.
    const isLateForLast =
      startMs === last.startMs + everyMs && last.isRegular && comesAfter(last, 0, calledMs, everyMs);
    if (isLateForNext || isLateForLast) startMs -= everyMs;
  }
  return { name: new Date(startMs).toISOString(), startMs };
}

/** Whether a call comes about this many periods after the one that started `last`. */
function comesAfter(last: PeriodRecord, periods: number, calledMs: number, everyMs: number): boolean {
  return last.calledMs !== undefined && Math.abs(calledMs - last.calledMs - periods * everyMs) <= toleranceMs(everyMs);
}

/** What the record of the period that begins at `startMs` says about its call and the period before. */
export function periodHistory(
  { startMs, calledMs }: { readonly startMs: number; readonly calledMs: number },
  everyMs: number,
  last: PeriodRecord | undefined,
): Pick<PeriodRecord, 'calledMs' | 'isRegular' | 'succeededMs'> {
  if (last?.startMs === startMs) {
    return { calledMs: last.calledMs, isRegular: last.isRegular, succeededMs: last.succeededMs };
  }
  return {
    calledMs,
    isRegular: last !== undefined && comesAfter(last, 1, calledMs, everyMs),
    succeededMs: last?.succeeded ? last.startMs : last?.succeededMs,
  };
}

function findStarted({ name, startMs }: Occurrence, { record, archived }: JobState): StartedOccurrence | undefined {
  if (startMs === undefined) return record?.named.find(({ occurrence }) => occurrence === name) ?? archived;
  return record?.period?.startMs === startMs ? record.period : undefined;
}

/** 0 if it has not been started. */
export function lastAttempt(occurrence: Occurrence, state: JobState): number {
  return findStarted(occurrence, state)?.attempt ?? 0;
}

export function stateOf(occurrence: Occurrence, state: JobState): OccurrenceState {
  const { name, startMs } = occurrence;
  const { lastRun, period } = state.record ?? {};
  if (startMs !== undefined && period !== undefined && startMs < period.startMs) {
    return startMs === period.succeededMs ? 'succeeded' : 'superseded';
  }
  const started = findStarted(occurrence, state);
  if (started === undefined) return 'new';
  if (started.succeeded) return 'succeeded';
  return lastRun?.occurrence === name && lastRun.result === 'running' ? 'running' : 'failed';
}

/** Returns the list of named occurrences with this one as its latest, and the one that no longer fits. */
export function withNamed(
  named: JobRecord['named'],
  { occurrence, attempt }: JobRun,
  succeeded: boolean,
): { readonly named: JobRecord['named']; readonly evicted: NamedOccurrence | undefined } {
  const all = [...named.filter((each) => each.occurrence !== occurrence), { occurrence, attempt, succeeded }];
  const evicted = all.length > namedMax ? all.shift() : undefined;
  return { named: all, evicted };
}
