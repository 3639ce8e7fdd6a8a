/**
 * Decides which period a call of `once` belongs to, and whether its occurrence has been started.
 *
 * Periods start in increasing order, so a clock that is behind cannot repeat one. Nor does it skip any: the *job's
 * time* is the time of its last run plus what the cluster has measured since, and a caller adds the whole periods by
 * which its clock is behind that. For the same reason, a run by a clock that is ahead does not suppress later runs.
 * Invariants: F11 (an occurrence runs once), V16 (no period is skipped).
 */
import type { JobRecord, JobRun, PeriodRecord, StartedOccurrence } from '../listing/jobs.ts';

/** What a call is to run. `startMs` is set for a period. */
export interface Occurrence {
  readonly name: string;
  readonly startMs?: number;
}

/** `superseded`: a later period has been started. */
export type OccurrenceState = 'new' | 'running' | 'succeeded' | 'failed' | 'superseded';

/** Errors of clocks and timers up to this part of a period are ignored. */
const tolerance = 1 / 8;
/** Schedules fire on whole minutes, so this keeps each of them as far as possible from the end of a period. */
const earlyMsMax = 30_000;
/** The number of named occurrences that a record keeps. */
const namedMax = 100;

/** Periods are counted from 1970 in UTC. Each includes the calls that are slightly too early for it. */
export function periodAt(timeMs: number, everyMs: number): Required<Occurrence> & { readonly remainingMs: number } {
  const shiftedMs = timeMs + Math.min(earlyMsMax, everyMs * tolerance);
  const startMs = Math.floor(shiftedMs / everyMs) * everyMs;
  return { name: new Date(startMs).toISOString(), startMs, remainingMs: startMs + everyMs - shiftedMs };
}

/**
 * Returns the whole periods by which `clockMs` is behind the job's time. `elapsedMs` is a lower bound on the time since
 * the record's `timeMs`, or undefined if its lease no longer exists.
 */
export function periodsBehind(
  { timeMs }: PeriodRecord,
  elapsedMs: number | undefined,
  clockMs: number,
  everyMs: number,
): number {
  // Without the lease, only a clock that is clearly behind assumes that a period has passed. It could wait for years.
  const passedMs = elapsedMs ?? (timeMs - clockMs > everyMs * (1 - tolerance) ? everyMs : 0);
  return Math.max(0, Math.floor((timeMs + passedMs - clockMs) / everyMs + tolerance));
}

function findStarted({ name, startMs }: Occurrence, { period, named }: JobRecord): StartedOccurrence | undefined {
  if (startMs === undefined) return named.find(({ occurrence }) => occurrence === name);
  return period?.startMs === startMs ? period : undefined;
}

/** 0 if it has not been started. */
export function lastAttempt(occurrence: Occurrence, record: JobRecord | undefined): number {
  return (record && findStarted(occurrence, record)?.attempt) ?? 0;
}

export function stateOf(occurrence: Occurrence, record: JobRecord | undefined): OccurrenceState {
  if (record === undefined) return 'new';
  const [{ name, startMs }, { lastRun, period }] = [occurrence, record];
  if (startMs !== undefined && period !== undefined && startMs < period.startMs) return 'superseded';
  const started = findStarted(occurrence, record);
  if (started === undefined) return 'new';
  if (started.succeeded) return 'succeeded';
  return lastRun.occurrence === name && lastRun.result === 'running' ? 'running' : 'failed';
}

/** Returns the list of named occurrences with this one as its latest. */
export function withNamed(
  named: JobRecord['named'],
  { occurrence, attempt }: JobRun,
  succeeded: boolean,
): JobRecord['named'] {
  return [...named.filter((each) => each.occurrence !== occurrence), { occurrence, attempt, succeeded }].slice(
    -namedMax,
  );
}
